"""Waits for SIGTERM, and then needs all ranks for a slow save. A run that finds the save ends."""

import os
import signal
import sys
import time
from pathlib import Path

from mpi4py import MPI

world = MPI.COMM_WORLD
save = Path("saves/step-1/state")
if world.bcast(save.exists()):
    if world.rank == 0:
        print(f"resumed from {save.read_text()}", flush=True)
    sys.exit()

signals = []
signal.signal(signal.SIGTERM, lambda number, _: signals.append(number))
world.barrier()
os.write(1, b"training\n")
while not signals:
    time.sleep(0.1)
# Open MPI would kill the ranks after one second.
time.sleep(3)
total = world.allreduce(len(signals))
if world.rank == 0:
    save.parent.mkdir(parents=True)
    save.write_text(f"{total} signals")
    save.with_name("done").touch()
world.barrier()
sys.exit(143)
