"""Trains a tiny network with Lightning, and resumes from `out/last.ckpt`."""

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
        return torch.nn.functional.mse_loss(self.layers(batch), batch.sum(1, keepdim=True))

    def configure_optimizers(self) -> torch.optim.Optimizer:
        return torch.optim.Adam(self.parameters())


lightning.seed_everything(1)
model = Regression()
batches = DataLoader(torch.randn(160, 8), batch_size=8)
saves = ModelCheckpoint("out", filename="last", enable_version_counter=False)

trainer = lightning.Trainer(max_epochs=40, callbacks=[saves], enable_progress_bar=False)
trainer.fit(model, batches, ckpt_path="last")
save_model(model, f"{os.environ['MUSTER_OUTPUT']}/model.safetensors")
