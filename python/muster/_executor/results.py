"""Fetches the results of ended pods, and turns their failures into exceptions."""

from __future__ import annotations

import contextlib
import json
import pickle
import shutil
import tempfile
from concurrent.futures import BrokenExecutor
from dataclasses import dataclass
from pathlib import Path
from queue import SimpleQueue
from typing import Any

from muster._command import call
from muster._errors import HubUnreachableError, MusterError
from muster._executor import worker
from muster._executor.code import PYTHON_VERSION
from muster._executor.task import Task
from muster._executor.watch import persist
from muster._job import Job
from muster._options import flags

INDEX_LABEL = "batch.kubernetes.io/job-completion-index"
_EXIT_CODES_WITHOUT_PROGRAM = (127, 128)
_FETCHED_PODS_MAX = 64
_LOG_LINES = 20


class PodError(MusterError, BrokenExecutor):
    """A pod has ended without the outcome of its function. Unlike a process pool, the executor remains usable."""


class PythonVersionError(PodError):
    """The pod's Python has another minor version than this program, so it cannot run pickled functions."""


class RemoteTraceback(Exception):
    """Shows the traceback from a pod, as the cause of the exception that was raised there."""


@dataclass(frozen=True)
class Ended:
    """An index that will not run again."""

    job: Job
    index: int
    task: Task
    has_succeeded: bool

    def __str__(self) -> str:
        return f"index {self.index} of job/{self.job.name}"


class Collector:
    """Settles the tasks of ended pods, so that neither large results nor callbacks delay new Jobs."""

    def __init__(self) -> None:
        self._queue: SimpleQueue[Ended | None] = SimpleQueue()

    def add(self, ended: Ended) -> None:
        """Queue an index."""
        self._queue.put(ended)

    def close(self) -> None:
        """Let `run` return once it has emptied the queue."""
        self._queue.put(None)

    def run(self) -> None:
        """Fetch the queued indexes, with one command for each Job. This needs a thread of its own."""
        while self._collect_some():
            pass

    def _collect_some(self) -> bool:
        taken = [self._queue.get()]
        while len(taken) < _FETCHED_PODS_MAX and not self._queue.empty():
            taken.append(self._queue.get())
        by_job: dict[str, list[Ended]] = {}
        for ended in taken:
            if ended is not None and not ended.task.done():
                by_job.setdefault(ended.job.name, []).append(ended)
        for pods in by_job.values():
            _collect(pods)
        return taken[-1] is not None


def _collect(pods: list[Ended]) -> None:
    folder = Path(tempfile.mkdtemp(prefix="muster-"))
    try:
        _fetch(pods, folder)
        for pod in pods:
            if not pod.task.done():
                _settle(pod, folder)
    finally:
        shutil.rmtree(folder, ignore_errors=True)


def _fetch(pods: list[Ended], folder: Path) -> MusterError | None:
    job = pods[0].job
    indexes = ",".join(str(pod.index) for pod in pods)
    selection = [f"--index={indexes}", f"--file={worker.RESULTS}"]
    try:
        persist(["outputs", f"job/{job.name}", *selection, f"--to={folder}", *flags(job.hub)], may_be_refused=True)
    except HubUnreachableError:
        raise
    except MusterError as error:
        return error
    return None


def _settle(pod: Ended, folder: Path) -> None:
    path = folder / str(pod.index) / worker.RESULTS
    refusal = None
    if not path.exists():
        # The common fetch may have stopped at another index, for example at a full disk.
        refusal = _fetch([pod], folder)
    if path.exists():
        values, error = read_results(pod, path)
        path.unlink()
        pod.task.settle(values, error)
    elif pod.has_succeeded:
        pod.task.settle([], PodError(f"{pod} exited with 0, but its result is missing: {refusal}"))
    else:
        pod.task.settle([], _death(pod, 0))


