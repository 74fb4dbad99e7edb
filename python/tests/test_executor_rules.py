"""The executor's decisions, which need no hub, and a deliberate bug for each."""

import inspect
import pickle
from pathlib import Path
from types import SimpleNamespace

import pytest
from muster._executor import code, progress, results, worker
from muster._executor.task import Task

pytestmark = pytest.mark.quick


def test_chunks_have_each_item_once():
    for count in range(20):
        items = list(range(count))
        for chunksize, max_workers, pods in [(None, None, count), (None, 8, min(count, 8)), (3, 2, (count + 2) // 3)]:
            parts = progress.chunks(count, chunksize=chunksize, max_workers=max_workers)
            assert [item for part in parts for item in items[part]] == items
            assert len(parts) == pods


def test_jobs_keep_max_workers_and_separate_maps():
    groups = {".": None, "a": object(), "b": object()}
    for waiting, busy, max_workers, size in [
        ("....", 9, None, 4),
        ("....", 1, 3, 2),
        ("....", 5, 3, 0),
        ("aaaab", 0, 2, 4),
        ("aaaa", 1, 2, 1),
        (".a", 0, None, 1),
    ]:
        tasks = [Task(b"", b"", groups[letter]) for letter in waiting]
        assert progress.next_job(tasks, busy=busy, max_workers=max_workers) == tasks[:size]


def test_the_failure_of_an_earlier_try_is_not_the_outcome():
    path = Path("results")
    path.write_bytes(pickle.dumps((worker.RAISED, ("ValueError", pickle.dumps(ValueError())))))
    job = SimpleNamespace(name="a", namespace="default")
    for has_succeeded, kind in [(False, ValueError), (True, results.PodError)]:
        _, error = results.read_results(results.Ended(job, 0, Task(b"", b""), has_succeeded), path)
        assert type(error) is kind


def test_functions_of_separate_pickles_share_their_globals():
    cell = {"__name__": "cell", "model": None}
    write = worker.loads(code.dumps(eval("lambda: globals().update(model=7)", cell)))
    read = worker.loads(code.dumps(eval("lambda: model", cell)))
    write()
    assert read() == 7


@pytest.mark.parametrize(
    ("function", "right", "wrong", "test"),
    [
        (progress.chunks, "items * (pod + 1) // pods", "items // pods * (pod + 1)", test_chunks_have_each_item_once),
        (progress.next_job, "busy == 0 and ", "", test_jobs_keep_max_workers_and_separate_maps),
        (results._failure, "pod.has_succeeded", "False", test_the_failure_of_an_earlier_try_is_not_the_outcome),
        (code.dumps, "_GlobalsById()", "{}", test_functions_of_separate_pickles_share_their_globals),
    ],
)
def test_each_mutant_is_caught(monkeypatch, function, right, wrong, test):
    module = compile(inspect.getsource(function).replace(right, wrong), "mutant", "exec")
    mutant = next(part for part in module.co_consts if getattr(part, "co_name", "") == function.__name__)
    monkeypatch.setattr(function, "__code__", mutant)
    with pytest.raises(AssertionError):
        test()
