"""Sums the ranks with MPI, and names the pod and the GPUs of each."""

import os

from mpi4py import MPI

world = MPI.COMM_WORLD
total = world.allreduce(world.rank + 1)
# Programs choose their GPU by this rank.
local = world.Split_type(MPI.COMM_TYPE_SHARED)
assert world.size == 2 * local.size, f"rank {world.rank} has {local.size} neighbours"
place = f"pod {os.environ.get('MUSTER_RANK')} with GPUs {os.environ.get('CUDA_VISIBLE_DEVICES')}"
os.write(1, f"rank {world.rank} of {world.size}: sum {total} in {place}; {os.environ.get('EXTRA')}\n".encode())
