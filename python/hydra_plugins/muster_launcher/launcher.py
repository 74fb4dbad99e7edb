"""Registers the launcher. Hydra imports this module in every program, so it must not need submitit."""

from __future__ import annotations

import importlib.util
from collections.abc import Sequence
from typing import Any

from hydra.core.config_store import ConfigStore
from hydra.core.utils import JobReturn
from hydra.errors import CompactHydraException
from hydra.plugins.launcher import Launcher
from hydra.types import HydraContext, TaskFunction
from muster.submitit.parameters import VALID
from omegaconf import DictConfig

# The names are those of Hydra's launcher for Slurm, and the flags of `muster run`.
_DEFAULTS = {
    "_target_": f"{__name__}.MusterLauncher",
    "_convert_": "all",
    **dict.fromkeys(sorted(VALID)),
    "name": "${hydra.job.name}",
    "submitit_folder": "${hydra.sweep.dir}/.submitit/%j",
    "max_num_timeout": 0,
    "python": None,
}
ConfigStore.instance().store(group="hydra/launcher", name="muster", node=_DEFAULTS, provider="muster")


class MusterLauncher(Launcher):
    """Runs each batch of a sweep as one array, and brings its folders back."""

    def __init__(self, **parameters: Any) -> None:
        self._parameters = parameters

    def setup(self, *, hydra_context: HydraContext, task_function: TaskFunction, config: DictConfig) -> None:
        """Note the program that the sweep runs."""
        if importlib.util.find_spec("submitit") is None:
            raise CompactHydraException("hydra/launcher=muster needs submitit; run `pip install submitit`")
        from muster._hydra import Sweep

        self._sweep = Sweep(hydra_context, task_function, config, self._parameters)

    def launch(self, job_overrides: Sequence[Sequence[str]], initial_job_idx: int) -> Sequence[JobReturn]:
        """Run one job for each list of overrides, and wait for all of them."""
        return self._sweep.launch(job_overrides, initial_job_idx)
