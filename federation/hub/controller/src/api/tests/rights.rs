//! Roles at the API: escalation, impersonation, Secrets, the last administrator, and the search of the audit log.

use http::request::Builder;
use muster_kubeapi::access::{MASTERS, Rule};
use muster_model::{AuditVerb, Command, Denial, DurationMs, Kind, Principal, level};
use serde_json::{Value, json};

use super::identity::by;
use super::world::{Answer, World, job};
use crate::clock::now;
use crate::upkeep::access::due;
use crate::upkeep::upgrade::raise_to;

const JOBS: &str = "/apis/batch/v1/namespaces/default/jobs";
const ROLES: &str = "/apis/rbac.authorization.k8s.io/v1/namespaces/default/roles";
const BINDINGS: &str = "/apis/rbac.authorization.k8s.io/v1/namespaces/default/rolebindings";
const CLUSTER_BINDINGS: &str = "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings";
const MERGE: &str = "application/merge-patch+json";

fn binding(user: &str, kind: &str, role: &str) -> Value {
    json!({"metadata": {"name": format!("{user}-{role}")}, "roleRef": {"kind": kind, "name": role}, "subjects": [{"kind": "User", "name": user}]})
}

fn role(name: &str, rule: &Rule) -> Value {
    json!({"metadata": {"name": name}, "rules": [rule]})
}

#[track_caller]
fn assert_refused(answer: &Answer, words: &str) {
    assert!(answer.code == 403 && answer.text("/message").contains(words), "{answer:?}");
}

impl World {
    /// A hub with its default roles, where dana has one of them in the namespace `default`.
    pub(super) async fn with_dana(role: &str) -> World {
        let world = World::new().await;
        raise_to(&world.hub, level::ACCESS).await.unwrap();
        for command in due(&world.hub.stale(), now()) {
            world.hub.propose(command).await.unwrap();
        }
        world.add(BINDINGS, binding("dana", "ClusterRole", role)).await;
        world
    }

    async fn add(&self, path: &str, object: Value) -> Answer {
        let answer = self.ask("POST", path, object.to_string()).await;
        assert!(answer.code.is_success(), "{answer:?}");
        answer
    }

    pub(super) async fn allow_dana(&self, name: &str, rule: Rule) {
        self.add(ROLES, role(name, &rule)).await;
        self.add(BINDINGS, binding("dana", "Role", name)).await;
    }

    pub(super) async fn ask_as(
        &self,
        head: Builder,
        method: &str,
        path: &str,
        body: impl ToString,
    ) -> Answer {
        self.send(head.method(method).uri(path).body(body.to_string().into()).unwrap()).await
    }

    pub(super) async fn dana(&self, method: &str, path: &str, body: impl ToString) -> Answer {
        self.ask_as(by("dana", &[]), method, path, body).await
    }
}

#[tokio::test]
async fn a_user_grants_only_held_rights() {
    let (world, rbac) = (World::with_dana("admin").await, "rbac.authorization.k8s.io");
    let (large, all) =
        (role("large", &Rule::new("*", "batch", "jobs")), binding("eve", "ClusterRole", "cluster-admin"));
    assert_eq!(world.dana("POST", ROLES, role("large", &Rule::new("get", "batch", "jobs"))).await.code, 201);
    assert_refused(
        &world.dana("PUT", &format!("{ROLES}/large"), &large).await,
        "not currently held: * resource \"jobs\"",
    );
    assert_refused(&world.dana("POST", BINDINGS, &all).await, "the verb \"bind\"");
    assert_eq!(world.dana("POST", BINDINGS, binding("eve", "Role", "missing")).await.code, 404);
    assert_eq!(world.dana("POST", BINDINGS, binding("eve", "ClusterRole", "edit")).await.code, 201);
    world.allow_dana("more", Rule::new("bind escalate", rbac, "roles clusterroles")).await;
    assert_eq!(world.dana("PUT", &format!("{ROLES}/large"), &large).await.code, 200);
    assert_eq!(world.dana("POST", BINDINGS, &all).await.code, 201);
}

