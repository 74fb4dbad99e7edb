//! The ready-made game days on two real clusters, watched by a real Prometheus, and runs that must not pass.
//!
//! CI shortens the faults. `MUSTER_GAME_DAYS=all` keeps their printed times, and adds the runs that must not pass.

use muster_e2e::local::{Options, until_within};
use serde_json::{Value, json};

use super::{IMAGE, PATIENCE, TURN, World};
use crate::game_days::bugs;
use crate::game_days::operator::{Operator, as_array, assert_verdict, entry, on_member};
use crate::monitoring::ops_address;
use crate::monitoring::prometheus::{self, Prometheus, free_address};

fn is_full() -> bool {
    std::env::var_os("MUSTER_GAME_DAYS").is_some_and(|value| value == "all")
}

#[tokio::test(flavor = "multi_thread")]
async fn ready_made_game_days_pass() {
    let _alone = TURN.lock().await;
    let address = free_address();
    let env = vec![("MUSTER_PROBE_URLS".to_owned(), format!("http://{address}"))];
    let Some(world) = World::with_options(3, Options { env, ..Options::steady() }).await else { return };
    if !prometheus::is_installed() {
        return;
    }
    let hub = &world.federation;
    let replicas: Vec<String> = hub.names("controller").iter().map(|name| ops_address(hub, name)).collect();
    let prometheus = Prometheus::start_at(address, &replicas, &[]);
    let operator = Operator::new(hub, "team");
    operator.submit(&world.job("train", "exec sleep 3000")).await;
    operator.submit(&as_array(world.job("sweep", "exec sleep 3000"))).await;
    prometheus.wait_for("sum(up) == 3").await;
    for name in ["lost-site", "spot-storm", "rolling-drain", "lost-leader"] {
        let mut spec = ready_made(&world, &operator, name).await;
        spec["stopConditions"] = json!([{"name": "replicas", "prometheus": {"url": prometheus.url(), "query": "sum(max_over_time(up[10s]))", "min": 2}}]);
        let report = operator.run(name, spec).await;
        assert_verdict(&report, "Passed");
        if name != "lost-leader" {
            let train = entry(&report, "train");
            assert!(
                train["outcome"] == "Recovered"
                    && train["pods"][0].is_string()
                    && train["nodes"][0].is_string(),
                "{report:#}"
            );
        }
    }
    world.kubectl.ok("delete job train sweep --timeout=60s").await;
    if is_full() {
        harm_and_idle_faults_do_not_pass(&world, &operator).await;
        a_copy_behind_an_outage_is_found(&world, &operator).await;
        drop(world);
        bugs_do_not_pass().await;
    }
}

/// Returns the spec of a ready-made game day, and makes sure that it hits the job `train`.
async fn ready_made(world: &World, operator: &Operator<'_>, name: &str) -> Value {
    let mut day: Value =
        serde_saphyr::from_str(&operator.muster.ok(&format!("gameday new {name}")).await).unwrap();
    let mut spec = day["spec"].take();
    spec["canary"] = json!({"namespace": "team", "image": IMAGE, "within": "60s"});
    let member = operator.member_of("train").await;
    let fault = &mut spec["faults"][0];
    if name == "lost-site" {
        fault["targets"]["members"]["names"] = json!([member]);
    }
    if name == "spot-storm" {
        world
            .kubectl
            .ok(&format!(r#"patch cluster {member} --type=merge -p {{"spec":{{"priceClass":"spot"}}}}"#))
            .await;
    }
    if !is_full() {
        fault["for"] = json!("7s");
        if name == "rolling-drain" {
            fault["every"] = json!("7s");
        }
        spec["steadyFor"] = json!("1s");
    }
    spec
}

async fn harm_and_idle_faults_do_not_pass(world: &World, operator: &Operator<'_>) {
    let cluster = &world.clusters[0];
    let only = |kind| json!({"faults": [on_member(kind, "5s", &cluster.name)]});
    assert_verdict(&operator.run("empty", only("pod-kill")).await, "Inconclusive: the pod-kill");

    let mut fragile = world.job_on("fragile", "exec sleep 3000", cluster);
    fragile["spec"]["backoffLimit"] = json!(0);
    operator.submit(&fragile).await;
    world
        .on(
            cluster,
            &["create", "pdb", "stay", "-n", "team", "--selector=job-name=fragile", "--min-available=1"],
        )
        .await;
    let _budget = world.at_end(cluster, &["delete", "pdb", "stay", "-n", "team"]);
    let counted = ["get", "pdb", "stay", "-n", "team", "-o", "jsonpath={.status.currentHealthy}"];
    until_within(PATIENCE, "the budget to be counted", || async {
        (world.on(cluster, &counted).await == "1").then_some(())
    })
    .await;
    for kind in ["node-drain", "drain"] {
        assert_verdict(&operator.run("budget", only(kind)).await, "had no effect: it stopped no pod");
    }
    world.kubectl.ok("label namespace team muster.sh/no-game-days=true").await;
    assert_verdict(&operator.run("spared", only("node-kill")).await, "Inconclusive: the node-kill");
    world.kubectl.ok("label namespace team muster.sh/no-game-days-").await;
    assert_verdict(&operator.run("fragile", only("pod-kill")).await, "Failed: team/fragile failed for good");
    world.kubectl.ok("delete job fragile --timeout=60s").await;

    let outage = json!({"kind": "outage", "for": "5m", "count": 2, "targets": {"members": {}}});
    let report = operator.run("unreachable", json!({"faults": [outage], "limits": {"members": 2}})).await;
    assert_verdict(&report, "Failed: canary does not hold: no job ran");
}

/// The agent keeps its session during an outage, so only its pods show the second copy.
async fn a_copy_behind_an_outage_is_found(world: &World, operator: &Operator<'_>) {
    let member = operator.submit(&as_array(world.job("released", "exec sleep 3000"))).await;
    operator
        .start("blind", json!({"faults": [on_member("outage", "10m", &member)], "probes": ["noDoubleRun"]}))
        .await;
    operator.wait_for_run("blind", |run| run["totals"]["detectMs"].is_u64()).await;
    operator.muster.ok("declare-lost job/released -n team --yes").await;
    operator.heal_after_recovery("blind").await;
    assert_verdict(&operator.report("blind").await, "of team/released ran twice");
    world.kubectl.ok("delete job released --timeout=60s").await;
}

async fn bugs_do_not_pass() {
    for bug in &bugs::ALL {
        let world = World::with_options(1, Options::steady().with_bug(bug.name)).await.unwrap();
        bug.fails_a_game_day(&Operator::new(&world.federation, "team"), world.job("train", "exec sleep 120"))
            .await;
        for cluster in &world.clusters {
            world.on(cluster, &["delete", "jobs", "--all", "-n", "team"]).await;
        }
    }
}
