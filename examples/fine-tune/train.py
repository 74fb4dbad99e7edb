"""Fine-tunes a language model on Python's manual. The variables MODEL and STEPS set the training."""

import os
from pydoc_data.topics import topics

from transformers import AutoModelForCausalLM, AutoTokenizer, Trainer, TrainingArguments
from transformers.trainer_utils import get_last_checkpoint

ROW_TOKENS = 64

name = os.environ.get("MODEL", "distilbert/distilgpt2")
results = os.environ.get("MUSTER_OUTPUT", "results")
os.environ["TENSORBOARD_LOGGING_DIR"] = results

tokenizer = AutoTokenizer.from_pretrained(name)
tokens = tokenizer("\n".join(topics.values()), verbose=False).input_ids
rows = [tokens[end - ROW_TOKENS : end] for end in range(ROW_TOKENS, len(tokens), ROW_TOKENS)]

arguments = TrainingArguments(
    "out",
    max_steps=int(os.environ.get("STEPS", "2000")),
    logging_steps=10,
    save_steps=200,
    save_total_limit=3,
    disable_tqdm=True,
    report_to=["tensorboard", "mlflow"] if "MLFLOW_TRACKING_URI" in os.environ else ["tensorboard"],
)
trainer = Trainer(
    model=AutoModelForCausalLM.from_pretrained(name),
    args=arguments,
    train_dataset=[{"input_ids": row, "labels": row} for row in rows],
    )
trainer.train(resume_from_checkpoint=get_last_checkpoint("out"))
trainer.save_model(results)
tokenizer.save_pretrained(results)