#[cfg(debug_assertions)]
#[test]
fn a_mutant_that_allows_escalation_is_caught() {
    let caught_by: (&str, fn()) = ("escalation_allowed", a_user_grants_only_held_rights);
    muster_model::mutants::assert_each_is_caught(&[caught_by]);
}

#[tokio::test]
async fn a_refusal_names_grantors_and_likely_mistakes() {
    let world = World::with_dana("admin").await;
    let warned = world.add(BINDINGS, binding("eve", "Role", "missing")).await;
    assert!(warned.headers["warning"].to_str().unwrap().contains("grants nothing"));
    for (user, words) in [
        ("bob", "user \"dana\" or an administrator"),
        ("Dana", "case and spaces"),
        ("eve", "Role \"missing\", which does not exist"),
    ] {
        assert_refused(&world.ask_as(by(user, &[]), "GET", JOBS, "").await, words);
    }
}

#[tokio::test]
async fn the_administrator_of_a_namespace_has_no_rights_on_the_hub() {
    let world = World::with_dana("cluster-admin").await;
    let reads = "backup replicas credentials oidc secrets authority faults audit/verify history/audit gamedays/a/plan gamedays/a/runs \
                 burstpools/a/why namespaces/other/jobs/a/why";
    let writes = "credentials kubeconfig users/disable jointokens upgrade/finish secrets/rotate authority/rotate faults chaos/stop \
                  clusters/a/drain clusters/a/revoke clusters/a/declare-lost namespaces/default/jobs/a/declare-lost \
                  gamedays/a/run gamedays/a/approve burstpools/a/destroy burstpools/a/resume prices/review";
    for (method, paths) in [("GET", reads), ("POST", writes)] {
        for path in paths.split(' ') {
            assert_refused(&world.dana(method, &format!("/muster/v1/{path}"), "{}").await, "cannot");
        }
    }
    for path in
        ["/terraform/state/a", "/api/v1/secrets", "/api/v1/pods", "/api/v1/nodes", "/api/v1/namespaces"]
    {
        assert_refused(&world.dana("GET", path, "").await, "cluster scope");
    }
}

#[tokio::test]
async fn a_user_without_rights_on_the_hub_reads_the_schema() {
    let world = World::with_dana("view").await;
    let answer = world.dana("GET", "/muster/v1/openapi", "").await;
    assert_eq!(answer.json(), muster_api::openapi());
}

#[tokio::test]
async fn a_right_to_read_runs_no_command() {
    let world = World::with_dana("view").await;
    world.allow_dana("read", Rule::new("get", "*", "*")).await;
    assert_refused(&world.dana("GET", "/api/v1/namespaces/default/pods/a/exec", "").await, "cannot create");
}

#[tokio::test]
async fn a_write_is_decided_again_if_its_binding_is_deleted_meanwhile() {
    let world = World::with_dana("edit").await;
    world.add(BINDINGS, binding("dana", "ClusterRole", "admin")).await;
    for (deleted, code) in [("admin", 201), ("edit", 403)] {
        let key = muster_model::Key::new(
            muster_kubeapi::access::ROLE_BINDINGS,
            "default",
            &format!("dana-{deleted}"),
        );
        let hub = world.hub.clone();
        // The hub reads the body after its first decision.
        let body = axum::body::Body::from_stream(futures::stream::once(async move {
            let deletion = crate::hub::delete(hub.stale().get(&key).unwrap(), Principal::new("admin"));
            hub.propose(deletion).await.map(|_| job(deleted))
        }));
        assert_eq!(world.send(by("dana", &[]).method("POST").uri(JOBS).body(body).unwrap()).await.code, code);
    }
    assert_eq!(world.get(JOBS).await.json()["items"].as_array().unwrap().len(), 1);
}

