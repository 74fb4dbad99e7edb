//! Routes through the store, and jobs that stay queued during long transfers.

use std::collections::BTreeMap;
use std::sync::Arc;

use muster_model::*;
use muster_placement::{plan, plan_prefetch, pool_demand};

use crate::fixture::{NOW, World, place, world};

const DIGEST: ContentDigest = ContentDigest([1; 32]);
const SIZE: u64 = 30 << 30;
const FLEET: &str = "
    price aws/us-east-1 A100 4.10
    egress onprem/berlin aws/us-east-1 0.05 1000
    egress onprem/berlin aws/eu-west-1 0.01 1000
    egress aws/eu-west-1 aws/us-east-1 0.02 1000
    member aws-a onDemand aws/us-east-1 1*8xA100 disk=a
    member berlin onPrem onprem/berlin 1*cpu8 disk=b
    dataset corpus 30 carried
    job j 1x8 data=corpus";

fn corpus() -> Key {
    Key::new(kinds::DATASET, "default", "corpus")
}

fn hold(world: &mut World, members: &[&str]) {
    let mut dataset = Dataset::new(&world.objects[&corpus()].dataset().unwrap().spec);
    let copy = DataCopy {
        version: "1".into(),
        digest: DIGEST,
        size_bytes: SIZE,
        missing_bytes: 0,
        folder: "/data".into(),
    };
    dataset.copies.extend(members.iter().map(|member| (MemberName::new(*member), copy.clone())));
    world.put(corpus(), Status::Dataset(Arc::new(dataset)), false);
}

/// The fleet with further lines and a store in Ireland. Only `berlin` has the dataset.
fn fleet(lines: &str) -> World {
    let mut world = world(&format!("{FLEET}\n{lines}"));
    world.view.open_store(&[place("aws/eu-west-1")]);
    hold(&mut world, &["berlin"]);
    world
}

fn store(world: &mut World, namespace: &str, purpose: TreePurpose) {
    let places = vec![place("aws/eu-west-1")];
    let tree = Tree {
        purpose,
        root: Some(DIGEST),
        bytes: SIZE,
        places,
        keep: DurationMs::HOUR,
        expires: NOW,
        source: muster_model::Added::default(),
    };
    world.put(Key::tree(namespace, DIGEST), Status::Tree(Arc::new(tree)), false);
}

/// Opens the transfer of a prefetch, like the state machine.
fn open(world: &mut World, prefetch: &Prefetch) {
    let fetch = prefetch.need.fetch.clone().unwrap();
    let transfer = Transfer {
        data: prefetch.need.data.clone(),
        source: fetch.source,
        target: prefetch.target.clone(),
        folder: "".into(),
        bytes: fetch.bytes,
        egress: fetch.egress,
        upload: fetch.upload.unwrap_or_default(),
        job: prefetch.payer.clone(),
        epoch: Transfer::NO_ATTEMPT,
        started: NOW,
        progress: TransferProgress { missing_bytes: fetch.bytes, ..TransferProgress::default() },
        phase: TransferPhase::Open,
    };
    let key = Key::transfer("default", "corpus", prefetch.target.as_str());
    world.put(key, Status::Transfer(Arc::new(transfer)), false);
}

/// Returns the route to `aws-a` as its source, its cents, and the cents of its upload.
fn route(world: &World) -> (String, i64, Option<i64>) {
    let prefetch = plan_prefetch(&world.view, &corpus(), &MemberName::new("aws-a")).unwrap().unwrap();
    let DataFetch { source, egress, upload, .. } = prefetch.need.fetch.unwrap();
    (source.to_string(), egress.0 / 10_000, upload.map(|upload| upload.0 / 10_000))
}

#[track_caller]
fn assert_says(world: &World, words: &str) {
    let report = world.explain("j").to_string();
    assert!(report.contains(words), "{report}");
}

#[test]
fn members_without_a_shared_disk_pay_both_legs() {
    let world = fleet("");
    assert_eq!(route(&world), ("berlin".to_owned(), 90, Some(30)));
    assert_says(
        &world,
        "corpus 1: 30 GiB x $0.01/GiB, berlin in onprem/berlin to the store in aws/eu-west-1",
    );
    assert_says(&world, "corpus 1: 30 GiB x $0.02/GiB, the store in aws/eu-west-1 to aws/us-east-1");
}

