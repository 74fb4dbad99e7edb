"""Stands for a training program: it saves its step when it is told to stop, and resumes from there."""

import signal
import sys
import time
from pathlib import Path

STEPS = 8

state = Path("out/step")
step = int(state.read_text()) if state.exists() else 0


def save_and_exit(*_: object) -> None:
    state.write_text(str(step))
    sys.exit(143)


signal.signal(signal.SIGTERM, save_and_exit)
print(f"starting after step {step}", flush=True)
while step < STEPS:
    time.sleep(1)
    step += 1
Path("out/model").write_text(f"trained for {STEPS} steps\n")
print(f"finished step {STEPS}")
