# shellcheck shell=bash disable=SC2016
# The recipe for editors, with rsync, and a notebook whose cell runs in Chromium.

page=docs/recipes/editor.md
ln -s "$TOOLS/rsync" bin/rsync
recipe $page 'muster run'
eventually within dev true
head -c 20000000 /dev/urandom >examples/moons/weights
echo 'print("edited")' >>examples/moons/train.py
recipe $page rsync >said
grep -q edited said
rsync -a dev.muster: back
test -s back/model.json
diff -r --exclude model.json --exclude 'metrics.json*' examples/moons back

bin/muster ssh job/dev -L 6007:localhost:6006 -- python -m http.server --bind 127.0.0.1 6006 &
eventually prints edited curl -fsS http://127.0.0.1:6007/train.py
muster cancel dev

muster notebook --name lab --env JUPYTER_DATA_DIR=data --env JUPYTER_CONFIG_DIR=settings --env IPYTHONDIR=shell >address &
eventually grep -q token address
prints "42 in $TEAM/lab" "$CHECKOUT/federation/hub/console/run" cell "$(cat address)" 'import os; print(6 * 7, "in", os.environ["MUSTER_JOB"])'
