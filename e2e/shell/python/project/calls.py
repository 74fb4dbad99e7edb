"""calls.py MEMBER [IMAGE]: results, exceptions and files come back from that member."""

import sys
from pathlib import Path

import muster
import submitit

PYTHON = "/usr/bin/python3"
MEMBER = sys.argv[1]
IMAGE = sys.argv[2] if sys.argv[2:] else None


def divide(number):
    return 12 // number


def describe(number):
    environment = submitit.JobEnvironment()
    Path(f"file-{number}").write_text(environment.job_id)
    return environment.cluster


with muster.Executor(max_workers=2, region=MEMBER, image=IMAGE, python=PYTHON, gpus=0, cpus=0.1) as pool:
    assert list(pool.map(divide, [1, 2, 3])) == [12, 6, 4]
    error = pool.submit(divide, 0).exception()
    assert isinstance(error, ZeroDivisionError), error
    assert "in divide" in str(error.__cause__)

executor = submitit.AutoExecutor(folder="logs", cluster="muster", muster_python=PYTHON)
executor.update_parameters(muster_region=MEMBER, muster_image=IMAGE)
first, second = executor.map_array(describe, [1, 2])
# On a Slurm member, submitit must not take the allocation for one of its own.
assert first.result() == second.result() == "muster"
assert Path("file-2").read_text() == second.job_id
