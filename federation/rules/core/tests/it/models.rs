//! Models: registration, aliases, the references of jobs, and deletion.

use std::sync::Arc;

use muster_model::*;

use crate::trees::{assert_refused, commit, open, output, pass};
use crate::world::*;

pub fn command(step: ModelStep) -> Command {
    Command::Model(Box::new(ModelCommand {
        model: Key::model("default", "iris"),
        principal: Principal::new("ada"),
        step,
    }))
}

pub fn register(tree: &Key, digest: ContentDigest, lineage: Option<Lineage>) -> Command {
    let content = ModelContent {
        digest,
        size_bytes: 1,
        allowed_regions: vec![],
        url: None,
        metrics: vec![],
        lineage,
        pipeline_run: muster_model::Added(None),
    };
    command(ModelStep::Register(Box::new(RegisterModel { tree: tree.name.clone(), content })))
}

fn register_folder(world: &mut World, byte: u8) {
    let digest = ContentDigest([byte; 32]);
    world.ok(open("default", "up", TreePurpose::Folder, 1));
    world.ok(commit("up", digest, 1));
    world.ok(register(&Key::tree("default", digest), digest, None));
}

fn promote(expected: Option<u32>, to: Option<u32>) -> Command {
    command(ModelStep::Move(MoveAlias { alias: "production".into(), expected, to, is_rollback: false }))
}

fn roll_back(from: u32, to: u32) -> Command {
    command(ModelStep::Move(MoveAlias {
        alias: "production".into(),
        expected: Some(from),
        to: Some(to),
        is_rollback: true,
    }))
}

/// A hub with three versions, of which the first is in production.
fn with_versions() -> World {
    let mut world = World::new();
    (1..=3).for_each(|byte| register_folder(&mut world, byte));
    world.ok(promote(None, Some(1)));
    world
}

fn reader(version: &str) -> Spec {
    let mut spec = JobSpec::clone(&job_spec(1, 1, false));
    spec.rules.models = vec![ModelUse { model: "iris".into(), version: version.into(), mount: None }];
    Spec::Job(Arc::new(spec))
}

fn with_training() -> World {
    let mut world = World::new();
    world.ok(create_job("train", 100, 1, 1));
    world.plan("train", "a");
    world
}

/// Stores outputs of the live attempt, and returns the command that registers them.
fn store_outputs(world: &mut World, byte: u8) -> Command {
    let digest = ContentDigest([byte; 32]);
    let Output { job, epoch, member, .. } = output(world);
    let purpose = TreePurpose::Output(output(world));
    let tree = purpose.key("default", digest);
    world.ok(open("default", "out", purpose, 1));
    world.ok(commit("out", digest, 1));
    register(
        &tree,
        digest,
        Some(Lineage {
            job,
            epoch,
            member,
            user: None,
            images: vec![],
            workdir: None,
            inputs: vec![],
            provenance: Added(None),
        }),
    )
}

#[test]
fn a_repeated_registration_adds_nothing_and_numbers_are_not_reused() {
    let mut world = with_versions();
    register_folder(&mut world, 3);
    world.ok(command(ModelStep::DeleteVersion(3)));
    register_folder(&mut world, 4);
    let versions = &world.state.model("default", "iris").unwrap().versions;
    assert_eq!(Vec::from_iter(versions.iter().map(|version| version.number)), [1, 2, 4]);
}

#[test]
fn a_version_keeps_its_files_after_the_outputs_expire() {
    let mut world = with_training();
    let registration = store_outputs(&mut world, 1);
    world.ended("train", AttemptOutcome::Succeeded);
    world.ok(registration);
    pass(&mut world, DurationMs::HOUR);
    assert_eq!(world.state.outputs_of(&job_key("train")).count(), 0);
    assert!(world.state.tree(&Key::tree("default", ContentDigest([1; 32]))).is_some());
    world.ok(command(ModelStep::Delete));
    pass(&mut world, DurationMs::HOUR);
    assert_eq!(world.state.stored_bytes(None), 0);
}

