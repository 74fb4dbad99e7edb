"""Carries the files that tasks have written from an interrupted pod to the next one.

A `checkpoint` method often writes the model to a file, and pickles only that file's path. A save therefore has all
changed files of the working folder, among them submitit's new pickle and the logs. It consists of hard links, so it
takes no time from the grace period. Each node fills its own subfolder, and the next pods all get all of them.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Iterator
from pathlib import Path

from muster.submitit.layout import BUNDLE, SAVE_MARKER, SAVES

_SKIPPED = (SAVES, BUNDLE.parts[0], "__pycache__", ".venv")


class Saves:
    """One node's part in the job's checkpoints. Creating it restores the last save."""

    def __init__(self, workdir: Path, node: int) -> None:
        self._workdir = workdir
        self._node = str(node)
        self._top = Path(os.environ["MUSTER_CHECKPOINT_DIR"]).absolute()
        numbers = [int(marker.parent.name.removeprefix("save-")) for marker in self._top.glob(f"*/{SAVE_MARKER}")]
        last = max(numbers, default=0)
        self._next = self._top / f"save-{last + 1}"

        parts = _newest_parts(self._top / f"save-{last}")
        for name, part in parts.items():
            _link(part / name, workdir / name)
        # This node's earlier files must count as changed, so that its next save has them again.
        own = {name for name, part in parts.items() if part.name == self._node}
        self._unchanged = {version for version in self._versions() if version[0] not in own}

    def drop_restored(self) -> None:
        """Empty the checkpoint folder. Muster repeats a removal in a gang's other pods, so all must have restored."""
        for save in self._top.glob("save-*"):
            shutil.rmtree(save, ignore_errors=True)

    def add_changed_files(self) -> None:
        """Put this node's files into the next save."""
        for name, _, _ in set(self._versions()) - self._unchanged:
            _link(self._workdir / name, self._next / self._node / name)

    def complete(self) -> None:
        """Let Muster store the save."""
        (self._next / SAVE_MARKER).write_text(self._next.name)

    def _versions(self) -> Iterator[tuple[Path, int, int]]:
        for name in _files(self._workdir):
            status = (self._workdir / name).lstat()
            yield name, status.st_size, status.st_mtime_ns


def _newest_parts(save: Path) -> dict[Path, Path]:
    """Return, for each file, the subfolder of the node that wrote it last."""
    copies: list[tuple[int, Path, Path]] = []
    for part in save.glob("[0-9]*"):
        copies.extend(((part / name).lstat().st_mtime_ns, name, part) for name in _files(part))
    return {name: part for _, name, part in sorted(copies)}


def _files(top: Path) -> Iterator[Path]:
    """List files, links and empty folders."""
    for parent, folders, files in os.walk(top):
        if not folders and not files:
            yield Path(parent).relative_to(top)
        folders[:] = [name for name in folders if name not in _SKIPPED]
        for name in folders + files:
            path = Path(parent, name)
            if path.is_symlink() or path.is_file():
                yield path.relative_to(top)


def _link(source: Path, target: Path) -> None:
    if source.is_dir() and not source.is_symlink():
        target.mkdir(parents=True, exist_ok=True)
        return
    target.parent.mkdir(parents=True, exist_ok=True)
    target.unlink(missing_ok=True)
    try:
        os.link(source, target, follow_symlinks=False)
    except OSError:
        # The checkpoint folder may be a volume of its own.
        shutil.copy2(source, target, follow_symlinks=False)
