//! A real Prometheus scrapes a running federation, with the shipped rules and dashboards.

pub mod prometheus;

use std::collections::BTreeSet;
use std::net::TcpListener;

use muster_e2e::local::{Federation, MemberAgent, Options, job, muster_exe, until_within};
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use self::prometheus::{PATIENCE, Prometheus, alerts, curl, dashboard_queries, free_address, promtool};
use crate::kubectl::run::Kubectl;
use crate::sandbox::checkout;

/// Released names that break Prometheus' conventions. Each has a twin that keeps them.
const RELEASED: [&str; 2] = ["muster_raft_busy_microseconds", "muster_clock_off_milliseconds"];

/// The pool buys nothing, because no job fits its one GPU, and no Event reaches the Notifier.
const OBJECTS: &str = r#"
{apiVersion: v1, kind: Namespace, metadata: {name: speech}}
---
{apiVersion: muster.sh/v1alpha1, kind: Budget, metadata: {name: month}, spec: {monthlyLimit: "5000", warnAtPercent: 80}}
---
{apiVersion: muster.sh/v1alpha1, kind: IdlePolicy, metadata: {name: all}, spec: {window: 3s, startupGrace: 0s}}
---
{apiVersion: muster.sh/v1alpha1, kind: Notifier, metadata: {name: chat}, spec: {format: Slack, url: "WEBHOOK", events: [Budget]}}
---
apiVersion: muster.sh/v1alpha1
kind: GameDay
metadata: {name: desk}
spec:
  faults: [{kind: partition, for: 2s, targets: {members: {names: [desk]}}}]
  probes: [noLostJob]
  limits: {members: 1, duration: 5m}
---
apiVersion: muster.sh/v1alpha1
kind: BurstPool
metadata: {name: spot}
spec:
  module: process-cluster
  location: {provider: aws, region: us-east-1}
  priceClass: spot
  nodes: [{count: 1, cpu: "12", memory: 144Gi, gpu: {model: NVIDIA-A100-SXM4-80GB, count: 1}}]
  max: 3
  priceCap: "40.00"
"#;

