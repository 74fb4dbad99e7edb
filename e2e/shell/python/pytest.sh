# shellcheck shell=bash source=e2e/shell/prelude.sh
# Runs pytest with these arguments in `python`. `bin/pytest-python` is the component `pytest` of e2e/kube/build.
. "$CHECKOUT/e2e/shell/prelude.sh"

# Pods inherit this PATH, so they run the same Python as the tests.
PATH=$(pytest-python -c 'import sys; print(sys.prefix)')/bin:$PATH
export PYTHONPATH=$CHECKOUT/python:$PWD/site
export PYTHONDONTWRITEBYTECODE=1

# Plugins are found by their entry points, which only an installation would record. Building a wheel takes too long.
python3 - "$CHECKOUT/pyproject.toml" <<'PYTHON'
import configparser, pathlib, sys, tomllib

project = tomllib.loads(pathlib.Path(sys.argv[1]).read_text())["project"]
record = pathlib.Path("site/muster_gpu-0.dist-info")
record.mkdir(parents=True)
(record / "METADATA").write_text("Metadata-Version: 2.1\nName: muster-gpu\nVersion: 0\n")
groups = configparser.ConfigParser()
groups.read_dict(project["entry-points"])
with open(record / "entry_points.txt", "w") as file:
    groups.write(file)
PYTHON

cd "$CHECKOUT/python" || exit
python3 -m pytest -p no:cacheprovider --strict-markers --basetemp "$HOME/tests" "$@"
