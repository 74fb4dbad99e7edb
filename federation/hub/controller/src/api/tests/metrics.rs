//! The metrics of a replica.

use std::collections::BTreeSet;
use std::sync::Arc;

use muster_consensus::StateMachine;
use muster_model::{Command, Entry, level};
use muster_proto::log;
use serde_json::{Value, json};

use super::world::{World, job};
use crate::clock::now;
use crate::history::History;
use crate::hub::{Archive, HubMachine};
use crate::replica::Metrics;

const JOBS: &str = "/apis/batch/v1/namespaces/default/jobs";

fn scrape(world: &World) -> String {
    let store = Arc::clone(&world.uploads.store);
    Metrics { store, denials: Arc::default(), supplies: world.supplies.clone() }.text()
}

/// Returns the sum of the series that start with `prefix`.
fn sum(world: &World, prefix: &str) -> f64 {
    let text = scrape(world);
    let lines = text.lines().filter(|line| line.starts_with(prefix));
    lines.map(|line| line.rsplit(' ').next().unwrap().parse::<f64>().unwrap()).sum()
}

/// Submits a job of two GPUs. It waits, because the hub has no member.
async fn submit(world: &World, name: &str, labels: Value) {
    let mut job: Value = serde_json::from_str(&job(name)).unwrap();
    job["metadata"]["labels"] = labels;
    job["spec"]["suspend"] = json!(false);
    job["spec"]["template"]["spec"]["containers"][0]["resources"] = json!({"limits": {"nvidia.com/gpu": 2}});
    let created = world.ask("POST", JOBS, job.to_string()).await;
    assert_eq!(created.code, 201, "{created:?}");
}

#[tokio::test]
async fn every_metric_is_in_the_reference_and_the_other_way_round() {
    let served = scrape(&World::new().await);
    let names = served.lines().filter_map(|line| line.strip_prefix("# TYPE "));
    let served: BTreeSet<&str> = names.filter_map(|line| line.split(' ').next()).collect();
    let reference = include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/embedded/reference/metrics.md"));
    let (of_hub, _) = reference.split_once("## Agents").unwrap();
    let told = of_hub.split('`').filter(|part| part.starts_with("muster_"));
    let told: BTreeSet<&str> = told.filter_map(|part| part.split('{').next()).collect();
    assert_eq!(served, told);
}

#[tokio::test]
async fn the_gauges_of_jobs_follow_each_change() {
    let world = World::new().await;
    let counts = || {
        let jobs = r#"muster_jobs{namespace="default",cluster_queue="",state="#;
        let series =
            [format!("{jobs}\"waiting"), format!("{jobs}\"suspended"), "muster_jobs_waiting_gpus".to_owned()];
        series.map(|prefix| sum(&world, &prefix))
    };
    submit(&world, "a", json!({})).await;
    submit(&world, "b", json!({})).await;
    assert_eq!(counts(), [2.0, 0.0, 4.0]);
    world.patch(&format!("{JOBS}/a"), "application/merge-patch+json", r#"{"spec":{"suspend":true}}"#).await;
    assert_eq!(counts(), [1.0, 1.0, 2.0]);
    world.ask("DELETE", &format!("{JOBS}/b"), "").await;
    assert_eq!(counts(), [0.0, 1.0, 0.0]);
    assert_eq!(sum(&world, "muster_jobs_submitted_total"), 2.0);
    assert_eq!(sum(&world, r#"muster_api_requests_total{method="POST",code="201"}"#), 2.0);
}

#[tokio::test]
async fn words_that_clients_choose_create_no_series() {
    let world = World::new().await;
    world.hub.propose(Command::RaiseFeatureLevel { level: level::QUEUES }).await.unwrap();
    submit(&world, "invented-job", json!({"kueue.x-k8s.io/queue-name": "invented-queue"})).await;
    world.ask("INVENTED", "/invented/path", "").await;
    assert!(!scrape(&world).to_lowercase().contains("invented"));
    assert_eq!(sum(&world, r#"muster_jobs_waiting{namespace="default",cluster_queue="","#), 1.0);
    assert_eq!(sum(&world, r#"muster_api_requests_total{method="other""#), 1.0);
}

#[tokio::test]
async fn a_follower_knows_the_jobs_of_a_snapshot_and_counts_no_events() {
    let world = World::new().await;
    submit(&world, "a", json!({})).await;
    world.make_job("b").await;
    let state = world.hub.stale();
    let mut snapshot = Vec::new();
    log::write_snapshot(&mut snapshot, &state.header(), state.objects().cloned()).unwrap();

    let folder = tempfile::TempDir::new().unwrap();
    let history = History::start(folder.path(), Default::default()).unwrap();
    let (mut machine, published) = HubMachine::new(history, Archive::new(folder.path(), u64::MAX));
    machine.restore(9, &mut &snapshot[..]).unwrap();
    let entry = Entry { time: now(), command: Command::RaiseFeatureLevel { level: level::QUEUES } };
    machine.apply(10, 1, &log::encode_entry(&entry).into()).unwrap();

    let meters = Arc::clone(&published.view.borrow().meters);
    assert_eq!(meters.jobs().len(), 2);
    assert_eq!(meters.jobs(), world.hub.meters().jobs());
    assert_eq!(meters.tally().commits.count(), 0);
    assert!(world.hub.meters().tally().commits.count() >= 2);
}

#[cfg(debug_assertions)]
#[test]
fn mutants_of_metrics_are_caught() {
    let caught_by: [(&str, fn()); 1] =
        [("every_replica_counts_events", a_follower_knows_the_jobs_of_a_snapshot_and_counts_no_events)];
    muster_model::mutants::assert_each_is_caught(&caught_by);
}
