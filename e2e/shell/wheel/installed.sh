# shellcheck shell=bash
# The README's job and the Python packages, from the virtual environment on PATH. FULL is the wheel's executable.
# shellcheck source=e2e/shell/prelude.sh
. "$CHECKOUT/e2e/shell/prelude.sh"
ip link set lo up
"$FULL" up --election-timeout-ms 2000 >hub.log 2>&1 &
eventually grep -q '^ready in' hub.log
export KUBECONFIG=~/.local/share/muster/up/kubeconfig

# submitit sends the current folder, so that must not contain the hub's state.
mkdir project
cd project || exit
cp -r "$CHECKOUT/examples" .
sed -n 's/^\$ \(muster run --name moons\)/\1/p' "$CHECKOUT/README.md" >readme.sh
prints 'epoch 30' bash -e readme.sh
test -s results/model.json

# A notebook's kernel runs without an activated environment, so the package must find its executable without PATH.
cat >use.py <<'END'
import importlib.resources

import hydra_plugins
import muster
import submitit
from hydra.core.plugins import Plugins
from hydra.plugins.launcher import Launcher

assert "epoch 30" in muster.Job("moons").logs()
assert importlib.resources.files("muster").joinpath("py.typed").is_file()
with muster.Executor() as pool:
    assert list(pool.map(abs, [-1, -2])) == [1, 2]
assert submitit.AutoExecutor("logs", cluster="muster").submit(abs, -3).result() == 3
assert hydra_plugins.__file__ is None, "other plugins share this namespace"
assert any("muster" in plugin.__module__ for plugin in Plugins.instance().discover(Launcher))
END
env PATH=/usr/bin:/bin "$(type -P python)" use.py
prints moons env PATH=/usr/bin:/bin "$(type -P python)" -m muster get jobs

# This machine's libgcc_s needs a newer glibc, so conda-forge's stands in for that of an old system.
prints moons env LD_BIND_NOW=1 "$OLD_GLIBC/ld-2.28.so" --library-path "$OLD_GLIBC:$OLD_LIBGCC" "$FULL" get jobs
