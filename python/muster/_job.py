"""Submits commands as jobs, and follows them."""

from __future__ import annotations

import math
import os
import time
from collections.abc import Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, Unpack

from muster._answers import Index, Plan, Status, read_plan, read_status
from muster._command import Outage, Reply, call, call_once, call_patiently, log
from muster._errors import (
    AlreadyExistsError,
    HubUnreachableError,
    JobFailedError,
    MusterError,
    NotFoundError,
    UsageError,
)
from muster._options import HubOptions, RunOptions, StrPath, flags, hub_options, word

_SUBMISSION_LABEL = "python.muster.sh/submission"
# A program that waits has work in progress, so it outlasts an upgrade or a restore of the hub.
_WAIT_OUTAGE_SECONDS_MAX = 3600.0
_EXPLAIN_AFTER_SECONDS = 15.0


class Job:
    """A job on the hub. It keeps running when this program ends."""

    name: str
    namespace: str
    uid: str
    hub: HubOptions

    def __init__(self, name: str, **hub: Unpack[HubOptions]) -> None:
        """Find a job by NAME, job/NAME or NAMESPACE/NAME, or raise `NotFoundError`."""
        prefix, _, name = name.rpartition("/")
        if not name:
            raise UsageError("the job's name is empty")
        if prefix not in ("", "job"):
            hub["namespace"] = prefix
        metadata = _find(name, hub)
        if metadata is None:
            raise NotFoundError(f"job {name} does not exist; `muster get jobs` lists the jobs", exit_code=1)
        self._bind(metadata, hub)

    def __repr__(self) -> str:
        return f"Job({self.name!r}, namespace={self.namespace!r})"

    def status(self) -> Status:
        """Return the present state, without waiting for the job."""
        return self._read(call_patiently(self._wait_command(seconds=0)))

    def wait(self, timeout: float | None = None, *, check: bool = True) -> Status:
        """Wait for the job's end. With `check`, raise `JobFailedError` unless it has succeeded.

        Raises `TimeoutError` after `timeout` seconds. Neither that nor Ctrl-C stops the job.
        """
        deadline = math.inf if timeout is None else time.monotonic() + timeout
        try:
            # The first look shows whether the name still means this job.
            status = self._await(deadline, look_only=True)
            explain_at = time.monotonic() + _EXPLAIN_AFTER_SECONDS
            if status.state == "Waiting" and explain_at < deadline:
                status = self._await(explain_at, look_only=False)
                if status.state == "Waiting":
                    log.warning("muster: job/%s has not started: %s", self.name, status.message)
            if not status.has_ended and time.monotonic() < deadline:
                status = self._await(deadline, look_only=False)
        except KeyboardInterrupt:
            log.warning("muster: job/%s keeps running; muster.%r.cancel() stops it", self.name, self)
            raise
        if not status.has_ended:
            raise TimeoutError(f"job/{self.name} has not ended after {timeout} s: {status.message}")
        if check and status.error is not None:
            advice = f"\nmuster.{self!r}.logs() has its output" if status.state == "Failed" else ""
            raise JobFailedError(status.error + advice, status)
        return status

    def logs(self, index: int | None = None, *, tail: int | None = None) -> str:
        """Return the log so far: that of all pods, or that of one index's last pod."""
        self._refuse_successor()
        source = f"job/{self.name}"
        if index is not None:
            pods = {row.index: row.pod for row in self.status().indexes}
            if pods.get(index) is None:
                raise NotFoundError(f"job/{self.name} has no pod for index {index}; see status().indexes")
            source = f"pod/{pods[index]}"
        limit = [] if tail is None else [f"--tail={tail}"]
        return call(["logs", source, *limit, *flags(self.hub)])

    def metrics(self) -> dict[Any, Any]:
        """Return the fields of `metrics.json` of a job that has ended.

        An array or a sweep returns the fields by index. A gang returns those of the first rank that has any.
        """
        status = self.status()
        if status.state == "Deleted":
            raise NotFoundError(f"job/{self.name} was deleted; outputs() still fetches its files")
        if not status.has_ended:
            raise MusterError(f"job/{self.name} has not ended; call wait() first, or status() for the indexes so far")
        by_index = {row.index: _metrics(row, status) for row in status.indexes}
        if status.is_array:
            return by_index
        return next((fields for fields in by_index.values() if fields), {})

    def outputs(self, folder: StrPath | None = None, *, indexes: Iterable[int] | None = None) -> Path:
        """Fetch the stored files into a folder, by default NAME-outputs, and return its path."""
        self._refuse_successor()
        target = Path(f"{self.name}-outputs" if folder is None else folder)
        selection = [] if indexes is None else [f"--index={_ranges(indexes)}"]
        call(self._command("outputs", f"--to={target}", *selection))
        return target

    def cancel(self, *, wait: bool = True) -> None:
        """Stop the job and delete it, unless it is gone already. Its stored outputs remain."""
        command = self._command("cancel") if wait else self._command("cancel", "--no-wait")
        outage = Outage()
        while self._current_uid() == self.uid:
            error = call_once(command).error
            if error is None or _is_not_found(error):
                return
            if not isinstance(error, HubUnreachableError):
                raise error
            outage.wait(error)

    def retry(self, name: str | None = None) -> Job:
        """Run the failed indexes again as a new job, by default NAME-retry-1."""
        self._refuse_successor()
        return _create("retry", [f"job/{self.name}", *flags({**self.hub, "name": name})], self.hub)

    def _bind(self, identity: Mapping[str, Any], hub: HubOptions) -> None:
        self.name = identity["name"]
        self.namespace = identity["namespace"]
        self.uid = identity["uid"]
        self.hub = hub_options({**hub, "namespace": self.namespace})

    def _command(self, verb: str, *more: str) -> list[str]:
        return [verb, f"job/{self.name}", *more, *flags(self.hub)]

    def _wait_command(self, seconds: float) -> list[str]:
        limit = [] if seconds == math.inf else [f"--timeout={max(0, math.ceil(seconds))}s"]
        return self._command("wait", "-o", "json", *limit)

    def _await(self, deadline: float, *, look_only: bool) -> Status:
        outage = Outage(_WAIT_OUTAGE_SECONDS_MAX)
        while True:
            reply = call_once(self._wait_command(0 if look_only else deadline - time.monotonic()))
            if not isinstance(reply.error, HubUnreachableError):
                status = self._read(reply)
                is_early = not look_only and not status.has_ended and time.monotonic() < deadline
                if is_early and reply.error is not None:
                    raise reply.error
                return status
            if time.monotonic() >= deadline:
                return Status(self.name, "Unknown", str(reply.error))
            # This command had followed the job before it lost the hub, so a new outage has begun.
            if not look_only and reply.answer().get("state") == "Unknown":
                outage = Outage(_WAIT_OUTAGE_SECONDS_MAX)
            outage.wait(reply.error)

    def _read(self, reply: Reply) -> Status:
        report = reply.answer()
        error = reply.error
        # Exit code 1 with a report is an answer about the job. Anything else is a failure to ask.
        is_answer = error is None or (error.exit_code == 1 and "uid" in report)
        if error is not None and not is_answer and not _is_not_found(error):
            raise error
        if report.get("uid") != self.uid:
            message = f"job/{self.name} was deleted"
            return Status(self.name, "Deleted", message, error=message)
        return read_status(report)

    def _current_uid(self) -> str | None:
        metadata = _find(self.name, self.hub)
        return None if metadata is None else str(metadata["uid"])

    def _refuse_successor(self) -> None:
        """Commands take names, so they would answer with the results of a newer job."""
        if self._current_uid() not in (self.uid, None):
            raise NotFoundError(f"job/{self.name} was replaced; muster.{self!r} returns the new one")


