"""Runs Python functions in pods (decision 0159).

    pool        pickles calls into tasks, one for each pod
    dispatcher  sends tasks as Indexed Jobs, in the folder that `code` writes
    worker      runs in the pod, and writes one file of results
    watch       reports the `progress` of all those Jobs
    results     fetches the files of ended pods, and settles their tasks
"""

from muster._executor.pool import Executor
from muster._executor.results import PodError, PythonVersionError

__all__ = ["Executor", "PodError", "PythonVersionError"]
