"""Compiles the pipelines of `e2e/shell/daily/pipeline_habits.sh`, which are written as people write them for Kubeflow."""

from components import component
from kfp import compiler, dsl
from kfp.dsl import Dataset, Input, Model, Output


@component
def save(model: Output[Model], model_card: Output[Dataset], rows: Output[Dataset]):
    import tempfile
    from pathlib import Path

    model.metadata["framework"] = "sklearn"
    Path(model.path + ".pkl").write_text("weights")
    # Later versions of the SDK write this file themselves.
    Path(model.path + ".kfp-preview.json").write_text("{}")
    Path(model_card.path + ".md").write_text("card")
    Path(rows.path).touch()
    rows.set_path(tempfile.mkdtemp(suffix="[1]"))
    Path(rows.path + ".index").write_text("index")
    Path(rows.path, "part").write_text("raw")


@component
def clean(rows: Input[Dataset], cleaned: Output[Dataset]):
    from pathlib import Path

    Path(rows.path, "part").write_text("clean")
    Path(rows.path, "cache").touch()
    cleaned.uri = rows.uri


@component
def check(model: Input[Model], rows: Input[Dataset], cleaned: Input[Dataset]):
    from pathlib import Path

    assert Path(model.path + ".pkl").read_text() == "weights"
    assert [file.read_text() for file in Path(rows.path).iterdir()] == ["raw"]
    assert Path(cleaned.path, "part").read_text() == "clean"


@dsl.pipeline
def paths() -> Model:
    saved = save().outputs
    check(model=saved["model"], rows=saved["rows"], cleaned=clean(rows=saved["rows"]).output)
    return saved["model"]


@dsl.container_component
def shell(script: str, out: Output[Dataset]):
    return dsl.ContainerSpec("busybox", ["sh", "-ec", script], [out.path])


@dsl.container_component
def evaluate(raw: Input[Dataset], base: Input[Model], rows: Input[Dataset]):
    return dsl.ContainerSpec("busybox", ["sh", "-ec", 'cat "$0"/* "$1"/* "$2"'], [raw.path, base.path, rows.path])


@dsl.pipeline
def weekly(script: str):
    raw, base = dsl.importer("dataset://raw", Dataset), dsl.importer("model://base", Model)
    split = shell(script='echo split >"$0"')
    trained = shell(script=script).after(raw, base, split)
    evaluate(raw=raw.output, base=base.output, rows=split.output).after(trained)


@dsl.pipeline
def flaky(script: str):
    shell(script=script).set_retry(2)


@component
def notify(status: dsl.PipelineTaskFinalStatus):
    print("told:", status.state, status.error_message)


def guarded():
    with dsl.ExitHandler(notify(), name="Tell the team"):
        shell(script="true").after(shell(script="sleep 600"))


if __name__ == "__main__":
    limits = dsl.PipelineConfig(active_deadline_seconds=5, ttl_seconds_after_failure=1)
    limited = dsl.pipeline(guarded, name="limited", pipeline_config=limits)
    for pipeline in (paths, weekly, flaky, dsl.pipeline(guarded), limited):
        compiler.Compiler().compile(pipeline, f"{pipeline.name}.yaml")
