//! `muster why` shows the layer that blocked or failed a job on a cluster, with that layer's own message.

use muster_e2e::bench::JSON;
use muster_e2e::local::{muster_exe, until_within};
use serde_json::{Value, json};
use tokio::process::Command;

use super::{LASTS, PATIENCE, World};

pub(super) async fn all(world: &World) {
    tokio::join!(
        an_image_that_is_not_there(world),
        a_pod_that_fits_no_node(world),
        Box::pin(a_pod_that_a_policy_refuses(world)),
        a_program_that_uses_too_much_memory(world),
        a_program_that_fails(world),
        a_pod_that_is_evicted(world),
        a_pod_that_is_deleted(world),
    );
    a_quota_that_is_used_up(world).await;
    a_namespace_that_is_being_deleted(world).await;
    world.kubectl.ok("delete job layer-image layer-node layer-policy layer-memory layer-program layer-evicted layer-deleted layer-quota --timeout=60s").await;
}

/// A job on the first cluster that is not tried again.
pub(super) fn job(world: &World, name: &str, script: &str) -> Value {
    let mut job = world.job_on(name, script, &world.clusters[0]);
    job["spec"]["backoffLimit"] = json!(0);
    job["spec"]["template"]["spec"]["terminationGracePeriodSeconds"] = json!(1);
    job
}

/// Waits until `muster why` names this layer with this evidence.
pub(super) async fn told(world: &World, job: &str, layer: &str, evidence: &str) {
    let row = until_within(PATIENCE, &format!("why of {job}"), || async {
        let mut command = Command::new(muster_exe());
        command.arg("why").arg("--kubeconfig").arg(world.federation.dir.join("kubeconfig"));
        command.args(["-n", &world.kubectl.namespace, "-o", "json", job]);
        let said = command.output().await.expect("it runs");
        let answer: Value = serde_json::from_slice(&said.stdout).ok()?;
        answer["pods"].as_array()?.first().cloned()
    })
    .await;
    let text = row["evidence"].as_str().unwrap_or_default();
    assert!(row["layer"] == layer && text.contains(evidence), "{job}: {row}");
    assert_eq!(row["cluster"], json!(world.clusters[0].name));
}

/// The job's own condition names the layer, too.
async fn failed_by(world: &World, job: &str, layer: &str) {
    let job = world.kubectl.get(&format!("job {job}")).await;
    let conditions = job["status"]["conditions"].as_array().expect("conditions");
    let failed = conditions.iter().find(|condition| condition["type"] == "Failed").expect("it failed");
    let message = failed["message"].as_str().unwrap_or_default();
    assert!(message.contains(&format!("the last pod failed by {layer}: ")), "{message}");
}

/// Asserts that the `PodsReady` condition names the layer while pods wait.
async fn held_up_by(world: &World, name: &str, layer: &str) {
    world.kubectl.ok(&format!("wait --for=condition=PodsReady=false job/{name} --timeout=30s")).await;
    let job = world.kubectl.get(&format!("job {name}")).await;
    let conditions = job["status"]["conditions"].as_array().expect("conditions");
    let ready = conditions.iter().find(|condition| condition["type"] == "PodsReady").expect("it waits");
    let message = ready["message"].as_str().unwrap_or_default();
    assert!(message.starts_with(&format!("{layer}: pod {name}-")), "{ready}");
}

async fn an_image_that_is_not_there(world: &World) {
    let mut job = job(world, "layer-image", "true");
    let container = &mut job["spec"]["template"]["spec"]["containers"][0];
    container["image"] = json!("docker.io/local/none:1");
    container["imagePullPolicy"] = json!("Never");
    world.kubectl.ok_with("apply -f -", job).await;
    told(world, "layer-image", "image", "ErrImageNeverPull").await;
    held_up_by(world, "layer-image", "image").await;
}

