"""Trains a tiny network with Lightning, resumes from `out/last.ckpt`, and keeps the best model."""

import os

import lightning
import torch
from lightning.pytorch.callbacks import ModelCheckpoint
from safetensors.torch import save_model
from torch.utils.data import DataLoader


class Regression(lightning.LightningModule):  # type: ignore[misc]
    def __init__(self) -> None:
        super().__init__()
        self.layers = torch.nn.Sequential(torch.nn.Linear(8, 16), torch.nn.Tanh(), torch.nn.Linear(16, 1))

    def training_step(self, batch: torch.Tensor) -> torch.Tensor:
        loss = torch.nn.functional.mse_loss(self.layers(batch), batch.sum(1, keepdim=True))
        self.log("loss", loss, sync_dist=True)
        return loss

    def configure_optimizers(self) -> torch.optim.Optimizer:
        return torch.optim.Adam(self.parameters())


lightning.seed_everything(1)
model = Regression()
batches = DataLoader(torch.randn(160, 8), batch_size=8)
best = ModelCheckpoint("out", monitor="loss")
# A callback with a monitor would write last.ckpt only when the loss improves.
recent = ModelCheckpoint("out", filename="recent-{epoch}", save_last=True)
nodes = int(os.environ.get("MUSTER_WORLD_SIZE", "1"))

trainer = lightning.Trainer(max_epochs=40, num_nodes=nodes, callbacks=[best, recent], enable_progress_bar=False)
trainer.fit(model, batches, ckpt_path="last")
if trainer.is_global_zero:
    os.makedirs("out/final", exist_ok=True)
    save_model(model, "out/final/model.safetensors")
    save_model(Regression.load_from_checkpoint(best.best_model_path), "out/final/best.safetensors")
