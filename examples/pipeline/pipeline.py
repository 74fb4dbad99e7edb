"""From raw offers of flats to a model of their rent. `python3 pipeline.py` compiles it to `rent.yaml`."""

# kfp has no type annotations.
# mypy: allow-untyped-decorators

from kfp import compiler, dsl
from kfp.dsl import Dataset, Input, Metrics, Model, Output

IMAGE = "python:3.12"


@dsl.component(base_image=IMAGE)
def prepare(raw: Input[Dataset], rows: Output[Dataset]) -> None:
    import csv
    import json
    from pathlib import Path

    with Path(raw.path, "offers.csv").open() as file:
        complete = [[float(row["area"]), float(row["rent"])] for row in csv.DictReader(file) if row["rent"]]
    Path(rows.path).write_text(json.dumps({"train": complete[::2], "test": complete[1::2]}))


@dsl.component(base_image=IMAGE)
def train(rows: Input[Dataset], model: Output[Model]) -> None:
    import json
    from pathlib import Path
    from statistics import linear_regression

    areas, rents = zip(*json.loads(Path(rows.path).read_text())["train"])
    Path(model.path).mkdir()
    Path(model.path, "line.json").write_text(json.dumps(linear_regression(areas, rents)))


@dsl.component(base_image=IMAGE)
def evaluate(rows: Input[Dataset], model: Input[Model], scores: Output[Metrics], error_max: float) -> None:
    import json
    from pathlib import Path

    slope, base = json.loads(Path(model.path, "line.json").read_text())
    test = json.loads(Path(rows.path).read_text())["test"]
    error = sum(abs(base + slope * area - rent) for area, rent in test) / len(test)
    scores.log_metric("error", round(error, 1))
    if error > error_max:
        raise SystemExit(f"the mean error is {error:.1f}, and at most {error_max} is allowed")


@dsl.pipeline
def rent(error_max: float = 50.0) -> None:
    raw = dsl.importer(artifact_uri="dataset://offers", artifact_class=Dataset)
    rows = prepare(raw=raw.output).output
    evaluate(rows=rows, model=train(rows=rows).output, error_max=error_max)


if __name__ == "__main__":
    compiler.Compiler().compile(rent, "rent.yaml")
