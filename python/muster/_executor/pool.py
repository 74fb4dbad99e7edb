"""The executor's interface, which is that of the standard library."""

from __future__ import annotations

import concurrent.futures
import itertools
import operator
import os
import re
import sys
import time
import weakref
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from types import TracebackType
from typing import Any, ParamSpec, TypeVar, Unpack

from muster._command import log
from muster._executor.code import Sender, dumps
from muster._executor.dispatcher import Dispatcher
from muster._executor.progress import chunks
from muster._executor.task import Task
from muster._job import Job
from muster._options import PodOptions, RunOptions, StrPath, flags, hub_options, word

P = ParamSpec("P")
T = TypeVar("T")
_Call = tuple[tuple[Any, ...], dict[str, Any]]


class Executor(concurrent.futures.Executor):
    """Runs functions in pods, as `ProcessPoolExecutor` runs them in processes.

    At most `max_workers` pods run at once; by default, as many as fit. Each pod calls `initializer(*initargs)` first.
    `python` is the pods' interpreter, or a command such as `["uv", "run", "python"]`. The names of the Jobs begin with
    `name`. The other keywords are the flags of `muster run` that describe a pod.
    """

    def __init__(
        self,
        max_workers: int | None = None,
        *,
        initializer: Callable[..., object] | None = None,
        initargs: Iterable[object] = (),
        python: StrPath | Sequence[str] = "python3",
        name: str = "pool",
        **options: Unpack[PodOptions],
    ) -> None:
        if max_workers is not None and operator.index(max_workers) < 1:
            raise ValueError("max_workers must be greater than 0")
        if initializer is not None and not callable(initializer):
            raise TypeError("initializer must be a callable")
        if not re.fullmatch("[a-z0-9][a-z0-9-]{0,39}", name):
            raise ValueError(f"name={name!r}: write up to 40 lower-case letters, digits and dashes, such as 'my-pool'")
        _check_keywords(options)
        command = [word(python)] if isinstance(python, (str, os.PathLike)) else list(python)
        hub = hub_options(options)
        sender = Sender(command, dumps((initializer, tuple(initargs))), {**options, **hub})
        self._max_workers = max_workers
        self._last_function = b""
        self._dispatcher = Dispatcher(sender, name, max_workers, flags(hub))
        weakref.finalize(self, self._dispatcher.close)

    @property
    def jobs(self) -> list[Job]:
        """The Jobs that were created so far, with their logs, files and costs."""
        return list(self._dispatcher.jobs)

    def submit(self, fn: Callable[P, T], /, *args: P.args, **kwargs: P.kwargs) -> concurrent.futures.Future[T]:
        """Run one call in a pod of its own. The function and its arguments are copied now."""
        tasks = self._tasks(fn, [[(args, kwargs)]], group=None)
        self._dispatcher.add(tasks)
        return tasks[0]

    def map(
        self,
        fn: Callable[..., T],
        *iterables: Iterable[Any],
        timeout: float | None = None,
        chunksize: int | None = None,
        buffersize: int | None = None,
    ) -> Iterator[T]:
        """Run the function on all items as an Indexed Job, and yield the results in order.

        Each pod takes `chunksize` items. By default, `max_workers` pods share them evenly, or else each has its own pod.
        With `buffersize`, items are read as results are taken, that many chunks ahead; a chunk then has one item by default.
        The remaining pods are stopped when the iterator raises an exception or is closed.
        """
        if chunksize is not None and chunksize < 1:
            raise ValueError("chunksize must be at least 1")
        if buffersize is not None and operator.index(buffersize) < 1:
            raise ValueError("buffersize must be at least 1")
        deadline = None if timeout is None else time.monotonic() + timeout
        calls: Iterator[_Call] = ((args, {}) for args in zip(*iterables))
        group = _Map()
        tasks: deque[Task] = deque()
        if buffersize is None:
            every = list(calls)
            parts = chunks(len(every), chunksize=chunksize, max_workers=self._max_workers)
            tasks.extend(self._start(fn, [every[part] for part in parts], group))
            return group.in_order(tasks, deadline, refill=None)

        unread = iter(lambda: list(itertools.islice(calls, chunksize or 1)), [])

        def start_next(count: int = 1) -> None:
            tasks.extend(self._start(fn, list(itertools.islice(unread, count)), group))

        start_next(buffersize)
        return group.in_order(tasks, deadline, refill=start_next)

    def shutdown(self, wait: bool = True, *, cancel_futures: bool = False) -> None:
        """Take no more calls. `cancel_futures` cancels those that have no pod yet, and `wait` waits for the others."""
        self._dispatcher.shutdown(wait=wait, cancel_futures=cancel_futures)

    def terminate_workers(self) -> None:
        """Shut down, stop all pods, and cancel their futures."""
        self._dispatcher.terminate()

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, traceback: TracebackType | None
    ) -> None:
        # The terminal sends Ctrl-C to the workers of a process pool too, but it cannot reach pods.
        if _is_interrupt(error):
            self.terminate_workers()
        else:
            self.shutdown()

    def _start(self, fn: object, parts: list[list[_Call]], group: _Map) -> list[Task]:
        """Queue the next chunks of a `map`."""
        if not parts:
            return []
        tasks = self._tasks(fn, parts, group, first_item=group.items)
        self._dispatcher.add(tasks)
        group.items += sum(map(len, parts))
        for task in tasks:
            task.add_done_callback(group.warn_if_unread)
        return tasks

    def _tasks(self, fn: object, parts: list[list[_Call]], group: object, first_item: int = 0) -> list[Task]:
        """Pickle the calls of each pod. As in a process pool, a failure to do so becomes the future's exception."""
        tasks = []
        items = first_item
        try:
            function = self._pickle_function(fn)
            for calls in parts:
                tasks.append(Task(function, dumps(calls), group, first_item=items))
                items += len(calls)
        except Exception as error:  # noqa: BLE001
            error.add_note(
                "muster.Executor pickles the function, the globals that it uses, and its arguments; "
                "create locks, files and connections inside the function or the initializer"
            )
            failed = Task(b"", b"", group)
            failed.settle([], error)
            # No pod starts for a `map` that is known to fail.
            return [failed]
        return tasks

    def _pickle_function(self, fn: object) -> bytes:
        """Keep only one copy of a function that is submitted again and again. Its globals may be large."""
        function = dumps(fn)
        last = self._last_function
        if function == last:
            return last
        self._last_function = function
        return function


