"""Trains a tiny GPT-2 with Hugging Face's Trainer, resumes from the last save in `out`, and keeps the best model."""

import torch
from transformers import (
    GPT2Config,
    GPT2LMHeadModel,
    Trainer,
    TrainingArguments,
    set_seed,
)
from transformers.trainer_utils import get_last_checkpoint

set_seed(1)
model = GPT2LMHeadModel(GPT2Config(vocab_size=64, n_positions=16, n_embd=16, n_layer=1, n_head=2))
rows = [{"input_ids": row, "labels": row} for row in torch.randint(64, (200, 16))]
arguments = TrainingArguments(
    "out",
    max_steps=800,
    eval_strategy="steps",
    eval_steps=10,
    save_steps=10,
    save_total_limit=3,
    load_best_model_at_end=True,
    disable_tqdm=True,
)

trainer = Trainer(model=model, args=arguments, train_dataset=rows[8:], eval_dataset=rows[:8])
trainer.train(resume_from_checkpoint=get_last_checkpoint("out"))
trainer.save_model("out/final")
