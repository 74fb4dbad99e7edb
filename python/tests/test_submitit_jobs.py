"""The cases that submitit's local executor does not have: nodes, waiting, and pods without the program's disk."""

import json
import os
import signal
import socket
import sys
import venv
from pathlib import Path

import cloudpickle
import muster
import pytest
import submitit
from preemption import Loan
from submitit.core.utils import (
    FailedJobError,
    FailedSubmissionError,
    UncompletedJobError,
)

cloudpickle.register_pickle_by_value(sys.modules[__name__])


@pytest.fixture
def executor(hub):
    return submitit.AutoExecutor("logs", cluster="muster")


def block():
    print("blocked")
    while True:
        signal.pause()


def manifest(hub, job):
    return json.loads(hub.cli("get", "job", job.get_info()["Job"], "-o", "json"))


class Sharded:
    """Each rank adds to a file of its own at each start."""

    def __call__(self, stops):
        with open(f"shard-{submitit.JobEnvironment().global_rank}", "a") as shard:
            shard.write(str(stops))
        if stops:
            block()
        return sorted(path.name for path in Path().glob("shard-*"))

    def checkpoint(self, stops):
        return submitit.helpers.DelayedSubmission(self, stops - 1)


def test_an_array_is_one_job_with_the_requested_resources(executor, hub):
    def describe(_):
        job = submitit.JobEnvironment()
        return f"{job.array_job_id}_{job.array_task_id}", os.environ["GREETING"], os.environ["PREPARED"]

    executor.update_parameters(gpus_per_node=2, cpus_per_task=3, mem_gb=1.5, slurm_array_parallelism=1)
    executor.update_parameters(muster_env={"GREETING": "hi"}, muster_setup=["A=yes", "export PREPARED=$A"])
    jobs = executor.map_array(describe, range(2))
    assert [job.result() for job in jobs] == [(job.job_id, "hi", "yes") for job in jobs]
    spec = manifest(hub, jobs[0])["spec"]
    assert (spec["completions"], spec["parallelism"]) == (2, 1)
    resources = spec["template"]["spec"]["containers"][0]["resources"]
    assert int(resources["limits"]["nvidia.com/gpu"]) == 2
    assert (resources["requests"]["cpu"], resources["requests"]["memory"]) == ("3", "1536Mi")


