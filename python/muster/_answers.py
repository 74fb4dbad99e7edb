"""The JSON answers of the executable, as Python values. All amounts are in USD."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Any, Literal


@dataclass(frozen=True)
class Index:
    """One index of an array, a sweep or a gang. A job with one pod has only the index 0."""

    index: int
    state: Literal["Waiting", "Running", "Succeeded", "Failed", "Stopped"]
    exit_code: int | None
    member: str | None
    pod: str | None
    cost: float | None
    values: dict[str, str]
    """The values that the sweep gave to this index."""
    metrics: dict[str, Any] | None
    """The fields of its `metrics.json`: empty without that file, and None if it cannot be read."""
    folder: str
    """The place of its files within the folder that `Job.outputs` fills."""


@dataclass(frozen=True)
class Status:
    """A job at one moment."""

    name: str
    state: Literal["Waiting", "Running", "Succeeded", "Failed", "Deleted", "Unknown"]
    message: str
    cost: float | None = None
    is_array: bool = False
    """True for arrays and sweeps, whose indexes run independently."""
    indexes: tuple[Index, ...] = field(default=(), repr=False)
    warnings: tuple[str, ...] = ()
    """The reasons why parts of this status are missing."""
    error: str | None = None
    """Set if the job has ended without its whole result."""

    @property
    def has_ended(self) -> bool:
        """Whether the state is final."""
        return self.state in _FINAL_STATES


@dataclass(frozen=True)
class Plan:
    """The place and the price that a job would get."""

    verdict: Literal["now", "wait", "never"]
    summary: str
    member: str | None
    cost: float | None
    """The price for the duration in `time`. A job that must wait shows its lowest offer, if it has one."""
    details: dict[str, Any] = field(repr=False)
    """The job's entry in `muster plan -o json`, with each member's price or refusal."""


_FINAL_STATES = ("Succeeded", "Failed", "Deleted")


def read_status(report: dict[str, Any]) -> Status:
    """Convert the answer of `muster wait -o json`."""
    has_ended = report["state"] in _FINAL_STATES
    return Status(
        name=report["name"],
        state=report["state"],
        message=report["message"],
        cost=_amount(report["cost"]),
        is_array=report["isArray"],
        indexes=tuple(_read_index(row) for row in report["indexes"]),
        warnings=tuple(report["warnings"]),
        error=report["error"] if has_ended else None,
    )


def read_plan(entry: dict[str, Any]) -> Plan:
    """Convert one job of the answer of `muster run --plan -o json`."""
    return Plan(entry["verdict"], entry["summary"], entry["chosen"], _planned_cost(entry), entry)


def _planned_cost(entry: dict[str, Any]) -> float | None:
    if entry["verdict"] == "never":
        return None
    split = entry.get("split")
    if split and split["parts"]:
        return float(split["total"])
    offers = {member["name"]: float(member["total"]) for member in entry["clusters"] if "total" in member}
    lowest = min(offers.values(), default=None)
    return offers.get(entry["chosen"], lowest)


def _read_index(row: dict[str, Any]) -> Index:
    return Index(
        index=row["index"],
        state=row["state"],
        exit_code=row["exitCode"],
        member=row["member"],
        pod=row["pod"],
        cost=_amount(row["cost"]),
        values=row["values"],
        metrics=_restore_floats(row["metrics"]),
        folder=row["folder"],
    )


def _amount(text: str | None) -> float | None:
    return None if text is None else float(text)


def _restore_floats(value: Any) -> Any:
    """JSON has no number for a diverged loss, so the executable prints it as a text."""
    if isinstance(value, dict):
        return {name: _restore_floats(item) for name, item in value.items()}
    if isinstance(value, list):
        return [_restore_floats(item) for item in value]
    if value in ("NaN", "Infinity", "-Infinity"):
        return float(value)
    return value
