"""The steps of the pipelines in `pipelines.py`. They run with the Python on the PATH, which must have kfp."""

# kfp does not read `str | None` as a type.
# ruff: noqa: UP045

from functools import partial
from typing import NamedTuple, Optional

from kfp import dsl
from kfp.dsl import (
    Artifact,
    Dataset,
    Input,
    InputPath,
    Metrics,
    Model,
    Output,
    OutputPath,
)

component = partial(dsl.component, base_image="python:3.12", install_kfp_package=False)


@component
def add(a: int, b: int = 1) -> int:
    return a + b


@component
def divide(a: float, b: float) -> float:
    return a / b


@component
def echo(text: str) -> str:
    return text


@component
def is_even(number: int) -> bool:
    return number % 2 == 0


@component
def describe(text: str, count: int, rate: float, flag: bool, items: list, table: dict) -> str:
    return repr([text, count, rate, flag, items, sorted(table.items())])


@component
def maybe(text: Optional[str] = None, count: Optional[int] = None) -> str:
    return f"{text} {count}"


@component
def split(number: int) -> NamedTuple("Parts", quotient=int, remainder=int, text=str):
    return number // 3, number % 3, f"<{number}>"


@component
def numbers(count: int) -> list[int]:
    return list(range(count))


@component
def records() -> list[dict[str, str]]:
    return [{"name": "small", "size": "1"}, {"name": "large", "size": "9"}]


@component
def total(values: list[int]) -> int:
    return int(sum(values))


@component
def join(texts: list[str]) -> str:
    return "|".join(texts)


@component
def flatten(rows: list[list[int]]) -> str:
    return str([[int(value) for value in row] for row in rows])


@component
def repeat(text: str, times: int) -> str:
    return text * times


@component
def digest(text: str) -> str:
    import hashlib

    return hashlib.sha256(text.encode()).hexdigest()


@component
def write(text: str, data: Output[Dataset]):
    with open(data.path, "w") as file:
        file.write(text)
    data.metadata["length"] = len(text)


@component
def read(data: Input[Dataset]) -> str:
    with open(data.path) as file:
        return f"{file.read()} {int(data.metadata.get('length', -1))}"


@component
def read_all(parts: Input[list[Dataset]]) -> str:
    from pathlib import Path

    return ",".join(Path(part.path).read_text() for part in parts)


@component
def shout(data: Dataset) -> Dataset:
    from pathlib import Path

    result = Dataset(uri=dsl.get_uri(), metadata={"length": 0})
    Path(result.path).write_text(Path(data.path).read_text().upper())
    return result


@component
def pass_on(data: Dataset) -> Dataset:
    return data


@component
def train(data: Input[Dataset], model: Output[Model], scores: Output[Metrics]) -> float:
    from pathlib import Path

    Path(model.path, "layers").mkdir(parents=True)
    Path(model.path, "layers", "0").write_text(Path(data.path).read_text()[::-1])
    Path(model.path, "empty").touch()
    scores.log_metric("accuracy", 0.875)
    return 0.875


@component
def inspect(model: Input[Artifact], scores: Input[Metrics]) -> str:
    from pathlib import Path

    files = sorted(path for path in Path(model.path).rglob("*") if path.is_file())
    return f"{[(path.name, path.read_text()) for path in files]} {scores.metadata['accuracy']}"


@component
def write_paths(count: OutputPath(int), data: OutputPath("Dataset")):
    from pathlib import Path

    Path(count).write_text("42")
    Path(data).write_text("by path")


@component
def read_path(data: InputPath("Dataset"), count: int) -> str:
    from pathlib import Path

    return f"{Path(data).read_text()} {count}"


@component
def fail():
    raise SystemExit(3)


@component
def mark(folder: str, name: str):
    from pathlib import Path

    Path(folder, name).touch()


@component
def mark_status(folder: str, status: dsl.PipelineTaskFinalStatus):
    from pathlib import Path

    Path(folder, status.state).touch()


@component
def succeed_at(folder: str, attempt: int) -> int:
    from pathlib import Path

    count = len(list(Path(folder).iterdir())) + 1
    Path(folder, str(count)).touch()
    assert count >= attempt
    return count


@component
def alone(folder: str, item: int) -> int:
    """Fails if another step is in it at the same time."""
    import time
    from pathlib import Path

    Path(folder, "busy").mkdir()
    time.sleep(0.5)
    Path(folder, "busy").rmdir()
    return item
