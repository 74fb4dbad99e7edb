"""Follows the elements of one submission, and fetches the files of each one that has ended.

All that it knows is in submitit's folder, so a job works in another process too, and its result outlives the hub's copy:

    NAME_muster.pkl         the `Record`
    JOB_muster.cancelled    the user has cancelled this element
    JOB_muster.json         the final state, written after the element's files
"""

from __future__ import annotations

import json
import logging
import os
import pickle
import pickletools
import tempfile
import threading
import time
from dataclasses import dataclass
from pathlib import Path
from weakref import WeakValueDictionary

from submitit.core.utils import JobPaths

from muster._answers import Index, Status
from muster._command import call, call_patiently, log
from muster._errors import HubUnreachableError, MusterError, NotFoundError
from muster._job import Job
from muster._options import flags
from muster.submitit import logs
from muster.submitit.delivery import POD_LOG, deliver
from muster.submitit.layout import TIMEOUT_CODE, Places, Plan

UNFINISHED = ("UNKNOWN", "PENDING", "RUNNING")
_PAUSE_SECONDS_MIN = 0.5
_PAUSE_SECONDS_MAX = 10.0
_FETCHED_AT_ONCE_MAX = 200
_OUTAGE_SECONDS_MAX = 3600
_LATE_FILES_SECONDS_MAX = 120
"""A stopped pod has its grace period, and then a minute to store its files."""
_LOG_TAIL_BYTES = 4000


@dataclass(frozen=True)
class Record:
    """One submission. It has one Job, or one for each element if those have several nodes."""

    plan: Plan
    places: Places
    count: int
    jobs: list[Job]

    def write(self, folder: Path) -> None:
        """Store the record in submitit's folder."""
        _record_file(folder, self.plan.name).write_bytes(pickle.dumps(self))


