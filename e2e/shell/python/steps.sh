# shellcheck shell=bash
# The steps of sessions that use the Python package. `bin/pytest-python` is the component `pytest` of e2e/kube/build.

# Plugins are found by their entry points, which only an installation would record. Building a wheel takes too long, so
# this writes the record into the folder `site`.
record_plugins() {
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
}

# Writes layer.tar, with Debian's Python and a shell, and without any package.
pack_python() {
    local library
    library=$(/usr/bin/python3 -c 'import sysconfig; print(sysconfig.get_path("stdlib"))')
    ldd /usr/bin/python3 "$library"/lib-dynload/*.so | grep -oP '\s\K/\S+' | sort -u >libraries
    tar --create --dereference --file layer.tar --exclude 'config-*' --files-from libraries /usr/bin/python3 /bin/sh "$library"
}

# functions_run MEMBER [IMAGE]: the executor and both plugins work on a member whose pods have only Debian's Python.
functions_run() (
    packages=$(pytest-python -c 'import sysconfig; print(sysconfig.get_path("purelib"))')
    record_plugins
    export PYTHONPATH=$CHECKOUT/python:$PWD/site:$packages PYTHONDONTWRITEBYTECODE=1
    cp -r "$CHECKOUT/e2e/shell/python/project" functions
    cd functions || exit
    timeout 8m /usr/bin/python3 calls.py "$@"

    # A Hydra program needs its libraries in the pod, so they travel in its folder. Other plugins stay here.
    tar --create --directory "$packages" --exclude={__pycache__,.gitignore} hydra omegaconf antlr4 yaml packaging | tar --extract
    timeout 8m /usr/bin/python3 sweep.py --multirun +number=2,3 hydra.sweep.dir=swept hydra/launcher=muster \
        hydra.launcher.{cpus_per_task=1,python=/usr/bin/python3,region="$1",image="${2:-null}"}
    prints '^4.9$' cat swept/{0,1}/square
)
