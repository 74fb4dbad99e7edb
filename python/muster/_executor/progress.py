"""Reads a Job's status, and sizes chunks and Jobs. Nothing here has side effects."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from itertools import islice
from typing import Any

from muster._executor.task import Task

# A Job's calls are files of its working folder, which may have 100,000 files and 1 GiB.
JOB_PODS_MAX = 50_000
JOB_BYTES_MAX = 512 << 20
DELETED = "the job was deleted"


@dataclass(frozen=True)
class Progress:
    """The state of one Job.

    `unstored` says why a member still keeps some outputs, and `end` why the other indexes will never run.
    """

    succeeded: frozenset[int] = frozenset()
    failed: frozenset[int] = frozenset()
    is_queued: bool = False
    has_started: bool = False
    unstored: str | None = None
    end: str | None = None


def read_progress(job: Mapping[str, Any], *, is_deleted: bool = False) -> Progress:
    """Read a Job of the Kubernetes API."""
    status = job.get("status", {})
    conditions = {one["type"]: one for one in status.get("conditions", []) if one["status"] == "True"}
    kept = [one["message"] for one in status.get("conditions", []) if one.get("reason") == "KeptOnMember"]
    end = None
    if is_deleted or "deletionTimestamp" in job["metadata"]:
        end = DELETED
    elif "Failed" in conditions:
        end = conditions["Failed"].get("message", "the job has failed")
    elif "Complete" in conditions:
        end = "the job has ended without it"
    return Progress(
        succeeded=_indexes(status.get("completedIndexes", "")),
        failed=_indexes(status.get("failedIndexes", "")),
        is_queued="Placed" not in conditions and "startTime" not in status,
        has_started=any(status.get(count) for count in ("ready", "succeeded", "failed")),
        unstored=next(iter(kept), None),
        end=end,
    )


def chunks(items: int, *, chunksize: int | None, max_workers: int | None) -> list[slice]:
    """Split the items of a `map` among pods: by `chunksize`, or else evenly among the workers."""
    if chunksize is not None:
        return [slice(start, start + chunksize) for start in range(0, items, chunksize)]
    pods = min(items, max_workers or JOB_PODS_MAX)
    return [slice(items * pod // pods, items * (pod + 1) // pods) for pod in range(pods)]


def next_job(waiting: Iterable[Task], *, busy: int, max_workers: int | None) -> list[Task]:
    """Choose the first waiting tasks that can form a Job, while `busy` others are at the hub.

    A `map` that has the executor to itself goes whole, and its Job's parallelism keeps `max_workers`. Other tasks go only
    as workers become free. A `map` never shares a Job, so that it can be stopped alone.
    """
    chosen: list[Task] = []
    functions: set[bytes] = set()
    size = 0
    for task in islice(waiting, JOB_PODS_MAX):
        goes_whole = busy == 0 and task.group is not None
        if max_workers is not None and busy + len(chosen) >= max_workers and not goes_whole:
            break
        size += len(task.calls)
        if task.function not in functions:
            functions.add(task.function)
            size += len(task.function)
        if chosen and (task.group is not chosen[0].group or size > JOB_BYTES_MAX):
            break
        chosen.append(task)
    return chosen


def _indexes(text: str) -> frozenset[int]:
    """Read a list such as `0,3-5`."""
    indexes: set[int] = set()
    for part in filter(None, text.split(",")):
        first, _, last = part.partition("-")
        indexes.update(range(int(first), int(last or first) + 1))
    return frozenset(indexes)
