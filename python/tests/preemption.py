"""A real preemption: a queue takes back the GPUs that it has lent."""

import os

import muster


class Loan:
    """Jobs with GPUs in `queue` run on borrowed quota."""

    def __init__(self, hub):
        self.queue = f"guest-{os.urandom(3).hex()}"
        self._owner = f"{self.queue}-owner"
        hub.cli("queue", "create", self.queue, "--gpus=0", f"--cohort={self.queue}")
        hub.cli("queue", "create", self._owner, "--gpus=2", f"--cohort={self.queue}")

    def preempt(self):
        """Return when the borrowers have been stopped, and may start again."""
        muster.run(["true"], gpus=2, queue=self._owner).wait(timeout=120)
