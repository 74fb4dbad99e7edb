"""Sums the ranks with Accelerate."""

import torch
from accelerate import Accelerator

accelerator = Accelerator(cpu=not torch.cuda.is_available())
total = accelerator.reduce(torch.tensor([accelerator.process_index + 1], device=accelerator.device), "sum")
print(f"rank {accelerator.process_index} of {accelerator.num_processes}: sum {total.item()}", flush=True)
accelerator.end_training()
