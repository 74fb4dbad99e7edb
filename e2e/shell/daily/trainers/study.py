"""Trains with the rate in the first argument, and evaluates with the context in the second.

It has the bug that research_day.sh looks for: the context may be longer than the model's.
"""

import os
import sys
from pathlib import Path

from transformers import AutoModelForCausalLM, AutoTokenizer, Trainer, TrainingArguments
from transformers.trainer_utils import get_last_checkpoint

rate = float(sys.argv[1])
context = int(sys.argv[2])
results = os.environ["MUSTER_OUTPUT"]
os.environ["TENSORBOARD_LOGGING_DIR"] = results

model = AutoModelForCausalLM.from_pretrained(os.environ["MUSTER_MODEL_BASE"])
tokenizer = AutoTokenizer.from_pretrained(os.environ["MUSTER_MODEL_BASE"])
tokens = tokenizer(Path(os.environ["MUSTER_DATASET_CORPUS"], "text").read_text()).input_ids


def rows(length):
    pieces = [tokens[end - length : end] for end in range(length, len(tokens), length)]
    return [{"input_ids": piece, "labels": piece} for piece in pieces]


arguments = TrainingArguments(
    "out", learning_rate=rate, max_steps=20, logging_steps=2, save_steps=10, disable_tqdm=True, report_to="tensorboard"
)
trainer = Trainer(model=model, args=arguments, train_dataset=rows(32))
checkpoint = get_last_checkpoint("out")
print("resuming from", checkpoint, flush=True)
trainer.train(resume_from_checkpoint=checkpoint)
with Path("progress.txt").open("a") as progress:
    print("trained", file=progress)
trainer.evaluate(rows(context))
trainer.save_model(results)
