//! One member has three datasets, and the other one has jobs that need them (S21). The first dataset goes through the
//! store. The second may not, because the store names no region, and is copied. The third may not reach the member.

use std::sync::Arc;

use muster_model::{
    Command, CommitUpload, ContentDigest, DataCopy, DataReport, DatasetSpec, DurationMs, HeldCopy, Key,
    OpenUpload, PartitionPolicy, PlacementChoice, PlacementSpec, PutMode, Relay, Requirement, Selector, Spec,
    ToHub, TransferOrder, TransferTask, TreeCommand, TreePurpose, Uid, kinds, level,
};

use super::stage_actions::{job, stubborn};
use crate::base::MEMBERS;
use crate::clients::{SITES, put};
use crate::world::{Memory, Sign, Stage, World};

/// The datasets, with their allowed regions. Both members are in Berlin.
const DATASETS: [(&str, &[&str]); 3] = [("free", &[]), ("bound", &["berlin"]), ("abroad", &["paris"])];
const SOURCE: usize = 0;
const TARGET: usize = 1;
const REPORT_EVERY_MS: u64 = 500;

pub(super) const STAGES: &[Stage] = &[
    Stage { name: "the agents are upgraded", within_ms: 20_000, step: upgrade },
    Stage { name: "datasets and jobs are submitted", within_ms: 60_000, step: submit },
    Stage { name: "the source is told to upload, and an agent restarts", within_ms: 30_000, step: restart },
    Stage { name: "two jobs have run, one of them through the store", within_ms: 90_000, step: carry },
];

pub(super) fn upgrade(world: &mut World, _memory: &mut Memory, _sign: &Sign) -> bool {
    if !world.stands() {
        return false;
    }
    for member in 0..MEMBERS {
        world.members[member].agent_level = level::FEATURE_LEVEL;
        world.stop_agent(member);
        world.restart_agent_in(member, 100);
    }
    true
}

fn submit(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    let is_upgraded = |member: usize| {
        let cluster = world.object(&Key::cluster(world.members[member].name.as_str()));
        cluster.and_then(|it| it.cluster()).is_some_and(|it| it.status.agent_level.0 >= level::FILES)
    };
    if !(0..MEMBERS).all(is_upgraded) {
        return false;
    }
    // Jobs wait for the larger size in the queue, and for the smaller one on their GPUs.
    let size_bytes = if memory.variant < 2 { 100 << 30 } else { 1 << 20 };
    world.pods_behave("story", stubborn(1_000));
    for (number, (name, regions)) in (1..).zip(DATASETS) {
        add_dataset(world, name, regions, ContentDigest([number; 32]), size_bytes);
        let options = PlacementSpec {
            datasets: vec![name.into()],
            cluster_selector: Selector(vec![Requirement::In("site".into(), vec![SITES[TARGET].into()])]),
            partition_policy: Some(PartitionPolicy::Keep),
            ..PlacementSpec::default()
        };
        let mut spec = job(PartitionPolicy::Keep, 30_000, 1);
        spec.placement = PlacementChoice::Inline(Arc::new(options));
        world.submit(&job_key(name), spec);
    }
    true
}

fn restart(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    if is_due(world, memory) {
        report(world);
    }
    if world.members[SOURCE].transfers.is_empty() {
        return false;
    }
    let member = memory.variant as usize % MEMBERS;
    world.stop_agent(member);
    world.members[member].transfers.clear();
    world.restart_agent_in(member, memory.random.between(100, 8_000));
    true
}

fn carry(world: &mut World, memory: &mut Memory, _sign: &Sign) -> bool {
    if is_due(world, memory) {
        for member in 0..MEMBERS {
            for order in world.members[member].transfers.clone() {
                serve(world, member, &order);
            }
        }
        report(world);
    }
    let is_over =
        world.counts.pods >= 2 && is_stored(world, ContentDigest([1; 32])) && world.founder_is_idle();
    if is_over {
        world.delete(&job_key("abroad"));
    }
    is_over
}

fn job_key(dataset: &str) -> Key {
    Key::job("default", &format!("story-{dataset}"))
}

/// Creates a Dataset, and puts its files on the source.
fn add_dataset(world: &mut World, name: &str, regions: &[&str], digest: ContentDigest, size_bytes: u64) {
    let spec = DatasetSpec {
        version: "v1".into(),
        size_bytes,
        replicas: Vec::new(),
        allowed_regions: regions.iter().map(|region| (*region).into()).collect(),
        partial: Vec::new(),
        digest: Some(digest),
    };
    let dataset = Key::new(kinds::DATASET, "default", name);
    let mode = PutMode::Create { uid: Uid(700 + u128::from(digest.0[0])) };
    world.ask_for(put(&dataset, mode, Spec::Dataset(Arc::new(spec)), None));
    let copy =
        DataCopy { version: "v1".into(), digest, size_bytes, missing_bytes: 0, folder: "/data".into() };
    world.members[SOURCE].copies.push(HeldCopy { dataset, copy });
}

fn is_due(world: &World, memory: &mut Memory) -> bool {
    let is_due = world.now >= memory.at;
    if is_due {
        memory.at = world.now + REPORT_EVERY_MS;
    }
    is_due
}

fn is_stored(world: &World, digest: ContentDigest) -> bool {
    world.object(&Key::tree("default", digest)).is_some()
}

/// Each connected member reports its copies.
fn report(world: &mut World) {
    for member in 0..MEMBERS {
        let here = &world.members[member];
        let Some(stream) = here.stream else { continue };
        let report = DataReport { copies: here.copies.clone(), transfers: Vec::new() };
        world.send_up(stream, ToHub::Data(report));
    }
}

/// Does a member's part of a transfer, if it can be done now.
fn serve(world: &mut World, member: usize, order: &TransferOrder) {
    let digest = order.data.digest;
    let is_stored = is_stored(world, digest);
    match order.task(&world.members[member].name) {
        TransferTask::Upload if !is_stored && world.founder_is_idle() => upload(world, order),
        TransferTask::Download if is_stored => receive(world, member, digest),
        TransferTask::Copy => receive(world, member, digest),
        TransferTask::Upload | TransferTask::Download => {}
    }
}

fn receive(world: &mut World, member: usize, digest: ContentDigest) {
    let copy_at = |member: usize| world.members[member].copies.iter().find(|held| held.copy.digest == digest);
    let missing = copy_at(SOURCE).filter(|_| copy_at(member).is_none()).cloned();
    world.members[member].copies.extend(missing);
}

/// Proposes what the hub's API would for the source's upload.
fn upload(world: &mut World, order: &TransferOrder) {
    let upload = Key::upload("default", &order.data.dataset);
    let open = OpenUpload {
        upload: upload.clone(),
        purpose: TreePurpose::Relay(Relay { digest: order.data.digest, member: order.source.clone() }),
        bytes: 1 << 20,
        places: Vec::new(),
        keep: DurationMs::HOUR,
        quota_bytes: 1 << 30,
        cap_bytes: 1 << 30,
    };
    let commit = CommitUpload { upload, root: ContentDigest([9; 32]), bytes: 1 << 20 };
    for command in [TreeCommand::Open(open), TreeCommand::Commit(commit)] {
        world.ask_for(Command::Tree(Box::new(command)));
    }
}
