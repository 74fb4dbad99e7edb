//! The API as a MultiKueue manager sees it: its own objects only, and its Workloads unchanged.

use http::header::CONTENT_TYPE;
use muster_kubeapi::access::MASTERS;
use muster_kubeapi::kinds::dispatch::{MANAGERS, ORIGIN, STOP_REQUEST};
use muster_model::level;
use serde_json::{Value, json};

use super::identity::by;
use super::world::{Answer, World, job};
use crate::upkeep::upgrade::raise_to;

const KUEUE: &str = "/apis/kueue.x-k8s.io/v1beta2";
const WORKLOADS: &str = "/apis/kueue.x-k8s.io/v1beta2/namespaces/default/workloads";
const JOBS: &str = "/apis/batch/v1/namespaces/default/jobs";
const BINDINGS: &str = "/apis/rbac.authorization.k8s.io/v1/namespaces/default/rolebindings";

/// Returns a hub where the managers `one` and `two` share the namespace `default` with dana.
async fn with_managers() -> World {
    let world = World::with_dana("edit").await;
    raise_to(&world.hub, level::MANAGERS).await.unwrap();
    let subjects = ["one", "two"].map(|name| json!({"kind": "User", "name": name}));
    let role = json!({"kind": "ClusterRole", "name": "muster:manager"});
    let binding = json!({"metadata": {"name": "managers"}, "roleRef": role, "subjects": subjects});
    assert_eq!(world.ask("POST", BINDINGS, binding.to_string()).await.code, 201);
    world
}

fn workload(name: &str) -> Value {
    let container = json!({"name": "m", "image": "i", "resources": {"limits": {"cpu": "1000m"}}});
    let set =
        json!({"name": "main", "count": 1, "future": [1], "template": {"spec": {"containers": [container]}}});
    json!({
        "apiVersion": "kueue.x-k8s.io/v1beta2",
        "kind": "Workload",
        "metadata": {"name": name, "labels": {ORIGIN: "multikueue"}},
        "spec": {"active": true, "queueName": "muster", "podSets": [set], "unknownField": name},
        "status": {"conditions": [{"type": "Admitted", "status": "True"}]},
    })
}

fn names(list: &Answer) -> Vec<String> {
    assert_eq!(list.code, 200, "{list:?}");
    let items = list.json()["items"].as_array().cloned().unwrap();
    items.iter().map(|item| item["metadata"]["name"].as_str().unwrap().to_owned()).collect()
}

impl World {
    async fn manager(&self, name: &str, method: &str, path: &str, body: impl ToString) -> Answer {
        let media = if method == "PATCH" { "application/apply-patch+yaml" } else { "application/json" };
        let head = by(name, &[MANAGERS]).method(method).uri(path).header(CONTENT_TYPE, media);
        self.send(head.body(body.to_string().into()).unwrap()).await
    }
}

#[tokio::test]
async fn a_manager_sees_and_deletes_only_its_own() {
    let world = with_managers().await;
    world.dana("POST", JOBS, job("danas")).await;
    for manager in ["one", "two"] {
        assert_eq!(world.manager(manager, "POST", WORKLOADS, workload(manager)).await.code, 201);
        assert_eq!(world.manager(manager, "POST", JOBS, job(manager)).await.code, 201);
    }
    let everywhere = format!("{KUEUE}/workloads");
    for path in [&everywhere, WORKLOADS, "/apis/batch/v1/jobs"] {
        assert_eq!(names(&world.manager("one", "GET", path, "").await), ["one"], "{path}");
    }
    for path in [format!("{JOBS}/danas"), format!("{JOBS}/two"), format!("{WORKLOADS}/two")] {
        assert_eq!(world.manager("one", "DELETE", &path, "").await.code, 404, "{path}");
        assert_eq!(world.get(&path).await.code, 200);
    }
    assert_eq!(world.dana("GET", "/apis/batch/v1/jobs", "").await.code, 403, "only managers span namespaces");
    assert_eq!(world.manager("one", "GET", "/api/v1/secrets", "").await.code, 403);
    world.ask("DELETE", &format!("{BINDINGS}/managers"), "").await;
    assert_eq!(world.manager("one", "GET", &everywhere, "").await.code, 403);
}

