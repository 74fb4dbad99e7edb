"""Pipelines that cover the constructs of kfp 2. One with the parameter `folder` also leaves its traces there."""

# kfp does not read `str | None` as a type.
# ruff: noqa: UP045

from collections import namedtuple
from typing import NamedTuple, Optional

import components as c
from kfp import dsl
from kfp.dsl import Dataset, Model

# Each pipeline with its arguments.
CASES = {}
# The outputs of the cases for which kfp.local 2.17 raises an error of its own.
BEYOND_LOCAL = {
    "optional_inputs": "None None",
    "nested": "DEEP 6",
    "one_of_two_artifacts": "second 6",
    "empty_loop": 0,
    "loop_over_fields": "1|9",
}


def case(**arguments):
    def register(function):
        pipeline = dsl.pipeline(function)
        CASES[function.__name__] = (pipeline, arguments)
        return pipeline

    return register


@case(start=40)
def chain(start: int) -> int:
    return c.add(a=c.add(a=start).output).output


@case()
def diamond() -> int:
    top = c.add(a=1).output
    return c.add(a=c.add(a=top, b=10).output, b=c.add(a=top, b=100).output).output


@case(text="a b", count=-3, rate=0.1, flag=False, items=["x", 1.5], table={"k": "v"})
def all_types(text: str, count: int, rate: float, flag: bool, items: list, table: dict) -> str:
    return c.describe(text=text, count=count, rate=rate, flag=flag, items=items, table=table).output


@case()
def constants() -> str:
    return c.describe(text="", count=0, rate=2.5, flag=True, items=[], table={"a": "b"}).output


@case(b=8.0)
def defaults(a: float = 1.0, b: float = 2.0) -> float:
    return c.divide(a=a, b=b).output


@case()
def exact_fractions() -> float:
    return c.divide(a=c.divide(a=1.0, b=3.0).output, b=7e22).output


@case()
def optional_inputs(text: Optional[str] = None) -> str:
    return c.maybe(text=text).output


@case(text="it's \"quoted\" $HOME $(HOME) `id` \\n ü 漢\n\tend ")
def awkward_text(text: str) -> str:
    return c.echo(text=c.echo(text=text).output).output


@case()
def texts_like_other_types(y: str = "1e-5") -> str:
    return c.describe(text=y, count=1, rate=1e-5, flag=True, items=["n", "08", "on"], table={"y": "0o7"}).output


@case(name="iris")
def formatted_text(name: str) -> str:
    return c.echo(text=f"{name} of {c.echo(text='spring').output}").output


@case()
def named_outputs() -> NamedTuple("Outputs", sum=int, text=str):
    parts = c.split(number=17).outputs
    return namedtuple("Outputs", "sum text")(c.add(a=parts["quotient"], b=parts["remainder"]).output, parts["text"])


@case()
def large_parameter() -> str:
    return c.digest(text=c.repeat(text="it's $large ", times=5000).output).output


@case()
def artifact_with_metadata() -> str:
    return c.read(data=c.write(text="rows").output).output


@case()
def returned_artifact() -> Dataset:
    return c.shout(data=c.write(text="quiet").output).output


@case()
def artifact_passed_on() -> str:
    return c.read(data=c.pass_on(data=c.write(text="same").output).output).output


@case()
def folder_and_metrics() -> str:
    trained = c.train(data=c.write(text="abc").output).outputs
    return c.inspect(model=trained["model"], scores=trained["scores"]).output


@case()
def returned_folder() -> Model:
    return c.train(data=c.write(text="abc").output).outputs["model"]


@case()
def paths() -> str:
    written = c.write_paths().outputs
    return c.read_path(data=written["data"], count=written["count"]).output


@dsl.pipeline
def inner(data: Dataset, step: int = 5) -> NamedTuple("Outputs", number=int, data=Dataset):
    return namedtuple("Outputs", "number data")(c.add(a=step).output, c.shout(data=data).output)


@case()
def nested() -> str:
    result = inner(data=c.write(text="deep").output).outputs
    return c.read_path(data=result["data"], count=result["number"]).output


@case()
def nested_twice() -> int:
    return chain(start=chain(start=1).output).output


@case()
def order_without_data(folder: str) -> int:
    return c.succeed_at(folder=folder, attempt=2).after(c.mark(folder=folder, name="first")).output


