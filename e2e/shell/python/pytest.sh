# shellcheck shell=bash source=/dev/null
# Runs pytest with these arguments in `python`. `bin/pytest-python` is the component `pytest` of e2e/kube/build.
. "$CHECKOUT/e2e/shell/prelude.sh"
. "$CHECKOUT/e2e/shell/python/steps.sh"

# Pods inherit this PATH, so they run the same Python as the tests.
PATH=$(pytest-python -c 'import sys; print(sys.prefix)')/bin:$PATH
export PYTHONPATH=$CHECKOUT/python:$PWD/site
export PYTHONDONTWRITEBYTECODE=1
record_plugins
# Hydra 1.3 does not start with Python 3.14, whose argparse refuses one of its help texts. The tests switch that check off.
echo 'import argparse; argparse._ActionsContainer._check_help = lambda *_: None' >site/sitecustomize.py

cd "$CHECKOUT/python" || exit
python3 -m pytest -p no:cacheprovider --strict-markers --basetemp "$HOME/tests" "$@"