#[test]
fn a_shared_disk_an_old_agent_or_a_forbidden_store_means_a_copy() {
    for line in [
        "member aws-a onDemand aws/us-east-1 1*8xA100 disk=b",
        "member aws-a onDemand aws/us-east-1 1*8xA100 oldagent",
        "member berlin onPrem onprem/berlin 1*cpu8 oldagent",
        "dataset corpus 30 carried allowed=berlin,us-east-1",
    ] {
        assert_eq!(route(&fleet(line)), ("berlin".to_owned(), 150, None), "{line}");
    }
}

#[test]
fn a_stored_dataset_takes_one_leg_in_its_own_namespace_only() {
    let mut world = fleet("");
    store(&mut world, "other", TreePurpose::Folder);
    assert_eq!(route(&world).2, Some(30));
    store(&mut world, "default", TreePurpose::Folder);
    assert_eq!(route(&world), (String::new(), 60, None));
    let bucket = BucketSource {
        url: "s3://b".into(),
        secret: "s".into(),
        place: Some(place("aws/us-east-1")),
        is_object: Added(false),
    };
    store(&mut world, "default", TreePurpose::Bucket(bucket));
    assert_says(&world, "30 GiB from its bucket in aws/us-east-1 to aws/us-east-1, free");
}

#[test]
fn a_store_without_regions_is_free_and_the_plan_says_so() {
    let mut world = world(FLEET);
    world.view.open_store(&[]);
    hold(&mut world, &["berlin"]);
    assert_eq!(route(&world), ("berlin".to_owned(), 0, Some(0)));
    assert_says(&world, "counted as free and of unknown speed: the store has no region");
}

#[test]
fn an_old_agent_cannot_download() {
    let mut world = fleet("member aws-a onDemand aws/us-east-1 1*8xA100 oldagent");
    hold(&mut world, &[]);
    store(&mut world, "default", TreePurpose::Folder);
    assert_says(&world, &format!("its agent is too old: the job needs level {}", level::FILES));
}

#[test]
fn datasets_above_the_limit_for_copies_need_a_volume() {
    let world = fleet("member aws-a onDemand aws/us-east-1 1*8xA100 podCopy=10240");
    assert_says(&world, "the job needs 30 GiB, and at most 10 GiB are copied into a pod");
    assert_says(&world, "name `datasetVolume`");
    assert!(
        fleet("member aws-a onDemand aws/us-east-1 1*8xA100 podCopy=30720").explain("j").chosen.is_some()
    );
}

#[test]
fn a_job_stays_queued_during_a_long_transfer_and_others_use_the_gpus() {
    let mut world = fleet("job later 1x8");
    assert_says(&world, "stays queued, without GPUs, until its data is on aws-a, in about 8m");
    let first = plan(&world.view, NOW).plan;
    assert_eq!(Vec::from_iter(first.assignments.iter().map(|(job, ..)| &*job.name)), ["later"]);
    assert_eq!(Vec::from_iter(first.prefetches.iter().map(|prefetch| &*prefetch.payer.name)), ["j"]);
    world.remove(&Key::job("default", "later"));
    open(&mut world, &first.prefetches[0]);
    let second = plan(&world.view, NOW);
    assert!(second.plan.assignments.is_empty() && second.plan.prefetches.is_empty());
    world.view.note(&second);
    assert!(!world.view.wants_plan(NOW));
    hold(&mut world, &["berlin", "aws-a"]);
    assert_eq!(plan(&world.view, NOW).plan.assignments.len(), 1);
}

/// A dearer second member, and an open transfer to the first.
fn with_open_transfer() -> World {
    let mut world = fleet(
        "price aws/eu-west-1 A100 5.00
         member aws-b onDemand aws/eu-west-1 1*8xA100 disk=c",
    );
    let first = plan(&world.view, NOW);
    assert_eq!(first.plan.prefetches[0].target.as_str(), "aws-a");
    world.view.note(&first);
    open(&mut world, &first.plan.prefetches[0]);
    world
}

