"""The handle that submitit's programs get for a job."""

from __future__ import annotations

import functools
import time
from typing import Any

from submitit.core import core
from submitit.core.utils import FailedJobError, UncompletedJobError

from muster._command import log
from muster._errors import MusterError
from muster.submitit import tracker

_SILENT_WAIT_SECONDS = 30


class MusterJob(core.Job[core.R]):
    """One call. It is done when its files are in the executor's folder, where submitit's own methods read them."""

    @property
    def state(self) -> str:
        """PENDING, RUNNING, COMPLETED, FAILED, TIMEOUT or CANCELLED."""
        return self.get_info("standard")["State"]

    def get_info(self, mode: str = "force") -> dict[str, str]:
        """Return the state with its reason, the name of Muster's Job, and the member."""
        return {"JobID": self.job_id, **self._tracker.info(self._index, mode)}

    def done(self, force_check: bool = False) -> bool:
        """Whether the job has ended. The first call that finds it so fetches its files."""
        info = self.get_info("force" if force_check else "standard")
        return info["State"] not in tracker.UNFINISHED

    def wait(self) -> None:
        """Wait for the job's end, and say so once if it does not start."""
        began = time.monotonic()
        while self.state == "PENDING" and time.monotonic() - began < _SILENT_WAIT_SECONDS:
            time.sleep(0.1)
        if self.state == "PENDING":
            info = self.get_info("cache")
            log.warning("muster: job %s waits: %s; see `muster why job/%s`", self.job_id, info["Reason"], info["Job"])
        while not self.done():
            time.sleep(0.1)

    def cancel(self, check: bool = True) -> None:
        """Stop the job. Without `check`, a failure is only logged."""
        try:
            self._tracker.cancel(self._index, wait=check)
        except MusterError as error:
            if check:
                raise
            log.warning("muster: job %s was not cancelled: %s", self.job_id, error)

    def results(self) -> list[core.R]:
        """Wait for the result of each task."""
        if self._sub_jobs and (error := self.exception()):
            raise error
        return super().results()

    def exception(self) -> UncompletedJobError | None:
        """A failed node stops the others, so a task's own exception comes before a missing result."""
        for task in self._sub_jobs:
            error = task.exception()
            if isinstance(error, FailedJobError):
                return error
        return super().exception()

    def __getstate__(self) -> dict[str, Any]:
        return {name: value for name, value in vars(self).items() if name != "_tracker"}

    def __del__(self) -> None:
        if self._cancel_at_deletion:
            self.cancel(check=False)

    @property
    def _index(self) -> int:
        return int(self.job_id.partition("_")[2] or 0)

    @functools.cached_property
    def _tracker(self) -> tracker.Tracker:
        return tracker.find(self.paths._folder, self.job_id.partition("_")[0], self._index)

    def _register_in_watcher(self) -> None:
        """The tracker replaces submitit's watcher."""

    def _get_outcome_and_result(self) -> tuple[str, Any]:
        if self.paths.result_pickle.exists():
            return super()._get_outcome_and_result()
        info = self.get_info("cache")
        ending = f"\nThe end of its log:\n{info['Log']}" if info["Log"] else ""
        raise UncompletedJobError(
            f"Job {self.job_id} (task: {self.task_id}) has not produced any output (state: {info['State']}, "
            f"exit code: {info.get('ExitCode', 'none')}): {info['Reason']}{ending}"
        )

    def _get_logs_string(self, name: str) -> str | None:
        if self.done():
            return super()._get_logs_string(name)
        return self._tracker.live_log(self._index, self.paths.task_id, name)