@case(mode="fast")
def condition_on_a_parameter(folder: str, mode: str):
    with dsl.If(mode == "fast"):
        c.mark(folder=folder, name="fast")
    with dsl.If(mode != "fast"):
        c.mark(folder=folder, name="slow")


@case()
def conditions_on_outputs(folder: str):
    with dsl.If(c.divide(a=7.0, b=8.0).output >= 0.8):
        c.mark(folder=folder, name="accurate")
        with dsl.If(c.is_even(number=3).output == True):
            c.mark(folder=folder, name="even")


@case(number=4)
def one_of_three_branches(number: int) -> str:
    value = c.add(a=number).output
    with dsl.If(value < 3):
        low = c.echo(text="low")
    with dsl.Elif(value < 9):
        middle = c.echo(text="middle")
    with dsl.Else():
        high = c.echo(text="high")
    return c.echo(text=dsl.OneOf(low.output, middle.output, high.output)).output


@case(mode="b")
def one_of_two_artifacts(mode: str) -> str:
    with dsl.If(mode == "a"):
        first = c.write(text="first")
    with dsl.Else():
        second = c.write(text="second")
    return c.read(data=dsl.OneOf(first.output, second.output)).output


@case()
def loop_over_constants() -> int:
    with dsl.ParallelFor([1, 2, 3]) as item:
        each = c.add(a=item, b=10)
    return c.total(values=dsl.Collected(each.output)).output


@case(words=["c", "a", "b"])
def loop_keeps_its_order(words: list[str]) -> str:
    with dsl.ParallelFor(words) as word:
        each = c.echo(text=word)
    return c.join(texts=dsl.Collected(each.output)).output


@case(count=3)
def loop_over_an_output(count: int) -> list[int]:
    with dsl.ParallelFor(c.numbers(count=count).output) as item:
        each = c.add(a=item)
    return dsl.Collected(each.output)


@case()
def empty_loop() -> int:
    with dsl.ParallelFor(c.numbers(count=0).output) as item:
        each = c.add(a=item)
    return c.total(values=dsl.Collected(each.output)).output


@case()
def loop_over_fields() -> str:
    with dsl.ParallelFor(c.records().output) as record:
        each = c.echo(text=record.size)
    return c.join(texts=dsl.Collected(each.output)).output


@case()
def nested_loops() -> str:
    with dsl.ParallelFor([10, 20]) as tens, dsl.ParallelFor([1, 2]) as ones:
        each = c.add(a=tens, b=ones)
    return c.flatten(rows=dsl.Collected(each.output)).output


@case()
def collected_artifacts() -> str:
    with dsl.ParallelFor(["x", "y", "z"]) as text:
        each = c.write(text=text)
    return c.read_all(parts=dsl.Collected(each.output)).output


@case()
def many_collected_artifacts() -> str:
    with dsl.ParallelFor([f"part {number}" for number in range(18)], parallelism=4) as text:
        each = c.write(text=text)
    return c.read_all(parts=dsl.Collected(each.output)).output


@case()
def loop_one_at_a_time(folder: str) -> int:
    with dsl.ParallelFor([1, 2, 3], parallelism=1) as item:
        each = c.alone(folder=folder, item=item)
    return c.total(values=dsl.Collected(each.output)).output


@case()
def condition_in_a_loop(folder: str):
    with dsl.ParallelFor(["keep", "drop"]) as name:
        echoed = c.echo(text=name).output
        with dsl.If(echoed == "keep"):
            c.mark(folder=folder, name=name)


@case()
def failure_stops_its_followers(folder: str):
    c.mark(folder=folder, name="late").after(c.fail())


@case()
def handler_after_success(folder: str):
    with dsl.ExitHandler(c.mark_status(folder=folder)):
        c.mark(folder=folder, name="work")


@case()
def handler_after_failure(folder: str):
    with dsl.ExitHandler(c.mark_status(folder=folder)):
        c.fail()


@case()
def ignored_failure(folder: str):
    c.mark(folder=folder, name="anyway").after(c.fail()).ignore_upstream_failure()


@case()
def retries_suffice(folder: str) -> int:
    return c.succeed_at(folder=folder, attempt=2).set_retry(2).output


@case()
def retries_run_out(folder: str) -> int:
    return c.succeed_at(folder=folder, attempt=5).set_retry(1).output


@case()
def resources_and_variables() -> int:
    task = c.add(a=1).set_cpu_request("100m").set_memory_limit("1G").set_env_variable("MODE", "test")
    return task.set_caching_options(False).output
