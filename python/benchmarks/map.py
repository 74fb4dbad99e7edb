"""Times `map` over 1,000 small items on eight workers, and counts the watches of 1,000 futures.

It starts its own `muster up`, and exits with 1 if a figure misses its target. `MUSTER_EXE` selects the executable.
"""

from __future__ import annotations

import argparse
import contextlib
import json
import operator
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from concurrent.futures import Executor, ProcessPoolExecutor
from typing import Any

import muster
from muster._command import executable

ITEMS = 1000
WORKERS = 8
SECONDS_MAX = 5.0


@contextlib.contextmanager
def local_hub() -> Iterator[None]:
    """Run `muster up` with its default replicas and members."""
    with tempfile.TemporaryDirectory() as folder:
        command = [executable(), "up", f"--state={folder}/state", "--port-base=0", "--output=json"]
        with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
            try:
                assert process.stdout is not None
                os.environ["KUBECONFIG"] = json.loads(process.stdout.readline())["kubeconfig"]
                yield
            finally:
                process.terminate()


def time_map(name: str, new_pool: Callable[[], Executor], runs: int) -> float:
    """Print the times from a pool's creation to the end of its shutdown, and return their median."""
    seconds = []
    for _ in range(runs):
        began = time.monotonic()
        with new_pool() as pool:
            results = list(pool.map(operator.neg, range(ITEMS)))
        seconds.append(time.monotonic() - began)
        assert results == [-item for item in range(ITEMS)]
    median = statistics.median(seconds)
    print(f"map on {name}: median {median:.2f} s, from {min(seconds):.2f} to {max(seconds):.2f} s", flush=True)
    return median


def count_watches(futures: int) -> int:
    """Run each call in a pod of its own, and return the number of watches that were started."""
    commands: list[list[str]] = []

    def record(event: str, details: tuple[Any, ...]) -> None:
        if event == "subprocess.Popen":
            commands.append(details[1])

    sys.addaudithook(record)
    began = time.monotonic()
    # Only ten pods of this size fit at once, which spares a small machine.
    with muster.Executor(gpus=8, python=sys.executable) as pool:
        pending = [pool.submit(operator.neg, item) for item in range(futures)]
    seconds = time.monotonic() - began
    assert [future.result() for future in pending] == [-item for item in range(futures)]
    watches = sum("--watch" in command for command in commands)
    print(f"{futures} futures: {seconds:.1f} s; watches: {watches}, Jobs: {len(pool.jobs)}, commands: {len(commands)}")
    return watches


def main() -> int:
    """Print the figures, and return the exit code."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--runs", type=int, default=5, help="repetitions of each map")
    parser.add_argument("--futures", type=int, default=ITEMS, help="single calls, each of which takes a pod")
    arguments = parser.parse_args()
    time_map("ProcessPoolExecutor", lambda: ProcessPoolExecutor(WORKERS), arguments.runs)
    with local_hub():
        median = time_map("muster.Executor", lambda: muster.Executor(WORKERS, python=sys.executable), arguments.runs)
        watches = count_watches(arguments.futures)
    return int(median > SECONDS_MAX or watches > 1)


if __name__ == "__main__":
    sys.exit(main())
