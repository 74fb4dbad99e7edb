"""The future of one pod's work."""

from __future__ import annotations

import contextlib
import threading
from concurrent.futures import Future, InvalidStateError
from typing import Any


class Task(Future[Any]):
    """A pickled function and its calls. The chunks of one `map` share a `group`, and return lists.

    A plain future that is running can never be cancelled again. A task can: its Job may turn out to wait in the hub's
    queue, or the user may press Ctrl-C. So it stays pending for the base class, and keeps that state itself.
    """

    def __init__(self, function: bytes, calls: bytes, group: object = None, first_item: int = 0) -> None:
        super().__init__()
        self.function = function
        self.calls = calls
        self.group = group
        self.first_item = first_item
        self.values_before_error: list[Any] = []
        self._lock = threading.Lock()
        self._is_running = False
        self._is_withdrawn = False
        self.add_done_callback(_notify_waiters)

    def running(self) -> bool:
        """Tell whether a pod may be working on the task."""
        return self._is_running and not self.done()

    def cancel(self) -> bool:
        """Cancel the task, unless a pod may be working on it."""
        with self._lock:
            if self.running():
                return False
            self._is_withdrawn = True
        return super().cancel()

    def abandon(self) -> None:
        """Cancel the task even if it is running."""
        super().cancel()

    def mark(self, *, running: bool) -> bool:
        """Forbid or allow `cancel`. Return False if the task is not wanted any more."""
        with self._lock:
            self._is_running = running
            return not (self._is_withdrawn or self.done())

    def settle(self, values: list[Any], error: BaseException | None) -> None:
        """Deliver the outcome, unless the task was cancelled."""
        # Programs keep their futures for long, and the arguments may be large.
        self.function = b""
        self.calls = b""
        with contextlib.suppress(InvalidStateError):
            if error is not None:
                self.values_before_error = values
                self.set_exception(error)
            elif self.group is None:
                self.set_result(values[0])
            else:
                self.set_result(values)


def _notify_waiters(future: Future[Any]) -> None:
    """`wait` and `as_completed` see a cancellation only after this call."""
    if future.cancelled():
        future.set_running_or_notify_cancel()
