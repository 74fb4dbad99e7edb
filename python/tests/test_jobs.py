"""`run`, `plan` and `Job` against a real hub."""

import doctest
import math
import pickle
import shutil
import signal
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor, wait
from pathlib import Path

import muster
import pytest
from muster import _command, _job

pytestmark = pytest.mark.usefixtures("hub")
CHECKOUT = Path(__file__).parents[2]


def until_exists(name):
    """Return a command that ends once the test has created this file."""
    return ["sh", "-c", 'until test -e "$0"; do sleep 0.2; done', Path(name).absolute()]


@pytest.mark.quick
def test_a_sweep_reports_each_index():
    script = """echo code {exit.code} ${exit_code}; echo '{"loss": {exit.code}}' >$MUSTER_OUTPUT/metrics.json; exit $0"""
    muster.run(["sh", "-c", script, "{exit.code}"], name="codes", sweep={"exit.code": [0, 3]})
    job = muster.Job("default/codes")
    with pytest.raises(muster.JobFailedError, match="exit code 3") as raised:
        job.wait()

    status = pickle.loads(pickle.dumps(raised.value)).status
    assert [(row.state, row.exit_code, row.values, row.metrics) for row in status.indexes] == [
        ("Succeeded", 0, {"exit.code": "0"}, {"loss": 0}),
        ("Failed", 3, {"exit.code": "3"}, {"loss": 3}),
    ]
    assert all(row.member for row in status.indexes)
    [folder] = job.outputs(indexes=[1]).iterdir()
    assert folder.name == status.indexes[1].folder
    assert (folder / "muster.log").read_text() == "code 3 3\n"


def test_the_manual_is_right():
    shutil.copytree(CHECKOUT / "examples", "examples")
    page = (CHECKOUT / "docs/run/python.md").read_text().replace("```", "\n")
    examples = doctest.DocTestParser().get_doctest(page, {}, "python.md", None, 0)
    result = doctest.DocTestRunner(optionflags=doctest.ELLIPSIS).run(examples)
    assert result.attempted > 10
    assert result.failed == 0


def test_a_longer_index_costs_more(eventually):
    job = muster.run(until_exists("{part}"), sweep={"part": ["short", "long"]})
    eventually(lambda: all(row.state == "Running" and row.cost for row in job.status().indexes))
    Path("short").touch()
    eventually(lambda: job.status().indexes[0].state == "Succeeded")
    with pytest.raises(TimeoutError):
        job.wait(timeout=3)
    Path("long").touch()
    status = job.wait()
    short, long = status.indexes
    assert 0 < short.cost < long.cost
    assert short.cost + long.cost == pytest.approx(status.cost)


def test_a_retry_has_the_first_jobs_indexes(tmp_path):
    script = f"echo index $JOB_COMPLETION_INDEX; test $JOB_COMPLETION_INDEX != 2 || ! mkdir {tmp_path}/once 2>&-"
    job = muster.run(["sh", "-c", script], array=3)
    assert job.wait(check=False).state == "Failed"
    again = job.retry()
    assert [(row.index, row.state) for row in again.wait().indexes] == [(2, "Succeeded")]
    assert again.logs(2) == "index 2\n"
    assert again.metrics() == {2: {}}


def test_only_the_named_exit_codes_are_retried(tmp_path):
    script = f"! mkdir {tmp_path}/$code || exit $code"
    job = muster.run(["sh", "-c", script], sweep={"code": [75, 3]}, retries=1, retry_on=75)
    assert [row.exit_code for row in job.wait(check=False).indexes] == [0, 3]


def test_broken_metrics_do_not_pass_for_none():
    write = ["sh", "-c", 'echo "$text" >$MUSTER_OUTPUT/metrics.json']
    job = muster.run(write, sweep={"text": ['{"loss": NaN, "step": 1}', "broken"]})
    diverged, broken = job.wait().indexes
    assert math.isnan(diverged.metrics["loss"])
    assert broken.metrics is None
    with pytest.raises(muster.MusterError, match="index 1 .* not a JSON object"):
        job.metrics()


