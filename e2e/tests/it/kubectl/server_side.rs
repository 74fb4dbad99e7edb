//! `kubectl apply --server-side`: the change from client-side apply, conflicts, and the status of an external job.

use serde_json::{Value, json};

use super::run::Kubectl;

const APPLY: &str = "apply --server-side -f -";

pub async fn all(kubectl: &Kubectl) {
    takes_over_from_client_side(kubectl).await;
    conflicts(kubectl).await;
    status(kubectl).await;
}

fn settings(name: &str, data: &Value) -> Value {
    json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": data})
}

async fn takes_over_from_client_side(kubectl: &Kubectl) {
    kubectl.ok_with("apply -f -", settings("moved", &json!({"a": "1", "b": "1"}))).await;
    let said = kubectl.ok_with(APPLY, settings("moved", &json!({"a": "2"}))).await;
    assert_eq!(said.trim(), "configmap/moved serverside-applied");
    assert_eq!(kubectl.get("configmap moved").await["data"], json!({"a": "2"}));
}

async fn conflicts(kubectl: &Kubectl) {
    let (first, second) = (settings("shared", &json!({"a": "1"})), settings("shared", &json!({"a": "2"})));
    kubectl.ok_with(&format!("{APPLY} --field-manager ops"), &first).await;
    let refused = kubectl.refused(APPLY, &second).await;
    assert!(refused.contains(r#"conflict with "ops": .data.a"#), "{refused}");
    let diff =
        kubectl.run(&["diff", "--server-side", "--force-conflicts", "-f", "-"], &second.to_string()).await;
    assert!(diff.out.contains("+  a: \"2\""), "{}{}", diff.out, diff.err);
    kubectl.ok_with(&format!("{APPLY} --force-conflicts"), &second).await;
    let owners =
        "get configmap shared --show-managed-fields -o jsonpath={.metadata.managedFields[*].manager}";
    assert_eq!(kubectl.ok(owners).await, "kubectl");
}

async fn status(kubectl: &Kubectl) {
    let mut job = kubectl.job("external", "true");
    job["spec"]["managedBy"] = json!("example.com/controller");
    kubectl.ok_with(APPLY, &job).await;
    let conditions = ["SuccessCriteriaMet", "Complete"].map(|kind| json!({"type": kind, "status": "True"}));
    let time = "2026-01-01T00:00:00Z";
    job["status"] =
        json!({"startTime": time, "completionTime": time, "succeeded": 1, "conditions": conditions});
    kubectl.ok_with(&format!("{APPLY} --subresource status"), &job).await;
    kubectl.ok("wait --for condition=Complete job/external").await;
    let refused = kubectl
        .refused("patch job external --subresource status -p {\"status\":{\"conditions\":null}}", "")
        .await;
    assert!(refused.contains("cannot disable the terminal Complete=True condition"), "{refused}");
}
