"""Packs functions and their arguments into a folder, from which a pod with only Python can run them."""

from __future__ import annotations

import contextlib
import inspect
import io
import json
import marshal
import os
import shutil
import sys
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path
from types import CodeType, FunctionType, ModuleType
from typing import Any

import cloudpickle

from muster._errors import UsageError
from muster._executor import worker
from muster._executor.task import Task
from muster._job import Job, submit
from muster._options import StrPath, flags

PYTHON_VERSION = f"{sys.version_info.major}.{sys.version_info.minor}"
_FOLDER = "muster-calls"
_UPLOADS_MAX = 3

# Every Python must be able to run this far, and must refuse before it loads any bytecode of another version.
# The first line tells `muster run` that these words name no files.
_START = f"""\
# muster.Executor
import os, pickle, sys
version = "%d.%d" % sys.version_info[:2]
if version != "{PYTHON_VERSION}":
    with open(os.path.join(os.environ["MUSTER_OUTPUT"], "{worker.RESULTS}"), "wb") as file:
        pickle.dump(("{worker.OTHER_PYTHON}", version), file)
    sys.exit("this is Python %s, but the function needs {PYTHON_VERSION}" % version)
folder = os.path.join(os.environ["MUSTER_WORKDIR"], ".muster", "{_FOLDER}")
sys.path.insert(0, folder)
from muster._executor.worker import main
sys.exit(main(folder))
"""


class Sender:
    """Creates the Jobs of one executor. `options` are keywords of `run`, whose paths start at the current folder."""

    def __init__(self, python: Sequence[str], initializer: bytes, options: Mapping[str, Any]) -> None:
        self._command = [*python, "-u", "-c", _START]
        self._initializer = initializer
        self._options = options
        self._cwd = Path.cwd()

    def send(self, tasks: Sequence[Task], *, name: str, label: str, parallelism: int | None) -> Job:
        """Create one Job, with an index for each task."""
        scratch = Path(tempfile.mkdtemp(prefix="muster-"))
        try:
            options = {**self._options, "name": name, "array": len(tasks), "parallelism": parallelism}
            options["label"] = [*self._values("label"), label]
            options["attach"] = [*self._values("attach"), scratch / _FOLDER]
            if options.get("workdir") is None:
                options["workdir"] = tempfile.mkdtemp(dir=scratch)
            self._write(scratch / _FOLDER, tasks, (self._cwd / options["workdir"]).resolve())
            return self._submit(options)
        finally:
            shutil.rmtree(scratch, ignore_errors=True)

    def _values(self, keyword: str) -> list[str]:
        """Return the user's values of a repeatable flag, in whichever form they were given."""
        return [flag.partition("=")[2] for flag in flags({keyword: self._options.get(keyword)})]

    def _write(self, folder: Path, tasks: Sequence[Task], workdir: Path) -> None:
        copy_package(cloudpickle, folder)
        copy_package(sys.modules["muster"], folder)
        (folder / "initializer").write_bytes(self._initializer)
        numbers: dict[bytes, int] = {}
        for index, task in enumerate(tasks):
            numbers.setdefault(task.function, len(numbers))
            (folder / f"calls-{index}").write_bytes(task.calls)
        for function, number in numbers.items():
            (folder / f"function-{number}").write_bytes(function)
        functions = [numbers[task.function] for task in tasks]
        settings = {"paths": import_paths(workdir), "script": _script_within(workdir), "functions": functions}
        (folder / "settings.json").write_text(json.dumps(settings))

    def _submit(self, options: Mapping[str, object]) -> Job:
        # The caller runs on during the upload, and a file that it changes then, such as its log, fails that upload.
        for _ in range(_UPLOADS_MAX - 1):
            with contextlib.suppress(UsageError):
                return submit(self._command, options, self._cwd)
        return submit(self._command, options, self._cwd)


class _Globals(dict[str, Any]):
    """Stands for the globals of one module, and becomes the same namespace however often it is loaded."""

    def __init__(self, key: int) -> None:
        super().__init__()
        self._key = worker.MAIN_KEY if key == id(vars(sys.modules["__main__"])) else key

    def __reduce__(self) -> tuple[object, ...]:
        return worker.shared_globals, (self._key, dict(self))


class _GlobalsById(dict[int, Any]):
    def setdefault(self, key: int, _default: object = None, /) -> Any:
        return super().setdefault(key, _Globals(key))


class _Pickler(cloudpickle.Pickler):  # type: ignore[misc]
    """Also collects the top-level classes and functions of the main program that it meets."""

    def __init__(self, file: io.BytesIO) -> None:
        super().__init__(file)
        self.definitions: dict[str, object] = {}

    def reducer_override(self, value: Any) -> object:
        if isinstance(value, CodeType):
            # cloudpickle may drop the file's name, which tracebacks need.
            return marshal.loads, (marshal.dumps(value),)
        if isinstance(value, (type, FunctionType, worker.CACHED_FUNCTION)) and value.__module__ == "__main__":
            name = value.__qualname__
            if id(vars(sys.modules["__main__"]).get(name)) == id(value):
                self.definitions[name] = value
            if isinstance(value, worker.CACHED_FUNCTION):
                # It would be pickled by its name, which the pod does not know.
                return worker.cached, (value.__wrapped__, value.cache_parameters())
        return super().reducer_override(value)


def dumps(value: object) -> bytes:
    """Pickle a value for a pod.

    cloudpickle gives the functions of each pickle their own copy of the globals. A function would then not see the
    model that the initializer has loaded, so the table in which cloudpickle keeps those copies is replaced.
    """
    buffer = io.BytesIO()
    pickler = _Pickler(buffer)
    pickler.globals_ref = _GlobalsById()
    # The definitions are complete by the time that pickle reaches them.
    pickler.dump((value, pickler.definitions))
    return buffer.getvalue()


def copy_package(package: ModuleType, folder: StrPath) -> None:
    """Copy the sources of a package into a folder, from which a pod can import it."""
    source = Path(inspect.getfile(package)).parent
    for path in source.rglob("*.py"):
        target = Path(folder, source.name, path.relative_to(source))
        target.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy2(path, target)


def import_paths(workdir: StrPath) -> list[str]:
    """Return the entries of `sys.path` that lie in the working folder, relative to it."""
    top = Path(workdir).resolve()
    paths = []
    for entry in list(sys.path):
        path = Path(entry).resolve()
        # The packages of a local environment were built for this machine, and must not hide those of the image.
        if path.is_relative_to(top) and path.name != "site-packages":
            paths.append(os.fspath(path.relative_to(top)))
    return paths


def _script_within(workdir: Path) -> str | None:
    """Return the path of the main program in the working folder, if it lies there."""
    name = getattr(sys.modules["__main__"], "__file__", None)
    if name is None or not Path(name).resolve().is_relative_to(workdir):
        return None
    return os.fspath(Path(name).resolve().relative_to(workdir))
