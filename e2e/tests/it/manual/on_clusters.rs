//! Runs the manual's blocks that need real clusters. They install and remove the agent's rights, so the stage `manual`
//! gives them clusters of their own.

use muster_e2e::kube::{Handle, MUSTER, RACK, clusters};
use muster_e2e::tools::{Tool, or_skip};
use serde_json::{Value, json};

use super::block;
use super::script::PRELUDE;
use crate::kube::IMAGE;
use crate::sandbox::{self, Network};

const KUBERNETES: &str = "docs/operate/kubernetes.md";
const INSTALL: &str = "docs/operate/install.md";
const OUR_IMAGE: (&str, &str) = ("registry.example/muster:0.3.0", MUSTER);

#[test]
fn documented_commands_succeed_on_clusters() {
    let Some(clusters) = clusters() else { return };
    let Some([kubectl, helm]) = or_skip([Tool::Kubectl134, Tool::Helm]) else { return };
    let [oregon, berlin] = [&clusters[0], &clusters[1]];
    let setup = format!(
        "{PRELUDE}\nclusters='{}' busybox={IMAGE}\n. \"$CHECKOUT/e2e/shell/manual/clusters.sh\"",
        kubeconfig([("gpu-berlin", berlin), ("gpu-oregon", oregon)])
    );
    for steps in [agents_beside_the_hub(oregon), agent_in_the_cluster(oregon), hub_in_the_cluster()] {
        let script = format!("{setup}\n{}\nexit 0\n", steps.join("\n"));
        sandbox::run_in(Network::Shared, &script, &[("kubectl", &kubectl), ("helm", &helm)])
            .unwrap_or_else(|output| panic!("{output}"));
    }
}

fn agents_beside_the_hub(cluster: &Handle) -> Vec<String> {
    let rack = format!("{RACK}=first");
    let names = [("gpu-7", &*cluster.node()), ("topology.kubernetes.io/zone=eu-central-1a", &*rack)];
    vec![
        block(KUBERNETES, "kubectl apply -f deploy/agent/rbac.yaml", &[]),
        block(KUBERNETES, "muster up --kube", &[]),
        "muster wait job/train".into(),
        // No member runs processes, so nothing warns that the image is ignored.
        "kubectl delete -f job.yaml\nkubectl apply -f job.yaml --dry-run=server --warnings-as-errors".into(),
        block(KUBERNETES, "kubectl drain gpu-7", &names),
        "kubectl get nodes | grep SchedulingDisabled".into(),
        format!("kubectl uncordon --selector {rack}"),
    ]
}

fn agent_in_the_cluster(cluster: &Handle) -> Vec<String> {
    let address = cluster.our_address();
    let anew = format!("clear_cluster\nmuster up --listen {address}");
    let may_read_secrets =
        "at_cluster auth can-i get secrets --as system:serviceaccount:muster-system:muster-agent";
    vec![
        "clear_cluster".into(),
        block(KUBERNETES, "muster up --listen", &[("10.0.0.5", &address), OUR_IMAGE]),
        "wait_until_joined".into(),
        anew.clone(),
        block(KUBERNETES, "helm install muster-agent", &[OUR_IMAGE]),
        "wait_until_joined".into(),
        anew,
        "at_cluster create namespace team-a\nat_cluster create namespace team-b".into(),
        block(KUBERNETES, "--namespaces team-a,team-b", &[OUR_IMAGE]),
        "wait_until_joined".into(),
        format!("{may_read_secrets} --namespace team-b"),
        format!("test \"$({may_read_secrets} --namespace default || true)\" = no"),
    ]
}

fn hub_in_the_cluster() -> Vec<String> {
    let replicas =
        [0, 1, 2].map(|number| format!("muster-hub-{number}.muster-hub.muster-system.svc")).join(",");
    let names = [OUR_IMAGE, ("a.example.com,b.example.com,c.example.com", &*replicas)];
    vec![
        "clear_cluster\npublish_hub &".into(),
        block(INSTALL, "--members-address", &names),
        "wait_until_joined\nmuster wait job/train".into(),
        "clear_cluster\nunset KUBECONFIG\nrm -r ~/.local/share/muster/hub".into(),
        block(INSTALL, "helm install muster-hub", &[OUR_IMAGE, (" --address muster.example.com", "")]),
        "kubectl --namespace muster-system rollout status statefulset/muster-hub".into(),
        // Without an address, the kubeconfig expects a forwarded port.
        "while true; do kubectl -n muster-system port-forward service/muster 7440 || true; done &".into(),
        "wait_for muster get namespaces --kubeconfig ~/.local/share/muster/hub/kubeconfig".into(),
    ]
}

/// Returns an administrator's kubeconfig with these contexts. The last one is current.
fn kubeconfig(contexts: [(&str, &Handle); 2]) -> Value {
    let entries = |list: &str, field: &str| {
        contexts.map(|(name, cluster)| {
            let text = std::fs::read(cluster.file("kubeconfig")).expect("a kubeconfig");
            let own: Value = serde_json::from_slice(&text).expect("JSON");
            json!({"name": name, field: own[list][0][field]})
        })
    };
    json!({
        "apiVersion": "v1", "kind": "Config", "current-context": contexts[1].0,
        "clusters": entries("clusters", "cluster"), "users": entries("users", "user"),
        "contexts": contexts.map(|(name, _)| json!({"name": name, "context": {"cluster": name, "user": name}})),
    })
}