class Tracker:
    """Asks the hub once for all elements that share a Job. Threads may share it."""

    def __init__(self, folder: Path, record: Record, number: int) -> None:
        self._folder = folder
        self._plan = record.plan
        self._places = record.places
        self._job = record.jobs[number]
        self._is_array = record.count > len(record.jobs)
        indexes = range(record.count) if self._is_array else [number]
        self._infos = {index: self._stored_info(index) for index in indexes}
        self._cancelled = {index for index in indexes if self._file(index, "cancelled").exists()}
        self._unfetched: dict[int, MusterError] = {}
        self._missing_since: dict[int, float] = {}
        self._away_since: float | None = None
        self._pods: dict[int, str | None] = {}
        self._deleted_pods: set[str] = set()
        self._has_warned = False
        self._lock = threading.RLock()
        self._began = time.monotonic()
        self._next_look = self._began

    def info(self, index: int, mode: str) -> dict[str, str]:
        """Describe an element. The modes are submitit's: force, standard and cache."""
        with self._lock:
            if mode == "cache" or not self._is_unfinished(index):
                return dict(self._infos[index])
            if mode == "force" or time.monotonic() >= self._next_look:
                self._look_unless_away()
            if index in self._unfetched:
                raise self._unfetched[index]
            return dict(self._infos[index])

    def live_log(self, index: int, task: int, stream: str) -> str | None:
        """Return what a running task has printed since its last start."""
        pod = self._pods.get(index if self._is_array else task // self._plan.tasks_per_node)
        if pod is None:
            return None
        reply = call_patiently(["logs", f"pod/{pod}", *flags(self._job.hub)])
        # A pod that is just starting, or was just replaced, has no log.
        return None if reply.error else logs.of_task(reply.output, task, stream)

    def cancel(self, index: int, *, wait: bool) -> None:
        """Cancel an element. A Job cannot drop an index, so it is deleted only with its last element."""
        with self._lock:
            state = self.info(index, "standard")["State"]
            if state not in UNFINISHED:
                return
            self._file(index, "cancelled").touch()
            self._cancelled.add(index)
            self._stop_cancelled(wait=wait)
            if state == "PENDING" and self._is_wanted() and not self._has_warned:
                self._has_warned = True
                log.warning(
                    "muster: a waiting element of %s can only be stopped when it starts; "
                    "keep waiting for the other elements, or cancel them too",
                    self._job.name,
                )

    def _is_unfinished(self, index: int) -> bool:
        return self._infos[index]["State"] in UNFINISHED

    def _is_wanted(self) -> bool:
        return any(self._is_unfinished(index) and index not in self._cancelled for index in self._infos)

    def _stop_cancelled(self, *, wait: bool) -> None:
        remaining = [index for index in self._cancelled if self._is_unfinished(index)]
        if remaining and not self._is_wanted():
            self._job.cancel(wait=wait)
            self._next_look = time.monotonic()
            return
        for index in remaining:
            pod = self._pods.get(index)
            if self._infos[index]["State"] == "RUNNING" and pod and pod not in self._deleted_pods:
                call(["delete", f"pod/{pod}", "--wait=false", "--ignore-not-found", *flags(self._job.hub)])
                self._deleted_pods.add(pod)

    def _look_unless_away(self) -> None:
        """Keep the last states during an outage, as submitit does when `sacct` fails."""
        try:
            self._look()
            self._away_since = None
        except HubUnreachableError:
            self._away_since = self._away_since or time.monotonic()
            if time.monotonic() - self._away_since > _OUTAGE_SECONDS_MAX:
                raise
        age = time.monotonic() - self._began
        self._next_look = time.monotonic() + min(_PAUSE_SECONDS_MIN + age / 20, _PAUSE_SECONDS_MAX)

    def _look(self) -> None:
        status = self._job.status()
        self._pods = {row.index: row.pod for row in status.indexes}
        rows = {row.index: row for row in status.indexes}
        ended = []
        for index in filter(self._is_unfinished, self._infos):
            row = rows.get(index if self._is_array else 0)
            info = _describe(status, row, is_array=self._is_array)
            if info["State"] in UNFINISHED:
                self._infos[index] = info
            else:
                ended.append((index, info))
        self._unfetched.clear()
        for start in range(0, len(ended), _FETCHED_AT_ONCE_MAX):
            self._collect(dict(ended[start : start + _FETCHED_AT_ONCE_MAX]))
        self._stop_cancelled(wait=False)

    def _collect(self, ended: dict[int, dict[str, str]]) -> None:
        # On the disk of their destination, the files need no second copy.
        top = JobPaths.get_first_id_independent_folder(self._folder)
        with tempfile.TemporaryDirectory(prefix=f"{self._plan.name}_muster.", dir=top) as scratch:
            fetched = Path(scratch, "pods")
            common_error = self._fetch(fetched, list(ended))
            for index, info in ended.items():
                has_run = "ExitCode" in info or self._infos[index]["State"] == "RUNNING"
                # The common error may be about another element.
                error = self._fetch(fetched, [index]) if common_error and has_run else None
                if error and self._may_still_arrive(index):
                    continue
                if error and info["State"] == "COMPLETED":
                    self._unfetched[index] = error
                    continue
                folders = self._pod_folders(fetched, index)
                info["Log"] = "".join(_tail(folder / POD_LOG) for folder in folders) + str(error or "")
                deliver(folders, self._places, self._paths(index))
                self._infos[index] = {**info, "State": self._final_state(index, info["State"])}
                # Without this file, another process asks the hub again.
                if error is None and any(folder.exists() for folder in folders):
                    self._store_info(index)

    def _may_still_arrive(self, index: int) -> bool:
        since = self._missing_since.setdefault(index, time.monotonic())
        return time.monotonic() - since < _LATE_FILES_SECONDS_MAX

    def _fetch(self, target: Path, indexes: list[int]) -> MusterError | None:
        """Return the error if the hub lacks some files. A member may still store them later."""
        log.addFilter(_is_news)
        try:
            self._job.outputs(target, indexes=indexes if self._is_array else None)
        except MusterError as error:
            if error.exit_code != 1:
                raise
            return error
        finally:
            log.removeFilter(_is_news)
        return None

    def _pod_folders(self, fetched: Path, index: int) -> list[Path]:
        if self._is_array:
            return [fetched / str(index)]
        if self._plan.nodes > 1:
            return [fetched / str(node) for node in range(self._plan.nodes)]
        return [fetched]

    def _final_state(self, index: int, reported: str) -> str:
        """The hub no longer knows how the elements of a deleted Job have ended, but their results tell."""
        tasks = range(self._plan.nodes * self._plan.tasks_per_node)
        results = [JobPaths(self._folder, self._plan.job_id(index), task).result_pickle for task in tasks]
        if reported == "COMPLETED" or (reported == "CANCELLED" and all(map(_is_success, results))):
            return "COMPLETED"
        return "CANCELLED" if index in self._cancelled else reported

    def _store_info(self, index: int) -> None:
        final = self._file(index, "json")
        unfinished = self._file(index, os.urandom(4).hex())
        unfinished.write_text(json.dumps(self._infos[index]))
        unfinished.replace(final)

    def _stored_info(self, index: int) -> dict[str, str]:
        try:
            return dict(json.loads(self._file(index, "json").read_text()))
        except FileNotFoundError:
            return {"State": "UNKNOWN"}

    def _paths(self, index: int) -> JobPaths:
        return JobPaths(self._folder, self._plan.job_id(index))

    def _file(self, index: int, extension: str) -> Path:
        paths = self._paths(index)
        return paths.folder / f"{paths.job_id}_muster.{extension}"


_trackers: WeakValueDictionary[tuple[Path, str, int], Tracker] = WeakValueDictionary()
_trackers_lock = threading.RLock()


def find(folder: Path, name: str, index: int) -> Tracker:
    """Return the tracker of an element, which it shares with the other elements of its Job."""
    path = _record_file(folder, name)
    try:
        record: Record = pickle.loads(path.read_bytes())
    except FileNotFoundError:
        raise NotFoundError(f"{path} is missing; a job needs the folder of the executor that submitted it") from None
    number = index if len(record.jobs) > 1 else 0
    with _trackers_lock:
        tracker = _trackers.get((folder, name, number)) or Tracker(folder, record, number)
        _trackers[folder, name, number] = tracker
        return tracker


def _record_file(folder: Path, name: str) -> Path:
    return JobPaths.get_first_id_independent_folder(folder) / f"{name}_muster.pkl"


def _describe(status: Status, row: Index | None, *, is_array: bool) -> dict[str, str]:
    """Describe an element in Slurm's words, which programs and `monitor_jobs` compare with."""
    state: str = row.state if is_array and row else status.state
    words = {"Running": "RUNNING", "Succeeded": "COMPLETED", "Failed": "FAILED", "Deleted": "CANCELLED"}
    word = words.get(state, "PENDING")
    if status.has_ended and word in UNFINISHED:
        word = words[status.state]
    if word == "FAILED" and row and row.exit_code == TIMEOUT_CODE:
        word = "TIMEOUT"
    info = {"State": word, "Job": status.name, "Reason": status.message}
    if row and row.member:
        info["Member"] = row.member
    if row and row.exit_code is not None:
        info["ExitCode"] = str(row.exit_code)
    return info


def _is_news(record: logging.LogRecord) -> bool:
    """Two warnings of `muster outputs` mislead here: a job's state tells of a failure, and saves carry earlier files."""
    message = record.getMessage()
    return "from a run that failed or was stopped" not in message and "left outputs too" not in message


def _is_success(result: Path) -> bool:
    """Read the first word of a result. Loading all of it would import the user's modules."""
    if not result.exists():
        return False
    with result.open("rb") as file:
        words = (value for _, value, _ in pickletools.genops(file) if isinstance(value, str))
        return next(words) == "success"


def _tail(path: Path) -> str:
    if not path.exists():
        return ""
    with path.open("rb") as file:
        file.seek(max(0, path.stat().st_size - _LOG_TAIL_BYTES))
        return file.read().decode(errors="replace")
