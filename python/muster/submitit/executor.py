"""Submits submitit's calls as Jobs."""

from __future__ import annotations

import dataclasses
import os
import sys
import tempfile
import warnings
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from submitit.auto.auto import AutoExecutor
from submitit.core import core
from submitit.core.utils import DelayedSubmission, FailedSubmissionError, JobPaths
from submitit.slurm.slurm import SlurmExecutor

from muster._errors import MusterError, UsageError
from muster._executor.code import PYTHON_VERSION, import_paths
from muster._job import Job, submit
from muster.submitit import absolute_paths, bundle, parameters
from muster.submitit.job import MusterJob
from muster.submitit.layout import BUNDLE, Places, Plan
from muster.submitit.tracker import Record

_SUBMITIT_VARIABLES = ("SUBMITIT_LOG_LEVEL", "SUBMITIT_PREEMPT_SIGNAL")
_OWN_FILES = ("*_submitted.pkl", "*_result.pkl", "*_log.out", "*_log.err", "*_muster.*")


class MusterExecutor(core.Executor):
    """Runs submitit's jobs on Muster. `python` is the shell command that starts Python in a pod."""

    job_class = MusterJob

    def __init__(
        self,
        folder: str | Path,
        max_num_timeout: int = 3,
        max_pickle_size_gb: float = 1.0,
        python: str | None = None,
    ) -> None:
        super().__init__(folder)
        adopted = _adopt_from_auto_executor()
        self.max_num_timeout = adopted.get("max_num_timeout", max_num_timeout)
        self.max_pickle_size_gb = adopted.get("max_pickle_size_gb", max_pickle_size_gb)
        self.python = python
        self._top = JobPaths.get_first_id_independent_folder(self.folder)
        self._top.mkdir(parents=True, exist_ok=True)
        self._result_folders = [self._top.resolve()]

    @classmethod
    def affinity(cls) -> int:
        """Installing Muster must not move a program's jobs, so this executor runs only on request."""
        return 0

    def bring_back(self, folder: str | Path) -> Path:
        """Add a folder for results, and return the path within a pod's working folder that stands for it."""
        resolved = Path(folder).resolve()
        if resolved not in self._result_folders:
            self._result_folders.append(resolved)
        return self._places().in_pod(resolved)

    @classmethod
    def _valid_parameters(cls) -> set[str]:
        return _ParameterNames(parameters.VALID.union(parameters.REFUSED))

    def _internal_update_parameters(self, **kwargs: Any) -> None:
        merged = {**self.parameters, **_adopt_from_auto_executor(), **kwargs}
        given = {name: value for name, value in merged.items() if value is not None}
        parameters.check(given)
        # `AutoExecutor` shares this dictionary.
        self.parameters.clear()
        self.parameters.update(given)

    def _internal_process_submissions(self, delayed_submissions: list[DelayedSubmission]) -> list[core.Job[Any]]:
        count = len(delayed_submissions)
        plan = self._plan(count)
        options = self._options()
        self._ignore_own_files()
        pickles = self._dump(plan, delayed_submissions)
        absolute_paths.warn_about(self._user_values(delayed_submissions[0]), self._places())
        try:
            if plan.is_array and plan.nodes > 1:
                jobs = self._send_gangs(plan, pickles, options)
            else:
                jobs = [self._send_array(plan, pickles, options)]
        except MusterError as error:
            _remove(pickles)
            raise FailedSubmissionError(str(error)) from error
        Record(plan, self._places(), count, jobs).write(self.folder)
        tasks = range(plan.nodes * plan.tasks_per_node)
        return [MusterJob(self.folder, plan.job_id(index), tasks) for index in range(count)]

    def _user_values(self, call: DelayedSubmission) -> object:
        """Return the part of a call whose paths nothing adapts to the pod."""
        return call

    def _places(self) -> Places:
        workdir = Path(self.parameters.get("workdir", ".")).resolve()
        if "workdir" not in self.parameters and Path.home().resolve().is_relative_to(workdir):
            raise UsageError(
                f"the job would get a copy of {workdir}, with all keys in your home folder; "
                "start the program in its project's folder, or set muster_workdir (hydra.launcher.workdir)"
            )
        return Places(workdir, tuple(self._result_folders))

    def _plan(self, count: int) -> Plan:
        workdir = self._places().workdir
        cwd = Path.cwd() if Path.cwd().is_relative_to(workdir) else workdir
        return Plan(
            name=f"{parameters.name_prefix(self.parameters)}-{os.urandom(4).hex()}",
            is_array=count > 1,
            index=None if count > 1 else 0,
            python=PYTHON_VERSION,
            folder=str(self.bring_back(self._top) / self.folder.relative_to(self._top)),
            cwd=str(cwd.relative_to(workdir)),
            import_paths=import_paths(workdir),
            nodes=self.parameters.get("nodes", 1),
            tasks_per_node=self.parameters.get("tasks_per_node", 1),
            stderr_to_stdout=self.parameters.get("stderr_to_stdout", False),
            timeout_s=parameters.timeout_s(self.parameters),
            signal_delay_s=parameters.signal_delay_s(self.parameters),
            grace_s=parameters.grace_s(self.parameters),
            variables={name: os.environ[name] for name in _SUBMITIT_VARIABLES if name in os.environ},
        )

    def _options(self) -> dict[str, Any]:
        places = self._places()
        options = parameters.run_options(self.parameters, self.max_num_timeout)
        options["workdir"] = places.workdir
        # Muster skips folders such as .cache unless a pattern spells out their name.
        names = {name for folder in places.result_folders for name in places.in_pod(folder).parts}
        hidden = [name for name in sorted(names) if name.startswith(".") and name[1:].isidentifier()]
        options["keep"] = ["*", *hidden]
        return options

    def _ignore_own_files(self) -> None:
        """Keep the results of earlier jobs out of the working folder of later ones."""
        self._top.mkdir(parents=True, exist_ok=True)
        rules = self._top / ".musterignore"
        if not rules.exists():
            rules.write_text("\n".join(_OWN_FILES) + "\n")

    def _dump(self, plan: Plan, calls: Sequence[DelayedSubmission]) -> list[Path]:
        """Pickle each call to the place at which `Job.submission` reads it."""
        pickles = [JobPaths(self.folder, plan.job_id(index)).submitted_pickle for index in range(len(calls))]
        size = 0
        try:
            for call, path in zip(calls, pickles):
                path.parent.mkdir(parents=True, exist_ok=True)
                call.set_timeout(self.parameters.get("timeout_min", 0), self.max_num_timeout)
                bundle.dump(call, path)
                size += path.stat().st_size
                if size > self.max_pickle_size_gb * 1024**3:
                    raise FailedSubmissionError(
                        f"the pickled calls exceed max_pickle_size_gb={self.max_pickle_size_gb}, and each pod would "
                        "fetch all of them; read large inputs from a dataset, or raise that limit"
                    )
        except BaseException:
            _remove(pickles)
            raise
        return pickles

    def _send_array(self, plan: Plan, pickles: list[Path], shared: dict[str, Any]) -> Job:
        options = {**shared, "name": plan.name}
        if plan.is_array:
            options["array"] = len(pickles)
        at_once = parameters.array_parallelism(self.parameters)
        if at_once < len(pickles):
            options["parallelism"] = at_once
        return self._send(plan, dict(enumerate(pickles)), options)

    def _send_gangs(self, plan: Plan, pickles: list[Path], shared: dict[str, Any]) -> list[Job]:
        """A gang uses a Job's indexes for its ranks, so each element needs a Job of its own."""
        lanes = parameters.array_parallelism(self.parameters)
        jobs: list[Job] = []
        try:
            for index, path in enumerate(pickles):
                options = {**shared, "name": f"{plan.name}-{index}"}
                if index >= lanes:
                    options["after_any"] = parameters.extended(shared, "after_any", f"job/{jobs[index - lanes].name}")
                jobs.append(self._send(dataclasses.replace(plan, index=index), {index: path}, options))
        except BaseException:
            # The caller gets no handles, so nobody would stop these jobs or read their results.
            for job in reversed(jobs):
                job.cancel(wait=False)
            raise
        return jobs

    def _send(self, plan: Plan, pickles: dict[int, Path], options: dict[str, Any]) -> Job:
        with tempfile.TemporaryDirectory(prefix="muster-") as scratch:
            folder = Path(scratch, BUNDLE.name)
            bundle.write(folder, plan, pickles)
            attached = parameters.extended(options, "attach", folder)
            return submit(bundle.command(self.python, options), {**options, "attach": attached})


