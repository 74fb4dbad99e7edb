"""The main process of a pod. It does for submitit's tasks what `srun` does on Slurm.

Before a timeout, and when Muster stops the pod, the tasks get submitit's signal. The first task then calls `checkpoint`
and exits with `REQUEUE_CODE`, and the pod saves its files. After a preemption the hub starts the job again by itself.
After a timeout the pod exits with that code too, which is the only one that the Job retries.
"""

from __future__ import annotations

import contextlib
import math
import os
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path

from submitit.core.utils import JobPaths

from muster.submitit.environment import variable
from muster.submitit.gang import Follower, Leader
from muster.submitit.layout import BUNDLE, REQUEUE_CODE, ROOT_MARKER, TIMEOUT_CODE, Plan
from muster.submitit.logs import Echo
from muster.submitit.saves import Saves

_STOPPED_CODE = 128 + signal.SIGTERM
_TICK_SECONDS = 0.05
_TASKS_SHARE_OF_GRACE = 2 / 3
"""The rest is for the upload. A task that goes on after its own save must not cost the job all its files."""
_AFTER_FAILURE_SECONDS = 600
"""The other tasks may wait for a failed one for ever, so they get this limit if they have none."""
_EXIT_LAG_SECONDS = 5
"""The time in which an agent notices that the other pods of a gang have exited."""
_TORCH_VARIABLES = ("MASTER_ADDR", "MASTER_PORT", "RANK", "WORLD_SIZE", "LOCAL_RANK", "LOCAL_WORLD_SIZE")