#[tokio::test]
async fn impersonation_needs_a_right_for_each_header_and_is_audited() {
    let world = World::with_dana("edit").await;
    let account = || by("dana", &[]).header("Impersonate-User", "system:serviceaccount:default:ci");
    assert_refused(&world.ask_as(account(), "GET", JOBS, "").await, "default:ci\" cannot list");
    for header in ["Impersonate-Group", "Impersonate-Uid", "Impersonate-Extra-scopes"] {
        assert_refused(
            &world.ask_as(account().header(header, MASTERS), "GET", JOBS, "").await,
            "cannot impersonate",
        );
        assert_eq!(world.ask_as(by("dana", &[]).header(header, MASTERS), "GET", JOBS, "").await.code, 400);
    }
    let as_dana = |groups| by("eve", groups).header("Impersonate-User", "dana");
    assert_refused(&world.ask_as(as_dana(&[]), "POST", JOBS, job("a")).await, "cannot impersonate");
    assert_eq!(world.ask_as(as_dana(&[MASTERS]), "POST", JOBS, job("a")).await.code, 201);
    let found = world.get("/muster/v1/audit?after=0&user=eve&name=a").await;
    assert_eq!(found.text("/records/0/principal"), "dana (impersonated by eve)");
}

#[tokio::test]
async fn secrets_are_restricted_by_user_and_by_account() {
    let world = World::with_dana("muster:submit").await;
    let submit = async |secret: &str| {
        let mut job: Value = serde_json::from_str(&job("e")).unwrap();
        job["spec"]["template"]["spec"]["volumes"] = json!([{"name": "v", "secret": {"secretName": secret}}]);
        world.dana("POST", &format!("{JOBS}?dryRun=All"), job).await
    };
    assert_eq!(submit("db").await.code, 201);
    let restrict = r#"{"metadata":{"annotations":{"muster.sh/restrict-secrets":"true"}}}"#;
    world.patch("/api/v1/namespaces/default", MERGE, restrict).await;
    world
        .allow_dana(
            "two",
            Rule { resource_names: vec!["s3".into(), "wandb".into()], ..Rule::new("use", "", "secrets") },
        )
        .await;
    assert_refused(&submit("db").await, "restricted Secret \"db\"");
    assert_eq!(submit("wandb").await.code, 201);
    let metadata =
        json!({"name": "default", "annotations": {"kubernetes.io/enforce-mountable-secrets": "true"}});
    world
        .add(
            "/api/v1/namespaces/default/serviceaccounts",
            json!({"metadata": metadata, "secrets": [{"name": "s3"}]}),
        )
        .await;
    assert_refused(&submit("wandb").await, "ServiceAccount \"default\" may not use");
    assert_eq!(submit("s3").await.code, 201);
}

#[tokio::test]
async fn the_secrets_of_a_namespace_are_restricted_too() {
    let world = World::with_dana("muster:submit").await;
    let annotations = json!({"muster.sh/restrict-secrets": "true", "muster.sh/secrets": "db"});
    world
        .patch(
            "/api/v1/namespaces/default",
            MERGE,
            &json!({"metadata": {"annotations": annotations}}).to_string(),
        )
        .await;
    let job: Value = serde_json::from_str(&job("e")).unwrap();
    let cron_job = json!({"metadata": {"name": "c"}, "spec": {"schedule": "@yearly", "jobTemplate": {"spec": job["spec"]}}});
    let writes = [(JOBS, job), ("/apis/batch/v1/namespaces/default/cronjobs", cron_job)];
    for (path, body) in &writes {
        assert_refused(&world.dana("POST", path, body).await, "restricted Secret \"db\"");
    }
    world.allow_dana("db", Rule::new("use", "", "secrets")).await;
    for (path, body) in &writes {
        assert_eq!(world.dana("POST", path, body).await.code, 201);
    }
}

#[cfg(debug_assertions)]
#[test]
fn a_mutant_that_gives_owners_restricted_secrets_is_caught() {
    muster_model::mutants::assert_each_is_caught(&[(
        "owners_get_restricted_secrets",
        the_secrets_of_a_namespace_are_restricted_too,
    )]);
}

