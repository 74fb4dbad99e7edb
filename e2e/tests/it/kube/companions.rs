//! A user's Pod on a cluster, with its claim, account, Service, budget and policy.

use muster_e2e::local::until_within;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::{IMAGE, PATIENCE, World, held_to};

const KINDS: &str = "serviceaccounts,services,pvc,pdb,netpol";

pub(super) async fn all(world: &World) {
    crate::bare_pods::a_shell_on_a_terminal(&world.kubectl, IMAGE).await;
    let (kubectl, cluster) = (&world.kubectl, world.clusters.last().expect("a cluster"));
    let folder = tempfile::tempdir().expect("a folder");
    let volume = json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "disk"}, "spec": {
        "accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"}, "hostPath": {"path": folder.path()}}});
    let file = folder.path().join("volume.json");
    std::fs::write(&file, volume.to_string()).expect("written");
    world.on(cluster, &["create", "-f", &file.to_string_lossy()]).await;
    let _volume = world.at_end(cluster, &["delete", "pv", "disk", "--wait=false"]);
    let _claim = world.at_end(cluster, &["delete", "pvc", "web", "-n", "team", "--wait=false"]);
    // The namespace exists only if an earlier test ran a job on this cluster.
    world.on(cluster, &["create", "namespace", "team"]).await;
    world
        .on(cluster, &["create", "pdb", "theirs", "-n", "team", "--selector=a=b", "--min-available=1"])
        .await;
    let _budget = world.at_end(cluster, &["delete", "pdb", "theirs", "-n", "team"]);
    kubectl.ok("create pdb theirs --selector=app=web --min-available=0").await;
    kubectl.ok_with("apply -f -", companions()).await;
    kubectl
        .ok_with(
            "apply -f -",
            held_to(cluster, pod("web", "echo kept > /data/index.html; httpd -f -p 8080 -h /data")),
        )
        .await;
    kubectl.ok("wait --for=condition=Ready pod/web --timeout=90s").await;
    let there =
        async |line: &str| world.on(cluster, &format!("-n team {line}").split(' ').collect::<Vec<_>>()).await;
    let ours =
        async || there(&format!("get {KINDS} -l muster.sh/owner -o jsonpath={{.items[*].kind}}")).await;
    assert_eq!(there("get pod web -o jsonpath={.status.phase}").await, "Running");
    assert_eq!(
        ours().await,
        "ServiceAccount Service PersistentVolumeClaim PodDisruptionBudget NetworkPolicy"
    );
    assert_eq!(there("get serviceaccount web -o jsonpath={.metadata.annotations.role}").await, "trainer");
    until_within(PATIENCE, "a warning", || async {
        kubectl
            .ok("events --for pod/web")
            .await
            .contains("PodDisruptionBudget theirs is not applied")
            .then_some(())
    })
    .await;
    the_service_is_forwarded(world).await;

    kubectl.ok("delete netpol web").await;
    until_within(PATIENCE, "the Service's policy in its place", || async {
        (there("get netpol -o jsonpath={.items[*].metadata.name}").await == "muster-service-web")
            .then_some(())
    })
    .await;
    kubectl.ok("delete pod web --timeout=60s").await;
    kubectl.ok_with("apply -f -", pod("reader", "cat /data/index.html")).await;
    kubectl.ok("wait --for=jsonpath={.status.phase}=Succeeded pod/reader --timeout=90s").await;
    assert_eq!(kubectl.ok("logs reader").await, "kept\n");
    assert!(kubectl.ok("get pvc web").await.contains(&cluster.name));
    until_within(PATIENCE, "the budget to go", || async { ours().await.ends_with("Claim").then_some(()) })
        .await;
    kubectl.ok("delete pod reader").await;
    until_within(PATIENCE, "all but the claim to go", || async {
        (ours().await == "PersistentVolumeClaim").then_some(())
    })
    .await;
}

async fn the_service_is_forwarded(world: &World) {
    let mut forward = world.kubectl.start("port-forward service/web :80");
    let line = forward.line_with("Forwarding from").await;
    let mut connection =
        TcpStream::connect(line.split(' ').nth(2).expect("an address")).await.expect("kubectl listens");
    connection.write_all(b"GET / HTTP/1.0\r\n\r\n").await.expect("sent");
    let mut answer = String::new();
    connection.read_to_string(&mut answer).await.expect("an answer");
    assert!(answer.ends_with("\r\n\r\nkept\n"), "{answer}");
}

fn companions() -> Value {
    let (labels, size) = (json!({"app": "web"}), json!({"requests": {"storage": "1Gi"}}));
    let items = [
        (
            "v1",
            "Service",
            json!({"type": "NodePort", "selector": labels, "ports": [{"port": 80, "targetPort": 8080}]}),
        ),
        ("v1", "PersistentVolumeClaim", json!({"accessModes": ["ReadWriteOnce"], "resources": size})),
        ("policy/v1", "PodDisruptionBudget", json!({"minAvailable": 0, "selector": {"matchLabels": labels}})),
        ("networking.k8s.io/v1", "NetworkPolicy", json!({"ingress": [{}]})),
    ];
    let mut items = Vec::from(items.map(|(version, kind, spec)| json!({"apiVersion": version, "kind": kind, "metadata": {"name": "web"}, "spec": spec})));
    items.push(json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "web", "annotations": {"role": "trainer"}}}));
    json!({"apiVersion": "v1", "kind": "List", "items": items})
}

fn pod(name: &str, script: &str) -> Value {
    let mut container = json!({"name": "main", "image": IMAGE, "command": ["sh", "-c", script], "volumeMounts": [{"name": "data", "mountPath": "/data"}]});
    container["readinessProbe"] = json!({"tcpSocket": {"port": 8080}, "periodSeconds": 1});
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": {"app": "web"}}, "spec": {
        "restartPolicy": "Never", "serviceAccountName": "web", "shareProcessNamespace": true, "containers": [container],
        "volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "web"}}]}})
}