async fn a_pod_that_fits_no_node(world: &World) {
    let mut job = job(world, "layer-node", "true");
    let near =
        json!({"labelSelector": {"matchLabels": {"app": "none"}}, "topologyKey": "kubernetes.io/hostname"});
    job["spec"]["template"]["spec"]["affinity"] =
        json!({"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [near]}});
    world.kubectl.ok_with("apply -f -", job).await;
    told(world, "layer-node", "scheduling", "nodes are available").await;
    held_up_by(world, "layer-node", "scheduling").await;
}

async fn a_pod_that_a_policy_refuses(world: &World) {
    let cluster = &world.clusters[0];
    let rule = json!({
        "matchConstraints": {"resourceRules": [
            {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]},
        ]},
        "validations": [{
            "expression": "!has(object.metadata.labels) || !('unwanted' in object.metadata.labels)",
            "message": "nobody wants it",
        }],
    });
    let binding = json!({"policyName": "wanted", "validationActions": ["Deny"]});
    for (kind, spec) in [("ValidatingAdmissionPolicy", rule), ("ValidatingAdmissionPolicyBinding", binding)] {
        let api = "admissionregistration.k8s.io/v1";
        let object = json!({"apiVersion": api, "kind": kind, "metadata": {"name": "wanted"}, "spec": spec});
        let path = format!(
            "/apis/{api}/{}",
            if kind.ends_with("Binding") {
                "validatingadmissionpolicybindings"
            } else {
                "validatingadmissionpolicies"
            }
        );
        let reply = cluster.api().once(http::Method::POST, &path, JSON, object.to_string().into()).await;
        assert!(reply.as_ref().is_ok_and(|reply| reply.status.is_success()), "{reply:?}");
    }
    let policy = "validatingadmissionpolicy/wanted";
    let _both = ["validatingadmissionpolicybinding/wanted", policy]
        .map(|one| world.at_end(cluster, &["delete", one]));
    let mut job = job(world, "layer-policy", "true");
    job["spec"]["template"]["metadata"]["labels"]["unwanted"] = json!("yes");
    // The API server takes a moment to know the policy.
    let unwanted =
        ["run", "probe", "--image=none", "--labels=unwanted=yes", "--dry-run=server", "-o", "name"];
    until_within(PATIENCE, "the policy to hold", || async {
        world.on(cluster, &unwanted).await.is_empty().then_some(())
    })
    .await;
    world.kubectl.ok_with("apply -f -", job).await;
    told(world, "layer-policy", "policy", "nobody wants it").await;
    held_up_by(world, "layer-policy", "policy").await;
}

async fn a_program_that_uses_too_much_memory(world: &World) {
    // The kubelet may miss an OOM kill at the very start or end of a container. The program therefore allocates only
    // once it is reported as running, and the shell outlives it.
    let script = format!("{LASTS}; tail -c 200000000 /dev/zero; code=$?; sleep 3; exit $code");
    let mut job = job(world, "layer-memory", &script);
    job["spec"]["template"]["spec"]["containers"][0]["resources"]["limits"] = json!({"memory": "64Mi"});
    world.kubectl.ok_with("apply -f -", job).await;
    world.kubectl.ok("wait --for=jsonpath={.status.ready}=1 job/layer-memory --timeout=90s").await;
    let _may_be_killed_too = world.kubectl.run_line("exec job/layer-memory -- touch /tmp/over").await;
    world.kubectl.ok("wait --for=condition=failed job/layer-memory --timeout=90s").await;
    told(world, "layer-memory", "memory", "OOMKilled").await;
    failed_by(world, "layer-memory", "memory").await;
}

async fn a_program_that_fails(world: &World) {
    world.kubectl.ok_with("apply -f -", job(world, "layer-program", "exit 3")).await;
    world.kubectl.ok("wait --for=condition=failed job/layer-program --timeout=90s").await;
    told(world, "layer-program", "program", "exit code 3").await;
    failed_by(world, "layer-program", "program").await;
}

/// Applies a job, waits until it runs, and returns its Pod's name on the cluster.
async fn running(world: &World, job: Value, name: &str) -> String {
    world.kubectl.ok_with("apply -f -", job).await;
    world.kubectl.ok(&format!("wait --for=jsonpath={{.status.ready}}=1 job/{name} --timeout=90s")).await;
    let pods = world.pods_on(&world.clusters[0], name).await;
    pods[0]["metadata"]["name"].as_str().expect("a name").to_owned()
}

/// Evicts the pod as a drain would, which counts as a disruption for Jobs.
async fn a_pod_that_is_evicted(world: &World) {
    let cluster = &world.clusters[0];
    let pod = running(world, job(world, "layer-evicted", "sleep 600"), "layer-evicted").await;
    let eviction = json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod, "namespace": "team"}});
    let path = format!("/api/v1/namespaces/team/pods/{pod}/eviction");
    let body = eviction.to_string().into();
    let reply = cluster.api().once(http::Method::POST, &path, JSON, body).await.expect("an answer");
    assert!(reply.status.is_success(), "{reply:?}");
    world.kubectl.ok("wait --for=condition=failed job/layer-evicted --timeout=90s").await;
    told(world, "layer-evicted", "eviction", "EvictionByEvictionAPI").await;
    failed_by(world, "layer-evicted", "eviction").await;
}

