//! Mirrors of Pods and their logs.

use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use muster_core::State;
use muster_leader::SessionId;
use muster_model::{
    ClusterSpec, Command, Document, Entry, Epoch, Key, Location, MemberName, Principal, Put, PutMode, Spec,
    TimeMs, Uid,
};
use muster_proto::federation::{
    ContainerMirror, ContainerState, HubMessage, PodMirror, PodPhase, PodRef, PodUpdates, StreamChunk,
    StreamError, StreamErrorCode,
};
use serde_json::json;
use tokio::sync::mpsc;
use tower::ServiceExt;

use super::world::{World, admin, job};
use crate::api::pods::exec::Handoff;
use crate::identity::peer::MemberCertificate;
use crate::members::{Mirrors, SessionOutbox};

pub(super) const PODS: &str = "/api/v1/namespaces/default/pods";

pub(super) fn pod(name: &str, phase: PodPhase) -> PodMirror {
    PodMirror {
        job: Key::job("default", "train"),
        job_uid: Uid(5),
        epoch: Epoch(9),
        name: name.to_owned(),
        index: None,
        index_failures: None,
        phase,
        ready: None,
        created: None,
        container: "main".to_owned(),
        node: "node-1".to_owned(),
        address: None,
        started: None,
        finished: None,
        exit_code: None,
        signal: None,
        reason: String::new(),
        stated_cause: None,
        message: String::new(),
        gpus: Vec::new(),
        restarts: 0,
        containers: Vec::new(),
        labels: Vec::new(),
    }
}

pub(super) fn shows(world: &World, pods: Vec<PodMirror>, removed: Vec<PodRef>) {
    let updates = PodUpdates { resync: false, pods, removed };
    world.mirrors.update(&MemberName::new("onprem-a"), updates);
}

/// Connects a member and returns the messages that the hub sends to it.
pub(super) fn in_contact(world: &World) -> mpsc::Receiver<HubMessage> {
    let (outbox, messages) = SessionOutbox::new();
    world.sessions.set(SessionId(1), outbox, MemberCertificate::ageless("onprem-a"));
    messages
}

#[tokio::test]
async fn pods_are_shown_and_watched() {
    let world = World::new().await;
    shows(&world, vec![pod("train-a", PodPhase::Running)], Vec::new());
    let list = world.get(PODS).await.json();
    assert_eq!(list["items"][0]["metadata"]["name"], "train-a");
    assert_eq!(list["items"][0]["metadata"]["labels"]["job-name"], "train");
    assert_eq!(list["items"][0]["metadata"]["labels"]["muster.sh/cluster"], "onprem-a");
    assert_eq!(world.get(&format!("{PODS}/train-a")).await.text("/status/phase"), "Running");
    assert_eq!(world.get(&format!("{PODS}/none")).await.code, 404);
    let chosen = world.get(&format!("{PODS}?labelSelector=job-name%3Dother")).await.json();
    assert_eq!(chosen["items"], json!([]));
    let table = world.get_as(PODS, "application/json;as=Table;v=v1;g=meta.k8s.io").await.json();
    assert_eq!(
        (&table["rows"][0]["cells"][0], &table["rows"][0]["cells"][2]),
        (&json!("train-a"), &json!("Running"))
    );
    let version = list["metadata"]["resourceVersion"].as_str().unwrap();
    let mut watch = world.watch(&format!("{PODS}?watch=true&resourceVersion={version}")).await;
    shows(&world, vec![pod("train-a", PodPhase::Succeeded)], Vec::new());
    assert_eq!(watch.next_short().await, "MODIFIED train-a");
    shows(&world, Vec::new(), vec![PodRef { job_uid: Uid(5), name: "train-a".to_owned() }]);
    assert_eq!(watch.next_short().await, "DELETED train-a");
    let mut old = world.watch(&format!("{PODS}?watch=true&resourceVersion=7")).await;
    let event = old.next().await.unwrap();
    assert_eq!(
        (&event["type"], &event["object"]["code"]),
        (&json!("ERROR"), &json!(410)),
        "of another leader"
    );
    shows(&world, vec![pod("train-b", PodPhase::Running)], Vec::new());
    let refused = world.patch(&format!("{PODS}/train-b"), "application/merge-patch+json", "{}").await;
    assert_eq!(refused.code, 405);
    assert!(refused.text("/message").contains("change its job"), "{refused:?}");
}