#[test]
fn a_fenced_attempt_registers_nothing() {
    let mut world = with_training();
    let registration = store_outputs(&mut world, 1);
    assert_refused(&mut world, registration.clone(), "has not ended");
    world.ended("train", AttemptOutcome::Fenced);
    assert_refused(&mut world, registration, "fenced");
}

#[test]
fn files_that_change_during_a_registration_are_refused() {
    let mut world = with_training();
    let registration = store_outputs(&mut world, 1);
    store_outputs(&mut world, 2);
    world.ended("train", AttemptOutcome::Succeeded);
    assert_refused(&mut world, registration, "have changed");
}

#[test]
fn the_dataset_of_a_version_cannot_be_changed_or_deleted() {
    let mut world = with_versions();
    let [first, second] = ["iris.v1", "iris.v2"].map(|name| Key::new(kinds::DATASET, "default", name));
    let other_files = Spec::Dataset(world.state.get(&second).unwrap().dataset().unwrap().spec.clone());
    assert_refused(
        &mut world,
        put(first, PutMode::Replace(Precondition::default()), other_files),
        "immutable",
    );
    assert_refused(&mut world, delete(second, Propagation::Background), "immutable");
}

#[test]
fn the_second_of_two_racing_promotions_is_refused() {
    let mut world = with_versions();
    world.ok(promote(Some(1), Some(2)));
    assert_refused(&mut world, promote(Some(1), Some(3)), "names version 2, not version 1");
    assert_refused(&mut world, promote(Some(2), Some(9)), "9 does not exist");
}

#[test]
fn rollbacks_go_further_back_and_skip_deleted_versions() {
    let mut world = with_versions();
    world.ok(promote(Some(1), Some(2)));
    world.ok(promote(Some(2), Some(3)));
    world.ok(command(ModelStep::DeleteVersion(2)));
    world.ok(roll_back(3, 1));
    assert_refused(&mut world, roll_back(1, 3), "had no version before");
}

#[test]
fn a_job_resolves_its_alias_once() {
    let mut world = with_versions();
    world.ok(create(job_key("score"), 100, reader("production")));
    world.ok(promote(Some(1), Some(2)));
    world.ok(put(job_key("score"), PutMode::Replace(Precondition::default()), reader("production")));
    assert_eq!(world.job("score").unwrap().spec.rules.models, [ModelUse::numbered("iris", 1)]);
    assert_refused(&mut world, create(job_key("typo"), 101, reader("prod")), "iris@prod does not exist");
    world.ok(create(Key::namespace("other"), 2, Spec::Namespace(NamespaceSpec::default())));
    assert_refused(&mut world, create(Key::job("other", "score"), 102, reader("1")), "no model iris");
}

#[test]
fn a_version_in_use_is_not_deleted() {
    let mut world = with_versions();
    world.ok(create(job_key("score"), 100, reader("2")));
    assert_refused(&mut world, command(ModelStep::DeleteVersion(1)), "alias production");
    assert_refused(&mut world, command(ModelStep::DeleteVersion(2)), "score");
    world.ok(promote(Some(1), None));
    assert_refused(&mut world, command(ModelStep::Delete), "score");
    world.ok(delete(job_key("score"), Propagation::Background));
    world.ok(command(ModelStep::Delete));
    assert_eq!(world.state.count(&Kind::new(kinds::DATASET)), 0);
}

#[cfg(debug_assertions)]
#[test]
fn mutants_of_models_are_caught() {
    mutants::assert_each_is_caught(&[
        ("fenced_attempts_register", a_fenced_attempt_registers_nothing as fn()),
        ("changed_files_are_registered", files_that_change_during_a_registration_are_refused),
        ("versions_are_mutable", the_dataset_of_a_version_cannot_be_changed_or_deleted),
        ("promotions_overwrite_each_other", the_second_of_two_racing_promotions_is_refused),
        ("updates_change_models", a_job_resolves_its_alias_once),
        ("aliased_versions_are_deleted", a_version_in_use_is_not_deleted),
        ("read_versions_are_deleted", a_version_in_use_is_not_deleted),
    ]);
}
