//! Bad pipelines, and the commands of good ones. The simulator and `e2e/kube/kfp` run whole pipelines.

use expect_test::expect;
use muster_model::TimeMs;
use serde_json::{Value, json};

use crate::samples::{Sample, SampleTask};
use crate::{Command, Next, Run};

fn step(name: &str) -> SampleTask {
    SampleTask::step(name, "true")
}

fn run(tasks: Vec<SampleTask>) -> Value {
    Sample::new(tasks).run("default", "run")
}

/// Returns a run whose only step gets the pipeline's parameter `value` as its argument.
fn with_parameter(kind: &str, value: Value) -> Value {
    let mut run = run(vec![step("print").with("args", json!(["{{$.inputs.parameters['value']}}"]))]);
    let declared = json!({"parameters": {"value": {"parameterType": kind}}});
    let pipeline = &mut run["spec"]["pipeline"];
    pipeline["components"]["print"]["inputDefinitions"] = declared.clone();
    pipeline["root"]["inputDefinitions"] = declared;
    pipeline["root"]["dag"]["tasks"]["print"]["inputs"] =
        json!({"parameters": {"value": {"componentInputParameter": "value"}}});
    run["spec"]["parameters"]["value"] = value;
    run
}

fn changed(mut run: Value, field: &str, value: Value) -> Value {
    run["spec"][field] = value;
    run
}

fn first_command(manifest: &Value) -> Command {
    let Some(Next::Run(_, step)) = Run::read(manifest, TimeMs(0)).unwrap().walk().advance() else {
        panic!("no step is due")
    };
    Command::of(&step).unwrap()
}

