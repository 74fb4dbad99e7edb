"""Runs the jobs of a Hydra sweep through the plugin for submitit.

The configs are composed here, so a bad override fails before any job starts, and pods need no config files. A pod only
moves their paths into its own working folder, from which the sweep's folders come back.
"""

from __future__ import annotations

import logging
import os
import re
import sys
import traceback
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, is_dataclass
from pathlib import Path
from typing import Any

import cloudpickle
from hydra.core.hydra_config import HydraConfig
from hydra.core.singleton import Singleton
from hydra.core.utils import (
    JobReturn,
    JobStatus,
    configure_log,
    filter_overrides,
    run_job,
    setup_globals,
)
from hydra.errors import CompactHydraException
from hydra.types import HydraContext, TaskFunction
from omegaconf import DictConfig, OmegaConf, open_dict, read_write
from submitit.core.core import Job
from submitit.core.job_environment import JobEnvironment
from submitit.core.utils import (
    DelayedSubmission,
    FailedSubmissionError,
    UncompletedJobError,
    cloudpickle_dump,
)
from submitit.slurm.slurm import SlurmExecutor

from muster._errors import HubUnreachableError, MusterError, UsageError
from muster._options import flags
from muster.submitit.executor import MusterExecutor
from muster.submitit.parameters import REFUSED, VALID

log = logging.getLogger("hydra_plugins.muster_launcher")


class RemoteTraceback(Exception):
    """The cause of a job's exception. Its text is the traceback in the pod."""


@dataclass
class _Outcome:
    returned: JobReturn
    subdir: str
    has_changed_dir: bool
    traceback: str | None = None


@dataclass
class Sweep:
    """A program, and the settings of `hydra.launcher`."""

    context: HydraContext
    function: TaskFunction
    config: DictConfig
    parameters: dict[str, Any]

    def launch(self, job_overrides: Sequence[Sequence[str]], first_number: int) -> list[JobReturn]:
        """Run one batch. A failed job does not keep the others' folders from coming back."""
        setup_globals()
        configure_log(self.config.hydra.hydra_logging, self.config.hydra.verbose)
        # Hydra shows all messages of the level INFO, and each look at the jobs would add some.
        if logging.getLogger().level == logging.INFO:
            logging.getLogger("muster").setLevel(logging.WARNING)
        self._create_folder()
        configs = [self._compose(overrides, number) for number, overrides in enumerate(job_overrides, first_number)]
        try:
            jobs = self._submit(configs)
        except (UsageError, FailedSubmissionError) as error:
            raise CompactHydraException(f"hydra.launcher: {error}") from None
        try:
            log.info("Launching %d jobs on Muster, with results in %s", len(jobs), self.config.hydra.sweep.dir)
            for config, overrides, job in zip(configs, job_overrides, jobs):
                log.info("\t#%d : %s (%s)", config.hydra.job.num, " ".join(filter_overrides(overrides)), job.job_id)
            return [_await(job, config) for job, config in zip(jobs, configs)]
        except KeyboardInterrupt:
            # No later run of the program would fetch their results.
            log.info("Cancelling the unfinished jobs")
            for job in jobs:
                job.cancel(check=False)
            raise

    def _create_folder(self) -> None:
        sweep = self.config.hydra.sweep
        os.makedirs(str(sweep.dir), exist_ok=True)
        if "mode" in sweep:
            os.chmod(str(sweep.dir), int(str(sweep.mode), 8))

    def _compose(self, overrides: Sequence[str], number: int) -> DictConfig:
        config = self.context.config_loader.load_sweep_config(self.config, list(overrides))
        with open_dict(config):
            config.hydra.job.num = number
        return config

    def _submit(self, configs: list[DictConfig]) -> list[Job[_Outcome]]:
        parameters = dict(self.parameters)
        executor = _Executor(
            parameters.pop("submitit_folder"),
            max_num_timeout=parameters.pop("max_num_timeout"),
            python=parameters.pop("python"),
        )
        for name in sorted(SlurmExecutor._valid_parameters().difference(VALID, REFUSED)):
            if parameters.pop(name, None):
                log.warning("Muster does not apply hydra.launcher.%s; set gpus, queue or region instead", name)
        executor.update_parameters(**parameters)
        self._warn_about_variables(configs[0])
        singletons = Singleton.get_state()
        runs = []
        for config in configs:
            self._refuse_other_settings(config)
            folder = str(config.hydra.sweep.dir)
            place = executor.bring_back(folder)
            runs.append(_Run(self.context, self.function, config, singletons, place, os.path.isabs(folder)))
        with _plugin_schemas_by_value():
            return executor.submit_array(runs)

    def _warn_about_variables(self, config: DictConfig) -> None:
        """An interpolation with a default would take that in the pod, without an error."""
        read = set(re.findall(r"\$\{oc\.env:\s*(\w+)", str(_task_config(config))))
        given = flags({keyword: self.parameters.get(keyword) for keyword in ["env", "secret_env"]})
        passed = {flag.split("=")[1] for flag in given}.union(config.hydra.job.env_set)
        for name in sorted(read.intersection(os.environ) - passed):
            log.warning("The config reads $%s, but pods do not get your value; add it to hydra.job.env_copy", name)

    def _refuse_other_settings(self, config: DictConfig) -> None:
        """A swept value can reach the launcher through an interpolation, but one array has one kind of pod."""
        for name in self.parameters.keys() - {"name", "submitit_folder"}:
            if config.hydra.launcher.get(name) != self.config.hydra.launcher[name]:
                raise UsageError(f"{name} depends on a swept value, but all jobs share it; run one sweep for each")