#[tokio::test]
async fn a_pod_has_its_jobs_labels() {
    let world = World::new().await;
    let mut job: serde_json::Value = serde_json::from_str(&super::world::job("train")).unwrap();
    job["spec"]["template"]["metadata"] = json!({"labels": {"tier": "gold"}});
    let made = world.ask("POST", "/apis/batch/v1/namespaces/default/jobs", job.to_string()).await;
    let uid: Uid = made.text("/metadata/uid").parse().unwrap();
    shows(&world, vec![PodMirror { job_uid: uid, ..pod("train-a", PodPhase::Running) }], Vec::new());
    let list = world.get(&format!("{PODS}?labelSelector=tier%3Dgold")).await.json();
    assert_eq!(list["items"][0]["metadata"]["name"], "train-a", "{list}");
    assert_eq!(list["items"][0]["spec"]["containers"][0]["image"], "busybox");
}

/// `kubectl describe node` sums the requests of the Node's Pods.
#[tokio::test]
async fn a_pod_asks_for_what_it_does_on_its_cluster() {
    let world = World::new().await;
    let mut job: serde_json::Value = serde_json::from_str(&super::world::job("train")).unwrap();
    let name = job["spec"]["template"]["spec"]["containers"][0]["name"].clone();
    job["spec"]["template"]["spec"] = json!({
        "restartPolicy": "Never",
        "initContainers": [{"name": "side", "image": "i", "restartPolicy": "Always", "resources": {"requests": {"cpu": "1"}}}],
        "containers": [{"name": name, "image": "i", "resources": {"limits": {"nvidia.com/gpu": "8", "cpu": "4"}, "requests": {"cpu": "2"}}}],
        "resources": {"limits": {"cpu": "8", "memory": "1Gi"}},
    });
    let made = world.ask("POST", "/apis/batch/v1/namespaces/default/jobs", job.to_string()).await;
    let uid: Uid = made.text("/metadata/uid").parse().unwrap();
    let container = |name: &str, init| ContainerMirror {
        name: name.to_owned(),
        init,
        state: ContainerState::Running { since: TimeMs(1) },
        last: None,
        restarts: 0,
        ready: Some(!init),
        image_digest: None,
    };
    let containers = vec![container("side", true), container(name.as_str().unwrap(), false)];
    let created = Some(TimeMs(1_795_255_205_000));
    let told = PodMirror {
        job_uid: uid,
        containers,
        created,
        ready: Some(false),
        ..pod("train-a", PodPhase::Running)
    };
    shows(&world, vec![told], Vec::new());
    let pod = world.get(&format!("{PODS}/train-a")).await;
    assert_eq!(pod.text("/metadata/creationTimestamp"), "2026-11-21T10:00:05Z", "as on the cluster");
    let spec = &pod.json()["spec"];
    // Missing requests default to the limits.
    let asks = json!({"limits": {"nvidia.com/gpu": "8", "cpu": "4"}, "requests": {"cpu": "2", "nvidia.com/gpu": "8"}});
    assert_eq!(spec["containers"][0]["resources"], asks);
    assert_eq!(spec["initContainers"][0]["restartPolicy"], "Always");
    assert_eq!(spec["resources"]["requests"], json!({"memory": "1Gi"}), "containers request CPU themselves");
    assert_eq!(pod.text("/status/conditions/0/status"), "False", "it runs, and is not ready");
    assert_eq!(pod.json()["status"]["containerStatuses"][0]["ready"], true);
}