class _Map:
    """One call of `map`."""

    def __init__(self) -> None:
        self.items = 0
        self._needs_warning = True

    def warn_if_unread(self, task: concurrent.futures.Future[Any]) -> None:
        """A failure skips the rest of its chunk. A program that maps only for side effects would never learn that."""
        if self._needs_warning and not task.cancelled() and task.exception() is not None:
            self._needs_warning = False
            log.warning("muster: map has failed, and may have skipped items: %r", task.exception())

    def in_order(self, tasks: deque[Task], deadline: float | None, refill: Callable[[], None] | None) -> Iterator[Any]:
        """Yield the results, and keep none that was read. `refill` adds to `tasks` after each chunk."""
        self._needs_warning = False
        try:
            while tasks:
                timeout = None if deadline is None else deadline - time.monotonic()
                if tasks[0].exception(timeout) is not None:
                    yield from tasks[0].values_before_error
                elif refill is not None:
                    refill()
                yield from tasks.popleft().result()
        finally:
            # Nobody can read these results any more, and their pods cost money.
            for task in tasks:
                task.abandon()


def _check_keywords(options: PodOptions) -> None:
    for keyword in options:
        if keyword in RunOptions.__annotations__ and keyword not in PodOptions.__annotations__:
            raise TypeError(f"unexpected keyword {keyword!r}; an executor shapes its Jobs by max_workers and chunksize")
    flags(options)


def _is_interrupt(error: BaseException | None) -> bool:
    # `asyncio.run` turns Ctrl-C into a cancellation. Importing asyncio here would slow the start of every pod.
    asyncio = sys.modules.get("asyncio")
    if asyncio is not None and isinstance(error, asyncio.CancelledError):
        return True
    return isinstance(error, KeyboardInterrupt)