@dataclass
class _Run:
    """The part of one job that runs in its pod."""

    context: HydraContext
    function: TaskFunction
    config: DictConfig
    singletons: Any
    sweep_dir: Path
    """Relative to the working folder."""
    was_absolute: bool

    def __call__(self) -> _Outcome:
        # The function may hide submitit's variables, so `checkpoint` cannot ask for these paths.
        self._paths = JobEnvironment().paths
        # submitit's messages would otherwise end up in the program's own log file.
        logging.getLogger("submitit").propagate = False
        Singleton.set_state(self.singletons)
        setup_globals()
        subdir = self._move_paths()
        returned = run_job(
            task_function=self.function,
            config=self.config,
            job_dir_key="hydra.sweep.dir",
            job_subdir_key="hydra.sweep.subdir",
            hydra_context=self.context,
        )
        has_changed_dir = returned.working_dir == os.path.join(self.config.hydra.sweep.dir, subdir)
        outcome = _Outcome(returned, subdir, has_changed_dir)
        if returned.status == JobStatus.FAILED:
            _fail(outcome)
        return outcome

    def checkpoint(self) -> DelayedSubmission:
        """Start the same job again after an interruption. It then finds its folder as it left it."""
        return DelayedSubmission.load(self._paths.submitted_pickle)

    def _move_paths(self) -> str:
        """Return the job's subfolder."""
        folder = os.path.join(os.environ["MUSTER_WORKDIR"], self.sweep_dir)
        hydra = self.config.hydra
        with read_write(hydra), open_dict(hydra):
            hydra.job.id = JobEnvironment().job_id
            hydra.runtime.cwd = os.getcwd()
            hydra.sweep.dir = folder if self.was_absolute else os.path.relpath(folder)
        HydraConfig.instance().set_config(self.config)
        subdir = str(hydra.sweep.subdir)
        if not Path(folder, subdir).resolve().is_relative_to(Path(folder).resolve()):
            raise UsageError(f"hydra.sweep.subdir={subdir} would not come back; keep it within hydra.sweep.dir")
        return subdir


class _Executor(MusterExecutor):
    def _user_values(self, call: DelayedSubmission) -> object:
        assert isinstance(call.function, _Run)
        return _task_config(call.function.config)


@contextmanager
def _plugin_schemas_by_value() -> Iterator[None]:
    """Hydra's state refers to the config classes of all installed plugins, such as sweepers, which a pod may lack."""
    registered = cloudpickle.list_registry_pickle_by_value()
    with ExitStack() as stack:
        for name, module in list(sys.modules.items()):
            if not name.startswith("hydra_plugins.") or name in registered:
                continue
            if any(is_dataclass(value) and value.__module__ == name for value in vars(module).values()):
                cloudpickle.register_pickle_by_value(module)
                stack.callback(cloudpickle.unregister_pickle_by_value, module)
        yield


def _task_config(config: DictConfig) -> object:
    """Return the program's own values, with their interpolations unresolved."""
    values = OmegaConf.to_container(config)
    assert isinstance(values, dict)
    del values["hydra"]
    return values


def _fail(outcome: _Outcome) -> None:
    """Hydra has caught the program's exception. Send it home, and still let the pod fail, as `retries` needs."""
    error = outcome.returned._return_value
    outcome.traceback = "".join(traceback.format_exception(type(error), error, error.__traceback__))
    try:
        cloudpickle.loads(cloudpickle.dumps(error))
    except Exception:  # noqa: BLE001 - pickling runs the user's code
        outcome.returned.return_value = RuntimeError(f"{type(error).__name__}: {error}")
    cloudpickle_dump(("success", outcome), JobEnvironment().paths.result_pickle)
    sys.exit(outcome.traceback)


def _await(job: Job[_Outcome], config: DictConfig) -> JobReturn:
    """Return the first exception of the job's tasks, or else the first task's result."""
    outcomes = []
    missing = []
    for task in range(job.num_tasks):
        try:
            outcomes.append(job.task(task).result())
        except HubUnreachableError:
            raise
        except (UncompletedJobError, MusterError) as error:
            missing.append(error)
    for outcome in outcomes:
        if outcome.traceback is not None:
            outcome.returned._return_value.__cause__ = RemoteTraceback(f"in job {job.job_id}\n{outcome.traceback}")
            return _with_local_paths(outcome, config)
    if missing:
        overrides = list(config.hydra.overrides.task)
        return JobReturn(overrides=overrides, status=JobStatus.FAILED, _return_value=missing[0])
    return _with_local_paths(outcomes[0], config)


def _with_local_paths(outcome: _Outcome, config: DictConfig) -> JobReturn:
    """Sweepers and callbacks read a job's files through these fields."""
    returned = outcome.returned
    folder = os.path.join(str(config.hydra.sweep.dir), outcome.subdir)
    returned.working_dir = folder if outcome.has_changed_dir else os.getcwd()
    assert returned.hydra_cfg is not None
    hydra = returned.hydra_cfg.hydra
    with read_write(hydra):
        hydra.sweep.dir = config.hydra.sweep.dir
        hydra.runtime.cwd = config.hydra.runtime.cwd
        hydra.runtime.output_dir = os.path.abspath(folder)
    return returned
