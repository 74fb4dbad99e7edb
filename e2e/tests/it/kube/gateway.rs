//! A small HTTP server under a kubelet, reached through the gateway while it is replaced.

use muster_e2e::local::web::{self, Caller};
use serde_json::{Value, json};

use super::{IMAGE, World};
use crate::gateway::load::Load;

pub(super) async fn all(world: &World) {
    let kubectl = &world.kubectl;
    let caller = Caller::admin(&world.federation, "team/web");
    kubectl.ok_with("apply -f -", web::service()).await;
    kubectl.ok_with("apply -f -", pod("one")).await;
    kubectl.ok("wait --for=condition=Ready pod/one --timeout=90s").await;
    caller.wait_for("200 one").await;
    let mut load = Load::start(&caller, &[0, 0]);
    kubectl.ok_with("apply -f -", pod("two")).await;
    kubectl.ok("wait --for=condition=Ready pod/two --timeout=90s").await;
    kubectl.ok("delete pod one --timeout=60s").await;
    load.passes("a replacement", 50).await;
    assert_eq!(caller.ask("/", None).await, "200 two\n");
    drop(load);
    kubectl.ok("delete pod two --timeout=60s").await;
}

fn pod(name: &str) -> Value {
    let mut pod = template(name);
    pod["apiVersion"] = json!("v1");
    pod["kind"] = json!("Pod");
    pod["metadata"]["name"] = json!(name);
    pod["spec"]["restartPolicy"] = json!("Never");
    pod
}

fn template(answer: &str) -> Value {
    let container = json!({
        "name": "main",
        "image": IMAGE,
        "command": ["sh", "-c", format!("echo {answer} > /tmp/index.html; exec httpd -f -p 8080 -h /tmp")],
        "ports": [{"name": "http", "containerPort": 8080}],
        "readinessProbe": {"tcpSocket": {"port": 8080}, "periodSeconds": 1},
    });
    json!({"metadata": {"labels": {"app": "web"}}, "spec": {"shareProcessNamespace": true, "containers": [container]}})
}
