//! Documents sent with attempts: a decrypted Secret goes only to the session whose attempt references it.

use std::sync::Arc;

use muster_core::State;
use muster_leader::SessionId;
use muster_model::{
    DesiredAttempt, DurationMs, Epoch, Event, GrantPolicy, IndexFailures, Key, PodCounts, Revision, ToMember,
    Uid, kinds,
};
use muster_proto::federation::HubMessage;
use serde_json::json;

use super::world::World;
use crate::members::TravellingDocuments;
use crate::secrets::add_key;

const PLAIN: &str = "hunter2-plain";
const NAMES_IT: &str =
    r#""spec":{"template":{"spec":{"containers":[{"envFrom":[{"secretRef":{"name":"a"}}]}]}}}"#;
const OWN: SessionId = SessionId(1);
const OTHER: SessionId = SessionId(2);

async fn world() -> World {
    let world = World::new().await;
    world.make_job("j").await;
    let secret = json!({"metadata": {"name": "a"}, "stringData": {"k": PLAIN}}).to_string();
    assert_eq!(world.ask("POST", "/api/v1/namespaces/default/secrets", secret).await.code, 201);
    world
}

fn attempt(state: &State, namespace: &str, body: &str, epoch: u64) -> Arc<DesiredAttempt> {
    let job = state.get(&Key::job("default", "j")).expect("the job");
    Arc::new(DesiredAttempt {
        job: Key::job(namespace, "j"),
        uid: Uid(u128::from(epoch)),
        epoch: Epoch(epoch),
        spec: Arc::clone(&job.job().expect("it is one").spec),
        body: body.into(),
        claims: Vec::new(),
        gpu_model: None,
        requests: Vec::new(),
        policy: GrantPolicy::default(),
        stop: None,
        is_overdue: false,
        is_stopped_by_queue: false,
        grace: DurationMs(0),
        before: PodCounts::default(),
        completed_indexes: "".into(),
        index_failures: IndexFailures { failed: "".into(), counts: "".into() },
        children: muster_model::ChildProgress::default(),
        active_deadline_left: None,
        checkpoint: None,
        direct_data: Vec::new(),
        data: vec![],
        faults: muster_model::FaultCounts::default(),
        quarantined: Vec::new(),
    })
}

fn full(attempts: Vec<Arc<DesiredAttempt>>) -> ToMember {
    ToMember::Full { revision: Revision::default(), attempts }
}

/// The values in messages, as `EPOCH KEY=VALUE`.
fn values<'a>(messages: impl IntoIterator<Item = &'a HubMessage>) -> Vec<String> {
    let mut values = Vec::new();
    for message in messages {
        let HubMessage::Documents(attempts) = message else { panic!("only documents") };
        for attempt in attempts {
            values.push(format!("{}:", attempt.epoch.0));
            for (key, value) in attempt.documents.iter().flat_map(|document| &document.data) {
                values.push(format!("{key}={}", String::from_utf8_lossy(value)));
            }
        }
    }
    values
}

fn changed(state: &State) -> Event {
    let key = Key::new(kinds::SECRET, "default", "a");
    let new = state.get(&key).cloned();
    Event::Changed { key, old: None, new, revision: state.revision() }
}

#[tokio::test]
async fn a_secret_goes_to_the_session_whose_attempt_names_it() {
    let world = world().await;
    let state = world.hub.stale();
    let mut documents = TravellingDocuments::new(world.vault.clone(), world.certificates.clone());
    let own = full(vec![attempt(&state, "default", NAMES_IT, 1)]);
    assert_eq!(values(&documents.before(OWN, &own, &state)), ["1:", "k=hunter2-plain"]);
    let nothing = full(vec![attempt(&state, "default", "\"spec\":{}", 2)]);
    assert_eq!(documents.before(OTHER, &nothing, &state), []);
    let elsewhere = ToMember::Delta {
        revision: Revision::default(),
        changed: vec![attempt(&state, "elsewhere", NAMES_IT, 3)],
        gone: Vec::new(),
    };
    assert_eq!(values(&documents.before(OTHER, &elsewhere, &state)), ["3:"], "another namespace's is not it");
    let told = documents.changed(&[changed(&state)], &state);
    assert_eq!(told.iter().map(|(session, _)| *session).collect::<Vec<_>>(), [OWN]);
    let over = ToMember::Delta { revision: Revision::default(), changed: Vec::new(), gone: vec![Epoch(1)] };
    assert_eq!(documents.before(OWN, &over, &state), []);
    assert_eq!(documents.changed(&[changed(&state)], &state), [], "the attempt is over");
}

