//! Which steps are skipped, how long their files stay, and what stops a run.

use muster_pipeline::samples::{Sample, SampleTask};
use serde_json::json;

use super::*;

const EXACT: &str = "trainer@sha256:0000000000000000000000000000000000000000000000000000000000000000";
const DAY: DurationMs = RETENTION;

fn step(name: &str, program: &str) -> SampleTask {
    SampleTask::step(name, program).with("image", json!(EXACT))
}

/// `train` reads the file of `prepare`.
fn chain(prepare: &str, train: &str) -> Vec<SampleTask> {
    vec![step("prepare", prepare), step("train", train).with_files_of("prepare")]
}

impl World {
    /// Creates a run with these further fields of its spec.
    pub(super) fn start(&mut self, name: &str, tasks: Vec<SampleTask>, options: &Value) {
        let mut run = Sample::new(tasks).run("default", name);
        options
            .as_object()
            .into_iter()
            .flatten()
            .for_each(|(field, value)| run["spec"][field] = value.clone());
        self.create(run);
        self.settle();
    }

    /// Runs a pipeline, and returns the states of its steps by their names.
    fn states(&mut self, tasks: Vec<SampleTask>, options: &Value) -> String {
        let name = format!("run-{}", self.state().count(&Kind::new(kinds::PIPELINE_RUN)));
        self.start(&name, tasks, options);
        self.finish(&name);
        Vec::from_iter(self.records(&name).values().map(|record| format!("{:?}", record.state))).join(" ")
    }
}

#[test]
fn equal_steps_are_skipped() {
    let mut world = World::new(true);
    assert_eq!(world.states(chain("1", "2"), &Value::Null), "Succeeded Succeeded");
    assert_eq!(world.states(chain("1", "2"), &Value::Null), "Cached Cached");
    assert_eq!(world.states(chain("1", "3"), &Value::Null), "Cached Succeeded");
    assert_eq!(world.states(chain("1=1", "2"), &Value::Null), "Succeeded Succeeded", "the file differs");
    assert_eq!(world.states(chain("1", "2"), &json!({"cache": "Never"})), "Succeeded Succeeded");
}

#[test]
fn a_step_without_caching_always_runs() {
    let mut world = World::new(true);
    for _ in 0..2 {
        assert_eq!(world.states(vec![step("fetch", "1").without_cache()], &Value::Null), "Succeeded");
    }
}

#[test]
fn a_step_with_a_volume_always_runs() {
    let mut world = World::new(true);
    let claim = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
    let metadata = json!({"namespace": "default", "name": "data"});
    world.create(
        json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": claim}),
    );
    let executors = json!({"fill": {"pvcMount": [{"constant": "data", "mountPath": "/data"}]}});
    let options =
        json!({"platform": {"platforms": {"kubernetes": {"deploymentSpec": {"executors": executors}}}}});
    for _ in 0..2 {
        assert_eq!(world.states(vec![step("fill", "1")], &options), "Succeeded");
    }
}

#[test]
fn a_tag_is_cached_only_on_request() {
    let mut world = World::new(true);
    let tagged = || vec![SampleTask::step("train", "1")];
    for (cache, want) in [
        ("Digest", "Succeeded"),
        ("Digest", "Succeeded"),
        ("Tag", "Succeeded"),
        ("Tag", "Cached"),
        ("Digest", "Succeeded"),
    ] {
        assert_eq!(world.states(tagged(), &json!({"cache": cache})), want);
    }
}

#[test]
fn a_member_that_ignores_images_fills_no_cache() {
    let mut world = World::new(false);
    for _ in 0..2 {
        assert_eq!(world.states(chain("1", "2"), &Value::Null), "Succeeded Succeeded");
    }
}

#[test]
fn a_step_whose_files_have_expired_runs_again() {
    let mut world = World::new(true);
    world.states(chain("1", "2"), &Value::Null);
    (0..3).for_each(|_| world.pass(DAY));
    assert_eq!(world.states(chain("1", "3"), &Value::Null), "Succeeded Succeeded");
}

#[test]
fn a_retry_runs_only_the_failed_and_changed_steps() {
    let mut world = World::new(false);
    let tasks = |train: &str| {
        chain("1", train).into_iter().chain([step("upload", "4").after("train").exit_handler()]).collect()
    };
    assert_eq!(world.states(tasks("fail"), &Value::Null), "Succeeded Failed Succeeded");
    assert_eq!(world.states(tasks("2"), &json!({"retryOf": "run-0"})), "Cached Succeeded Succeeded");
    assert_eq!(world.states(chain("5", "2"), &json!({"retryOf": "run-1"})), "Succeeded Succeeded");
}