class Pod:
    """Runs the tasks of one node of one of submitit's jobs."""

    def __init__(self, plan: Plan, libraries: list[Path]) -> None:
        self._plan = plan
        self._libraries = libraries
        self._workdir = Path(os.environ["MUSTER_WORKDIR"])
        self._folder = self._workdir / plan.folder
        self._index = int(os.environ["JOB_COMPLETION_INDEX"]) if plan.index is None else plan.index
        self._job_id = plan.job_id(self._index)
        self._node = int(os.environ["MUSTER_RANK"]) if plan.nodes > 1 else 0
        self._ranks = range(self._node * plan.tasks_per_node, (self._node + 1) * plan.tasks_per_node)
        self._variables = {**plan.variables, **os.environ}
        self._saves = Saves(self._workdir, self._node)
        self._tasks: list[subprocess.Popen[bytes]] = []
        self._echoes: list[Echo] = []
        self._signal_at = math.inf
        self._kill_at = math.inf
        self._is_stopped = False
        self._has_signalled = False

    def run(self) -> int:
        """Return the pod's exit code."""
        if self._has_all_results():
            # The last pod finished while it was being stopped, and the hub starts such a pod again.
            self._saves.drop_restored()
            return 0
        if self._node == 0:
            return self._lead(Leader(self._job_id, self._plan.nodes))
        return self._follow(Follower(self._job_id))

    def _lead(self, gang: Leader) -> int:
        self._start()
        while not self._has_ended() and not self._is_interrupted():
            self._tick()
        if not self._is_interrupted():
            return self._finish()
        self._save()
        gang.order_saves()
        self._saves.complete()
        if self._is_stopped:
            return _STOPPED_CODE
        if self._plan.nodes > 1:
            time.sleep(_EXIT_LAG_SECONDS)
        return REQUEUE_CODE

    def _follow(self, gang: Follower) -> int:
        self._start()
        while not gang.must_save:
            # After the signal, a task may fail only because the first one has left. The first node knows.
            awaits_leader = self._has_signalled and not gang.is_alone
            if self._has_ended() and not awaits_leader:
                return self._finish()
            if self._is_stopped and gang.is_alone:
                self._end_tasks()
                return _STOPPED_CODE
            self._tick()
            gang.listen()
        self._save()
        return 0

    def _start(self) -> None:
        self._saves.drop_restored()
        signal.signal(signal.SIGTERM, self._note_stop)
        self._kill_at = time.monotonic() + (self._plan.timeout_s or math.inf)
        self._signal_at = self._kill_at - self._plan.signal_delay_s
        (self._workdir / ROOT_MARKER).touch()
        Path(self._plan.cwd).mkdir(parents=True, exist_ok=True)
        for rank in self._ranks:
            self._start_task(rank)

    def _start_task(self, rank: int) -> None:
        paths = self._paths(rank)
        paths.folder.mkdir(parents=True, exist_ok=True)
        if not paths.submitted_pickle.exists():
            shutil.copyfile(self._workdir / BUNDLE / f"call-{self._index}", paths.submitted_pickle)
            # Each node has this copy, and the first node's checkpoint must count as newer on any clock.
            os.utime(paths.submitted_pickle, (0, 0))
        self._echoes.append(Echo(paths.stdout, rank, "stdout"))
        if not self._plan.stderr_to_stdout:
            self._echoes.append(Echo(paths.stderr, rank, "stderr"))
        errors = paths.stdout if self._plan.stderr_to_stdout else paths.stderr
        with paths.stdout.open("ab") as stdout, errors.open("ab") as stderr:
            task = subprocess.Popen(
                [sys.executable, "-u", "-m", "submitit.core._submit", self._folder],
                cwd=self._plan.cwd,
                env=self._environment(rank),
                stdout=stdout,
                stderr=stderr,
                start_new_session=True,
            )
        self._tasks.append(task)

    def _environment(self, rank: int) -> dict[str, str]:
        fields: dict[str, object] = {
            "job_id": self._job_id,
            "num_tasks": self._plan.nodes * self._plan.tasks_per_node,
            "num_nodes": self._plan.nodes,
            "node": self._node,
            "global_rank": rank,
            "local_rank": rank - self._ranks.start,
            "signal_at": self._signal_at,
        }
        if self._plan.is_array:
            fields.update(array_job_id=self._plan.name, array_task_id=self._index)
        environment = dict(self._variables, SUBMITIT_EXECUTOR="muster")
        environment.update({variable(field): str(value) for field, value in fields.items()})
        if "MUSTER_RANK" in environment:
            # Muster's values count pods, not tasks, and `TorchDistributedEnvironment.export` refuses to replace them.
            for name in _TORCH_VARIABLES:
                environment.pop(name, None)
        search_path = [str(library) for library in self._libraries]
        search_path.extend(str(self._workdir / path) for path in self._plan.import_paths)
        if environment.get("PYTHONPATH"):
            search_path.append(environment["PYTHONPATH"])
        environment["PYTHONPATH"] = os.pathsep.join(search_path)
        return environment

    def _paths(self, rank: int) -> JobPaths:
        return JobPaths(self._folder, self._job_id, rank)

    def _note_stop(self, *_: object) -> None:
        self._is_stopped = True
        self._kill_at = min(self._kill_at, time.monotonic() + self._plan.grace_s * _TASKS_SHARE_OF_GRACE)

    def _tick(self) -> None:
        time.sleep(_TICK_SECONDS)
        for echo in self._echoes:
            echo.copy()
        if self._kill_at == math.inf and any(task.poll() for task in self._tasks):
            self._kill_at = time.monotonic() + _AFTER_FAILURE_SECONDS
        is_due = self._is_stopped or time.monotonic() >= self._signal_at
        if is_due and not self._has_signalled:
            self._has_signalled = True
            name = self._variables.get("SUBMITIT_PREEMPT_SIGNAL", "USR2")
            for task in self._tasks:
                task.send_signal(signal.Signals[f"SIG{name}"])

    def _has_ended(self) -> bool:
        return time.monotonic() >= self._kill_at or all(task.poll() is not None for task in self._tasks)

    def _has_all_results(self) -> bool:
        return self._plan.nodes == 1 and all(self._paths(rank).result_pickle.exists() for rank in self._ranks)

    def _is_interrupted(self) -> bool:
        return self._tasks[0].poll() == REQUEUE_CODE or (self._is_stopped and self._has_ended())

    def _save(self) -> None:
        self._end_tasks()
        is_finished = self._has_all_results() and all(task.returncode == 0 for task in self._tasks)
        for rank in self._ranks:
            paths = self._paths(rank)
            if not is_finished:
                # All tasks run again, so an earlier result must not pass for theirs.
                paths.result_pickle.unlink(missing_ok=True)
            # submitit refuses to write a pickle beside the rest of an earlier try.
            for unfinished in paths.folder.glob("*.pkl.save_tmp"):
                unfinished.unlink()
        self._saves.add_changed_files()

    def _finish(self) -> int:
        codes = [task.poll() for task in self._tasks]
        self._end_tasks()
        for rank, code in zip(self._ranks, codes):
            if code and code < 0:
                print(f"muster: task {rank} was ended by signal {-code}")
                return 128 - code
            if code:
                return code
        if None in codes:
            print("muster: the tasks timed out; raise timeout_min")
            return TIMEOUT_CODE
        return 0

    def _end_tasks(self) -> None:
        for task in self._tasks:
            # Forked workers inherit submitit's handler, which ignores SIGTERM. They would use up the grace period.
            if task.poll() != 0 or self._is_stopped:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(task.pid, signal.SIGKILL)
            task.wait()
        for echo in self._echoes:
            echo.finish()
