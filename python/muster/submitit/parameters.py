"""Turns submitit's parameters into keywords of `muster.run`. Each one takes effect, is refused, or causes a warning."""

from __future__ import annotations

import difflib
import math
import re
from collections.abc import Mapping
from typing import Any

from muster._errors import UsageError
from muster._options import KEYWORDS, flags
from muster.submitit.layout import REQUEUE_CODE, SAVE_MARKER, SAVES

_LOWEST_COUNTS = {"nodes": 1, "tasks_per_node": 1, "gpus_per_node": 0, "array_parallelism": 1}
_AMOUNTS = ("timeout_min", "signal_delay_s", "mem_gb", "cpus_per_task")
_OWN = frozenset(["name", "stderr_to_stdout", *_LOWEST_COUNTS, *_AMOUNTS])
_SAVED_ANYWAY = "the files of the working folder are saved at each interruption; remove this parameter"
REFUSED = {
    "time": "set timeout_min",
    "parallelism": "set array_parallelism",
    "grace": "set signal_delay_s",
    "signal": "set signal_delay_s, or the variable SUBMITIT_PREEMPT_SIGNAL",
    "array": "call map_array()",
    "sweep": "call map_array()",
    "args": "set python when you create the executor",
    "replace": "each submission gets a new name; cancel the old job",
    "keep": "all changed files come back; write the others to $TMPDIR",
    "retry_on": "all exceptions have the same exit code; set only retries",
    "resume_from": "submit the old job's submission() again",
    **{keyword: _SAVED_ANYWAY for keyword in KEYWORDS if keyword.startswith("checkpoint_")},
}
"""The keywords of `muster.run` that the plugin sets itself, each with the next step."""
VALID = (_OWN | KEYWORDS).difference(REFUSED)

_PORTABLE = {
    **{f"slurm_{name}": name for name in [*_OWN, "max_num_timeout", "max_pickle_size_gb"]},
    "slurm_job_name": "name",
    "slurm_ntasks_per_node": "tasks_per_node",
    "slurm_time": "timeout_min",
}
"""Programs give these to Slurm's executor, but they describe no property of a site."""
_ARRAY_PARALLELISM = 256
_SIGNAL_DELAY_S = 90
_GRACE_S = 30
_START_ALLOWANCE_S = 300
"""A pod's time limit includes the pull of its image and its setup, while `timeout_min` begins with the function."""
_NAME_LENGTH_MAX = 32


def check(parameters: Mapping[str, Any]) -> None:
    """Refuse unknown names, and bad values of submitit's parameters. The executable checks the other values."""
    for name, value in parameters.items():
        if name in REFUSED:
            raise UsageError(f"{name} is not available with submitit or Hydra: {REFUSED[name]}")
        if name not in VALID:
            choices = difflib.get_close_matches(name, VALID) or sorted(VALID)
            raise UsageError(f"{name} is no parameter of Muster; choose from {', '.join(choices)}")
        if name in _LOWEST_COUNTS and not (isinstance(value, int) and value >= _LOWEST_COUNTS[name]):
            raise UsageError(f"{name}={value!r}: give a whole number of at least {_LOWEST_COUNTS[name]}")
        if name in _AMOUNTS and not (isinstance(value, (int, float)) and 0 < value < math.inf):
            raise UsageError(f"{name}={value!r}: give a number above 0, or leave it out")


def of_other_clusters(given: Mapping[str, Any], shared: set[str]) -> tuple[dict[str, Any], list[str]]:
    """Sort the prefixed arguments of `AutoExecutor` into those that Muster adopts and those without an effect."""
    adopted = {}
    unused = []
    for prefixed, value in given.items():
        cluster, _, name = prefixed.partition("_")
        if prefixed in shared or cluster == "muster" or f"muster_{name}" in given:
            continue
        is_slurm_syntax = name == "time" and isinstance(value, str)
        if prefixed in _PORTABLE and not is_slurm_syntax:
            adopted[_PORTABLE[prefixed]] = value
        elif prefixed == "slurm_gres" and (gpus := re.fullmatch(r"gpu:(\d+)", str(value))):
            adopted["gpus_per_node"] = int(gpus[1])
        else:
            unused.append(prefixed)
    return adopted, unused


