"""Each case runs on submitit's local executor and on Muster, with the same expectations."""

import asyncio
import operator
import os
import pickle
import signal
import subprocess
import sys
import threading
from pathlib import Path

import cloudpickle
import pytest
import submitit
from muster.submitit import parameters
from preemption import Loan
from submitit.core.utils import FailedJobError, UncompletedJobError

cloudpickle.register_pickle_by_value(sys.modules[__name__])


@pytest.fixture(params=["local", "muster"])
def cluster(request, hub):
    return request.param


@pytest.fixture
def executor(cluster):
    return submitit.AutoExecutor("logs", cluster=cluster)


def block():
    print("blocked")
    while True:
        signal.pause()


def is_blocked(job):
    return "blocked" in (job.stdout() or "")


class Resuming:
    """Keeps one part of its progress in its pickle, and another in a file, as training programs do."""

    def __init__(self, stops, resumes=True):
        self.stops = stops
        self.resumes = resumes
        self.saves = 0

    def __call__(self):
        print(f"start {self.saves}")
        if self.saves < self.stops:
            block()
        return self.saves, Path("weights").read_text()

    def checkpoint(self):
        self.saves += 1
        with open("weights", "a") as weights:
            weights.write(str(self.saves))
        return submitit.helpers.DelayedSubmission(self) if self.resumes else None


def with_timeout(cluster, **arguments):
    """Give each start 10 s until the signal. `AutoExecutor` takes only whole minutes."""
    executor = submitit.core.plugins.get_executors()[cluster]("logs", **arguments)
    executor.update_parameters(timeout_min=0.25, signal_delay_s=5)
    return executor


def preempted(function, cluster, hub, eventually):
    executor = submitit.AutoExecutor("logs", cluster=cluster, **{f"{cluster}_max_num_timeout": 0})
    executor.update_parameters(timeout_min=60, gpus_per_node=1)
    loan = Loan(hub)
    executor.update_parameters(muster_queue=loan.queue)
    job = executor.submit(function)
    eventually(lambda: is_blocked(job))
    if cluster == "muster":
        loan.preempt()
    else:
        task = Path(f"/proc/{job.job_id}/task/{job.job_id}/children").read_text()
        os.kill(int(task), signal.SIGUSR2)
    return job


@pytest.mark.quick
def test_a_call_returns_its_result_logs_and_files(executor):
    def work(factor, *, name):
        print("to stdout")
        print("to stderr", file=sys.stderr)
        Path("out").mkdir()
        Path("out", name).write_text(Path("input").read_text() * factor)
        (submitit.JobEnvironment().paths.folder / "note").write_text("noted")
        return submitit.JobEnvironment().job_id

    Path("input").write_text("ab")
    job = executor.submit(work, 2, name="model")
    assert job.result() == job.job_id
    assert job.done()
    assert job.exception() is None
    assert job.submission().kwargs == {"name": "model"}
    assert "\nto stdout\n" in job.stdout()
    assert job.stderr() == job.paths.stderr.read_text() == "to stderr\n"
    assert Path("out/model").read_text() == "abab"
    assert Path("logs/note").read_text() == "noted"
    assert sorted(os.listdir()) == ["input", "logs", "out"]


def test_a_failed_element_has_its_traceback_and_stops_no_other(executor):
    jobs = executor.map_array(operator.truediv, [6, 1, 8], [2, 0, 4])
    assert set(submitit.helpers.as_completed(jobs, timeout=120, poll_frequency=0.1)) == set(jobs)
    assert [jobs[0].result(), jobs[2].result()] == [3, 2]
    with pytest.raises(FailedJobError, match="ZeroDivisionError"):
        jobs[1].result()


def test_a_batch_mixes_functions(executor):
    executor.update_parameters(stderr_to_stdout=True, name="My batch_1")
    with executor.batch():
        command = executor.submit(submitit.helpers.CommandFunction(["echo", "hello"]))
        noisy = executor.submit(lambda: sys.stderr.write("merged\n"))
    assert command.result() == "hello"
    assert asyncio.run(noisy.awaitable().result()) == 7
    assert "merged" in noisy.stdout()
    assert noisy.stderr() is None


