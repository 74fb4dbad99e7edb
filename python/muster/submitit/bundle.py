"""Packs the folder from which a pod with only Python can run submitit's calls."""

from __future__ import annotations

import inspect
import marshal
import shlex
import shutil
import sys
from collections.abc import Mapping
from importlib import import_module
from pathlib import Path
from types import CodeType

import cloudpickle

from muster._executor.code import copy_package
from muster.submitit.layout import BUNDLE, Plan

_ENTRY_POINTS = """\
[submitit]
executor = muster.submitit.executor:MusterExecutor
job_environment = muster.submitit.environment:MusterJobEnvironment
"""


class _Pickler(cloudpickle.Pickler):  # type: ignore[misc]
    def reducer_override(self, value: object) -> object:
        if isinstance(value, CodeType):
            return marshal.loads, (marshal.dumps(value),)
        return super().reducer_override(value)


def dump(call: object, path: Path) -> None:
    """Pickle a call with the names of its source files, which tracebacks need and cloudpickle may drop."""
    with path.open("wb") as file:
        _Pickler(file).dump(call)


def write(folder: Path, plan: Plan, pickles: Mapping[int, Path]) -> None:
    """Create the bundle. Pickles refer to the insides of these libraries, so their exact versions travel along."""
    for name in ["cloudpickle", "muster", "submitit"]:
        copy_package(import_module(name), folder)
    shutil.copy2(Path(__file__).with_name("start.py"), folder / "__main__.py")
    # The image's own version must win, because its other packages may depend on it.
    (folder / "if-missing").mkdir()
    shutil.copy2(inspect.getfile(import_module("typing_extensions")), folder / "if-missing")

    # submitit finds plugins only in the records of installed packages.
    record = folder / "muster_submitit-0.dist-info"
    record.mkdir()
    (record / "METADATA").write_text("Metadata-Version: 2.1\nName: muster-submitit\nVersion: 0\n")
    (record / "entry_points.txt").write_text(_ENTRY_POINTS)

    plan.write(folder)
    for index, path in pickles.items():
        shutil.copyfile(path, folder / f"call-{index}")


def command(python: str | None, options: Mapping[str, object]) -> list[str]:
    """Return the pod's command."""
    arguments = f'-u "$MUSTER_WORKDIR/{BUNDLE}"'
    script = f"exec {python or 'python3'} {arguments}"
    if python is None and not options.get("image") and not options.get("setup"):
        # submitit's own executors use this program's environment, which a member with the same disk has too.
        own = shlex.quote(sys.executable)
        script = f"if [ -x {own} ]; then exec {own} {arguments}; fi; {script}"
    return ["sh", "-c", script]
