"""The facts on which the submitting program and its pods agree."""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass
from pathlib import Path

BUNDLE = Path(".muster/submitit")
"""The attached folder, with the plan, the pickled calls and the libraries."""
SAVES = ".muster-saves"
"""The job's checkpoint folder."""
SAVE_MARKER = "muster-save-is-complete"
ROOT_MARKER = ".muster-root"
"""An empty file that shows the working folder's place among a pod's fetched files."""
REQUEUE_CODE = 144
"""The exit code with which a task, and then its pod, asks for another start."""
TIMEOUT_CODE = 124
"""The exit code of a pod whose tasks were killed at their time limit."""
_OUTSIDE = Path(".muster-outside")


@dataclass(frozen=True)
class Places:
    """Maps paths of the submitting machine to paths within a pod's working folder, and back.

    Only the working folder's files come back, so each result folder outside of it gets a substitute within it.
    """

    workdir: Path
    result_folders: tuple[Path, ...]

    def in_pod(self, result_folder: Path) -> Path:
        """Return the relative path under which a pod has one of the result folders."""
        if result_folder.is_relative_to(self.workdir):
            return result_folder.relative_to(self.workdir)
        return _OUTSIDE / str(self.result_folders.index(result_folder))

    def at_home(self, path: Path) -> Path:
        """Return the place for a file that a pod has written."""
        for number, folder in enumerate(self.result_folders):
            substitute = _OUTSIDE / str(number)
            if path.is_relative_to(substitute):
                return folder / path.relative_to(substitute)
        return self.workdir / path


@dataclass(frozen=True)
class Plan:
    """The instructions for the pods of one Job. Paths are relative to the working folder."""

    name: str
    is_array: bool
    index: int | None
    """The element that this Job runs. None if each of its pods runs another one."""
    python: str
    folder: str
    """submitit's folder, with placeholders such as %j."""
    cwd: str
    import_paths: list[str]
    nodes: int
    tasks_per_node: int
    stderr_to_stdout: bool
    timeout_s: float | None
    signal_delay_s: float
    grace_s: float
    variables: dict[str, str]

    def write(self, bundle: Path) -> None:
        """Put the plan into a bundle."""
        (bundle / "plan.json").write_text(json.dumps(asdict(self)))

    def job_id(self, index: int) -> str:
        """Return submitit's id of an element, which has the same form as on Slurm."""
        return f"{self.name}_{index}" if self.is_array else self.name
