"""oracle.py [CASE]...: runs pipelines with kfp.local and with `muster pipeline run`, and compares their results.

Without names it runs every MUSTER_EVERY-th case, from a place that MUSTER_SEED chooses.
"""

import json
import os
import subprocess
import sys
import tempfile
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

from kfp import compiler, dsl, local
from pipelines import BEYOND_LOCAL, CASES


def content(path):
    """Returns a file's text, or the texts of a folder."""
    path = Path(path)
    return {child.name: content(child) for child in path.iterdir()} if path.is_dir() else path.read_text()


def with_folder(pipeline, arguments, folder):
    folder.mkdir(parents=True)
    return {**arguments, "folder": str(folder)} if "folder" in (pipeline.component_spec.inputs or {}) else arguments


def on_local(name, home):
    """It needs a process of its own, because kfp.local takes over the output and the logger."""
    if name in BEYOND_LOCAL:
        (home.parent / "local.log").touch()
        return {"Output": BEYOND_LOCAL[name]}, {}
    log = os.open(home.parent / "local.log", os.O_CREAT | os.O_WRONLY)
    os.dup2(log, 1)
    os.dup2(log, 2)
    pipeline, arguments = CASES[name]
    local.init(local.SubprocessRunner(use_venv=False), pipeline_root=str(home / "root"))
    try:
        outputs = pipeline(**with_folder(pipeline, arguments, home / "traces")).outputs
        outputs = {key: content(it.path) if isinstance(it, dsl.Artifact) else it for key, it in outputs.items()}
    except RuntimeError:
        outputs = "failed"
    return outputs, content(home / "traces")


def on_hub(name, home):
    pipeline, arguments = CASES[name]
    run = name.replace("_", "-")
    command = ["muster", "pipeline", "run", str(home.parent / "pipeline.yaml"), "--name", run]
    for key, value in with_folder(pipeline, arguments, home / "traces").items():
        command += ["--param", f"{key}={value if isinstance(value, str) else json.dumps(value)}"]
    ended = subprocess.run(command, capture_output=True, text=True, timeout=300, check=False)
    (home.parent / "hub.log").write_text(ended.stdout + ended.stderr)
    outputs = {0: {}, 1: "failed"}.get(ended.returncode, "refused")
    if ended.returncode == 0 and pipeline.component_spec.outputs:
        subprocess.run(["muster", "outputs", f"pipelinerun/{run}", "--to", home / "files"], check=True, capture_output=True)
        index = json.loads((home / "files/outputs.json").read_text())
        outputs = {key: content(home / "files" / found[0]["path"]) for key, found in index["artifacts"].items()}
        outputs.update(index["parameters"])
    return outputs, content(home / "traces")


def agrees(name):
    with tempfile.TemporaryDirectory() as folder, ProcessPoolExecutor(1) as pool:
        folder = Path(folder)
        compiler.Compiler().compile(CASES[name][0], str(folder / "pipeline.yaml"))
        theirs = pool.submit(on_local, name, folder / "local")
        got, wanted = on_hub(name, folder / "hub"), theirs.result()
        print(f"{name}: {'equal' if got == wanted else 'DIFFERENT'}: {str(got)[:100]}", flush=True)
        if got != wanted:
            print(f"kfp.local: {wanted}", content(folder / "local.log")[-500:], content(folder / "hub.log"), sep="\n")
        return got == wanted


if __name__ == "__main__":
    every = int(os.environ.get("MUSTER_EVERY", "1"))
    names = sys.argv[1:] or list(CASES)[int(os.environ.get("MUSTER_SEED", "0")) % every :: every]
    results = [agrees(name) for name in names]
    print(f"{sum(results)} of {len(results)} pipelines agree")
    sys.exit(not all(results))
