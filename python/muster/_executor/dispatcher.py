"""Sends waiting tasks to the hub, and follows their Jobs to the end."""

from __future__ import annotations

import atexit
import contextlib
import json
import os
import sys
import threading
import time
from collections import deque
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import BrokenExecutor, Future
from dataclasses import dataclass, field
from typing import Any

from muster._command import call_once, kill_commands, log
from muster._errors import HubUnreachableError, MusterError
from muster._executor.code import Sender
from muster._executor.progress import Progress, next_job
from muster._executor.results import INDEX_LABEL, Collector, Ended, PodError
from muster._executor.task import Task
from muster._executor.watch import Watch, persist
from muster._job import Job

_TICK_SECONDS = 0.5
# Calls that a loop submits within this time share a Job.
_GATHER_SECONDS = 0.02
# Every Job is queued for a moment. Only one that stays so can be cancelled before it starts.
_PLACEMENT_SECONDS = 1.0
_EXPLAIN_SECONDS = 15.0
_STORE_SECONDS = 600.0
_TERMINATE_SECONDS = 15.0


@dataclass
class _Batch:
    """A Job, and the tasks of its indexes that have not ended."""

    job: Job
    tasks: dict[int, Task]
    created: float = field(default_factory=time.monotonic)
    progress: Progress = field(default_factory=Progress)
    is_explained: bool = False
    is_trimmed: bool = False
    store_deadline: float | None = None

    def age(self) -> float:
        return time.monotonic() - self.created

    def is_queued(self) -> bool:
        return self.progress.is_queued and self.age() >= _PLACEMENT_SECONDS

    def awaits_outputs(self) -> bool:
        """Give a member some time to store the results that it has kept, for example because the quota was full."""
        if self.progress.unstored is None:
            self.store_deadline = None
            return False
        if self.store_deadline is None:
            self.store_deadline = time.monotonic() + _STORE_SECONDS
            log.warning("muster: waiting ten minutes for results of job/%s: %s", self.job.name, self.progress.unstored)
        return time.monotonic() < self.store_deadline


