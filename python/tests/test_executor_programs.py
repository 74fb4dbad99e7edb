"""Whole programs that use an executor: their own functions and modules, their end, and Ctrl-C."""

import os
import re
import signal
import subprocess
import sys
from pathlib import Path

import executor_calls as calls
import pytest

pytestmark = pytest.mark.usefixtures("hub")

PROGRAM = """
import dataclasses, functools, os, pickle, sys
from concurrent.futures import ProcessPoolExecutor
import muster
sys.path.append("src")
from units import double

model = None
unit = "before"

@dataclasses.dataclass
class Score:
    value: int
    def show(self):
        return f"{self.value} {unit}"

class TooLarge(Exception):
    pass

def load(weight):
    global model
    model = weight

class Settings:
    pass

@functools.cache
def factorial(number):
    return number * factorial(number - 1) if number else 1

def predict(score, settings):
    assert pickle.dumps(settings) and factorial(3) == 6
    assert os.path.samefile(os.path.dirname(os.path.abspath(__file__)), ".")
    if score.value > 2:
        raise TooLarge(score.value)
    return Score(double(score.value) * model)

if __name__ == "__main__":
    with POOL max_workers=1, initializer=load, initargs=(10,)) as pool:
        results = pool.map(predict, [Score(1), Score(2), Score(3)], [Settings()] * 3)
    unit = "after"
    try:
        for score in results:
            print(type(score) is Score, score.show())
    except TooLarge as error:
        print("too large:", error)
"""


@pytest.mark.parametrize(
    ("pool", "source"),
    [
        ("ProcessPoolExecutor(", "main.py"),
        ("muster.Executor(workdir='.',", "main.py"),
        # As in a notebook, the code has no file.
        ("muster.Executor(workdir='.',", "-"),
    ],
)
def test_functions_classes_and_globals_of_the_main_program_work(pool, source):
    program = PROGRAM.replace("POOL", pool)
    Path("main.py").write_text(program)
    Path("src").mkdir()
    Path("src/units.py").write_text("import muster\ndef double(number): return 2 * number")
    output = subprocess.check_output([sys.executable, source], input=program, text=True)
    assert output == "True 20 after\nTrue 40 after\ntoo large: 3\n"


def test_a_program_finishes_its_calls_before_it_exits():
    program = "import muster; muster.Executor().submit(abs, -7).add_done_callback(lambda done: print(done.result()))"
    assert subprocess.check_output([sys.executable, "-c", program], text=True) == "7\n"


@pytest.mark.parametrize(
    "wait",
    [
        "with pool: list(pool.map(gate, [1, 2]))",
        "with pool: pool.submit(gate)",
        "pool.submit(gate).result()",
        "pool.submit(gate)",
        "async def main():\n with pool: await asyncio.wrap_future(pool.submit(gate))\nasyncio.run(main())",
    ],
)
def test_ctrl_c_leaves_no_job_and_no_file(hub, eventually, tmp_path, wait):
    program = f"""
import asyncio, signal, sys, muster
signal.signal(signal.SIGINT, signal.default_int_handler)
sys.path.append({str(calls.FOLDER)!r})
import executor_calls as calls
gate = calls.Gate()
pool = muster.Executor(name="interrupted", workdir=calls.FOLDER)
{wait}
"""
    environment = {**os.environ, "TMPDIR": str(tmp_path)}
    command = [sys.executable, "-c", program]
    with subprocess.Popen(command, env=environment, stderr=subprocess.PIPE, text=True, start_new_session=True) as child:
        eventually(lambda: list(tmp_path.glob("gate/*.start")))
        os.killpg(child.pid, signal.SIGINT)
        _, errors = child.communicate(timeout=60)
    assert "KeyboardInterrupt" in errors
    assert "may still run" not in errors
    eventually(lambda: "interrupted" not in hub.cli("get", "jobs", "-o", "name"), seconds=60)
    assert os.listdir() == ["gate"]


def test_the_manual_shows_the_output_of_its_programs():
    page = (calls.FOLDER.parents[1] / "docs/run/functions.md").read_text()
    examples = re.findall(r"```python\n(.*?)```.*?```text\n(.*?)```", page, re.DOTALL)
    assert examples
    for program, output in examples:
        Path("search.py").write_text(program)
        assert subprocess.check_output([sys.executable, "search.py"], text=True) == output