#[tokio::test]
async fn an_administrator_who_impersonates_a_manager_deletes_only_its_workloads() {
    let world = with_managers().await;
    for manager in ["one", "two"] {
        world.manager(manager, "POST", WORKLOADS, workload(manager)).await;
    }
    let as_one =
        || by("eve", &[MASTERS]).header("Impersonate-User", "one").header("Impersonate-Group", MANAGERS);
    assert_eq!(names(&world.ask_as(as_one(), "GET", WORKLOADS, "").await), ["one"]);
    for (name, code) in [("one", 200), ("two", 404)] {
        assert_eq!(world.ask_as(as_one(), "DELETE", &format!("{WORKLOADS}/{name}"), "").await.code, code);
    }
}

#[tokio::test]
async fn a_workload_is_stored_unchanged_and_only_its_manager_changes_it() {
    let world = with_managers().await;
    let limits = json!([{"type": "Container", "default": {"memory": "1Gi"}}]);
    let range = json!({"metadata": {"name": "defaults"}, "spec": {"limits": limits}});
    world.ask("POST", "/api/v1/namespaces/default/limitranges", range.to_string()).await;
    let mut sent = workload("train");
    let stored = world.manager("one", "POST", WORKLOADS, &sent).await.json();
    assert_eq!((&stored["spec"], &stored["status"]), (&sent["spec"], &Value::Null));

    let path = format!("{WORKLOADS}/train");
    sent["spec"]["priority"] = json!(7);
    assert_eq!(world.dana("PUT", &path, &sent).await.code, 403);
    let changed = world.manager("one", "PUT", &path, &sent).await.json();
    assert_eq!((&changed["spec"], &changed["status"]), (&sent["spec"], &Value::Null));

    let status = format!("{path}/status?fieldManager=kueue-admission&force=true");
    assert_eq!(world.manager("one", "PATCH", &status, &sent).await.code, 422, "it cannot admit itself");
    let request = json!({"type": STOP_REQUEST, "status": "True", "reason": "Evicted", "message": "why"});
    sent["status"]["conditions"].as_array_mut().unwrap().push(request);
    let stopped = world.manager("one", "PATCH", &status, &sent).await.json();
    let conditions = stopped["status"]["conditions"].as_array().unwrap();
    assert_eq!(Vec::from_iter(conditions.iter().map(|one| &one["type"])), [STOP_REQUEST]);

    sent["metadata"] = json!({"name": "plain"});
    assert_eq!(world.ask("POST", WORKLOADS, sent.to_string()).await.code, 422);
}

#[tokio::test]
async fn pages_of_workloads_have_the_stored_ones_and_the_views_once() {
    let world = with_managers().await;
    let queue = json!({"metadata": {"name": "default"}, "spec": {"clusterQueue": "any"}});
    world.ask("POST", &format!("{KUEUE}/namespaces/default/localqueues"), queue.to_string()).await;
    for name in ["a", "b", "c"] {
        world.make_job(name).await;
    }
    for name in ["job-b", "z"] {
        world.manager("one", "POST", WORKLOADS, workload(name)).await;
    }
    let mut all = Vec::new();
    let mut token = String::new();
    loop {
        let page = world.get(&format!("{WORKLOADS}?limit=1&continue={token}")).await;
        all.extend(names(&page));
        token = page.text("/metadata/continue");
        if token.is_empty() {
            break;
        }
    }
    assert_eq!(all, ["job-b", "z", "job-a", "job-c"]);
    assert_eq!(world.ask("DELETE", &format!("{WORKLOADS}/job-a"), "").await.code, 405);
}

#[cfg(debug_assertions)]
#[test]
fn a_mutant_that_shows_managers_all_objects_is_caught() {
    let caught_by: (&str, fn()) = ("managers_see_all_objects", a_manager_sees_and_deletes_only_its_own);
    muster_model::mutants::assert_each_is_caught(&[caught_by]);
}
