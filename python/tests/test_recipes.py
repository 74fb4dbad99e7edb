"""Runs the files and commands of the recipes, and compares the output with the page's."""

import json
import os
import re
import subprocess
from pathlib import Path

import muster
import pytest
from preemption import Loan

CHECKOUT = Path(__file__).parents[2]
pytestmark = pytest.mark.usefixtures("hub")


def open_page(path):
    """Save the page's files, and return its commands with their printed output."""
    page = (CHECKOUT / path).read_text()
    for name, content in re.findall(r"<!-- file: (\S+) -->\n```\w*\n(.*?)```", page, re.DOTALL):
        Path(name).write_text(content)
    blocks = re.findall(r"<!-- tested by: python/tests/test_recipes.py -->\n```\w*\n(.*?)```", page, re.DOTALL)
    steps = re.split(r"^\$ ", "".join(blocks).replace("\\\n", ""), flags=re.MULTILINE)[1:]
    assert steps
    return [step.split("\n", 1) for step in steps]


def run(command, printed):
    # The tests have no network, and their environment has these packages already.
    command = re.sub(r"--setup 'pip install [^']*'", '--env PYTHONPATH="$PYTHONPATH"', command)
    output = subprocess.check_output(["bash", "-ec", command], text=True, timeout=300)
    pattern = ".*".join(re.escape(part) for part in steady(printed).split("..."))
    assert re.fullmatch(pattern, steady(output), re.DOTALL), output


def steady(text):
    """Remove times, random names and alignment."""
    text = re.sub(r"\d{4}-\d\d-\d\d[ /][\d:,-]+|-[0-9a-f]{8}", "", text)
    return "".join(text.split())


@pytest.mark.parametrize("path", ["docs/recipes/submitit.md", "docs/recipes/hydra.md"])
def test_a_recipe_prints_what_its_page_shows(path):
    for step in open_page(path):
        run(*step)


def search_with_a_preemption(hub, eventually, submit):
    """Run the driver, and return the name of each trial's job, once for each start of its program."""
    starts = Path("../starts-" + os.urandom(4).hex()).resolve()
    gate = starts.with_suffix(".gate")
    starts.touch()
    # The fourth trial waits, so the preemption finds finished, running and future trials.
    probe = f"""
import os, time
with open({str(starts)!r}, "a") as starts:
    starts.write(os.environ["MUSTER_JOB"] + "\\n")
while os.environ["MUSTER_JOB"].endswith("-3") and not os.path.exists({str(gate)!r}):
    time.sleep(0.1)
"""
    Path("train.py").write_text(probe + Path("train.py").read_text())
    loan = Loan(hub)
    command, printed = submit
    run(command.replace("--gpus 0", f"--gpus 1 --queue {loan.queue}"), printed)
    eventually(lambda: "-3\n" in starts.read_text())
    loan.preempt()
    gate.touch()
    muster.Job("tuning").wait(timeout=300)
    events = json.loads(hub.cli("get", "events", "-o", "json"))["items"]
    assert any(it["reason"] == "Preempted" and "tuning" in it["involvedObject"]["name"] for it in events)
    return sorted(starts.read_text().split())


def test_the_optuna_driver_survives_a_preemption_and_starts_no_trial_twice(hub, eventually):
    on_the_laptop, submit, *afterwards = open_page("docs/recipes/optuna.md")
    run(*on_the_laptop)
    assert search_with_a_preemption(hub, eventually, submit) == [f"default/second-{number}" for number in range(8)]
    for step in afterwards:
        run(*step)


def test_the_mutant_of_the_driver_with_random_names_is_caught(hub, eventually):
    submit = open_page("docs/recipes/optuna.md")[1]
    program = Path("search.py")
    program.write_text(program.read_text().replace("sys.argv[1]", "'s' + __import__('os').urandom(4).hex()"))
    assert len(search_with_a_preemption(hub, eventually, submit)) > 8
    hub.cli("cancel", "tuning")