#[tokio::test]
async fn pods_are_selected_by_fields_of_their_template() {
    let world = World::new().await;
    let mut job: serde_json::Value = serde_json::from_str(&super::world::job("train")).unwrap();
    job["spec"]["template"]["spec"]["restartPolicy"] = json!("OnFailure");
    job["spec"]["template"]["spec"]["serviceAccountName"] = json!("trainer");
    let made = world.ask("POST", "/apis/batch/v1/namespaces/default/jobs", job.to_string()).await;
    let uid: Uid = made.text("/metadata/uid").parse().unwrap();
    shows(&world, vec![PodMirror { job_uid: uid, ..pod("train-a", PodPhase::Running) }], Vec::new());
    for (term, other) in [
        ("spec.restartPolicy=OnFailure", "spec.restartPolicy=Never"),
        ("spec.serviceAccountName=trainer", "spec.serviceAccountName=default"),
        ("spec.schedulerName=default-scheduler", "spec.schedulerName=kueue"),
        ("spec.hostNetwork=false", "spec.hostNetwork=true"),
        ("spec.nodeName=node-1", "spec.nodeName=node-2"),
        ("status.phase=Running", "status.phase=Failed"),
        ("status.podIP=", "status.podIP=10.0.0.1"),
        ("status.nominatedNodeName=", "status.nominatedNodeName=node-1"),
    ] {
        for (selector, count) in [(term, 1), (other, 0)] {
            let list = world.get(&format!("{PODS}?fieldSelector={}", selector.replace('=', "%3D"))).await;
            assert_eq!(list.json()["items"].as_array().map(Vec::len), Some(count), "{selector}: {list:?}");
        }
    }
}

#[tokio::test]
async fn a_log_comes_from_its_member() {
    let world = World::new().await;
    shows(&world, vec![pod("train-a", PodPhase::Running)], Vec::new());
    let path = format!("{PODS}/train-a/log?container=main&tailLines=5&timestamps=true");
    let away = world.get(&path).await;
    assert_eq!(away.code, 503);
    assert!(away.text("/message").contains("out of contact"), "{away:?}");
    let mut member = in_contact(&world);
    let streams = world.streams.clone();
    let plays = tokio::spawn(async move {
        let Some(HubMessage::Log(asked)) = member.recv().await else { panic!("a log is asked for") };
        assert_eq!(
            (asked.pod.as_str(), asked.tail_lines, asked.timestamps, asked.follow),
            ("train-a", Some(5), true, false)
        );
        let chunk = |data: &'static str, eof| StreamChunk {
            request: asked.request,
            data: Bytes::from(data),
            eof,
            error: None,
        };
        streams.deliver(chunk("one\n", false)).await;
        streams.deliver(chunk("two\n", true)).await;
        let Some(HubMessage::Log(asked)) = member.recv().await else { panic!("a log is asked for") };
        let error = StreamError { code: StreamErrorCode::NotFound, message: "no such pod".to_owned() };
        streams
            .deliver(StreamChunk {
                request: asked.request,
                data: Bytes::new(),
                eof: true,
                error: Some(error),
            })
            .await;
    });
    let log = world.get(&path).await;
    assert_eq!((log.code.as_u16(), log.bytes), (200, Bytes::from_static(b"one\ntwo\n")));
    assert!(log.headers["content-type"].to_str().unwrap().starts_with("text/plain"));
    assert_eq!(world.get(&path).await.code, 404, "an error before the first byte is an error of the request");
    plays.await.unwrap();
}

/// The member renews its certificate during the request, then disconnects while the log is streaming.
#[tokio::test]
async fn a_log_waits_for_a_member_that_is_just_back_and_never_ends_early_in_silence() {
    let world = World::new().await;
    shows(&world, vec![pod("train-a", PodPhase::Running)], Vec::new());
    drop(in_contact(&world));
    let path = format!("{PODS}/train-a/log");
    let mut asking = std::pin::pin!(world.get(&path));
    assert!(futures::poll!(&mut asking).is_pending(), "not given up at once");
    let mut member = in_contact(&world);
    let lost = async {
        let asked = member.recv().await;
        drop(member);
        asked
    };
    let (cut, asked) = tokio::join!(asking, lost);
    assert!(matches!(asked, Some(HubMessage::Log(_))), "{asked:?}");
    assert_eq!(cut.code, 503);
    assert!(cut.text("/message").contains("contact with the member was lost"), "{cut:?}");
    let mut member = in_contact(&world);
    let streams = world.streams.clone();
    let half = async {
        let Some(HubMessage::Log(asked)) = member.recv().await else { panic!("a log is asked for") };
        let chunk =
            StreamChunk { request: asked.request, data: Bytes::from("one\n"), eof: false, error: None };
        streams.deliver(chunk).await;
        drop(member);
    };
    let request = admin("GET", &path).body(Body::empty()).unwrap();
    let (response, ()) = tokio::join!(world.router.clone().oneshot(request), half);
    let response = response.unwrap();
    assert_eq!(response.status(), 200, "its first line was there");
    let body = axum::body::to_bytes(response.into_body(), usize::MAX).await;
    assert!(body.is_err(), "whoever reads it hears that it is cut: {body:?}");
}

