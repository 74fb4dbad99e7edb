//! Deployments with kubectl, on process members.

use serde_json::json;

use super::load::Load;
use super::world::{World, deployment};

#[tokio::test(flavor = "multi_thread")]
async fn a_version_that_never_becomes_ready_is_undone_while_the_old_one_serves() {
    let Some(world) = World::new(1).await else { return };
    let shell = &world.shell;
    let mut web = deployment("old");
    web["metadata"]["annotations"] =
        json!({"kubernetes.io/change-cause": "the first", "muster.sh/spare-spot-replicas": "1"});
    world.apply(&web).await;
    world.run("kubectl scale deployment web --replicas 2; kubectl rollout status deployment/web").await;
    shell.ok("admin", "kubectl get deployments", "2/2").await;
    shell.wait_for("admin", "kubectl get pods -l muster.sh/capacity=on-demand", "No resources").await;
    world.admin.wait_for("200 old").await;
    let mut load = Load::start(&world.admin, &[0]);

    let container = json!({"name": web["spec"]["template"]["spec"]["containers"][0]["name"], "command": ["sleep"], "args": ["600"]});
    let patch =
        json!({"spec": {"progressDeadlineSeconds": 3, "template": {"spec": {"containers": [container]}}}});
    world.run(&format!("kubectl patch deployment web -p '{patch}'")).await;
    shell.refused("admin", "kubectl rollout status deployment/web", "exceeded its progress deadline").await;
    world.run("kubectl rollout undo deployment/web; kubectl rollout status deployment/web").await;
    let history = shell.ok("admin", "kubectl rollout history deployment/web", "3         the first").await;
    assert!(!history.contains("\n1 "), "the first ReplicaSet is used again: {history}");
    shell.ok("admin", "kubectl describe deployment web", "spare-spot-replicas: 1").await;
    load.passes("a failed rollout", 100).await;
    drop(load);

    world.run("kubectl scale deployment web --current-replicas 2 --replicas 0").await;
    world.admin.wait_for("503").await;
    world.run("kubectl delete deployment web").await;
    shell.wait_for("admin", "kubectl get replicasets,pods", "No resources").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_budget_admits_one_of_several_evictions_at_once() {
    let Some(world) = World::new(1).await else { return };
    world.run("kubectl create deployment idle --image none --replicas 4 -- sleep 600").await;
    world.run("kubectl create pdb idle --selector app=idle --max-unavailable 1; kubectl rollout status deployment/idle").await;
    // A successor would make room in the budget.
    world.run("kubectl create quota none --hard count/pods=0").await;
    world.shell.write("eviction", r#"{"apiVersion": "policy/v1", "kind": "Eviction"}"#);
    let evict = "kubectl create -f eviction --raw /api/v1/namespaces/default/pods/${pod#pod/}/eviction";
    let answers =
        world.run(&format!("for pod in $(kubectl get pods -o name); do {evict} & done; wait")).await;
    assert_eq!(answers.matches("Success").count(), 1, "{answers}");
    assert_eq!(answers.matches("idle needs 3 ready pods").count(), 3, "{answers}");
    world.shell.wait_for("admin", "kubectl describe deployment idle", "exceeded quota").await;
    world.run("kubectl delete quota none; kubectl rollout status deployment/idle").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_team_deploys_only_in_its_namespace_and_within_its_pod_security() {
    let Some(world) = World::new(1).await else { return };
    let shell = &world.shell;
    world.run("kubectl create namespace team; muster user add ada --out ada").await;
    world.run("kubectl -n team create rolebinding ada --clusterrole edit --user ada").await;
    let create = |name: &str| format!("kubectl -n team create deployment {name} --image none -- sleep 600");
    shell.ok("ada", &create("own"), "created").await;
    shell.ok("ada", "kubectl -n team rollout status deployment/own", "successfully").await;
    shell.refused("ada", "kubectl -n default get deployments", "orbidden").await;
    shell.refused("ada", "kubectl -n team label replicasets --all edited=yes", "MethodNotAllowed").await;
    shell.wait_for("admin", "muster cost -n team --by user", "ada").await;
    world.run("kubectl label namespace team pod-security.kubernetes.io/enforce=restricted").await;
    shell.refused("ada", &create("second"), "violates PodSecurity").await;
}