/// Returns the targets of the transfers that start at the next periodic try.
fn next_targets(world: &mut World) -> Vec<String> {
    let later = world.view.next_wake().unwrap();
    world.view.wake(later);
    plan(&world.view, later).plan.prefetches.iter().map(|prefetch| prefetch.target.to_string()).collect()
}

#[test]
fn a_waiting_job_leaves_a_drained_member_but_not_a_busy_one() {
    let mut world = with_open_transfer();
    world.line("member aws-a onDemand aws/us-east-1 1*8xA100@8 disk=a");
    assert!(next_targets(&mut world).is_empty());
    assert_says(&world, "until its data is on aws-a");
    let mut world = with_open_transfer();
    world.line("member aws-a onDemand aws/us-east-1 1*8xA100 disk=a drained=petra");
    assert_eq!(next_targets(&mut world), ["aws-b"]);
}

/// A pool whose members are like `aws-a`.
fn pool(world: &World) -> BurstPoolSpec {
    let model = world.objects[&Key::cluster("aws-a")].cluster().unwrap();
    BurstPoolSpec {
        module: "process-cluster".into(),
        variables: BTreeMap::new(),
        member: model.spec.clone(),
        host: PoolHost(None),
        shapes: vec![NodeShape {
            gpu_model: Some(GpuModel::new("A100")),
            allocatable: Resources { gpu_milli: 8_000, cpu_milli: 96_000, memory_bytes: 1 << 40 },
            nodes: 1,
            pods: PodRoom::default(),
        }],
        min: 0,
        max: 1,
        price_cap: MicroUsd(40_000_000),
        idle_ttl: DurationMs::HOUR,
        join_timeout: DurationMs::HOUR,
        power_off_after: PowerOffAfter(None),
    }
}

#[test]
fn a_job_that_lacks_only_its_data_rents_no_machine() {
    let mut world = with_open_transfer();
    let pool = pool(&world);
    assert_eq!(pool_demand(&world.view, &pool, &muster_model::PoolLessons::default(), 0, NOW).jobs, 0);
    world.line("member aws-a onDemand aws/us-east-1 1*8xA100@8 disk=a");
    assert_eq!(
        pool_demand(&world.view, &pool, &muster_model::PoolLessons::default(), 0, NOW).jobs,
        1,
        "now it lacks room too"
    );
}

#[test]
fn a_job_waits_for_its_data_on_a_rented_member_so_that_it_is_not_idle() {
    let mut world = fleet("");
    let intent = Intent {
        id: IntentId(1),
        member: MemberName::new("aws-a"),
        phase: IntentPhase::Ready,
        since: NOW,
        requested_at: NOW,
        billed_from: Some(NOW),
        hourly: MicroUsd(0),
        cost: MicroUsd(0),
        unwanted: false,
        failure: None,
        because: "".into(),
        terminated: TerminatedMachines::default(),
        account: None,
    };
    let status = BurstPoolStatus { intents: vec![intent], ..BurstPoolStatus::default() };
    let rented = BurstPool { spec: Arc::new(pool(&world)), status };
    world.put(Key::new(kinds::BURST_POOL, "", "spot"), Status::BurstPool(Box::new(rented)), false);
    let found = plan(&world.view, NOW).plan;
    assert_eq!((found.assignments.len(), found.prefetches.len()), (1, 0));
}

#[test]
fn a_silent_uploader_is_named() {
    let mut world = with_open_transfer();
    world.line("member berlin onPrem onprem/berlin 1*cpu8 disk=b lapsed");
    assert_says(&world, "dataset corpus must be uploaded by berlin, which is out of contact");
}

#[test]
fn the_pods_of_an_array_start_no_transfer_to_a_member_that_they_do_not_need() {
    let world = fleet(
        "price aws/eu-west-1 A100 5.00
         member aws-b onDemand aws/eu-west-1 1*8xA100 disk=c
         job j 8x1 of=8 data=corpus",
    );
    let found = plan(&world.view, NOW).plan;
    assert!(found.assignments.is_empty());
    assert_eq!(Vec::from_iter(found.prefetches.iter().map(|prefetch| prefetch.target.as_str())), ["aws-a"]);
}

