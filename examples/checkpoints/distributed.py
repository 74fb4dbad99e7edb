"""Trains under torchrun. Each rank saves its part with torch.distributed.checkpoint, in `out/STEP`."""

import os
import shutil

import torch
import torch.distributed as dist
import torch.distributed.checkpoint as dcp
from safetensors.torch import save_model
from torch.distributed.checkpoint.state_dict import get_state_dict, set_state_dict

STEPS = 800
SAVE_EVERY = 10

dist.init_process_group("gloo")
torch.manual_seed(1)
layers = torch.nn.Sequential(torch.nn.Linear(8, 16), torch.nn.Tanh(), torch.nn.Linear(16, 1))
model = torch.nn.parallel.DistributedDataParallel(layers)
optimizer = torch.optim.Adam(model.parameters())


def state() -> dict[str, object]:
    weights, moments = get_state_dict(model, optimizer)
    return {"model": weights, "optimizer": moments}


saved = max(map(int, os.listdir("out")), default=0)
if saved:
    loaded = state()
    dcp.load(loaded, checkpoint_id=f"out/{saved}")
    set_state_dict(model, optimizer, model_state_dict=loaded["model"], optim_state_dict=loaded["optimizer"])

for step in range(saved + 1, STEPS + 1):
    torch.manual_seed(step * dist.get_world_size() + dist.get_rank())
    batch = torch.randn(8, 8)
    torch.nn.functional.mse_loss(model(batch), batch.sum(1, keepdim=True)).backward()
    optimizer.step()
    optimizer.zero_grad()
    if step % SAVE_EVERY == 0:
        dcp.save(state(), checkpoint_id=f"out/{step}")
        shutil.rmtree(f"out/{step - 3 * SAVE_EVERY}", ignore_errors=True)

if dist.get_rank() == 0:
    save_model(layers, f"{os.environ['MUSTER_OUTPUT']}/model.safetensors")
dist.destroy_process_group()
