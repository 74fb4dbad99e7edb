"""The executor's behaviour that has no counterpart in a process pool: Jobs, the queue, and faults of the fleet."""

import json
import os
import subprocess
import sys
import zlib
from concurrent import futures
from pathlib import Path

import executor_calls as calls
import muster
import pytest

pytestmark = pytest.mark.usefixtures("hub")

# These make the cases as large as the manual's claims.
RESULT_MIB = int(os.environ.get("MUSTER_TEST_RESULT_MIB", "16"))
OUTAGE_SECONDS = int(os.environ.get("MUSTER_TEST_OUTAGE_SECONDS", "5"))


@pytest.fixture
def commands(monkeypatch):
    """Record the arguments of each process that starts."""
    seen = []
    real = subprocess.Popen

    def record(arguments, **options):
        seen.append(arguments)
        return real(arguments, **options)

    monkeypatch.setattr(subprocess, "Popen", record)
    return seen


def new_pool(max_workers=None, **options):
    return muster.Executor(max_workers, workdir=calls.FOLDER, **options)


def is_gone(pool):
    return all(job.status().state == "Deleted" for job in pool.jobs)


def test_map_is_one_indexed_job_and_needs_only_the_standard_library(hub):
    with muster.Executor(8, python=["python3", "-I", "-S"], label={"team": "a"}) as pool:
        assert list(pool.map(lambda number: number * 2, range(1000))) == list(range(0, 2000, 2))
    [job] = pool.jobs
    stored = json.loads(hub.cli("get", "job", job.name, "-o", "json"))
    assert stored["spec"]["completionMode"] == "Indexed"
    assert stored["spec"]["completions"] == 8
    assert stored["metadata"]["labels"]["team"] == "a"
    assert os.listdir() == []


def test_a_thousand_queued_futures_share_one_watch_and_can_be_cancelled(commands, eventually, caplog, monkeypatch):
    monkeypatch.setattr("muster._executor.dispatcher._EXPLAIN_SECONDS", 1)
    with muster.Executor(gpus=999) as pool:
        waiting = [pool.submit(abs, number) for number in range(1000)]
        eventually(lambda: "no cluster can ever take it" in caplog.text)
        pool.shutdown(cancel_futures=True)
    assert all(future.cancelled() for future in waiting)
    assert sum("--watch" in command for command in commands) == 1
    assert len(commands) < 30
    eventually(lambda: is_gone(pool))


def test_cancelling_one_call_of_a_queued_job_keeps_the_others(eventually, tmp_path):
    gate = calls.Gate()
    with new_pool(gpus=8, region="berlin") as pool:
        pool.map(gate, range(2))
        eventually(lambda: len(gate.starts()) == 2)
        dropped, kept = [pool.submit(os.mkdir, tmp_path / name) for name in ("dropped", "kept")]
        eventually(lambda: len(pool.jobs) > 1)
        eventually(dropped.cancel)
        eventually(lambda: pool.jobs[1].status().state == "Deleted")
        gate.open()
    assert kept.result() is None
    assert sorted(os.listdir()) == ["gate", "kept"]


def test_a_map_that_fails_stops_its_other_pods(eventually):
    gate = calls.Gate()
    with new_pool() as pool, pytest.raises(ZeroDivisionError):
        list(pool.map(lambda function: function(0), [calls.inverse, gate]))
    eventually(lambda: is_gone(pool))


def test_a_map_that_nobody_reads_warns_of_its_failure(caplog):
    with new_pool(1) as pool:
        pool.map(calls.inverse, [0, 1])
    assert "may have skipped items: ZeroDivisionError" in caplog.text


def test_logs_and_files_stay_with_the_job(hub):
    with new_pool(setup="export GREETING=hello; mkdir inner; cd inner") as pool:
        assert pool.submit(calls.write_files).result() == "hello"
    [job] = pool.jobs
    assert "writing" in job.logs()
    assert (job.outputs("all") / "0/inner/model.bin").read_text() == "weights"
    hub.cli("outputs", job.name, "--file=report.txt", "--to=one")
    assert os.listdir("one/0") == ["report.txt"]
    with pytest.raises(subprocess.CalledProcessError):
        hub.cli("outputs", job.name, "--file=absent.txt", "--to=one")


