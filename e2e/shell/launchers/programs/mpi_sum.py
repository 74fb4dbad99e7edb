"""Sums the ranks with MPI, and names the pod and the GPUs of each."""

import os

from mpi4py import MPI

world = MPI.COMM_WORLD
total = world.allreduce(world.rank + 1)
place = f"pod {os.environ.get('MUSTER_RANK')} with GPUs {os.environ.get('CUDA_VISIBLE_DEVICES')}"
os.write(1, f"rank {world.rank} of {world.size}: sum {total} in {place}; {os.environ.get('EXTRA')}\n".encode())