def test_tasks_know_their_ranks_and_fail_alone(executor):
    def describe():
        job = submitit.JobEnvironment()
        print(f"rank {job.global_rank}")
        assert job.global_rank != 1, "the second task"
        return job.local_rank, job.num_tasks, job.node, job.num_nodes, job.hostnames == [job.hostname]

    executor.update_parameters(tasks_per_node=3)
    job = executor.submit(describe)
    assert job.num_tasks == 3
    assert job.task(0).result() == (0, 3, 0, 1, True)
    assert job.task(2).result() == (2, 3, 0, 1, True)
    assert "the second task" in str(job.exception())
    assert "rank 2" in job.task(2).stdout()
    assert "rank 2" not in job.task(0).stdout()


@pytest.mark.parametrize("folder", ["../elsewhere/%j", ".cache/runs/%j"])
def test_a_pickled_job_works_in_another_process(cluster, folder, monkeypatch):
    Path("project").mkdir()
    monkeypatch.chdir("project")
    job = submitit.AutoExecutor(folder, cluster=cluster).submit(pow, 2, 5)
    job.done()
    if cluster == "local":
        job.wait()
    reader = "import pickle, sys; print(pickle.load(sys.stdin.buffer).result())"
    assert subprocess.check_output([sys.executable, "-c", reader], input=pickle.dumps(job), cwd="/") == b"32\n"
    assert type(job)(folder, job.job_id).result() == 32


def test_a_call_that_cannot_be_pickled_fails_at_once(executor):
    with pytest.raises(TypeError, match="cannot pickle"):
        executor.submit(print, threading.Lock())


def test_a_task_that_dies_has_no_result(executor):
    job = executor.submit(lambda: os.kill(os.getpid(), signal.SIGKILL))
    job._results_timeout_s = 0
    with pytest.raises(UncompletedJobError, match="has not produced any output"):
        job.result()


def test_cancelling_one_element_leaves_the_others(executor, eventually):
    jobs = executor.submit_array([block, block])
    eventually(lambda: all(map(is_blocked, jobs)))
    for job in jobs:
        assert not job.done(force_check=True)
        assert job.state == "RUNNING"
        job.cancel()
        eventually(job.done)
        job._results_timeout_s = 0
        with pytest.raises(UncompletedJobError):
            job.result()
        assert is_blocked(job)


def test_a_timeout_fails_a_plain_function(cluster):
    with pytest.raises(FailedJobError, match="timed-out and not checkpointable"):
        with_timeout(cluster).submit(block).result()


def test_a_timeout_kills_a_function_that_ignores_the_signal(cluster):
    def deaf():
        signal.signal(signal.SIGUSR2, signal.SIG_IGN)
        block()

    job = with_timeout(cluster).submit(deaf)
    job._results_timeout_s = 0
    with pytest.raises(UncompletedJobError, match="has not produced any output"):
        job.result()


def test_timeouts_requeue_a_checkpointable_up_to_the_limit(cluster):
    executor = with_timeout(cluster, max_num_timeout=1)
    enough, too_long = executor.submit_array([Resuming(stops=1), Resuming(stops=2)])
    assert enough.result()[0] == 1
    with pytest.raises(FailedJobError, match="timed-out too many times"):
        too_long.result()


def test_a_preempted_job_continues_from_its_checkpoint(cluster, hub, eventually):
    job = preempted(Resuming(stops=1), cluster, hub, eventually)
    assert job.result() == (1, "1")
    assert job.stdout().count("start 0") == 1
    assert "this job is preempted" in job.stderr()
    assert job.submission().function.saves == 1
    assert Path("weights").read_text() == "1"


def test_a_checkpoint_that_returns_none_ends_the_job(cluster, hub, eventually):
    job = preempted(Resuming(stops=1, resumes=False), cluster, hub, eventually)
    with pytest.raises(FailedJobError, match="checkpoint function returned None"):
        job.result()
    assert job.stdout().count("start 0") == 1


def test_a_function_that_returns_at_the_signal_runs_once(cluster, hub, eventually):
    def finish():
        signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR2])
        print("blocked")
        return signal.sigwait([signal.SIGUSR2])

    job = preempted(finish, cluster, hub, eventually)
    eventually(job.done)
    assert job.result() == signal.SIGUSR2


def test_the_mutant_that_stores_no_save_starts_over(hub, eventually, monkeypatch):
    monkeypatch.setattr(parameters, "SAVE_MARKER", "never-written")
    job = with_timeout("muster", max_num_timeout=1).submit(Resuming(stops=1))
    with pytest.raises(UncompletedJobError, match="has not produced any output"):
        job.result()