class _ParameterNames(set[str]):
    """Accepts all names, but lists only those that Slurm's executor lacks.

    `AutoExecutor` gives a parameter without a prefix, such as `time`, to the last executor that lists it. A plain set
    would take those away from programs that run on Slurm, merely because Muster is installed.
    """

    def __iter__(self) -> Iterator[str]:
        return iter(sorted(parameters.VALID - SlurmExecutor._valid_parameters()))


def _adopt_from_auto_executor() -> dict[str, Any]:
    """Return the parameters of other clusters that apply here too, and warn about the rest.

    `AutoExecutor` drops them before it calls a plugin, and has no hook. A program with `slurm_gpus_per_task=8` would run
    without GPUs and without a word, so this function reads the arguments from the frame of that call.
    """
    caller = sys._getframe(2)
    if caller.f_globals.get("__name__") != AutoExecutor.__module__:
        return {}
    given = caller.f_locals.get("kwargs", {})
    adopted, unused = parameters.of_other_clusters(given, AutoExecutor._valid_parameters())
    if unused:
        message = (
            f"Muster does not apply {', '.join(unused)}; a job gets GPUs only by gpus_per_node or muster_gpus, "
            "and its place by flags of `muster run` such as muster_queue"
        )
        warnings.warn(message, stacklevel=5)
    return adopted


def _remove(files: Sequence[Path]) -> None:
    for file in files:
        file.unlink(missing_ok=True)