#[tokio::test]
async fn a_member_cannot_resume_what_an_administrator_stopped() {
    let (world, kueue) = (World::with_dana("edit").await, "/apis/kueue.x-k8s.io/v1beta2");
    let queue = |spec: Value| json!({"metadata": {"name": "default"}, "spec": spec});
    world.add(&format!("{kueue}/clusterqueues"), queue(json!({"namespaceSelector": {}}))).await;
    world
        .add(&format!("{kueue}/namespaces/default/localqueues"), queue(json!({"clusterQueue": "default"})))
        .await;
    assert_eq!(world.dana("POST", JOBS, job("a")).await.code, 201);
    let path = format!("{kueue}/namespaces/default/workloads/job-a");
    let [stop, resume] = [r#"{"spec":{"active":false}}"#, r#"{"spec":{"active":true}}"#];
    let dana = async |patch: &str| {
        world.ask_as(by("dana", &[]).header("content-type", MERGE), "PATCH", &path, patch).await
    };
    assert_eq!(dana(stop).await.code, 200);
    assert_eq!(dana(resume).await.code, 200);
    assert_eq!(world.patch(&path, MERGE, stop).await.code, 200);
    // Stopping it again does not make the stop hers.
    assert_eq!(dana(stop).await.code, 200);
    assert_refused(&dana(resume).await, "stopped it");
    assert_eq!(world.patch(&path, MERGE, resume).await.code, 200);
}

#[tokio::test]
async fn two_administrators_cannot_both_resign() {
    let world = World::with_dana("view").await;
    for user in ["ada", "bob"] {
        world.add("/muster/v1/credentials", json!({"user": user})).await;
        world.add(CLUSTER_BINDINGS, binding(user, "ClusterRole", "cluster-admin")).await;
    }
    world.add("/muster/v1/users/disable", json!({"user": "muster-admin"})).await;
    let resign = async |user| {
        world.ask_as(by(user, &[]), "DELETE", &format!("{CLUSTER_BINDINGS}/{user}-cluster-admin"), "").await
    };
    let mut answers: [Answer; 2] = tokio::join!(resign("ada"), resign("bob")).into();
    answers.sort_by_key(|answer| answer.code);
    assert_eq!(answers[0].code, 200);
    assert_refused(&answers[1], "without an administrator");
}

#[tokio::test]
async fn roles_and_expiry_wait_for_the_upgrade() {
    let world = World::new().await;
    world.allow_dana("read", Rule::new("list", "batch", "jobs")).await;
    let expiring = json!({"user": "ci", "ttlSeconds": 60});
    assert_refused(&world.dana("GET", JOBS, "").await, "muster upgrade finish");
    assert_eq!(world.ask("POST", "/muster/v1/credentials", expiring.to_string()).await.code, 503);
    raise_to(&world.hub, level::ACCESS).await.unwrap();
    assert_eq!(world.dana("GET", JOBS, "").await.code, 200);
    world.add("/muster/v1/credentials", expiring).await;
    let deletions = |time| {
        due(&world.hub.stale(), time).iter().filter(|command| matches!(command, Command::Delete(_))).count()
    };
    assert_eq!((deletions(now()), deletions(now().plus(DurationMs::from_secs(7_200)))), (0, 1));
}

#[tokio::test]
async fn the_audit_search_reaches_old_records_and_hides_other_namespaces() {
    let world = World::with_dana("admin").await;
    world.dana("POST", JOBS, job("a")).await;
    let (principal, resource) = (Principal::new("eve"), Kind::new("jobs.batch"));
    let denial = Denial {
        principal,
        verb: AuditVerb::Get,
        resource,
        namespace: "other".into(),
        name: "a".into(),
        count: 1,
    };
    world.hub.propose(Command::Deny { denials: vec![denial; 5_000] }).await.unwrap();
    let search = "/muster/v1/audit?limit=1000&name=a";
    assert_eq!(
        world.dana("GET", &format!("{search}&after=0"), "").await.json()["records"].as_array().unwrap().len(),
        1
    );
    for (filter, expected) in [
        ("user=dana", 1),
        ("refused=true", 5_000),
        ("since=2001-01-01T00:00:00Z", 5_001),
        ("until=2001-01-01T00:00:00Z", 0),
        ("since=2201-01-01T00:00:00Z", 0),
    ] {
        let (mut page, mut found) = (json!({"next": 0}), 0);
        while page["next"] != page["head"] {
            page = world.get(&format!("{search}&{filter}&after={}", page["next"])).await.json();
            found += page["records"].as_array().unwrap().len();
        }
        assert_eq!(found, expected, "{filter}");
    }
}
