"""Run commands and functions on Muster's GPU clusters.

    job = muster.run(["python", "train.py"], gpus="H100:8", workdir=".")
    job.wait()
    job.outputs("results")

The package calls the `muster` executable, so it uses the same kubeconfig and logins as the command line.
"""

from muster._answers import Index, Plan, Status
from muster._errors import (
    AlreadyExistsError,
    HubUnreachableError,
    JobFailedError,
    MusterError,
    NotFoundError,
    UsageError,
)
from muster._executor import Executor, PodError, PythonVersionError
from muster._job import Job, plan, run
from muster._options import HubOptions, PodOptions, RunOptions

__all__ = [
    "AlreadyExistsError",
    "Executor",
    "HubOptions",
    "HubUnreachableError",
    "Index",
    "Job",
    "JobFailedError",
    "MusterError",
    "NotFoundError",
    "Plan",
    "PodError",
    "PodOptions",
    "PythonVersionError",
    "RunOptions",
    "Status",
    "UsageError",
    "plan",
    "run",
]
