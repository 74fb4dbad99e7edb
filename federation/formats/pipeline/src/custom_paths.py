import glob
import json
import os
import shutil
from pathlib import Path


def is_in(path: Path, variable: str) -> bool:
    return Path(os.environ[variable]).resolve() in [path, *path.parents]


def has_changed(path: Path, began: float) -> bool:
    return any(it.lstat().st_ctime >= began for it in [path, *path.rglob("*")])


def copy(source: Path, target: Path) -> None:
    if target.is_symlink() or target.is_file():
        target.unlink()
    shutil.rmtree(target, ignore_errors=True)
    (shutil.copytree if source.is_dir() else shutil.copy)(source, target)


def collect(began: float) -> None:
    file = Path(os.environ["MUSTER_OUTPUT"], "executor_output.json")
    report = json.loads(file.read_text()) if file.exists() else {}
    for name, listed in report.get("artifacts", {}).items():
        artifact = listed["artifacts"][0]
        custom = artifact.get("custom_path")
        source = Path(custom or artifact["uri"] or file).resolve()
        is_input = any(is_in(source, it) for it in os.environ if it.startswith("MUSTER_INPUT_"))
        if not custom and not is_input:
            continue
        beside = source.parent.glob(glob.escape(source.name) + ".*")
        own = [it for it in beside if is_input or has_changed(it, began)]
        parts = [it for it in [source, *own] if it.exists()]
        is_new = not is_input or any(has_changed(part, began) for part in parts)
        if parts and is_new and not is_in(source, "MUSTER_OUTPUT"):
            for part in parts:
                copy(part, file.with_name(name + part.name[len(source.name) :]))
            source = file.with_name(name)
        artifact["custom_path"] = str(source)
        file.write_text(json.dumps(report))
