"""Trains under torchrun. Each rank saves its part with torch.distributed.checkpoint, in `out/STEP`."""

import os
import shutil

import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp
from safetensors.torch import save_model
from torch.distributed.checkpoint.state_dict import get_state_dict, set_state_dict
from torch.utils.data import DataLoader

STEPS = 800
SAVE_EVERY = 10

dist.init_process_group("gloo")
rank = dist.get_rank()
world_size = dist.get_world_size()
torch.manual_seed(1)
layers = torch.nn.Sequential(torch.nn.Linear(8, 16), torch.nn.Tanh(), torch.nn.Linear(16, 1))
model = torch.nn.parallel.DistributedDataParallel(layers)
optimizer = torch.optim.Adam(model.parameters())


def state() -> dict[str, object]:
    weights, moments = get_state_dict(model, optimizer)
    return {"model": weights, "optimizer": moments}


def load(step: int) -> torch.Tensor:
    generator = torch.Generator().manual_seed(step * world_size + rank)
    return torch.randn(8, 8, generator=generator)


saved = max((int(name) for name in os.listdir("out") if name.isdigit()), default=0)
if saved:
    loaded = state()
    dcp.load(loaded, checkpoint_id=f"out/{saved}")
    set_state_dict(model, optimizer, model_state_dict=loaded["model"], optim_state_dict=loaded["optimizer"])

steps = range(saved + 1, STEPS + 1)
for step, batch in zip(steps, DataLoader(steps, batch_size=None, collate_fn=load, num_workers=2)):
    torch.nn.functional.mse_loss(model(batch), batch.sum(1, keepdim=True)).backward()
    optimizer.step()
    optimizer.zero_grad()
    if step % SAVE_EVERY == 0:
        dcp.save(state(), checkpoint_id=f"out/{step}")
        if rank == 0:
            shutil.rmtree(f"out/{step - 3 * SAVE_EVERY}", ignore_errors=True)

if rank == 0:
    os.makedirs("out/final", exist_ok=True)
    save_model(layers, "out/final/model.safetensors")
dist.destroy_process_group()
