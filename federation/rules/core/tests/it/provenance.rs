//! Code that stays with its results, and the digests of images.

use std::sync::Arc;

use muster_model::*;

use crate::models::{command, register};
use crate::trees::{assert_refused, commit, open, output, pass};
use crate::world::*;

const CODE: ContentDigest = ContentDigest([1; 32]);
const FILES: ContentDigest = ContentDigest([2; 32]);
const HALF_HOUR: DurationMs = DurationMs::from_secs(1800);

/// Runs a job for half an hour. Its folder and its files each have an hour of retention, so the folder's ends first.
fn after_job(level: u32, purpose_of: fn(Output) -> TreePurpose) -> (World, Output) {
    let mut world = World::new();
    world.ok(Command::RaiseFeatureLevel { level });
    world.ok(open("default", "code", TreePurpose::Folder, 1));
    world.ok(commit("code", CODE, 1));
    let mut spec = JobSpec::clone(&job_spec(1, 1, false));
    spec.rules.files = Some(Arc::new(JobFiles { workdir: Some(CODE), ..JobFiles::default() }));
    world.ok(create(job_key("train"), 100, Spec::Job(Arc::new(spec))));
    world.plan("train", "a");
    pass(&mut world, HALF_HOUR);
    let pod = output(&world);
    world.ok(open("default", "out", purpose_of(pod.clone()), 1));
    world.ok(commit("out", FILES, 1));
    world.ended("train", AttemptOutcome::Succeeded);
    (world, pod)
}

fn has_code(world: &World) -> bool {
    world.state.tree(&Key::tree("default", CODE)).is_some()
}

fn remove_code() -> Command {
    let removal = RemoveTree { tree: Key::tree("default", CODE), principal: Principal::new("ada") };
    Command::Tree(Box::new(TreeCommand::Remove(removal)))
}

#[test]
fn code_stays_as_long_as_its_outputs() {
    let (mut world, _) = after_job(level::PROVENANCE, TreePurpose::Output);
    world.ok(delete(job_key("train"), Propagation::Background));
    pass(&mut world, HALF_HOUR);
    assert!(has_code(&world));
    assert_refused(&mut world, remove_code(), "these files");
    pass(&mut world, DurationMs::HOUR);
    assert_eq!(world.state.stored_bytes(None), 0);
}

#[test]
fn code_stays_as_long_as_its_model() {
    let (mut world, pod) = after_job(level::PROVENANCE, TreePurpose::Output);
    let tree = pod.key("default");
    let Output { job, epoch, member, .. } = pod;
    let lineage = Lineage {
        job,
        epoch,
        member,
        user: None,
        images: vec![],
        workdir: Some(CODE),
        inputs: vec![],
        provenance: Added(None),
    };
    world.ok(register(&tree, FILES, Some(lineage)));
    pass(&mut world, DurationMs::HOUR);
    pass(&mut world, DurationMs::HOUR);
    assert!(world.state.tree(&tree).is_none());
    assert!(has_code(&world));
    world.ok(command(ModelStep::DeleteVersion(1)));
    pass(&mut world, DurationMs::HOUR);
    assert!(!has_code(&world));
}

#[test]
fn code_with_only_a_log_stays_but_can_give_way() {
    let log = |output| TreePurpose::Extra(ExtraFiles { output, part: ExtraPart::Log });
    let (mut world, _) = after_job(level::PROVENANCE, log);
    pass(&mut world, HALF_HOUR);
    assert!(has_code(&world));
    world.ok(remove_code());
}

#[test]
fn code_expires_as_before_until_all_replicas_are_upgraded() {
    let (mut world, pod) = after_job(level::PROVENANCE - 1, TreePurpose::Output);
    pass(&mut world, HALF_HOUR);
    assert!(!world.state.tree(&pod.key("default")).unwrap().source.is_set());
    assert!(!has_code(&world));
}

#[test]
fn only_the_member_of_an_attempt_reports_its_images() {
    let (mut world, pod) = after_job(level::PROVENANCE, TreePurpose::Output);
    for (member, bytes, want) in [("b", 0..1, 0), ("a", 0..1, 1), ("a", 0..2, 2), ("a", 0..99, 16)] {
        let images = bytes.map(|byte| ImageDigest {
            template: 0,
            container: "main".into(),
            digest: ContentDigest([byte; 32]),
        });
        let seen = images.map(|image| SeenImage { job: pod.job.clone(), epoch: pod.epoch, image }).collect();
        world.ok(Command::ReportImages(ReportImages { member: MemberName::new(member), seen }));
        assert_eq!(world.job("train").unwrap().images.len(), want);
    }
}

#[cfg(debug_assertions)]
#[test]
fn the_mutant_that_loses_code_is_caught() {
    let test: fn() = code_stays_as_long_as_its_outputs;
    mutants::assert_each_is_caught(&[("code_expires_before_its_results", test)]);
}
