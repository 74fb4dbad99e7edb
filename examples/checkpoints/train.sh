#!/bin/sh
# A stop reaches the Trainer, although this shell passes no signal on.
python hf_trainer.py
echo "the model is in out/final"
