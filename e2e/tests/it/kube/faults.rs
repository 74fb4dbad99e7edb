//! Faults of a cluster and its agent: a killed agent, an API server outage. No job is lost or run twice.

use muster_e2e::local::until_within;
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use super::gpus::books;
use super::{LASTS, PATIENCE, World};
use crate::chaos::verbs::{fault as fault_of, json as shown};

pub(super) async fn all(world: &World) {
    a_killed_agent_adopts(world).await;
    an_api_server_that_is_down_costs_nothing(world).await;
    an_outage_on_purpose_is_over_in_time(world).await;
}

async fn a_killed_agent_adopts(world: &World) {
    let (kubectl, cluster) = (&world.kubectl, &world.clusters[0]);
    kubectl.ok_with("apply -f -", world.job_on("adopted", LASTS, cluster)).await;
    kubectl.ok("wait --for=jsonpath={.status.ready}=1 job/adopted --timeout=90s").await;
    let before = uid(&world.pods_on(cluster, "adopted").await);
    let pid = world.federation.pid(&cluster.name);
    assert!(world.federation.signal(&cluster.name, Signal::SIGKILL));
    until_within(PATIENCE, "another agent", || async {
        let now = world.federation.pid(&cluster.name);
        (now > 0 && now != pid).then_some(())
    })
    .await;
    world.finish("adopted").await;
    assert_eq!(uid(&world.pods_on(cluster, "adopted").await), before, "the same Pod to its end");
    assert_eq!(world.runs("adopted").await, 1, "one attempt");
    assert_eq!(kubectl.ok("logs job/adopted").await, "began\ndone\n");
}

async fn an_api_server_that_is_down_costs_nothing(world: &World) {
    let (kubectl, cluster) = (&world.kubectl, &world.clusters[1]);
    kubectl.ok_with("apply -f -", world.job_on("through", LASTS, cluster)).await;
    kubectl.ok("wait --for=jsonpath={.status.ready}=1 job/through --timeout=90s").await;
    let before = uid(&world.pods_on(cluster, "through").await);
    let down = cluster.hold("kube-apiserver");
    // A job submitted during the outage is taken back and waits for a cluster that can run it.
    kubectl.ok_with("apply -f -", world.job_on("later", "echo late", cluster)).await;
    until_within(PATIENCE, "the hub to take it back", || async {
        let why = world.kubectl.ok("events --for job/later").await;
        why.contains("NotAccepted").then_some(())
    })
    .await;
    kubectl.ok("wait --for=condition=Placed=false job/later --timeout=90s").await;
    // Jobs that can run elsewhere do not wait for this cluster.
    until_within(PATIENCE, "the hub to count nothing there", || async {
        (books(world, cluster).await["total"] == 0).then_some(())
    })
    .await;
    let unreachable = format!("wait --for=condition=ClusterReachable=false clusters/{}", cluster.name);
    kubectl.ok(&unreachable).await;
    kubectl.ok_with("apply -f -", world.job("elsewhere", "echo done")).await;
    kubectl.ok("wait --for=condition=complete job/elsewhere --timeout=90s").await;
    drop(down);
    world.finish("through").await;
    kubectl.ok("wait --for=condition=complete job/later --timeout=90s").await;
    assert_eq!(uid(&world.pods_on(cluster, "through").await), before, "the same Pod to its end");
    assert_eq!(world.runs("through").await, 1);
    // An API server that is still starting can miss the agent's question, and the job is then taken back again.
    assert!(world.runs("later").await >= 2, "what was taken back is on record");
    for job in ["through", "later"] {
        assert_eq!(world.pods(job).await.len(), 1, "{job}: one Pod");
    }
}

async fn an_outage_on_purpose_is_over_in_time(world: &World) {
    let (kubectl, cluster) = (&world.kubectl, &world.clusters[0]);
    kubectl.ok_with("apply -f -", world.job_on("unheard", LASTS, cluster)).await;
    kubectl.ok("wait --for=jsonpath={.status.ready}=1 job/unheard --timeout=90s").await;
    let before = uid(&world.pods_on(cluster, "unheard").await);
    let fault = shown(&world.federation, &["chaos", "outage", &cluster.name, "--for", "20s"]);
    let id = fault["id"].as_str().expect("an id").to_owned();
    until_within(PATIENCE, "the hub to count nothing there", || async {
        (books(world, cluster).await["total"] == 0).then_some(())
    })
    .await;
    kubectl.ok_with("apply -f -", world.job("besides", "echo done")).await;
    kubectl.ok("wait --for=condition=complete job/besides --timeout=90s").await;
    assert!(world.pods_on(cluster, "besides").await.is_empty(), "it went to the cluster that answers");
    world.finish("unheard").await;
    assert_eq!(uid(&world.pods_on(cluster, "unheard").await), before, "the same Pod to its end");
    assert_eq!(world.runs("unheard").await, 1, "one attempt");
    let fault = fault_of(&world.federation, &id).await.expect("it is on record");
    assert_eq!((&fault["state"], &fault["confirmed"]), (&json!("reverted"), &json!(true)), "{fault:#}");
}

/// The uid of the one Pod there is.
fn uid(pods: &[Value]) -> Value {
    let [pod] = pods else { panic!("one Pod: {pods:?}") };
    json!(pod["metadata"]["uid"])
}
