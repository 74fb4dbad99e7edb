"""The program of a pod: runs the calls of its index, and writes their results among its outputs.

The file of results is a series of pickled pairs. Each call that returns adds `(VALUE, value)`. A failure ends the
series with `(RAISED or UNPREPARED, (traceback, pickled exception))`. Otherwise `(END, None)` follows the last call, so
that the file of a pod that has died cannot pass for complete.
"""

from __future__ import annotations

import functools
import io
import json
import os
import pickle
import pkgutil
import sys
import traceback
from pathlib import Path
from types import FunctionType
from typing import Any, BinaryIO

import cloudpickle

RESULTS = "muster-results.pickle"
VALUE = "value"
END = "end"
RAISED = "raised"
UNPREPARED = "unprepared"
OTHER_PYTHON = "other python"
MAIN_KEY = 0
CACHED_FUNCTION: Any = type(functools.cache(abs))

_definitions: dict[int, object] = {}
_namespaces: dict[int, dict[str, Any]] = {}
_script_definitions: dict[str, object] = {}


class _ResultPickler(cloudpickle.Pickler):  # type: ignore[misc]
    """Returns the classes of the caller's script by name. A copy would overwrite the original's methods."""

    def reducer_override(self, value: object) -> object:
        if isinstance(value, type) and _script_definitions.get(value.__qualname__) is value:
            return pkgutil.resolve_name, (f"__main__:{value.__qualname__}",)
        return super().reducer_override(value)


class _Copier(cloudpickle.Pickler):  # type: ignore[misc]
    """Pickles for this process only. Classes and functions stay the same objects, with the state that they have."""

    def reducer_override(self, value: object) -> object:
        is_definition = isinstance(value, (type, FunctionType, CACHED_FUNCTION))
        if is_definition and value is not _definition:
            _definitions[id(value)] = value
            return _definition, (id(value),)
        return super().reducer_override(value)


def loads(pickled: bytes) -> Any:
    """Load what `code.dumps` has written. The script's definitions get their names, which `torch.save` looks up."""
    value, definitions = pickle.loads(pickled)
    _script_definitions.update(definitions)
    vars(sys.modules["__main__"]).update(definitions)
    return value


def cached(function: Any, parameters: dict[str, Any]) -> object:
    """Rebuild a function with `lru_cache`."""
    return functools.lru_cache(**parameters)(function)


def shared_globals(key: int, initial: dict[str, Any]) -> dict[str, Any]:
    """Return the one namespace for all functions that had the same globals in the caller."""
    if key == MAIN_KEY:
        return vars(sys.modules["__main__"])
    return _namespaces.setdefault(key, initial)


def main(folder: str) -> int:
    """Run this pod's calls, and return its exit code."""
    if "MUSTER_OUTPUT" not in os.environ:
        sys.exit("this member stores no outputs, so it cannot return results; choose another with region=")
    with Path(os.environ["MUSTER_OUTPUT"], RESULTS).open("wb") as file:
        has_succeeded = _run(Path(folder), file)
    return 0 if has_succeeded else 1


def _run(folder: Path, file: BinaryIO) -> bool:
    index = int(os.environ["JOB_COMPLETION_INDEX"])
    settings = json.loads((folder / "settings.json").read_bytes())
    sys.path[:0] = [str(Path(os.environ["MUSTER_WORKDIR"], path)) for path in settings["paths"]]
    failure_kind = UNPREPARED
    complete_bytes = 0
    try:
        # Loading a function resets the globals that it uses, so the initializer must run after all loads.
        initializer, initargs = _load(folder / "initializer")
        function = _load(folder / f"function-{settings['functions'][index]}")
        calls = _load(folder / f"calls-{index}")
        if settings["script"] is not None and hasattr(sys.modules["__main__"], "__file__"):
            sys.modules["__main__"].__file__ = str(Path(os.environ["MUSTER_WORKDIR"], settings["script"]))
        if initializer is not None:
            initializer(*initargs)
        failure_kind = RAISED
        for call in calls:
            _ResultPickler(file).dump((VALUE, _call(function, call, is_alone=len(calls) == 1)))
            # The next call may kill the pod.
            file.flush()
            complete_bytes = file.tell()
    except BaseException as error:  # noqa: BLE001
        # A result that cannot be pickled leaves a fragment.
        file.seek(complete_bytes)
        file.truncate()
        traceback.print_exc()
        pickle.dump((failure_kind, (traceback.format_exc(), _pickle_error(error))), file)
        return False
    pickle.dump((END, None), file)
    return True


def _load(path: Path) -> Any:
    return loads(path.read_bytes())


def _call(function: Any, call: Any, *, is_alone: bool) -> object:
    if not is_alone:
        # As in a process pool, a call must not see what an earlier one has done to a shared argument, such as a model.
        buffer = io.BytesIO()
        _Copier(buffer).dump((function, call))
        function, call = pickle.loads(buffer.getvalue())
    args, kwargs = call
    return function(*args, **kwargs)


def _definition(key: int) -> object:
    return _definitions[key]


def _pickle_error(error: BaseException) -> bytes:
    """Return no bytes if the exception cannot be pickled. Its traceback still reaches the caller."""
    buffer = io.BytesIO()
    try:
        _ResultPickler(buffer).dump(error)
    except Exception:  # noqa: BLE001
        return b""
    return buffer.getvalue()
