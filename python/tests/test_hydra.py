"""Hydra's own suites for launchers, and one program under the basic launcher and under Muster's."""

import json
import signal
import subprocess
import sys
from pathlib import Path

import pytest
from hydra.test_utils import launcher_common_tests as suites
from preemption import Loan

pytestmark = pytest.mark.usefixtures("hub")

PROGRAM = """
import logging, os, signal
from pathlib import Path

import hydra
from hydra.core.hydra_config import HydraConfig


class Odd(Exception):
    def __init__(self, first, second):
        super().__init__(f"{first} and {second}")


@hydra.main(version_base=None, config_path=".", config_name="config")
def main(config):
    folder = Path(HydraConfig.get().runtime.output_dir)
    logging.info("step %s", config.step)
    is_first_start = not (folder / "model").exists()
    with open(folder / "model", "a") as model:
        model.write(Path(hydra.utils.to_absolute_path("input")).read_text() + config.step)
    Path(f"beside-{config.step}").write_text(os.environ["NUMBER"])
    if config.step == "raise":
        raise KeyError("diverged")
    if config.step == "odd":
        raise Odd("one", "two")
    if config.step == "die":
        os._exit(9)
    while config.step == "block" and is_first_start:
        print("blocked")
        signal.pause()


main()
"""
CONFIG = """
step: a
hydra:
  sweep: {dir: sweep}
  job: {env_set: {NUMBER: "n${hydra.job.num}"}}
  job_logging: {formatters: {simple: {format: "%(message)s"}}}
"""


@pytest.mark.parametrize(("launcher_name", "overrides"), [("muster", [])])
class TestLauncher(suites.LauncherTestSuite):
    pass


@pytest.mark.parametrize(("launcher_name", "overrides"), [("muster", ["hydra.sweeper.max_batch_size=2"])])
class TestBatches(suites.BatchedSweeperTestSuite):
    pass


@pytest.mark.parametrize(("task_launcher_cfg", "extra_flags"), [({}, ["-m", "hydra/launcher=muster"])])
class TestIntegration(suites.IntegrationTestSuite):
    @pytest.fixture(autouse=True)
    def expect_the_pods_folder(self, monkeypatch, tmp_path):
        """The suite expects the program's own folder, and a pod works in a copy of it."""
        run = suites.integration_test

        def run_in_copy(*, prints, **arguments):
            expressions = [prints] if isinstance(prints, str) else prints
            moved = [f"{it}.replace(os.environ['MUSTER_WORKDIR'], '{tmp_path}')" for it in expressions]
            return run(prints=moved, **arguments)

        monkeypatch.setattr(suites, "integration_test", run_in_copy)


def start(*overrides, launcher="muster"):
    project = Path(launcher, "project")
    project.mkdir(parents=True)
    (project / "app.py").write_text(PROGRAM)
    (project / "config.yaml").write_text(CONFIG)
    (project / "input").write_text("input ")
    command = [sys.executable, "-u", "app.py", "-m", f"hydra/launcher={launcher}", *overrides]
    return subprocess.Popen(command, cwd=project, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)


def finish(process, code=0):
    output, _ = process.communicate(timeout=180)
    assert process.returncode == code, output
    return output


def files(top):
    """Return the content of each file. Those with the launcher's own settings only have to exist."""
    found = {}
    for path in Path(top).rglob("*"):
        if path.is_file() and ".submitit" not in path.parts:
            found[path.relative_to(top)] = path.name in ("hydra.yaml", "multirun.yaml") or path.read_text()
    return found


def await_blocked(process, eventually):
    """Return the name of the sweep's only job."""
    line = next(line for line in process.stdout if "#0" in line)
    name = line.rpartition("(")[2].rstrip(")\n")
    eventually(lambda: "blocked" in subprocess.getoutput(f"muster logs job/{name}"))
    return name


@pytest.mark.parametrize(
    "overrides",
    [[], ["hydra.job.chdir=true", "hydra.sweep.dir=../outside", "hydra.sweep.subdir=${step}"]],
)
def test_a_sweep_leaves_the_files_of_the_basic_launcher(overrides):
    for launcher in ["basic", "muster"]:
        finish(start("step=a,b", *overrides, launcher=launcher))
    assert "input b" in files("muster").values()
    assert files("muster") == files("basic")


def test_an_exception_fails_the_sweep_after_all_folders_are_back(hub):
    for launcher in ["basic", "muster"]:
        output = finish(start("step=raise,b", "hydra.job.name=raising", launcher=launcher), code=1)
        assert "Error executing job with overrides: ['step=raise']" in output
        assert 'app.py", line' in output
        assert "KeyError: 'diverged'" in output
    assert files("muster") == files("basic")
    jobs = json.loads(hub.cli("get", "jobs", "-o", "json"))["items"]
    assert [job["status"]["failedIndexes"] for job in jobs if job["metadata"]["name"].startswith("raising")] == ["0"]


@pytest.mark.parametrize(
    ("overrides", "message"),
    [
        (["step=die"], "exit code: 9"),
        (["step=odd"], "Odd: one and two"),
        (["hydra.sweep.subdir=../../../far"], "would not come back"),
        (["+hydra.launcher.gpu=1"], "gpu is no parameter"),
        (["step=a,b", "hydra.launcher.queue=${step}"], "queue depends on a swept value"),
    ],
)
def test_failures_give_their_reason(overrides, message):
    assert message in finish(start(*overrides), code=1)


def test_settings_without_an_effect_cause_warnings(tmp_path):
    output = finish(start("+hydra.launcher.partition=gpu", "+home=${oc.env:HOME}", f"+out={tmp_path}/muster/project/x"))
    assert "does not apply hydra.launcher.partition" in output
    assert "The config reads $HOME" in output
    assert f"the absolute path {tmp_path}/muster/project/x" in output


def test_a_preempted_job_finds_its_folder_again(hub, eventually):
    loan = Loan(hub)
    process = start("step=block", "hydra.job.chdir=true", "hydra.launcher.gpus=1", f"hydra.launcher.queue={loan.queue}")
    await_blocked(process, eventually)
    loan.preempt()
    finish(process)
    assert Path("muster/project/sweep/0/model").read_text() == "input block" * 2


def test_ctrl_c_cancels_the_sweep(hub, eventually):
    process = start("step=block")
    name = await_blocked(process, eventually)
    process.send_signal(signal.SIGINT)
    finish(process, code=-signal.SIGINT)
    eventually(lambda: name not in hub.cli("get", "jobs"))
