"""The reports of `-o json`, as a script without the package reads them."""

import json
import signal
import subprocess
from decimal import Decimal
from pathlib import Path

import pytest

pytestmark = pytest.mark.usefixtures("hub")


def ask(line, script=None, *, exit_code=0):
    command = [] if script is None else ["--", "sh", "-c", script]
    done = subprocess.run(["muster", *line.split(), "-o", "json", *command], stdout=subprocess.PIPE, check=False)
    assert done.returncode == exit_code
    answer = json.loads(done.stdout)
    assert (answer["error"] is None) == (exit_code == 0)
    return answer


def test_four_commands_give_one_report(hub, capfd):
    script = """echo a log line; echo '{"score": {x}}' >$MUSTER_OUTPUT/metrics.json; exit {x}"""
    report = ask("run --name four --sweep x=0,7 --sort max:score", script, exit_code=7)
    assert "a log line" in capfd.readouterr().err
    assert [row["metrics"] for row in report["indexes"]] == [{"score": 0}, {"score": 7}]

    rows = report["indexes"]
    assert ask("wait four", exit_code=1)["indexes"] == rows
    listed = ask("outputs four")
    assert listed["indexes"] == rows
    assert [item["slot"] for item in listed["items"]] == ["0", "1"]
    assert not list(Path().iterdir())

    [retried] = ask("retry four", exit_code=7)["indexes"]
    assert retried["index"] == 1
    assert ask("outputs four-retry-1 --index 1 --to got")["indexes"] == [retried]
    assert Path("got", retried["folder"], "metrics.json").exists()
    assert "no outputs for 5" in ask("outputs four --index 0,5 --to got", exit_code=1)["error"]

    hub.cli("cancel", "four")
    deleted = ask("outputs four")
    assert deleted["state"] == "Deleted"
    assert [row["exitCode"] for row in deleted["indexes"]] == [0, 7]


def test_the_best_index_comes_first_or_the_command_fails():
    script = """echo '{"score": {x}}' >$MUSTER_OUTPUT/metrics.json"""
    rows = ask("run --sweep x=1,3,2 --sort max:score", script)["indexes"]
    assert [row["index"] for row in rows] == [1, 2, 0]
    assert "choose one of score" in ask("run --sweep x=1 --sort loss", script, exit_code=1)["error"]


def test_refusals_answer_too():
    assert "not found" in ask("wait absent", exit_code=1)["error"]
    assert "not found" in ask("retry absent", exit_code=1)["error"]
    assert "metadata.name" in ask("run --name Bad_Name", "true", exit_code=65)["error"]


@pytest.mark.parametrize("line", ["run --name held --replace -o json sleep 600", "wait held -o json"])
def test_ctrl_c_and_a_timeout_answer_too(hub, line):
    assert ask("run --name held --detach --gpus 4096", "true")["state"] == "Waiting"
    assert ask("wait held --timeout 0s", exit_code=1)["state"] == "Waiting"
    pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    with subprocess.Popen(["muster", *line.split()], text=True, **pipes) as process:
        assert any("held created" in said or "0/1 done" in said for said in process.stderr)
        process.send_signal(signal.SIGINT)
        assert "interrupted" in json.load(process.stdout)["error"]
    assert process.returncode == 130
    hub.cli("cancel", "held")


def test_a_batch_script_keeps_its_braces(hub):
    hub.cli("sbatch", "--name=braces", "--array=4", "--wait", "--wrap", "echo {SLURM_ARRAY_TASK_ID}")
    assert "{SLURM_ARRAY_TASK_ID}" in hub.cli("logs", "job/braces")


def test_a_sweep_above_the_limit_of_tables_is_reported_whole(hub):
    script = """echo '{"n": {n}}' >$MUSTER_OUTPUT/metrics.json; test {n} != 5"""
    report = ask("run --name wide --sweep n=0..1000 --parallelism 16", script, exit_code=1)
    rows = report["indexes"]
    assert [row["metrics"] for row in rows] == [{"n": n} for n in range(1001)]
    assert [row["index"] for row in rows if row["exitCode"] != 0] == [5]
    assert all(row["member"] for row in rows)
    assert sum(Decimal(row["cost"]) for row in rows) == Decimal(report["cost"])

    before = hub.count_connections()
    assert ask("wait wide", exit_code=1)["indexes"] == rows
    assert hub.count_connections() - before < len(rows) / 2
