"""No parameter is ignored in silence, and programs for other clusters do not notice the plugin."""

import pytest
import submitit
from muster import UsageError
from muster.submitit import parameters

pytestmark = pytest.mark.quick


@pytest.mark.parametrize("name", sorted(parameters.VALID - {"name", "stderr_to_stdout", "array_parallelism"}))
def test_each_parameter_changes_the_flags(name):
    base = {"cpus_per_task": 1} if name == "tasks_per_node" else {}
    assert parameters.run_options({**base, name: 2}, 3) != parameters.run_options(base, 3)


@pytest.mark.parametrize(
    ("given", "message"),
    [
        ({"muster_time": "1h"}, "set timeout_min"),
        ({"muster_checkpoint_dir": "out"}, "saved at each interruption"),
        ({"nodes": 0}, "at least 1"),
        ({"timeout_min": -1}, "above 0"),
        ({"timeout_min": 1, "slurm_signal_delay_s": 60}, "leaves the function no time"),
        ({"mem_gb": 1, "muster_memory": "2Gi"}, "the same request"),
        ({"gpus_per_node": 2, "muster_gpus": "H100:8"}, "contradicts"),
    ],
)
def test_bad_parameters_are_refused(given, message, monkeypatch):
    monkeypatch.setenv("MUSTER_EXE", "false")
    executor = submitit.AutoExecutor("logs", cluster="muster")
    with pytest.raises(UsageError, match=message):
        executor.update_parameters(**given)
        executor.submit(print)


def test_a_gpu_type_combines_with_submitits_count():
    assert parameters.run_options({"gpus": "H100", "gpus_per_node": 8}, 0)["gpus"] == "H100:8"


def test_parameters_of_slurm_apply_or_cause_a_warning():
    with pytest.warns(UserWarning, match="does not apply slurm_python;"):
        executor = submitit.AutoExecutor("logs", cluster="muster", slurm_python="py", slurm_max_num_timeout=7)
    with pytest.warns(UserWarning, match="does not apply slurm_gres, slurm_time;") as caught:
        executor.update_parameters(slurm_gres="gpu:volta:8", slurm_time="5:00", slurm_ntasks_per_node=4, mem_gb=1)
    assert caught[0].filename == __file__
    assert executor.parameters == {"tasks_per_node": 4, "mem_gb": 1}
    assert executor._executor.max_num_timeout == 7


def test_a_count_of_gpus_in_gres_applies():
    assert parameters.of_other_clusters({"slurm_gres": "gpu:2"}, set()) == ({"gpus_per_node": 2}, [])


def test_the_home_folder_is_not_sent_by_default(monkeypatch, tmp_path):
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setenv("MUSTER_EXE", "false")
    with pytest.raises(UsageError, match="set muster_workdir"):
        submitit.AutoExecutor("logs", cluster="muster").submit(print)


def test_other_clusters_keep_their_jobs_and_parameters():
    assert submitit.AutoExecutor.which() != "muster"
    with pytest.warns(UserWarning, match="Use 'slurm_array_parallelism'"):
        submitit.AutoExecutor("logs", cluster="local").update_parameters(array_parallelism=2)


def test_the_mutant_with_a_plain_set_of_names_is_caught(monkeypatch):
    monkeypatch.setattr("muster.submitit.executor._ParameterNames", set)
    with pytest.warns(UserWarning, match="muster_array_parallelism"), pytest.raises(pytest.fail.Exception):
        test_other_clusters_keep_their_jobs_and_parameters()
