//! What a run holds, and what follows its stop, its deadline and its TTL.

use muster_pipeline::samples::{Sample, SampleTask};
use serde_json::json;

use super::*;

fn step(name: &str) -> SampleTask {
    SampleTask::step(name, "1")
}

fn config(settings: &Value) -> Value {
    json!({"platform": {"platforms": {"kubernetes": {"pipelineConfig": settings}}}})
}

/// Three iterations in turn, each with an exit handler and a task with `ignore_upstream_failure`.
fn guarded_loop() -> Vec<SampleTask> {
    let guarded = vec![step("train"), step("tolerant").after("train").exit_handler()];
    let body = vec![
        SampleTask::group("exit-handler-1", guarded),
        step("notify").after("exit-handler-1").exit_handler(),
    ];
    vec![SampleTask::group("loop", body).repeated(3, 1)]
}

impl World {
    fn terminate(&mut self, name: &str, tasks: Vec<SampleTask>) {
        let mut manifest = Sample::new(tasks).run("default", name);
        manifest["spec"]["terminated"] = true.into();
        let mode = PutMode::Replace(Precondition::default());
        self.commit(Command::Put(Box::new(Put { mode, ..validated(manifest).unwrap() })));
    }

    fn ends(&self, run: &str) -> Vec<String> {
        self.records(run).iter().map(|(path, record)| format!("{path} {:?}", record.state)).collect()
    }

    fn used_trees(&self) -> usize {
        let trees = self.state().list(&Kind::new(kinds::TREE), None, None);
        trees.filter(|tree| self.state().is_tree_used(&tree.key)).count()
    }
}

#[test]
fn a_stop_runs_only_the_handlers_of_begun_groups_under_any_leader() {
    for requests in 0..12 {
        let mut world = World::new(false);
        world.start("run", guarded_loop(), &Value::Null);
        world.terminate("run", guarded_loop());
        for _ in 0..requests {
            world.pass(DurationMs::from_secs(10));
            if let Some(request) = world.requests.pop_front() {
                let input = world.serve(request);
                world.tell(input);
            }
        }
        world.requests.clear();
        world.driver = driver(world.state(), 1);
        assert_eq!(world.finish("run"), "it was terminated");
        assert_eq!(world.ends("run"), ["loop[0]/exit-handler-1/train Stopped", "loop[0]/notify Succeeded"]);
        assert_eq!(world.successes.values().sum::<u32>(), 1);
    }
}

#[test]
fn a_deadline_stops_a_run_on_time() {
    let mut world = World::new(false);
    world.start("run", guarded_loop(), &config(&json!({"activeDeadlineSeconds": 60})));
    world.pass(DurationMs::from_secs(59));
    world.settle();
    assert!(world.ends("run").is_empty());
    world.pass(DurationMs::from_secs(1));
    assert!(world.finish("run").starts_with("it passed its deadline"));
    assert_eq!(world.ends("run"), ["loop[0]/exit-handler-1/train Stopped", "loop[0]/notify Succeeded"]);
}

#[test]
fn a_late_leader_does_not_fail_a_run_that_was_on_time() {
    let mut world = World::new(false);
    world.start("run", vec![step("train")], &config(&json!({"activeDeadlineSeconds": 60})));
    world.running().iter().for_each(|job| world.end_pod(job));
    world.pass(DurationMs::HOUR);
    assert_eq!(world.finish("run"), "all steps have succeeded");
}

#[test]
fn deleting_its_job_ends_an_exit_handler() {
    let mut world = World::new(false);
    world.start("run", guarded_loop(), &Value::Null);
    world.terminate("run", guarded_loop());
    for _ in 0..10 {
        world.pass(DurationMs::from_secs(10));
        world.settle();
    }
    world.running().iter().for_each(|job| world.delete(&job.key));
    assert_eq!(world.finish("run"), "it was terminated");
    assert_eq!(world.ends("run"), ["loop[0]/exit-handler-1/train Stopped", "loop[0]/notify Failed"]);
}

#[test]
fn a_ttl_deletes_the_jobs_and_keeps_the_run() {
    let mut world = World::new(false);
    let options = config(&json!({"resourceTtlOnCompletion": 3_000, "resourceTtlOnFailure": 7_000}));
    world.start("good", vec![SampleTask::group("loop", vec![step("a")]).repeated(70, 0)], &options);
    world.finish("good");
    world.start("bad", vec![SampleTask::step("a", "fail")], &options);
    world.finish("bad");
    for jobs in [71, 1, 0] {
        world.settle();
        assert_eq!(world.jobs().count(), jobs);
        world.pass(DurationMs::HOUR);
    }
    assert_eq!(world.ends("bad"), ["a Failed"]);
}

#[test]
fn files_are_held_until_the_run_ends_or_is_deleted() {
    for is_deleted in [false, true] {
        let mut world = World::new(false);
        let writers = (0..70).map(|number| SampleTask::step(&format!("w{number}"), &format!("1={number}")));
        let tasks = vec![SampleTask::group("all", writers.collect()), step("last").after("all")];
        world.start("run", tasks, &Value::Null);
        for _ in 0..70 {
            world.running().iter().filter(|job| step_of(job) != "last").for_each(|job| world.end_pod(job));
            world.pass(DurationMs::from_secs(10));
            world.settle();
        }
        assert_eq!(world.used_trees(), 70);
        if is_deleted {
            world.delete(&Key::new(kinds::PIPELINE_RUN, "default", "run"));
        } else {
            world.finish("run");
        }
        assert_eq!(world.used_trees(), 0);
    }
}
