"""Keywords, and the flags that they stand for."""

import json
import re
from datetime import UTC, datetime, timedelta
from pathlib import Path

import muster
import pytest
from muster._command import call
from muster._options import DURATIONS, KEYWORDS, OTHER_FLAGS, SWITCHES, flags

pytestmark = pytest.mark.quick


def test_the_keywords_are_the_flags_of_run():
    found = re.findall(r"^  (?:-\w,|   ) --([a-z-]+) ?(.*)$", call(["run", "--help"]), re.MULTILINE)
    values = {flag.replace("-", "_"): value for flag, value in found}
    assert set(values) == {*KEYWORDS, *OTHER_FLAGS, "help", "version"}
    assert {keyword for keyword in KEYWORDS if not values[keyword]} == SWITCHES
    assert {keyword for keyword in KEYWORDS if values[keyword] in ("<DURATION>", "<TIME>")} == DURATIONS


def test_python_values_reach_the_manifest():
    options = {
        "workdir": Path("-code"),
        "env": {"A": "x=1,2 --y", "B": 0, "C": None},
        "label": {"team": "vision"},
        "sweep": {"optim.lr": [0.1, 1e-05], "seed": range(3), "depth": "2,4"},
        "time": timedelta(hours=1),
        "grace": 1.5,
        "deadline": datetime(2200, 1, 1, tzinfo=UTC),
        "spot": False,
        "gpus": 0,
        "no_cache": True,
        "image": None,
    }
    job = json.loads(call(["run", "--dry-run", "-o", "json", *flags(options), "true"]))

    annotations = job["metadata"]["annotations"]
    assert annotations["muster.sh/workdir"] == "-code"
    assert json.loads(annotations["muster.sh/sweep"]) == ["optim.lr=0.1,1e-05", "seed=0..2", "depth=2,4"]
    placement = json.loads(annotations["muster.sh/placement-spec"])
    assert placement == {"spot": "never", "deadline": "2200-01-01T00:00:00Z", "expectedDuration": "3600s"}
    assert job["metadata"]["labels"] == {"team": "vision"}
    template = job["spec"]["template"]
    assert template["metadata"]["annotations"]["muster.sh/cache"] == "false"
    assert template["spec"]["terminationGracePeriodSeconds"] == 2
    [container] = template["spec"]["containers"]
    assert container["env"] == [{"name": "A", "value": "x=1,2 --y"}, {"name": "B", "value": "0"}]
    assert "limits" not in container["resources"]


@pytest.mark.parametrize(
    ("options", "error", "words"),
    [
        ({"gpu": 1}, TypeError, "did you mean 'gpus'"),
        ({"output": "results"}, TypeError, "Job.outputs"),
        ({"gpus": False}, TypeError, "no switch"),
        ({"memory": 64}, muster.UsageError, "--memory.*with its unit"),
        ({"sweep": {"path": ["a\\", "b"]}}, muster.UsageError, "backslash"),
        ({"sweep": {"rows": ["1..5"]}}, muster.UsageError, "several values"),
        ({"sweep": {"a.b": [1], "a_b": [2]}}, muster.UsageError, "a_b is set twice"),
        ({"kubeconfig": "missing"}, muster.MusterError, "missing"),
    ],
)
def test_mistakes_are_explained(options, error, words):
    with pytest.raises(error, match=words):
        muster.run(["true"], **options)


def test_a_command_is_a_list():
    with pytest.raises(TypeError, match="list of words"):
        muster.run("python train.py")
