//! Compares Muster's RayJobs with the KubeRay operator's, using real Ray.

use std::collections::{BTreeMap, BTreeSet};

use muster_e2e::kube::ray;
use muster_e2e::local::until_within;
use serde_json::{Value, json};

use super::super::{IMAGE, PATIENCE, World};
use super::{Twins, assert_same, sides};

const JOBS: &str = "/apis/ray.io/v1/namespaces/team/rayjobs";
/// Starts two actors. Each holds its node's only CPU, so one runs on the head and one on the worker.
const PROGRAM: &str = "import ray; ray.init(log_to_driver=False); \
    Actor = ray.remote(num_cpus=1)(type('Actor', (), {'where': lambda self: ray.util.get_node_ip_address()})); \
    actors = [Actor.remote(), Actor.remote()]; \
    print('ran on', len(set(ray.get([actor.where.remote() for actor in actors]))))";
/// Variables that Muster may omit: Ray's usage telemetry and a dashboard setting.
const NOT_READ: [&str; 3] =
    ["RAY_USAGE_STATS_KUBERAY_IN_USE", "RAY_USAGE_STATS_EXTRA_TAGS", "RAY_DASHBOARD_ENABLE_K8S_DISK_USAGE"];

pub async fn all(world: &World) {
    let (folder, [_, there]) = (tempfile::tempdir().expect("a folder"), sides(world));
    let running = ray::start_operator(there, "team", folder.path()).await.expect("it starts");
    let twins = Twins { world, document: training(), path: JOBS };
    // One after the other: two Ray clusters that start at once overload a small machine.
    let is_complete = |status: &Value| status["jobDeploymentStatus"] == "Complete";
    twins.submit_to_hub().await;
    let ours = twins.wait_at_hub(is_complete).await;
    twins.submit_upstream().await;
    let theirs = twins.wait_upstream(is_complete).await;
    let said = world.kubectl.ok("logs --tail=-1 -l job-name=twin-submitter-0").await;
    assert!(said.contains("\nran on 2\n"), "{said}");
    let pods = there.api().get("/api/v1/namespaces/team/pods").await.expect("Pods are listed");
    what_theirs_read_ours_read(&ours["spec"]["rayClusterSpec"], &pods);
    let [ours, theirs] = [(ours, world.kubectl.get("pods").await), (theirs, pods)].map(|(mut job, pods)| {
        let spec = job["spec"].as_object_mut().expect("a spec");
        spec.retain(|field, _| field != "rayClusterSpec" && field != "submitterPodTemplate");
        let told = ["jobStatus", "jobDeploymentStatus", "succeeded", "failed", "message"];
        let told = told.map(|name| (name, job["status"][name].clone()));
        let cluster = job["status"]["rayClusterName"].as_str().expect("a name");
        json!({"spec": job["spec"], "status": BTreeMap::from(told), "nodes": nodes(&pods, cluster)})
    });
    assert_same(&ours, &theirs);
    twins.delete().await;
    until_within(PATIENCE, "the operator's cluster to go", || async {
        let nodes = "/api/v1/namespaces/team/pods?labelSelector=ray.io/node-type";
        (there.api().get(nodes).await.ok()?["items"] == json!([])).then_some(())
    })
    .await;
    drop(running);
    a_head_without_its_dashboard_fails_the_job(world).await;
}

async fn a_head_without_its_dashboard_fails_the_job(world: &World) {
    let mut document = training();
    document["metadata"]["name"] = json!("no-dashboard");
    let cluster = &mut document["spec"]["rayClusterSpec"];
    cluster["workerGroupSpecs"] = json!([]);
    // An address of no interface, on which the dashboard cannot listen.
    cluster["headGroupSpec"]["rayStartParams"]["dashboard-host"] = json!("192.0.2.1");
    let job = Twins { world, document, path: JOBS };
    job.submit_to_hub().await;
    job.wait_at_hub(|status| status["jobDeploymentStatus"] == "Failed").await;
    world.kubectl.ok("delete rayjob no-dashboard --timeout=60s").await;
}

fn training() -> Value {
    let pod = |container: &str, restarts: &str| {
        let mut pod = ray::pod(IMAGE, container).expect("Ray is there");
        pod["spec"]["restartPolicy"] = json!(restarts);
        pod
    };
    let parameters = json!({"num-cpus": "1", "object-store-memory": "80000000"});
    json!({
        "apiVersion": "ray.io/v1", "kind": "RayJob", "metadata": {"name": "twin"},
        "spec": {
            "entrypoint": format!("python -c \"{PROGRAM}\""),
            "submitterPodTemplate": pod("ray-job-submitter", "Never"),
            "rayClusterSpec": {
                "rayVersion": "2.61.0",
                "headGroupSpec": {"rayStartParams": parameters, "template": pod("ray-head", "Always")},
                "workerGroupSpecs": [{
                    "groupName": "small", "replicas": 1, "minReplicas": 1, "maxReplicas": 1,
                    "rayStartParams": parameters, "template": pod("ray-worker", "Always"),
                }],
            },
        },
    })
}

/// Labels of the nodes of a Ray cluster, by type.
fn nodes(pods: &Value, cluster: &str) -> BTreeMap<String, Value> {
    let of_node = |pod: &Value| {
        let labels = &pod["metadata"]["labels"];
        let kind = labels["ray.io/node-type"].as_str()?;
        let names = [
            "ray.io/cluster",
            "ray.io/group",
            "ray.io/identifier",
            "ray.io/is-ray-node",
            "app.kubernetes.io/name",
        ];
        let known = names.map(|name| labels[name].as_str().unwrap_or("").replace(cluster, "CLUSTER"));
        Some((kind.to_owned(), json!(known)))
    };
    pods["items"].as_array().expect("a list").iter().filter_map(of_node).collect()
}

/// Asserts that Muster sets every variable that the operator sets, except `NOT_READ`.
fn what_theirs_read_ours_read(cluster: &Value, pods: &Value) {
    let names = |container: &Value| -> BTreeSet<String> {
        let variables = container["env"].as_array().expect("there are some").iter();
        variables.filter_map(|one| one["name"].as_str()).map(str::to_owned).collect()
    };
    for (kind, group) in [("head", &cluster["headGroupSpec"]), ("worker", &cluster["workerGroupSpecs"][0])] {
        let mut pods = pods["items"].as_array().expect("a list").iter();
        let pod =
            pods.find(|pod| pod["metadata"]["labels"]["ray.io/node-type"] == kind).expect("it is there");
        let ours = names(&group["template"]["spec"]["containers"][0]);
        let missing = &names(&pod["spec"]["containers"][0]) - &ours;
        assert!(missing.iter().all(|name| NOT_READ.contains(&&**name)), "{kind}: {missing:?}");
    }
}
