//! Transfers through the store, and prefetches: who gets orders, who may fail them, and who pays.

use std::sync::Arc;

use muster_core::check_invariants;
use muster_model::*;

use crate::world::*;

const DIGEST: ContentDigest = ContentDigest([1; 32]);
const SIZE: u64 = 10 << 20;

fn corpus() -> Key {
    Key::new(kinds::DATASET, "default", "corpus")
}

fn dataset(regions: &[&str]) -> Spec {
    Spec::Dataset(Arc::new(DatasetSpec {
        version: "1".into(),
        size_bytes: SIZE,
        replicas: Vec::new(),
        allowed_regions: regions.iter().map(|region| (*region).into()).collect(),
        partial: Vec::new(),
        digest: Some(DIGEST),
    }))
}

fn report(member: &str) -> ReportData {
    ReportData { member: MemberName::new(member), copies: vec![], gone: vec![], transfers: vec![] }
}

fn holds(member: &str) -> Command {
    let copy = DataCopy {
        version: "1".into(),
        digest: DIGEST,
        size_bytes: SIZE,
        missing_bytes: 0,
        folder: "/data".into(),
    };
    Command::ReportData(Box::new(ReportData {
        copies: vec![HeldCopy { dataset: corpus(), copy }],
        ..report(member)
    }))
}

/// A member's report that the transfer to `b` has failed after half of its bytes.
fn gives_up(world: &World, member: &str) -> Command {
    let transfer = Key::transfer("default", "corpus", "b");
    let uid = world.state.get(&transfer).unwrap().meta.uid;
    let progress = TransferProgress { missing_bytes: SIZE / 2, fetched_bytes: SIZE / 2, refetched_chunks: 0 };
    let news = TransferNews { transfer, uid, progress, failed: Some("it broke".into()) };
    Command::ReportData(Box::new(ReportData { transfers: vec![news], ..report(member) }))
}

/// Starts a relay from `a`. It costs 100, of which the upload costs 40.
fn prefetch(target: &str) -> Command {
    let data = DataUse { dataset: "corpus".into(), version: "1".into(), digest: DIGEST };
    let fetch = DataFetch {
        source: MemberName::new("a"),
        bytes: SIZE,
        egress: MicroUsd(100),
        upload: Some(MicroUsd(40)),
    };
    let prefetch =
        Prefetch { payer: corpus(), target: MemberName::new(target), need: DataNeed::new(data, Some(fetch)) };
    Command::CommitPlan(Plan { prefetches: vec![prefetch], ..Plan::default() })
}

fn upload(world: &mut World) {
    let upload = Key::upload("default", "relay");
    let open = OpenUpload {
        upload: upload.clone(),
        purpose: TreePurpose::Relay(Relay { digest: DIGEST, member: MemberName::new("a") }),
        bytes: SIZE,
        places: Vec::new(),
        keep: DurationMs::HOUR,
        quota_bytes: SIZE,
        cap_bytes: SIZE,
    };
    world.ok(Command::Tree(Box::new(TreeCommand::Open(open))));
    let commit = CommitUpload { upload, root: ContentDigest([2; 32]), bytes: SIZE };
    world.ok(Command::Tree(Box::new(TreeCommand::Commit(commit))));
}

/// Three members and a budget, and an open relay from `a` to `b`.
fn relaying() -> World {
    let mut world = World::new();
    world.ok(Command::RaiseFeatureLevel { level: level::FILES });
    for command in joining("c", 30) {
        world.ok(command);
    }
    let budget = BudgetSpec::new(MicroUsd(1_000), 80);
    world.ok(create(Key::new(kinds::BUDGET, "default", "team"), 400, Spec::Budget(budget)));
    world.ok(create(corpus(), 500, dataset(&[])));
    world.ok(holds("a"));
    world.ok(prefetch("b"));
    world
}

fn transfer<'a>(world: &'a World, target: &str) -> &'a Transfer {
    world.state.get(&Key::transfer("default", "corpus", target)).unwrap().transfer().unwrap()
}

fn tasks(world: &World, member: &str) -> Vec<TransferTask> {
    let member = MemberName::new(member);
    world.state.transfer_orders(&member).iter().map(|order| order.task(&member)).collect()
}

/// Applies a command, and returns the amounts that it books.
fn booked(world: &mut World, command: Command) -> Vec<i64> {
    let mut amounts = Vec::new();
    for event in world.apply(command).events {
        if let Event::Booked(booking) = event {
            amounts.extend(booking.run.cost.iter().map(|line| line.amount.0));
        }
    }
    amounts
}