def read_results(pod: Ended, path: Path) -> tuple[list[Any], BaseException | None]:
    """Return the values of the calls that have returned, and the exception that has ended the series, if any."""
    values: list[Any] = []
    with path.open("rb") as file:
        while True:
            try:
                kind, content = pickle.load(file)
            except (EOFError, pickle.UnpicklingError):
                return values, _death(pod, len(values))
            except Exception as cause:  # noqa: BLE001
                error = PodError(
                    f"the result of {pod} cannot be loaded here: {cause!r}; "
                    "install the packages that it needs, or return plain values"
                )
                error.__cause__ = cause
                return values, error
            if kind == worker.END:
                return values, None
            if kind != worker.VALUE:
                return values, _failure(pod, kind, content)
            values.append(content)


def _failure(pod: Ended, kind: str, content: Any) -> BaseException:
    if pod.has_succeeded:
        return PodError(f"{pod} has succeeded, but only the result of a failed try is stored; {_see_why(pod)}")
    if kind == worker.OTHER_PYTHON:
        return PythonVersionError(
            f"{pod} has Python {content}, but a function of Python {PYTHON_VERSION} runs only on that version; "
            f'choose an image such as image="python:{PYTHON_VERSION}", or set python="python{PYTHON_VERSION}"'
        )
    text, pickled = content
    error = _load_error(pod, pickled, text)
    if kind == worker.UNPREPARED:
        message = f"{pod} could not load the function or run the initializer: {error!r}"
        if isinstance(error, ImportError):
            message += '; send your modules with workdir=".", and install packages with image= or setup='
        error = PodError(message)
    # Plain assignment fails for an exception that is a frozen dataclass.
    BaseException.__setattr__(error, "__cause__", RemoteTraceback(f"in {pod}\n{text.rstrip()}"))
    return error


def _load_error(pod: Ended, pickled: bytes, text: str) -> BaseException:
    with contextlib.suppress(Exception):
        error = pickle.loads(pickled)
        if isinstance(error, BaseException):
            return error
    return PodError(f"{pod} raised an exception that cannot be rebuilt here: {text.splitlines()[-1]}")


def _death(ended: Ended, results: int) -> PodError:
    """Describe a pod that has left too few results, as far as the hub still knows it."""
    hub = flags(ended.job.hub)
    selector = f"job-name={ended.job.name},{INDEX_LABEL}={ended.index}"
    cause = "its pod is gone"
    log = ""
    with contextlib.suppress(MusterError):
        pods = json.loads(call(["get", "pods", "-l", selector, "-o", "json", *hub]))["items"]
        if pods:
            last = max(pods, key=lambda pod: pod["metadata"]["creationTimestamp"])
            cause = _cause(last["status"])
            log = call(["logs", last["metadata"]["name"], f"--tail={_LOG_LINES}", *hub]).rstrip()
    item = "" if ended.task.group is None else f" for item {ended.task.first_item + results} of the map"
    message = f"{ended} ended without a result{item} ({cause}); {_see_why(ended)}"
    return PodError(f"{message}. Its log ends with:\n{log}" if log else message)


def _cause(status: dict[str, Any]) -> str:
    words = [status.get("reason")]
    if status.get("reason") == "DeadlineExceeded":
        words.append("a longer time= may help")
    for container in status.get("containerStatuses", []):
        end = container["state"].get("terminated")
        if end is None:
            continue
        words.extend([f"exit code {end['exitCode']}", end.get("reason"), end.get("message")])
        if end.get("signal"):
            words.append(f"killed by signal {end['signal']}")
        if end["exitCode"] in _EXIT_CODES_WITHOUT_PROGRAM:
            words.append(f"check that image= or python= gives the pod Python {PYTHON_VERSION}")
    return ", ".join(word for word in words if word and word != "Error")


def _see_why(pod: Ended) -> str:
    return f"see `muster why job/{pod.job.name} -n {pod.job.namespace}`"
