"""Puts the files of a job's pods where a local run would have written them."""

from __future__ import annotations

import filecmp
import os
import shutil
from collections.abc import Iterator, Sequence
from pathlib import Path

from submitit.core.utils import JobPaths

from muster._command import log
from muster.submitit.layout import ROOT_MARKER, SAVES, Places

POD_LOG = "muster.log"


def deliver(pod_folders: Sequence[Path], places: Places, paths: JobPaths) -> None:
    """Move fetched files to their places.

    A pod has not seen what other jobs or the user wrote meanwhile. Its file wins, as the last writer's does on a shared
    disk, but the version that it replaces is kept.
    """
    backups = paths.folder / f"{paths.job_id}_muster.replaced"
    replaced = []
    for name, source in _newest_files(pod_folders, paths).items():
        target = places.at_home(name)
        if _is_same(source, target):
            continue
        if os.path.lexists(target) and target.name != paths.submitted_pickle.name:
            _move(target, backups / name)
            replaced.append(target)
        _move(source, target)
    if replaced:
        message = "muster: job %s replaced %d file(s), such as %s; the earlier versions are in %s"
        log.warning(message, paths.job_id, len(replaced), replaced[0], backups)


def _newest_files(pod_folders: Sequence[Path], paths: JobPaths) -> dict[Path, Path]:
    """After a restart, each node also has old copies of the other nodes' files."""
    newest: dict[Path, Path] = {}
    for folder in pod_folders:
        for name, path in _files(folder, paths):
            if name not in newest or path.lstat().st_mtime_ns > newest[name].lstat().st_mtime_ns:
                newest[name] = path
    return newest


def _files(folder: Path, paths: JobPaths) -> Iterator[tuple[Path, Path]]:
    """List a pod's files, each with its path in the working folder."""
    # `muster outputs` uses this subfolder if $MUSTER_OUTPUT has a name in common with the working folder.
    workdir = folder / "workdir"
    if not (workdir / ROOT_MARKER).exists():
        workdir = folder
    for path in folder.rglob("*"):
        if path == folder / POD_LOG or (path.is_dir() and not path.is_symlink()):
            continue
        if not path.is_relative_to(workdir):
            yield f"{paths.job_id}-outputs" / path.relative_to(folder), path
        elif path.relative_to(workdir).parts[0] not in (ROOT_MARKER, SAVES):
            yield path.relative_to(workdir), path


def _is_same(source: Path, target: Path) -> bool:
    if source.is_symlink():
        return target.is_symlink() and source.readlink() == target.readlink()
    return target.is_file() and filecmp.cmp(source, target, shallow=False)


def _move(source: Path, target: Path) -> None:
    target.parent.mkdir(parents=True, exist_ok=True)
    shutil.move(source, target)
