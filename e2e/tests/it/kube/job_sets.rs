//! A JobSet on a real cluster: pods with the controller's labels and names, a Service between them, one restart.

use muster_e2e::local::until_within;
use serde_json::{Value, json};

use super::{IMAGE, LASTS, PATIENCE, World, held_to};
use crate::job_sets::job_set;

pub(super) async fn all(world: &World) {
    let (kubectl, cluster) = (&world.kubectl, &world.clusters[0]);
    let worker = "[ $RESTART = 1 ] || exit 3; hostname; until [ -e /tmp/never ]; do sleep 0.2; done";
    let mut set = job_set("crew", IMAGE, &[("driver", 1, LASTS), ("workers", 2, worker)]);
    set["spec"]["failurePolicy"] = json!({"maxRestarts": 5});
    set["spec"]["successPolicy"] = json!({"operator": "All", "targetReplicatedJobs": ["driver"]});
    kubectl.ok_with("apply -f -", held_to(cluster, set)).await;
    until_within(PATIENCE, "all pods to run together after the restart", || async {
        let said = ["get", "pods", "-n", "team", "-l", "jobset.sigs.k8s.io/restart-attempt=1", "-o", "json"];
        let list: Value = serde_json::from_str(&world.on(cluster, &said).await).unwrap_or_default();
        let running =
            list["items"].as_array()?.iter().filter(|pod| pod["status"]["phase"] == "Running").count();
        (running == 3).then(|| as_their_controller_makes_them(&list["items"]))
    })
    .await;
    let service = ["get", "service", "crew", "-n", "team", "-o", "jsonpath={.spec.clusterIP}"];
    assert_eq!(world.on(cluster, &service).await, "None");
    let of_driver = "jobset.sigs.k8s.io/restart-attempt=1,jobset.sigs.k8s.io/replicatedjob-name=driver";
    let driver = world.on(cluster, &["-n", "team", "get", "pods", "-o", "name", "-l", of_driver]).await;
    world.on(cluster, &["-n", "team", "exec", driver.trim(), "--", "touch", "/tmp/over"]).await;
    kubectl.ok("wait --for=condition=completed jobset/crew --timeout=90s").await;
    assert_eq!(kubectl.get("jobset crew").await["status"]["restarts"], 1);
    kubectl.ok("delete jobset crew --timeout=60s").await;
    until_within(PATIENCE, "the Service to go with the last pod", || async {
        world.on(cluster, &service).await.is_empty().then_some(())
    })
    .await;
}

fn as_their_controller_makes_them(pods: &Value) {
    let pods = pods.as_array().expect("a list");
    let second = pods.iter().find(|pod| {
        let labels = &pod["metadata"]["labels"];
        labels["jobset.sigs.k8s.io/replicatedjob-name"] == "workers"
            && labels["jobset.sigs.k8s.io/job-index"] == "1"
    });
    let pod = second.expect("the second worker");
    let (metadata, spec) = (&pod["metadata"], &pod["spec"]);
    assert!(
        metadata["name"].as_str().is_some_and(|name| name.starts_with("crew-workers-1-0-")),
        "{metadata}"
    );
    assert_eq!((&spec["hostname"], &spec["subdomain"]), (&json!("crew-workers-1-0"), &json!("crew")));
    for (name, want) in [
        ("jobset-name", "crew"),
        ("replicatedjob-replicas", "2"),
        ("global-replicas", "3"),
        ("job-global-index", "2"),
        ("job-group-index", "2"),
        ("group-name", "default"),
    ] {
        let name = format!("jobset.sigs.k8s.io/{name}");
        assert_eq!(
            (&metadata["labels"][&name], &metadata["annotations"][&name]),
            (&json!(want), &json!(want)),
            "{name}"
        );
    }
    assert_eq!(metadata["labels"]["batch.kubernetes.io/job-name"], "crew-workers-1");
    assert_eq!(metadata["annotations"]["batch.kubernetes.io/job-completion-index"], "0");
}