class Dispatcher:
    """The background of one executor. Any thread may call its public methods; only its own changes the batches."""

    def __init__(self, sender: Sender, prefix: str, max_workers: int | None, hub_flags: Sequence[str]) -> None:
        self.jobs: list[Job] = []
        self._id = f"{prefix}-{os.urandom(4).hex()}"
        self._label = f"muster.sh/executor={self._id}"
        self._sender = sender
        self._max_workers = max_workers
        self._hub_flags = hub_flags
        self._changed = threading.Event()
        self._watch = Watch(self._label, hub_flags, self._changed)
        self._collector = Collector()
        self._batches: dict[str, _Batch] = {}
        self._sent = 0
        self._unconfirmed: set[str] = set()
        self._pid = os.getpid()
        self._lock = threading.RLock()
        self._threads: list[threading.Thread] = []
        self._ends: list[threading.Event] = []
        self._waiting: deque[Task] = deque()
        self._unsettled: set[Task] = set()
        self._is_closed = False
        self._cancels_waiting = False
        self._fault: BaseException | None = None

    def add(self, tasks: Sequence[Task]) -> None:
        """Queue tasks, without waiting for the hub."""
        if os.getpid() != self._pid:
            raise RuntimeError("this executor belongs to the parent process; create a new one after the fork")
        with self._lock:
            if self._fault is not None:
                raise BrokenExecutor(f"the executor has stopped: {self._fault}; create a new one") from self._fault
            if self._is_closed:
                raise RuntimeError("cannot schedule new futures after shutdown")
            if not self._threads:
                self._start()
            self._waiting.extend(task for task in tasks if not task.done())
            self._unsettled.update(tasks)
            for task in tasks:
                task.add_done_callback(self._forget)
        self._changed.set()

    def close(self) -> None:
        """Take no more tasks. The garbage collector calls this too, so it must not lock."""
        self._is_closed = True

    def shutdown(self, *, wait: bool, cancel_futures: bool) -> None:
        """Close, and optionally wait for all tasks. Ctrl-C during the wait stops them."""
        self.close()
        if cancel_futures:
            for task in self._snapshot():
                task.cancel()
            self._cancels_waiting = True
        self._changed.set()
        try:
            if wait:
                self._join(None)
        except KeyboardInterrupt:
            self.terminate()
            raise

    def terminate(self) -> None:
        """Cancel all tasks, and delete the Jobs that have not ended."""
        self.close()
        names = sorted({*self._unconfirmed, *self._batches})
        for task in self._snapshot():
            task.abandon()
        # An upload would otherwise outlive the program, and then create its Job.
        kill_commands(self._threads)
        error = None
        if names:
            log.warning("muster: stopping %s", ", ".join(f"job/{name}" for name in names))
            error = call_once(self._deletion(names)).error
        if error is not None or not self._join(_TERMINATE_SECONDS):
            self._warn_of_leftovers()
        self._watch.pause()
        atexit.unregister(self._at_exit)

    def _start(self) -> None:
        # All threads start now, because Python refuses new ones once the main thread has ended.
        for work in (self._run, self._collect, self._watch.run):
            end = threading.Event()
            thread = threading.Thread(target=self._guard, args=(work, end), name=self._id, daemon=True)
            self._threads.append(thread)
            thread.start()
            self._ends.append(end)
        atexit.register(self._at_exit)

    def _join(self, seconds: float | None) -> bool:
        # A future's callback runs in one of these threads, and a forked child has none of them.
        if threading.current_thread() in self._threads or os.getpid() != self._pid:
            return True
        # After Ctrl-C in `Thread.join`, some versions of Python take the thread for ended.
        return all(end.wait(seconds) for end in self._ends)

    def _at_exit(self) -> None:
        """Finish the tasks as a process pool does, unless Ctrl-C has ended the program."""
        # At a prompt, the last exception may be an old one.
        is_interactive = hasattr(sys, "ps1")
        if isinstance(getattr(sys, "last_value", None), KeyboardInterrupt) and not is_interactive:
            self.terminate()
        else:
            self.shutdown(wait=True, cancel_futures=False)

    def _snapshot(self) -> list[Task]:
        with self._lock:
            return list(self._unsettled)

    def _forget(self, task: Future[Any]) -> None:
        with self._lock:
            self._unsettled.difference_update([task])
        self._changed.set()

    def _guard(self, work: Callable[[], None], end: threading.Event) -> None:
        """Run a thread's work. If it fails, so do all tasks, because nobody would settle them."""
        try:
            work()
        except BaseException as error:  # noqa: BLE001
            self._fault = error
            self.close()
            self._warn_of_leftovers()
            for task in self._snapshot():
                task.settle([], error)
        finally:
            end.set()

    def _warn_of_leftovers(self) -> None:
        command = " ".join(["muster delete jobs -l", self._label, *self._hub_flags])
        log.warning("muster: jobs of this executor may still run; `%s` stops them", command)

    def _collect(self) -> None:
        self._collector.run()
        atexit.unregister(self._at_exit)

    def _run(self) -> None:
        try:
            while not self._is_finished():
                self._changed.wait(_TICK_SECONDS)
                time.sleep(_GATHER_SECONDS)
                self._changed.clear()
                self._send_next()
                self._follow()
                self._delete_unwanted()
        finally:
            self._watch.close()
            self._collector.close()

    def _is_finished(self) -> bool:
        with self._lock:
            return self._fault is not None or (self._is_closed and not self._unsettled and not self._batches)

    def _send_next(self) -> None:
        busy = sum(len(batch.tasks) for batch in self._batches.values())
        with self._lock:
            while self._waiting and self._waiting[0].done():
                self._waiting.popleft()
            chosen = next_job(self._waiting, busy=busy, max_workers=self._max_workers)
            for _ in chosen:
                self._waiting.popleft()
        tasks = [task for task in chosen if task.mark(running=True)]
        if not tasks:
            return
        self._changed.set()
        self._sent += 1
        name = f"{self._id}-{self._sent}"
        self._unconfirmed.add(name)
        try:
            job = self._sender.send(tasks, name=name, label=self._label, parallelism=self._max_workers)
        except (MusterError, OSError) as error:
            self._refuse(tasks, error)
            return
        self.jobs.append(job)
        self._batches[name] = _Batch(job, dict(enumerate(tasks)))
        self._unconfirmed.remove(name)

    def _refuse(self, tasks: list[Task], error: Exception) -> None:
        if not all(task.done() for task in tasks):
            log.warning("muster: calls could not be submitted: %s", error)
        if isinstance(error, HubUnreachableError):
            self._warn_of_leftovers()
            # Each further Job would wait for minutes, only to fail in the same way.
            with self._lock:
                tasks = [*tasks, *self._waiting]
        for task in tasks:
            task.settle([], error)

    def _follow(self) -> None:
        news = self._watch.news(self._batches)
        for name, batch in list(self._batches.items()):
            if name in news:
                batch.progress = news[name]
            if not batch.awaits_outputs():
                self._hand_over(batch)
            if not batch.tasks:
                del self._batches[name]
                continue
            is_queued = batch.is_queued()
            for task in batch.tasks.values():
                task.mark(running=not is_queued)
            if self._cancels_waiting:
                self._trim(batch)
            self._explain(batch)

    def _hand_over(self, batch: _Batch) -> None:
        progress = batch.progress
        for index in sorted(batch.tasks.keys() & (progress.succeeded | progress.failed)):
            task = batch.tasks.pop(index)
            task.mark(running=True)
            self._collector.add(Ended(batch.job, index, task, has_succeeded=index in progress.succeeded))
            # A worker has become free.
            self._changed.set()
        if progress.end is not None:
            for index, task in batch.tasks.items():
                task.settle([], PodError(f"index {index} of job/{batch.job.name} has no result: {progress.end}"))
            batch.tasks.clear()

    def _trim(self, batch: _Batch) -> None:
        """Cancel the indexes that have no pod, once the hub has had the time to start some."""
        is_due = batch.is_queued() or batch.progress.has_started or batch.age() >= _EXPLAIN_SECONDS
        if batch.is_trimmed or not is_due:
            return
        batch.is_trimmed = True
        listing = persist(["get", "pods", "-l", f"job-name={batch.job.name}", "-o", "json", *self._hub_flags])
        started = {int(pod["metadata"]["labels"][INDEX_LABEL]) for pod in json.loads(listing)["items"]}
        # The hub may have forgotten a pod whose end the watch has not reported yet.
        latest = self._watch.look([batch.job.name])[batch.job.name]
        for index in batch.tasks.keys() - started - latest.succeeded - latest.failed:
            batch.tasks[index].abandon()

    def _explain(self, batch: _Batch) -> None:
        """Say once why a Job does not start, because the program would seem to hang."""
        if batch.progress.has_started:
            batch.is_explained = True
        if batch.is_explained or batch.age() < _EXPLAIN_SECONDS:
            return
        batch.is_explained = True
        with contextlib.suppress(MusterError):
            log.warning("muster: job/%s has not started yet: %s", batch.job.name, batch.job.status().message)

    def _delete_unwanted(self) -> None:
        """The hub cannot cancel one index. So a queued Job is deleted whole, and its other tasks are sent again."""
        names = []
        for name, batch in self._batches.items():
            cancelled = [task.cancelled() for task in batch.tasks.values()]
            if all(cancelled) or (any(cancelled) and batch.is_queued()):
                names.append(name)
        if not names:
            return
        persist(self._deletion(names))
        for name in reversed(names):
            tasks = self._batches.pop(name).tasks.values()
            with self._lock:
                self._waiting.extendleft(task for task in reversed(tasks) if not task.done())
        self._changed.set()

    def _deletion(self, names: Iterable[str]) -> list[str]:
        return ["delete", "jobs", *names, "--ignore-not-found", "--wait=false", "--yes", *self._hub_flags]
