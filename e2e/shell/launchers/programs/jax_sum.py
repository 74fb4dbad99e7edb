"""Sums the ranks with JAX, which runs one process in each pod."""

import os

import jax
from jax.experimental import multihost_utils

jax.distributed.initialize(
    f"{os.environ['MASTER_ADDR']}:{os.environ['MASTER_PORT']}", int(os.environ["WORLD_SIZE"]), int(os.environ["RANK"])
)
total = multihost_utils.process_allgather(jax.numpy.array(jax.process_index() + 1)).sum()
print(f"rank {jax.process_index()} of {jax.process_count()}: sum {total}", flush=True)