#[tokio::test]
async fn logs_that_cannot_be() {
    let world = World::new().await;
    shows(&world, vec![pod("train-a", PodPhase::Running), pod("train-b", PodPhase::Pending)], Vec::new());
    for (path, code, says) in [
        ("train-a/log?previous=true", 400, "previous terminated container"),
        ("train-a/log?container=other", 400, "container other is not valid for pod train-a"),
        ("train-b/log", 400, "is waiting to start"),
        ("train-a/log?tailLines=-1", 422, "tailLines"),
        ("train-a/log?tailLines=x", 400, ""),
        ("none/log", 404, "not found"),
    ] {
        let answer = world.get(&format!("{PODS}/{path}")).await;
        assert_eq!(answer.code.as_u16(), code, "{path}: {answer:?}");
        assert!(answer.text("/message").contains(says), "{path}: {answer:?}");
    }
}

#[tokio::test]
async fn commands_that_cannot_be() {
    let world = World::new().await;
    let _member = in_contact(&world);
    let ended = pod("train-c", PodPhase::Succeeded);
    shows(
        &world,
        vec![pod("train-a", PodPhase::Running), pod("train-b", PodPhase::Pending), ended],
        Vec::new(),
    );
    for (path, code, says) in [
        ("train-a/exec?stdout=true", 400, "at least 1 command"),
        ("train-a/exec?command=ls", 400, "at least 1 of stdin, stdout, stderr"),
        ("train-b/exec?command=ls&stdout=true", 400, "it has not started"),
        ("train-c/attach?stdout=true", 400, "it has ended"),
        ("none/exec?command=ls&stdout=true", 404, "not found"),
        ("train-a/exec?command=ls&stdout=true", 400, "speaks WebSocket"),
    ] {
        for method in ["GET", "POST"] {
            let answer = world.ask(method, &format!("{PODS}/{path}"), "").await;
            assert_eq!(answer.code.as_u16(), code, "{path}: {answer:?}");
            assert!(answer.text("/message").contains(says), "{path}: {answer:?}");
        }
    }
}

#[tokio::test]
async fn a_command_is_asked_of_the_pods_member() {
    let world = World::new().await;
    shows(&world, vec![pod("train-a", PodPhase::Running)], Vec::new());
    let path = format!("{PODS}/train-a/exec?command=ls&command=-l&stdout=true&stdin=true");
    let ask = || async {
        let request = admin("GET", &path).extension(Handoff::default()).body(Body::empty()).unwrap();
        world.send(request).await
    };
    let away = ask().await;
    assert_eq!(away.code, 503);
    assert!(away.text("/message").contains("onprem-a: the member is out of contact"), "{away:?}");
    let mut member = in_contact(&world);
    let goes = async {
        let Some(HubMessage::Exec(asked)) = member.recv().await else { panic!("a command is asked for") };
        assert_eq!((asked.pod.as_str(), asked.command.join(" ")), ("train-a", "ls -l".to_owned()));
        assert!(asked.streams.stdin && asked.streams.stdout && !asked.streams.stderr && asked.ticket != 0);
        drop(member);
    };
    let (lost, ()) = tokio::join!(ask(), goes);
    assert_eq!(lost.code, 503, "the session ended before the member called: {lost:?}");
}