#[tokio::test]
async fn what_cannot_be_opened_is_not_there_until_the_key_comes() {
    let world = world().await;
    let state = world.hub.stale();
    let mut documents = TravellingDocuments::new(world.vault.clone(), world.certificates.clone());
    let kept = std::fs::read(world.key_file()).unwrap();
    std::fs::remove_file(world.key_file()).unwrap();
    add_key(&world.key_file()).unwrap();
    world.vault.follow_file();
    let own = full(vec![attempt(&state, "default", NAMES_IT, 1)]);
    assert_eq!(values(&documents.before(OWN, &own, &state)), ["1:"]);
    documents.keys_changed(&state);
    assert_eq!(documents.keys_changed(&state), [], "nothing new");
    std::fs::write(world.key_file(), kept).unwrap();
    world.vault.follow_file();
    let sent = documents.keys_changed(&state);
    assert_eq!(values(sent.iter().map(|(_, message)| message)), ["1:", "k=hunter2-plain"]);
}

/// The documents in messages, as `KIND/NAME`.
fn names<'a>(messages: impl IntoIterator<Item = &'a HubMessage>) -> Vec<String> {
    let attempts = messages.into_iter().flat_map(|message| match message {
        HubMessage::Documents(attempts) => attempts,
        other => panic!("{other:?}"),
    });
    attempts
        .flat_map(|attempt| &attempt.documents)
        .map(|one| format!("{}/{}", one.kind.name(), one.name))
        .collect()
}

#[tokio::test]
async fn objects_travel_with_the_pods_that_they_select() {
    const POLICIES: &str = "/apis/networking.k8s.io/v1/namespaces/default/networkpolicies";
    let (world, services) = (world().await, "/api/v1/namespaces/default/services");
    let budgets = "/apis/policy/v1/namespaces/default/poddisruptionbudgets";
    for (path, name, spec) in [
        (services, "own", json!({"selector": {"job-name": "j"}, "ports": [{"port": 80}]})),
        (services, "other", json!({"selector": {"job-name": "k"}, "ports": [{"port": 80}]})),
        (services, "manual", json!({"ports": [{"port": 80}]})),
        (budgets, "own", json!({"selector": {"matchLabels": {"app": "a"}}})),
        (budgets, "none", json!({"minAvailable": 1})),
    ] {
        let object = json!({"metadata": {"name": name}, "spec": spec});
        assert_eq!(world.ask("POST", path, object.to_string()).await.code, 201);
    }
    let (state, mut documents) =
        (world.hub.stale(), TravellingDocuments::new(world.vault.clone(), world.certificates.clone()));
    let own = full(vec![attempt(
        &state,
        "default",
        r#""spec":{"template":{"metadata":{"labels":{"app":"a"}}}}"#,
        1,
    )]);
    assert_eq!(names(&documents.before(OWN, &own, &state)), ["PodDisruptionBudget/own", "Service/own"]);
    for (method, path, count) in [("POST", POLICIES.to_owned(), 3), ("DELETE", format!("{POLICIES}/all"), 2)]
    {
        world.ask(method, &path, json!({"metadata": {"name": "all"}}).to_string()).await;
        let (state, key) =
            (world.hub.stale(), Key::new("networkpolicies.networking.k8s.io", "default", "all"));
        let told = documents
            .changed(&[Event::Changed { key, old: None, new: None, revision: state.revision() }], &state);
        assert_eq!(names(told.iter().map(|(_, message)| message)).len(), count, "{method}");
    }
}

#[tokio::test]
async fn a_new_pod_security_label_reaches_the_attempts_of_its_namespace() {
    let world = world().await;
    let on_host = r#""spec":{"template":{"spec":{"hostPID":true}}}"#;
    let before = world.hub.stale();
    let attempts = vec![attempt(&before, "default", on_host, 1), attempt(&before, "other", on_host, 2)];
    let mut travelling = TravellingDocuments::new(world.vault.clone(), world.certificates.clone());
    assert!(travelling.before(OWN, &full(attempts), &before).is_empty());

    let labels = r#"{"metadata":{"labels":{"pod-security.kubernetes.io/enforce":"baseline","a":"b"}}}"#;
    world.patch("/api/v1/namespaces/default", "application/merge-patch+json", labels).await;
    let changed = Event::Changed {
        key: Key::namespace("default"),
        old: None,
        new: None,
        revision: Revision::default(),
    };
    let messages = travelling.changed(&[changed], &world.hub.stale());
    let [(OWN, HubMessage::Documents(sent))] = &messages[..] else { panic!("{messages:?}") };
    let [sent] = &sent[..] else { panic!("{sent:?}") };
    assert_eq!(Vec::from_iter(sent.pod_security.labels.values()), ["baseline"]);
    let refusal = "violates PodSecurity \"baseline:latest\": host namespaces (hostPID=true)";
    assert_eq!(sent.pod_security.refusal.as_deref(), Some(refusal));
}
