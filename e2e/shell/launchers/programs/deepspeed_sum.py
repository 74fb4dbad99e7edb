"""Sums the ranks with DeepSpeed."""

import deepspeed
import torch
import torch.distributed as dist

deepspeed.init_distributed("gloo")
total = torch.tensor([dist.get_rank() + 1])
dist.all_reduce(total)
print(f"rank {dist.get_rank()} of {dist.get_world_size()}: sum {total.item()}", flush=True)
dist.destroy_process_group()
