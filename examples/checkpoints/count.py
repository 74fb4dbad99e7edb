"""Stands for a training program: it saves each step in `out`, and resumes from the last one there."""

import time
from pathlib import Path

STEPS = 8

saved = max((int(marker.parent.name) for marker in Path("out").glob("*/done")), default=0)
print(f"starting after step {saved}", flush=True)
for step in range(saved + 1, STEPS + 1):
    time.sleep(1)
    folder = Path("out", str(step))
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "done").touch()
print(f"finished step {STEPS}")