/// A manual deletion is an ordinary failure, which a rule for disruptions does not ignore.
async fn a_pod_that_is_deleted(world: &World) {
    let mut job = job(world, "layer-deleted", "sleep 600");
    let rule = json!({"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget"}]});
    job["spec"]["podFailurePolicy"] = json!({"rules": [rule]});
    job["spec"]["template"]["spec"]["restartPolicy"] = json!("Never");
    let pod = running(world, job, "layer-deleted").await;
    world.on(&world.clusters[0], &["delete", "pod", "-n", "team", &pod, "--wait=false"]).await;
    world.kubectl.ok("wait --for=condition=failed job/layer-deleted --timeout=90s").await;
    told(world, "layer-deleted", "deletion", "deleted on the cluster").await;
    failed_by(world, "layer-deleted", "deletion").await;
}

async fn a_quota_that_is_used_up(world: &World) {
    let cluster = &world.clusters[0];
    world.forbid_pods(cluster, "team").await;
    world.kubectl.ok_with("apply -f -", job(world, "layer-quota", "true")).await;
    told(world, "layer-quota", "quota", "exceeded quota: none").await;
    held_up_by(world, "layer-quota", "quota").await;
    world.on(cluster, &["delete", "quota", "none", "-n", "team"]).await;
    world.kubectl.ok("wait --for=condition=complete job/layer-quota --timeout=90s").await;
    let done = world.kubectl.get("job layer-quota").await;
    assert!(!done["status"]["conditions"].to_string().contains("PodsReady"), "{done:#}");
}

/// The job waits until the namespace is deleted, which is then recreated for it.
async fn a_namespace_that_is_being_deleted(world: &World) {
    let (cluster, kubectl) = (&world.clusters[0], &world.kubectl);
    world.on(cluster, &["create", "namespace", "ending"]).await;
    world.on(cluster, &["create", "configmap", "last", "-n", "ending"]).await;
    let held = |by: Value| json!({"metadata": {"finalizers": by}}).to_string();
    let patch = ["patch", "configmap", "last", "-n", "ending", "--type=merge", "-p"];
    world.on(cluster, &[&patch[..], &[&held(json!(["muster.sh/test"]))]].concat()).await;
    world.on(cluster, &["delete", "namespace", "ending", "--wait=false"]).await;
    kubectl.ok("create namespace ending").await;
    let mut waits = job(world, "patient", "true");
    waits["metadata"]["namespace"] = json!("ending");
    kubectl.ok_with("apply -n ending -f -", waits).await;
    kubectl.ok("wait -n ending --for=condition=PodsReady=false job/patient --timeout=30s").await;
    let waiting = kubectl.get("-n ending job patient").await["status"]["conditions"].to_string();
    assert!(waiting.contains("cluster: pod patient-") && waiting.contains("being terminated"), "{waiting}");
    world.on(cluster, &[&patch[..], &[&held(Value::Null)]].concat()).await;
    kubectl.ok("wait -n ending --for=condition=complete job/patient --timeout=55s").await;
    kubectl.ok("delete namespace ending --timeout=30s").await;
    world.on(cluster, &["delete", "namespace", "ending", "--wait=false"]).await;
}