def test_an_array_of_gangs_sets_up_torch(executor, hub):
    def describe(number):
        torch = submitit.helpers.TorchDistributedEnvironment().export()
        socket.gethostbyname(torch.master_addr)
        return number, submitit.JobEnvironment().node, torch.rank, torch.local_rank, torch.world_size

    executor.update_parameters(nodes=2, tasks_per_node=2, muster_array_parallelism=1)
    jobs = executor.map_array(describe, range(2))
    for number, job in enumerate(jobs):
        assert job.results() == [(number, rank // 2, rank, rank % 2, 4) for rank in range(4)]
    assert jobs[0].get_info()["Job"] in str(manifest(hub, jobs[1])["metadata"]["annotations"])


def test_a_failed_node_ends_its_gang_with_its_own_exception(executor, hub):
    def work():
        assert submitit.JobEnvironment().node == 0, "the second node"
        block()

    executor.update_parameters(nodes=2)
    job = executor.submit(work)
    with pytest.raises(FailedJobError, match="the second node"):
        job.results()
    assert job.state == "FAILED"
    assert "PodFailurePolicy" in str(manifest(hub, job)["status"]["conditions"])


def test_a_gang_keeps_all_files_through_a_preemption_and_a_timeout(executor, hub, eventually, caplog):
    loan = Loan(hub)
    executor.update_parameters(nodes=2, gpus_per_node=1, muster_queue=loan.queue)
    executor.update_parameters(timeout_min=1, muster_signal_delay_s=45)
    job = executor.submit(Sharded(), 2)
    eventually(lambda: (job.stdout() or "").count("blocked") == 2)
    loan.preempt()
    assert job.results() == [["shard-0", "shard-1"]] * 2
    assert Path("shard-0").read_text() == Path("shard-1").read_text() == "210"
    assert "this job is preempted" in job.stderr()
    assert "this job is timed-out" in job.stderr()
    assert "outputs" not in caplog.text


def test_a_waiting_element_is_cancelled_and_the_last_one_deletes_the_job(executor, eventually, caplog):
    executor.update_parameters(muster_array_parallelism=1)
    first, second, third = executor.submit_array([block] * 3)
    eventually(lambda: first.state == "RUNNING")
    second.cancel()
    assert "can only be stopped when it starts" in caplog.text
    first.cancel()
    eventually(lambda: third.state == "RUNNING")
    third.cancel()
    eventually(third.done)
    assert [job.state for job in (first, second, third)] == ["CANCELLED"] * 3
    with pytest.raises(muster.NotFoundError):
        muster.Job(third.get_info()["Job"])


def test_a_dropped_handle_can_cancel_its_job(executor, hub, eventually):
    executor.update_parameters(muster_queue="absent")
    job = executor.submit(block).cancel_at_deletion()
    name = job.job_id
    assert job.state == "PENDING"
    eventually(lambda: "absent" in muster.Job(name).status().message)
    assert "absent" in job.get_info()["Reason"]
    del job
    eventually(lambda: name not in hub.cli("get", "jobs"))


def test_a_pod_needs_only_python_and_gets_the_programs_modules(hub, tmp_path_factory, monkeypatch):
    bare = tmp_path_factory.mktemp("bare")
    venv.create(bare, symlinks=True)
    Path("src").mkdir()
    Path("src/own_module.py").write_text("import sys\ndef where(): return sys.prefix, __file__")
    monkeypatch.syspath_prepend(Path("src").absolute())
    import own_module

    executor = submitit.AutoExecutor("logs", cluster="muster", muster_python=f"env -u PYTHONPATH {bare}/bin/python")
    prefix, file = executor.submit(own_module.where).result()
    assert prefix == str(bare)
    assert file != own_module.__file__


def test_another_python_is_refused(executor, monkeypatch):
    monkeypatch.setattr("muster.submitit.executor.PYTHON_VERSION", "3.99")
    with pytest.raises(UncompletedJobError, match="use an image such as python:3.99"):
        executor.submit(print).result()


def test_a_refused_submission_leaves_no_pickles(executor):
    executor.update_parameters(muster_memory="plenty")
    with pytest.raises(FailedSubmissionError, match="plenty"):
        executor.submit(print)
    assert not list(Path("logs").glob("*.pkl"))


def test_no_version_of_a_file_is_lost_and_later_jobs_get_no_old_results(executor, caplog):
    def write():
        Path("table").write_text("pod")
        Path(os.environ["MUSTER_OUTPUT"], "table").write_text("output")

    job = executor.submit(write)
    Path("table").write_text("user")
    job.result()
    assert Path("table").read_text() == "pod"
    assert Path(f"{job.job_id}-outputs/table").read_text() == "output"
    assert Path(f"logs/{job.job_id}_muster.replaced/table").read_text() == "user"
    assert "replaced 1 file" in caplog.text
    assert job.job_id not in str(executor.submit(os.listdir, "logs").result())


def test_a_task_that_goes_on_after_the_signal_keeps_its_files(executor, hub, eventually):
    def work():
        signal.signal(signal.SIGUSR2, lambda *_: Path("saved").write_text("yes"))
        if not Path("saved").exists():
            block()

    loan = Loan(hub)
    executor.update_parameters(gpus_per_node=1, muster_queue=loan.queue, muster_signal_delay_s=15)
    job = executor.submit(work)
    eventually(lambda: "blocked" in (job.stdout() or ""))
    loan.preempt()
    eventually(job.done)
    assert job.state == "COMPLETED"


def test_export_selects_among_the_pods_own_gpus(executor):
    def gpu():
        submitit.helpers.TorchDistributedEnvironment().export()
        return os.environ["CUDA_VISIBLE_DEVICES"]

    executor.update_parameters(tasks_per_node=2, muster_setup="export CUDA_VISIBLE_DEVICES=4,5")
    assert executor.submit(gpu).results() == ["4", "5"]


def test_a_result_outlives_its_job_and_an_outage(executor, hub, monkeypatch, caplog):
    job = executor.submit(str, Path.cwd() / "out")
    assert f"the absolute path {Path.cwd()}/out" in caplog.text
    muster.Job(job.job_id).wait()
    hub.cli("cancel", job.job_id)
    monkeypatch.setattr("muster._command.OUTAGE_SECONDS_MAX", 0)
    with hub.away():
        assert not job.done()
    assert job.result().endswith("/out")
    assert job.state == "COMPLETED"


def test_a_success_without_its_files_is_an_error(executor, hub, monkeypatch):
    monkeypatch.setattr("muster.submitit.tracker._LATE_FILES_SECONDS_MAX", 0)
    job = executor.submit(print)
    muster.Job(job.job_id).wait()
    hub.cli("outputs", job.job_id, "--remove")
    with pytest.raises(muster.MusterError, match="has no outputs"):
        job.result()
