"""Sums the ranks with Lightning, which starts its own processes."""

import os

import torch
from lightning import Fabric

fabric = Fabric(devices=int(os.environ["PET_NPROC_PER_NODE"]), num_nodes=int(os.environ["PET_NNODES"]), strategy="ddp")
fabric.launch()
total = fabric.all_reduce(torch.tensor(fabric.global_rank + 1), reduce_op="sum")
print(f"rank {fabric.global_rank} of {fabric.world_size}: sum {int(total)}", flush=True)
