//! The client libraries of other projects work on the hub, and every replica continues every list.

mod everyday;

use std::path::Path;
use std::process::Command;

use http::Method;
use muster_e2e::local::{Federation, Options};
use muster_e2e::tools::{self, Tool};
use serde_json::{Value, json};

const PYTHON_CHECK: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/kube/python/check.py");
const ARGO_RULES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/argocd/health.yaml");
const GENERATOR_CHECK: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/kube/generator/check.py");

/// Runs a program against the hub. It prints `ok` if all its checks pass.
fn check(federation: &Federation, program: &Path, arguments: &[&str]) {
    let mut command = Command::new(program);
    command.args(arguments).env("KUBECONFIG", federation.dir.join("kubeconfig"));
    let output = command.output().unwrap();
    assert!(output.stdout == b"ok\n", "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
}

#[test]
fn client_go_and_flux_work() {
    let Some([go]) = tools::or_skip([Tool::Clients]) else { return };
    let federation = Federation::start(&Options::steady());
    check(&federation, &go, &["informer", "default"]);
    check(&federation, &go, &["flux", "flux"]);
    check(&federation, &go, &["openapi", "default"]);
    check(&federation, &go, &["health", ARGO_RULES]);
}

#[test]
fn the_python_clients_work() {
    let Some([python, generator]) = tools::or_skip([Tool::PythonClient, Tool::Generator]) else { return };
    let federation = Federation::start(&Options::steady());
    check(&federation, &python, &[PYTHON_CHECK]);
    check(&federation, &generator, &[GENERATOR_CHECK]);
}

#[tokio::test(flavor = "multi_thread")]
async fn each_page_of_a_list_may_come_from_another_replica() {
    const MAPS: &str = "/api/v1/namespaces/default/configmaps";
    let federation = Federation::start(&Options::steady());
    let map = |name: &str, value: &str| json!({"metadata": {"name": name}, "data": {"value": value}});
    for name in ["a", "b", "c"] {
        federation.create(MAPS, &map(name, "old")).await;
    }
    let page = async |replica: &str, before: &Value| {
        let path = format!(
            "{MAPS}?limit=1&continue={}",
            before["metadata"]["continue"].as_str().unwrap_or_default()
        );
        federation.api_of(Some(replica)).request(Method::GET, &path, None).await.unwrap().json().unwrap()
    };
    let first = page("muster-1", &Value::Null).await;
    federation.create(MAPS, &map("aa", "new")).await;
    for (method, name, body) in [(Method::PUT, "b", Some(&map("b", "new"))), (Method::DELETE, "c", None)] {
        federation.api().request(method, &format!("{MAPS}/{name}"), body).await.unwrap().json().unwrap();
    }
    let second = page("muster-2", &first).await;
    let third = page("muster-3", &second).await;
    for (page, name) in [(&first, "a"), (&second, "b"), (&third, "c")] {
        let item = &page["items"][0];
        assert_eq!([&item["metadata"]["name"], &item["data"]["value"]], [name, "old"]);
        assert_eq!(page["metadata"]["resourceVersion"], first["metadata"]["resourceVersion"]);
    }
}