def test_a_plan_answers_for_a_job_that_cannot_start(hub):
    assert muster.plan(gpus=4096, name="planned").verdict == "never"
    assert muster.plan(array=4, time="1h", name="planned").cost == pytest.approx(4 * muster.plan(time="1h").cost)
    with pytest.raises(muster.NotFoundError):
        muster.Job("planned")


def test_a_job_that_does_not_start_says_why(monkeypatch, caplog):
    monkeypatch.setattr(_job, "_EXPLAIN_AFTER_SECONDS", 1)
    job = muster.run(["true"], gpus=4096, array=2)
    with pytest.raises(TimeoutError):
        job.wait(timeout=8)
    assert "has not started" in caplog.text
    with pytest.raises(muster.MusterError, match="call wait"):
        job.metrics()
    job.cancel()


def test_a_handle_never_means_a_later_job_of_its_name():
    old = muster.run(until_exists("never"), name="reused")
    with pytest.raises(muster.AlreadyExistsError):
        muster.run(["true"], name="reused")
    new = muster.run(until_exists("never"), name="reused", replace=True)
    old.cancel()
    with pytest.raises(muster.JobFailedError, match="deleted"):
        old.wait()
    with pytest.raises(muster.NotFoundError, match="replaced"):
        old.logs()
    with ThreadPoolExecutor() as threads:
        waiting = threads.submit(new.wait, 120, check=False)
        with pytest.raises(TimeoutError):
            new.wait(timeout=2)
        new.cancel()
        assert waiting.result().state == "Deleted"


def test_ctrl_c_ends_the_wait_and_its_command_but_not_the_job(eventually):
    job = muster.run(until_exists("done"))
    program = f"import logging, muster; logging.basicConfig(level='INFO'); muster.{job!r}.wait()"
    with subprocess.Popen([sys.executable, "-c", program], stderr=subprocess.PIPE, text=True) as python:
        assert any("0/1 done" in line for line in python.stderr)
        command = int(subprocess.check_output(["pgrep", "-P", str(python.pid)]))
        python.send_signal(signal.SIGINT)
        assert "keeps running" in python.stderr.read()
    assert python.returncode == -signal.SIGINT
    eventually(lambda: not Path(f"/proc/{command}/exe").exists())
    Path("done").touch()
    assert job.wait().state == "Succeeded"


def test_calls_outlast_a_minute_without_the_hub(hub, eventually, caplog):
    caplog.set_level("INFO", "muster")
    job = muster.run(until_exists("done"))
    with ThreadPoolExecutor() as threads:
        waiting = threads.submit(job.wait)
        eventually(lambda: "0/1 done" in caplog.text)
        with hub.away():
            submitting = threads.submit(muster.run, ["true"])
            Path("done").touch()
            with pytest.raises(TimeoutError):
                job.wait(timeout=1)
            assert not wait([waiting, submitting], timeout=75).done
        assert waiting.result().state == "Succeeded"
        assert submitting.result().wait().state == "Succeeded"


def test_the_patience_has_a_limit(hub, monkeypatch):
    monkeypatch.setattr(_command, "OUTAGE_SECONDS_MAX", 1)
    with hub.away(), pytest.raises(muster.HubUnreachableError):
        muster.run(["true"])


def test_a_lost_answer_creates_no_second_job(hub, monkeypatch, tmp_path):
    forgetful = tmp_path / "forgetful"
    forgetful.write_text('#!/bin/sh\nmkdir lost 2>&- || exec muster "$@"\nmuster "$@" >/dev/null\nexit 69\n')
    forgetful.chmod(0o755)
    monkeypatch.setenv("MUSTER_EXE", str(forgetful))
    job = muster.run(["true"], label={"test": "lost-answer"})
    assert hub.cli("get", "jobs", "-l", "test=lost-answer", "-o", "name") == f"job.batch/{job.name}\n"