#[tokio::test]
async fn only_the_last_pods_that_a_live_share_completed_are_listed() {
    let world = World::new().await;
    let created = world.ask("POST", "/apis/batch/v1/namespaces/default/jobs", job("train")).await;
    assert_eq!(created.code, 201);
    let state = world.hub.stale();
    assert!(world.mirrors.wait_for_revision(state.revision()).await);
    let job_uid = state.get(&Key::job("default", "train")).expect("the Job").meta.uid.share(7);
    let of_share = |name: &str, phase| PodMirror { job_uid, ..pod(name, phase) };
    let mut pods = vec![of_share("failed", PodPhase::Failed), of_share("running", PodPhase::Running)];
    pods.extend((0..5_002).map(|index| of_share(&format!("done-{index}"), PodPhase::Succeeded)));
    // A second report of the same pod takes no further place.
    pods.push(PodMirror { restarts: 1, ..of_share("done-5001", PodPhase::Succeeded) });
    shows(&world, pods, Vec::new());
    for (name, code) in
        [("failed", 200), ("running", 200), ("done-1", 404), ("done-2", 200), ("done-5001", 200)]
    {
        assert_eq!(world.get(&format!("{PODS}/{name}")).await.code, code, "{name}");
    }
}

#[tokio::test]
async fn a_pod_shows_the_failures_of_its_index() {
    let world = World::new().await;
    let retry = PodMirror { index_failures: Some(1), ..pod("retry", PodPhase::Running) };
    shows(&world, vec![retry, pod("plain", PodPhase::Running)], Vec::new());
    for (name, failures) in [("retry", "1"), ("plain", "")] {
        let shown = world.get(&format!("{PODS}/{name}")).await;
        assert_eq!(
            shown.text("/metadata/annotations/batch.kubernetes.io~1job-index-failure-count"),
            failures
        );
    }
}

#[test]
fn one_member_cannot_crowd_out_the_pods_of_another() {
    let mut state = State::new(1);
    for (number, name) in (1..).zip(["large", "small"]) {
        let put = Put {
            key: Key::cluster(name),
            mode: PutMode::Create { uid: Uid(number) },
            spec: Spec::Cluster(ClusterSpec::new(Location::region("onprem", name))),
            typed_version: 1,
            document: Document::default(),
            finalizers: Vec::new(),
            owners: Vec::new(),
            principal: Principal::new("admin"),
            idempotency: None,
        };
        state.apply(&Entry { time: TimeMs(0), command: Command::Put(Box::new(put)) });
    }
    let mirrors = Mirrors::default();
    mirrors.follow(&Arc::new(state), &[]);
    for (member, count) in [("large", 100_001), ("small", 1)] {
        let pods = (0..count).map(|number| pod(&format!("{member}-{number}"), PodPhase::Running)).collect();
        mirrors.update(&MemberName::new(member), PodUpdates { resync: false, pods, removed: Vec::new() });
    }
    let listed =
        ["large-99999", "large-100000", "small-0"].map(|name| mirrors.get("default", name).is_some());
    assert_eq!(listed, [true, false, true]);
}

#[test]
fn only_the_absent_members_pods_of_a_deleted_job_are_removed() {
    let mirrors = Mirrors::default();
    let reports = [("gone", "train-a", 5), ("gone", "train-b", 6), ("present", "train-c", 5)];
    for (member, name, uid) in reports {
        let pods = vec![PodMirror { job_uid: Uid(uid), ..pod(name, PodPhase::Succeeded) }];
        mirrors.update(&MemberName::new(member), PodUpdates { resync: false, pods, removed: Vec::new() });
    }
    mirrors.remove_pods_on(&MemberName::new("gone"), &Key::job("default", "train"), Uid(5));
    assert_eq!(reports.map(|(_, name, _)| mirrors.get("default", name).is_some()), [false, true, true]);
}

#[cfg(debug_assertions)]
#[test]
fn mutants_are_caught() {
    let bug: (&str, fn()) = ("one_member_fills_the_mirrors", one_member_cannot_crowd_out_the_pods_of_another);
    muster_model::mutants::assert_each_is_caught(&[bug]);
}
