"""The flags of `muster run` as keywords. The executable checks their values; this module only spells them."""

from __future__ import annotations

import difflib
import math
import os
from collections.abc import Iterable, Mapping, Sequence
from datetime import datetime, timedelta
from typing import Literal, TypedDict, cast

from muster._errors import UsageError

StrPath = str | os.PathLike[str]
Duration = str | float | timedelta
"""A text such as "90m", or seconds."""


class HubOptions(TypedDict, total=False):
    """The keywords that select a hub and a namespace."""

    kubeconfig: StrPath | None
    context: str | None
    namespace: str | None


class PodOptions(HubOptions, total=False):
    """The keywords that describe each pod and its place. `muster run --help` explains them."""

    gpus: int | str | None
    cpus: float | str | None
    memory: str | None

    image: str | None
    require_image: bool
    pull_secret: str | None
    workdir: StrPath | None
    attach: StrPath | Sequence[StrPath] | None
    setup: str | None
    keep: str | Sequence[str] | None
    no_cache: bool
    model: str | Sequence[str] | None
    data: str | Sequence[str] | None
    volume: str | Sequence[str] | None

    env: Mapping[str, object] | Sequence[str] | None
    secret: str | Sequence[str] | None
    env_file: StrPath | Sequence[StrPath] | None
    secret_env: str | Sequence[str] | None
    hub_access: bool
    label: Mapping[str, object] | Sequence[str] | None

    region: str | Sequence[str] | None
    cuda: str | None
    arch: Literal["amd64", "arm64", "any"] | None
    spot: bool | Literal["never", "prefer", "require"] | None
    max_hourly_cost: float | str | None
    time: Duration | None
    deadline: Duration | datetime | None
    queue: str | None
    priority: str | None

    checkpoint_every: Duration | None
    fence_after: Duration | None
    checkpoint_path: StrPath | None
    checkpoint_dir: StrPath | None
    checkpoint_marker: StrPath | None
    checkpoint_settle: Duration | None
    resume_from: str | None
    grace: Duration | None
    signal: str | None

    after: str | Sequence[str] | None
    after_any: str | Sequence[str] | None
    after_failed: str | Sequence[str] | None
    input: str | Sequence[str] | None
    output_size: str | None

    retries: int | None
    retry_on: int | Sequence[int] | None
    hang_timeout: Duration | None


class RunOptions(PodOptions, total=False):
    """All keywords of `run` and `plan`."""

    name: str | None
    replace: bool
    args: bool
    nodes: int | str | None
    launcher: bool
    array: int | None
    sweep: Mapping[str, Iterable[object]] | Sequence[str] | None
    parallelism: int | None


KEYWORDS = frozenset(RunOptions.__annotations__)
DURATIONS = frozenset(
    ["time", "deadline", "checkpoint_every", "fence_after", "checkpoint_settle", "grace", "hang_timeout"]
)
SWITCHES = frozenset(["require_image", "no_cache", "hub_access", "replace", "args", "launcher"])
OTHER_FLAGS = {
    "detach": "run() always returns at once",
    "output": "call Job.outputs(folder) after Job.wait()",
    "sort": "sort the result of Job.metrics()",
    "plan": "call muster.plan()",
    "dry_run": "call muster.plan()",
    "format": "the results are Python values",
    "stdin": "use `muster run -it` in a terminal",
    "tty": "use `muster run -it` in a terminal",
}
"""The flags that are no keywords, each with its counterpart."""


def flags(options: Mapping[str, object]) -> list[str]:
    """Spell keywords as flags. None stands for the flag's default."""
    words = []
    for keyword, value in options.items():
        if keyword not in KEYWORDS:
            raise TypeError(f"unexpected keyword {keyword!r}; {_advice(keyword)}")
        flag = "--" + keyword.replace("_", "-")
        if keyword in SWITCHES and value is True:
            words.append(flag)
        else:
            # After an equals sign, a value that begins with a dash cannot pass for a flag.
            words.extend(f"{flag}={text}" for text in _texts(keyword, value))
    return words


def hub_options(options: Mapping[str, object]) -> HubOptions:
    """Pick the keywords that every command takes."""
    picked = cast(HubOptions, {name: options[name] for name in HubOptions.__annotations__ if name in options})
    kubeconfig = picked.get("kubeconfig")
    if kubeconfig is not None:
        # The program may change its working folder before the next command.
        picked["kubeconfig"] = os.path.abspath(kubeconfig)
    return picked


def word(value: object) -> str:
    """Spell one value as an argument."""
    if isinstance(value, (bytes, os.PathLike)):
        return os.fsdecode(value)
    return str(value)


def _advice(keyword: str) -> str:
    if keyword in OTHER_FLAGS:
        return OTHER_FLAGS[keyword]
    similar = difflib.get_close_matches(keyword, KEYWORDS, n=1)
    if similar:
        return f"did you mean {similar[0]!r}?"
    return "the keywords are the flags in `muster run --help`"


def _texts(keyword: str, value: object) -> list[str]:
    """Return one text for each time that the flag is given."""
    if value is None:
        return []
    if isinstance(value, bool):
        return _truth(keyword, value)
    if keyword in DURATIONS:
        return [_time(value)]
    if isinstance(value, Mapping) and keyword == "sweep":
        return [f"{name}={_axis(name, values)}" for name, values in value.items()]
    if isinstance(value, Mapping):
        return [f"{name}={word(item)}" for name, item in value.items() if item is not None]
    if isinstance(value, Iterable) and not isinstance(value, (str, bytes)):
        return [word(item) for item in value]
    return [word(value)]


def _truth(keyword: str, value: bool) -> list[str]:
    if keyword == "spot":
        # Without the flag, spot machines would be preferred.
        return ["require" if value else "never"]
    if keyword not in SWITCHES:
        raise TypeError(f"{keyword}={value}: this keyword is no switch; give it a value, or None for the default")
    return []


def _time(value: object) -> str:
    if isinstance(value, datetime):
        return value.astimezone().isoformat(timespec="seconds")
    if isinstance(value, timedelta):
        value = value.total_seconds()
    if isinstance(value, (int, float)):
        return f"{math.ceil(value)}s"
    return word(value)


def _axis(name: str, values: object) -> str:
    """Spell the values of one name in a sweep. A text already has the flag's syntax."""
    if isinstance(values, str) or not isinstance(values, Iterable):
        return word(values)
    if isinstance(values, range) and values and values.step == 1:
        return f"{values[0]}..{values[-1]}"
    texts = [word(value) for value in values]
    for text in texts:
        if _is_range(text):
            raise UsageError(
                f"sweep: {name}={text!r} would count as several values; "
                "use another separator than '..', or pass such values to Executor.map"
            )
        if text.endswith("\\"):
            raise UsageError(f"sweep: {name}={text!r} ends with a backslash; pass such values to Executor.map")
    return ",".join(text.replace(",", "\\,") for text in texts)


def _is_range(text: str) -> bool:
    ends = text.split("..")
    return len(ends) == 2 and all(end.lstrip("-").isdigit() for end in ends)
