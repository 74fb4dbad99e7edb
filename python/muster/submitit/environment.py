"""A task's view of its job, and its reaction to the signal before a stop."""

from __future__ import annotations

import os
import signal
import sys
import time
import traceback
from types import FrameType
from typing import ClassVar

from submitit.core.job_environment import JobEnvironment, SignalHandler
from submitit.core.utils import DelayedSubmission, JobPaths, UncompletedJobError
from submitit.helpers import TorchDistributedEnvironment

from muster.submitit.layout import REQUEUE_CODE

_FIELDS = ("job_id", "array_job_id", "array_task_id", "num_tasks", "num_nodes", "node", "global_rank", "local_rank")


def variable(field: str) -> str:
    """Return the name of the variable in which a pod gives a field to its tasks."""
    return f"SUBMITIT_MUSTER_{field.upper()}"


class MusterJobEnvironment(JobEnvironment):
    """The result of `submitit.JobEnvironment()` in a pod."""

    _env: ClassVar[dict[str, str]] = {field: variable(field) for field in _FIELDS}

    @property
    def hostnames(self) -> list[str]:
        """The addresses of the job's nodes, in order."""
        if self.num_nodes == 1:
            return [self.hostname]
        return [peer.rpartition(":")[0] for peer in os.environ["MUSTER_PEERS"].split(",")]

    def _handle_signals(self, paths: JobPaths, submission: DelayedSubmission) -> None:
        super()._handle_signals(paths, submission)
        handler = _Handler(self, paths, submission)
        signal.signal(self._usr_sig(), handler.checkpoint_and_try_requeue)
        # This method is a plugin's only hook before the function runs.
        _keep_export_on_own_gpus()

    def _requeue(self, countdown: int) -> None:
        sys.exit(REQUEUE_CODE)


class _Handler(SignalHandler):
    def __init__(self, env: JobEnvironment, job_paths: JobPaths, delayed: DelayedSubmission) -> None:
        super().__init__(env, job_paths, delayed)
        self._signal_at = float(os.environ[variable("signal_at")])

    def has_timed_out(self) -> bool:
        """submitit guesses, and takes each preemption of a job of under ten minutes for a timeout. The pod knows."""
        return time.monotonic() >= self._signal_at

    def checkpoint_and_try_requeue(self, signum: int, frame: FrameType | None = None) -> None:
        try:
            super().checkpoint_and_try_requeue(signum, frame)
        except Exception:
            if not self.has_timed_out():
                # `checkpoint` has failed or wants no second run, but the hub starts each preempted pod again.
                DelayedSubmission(_fail, traceback.format_exc()).dump(self._job_paths.submitted_pickle)
            raise


def _keep_export_on_own_gpus() -> None:
    """submitit sets CUDA_VISIBLE_DEVICES to the local rank. On a machine without images, that is another job's GPU."""
    if "CUDA_VISIBLE_DEVICES" not in os.environ:
        return
    gpus = dict(enumerate(os.environ["CUDA_VISIBLE_DEVICES"].split(",")))
    original = TorchDistributedEnvironment.export

    def export(
        self: TorchDistributedEnvironment, set_cuda_visible_devices: bool = True, overwrite: bool = False
    ) -> TorchDistributedEnvironment:
        original(self, set_cuda_visible_devices=False, overwrite=overwrite)
        if set_cuda_visible_devices:
            os.environ["CUDA_VISIBLE_DEVICES"] = gpus.get(self.local_rank, "")
        return self

    TorchDistributedEnvironment.export = export  # type: ignore[method-assign]


def _fail(message: str) -> None:
    raise UncompletedJobError(message)