def run(command: Sequence[StrPath] = (), **options: Unpack[RunOptions]) -> Job:
    """Submit a program with its arguments, and return at once. The keywords are the flags of `muster run`."""
    return submit(command, options)


def plan(command: Sequence[StrPath] = ("true",), **options: Unpack[RunOptions]) -> Plan:
    """Return where `run` would place the job and at what price. Nothing is uploaded or started."""
    reply = call_patiently(["run", "--plan", "-o", "json", *flags(options), "--", *_words(command)])
    answer = reply.answer()
    # The command also fails for a job that would wait, but that is a plan too.
    if reply.error is not None and "jobs" not in answer:
        raise reply.error
    return read_plan(answer["jobs"][0])


def submit(command: Sequence[StrPath], options: Mapping[str, object], cwd: StrPath | None = None) -> Job:
    """Like `run`, with relative paths that start at `cwd`."""
    hub = hub_options(options)
    named = {**options, **hub}
    if named.get("name") is None and not named.get("replace"):
        named["name"] = f"run-{os.urandom(4).hex()}"
    return _create("run", [*flags(named), "--", *_words(command)], hub, cwd)


def _create(verb: str, arguments: list[str], hub: HubOptions, cwd: StrPath | None = None) -> Job:
    """Create a job exactly once.

    A command that has lost the hub may have created its job. All tries use the same name, so the hub accepts only one.
    A random label tells that job apart from an older one with this name.
    """
    label = f"{_SUBMISSION_LABEL}={os.urandom(8).hex()}"
    outage = Outage()
    may_exist = False
    while True:
        try:
            reply = call_once([verb, "--detach", "-o", "json", f"--label={label}", *arguments], cwd=cwd)
        except KeyboardInterrupt:
            log.warning("muster: the job may have been created; `muster get jobs -l %s` shows it", label)
            raise
        error = reply.error
        if error is None:
            return _created(reply.answer(), hub)
        if isinstance(error, HubUnreachableError):
            may_exist = True
            outage.wait(error)
        if may_exist and (metadata := _find_labelled(label, hub)):
            return _created(metadata, hub)
        if str(error).startswith("--name: job "):
            raise AlreadyExistsError(str(error), error.exit_code)
        if not isinstance(error, HubUnreachableError):
            raise error