#[test]
fn files_outlast_their_retention_while_the_run_needs_them() {
    let mut world = World::new(true);
    let tasks = vec![
        step("early", "1"),
        step("long", "2").after("early"),
        step("late", "3").after("long").with_files_of("early"),
    ];
    world.start("slow", tasks, &Value::Null);
    world.running().iter().for_each(|job| world.end_pod(job));
    for _ in 0..72 {
        world.settle();
        world.pass(DurationMs::HOUR);
    }
    assert_eq!(world.finish("slow"), "all steps have succeeded");
}

#[test]
fn a_step_that_writes_nothing_fails() {
    let mut world = World::new(true);
    world.start("quiet", vec![step("prepare", "silent")], &Value::Null);
    assert_eq!(
        world.finish("quiet"),
        "step prepare has failed: it did not write its output number; return it, or write it to its path"
    );
}

#[test]
fn policies_judge_an_image_that_a_step_has_chosen() {
    let mut world = World::new(true);
    let rule = json!({"apiGroups": ["batch"], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["jobs"]});
    let check = json!({"expression": "object.spec.template.spec.containers[0].image != 'image-7'", "message": "it is banned"});
    let policy = json!({"matchConstraints": {"resourceRules": [rule]}, "validations": [check]});
    world.create(crate::queues::object("ValidatingAdmissionPolicy", "images", &policy));
    world.create(crate::queues::object(
        "ValidatingAdmissionPolicyBinding",
        "images",
        &json!({"policyName": "images", "validationActions": ["Deny"]}),
    ));
    for (number, want) in [("6", "all steps have succeeded"), ("7", "it is banned")] {
        let chosen = step("train", "1")
            .with_number_of("choose")
            .with("image", json!("image-{{$.inputs.parameters['choose']}}"));
        let name = format!("run-{number}");
        world.start(&name, vec![step("choose", number), chosen], &Value::Null);
        let message = world.finish(&name);
        assert!(message.contains(want), "{message}");
    }
}

#[test]
fn a_model_is_registered_once_with_its_run() {
    let mut world = World::new(true);
    let models = json!({"models": [{"name": "digits", "step": "train"}]});
    world.states(chain("1", "fail"), &models);
    assert!(world.state().model("default", "digits").is_none());
    world.states(chain("1", "2"), &models);
    world.driver = driver(world.state(), 1);
    world.settle();
    let versions = &world.state().model("default", "digits").unwrap().versions;
    assert_eq!(Vec::from_iter(versions.iter().map(|it| it.content.pipeline_run.as_deref())), [Some("run-1")]);
    assert!(versions[0].content.lineage.as_ref().unwrap().job.name.starts_with("run-1-train-"));
}

#[test]
fn a_schedule_starts_no_run_beside_another() {
    let mut world = World::new(true);
    let template = json!({"spec": Sample::new(chain("1", "2")).run("default", "")["spec"]});
    let spec = json!({"schedule": "@hourly", "successfulRunsHistoryLimit": 1, "runTemplate": template});
    world.create(crate::queues::object("PipelineSchedule", "hourly", &spec));
    let runs = |world: &World| {
        Vec::from_iter(
            world
                .state()
                .in_namespace(kinds::PIPELINE_RUN, "default")
                .iter()
                .map(|run| run.key.name.to_string()),
        )
    };
    for _ in 0..3 {
        world.pass(DurationMs::HOUR);
        world.settle();
    }
    let [first] = &runs(&world)[..] else { panic!("{:?}", runs(&world)) };
    world.running().iter().for_each(|job| world.end_pod(job));
    world.settle();
    world.running().iter().for_each(|job| world.end_pod(job));
    world.settle();
    // The missed start is made up for, all of its steps are cached, and only the newest run is kept.
    let [second] = &runs(&world)[..] else { panic!("{:?}", runs(&world)) };
    assert_ne!(first, second);
    assert_eq!(world.finish(second), "all steps have succeeded");
}

#[cfg(debug_assertions)]
#[test]
fn mutants_are_caught() {
    mutants::assert_each_is_caught(&[
        ("caches_ignore_artifacts", equal_steps_are_skipped as fn()),
        ("disabled_caches_are_used", a_step_without_caching_always_runs),
        ("tags_are_cached", a_tag_is_cached_only_on_request),
        ("ignored_images_are_cached", a_member_that_ignores_images_fills_no_cache),
        ("expired_results_are_reused", a_step_whose_files_have_expired_runs_again),
        ("results_expire_during_runs", files_outlast_their_retention_while_the_run_needs_them),
        ("missing_outputs_pass", a_step_that_writes_nothing_fails),
        ("late_settings_escape_policies", policies_judge_an_image_that_a_step_has_chosen),
    ]);
}
