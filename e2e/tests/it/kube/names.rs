//! Pods of an Indexed job find each other on the cluster network: through environment variables, and through DNS names
//! of a Service submitted with the job.

use muster_e2e::local::until_within;
use serde_json::{Value, json};

use super::kinds::say;
use super::{PATIENCE, World};

pub(super) async fn all(world: &World) {
    tokio::join!(ranks_are_told_where_the_first_listens(world), a_service_comes_with_its_job(world));
}

/// Returns a job whose second pod sends `text` to the first at `address`.
fn pair(world: &World, name: &str, text: &str, address: &str) -> Value {
    let other = say(text, address, "$MASTER_PORT");
    let script = format!("if [ $JOB_COMPLETION_INDEX = 0 ]; then nc -l -p $MASTER_PORT; else {other}; fi");
    let mut job = world.job(name, &script);
    job["spec"]["completionMode"] = json!("Indexed");
    (job["spec"]["completions"], job["spec"]["parallelism"]) = (json!(2), json!(2));
    job
}

async fn complete(world: &World, name: &str) -> String {
    world.kubectl.ok(&format!("wait --for=condition=complete job/{name} --timeout=59s")).await;
    let first = format!("logs -l job-name={name},batch.kubernetes.io/job-completion-index=0");
    world.kubectl.ok(&first).await
}

async fn ranks_are_told_where_the_first_listens(world: &World) {
    let job = pair(world, "told", "rank $RANK of $WORLD_SIZE", "$MASTER_ADDR");
    world.kubectl.ok_with("apply -f -", job).await;
    assert_eq!(complete(world, "told").await, "rank 1 of 2\n");
    world.kubectl.ok("delete job told --timeout=59s").await;
}

/// Follows the Kubernetes documentation on Jobs with pod-to-pod communication.
async fn a_service_comes_with_its_job(world: &World) {
    let service = json!({
        "apiVersion": "v1", "kind": "Service", "metadata": {"name": "friends"},
        "spec": {"clusterIP": "None", "selector": {"job-name": "meet"}},
    });
    let mut job = pair(world, "meet", "from $(hostname)", "meet-0.friends");
    job["spec"]["template"]["spec"]["subdomain"] = json!("friends");
    let both = json!({"apiVersion": "v1", "kind": "List", "items": [service, job]});
    world.kubectl.ok_with("apply -f -", both).await;
    assert_eq!(complete(world, "meet").await, "from meet-1\n");
    let selectors = || async {
        let said = ["get", "service", "friends", "-n", "team", "-o", "jsonpath={.spec.selector}"];
        let mut all = String::new();
        for cluster in &world.clusters {
            all += &world.on(cluster, &said).await;
        }
        all
    };
    assert_eq!(selectors().await, r#"{"job-name":"meet"}"#);
    world.kubectl.ok("delete job/meet service/friends --timeout=59s").await;
    until_within(PATIENCE, "the Service to go with the last pod", || async {
        selectors().await.is_empty().then_some(())
    })
    .await;
}