#[test]
fn refusals_name_the_field_and_the_next_step() {
    let one = || run(vec![step("train")]);
    let first_version = json!({"apiVersion": "argoproj.io/v1alpha1", "metadata": {"annotations": {"pipelines.kubeflow.org/kfp_sdk_version": "1.8.22"}}});
    let settings = json!({"platforms": {"kubernetes": {"deploymentSpec": {"executors": {"train": {"nodeAffinity": []}}}}}});
    let inner = SampleTask::group("inner", vec![step("item")]).repeated(1_000, 0);
    let mut without_list = run(vec![SampleTask::group("loop", vec![step("item")]).repeated(1, 0)]);
    without_list["spec"]["pipeline"]["root"]["dag"]["tasks"]["loop"]["parameterIterator"]["items"] =
        json!({"inputParameter": "lost"});
    let runs = [
        without_list,
        run(vec![step("a").after("b"), step("b").after("a")]),
        run(vec![step("a").with_number_of("absent")]),
        run(vec![SampleTask::group("outer", vec![inner]).repeated(1_000, 0)]),
        run(vec![step("a"), step("b").only_if("a", "> >")]),
        with_parameter("NUMBER_INTEGER", Value::Null),
        with_parameter("NUMBER_INTEGER", json!("1.5")),
        with_parameter("STRING", json!(110)),
        with_parameter("LIST", json!("a,b")),
        changed(with_parameter("STRING", json!("a")), "parameters", json!({"valeu": "a"})),
        changed(one(), "pipeline", first_version),
        changed(one(), "pipeline", json!({"apiVersion": "argoproj.io/v1alpha1", "kind": "Workflow"})),
        changed(one(), "pipeline", json!({"name": "a component of version 1"})),
        changed(one(), "platform", settings),
        changed(one(), "steps", json!({"trian": {}})),
        changed(one(), "models", json!([{"name": "iris", "step": "train", "artifact": "weights"}])),
    ];
    let refusals = runs.iter().map(|run| format!("{}\n", Run::read(run, TimeMs(0)).unwrap_err()));
    expect![[r#"
        spec.pipeline: loop: its loop gets no list; give that parameter a value, or loop over the output of a step in the same group
        spec.pipeline.root.dag.tasks: there is a cycle among the tasks a, b; remove one of their dependencies
        spec.pipeline.root.dag.tasks.a.inputs.parameters.absent.taskOutputParameter.producerTask: "absent" is no earlier task of the same graph
        spec.pipeline: its loops have 1000000 steps, and a run has at most 50000; let each take several items
        spec.pipeline.root.dag.tasks.b.triggerPolicy.condition: line 1, column 42: Syntax error: mismatched input '>' expecting {'[', '{', '(', '.', '-', '!', 'true', 'false', 'null', NUM_FLOAT, NUM_INT, NUM_UINT, STRING, BYTES, IDENTIFIER}
        spec.parameters.value: has no default; give an integer, as with --param value=VALUE
        spec.parameters.value: must be an integer, but is "1.5"
        spec.parameters.value: must be a text, but is 110
        spec.parameters.value: must be a list in JSON, but is "a,b"
        spec.parameters.valeu: the pipeline has no such parameter; it has only value
        spec.pipeline: this is a pipeline of kfp 1; port it, and compile the pipeline with kfp 2: kfp.compiler.Compiler().compile(pipeline, 'pipeline.yaml')
        spec.pipeline: this is an Argo Workflow; write its steps as a pipeline of kfp 2, or chain Jobs with `muster run --after`
        spec.pipeline: this is no compiled pipeline; compile the pipeline with kfp 2: kfp.compiler.Compiler().compile(pipeline, 'pipeline.yaml')
        spec.platform.platforms.kubernetes.deploymentSpec.executors.train.nodeAffinity: nodeAffinity is not supported; use kubernetes.add_node_selector
        spec.steps.trian: the pipeline has no step trian; it has train
        spec.models[0].artifact: must name one artifact of the step train, which has [files]
    "#]].assert_eq(&String::from_iter(refusals));
}

#[test]
fn texts_become_values_of_the_declared_type() {
    for (kind, given, want) in [
        ("NUMBER_INTEGER", "9007199254740993", "9007199254740993"),
        ("NUMBER_INTEGER", "3.0", "3"),
        ("NUMBER_DOUBLE", "3", "3.0"),
        ("BOOLEAN", "True", "true"),
        ("LIST", "[1, \"a\"]", "[1,\"a\"]"),
        ("STRING", "1.10", "1.10"),
        // Neither Kubernetes nor the hub expands anything in a value.
        ("STRING", "$(HOME) {{$.pipeline_job_name}}", "$$(HOME) {{$$.pipeline_job_name}}"),
    ] {
        assert_eq!(first_command(&with_parameter(kind, json!(given))).container()["args"], json!([want]));
    }
}

#[test]
fn a_large_value_goes_into_a_script_and_a_huge_one_is_refused() {
    let of_size =
        |bytes: usize| first_command(&with_parameter("STRING", json!(format!("it's{}", "x".repeat(bytes)))));
    assert_eq!(of_size(100).script(), None);
    assert!(of_size(50_000).script().unwrap().starts_with("exec 'sh' '-c' 'true' 'it'\\''sxxx"));
    assert!(matches!(of_size(200_000).check(), Err(crate::StepError::ArgumentTooLong { .. })));
}

#[cfg(debug_assertions)]
#[test]
fn a_mutant_that_logs_large_values_is_caught() {
    muster_model::mutants::assert_each_is_caught(&[(
        "large_values_are_logged",
        a_large_value_goes_into_a_script_and_a_huge_one_is_refused,
    )]);
}

#[test]
fn placeholders_cannot_multiply_a_value_without_limit() {
    let repeated = |name: &str, times: usize| format!("{{{{$.inputs.parameters['{name}']}}}}").repeat(times);
    let with = |pointer: &str, field: &str, value: Value| {
        let mut run = with_parameter("STRING", json!("x".repeat(100_000)));
        run["spec"]["pipeline"].pointer_mut(&format!("/{pointer}")).unwrap()[field] = value;
        run
    };
    let container = "deploymentSpec/executors/print/container";
    let command = first_command(&with(container, "args", json!(vec![repeated("value", 1); 100])));
    assert!(matches!(command.check(), Err(crate::StepError::TooMuchText { mib: 8 })));

    let constant = |text: String| json!({"runtimeValue": {"constant": text}});
    let chain = json!({
        "value": {"componentInputParameter": "value"},
        "x": constant(repeated("value", 30)),
        "y": constant(repeated("x", 30)),
    });
    let in_constants = with("root/dag/tasks/print/inputs", "parameters", chain);
    for run in [in_constants, with(container, "image", json!(repeated("value", 700)))] {
        let Err(refusal) = Run::read(&run, TimeMs(0)) else { panic!("the run is accepted") };
        assert!(refusal.reason.contains("more than 64 MiB"), "{}", refusal.reason);
    }
}

#[cfg(debug_assertions)]
#[test]
fn a_mutant_without_a_limit_for_placeholders_is_caught() {
    muster_model::mutants::assert_each_is_caught(&[(
        "placeholders_grow_freely",
        placeholders_cannot_multiply_a_value_without_limit,
    )]);
}