def name_prefix(parameters: Mapping[str, Any]) -> str:
    """Reduce `name` to a valid beginning of a Job's name."""
    words = re.findall("[a-z0-9]+", str(parameters.get("name", "")).lower())
    prefix = "-".join(words)
    if not prefix[:1].isalpha():
        prefix = f"submitit-{prefix}"
    return prefix[:_NAME_LENGTH_MAX].rstrip("-")


def timeout_s(parameters: Mapping[str, Any]) -> float | None:
    """Return the time that the function has at each start."""
    minutes = parameters.get("timeout_min")
    return None if minutes is None else float(minutes * 60)


def signal_delay_s(parameters: Mapping[str, Any]) -> float:
    """Return the time for `checkpoint` before a timeout."""
    limit = timeout_s(parameters) or math.inf
    delay = float(parameters.get("signal_delay_s", min(_SIGNAL_DELAY_S, limit / 2)))
    if delay >= limit:
        raise UsageError(f"signal_delay_s={delay:g} leaves the function no time; lower it, or raise timeout_min")
    return delay


def grace_s(parameters: Mapping[str, Any]) -> float:
    """Return the time for `checkpoint` and the upload at a preemption."""
    return float(parameters.get("signal_delay_s", _GRACE_S))


def array_parallelism(parameters: Mapping[str, Any]) -> int:
    """Return how many elements may run at once. The default is the same as on Slurm."""
    return int(parameters.get("array_parallelism", _ARRAY_PARALLELISM))


def run_options(parameters: Mapping[str, Any], max_num_timeout: int) -> dict[str, Any]:
    """Return the keywords that all Jobs of a submission share."""
    options = {name: value for name, value in parameters.items() if name not in _OWN}
    options.update(_resources(parameters))
    if isinstance(options.get("setup"), (list, tuple)):
        options["setup"] = "\n".join(options["setup"]) or None
    limit = timeout_s(parameters)
    if limit is not None:
        options["time"] = limit + _START_ALLOWANCE_S
    options["grace"] = grace_s(parameters)
    if not options.get("retries") and max_num_timeout > 0:
        options["retries"] = max_num_timeout
        options["retry_on"] = REQUEUE_CODE
    options["checkpoint_dir"] = SAVES
    options["checkpoint_marker"] = SAVE_MARKER
    # Only an interruption causes a save. With a short interval, the hub would count on regular ones.
    options["checkpoint_every"] = "24h"
    return options


def extended(options: Mapping[str, Any], keyword: str, value: object) -> list[object]:
    """Add a value to those that the user gave for a repeatable flag, in whichever form."""
    given = flags({keyword: options.get(keyword)})
    return [*(flag.partition("=")[2] for flag in given), value]


def _resources(parameters: Mapping[str, Any]) -> dict[str, Any]:
    for shared, own in [("cpus_per_task", "cpus"), ("mem_gb", "memory")]:
        if shared in parameters and own in parameters:
            raise UsageError(f"{shared} and {own} set the same request; remove one of them")
    resources: dict[str, Any] = {"gpus": _gpus(parameters.get("gpus"), parameters.get("gpus_per_node"))}
    if "cpus_per_task" in parameters:
        resources["cpus"] = round(parameters["cpus_per_task"] * parameters.get("tasks_per_node", 1), 3)
    if "mem_gb" in parameters:
        resources["memory"] = f"{math.ceil(parameters['mem_gb'] * 1024)}Mi"
    if parameters.get("nodes", 1) > 1:
        resources["nodes"] = parameters["nodes"]
    return resources


def _gpus(gpus: int | str | None, per_node: int | None) -> int | str:
    """Combine Muster's [TYPE:]N with submitit's count. As in submitit, a job has no GPU by default."""
    if gpus is None:
        return per_node or 0
    if per_node is None:
        return gpus
    count = str(gpus).rpartition(":")[2]
    if not count.isdigit():
        return f"{gpus}:{per_node}"
    if int(count) != per_node:
        raise UsageError(f"gpus={gpus!r} contradicts gpus_per_node={per_node}; give only the type, such as 'H100'")
    return gpus