#[test]
fn each_alert_has_a_runbook_line_and_a_passing_test() {
    if !prometheus::is_installed() {
        return;
    }
    let tests = prometheus::read(&prometheus::shipped("alerts_test.yaml"));
    for rule in alerts() {
        let name = rule["alert"].as_str().expect("a name");
        assert!(rule["annotations"]["runbook"].is_string(), "{name} has no runbook");
        assert!(tests.contains(&format!("alertname=\"{name}\"")), "no test lets {name} fire");
    }
    for args in [["test", "rules", "alerts_test.yaml"], ["check", "config", "prometheus.yaml"]] {
        let output = promtool(&args, "");
        assert!(output.status.success(), "{output:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn prometheus_sees_the_fleet_and_answers_every_dashboard() {
    if !prometheus::is_installed() {
        return;
    }
    let webhook = TcpListener::bind("127.0.0.1:0").expect("a port");
    let webhook_url = format!("http://{}/hook", webhook.local_addr().expect("an address"));
    let env = [("MUSTER_GPU_SAMPLE_INTERVAL", "1s"), ("MUSTER_NOTIFIER_URLS", webhook_url.as_str())];
    let env = env.map(|(name, value)| (name.to_owned(), value.to_owned())).to_vec();
    let args = vec!["--simulate=2".to_owned()];
    let hub = Federation::start_in_memory(&Options { args, env, ..Options::steady() });
    let muster = Kubectl::new(muster_exe(), &hub, "");
    let agents = [free_address()];
    let mut desk = join_desk(&hub, &agents[0]).await;
    let replicas: Vec<String> = hub.names("controller").iter().map(|name| ops_address(&hub, name)).collect();
    let prometheus = Prometheus::start(&replicas, &agents);

    muster.ok_with("apply -f -", OBJECTS.replace("WEBHOOK", &webhook_url)).await;
    muster.ok("queue create vision --gpus 8 --borrow").await;
    muster.ok("queue create speech --gpus 8 --borrow -n speech").await;
    // Rates need a sample from before the events.
    prometheus
        .wait_for(r#"count(muster_job_wait_duration_seconds_count{cluster_queue="speech"}) == 3"#)
        .await;
    teams_are_measured(&muster, &prometheus).await;
    operations_are_counted(&hub, &muster, &prometheus).await;

    for query in dashboard_queries() {
        prometheus.wait_for(&query).await;
    }
    rules_and_reference_name_served_metrics(&prometheus).await;
    for address in replicas.iter().chain(&agents) {
        names_keep_the_conventions(address).await;
    }

    a_new_leader_takes_over(&hub, &prometheus).await;
    desk.kill();
    prometheus.wait_for(r#"ALERTS{alertname="MusterMemberOutOfContact",member="desk"}"#).await;
    prometheus.wait_for(r#"sum(muster_gpus{state="unreachable"}) == 2"#).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_closes_the_metrics_and_leaves_health_open() {
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("ops-token");
    std::fs::write(&file, "of-the-test\n").expect("a file");
    let env = vec![("MUSTER_OPS_TOKEN_FILE".to_owned(), file.display().to_string())];
    let args = ["--controllers=1", "--simulate=1"].map(str::to_owned).to_vec();
    let hub = Federation::start_in_memory(&Options { args, env, ..Options::steady() });
    let url = |path: &str| format!("http://{}/{path}", ops_address(&hub, "controller-1"));
    for path in ["livez", "readyz"] {
        assert!(curl(&[&url(path)]).await.is_some(), "{path}");
    }
    assert_eq!(curl(&[&url("metrics")]).await, None);
    let page = curl(&["--oauth2-bearer", "of-the-test", &url("metrics")]).await;
    assert!(page.expect("a page").contains("muster_raft_term"));
}

async fn join_desk(hub: &Federation, metrics_address: &str) -> MemberAgent {
    let entry = json!({
        "name": "desk", "priceClass": "onPrem", "location": {"provider": "onprem", "region": "berlin"},
        "nodes": [{"count": 1, "cpu": "8", "memory": "8Gi", "gpu": {"model": "NVIDIA-L4", "count": 2}}],
    });
    let flags = ["--gpu-sample-interval=1s", &format!("--metrics-address={metrics_address}")];
    MemberAgent::join_with(hub, &entry, &flags).await
}

pub fn ops_address(hub: &Federation, replica: &str) -> String {
    let process = hub.process(replica);
    process["addresses"]["ops"].as_str().expect("a URL").trim_start_matches("http://").to_owned()
}

/// Returns a Job of four GPUs, which only the simulated members have.
fn simulated(name: &str, queue: &str, activity: &str) -> Value {
    let mut job = job(name, "true", 4);
    if !queue.is_empty() {
        job["metadata"]["labels"] = json!({"kueue.x-k8s.io/queue-name": queue});
    }
    job["spec"]["template"]["metadata"]["annotations"] =
        json!({"muster.sh/simulated-seconds": "3600", "muster.sh/simulated-gpu-activity": activity});
    job
}

/// One team borrows from another, which takes its quota back.
async fn teams_are_measured(muster: &Kubectl, prometheus: &Prometheus) {
    for name in ["train-1", "train-2", "train-3"] {
        muster.ok_with("apply -f -", simulated(name, "vision", "80")).await;
    }
    prometheus.wait_for(r#"muster_quota_borrowed{cluster_queue="vision"} == 4"#).await;
    prometheus.wait_for(r#"muster_quota_lent{cluster_queue="speech"} == 4"#).await;
    for name in ["sleep-1", "sleep-2"] {
        muster.ok_with("apply -n speech -f -", simulated(name, "speech", "0")).await;
    }
    muster.ok_with("apply -f -", simulated("blind", "", "?")).await;
    // A spread Job counts once, although each of its pods is placed on its own.
    let mut sweep = simulated("sweep", "", "80");
    sweep["spec"]["completions"] = json!(3);
    sweep["spec"]["parallelism"] = json!(3);
    sweep["spec"]["template"]["metadata"]["annotations"]["muster.sh/simulated-seconds"] = json!("1");
    muster.ok_with("apply -f -", sweep).await;
    for query in [
        r#"sum(muster_jobs_finished_total{result="completed"}) == 1"#,
        r#"sum(muster_preemptions_total{namespace="default"}) == 1"#,
        r#"sum(muster_jobs_waiting_gpus{cluster_queue="vision",reason="WaitingForQuota"}) == 4"#,
        r#"sum(muster_jobs{state="running"}) == 5"#,
        r#"sum(muster_jobs_submitted_total) == 7"#,
        r#"sum(muster_job_wait_duration_seconds_count) == 7"#,
        r#"sum(muster_gpus) == 66"#,
        r#"sum(muster_gpus{state="busy"}) == 8"#,
        r#"sum(muster_gpus{state="unmeasured"}) == 4"#,
        r#"sum(muster_team_gpus{namespace="speech",state="idle"}) == 8"#,
        r#"muster_team_gpu_activity_ratio{cluster_queue="vision"} == 0.8"#,
        r#"muster_team_idle_dollars_per_hour{namespace="speech"} == muster_team_dollars_per_hour > 0"#,
        r#"sum(muster_jobs_idle_warned{namespace="speech"}) == 2"#,
        r#"sum(muster_idle_actions_total{action="warned"}) == 2"#,
        r#"sum(muster_booked_dollars_total{namespace="default"}) > 0"#,
        r#"0 < muster_budget_spent_dollars < muster_budget_warning_dollars"#,
        r#"count(muster_member_info{simulated="true"}) == 3"#,
        r#"ALERTS{alertname="MusterGpusIdle",namespace="speech"}"#,
    ] {
        prometheus.wait_for(query).await;
    }
}

async fn operations_are_counted(hub: &Federation, muster: &Kubectl, prometheus: &Prometheus) {
    let folder = hub.dir.join("scans");
    std::fs::create_dir(&folder).expect("a folder");
    std::fs::write(folder.join("scan"), "x".repeat(5_000)).expect("a file");
    muster.ok(&format!("dataset add scans {}", folder.display())).await;
    muster.ok("dataset prefetch scans --to desk").await;
    prometheus.wait_for(r#"sum(muster_transfers_finished_total{result="completed"}) == 1"#).await;
    prometheus.wait_for("sum(muster_transferred_bytes_total) >= 5000").await;

    let plan: Value = serde_json::from_str(&muster.ok("gameday plan desk -o json").await).expect("JSON");
    muster.ok(&format!("gameday run desk --plan-hash {}", plan["planHash"].as_str().expect("a hash"))).await;
    prometheus.wait_for(r#"sum(muster_game_day_runs_total{verdict="Passed"}) == 1"#).await;
}

/// A rule with a misspelt name would pass its test and never fire.
async fn rules_and_reference_name_served_metrics(prometheus: &Prometheus) {
    let names_in = |text: &str| -> BTreeSet<String> {
        let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
        words.filter(|word| word.starts_with("muster_")).map(str::to_owned).collect()
    };
    let series = prometheus.ask("label/__name__/values", "").await.expect("the names");
    let declared = prometheus.ask("metadata", "").await.expect("the metadata");
    let in_rules: String =
        alerts().iter().map(|rule| format!("{} ", rule["expr"].as_str().unwrap())).collect();
    let mut served = names_in(&series.to_string());
    // These have series only with a bucket, lost files or backups, so their declaration must do.
    let conditional =
        names_in("muster_store_bucket_up muster_store_unreadable_tree muster_backup_timestamp_seconds");
    served.extend(&conditional & &names_in(&declared.to_string()));
    let missing = &names_in(&in_rules) - &served;
    assert!(missing.is_empty(), "rules read {missing:?}");
    let reference = prometheus::read(&checkout().join("docs/reference/metrics.md"));
    let undocumented = &names_in(&declared.to_string()) - &names_in(&reference);
    assert!(undocumented.is_empty(), "the reference lacks {undocumented:?}");
}

async fn names_keep_the_conventions(address: &str) {
    let page = curl(&[&format!("http://{address}/metrics")]).await.expect("a page");
    let output = promtool(&["check", "metrics"], &page);
    let findings = String::from_utf8_lossy(&output.stderr);
    let is_new = |line: &&str| !RELEASED.iter().any(|name| line.starts_with(&format!("{name} ")));
    assert_eq!(findings.lines().filter(is_new).collect::<Vec<_>>(), Vec::<&str>::new(), "{address}");
}

/// The gauges move to the new leader, and the old one counts nothing again when it replays its log.
async fn a_new_leader_takes_over(hub: &Federation, prometheus: &Prometheus) {
    let leader = hub.leader().await;
    let instance = format!("instance=\"{}\"", ops_address(hub, &leader));
    let applied = prometheus.wait_for(&format!("muster_raft_applied_index{{{instance}}}")).await;
    let term = prometheus.wait_for("max(muster_raft_term)").await;
    let pid = hub.pid(&leader);
    assert!(hub.signal(&leader, Signal::SIGKILL));
    until_within(PATIENCE, "its restart", || async { (![0, pid].contains(&hub.pid(&leader))).then_some(()) })
        .await;
    for query in [
        format!("muster_raft_term{{{instance}}} > {term}"),
        format!("muster_raft_applied_index{{{instance}}} > {applied}"),
        format!("sum(muster_jobs_submitted_total{{{instance}}}) == 0"),
        r#"sum(muster_jobs{state="running"}) == 5"#.to_owned(),
        r#"sum(muster_gpus{state="idle"}) == 8"#.to_owned(),
    ] {
        prometheus.wait_for(&query).await;
    }
}
