//! ConfigMaps, Secrets and service accounts that a template names, on the cluster that runs it.

use muster_e2e::local::until_within;
use serde_json::{Value, json};

use super::{PATIENCE, World};

pub(super) async fn all(world: &World) {
    what_a_template_names_travels_and_goes(world).await;
    what_belongs_to_the_cluster_is_left_alone(world).await;
    a_document_may_be_as_large_as_a_cluster_takes_it(world).await;
}

/// Returns a job that prints its ConfigMap and Secret values.
fn reader(world: &World, name: &str) -> Value {
    let mut job = world.job_on(name, "cat /etc/settings/color; echo; echo $PASSWORD", &world.clusters[0]);
    let pod = &mut job["spec"]["template"]["spec"];
    pod["serviceAccountName"] = json!("trainer");
    pod["imagePullSecrets"] = json!([{"name": "registry"}]);
    pod["volumes"] = json!([{"name": "settings", "configMap": {"name": "settings"}}]);
    pod["containers"][0]["volumeMounts"] = json!([{"name": "settings", "mountPath": "/etc/settings"}]);
    let from = json!({"secretKeyRef": {"name": "login", "key": "password"}});
    pod["containers"][0]["env"] = json!([{"name": "PASSWORD", "valueFrom": from}]);
    job
}

async fn what_a_template_names_travels_and_goes(world: &World) {
    let (kubectl, cluster) = (&world.kubectl, &world.clusters[0]);
    kubectl.ok("create configmap settings --from-literal=color=green").await;
    kubectl.ok("create secret docker-registry registry --docker-server=r --docker-username=u --docker-password=p").await;
    kubectl.ok_with("apply -f -", reader(world, "first")).await;
    // The pod waits for the Secret, as on any cluster, and starts once it exists.
    until_within(PATIENCE, "why it waits", || async {
        let mirror = kubectl.get("pods -l job-name=first").await;
        mirror.to_string().contains("CreateContainerConfigError").then_some(())
    })
    .await;
    kubectl.ok("create secret generic login --from-literal=password=hush").await;
    kubectl.ok_with("apply -f -", reader(world, "second")).await;
    kubectl.ok("wait --for=condition=complete job/first job/second --timeout=90s").await;
    assert_eq!(kubectl.ok("logs job/first").await, "green\nhush\n");
    let of_ours =
        ["get", "configmaps,secrets,serviceaccounts", "-n", "team", "-l", "muster.sh/owner", "-o", "name"];
    let all = "configmap/settings\nsecret/login\nsecret/registry\nserviceaccount/trainer\n";
    assert_eq!(world.on(cluster, &of_ours).await, all);
    let kind = ["get", "secret", "registry", "-n", "team", "-o", "jsonpath={.type}"];
    assert_eq!(world.on(cluster, &kind).await, "kubernetes.io/dockerconfigjson");
    kubectl.ok("delete job first --timeout=60s").await;
    until_within(PATIENCE, "one Pod to go", || async { world.pods("first").await.is_empty().then_some(()) })
        .await;
    assert_eq!(world.on(cluster, &of_ours).await, all, "the other job still names them");
    kubectl.ok("delete job second --timeout=60s").await;
    until_within(PATIENCE, "what nobody names to go", || async {
        world.on(cluster, &of_ours).await.is_empty().then_some(())
    })
    .await;
}

async fn what_belongs_to_the_cluster_is_left_alone(world: &World) {
    let (kubectl, cluster) = (&world.kubectl, &world.clusters[0]);
    world
        .on(cluster, &["create", "configmap", "settings", "-n", "team", "--from-literal=color=theirs"])
        .await;
    kubectl.ok_with("apply -f -", reader(world, "third")).await;
    until_within(PATIENCE, "why it waits", || async {
        kubectl.ok("events --for job/third").await.contains("NameTaken").then_some(())
    })
    .await;
    kubectl.ok("delete job third --timeout=60s").await;
    let color = ["get", "configmap", "settings", "-n", "team", "-o", "jsonpath={.data.color}"];
    assert_eq!(world.on(cluster, &color).await, "theirs");
    world.on(cluster, &["delete", "configmap", "settings", "-n", "team"]).await;
}

async fn a_document_may_be_as_large_as_a_cluster_takes_it(world: &World) {
    let (kubectl, cluster) = (&world.kubectl, &world.clusters[0]);
    const BYTES: usize = 1_000_000;
    let text = "muster ".repeat(BYTES / 7);
    let large = json!({
        "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "large"}, "data": {"text": text},
    });
    // Use create: apply would duplicate the data in an annotation.
    kubectl.ok_with("create -f -", large).await;
    let mut job = world.job_on("large", "wc -c < /etc/large/text", cluster);
    let pod = &mut job["spec"]["template"]["spec"];
    pod["volumes"] = json!([{"name": "large", "configMap": {"name": "large"}}]);
    pod["containers"][0]["volumeMounts"] = json!([{"name": "large", "mountPath": "/etc/large"}]);
    kubectl.ok_with("apply -f -", job).await;
    kubectl.ok("wait --for=condition=complete job/large --timeout=55s").await;
    assert_eq!(kubectl.ok("logs job/large").await.trim(), text.len().to_string());
    kubectl.ok("delete job/large configmap/large --timeout=55s").await;
}
