//! No request fails while replicas and the hub change. `MUSTER_REQUESTS=100000` runs the full number.

use muster_e2e::local::{Frozen, until};
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use super::load::Load;
use super::world::{OpenEcho, World, deployment};

/// The largest body is longer than the part that the gateway keeps for a second try.
const SIZES: [usize; 8] = [0, 0, 0, 0, 100, 100, 10_000, 2_000_000];

/// Returns the least number of requests for each of four steps.
fn requests_per_step() -> u64 {
    std::env::var("MUSTER_REQUESTS").map_or(2_000, |text| text.parse::<u64>().unwrap()).div_ceil(4)
}

/// Returns the members on which replicas are placed.
fn members(row: &Value) -> Vec<&str> {
    row["replicas"].as_array().unwrap().iter().filter_map(|replica| replica["clusters"][0].as_str()).collect()
}

async fn wait_until_left(world: &World, member: &str) {
    world
        .wait_for_row(&format!("the replicas to leave {member}"), |row| !members(row).contains(&member))
        .await;
}

/// The leader is frozen first, so that its restarted process cannot win the election.
async fn change_leader(world: &World) {
    let federation = &world.federation;
    let old = federation.leader().await;
    let _frozen = Frozen::freeze(federation, &old);
    until("another leader", || async { (federation.leader().await != old).then_some(()) }).await;
    assert!(federation.signal(&old, Signal::SIGKILL));
}

#[tokio::test(flavor = "multi_thread")]
async fn no_request_fails_while_pods_and_the_leader_change() {
    let Some(world) = World::new(3).await else { return };
    world.start_pod("first", "onprem-berlin").await;
    let mut open = OpenEcho::open(&world.admin).await;
    let mut load = Load::start(&world.admin, &SIZES);

    world.start_pod("second", "onprem-paris").await;
    world.run("kubectl delete pod first --wait=false").await;
    world.wait_for_row("one ready replica", |row| row["ready"] == 1).await;
    world.start_pod("third", "aws-use1-spot").await;
    assert!(open.is_alive().await, "the old replica got its signal with a request in flight");
    drop(open);
    wait_until_left(&world, "onprem-berlin").await;
    load.passes("a replacement", requests_per_step()).await;

    world.run("muster cluster drain onprem-paris").await;
    wait_until_left(&world, "onprem-paris").await;
    load.passes("a drain", requests_per_step()).await;

    world.start_pod("fourth", "onprem-berlin").await;
    world.run("muster chaos spot-notice aws-use1-spot --for 1m").await;
    wait_until_left(&world, "aws-use1-spot").await;
    load.passes("an announced interruption", requests_per_step()).await;

    change_leader(&world).await;
    load.passes("a change of leader", requests_per_step()).await;
}

/// With a single replica, each step needs the replacement to start before the old replica stops.
#[tokio::test(flavor = "multi_thread")]
async fn no_request_fails_while_a_deployment_and_the_leader_change() {
    let Some(world) = World::new(3).await else { return };
    world.apply(&deployment("old")).await;
    world.admin.wait_for("200 old").await;
    let mut load = Load::start(&world.admin, &SIZES);

    world.apply(&deployment("new")).await;
    world.run("kubectl rollout status deployment/web").await;
    world.admin.wait_for("200 new").await;
    load.passes("a rollout", requests_per_step()).await;

    for command in ["muster cluster drain", "muster chaos spot-notice --for 2m"] {
        let row = world.wait_for_row("one replica", |row| members(row).len() == 1).await;
        let member = members(&row)[0];
        world.run(&format!("{command} {member}")).await;
        wait_until_left(&world, member).await;
        load.passes(command, requests_per_step()).await;
    }

    change_leader(&world).await;
    load.passes("a change of leader", requests_per_step()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deployment_follows_its_requests_in_flight() {
    let Some(world) = World::new(1).await else { return };
    let mut scaled = deployment("web");
    scaled["metadata"]["annotations"] = json!({
        "muster.sh/min-replicas": "1",
        "muster.sh/max-replicas": "3",
        "muster.sh/target-requests": "2",
        "muster.sh/scale-down-delay": "1s",
    });
    world.apply(&scaled).await;
    world.admin.wait_for("200").await;
    let open = futures::future::join_all((0..20).map(|_| OpenEcho::open(&world.admin))).await;
    world.wait_for_row("the maximum", |row| row["ready"] == 3).await;
    let mut load = Load::start(&world.admin, &[0]);
    drop(open);
    world.wait_for_row("the minimum", |row| members(row).len() == 1).await;
    load.passes("scaling down", 10).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn scaling_down_stops_the_idle_replica() {
    let Some(world) = World::new(1).await else { return };
    let replicas = |row: &Value| row["replicas"].as_array().unwrap().clone();
    world.apply(&deployment("web")).await;
    world.admin.wait_for("200").await;
    let older = replicas(&world.wait_for_row("one replica", |row| row["ready"] == 1).await).remove(0);
    let on_older = OpenEcho::open(&world.admin).await;
    let range = |count| {
        format!(
            "kubectl annotate --overwrite deployment web muster.sh/min-replicas={count} muster.sh/max-replicas={count}"
        )
    };
    world.run(&range(2)).await;
    let is_busy_and_younger = |replica: &Value| replica["inFlight"] != 0 && replica["name"] != older["name"];
    let mut on_younger = until("a request at the younger replica", || async {
        let open = OpenEcho::open(&world.admin).await;
        let row = world.wait_for_row("both requests", |row| row["traffic"]["inFlight"] == 2).await;
        replicas(&row).iter().any(is_busy_and_younger).then_some(open)
    })
    .await;
    drop(on_older);
    world.wait_for_row("one request", |row| row["traffic"]["inFlight"] == 1).await;
    world.run(&range(1)).await;
    let row = world.wait_for_row("one replica", |row| members(row).len() == 1).await;
    assert_ne!(row["replicas"][0]["name"], older["name"]);
    assert!(on_younger.is_alive().await);
}