#[cfg(debug_assertions)]
#[test]
fn mutants_of_routes_and_long_transfers_are_caught() {
    mutants::assert_each_is_caught(&[
        ("old_agents_use_the_store", an_old_agent_cannot_download as fn()),
        ("pod_copy_limit_ignored", datasets_above_the_limit_for_copies_need_a_volume),
        ("gpus_wait_for_data", a_job_stays_queued_during_a_long_transfer_and_others_use_the_gpus),
        ("data_follows_free_room", a_waiting_job_leaves_a_drained_member_but_not_a_busy_one),
    ]);
}

/// Fixes the version of the job `j`, and replaces that version with one that no member holds.
fn replace_version(world: &mut World) {
    let old = Arc::clone(world.objects[&corpus()].dataset().unwrap());
    let mut job = world.job("j").clone();
    Arc::make_mut(&mut job.spec).constraints.data_versions.extend(old.data_use(&corpus().name));
    world.put(Key::job("default", "j"), Status::Job(Box::new(job)), false);
    let digest = Some(ContentDigest([2; 32]));
    let mut new = old.with_spec(&Arc::new(DatasetSpec {
        version: "2".into(),
        digest,
        ..DatasetSpec::clone(&old.spec)
    }));
    new.earlier.push(EarlierVersion { dataset: old, expires: NOW });
    world.put(corpus(), Status::Dataset(Arc::new(new)), false);
}

#[test]
fn a_job_gets_its_replaced_version_or_the_reason_why_not() {
    let mut world = fleet("");
    replace_version(&mut world);
    assert_says(&world, "corpus 1: 30 GiB x $0.01/GiB, berlin in onprem/berlin to the store");
    hold(&mut world, &[]);
    assert_says(&world, "the job reads dataset corpus 1, which was removed");

    let mut world = fleet("");
    hold(&mut world, &[]);
    replace_version(&mut world);
    assert_says(&world, "the job reads the replaced version 1 of dataset corpus, and no member in contact");
    store(&mut world, "default", TreePurpose::Folder);
    assert_says(&world, "corpus 1: 30 GiB x $0.02/GiB, the store in aws/eu-west-1");
}

#[test]
fn a_replaced_version_keeps_its_regions() {
    let mut world = fleet("dataset corpus 30 carried allowed=berlin");
    replace_version(&mut world);
    let mut dataset = Dataset::clone(world.objects[&corpus()].dataset().unwrap());
    Arc::make_mut(&mut dataset.spec).allowed_regions.clear();
    world.put(corpus(), Status::Dataset(Arc::new(dataset)), false);
    assert_says(&world, "dataset corpus may not be read in aws/us-east-1");
}

#[test]
fn a_member_receives_one_version_at_a_time() {
    let mut world = fleet("");
    let target = MemberName::new("aws-a");
    let prefetch = plan_prefetch(&world.view, &corpus(), &target).unwrap().unwrap();
    open(&mut world, &prefetch);
    replace_version(&mut world);
    let refusal = plan_prefetch(&world.view, &corpus(), &target).unwrap_err();
    assert_eq!(refusal.to_string(), "it is receiving 1 of dataset corpus for another job");
}

#[test]
fn each_pod_fetches_and_pays_for_a_stored_dataset_that_the_cache_cannot_hold() {
    let mut world = fleet("member aws-a onDemand aws/us-east-1 2*8xA100 podCopy=512\njob j 2x8 data=corpus");
    store(&mut world, "default", TreePurpose::Folder);
    assert_says(&world, "at most 512 MiB are copied into a pod");
    let mut cluster = world.cluster("aws-a").clone();
    *cluster.status.capabilities = Backend::Kubernetes.capabilities().with(Capability::DirectFiles, true);
    world.put(Key::cluster("aws-a"), Status::Cluster(cluster.into()), false);
    let planned = plan(&world.view, NOW).plan;
    let (.., assignment) = &planned.assignments[0];
    assert_eq!(assignment.data[0].direct(), Some(DirectData { digest: DIGEST, bytes: SIZE }));
    assert!(planned.prefetches.is_empty());
    let egress = assignment.one_off.iter().find(|line| line.kind == CostKind::Egress).unwrap();
    assert_eq!(egress.amount.to_string(), "1.20", "two pods fetch 30 GiB at $0.02");
}