def _created(identity: Mapping[str, Any], hub: HubOptions) -> Job:
    """Make a handle without asking the hub again."""
    job = Job.__new__(Job)
    job._bind(identity, hub)
    return job


def _find(name: str, hub: HubOptions) -> dict[str, Any] | None:
    """Return the metadata of the job that has this name now."""
    reply = call_patiently(["get", "-o", "json", *flags(hub), "--", "job", name])
    if reply.error is None:
        return dict(reply.answer()["metadata"])
    if _is_not_found(reply.error):
        return None
    raise reply.error


def _find_labelled(label: str, hub: HubOptions) -> dict[str, Any] | None:
    reply = call_patiently(["get", "jobs", "-l", label, "-o", "json", *flags(hub)])
    if reply.error is not None:
        raise reply.error
    return next((job["metadata"] for job in reply.answer()["items"]), None)


def _is_not_found(error: MusterError) -> bool:
    return error.exit_code == 1 and '" not found' in str(error)


def _metrics(row: Index, status: Status) -> dict[str, Any]:
    if row.metrics is None:
        reasons = "; ".join(status.warnings)
        raise MusterError(f"the metrics of index {row.index} cannot be read: {reasons}; status() has the others")
    return row.metrics


def _ranges(indexes: Iterable[int]) -> str:
    """Spell indexes as ranges, because the length of an argument is limited."""
    wanted = set(indexes)
    firsts = sorted(index for index in wanted if index - 1 not in wanted)
    lasts = sorted(index for index in wanted if index + 1 not in wanted)
    return ",".join(f"{first}-{last}" for first, last in zip(firsts, lasts))


def _words(command: Sequence[StrPath]) -> list[str]:
    if isinstance(command, (str, bytes, os.PathLike)):
        raise TypeError(f"the command must be a list of words; for a shell, write ['sh', '-c', {word(command)!r}]")
    return [word(item) for item in command]