def test_a_dead_pod_fails_only_its_own_future():
    with new_pool() as pool:
        dead = pool.submit(calls.die)
        beside = pool.submit(abs, -1)
        with pytest.raises(muster.PodError, match=r"(?s)exit code 137.*last words"):
            dead.result()
        assert beside.result() == pool.submit(abs, -1).result() == 1


def test_a_dead_pod_returns_its_finished_items_and_names_the_next():
    with new_pool(2) as pool:
        results = pool.map(lambda item: calls.die() if item == 4 else item, range(6))
    assert [next(results) for _ in range(4)] == [0, 1, 2, 3]
    with pytest.raises(muster.PodError, match="item 4 of the map.*signal 9"):
        next(results)


def test_retries_replace_a_dead_pod(tmp_path):
    with new_pool(retries=1) as pool:
        assert pool.submit(calls.die_once, tmp_path / "died").result() == "second try"


def test_a_preempted_call_runs_again(hub, eventually):
    Path("queue.yaml").write_text("""
{apiVersion: kueue.x-k8s.io/v1beta2, kind: ResourceFlavor, metadata: {name: one-gpu}}
---
apiVersion: kueue.x-k8s.io/v1beta2
kind: ClusterQueue
metadata: {name: one-gpu}
spec:
  namespaceSelector: {}
  preemption: {withinClusterQueue: LowerPriority}
  resourceGroups:
  - coveredResources: [nvidia.com/gpu]
    flavors: [{name: one-gpu, resources: [{name: nvidia.com/gpu, nominalQuota: 1}]}]
---
{apiVersion: kueue.x-k8s.io/v1beta2, kind: LocalQueue, metadata: {name: one-gpu}, spec: {clusterQueue: one-gpu}}
---
{apiVersion: kueue.x-k8s.io/v1beta2, kind: WorkloadPriorityClass, metadata: {name: preemptor}, value: 100}
""")
    hub.cli("apply", "-f", "queue.yaml")
    gate = calls.Gate()
    with new_pool(2, queue="one-gpu") as pool:
        results = pool.map(gate, range(4))
        eventually(gate.starts)
        hub.cli("run", "--queue=one-gpu", "--priority=preemptor", "--", "true")
        gate.open()
        assert list(results) == [0, 1, 2, 3]
    assert len(gate.starts()) == 3
    hub.cli("delete", "-f", "queue.yaml")


def test_a_deleted_job_fails_its_futures(eventually):
    with muster.Executor(gpus=999) as pool:
        future = pool.submit(abs, 1)
        eventually(lambda: pool.jobs and not future.running())
        pool.jobs[0].cancel()
        with pytest.raises(muster.PodError, match="the job was deleted"):
            future.result(20)


def test_futures_outlast_an_absent_hub(hub, eventually):
    gate = calls.Gate()
    with new_pool() as pool:
        before = pool.submit(gate, "before")
        eventually(gate.starts)
        with hub.away():
            gate.open()
            during = pool.submit(gate, "during")
            assert not futures.wait([before, during], OUTAGE_SECONDS).done
    assert [before.result(), during.result()] == ["before", "during"]
    assert len(gate.starts()) == 2


def test_a_large_result_arrives_whole():
    def noise():
        # The store would keep repeated bytes only once.
        content = os.urandom(RESULT_MIB << 20)
        return content, zlib.crc32(content)

    with muster.Executor() as pool:
        result, checksum = pool.submit(noise).result()
    assert zlib.crc32(result) == checksum


def test_another_python_is_refused():
    # The test's environment has one interpreter, so this one claims another version.
    older = ["python3", "-c", "import sys; sys.version_info = (3, 6, 0); exec(sys.argv[-1])"]
    advice = f'has Python 3.6, .* image="python:3.{sys.version_info.minor}"'
    with muster.Executor(python=older) as pool, pytest.raises(muster.PythonVersionError, match=advice):
        pool.submit(abs, 1).result()


@pytest.mark.parametrize(
    ("options", "reason"),
    [
        ({}, "No module named 'executor_calls'.*workdir="),
        ({"python": "no-python"}, "gives the pod Python"),
        ({"setup": "echo no such package; false"}, "no such package"),
        ({"gpus": "H100:many"}, "--gpus"),
        ({"workdir": "absent"}, "working folder absent"),
    ],
)
def test_a_wrong_environment_is_explained(options, reason):
    with muster.Executor(**options) as pool, pytest.raises(muster.MusterError, match=reason):
        pool.submit(calls.echo).result()