#[test]
fn the_source_has_an_order_until_the_store_has_the_dataset() {
    let mut world = relaying();
    assert_eq!([tasks(&world, "a"), tasks(&world, "b")], [[TransferTask::Upload], [TransferTask::Download]]);
    upload(&mut world);
    assert_eq!(tasks(&world, "a"), []);
    world.ok(gives_up(&world, "a"));
    assert!(transfer(&world, "b").is_open(), "the source has no part in it any more");
}

#[test]
fn two_targets_share_one_upload() {
    let mut world = relaying();
    world.ok(prefetch("c"));
    assert_eq!((transfer(&world, "b").egress.0, transfer(&world, "c").egress.0), (100, 60));
    assert_eq!(tasks(&world, "a"), [TransferTask::Upload]);
}

#[test]
fn a_relay_fails_when_its_upload_cannot_come() {
    let lost = Command::ReportData(Box::new(ReportData { gone: vec![corpus()], ..report("a") }));
    for command in [gives_up(&relaying(), "a"), lost] {
        let mut world = relaying();
        world.ok(gives_up(&world, "c"));
        assert!(transfer(&world, "b").is_open(), "a third member cannot fail it");
        assert_eq!(booked(&mut world, command), [0; 0]);
        assert!(!transfer(&world, "b").is_open());
        assert_eq!(check_invariants(&world.state), []);
    }
}

#[test]
fn a_download_fails_when_new_regions_exclude_the_store() {
    let mut world = relaying();
    upload(&mut world);
    world.ok(create(Key::new(kinds::DATASET, "default", "twin"), 501, dataset(&["berlin"])));
    assert_eq!(world.state.stored_bytes(None), 0);
    assert!(!transfer(&world, "b").is_open());
}

#[test]
fn a_prefetch_is_booked_once_for_the_bytes_that_arrived() {
    let mut world = relaying();
    world.ok(prefetch("b"));
    let budget = world.state.get(&Key::new(kinds::BUDGET, "default", "team")).unwrap().budget().unwrap();
    assert_eq!(budget.spent, MicroUsd(100));
    assert_eq!(booked(&mut world, holds("b")), [100]);
    assert_eq!(booked(&mut world, holds("b")), [0; 0]);
    let mut world = relaying();
    let failure = gives_up(&world, "b");
    assert_eq!(booked(&mut world, failure), [50]);
}

#[test]
fn a_download_that_fails_at_its_start_still_lacks_all_bytes() {
    let mut world = relaying();
    let Command::ReportData(mut report) = gives_up(&world, "b") else { panic!("no report") };
    report.transfers[0].progress = TransferProgress::default();
    world.ok(Command::ReportData(report));
    assert!(!transfer(&world, "b").is_open());
    assert_eq!(transfer(&world, "b").progress.missing_bytes, SIZE);
}

#[test]
fn a_finished_upload_is_booked_even_if_the_download_fails() {
    let mut world = relaying();
    upload(&mut world);
    let failure = gives_up(&world, "b");
    assert_eq!(booked(&mut world, failure), [40 + 60 / 2]);
}

#[test]
fn the_target_is_told_to_keep_the_other_datasets_of_a_queued_job() {
    let mut world = relaying();
    world.ok(create(Key::new(kinds::DATASET, "default", "labels"), 501, dataset(&[])));
    let options =
        PlacementSpec { datasets: vec!["corpus".into(), "labels".into()], ..PlacementSpec::default() };
    let placement = PlacementChoice::Inline(Arc::new(options));
    let spec = JobSpec { placement, ..JobSpec::clone(&job_spec(1, 1, false)) };
    world.ok(create(job_key("j"), 502, Spec::Job(Arc::new(spec))));
    let Command::CommitPlan(mut plan) = prefetch("c") else { panic!("no plan") };
    plan.prefetches[0].payer = job_key("j");
    world.ok(Command::CommitPlan(plan));

    let kept = |member: &str| world.state.transfer_orders(&MemberName::new(member)).remove(0).keep;
    assert_eq!(kept("c"), [DataUse { dataset: "labels".into(), version: "1".into(), digest: DIGEST }]);
    assert_eq!(kept("b"), [], "a user's prefetch has no job");
}

#[cfg(debug_assertions)]
#[test]
fn mutants_of_relays_are_caught() {
    mutants::assert_each_is_caught(&[
        ("upload_paid_twice", two_targets_share_one_upload as fn()),
        ("prefetches_are_free", a_prefetch_is_booked_once_for_the_bytes_that_arrived),
        ("finished_uploads_are_refunded", a_finished_upload_is_booked_even_if_the_download_fails),
        ("datasets_displace_each_other", the_target_is_told_to_keep_the_other_datasets_of_a_queued_job),
    ]);
}
