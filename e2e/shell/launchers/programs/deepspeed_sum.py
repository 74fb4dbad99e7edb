"""Sums the ranks with DeepSpeed."""

import deepspeed
import torch
import torch.distributed as dist

# DeepSpeed would compile this shortcut for CPUs, and the pods have no compiler.
deepspeed.ops.__compatible_ops__["deepspeed_shm_comm"] = False
deepspeed.init_distributed("gloo")
total = torch.tensor([dist.get_rank() + 1])
dist.all_reduce(total)
print(f"rank {dist.get_rank()} of {dist.get_world_size()}: sum {total.item()}", flush=True)
dist.destroy_process_group()
