"""Times MLflow's search for the best runs, on SQLite and without its server: mlflow_search.py RUNS."""

import sqlite3
import sys
import time

from mlflow import MlflowClient

client = MlflowClient("sqlite:///mlflow.db")
experiment = client.create_experiment("bench")

# MLflow's own calls would take minutes to write these rows.
with sqlite3.connect("mlflow.db") as database:
    for number in range(1, int(sys.argv[1]) + 1):
        run = f"{number:032x}"
        database.execute(
            "INSERT INTO runs (run_uuid, name, user_id, status, start_time, lifecycle_stage, experiment_id)"
            " VALUES (?, ?, 'ada', 'FINISHED', ?, 'active', ?)",
            (run, f"run-{number}", number, experiment),
        )
        database.executemany(
            "INSERT INTO latest_metrics (key, value, timestamp, step, is_nan, run_uuid) VALUES (?, ?, 0, 0, 0, ?)",
            [("loss", number, run), ("accuracy", 0.5, run)],
        )
    # SQLite needs statistics to choose a good plan.
    database.execute("ANALYZE")

times = []
for _ in range(5):
    began = time.monotonic()
    best = client.search_runs([experiment], order_by=["metrics.loss"], max_results=50)
    times.append(round((time.monotonic() - began) * 1000))
    assert best[0].data.metrics["loss"] == 1
print("MLflow's search_runs:", *times, "ms")
