//! Tests of fault injection into the agent.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use muster_model::*;
use muster_proto::federation::{HubMessage, PodMirror, PodPhase};
use tokio::time::Instant;

use super::hub::TestHub;
use super::setup::{Agent, HUB, config, job, shell};

fn now_ms() -> u64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap();
    u64::try_from(since.as_millis()).unwrap()
}

fn partition(id: &str, left_ms: u64) -> FaultOrder {
    FaultOrder {
        id: id.into(),
        uid: Uid(5),
        kind: FaultKind::Partition,
        options: Added::default(),
        wanted: true,
        left: DurationMs(left_ms),
        expires: TimeMs(now_ms() + left_ms),
    }
}

/// Counts the completely written fault records in the agent's folder.
fn records(state: &Path) -> usize {
    let entries = std::fs::read_dir(state.join("faults")).into_iter().flatten().flatten();
    entries.filter(|entry| entry.file_name().to_string_lossy().ends_with(".fault.json")).count()
}

/// Makes the hub push these orders and also return them when polled.
async fn wants(hub: &TestHub, orders: Vec<FaultOrder>) {
    *hub.shared.fault_orders.lock().unwrap() = orders.clone();
    hub.send(HubMessage::Faults(orders)).await;
}

/// Waits until the fault is in effect, which its record on disk shows.
async fn wait_injected(hub: &TestHub, state: &Path) {
    hub.until("the question", |seen| !seen.faults.is_empty()).await;
    let start = Instant::now();
    while records(state) == 0 {
        assert!(start.elapsed() < Duration::from_secs(10), "it lies on disk before it is injected");
        tokio::task::yield_now().await;
    }
}

async fn reverted(hub: &TestHub, id: &str) -> u64 {
    let is_it = |(found, news): &(String, FaultNews)| found == id && *news != FaultNews::Injecting;
    let seen = hub.until("the end of the fault", |seen| seen.faults.iter().any(is_it)).await;
    let found = seen.faults.iter().find(|fault| is_it(fault));
    match found.map(|(_, news)| *news) {
        Some(FaultNews::Reverted { at, .. }) => at.0,
        _ => unreachable!("it was waited for"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_partition_outlives_the_agent_and_not_its_time() {
    let dir = tempfile::tempdir().unwrap();
    let hub = TestHub::start(HUB).await;
    let agent = Agent::start(config(dir.path(), &hub, Backend::Simulated));
    hub.until("a hello", |seen| seen.hellos.len() == 1).await;
    let order = partition("p", 3_000);
    let expires = order.expires.0;
    wants(&hub, vec![order]).await;
    wait_injected(&hub, dir.path()).await;
    agent.kill().await;
    let agent = Agent::start(config(dir.path(), &hub, Backend::Simulated));
    let at = reverted(&hub, "p").await;
    assert!(at >= expires - 100 && at <= expires + 1_000, "{at} for {expires}");
    let seen = hub.until("a second hello", |seen| seen.hellos.len() == 2).await;
    assert_eq!(seen.hellos.len(), 2, "none while it lasted");
    assert!(now_ms() >= expires - 100);
    let start = Instant::now();
    while records(dir.path()) > 0 {
        assert!(start.elapsed() < Duration::from_secs(5), "nothing is left");
        tokio::task::yield_now().await;
    }
    agent.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_aborted_partition_is_over_at_once_and_one_never_begun_is_disowned() {
    let dir = tempfile::tempdir().unwrap();
    let hub = TestHub::start(HUB).await;
    let agent = Agent::start(config(dir.path(), &hub, Backend::Simulated));
    hub.until("a hello", |seen| seen.hellos.len() == 1).await;
    wants(&hub, vec![partition("p", 60_000)]).await;
    // An agent that learns early that the fault is over would neither start it nor ask for it.
    wait_injected(&hub, dir.path()).await;
    let start = Instant::now();
    let over = |id: &str| FaultOrder { wanted: false, ..partition(id, 60_000) };
    *hub.shared.fault_orders.lock().unwrap() = vec![over("p"), over("never")];
    reverted(&hub, "p").await;
    reverted(&hub, "never").await;
    hub.until("a second hello", |seen| seen.hellos.len() == 2).await;
    assert!(start.elapsed() < Duration::from_secs(3), "{:?}", start.elapsed());
    agent.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pod_that_was_fenced_is_shown_so_once_its_member_is_back() {
    let dir = tempfile::tempdir().unwrap();
    let hub = TestHub::start(HUB).await;
    let agent = Agent::start(config(dir.path(), &hub, Backend::Process));
    let grace = |seconds| format!("\"terminationGracePeriodSeconds\":{seconds}");
    let mut fenced = job(7, &shell("exec sleep 600").replace(&grace(5), &grace(1)));
    fenced.policy = GrantPolicy { partition: PartitionPolicy::Fence, fence_after: DurationMs(8_000) };
    Arc::make_mut(&mut fenced.spec).grace = DurationMs(1_000);
    hub.want(vec![fenced]).await;
    hub.until("running", |seen| seen.pods.values().any(|pod| pod.phase == PodPhase::Running)).await;
    wants(&hub, vec![partition("cut", 9_000)]).await;
    hub.until("a second hello", |seen| seen.hellos.len() == 2).await;
    let is_fenced = |pod: &PodMirror| pod.phase == PodPhase::Failed && pod.reason == "Fenced";
    hub.until("the end of the pod", |seen| seen.pods.len() == 1 && seen.pods.values().all(is_fenced)).await;
    agent.stop().await;
}
