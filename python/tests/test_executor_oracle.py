"""Each case runs on ProcessPoolExecutor and on muster.Executor, and expects the same of both."""

import asyncio
import functools
import itertools
import multiprocessing
import os
import sys
import threading
import traceback
from concurrent import futures

import executor_calls as calls
import muster
import pytest


@pytest.fixture(params=["processes", "pods"])
def new_pool(request):
    if request.param == "processes":
        return functools.partial(futures.ProcessPoolExecutor, mp_context=multiprocessing.get_context("spawn"))
    request.getfixturevalue("hub")
    return functools.partial(muster.Executor, workdir=calls.FOLDER)


@pytest.mark.quick
def test_results_and_remote_tracebacks_come_back(new_pool):
    with new_pool(2) as pool:
        good = pool.submit(calls.echo, 1, fn=2, self=3)
        bad = pool.submit(calls.throw, calls.Diverged, "nan", 7)
    assert good.result(0) == ((1,), {"fn": 2, "self": 3})
    with pytest.raises(calls.Diverged) as caught:
        bad.result(0)
    assert caught.value.args == ("nan", 7)
    assert "in throw\n    raise kind(*args)" in "".join(traceback.format_exception(caught.value))


def test_map_keeps_the_order_and_stops_at_the_shortest_input(new_pool):
    with new_pool(2) as pool:
        even = pool.map(pow, range(7), iter([2] * 5))
        chunked = pool.map(abs, range(0, -7, -1), chunksize=3)
        assert list(pool.map(abs, [])) == []
    assert list(even) == [0, 1, 4, 9, 16]
    assert list(chunked) == list(range(7))


def test_map_yields_the_results_before_an_exception(new_pool):
    with new_pool(1) as pool:
        results = pool.map(calls.inverse, [1, 2, 0, 4])
        assert [next(results), next(results)] == [1, 0.5]
        with pytest.raises(ZeroDivisionError):
            next(results)
        assert list(results) == []


def test_items_do_not_share_their_arguments(new_pool):
    with new_pool(1) as pool:
        assert list(pool.map(functools.partial(calls.grow, []), [[]] * 3)) == [(1, 1)] * 3


def test_map_runs_even_if_nobody_reads_it(new_pool, tmp_path):
    with new_pool(1) as pool:
        pool.map(os.mkdir, [tmp_path / "a", tmp_path / "b"])
    assert sorted(os.listdir()) == ["a", "b"]


def test_each_worker_runs_the_initializer_once(new_pool):
    with new_pool(2, initializer=calls.load, initargs=("model",)) as pool:
        items, workers, loads = zip(*pool.map(calls.predict, range(100)))
    assert items == tuple(range(100))
    assert len(set(workers)) <= 2
    assert loads == (["model"],) * 100


def test_a_failed_initializer_breaks_the_future(new_pool):
    with new_pool(1, initializer=calls.inverse, initargs=(0,)) as pool:
        assert isinstance(pool.submit(abs, 1).exception(), futures.BrokenExecutor)


@pytest.mark.parametrize("call", [(calls.die,), (os._exit, 0), (calls.throw, calls.NeedsTwo, 1, 2)])
def test_a_call_without_a_readable_outcome_breaks_the_future(new_pool, call):
    with new_pool(1) as pool:
        assert isinstance(pool.submit(*call).exception(), futures.BrokenExecutor)


def test_what_cannot_be_pickled_fails_only_its_own_future(new_pool):
    lock = threading.Lock()
    with new_pool(3) as pool:
        failed = [pool.submit(lock.locked), pool.submit(id, lock), pool.submit(calls.new_lock)]
        exited = pool.submit(sys.exit, 3)
        assert pool.submit(abs, -1).result() == 1
        with pytest.raises(TypeError, match="cannot pickle"):
            list(pool.map(id, [1, lock]))
    for future in failed:
        with pytest.raises(TypeError, match="cannot pickle '_thread.lock'"):
            future.result()
    assert exited.exception().code == 3


def test_only_a_waiting_call_can_be_cancelled(new_pool, eventually, tmp_path):
    gate = calls.Gate()
    notified = []
    with new_pool(1) as pool:
        # A process pool marks two more calls as running than it has workers.
        first, *_ = [pool.submit(gate, number) for number in range(3)]
        last = pool.submit(os.mkdir, tmp_path / "never")
        last.add_done_callback(notified.append)
        eventually(gate.starts)
        assert first.running() and not first.cancel()
        assert not last.running() and last.cancel() and last.cancel()
        assert len(gate.starts()) == 1
        gate.open()
        assert futures.wait([first, last], 120).done == {first, last}
    assert notified == [last]
    assert first.result() == 0 and not first.cancel()
    assert not os.path.exists("never")


@pytest.mark.parametrize("by_map", [False, True])
def test_shutdown_can_cancel_the_calls_that_wait(new_pool, eventually, by_map):
    gate = calls.Gate()
    pool = new_pool(1)
    if by_map:
        results = pool.map(gate, range(20), chunksize=1)
    else:
        results = map(futures.Future.result, [pool.submit(gate, number) for number in range(20)])
    eventually(gate.starts)
    pool.shutdown(wait=False, cancel_futures=True)
    with pytest.raises(RuntimeError, match="after shutdown"):
        pool.submit(abs, 1)
    gate.open()
    assert next(results) == 0
    with pytest.raises(futures.CancelledError):
        list(results)
    pool.shutdown()


def test_timeouts_expire_and_a_slow_call_delays_no_other(new_pool):
    gate = calls.Gate()
    with new_pool(2) as pool:
        slow = pool.submit(gate, "late")
        fast = pool.submit(abs, -1)
        assert next(futures.as_completed([slow, fast])) is fast
        assert list(pool.map(abs, [-1, -2])) == [1, 2]
        with pytest.raises(futures.TimeoutError):
            slow.result(0.1)
        with pytest.raises(futures.TimeoutError):
            next(pool.map(gate, [1], timeout=0.1))
        gate.open()
    assert slow.result() == "late"


def test_asyncio_awaits_a_call_and_a_callback_submits_another(new_pool, eventually):
    async def compute(pool):
        return await asyncio.get_running_loop().run_in_executor(pool, pow, 2, 5)

    chained = []
    with new_pool(2) as pool:
        pool.submit(abs, -3).add_done_callback(lambda done: chained.append(pool.submit(pow, done.result(), 2)))
        assert asyncio.run(compute(pool)) == 32
        assert eventually(lambda: chained)[0].result() == 9


def test_a_buffered_map_reads_an_endless_input_only_a_little_ahead(new_pool):
    numbers = itertools.count()
    with new_pool(2) as pool:
        results = pool.map(abs, numbers, chunksize=2, buffersize=2)
        assert list(itertools.islice(results, 6)) == [0, 1, 2, 3, 4, 5]
        results.close()
        assert next(numbers) <= 6 + 2 * 2
        assert list(pool.map(abs, [-1, -2, -3], buffersize=2)) == [1, 2, 3]
        with pytest.raises(ValueError, match="buffersize"):
            pool.map(abs, [1], buffersize=0)


def test_wrong_arguments_are_refused_at_once(new_pool):
    with pytest.raises(ValueError, match="max_workers"):
        new_pool(0)
    with pytest.raises(TypeError, match="initializer"):
        new_pool(initializer=3)
    for keyword in ("gpu", "nodes"):
        with pytest.raises(TypeError, match=keyword):
            new_pool(**{keyword: 2})
    with new_pool(1) as pool, pytest.raises(ValueError, match="chunksize"):
        pool.map(abs, [1], chunksize=0)
