//! Tests of Pods with a working folder, copied datasets and outputs: their manifests, states and errands.

use expect_test::expect;
use muster_backend::{
    Backend as _, BackendError, ExitReason, FenceGrant, FileAccess, PodData, PodFiles, PodSpec, PodState,
    TeamCache,
};
use muster_model::{Outputs, annotation};
use muster_proto::federation::PodSecurity;
use muster_shim::clock::{Clock as _, SystemClock};
use serde_json::{Value, json};

use crate::courier::Errand;
use crate::fake_cluster::{FakeCluster, NAME, calls, pod, refused};
use crate::pods::status::{Seen, StopMark, seen};
use crate::{FenceConfig, KubernetesBackend, KubernetesSettings};

const TIME: &str = "2026-11-21T10:00:00Z";

fn with_outputs(outputs: Outputs) -> PodSpec {
    PodSpec {
        files: Some(PodFiles {
            workdir: None,
            setup: Vec::new(),
            outputs: Some(outputs),
            checkpoint: None,
            ..PodFiles::default()
        }),
        ..pod()
    }
}

fn with_everything() -> PodSpec {
    let files = PodFiles {
        workdir: Some("/code".into()),
        setup: vec!["setup".to_owned()],
        outputs: Some(Outputs::Required),
        checkpoint: None,
        ..PodFiles::default()
    };
    let data = PodData {
        inputs: Vec::new(),
        model: None,
        name: "corpus".to_owned(),
        version: "v1".to_owned(),
        files: "/files".into(),
        own_copy: None,
        manifest: "/manifest".into(),
        direct: None,
    };
    let mut pod = PodSpec { files: Some(files), data: vec![data], ..pod() };
    pod.template["spec"]["restartPolicy"] = json!("Never");
    pod.template["spec"]["containers"][0]["command"] = json!(["train"]);
    pod
}

/// Starts a pod, and returns its object.
async fn object_of(pod: PodSpec) -> Value {
    let (cluster, folder) = (FakeCluster::new(|_| {}), tempfile::tempdir().unwrap());
    let backend = cluster.member(&folder);
    backend.fencing().await;
    backend.start(pod).await.unwrap();
    cluster.pods.borrow()[NAME].clone()
}

/// Reads a Pod whose loader, program and keeper have these states: `waits`, `runs` or an exit code.
fn read(object: &Value, phase: &str, states: [&str; 3]) -> Seen {
    let status = |name: &str, state: &str| {
        let state = match state.parse::<i32>() {
            Ok(code) => {
                json!({"terminated": {"exitCode": code, "message": "said", "startedAt": TIME, "finishedAt": TIME}})
            }
            Err(_) if state == "runs" => json!({"running": {"startedAt": TIME}}),
            Err(_) => json!({"waiting": {"reason": "PodInitializing"}}),
        };
        json!({"name": name, "image": "i", "imageID": "", "ready": false, "restartCount": 0, "state": state})
    };
    let mut object = object.clone();
    object["spec"]["nodeName"] = json!("n");
    object["status"]["phase"] = json!(phase);
    object["status"]["initContainerStatuses"] = json!([status("muster-files", states[0])]);
    object["status"]["containerStatuses"] =
        json!([status("main", states[1]), status("muster-outputs", states[2])]);
    seen(&serde_json::from_value(object).unwrap()).unwrap()
}

fn summary(seen: &Seen) -> String {
    match &seen.state {
        PodState::Pending { reason, .. } => reason.clone(),
        PodState::Ended(end) => format!("{:?} {:?} {}", end.reason, end.code, end.message).trim().to_owned(),
        PodState::Running { .. } | PodState::Unknown { .. } => format!("live, {:?}", Errand::of(seen)),
    }
}

fn backend_without_image(cluster: &FakeCluster, folder: &tempfile::TempDir) -> KubernetesBackend {
    let outage = tokio::sync::watch::Sender::new(false);
    KubernetesBackend::over(
        cluster.calls(),
        outage,
        "m",
        folder.path(),
        KubernetesSettings::default(),
        TeamCache::default(),
    )
    .unwrap()
}

#[tokio::test]
async fn the_first_container_gets_its_folders_variables_and_setup() {
    let spec = object_of(with_everything()).await["spec"].take();
    let program = &spec["containers"][0];
    assert_eq!(program["command"], json!(["setup", "train"]));
    assert_eq!(program["workingDir"], "/muster/workdir");
    let mounts = json!([
        {"name": "muster-files", "mountPath": "/muster/workdir", "subPath": "workdir"},
        {"name": "muster-files", "mountPath": "/muster/output", "subPath": "output"},
        {"name": "muster-files", "mountPath": "/muster/datasets/corpus", "subPath": "dataset-0", "readOnly": true},
    ]);
    assert_eq!(program["volumeMounts"], mounts);
    for (name, value) in [("MUSTER_WORKDIR", "/muster/workdir"), ("MUSTER_OUTPUT", "/muster/output")] {
        assert!(program["env"].as_array().unwrap().contains(&json!({"name": name, "value": value})));
    }
    assert_eq!(spec["initContainers"][0]["args"], json!(["wait", "workdir", "dataset-0"]));

    let mut elsewhere = with_everything();
    elsewhere.template["spec"]["containers"][0]["workingDir"] = json!("/app");
    let evictable = "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes";
    elsewhere.template["metadata"]["annotations"][evictable] = json!("scratch");
    let object = object_of(elsewhere).await;
    assert_eq!(object["spec"]["containers"][0]["workingDir"], "/app");
    assert_eq!(object["metadata"]["annotations"][evictable], "scratch,muster-files");
}

#[tokio::test]
async fn helpers_pass_the_level_restricted_and_request_nothing() {
    for (given, user) in [(json!(null), 65_532), (json!(0), 65_532), (json!(1000), 1000)] {
        let mut pod = with_everything();
        pod.template["spec"]["securityContext"] = json!({"runAsUser": given});
        let labels = [("pod-security.kubernetes.io/enforce".to_owned(), "restricted".to_owned())].into();
        pod.documents = pod.documents.with_pod_security(PodSecurity { labels, refusal: None });
        let spec = object_of(pod).await["spec"].take();
        let restricted = json!({
            "runAsUser": user, "runAsNonRoot": true, "allowPrivilegeEscalation": false, "readOnlyRootFilesystem": true,
            "capabilities": {"drop": ["ALL"]}, "seccompProfile": {"type": "RuntimeDefault"},
        });
        for helper in [&spec["initContainers"][0], &spec["containers"][1]] {
            assert_eq!(helper["securityContext"], restricted);
            assert_eq!(helper["resources"], json!({"requests": {"cpu": "0", "memory": "0"}}));
        }
        assert!(spec["volumes"].as_array().unwrap().iter().all(|volume| volume["emptyDir"].is_object()));
    }
}

#[tokio::test]
async fn a_fence_starts_before_the_helpers_and_has_their_user() {
    let fence = FenceGrant { base: SystemClock.now(), remaining_ms: 60_000, kill_budget_ms: 0 };
    let mut pod = PodSpec { fence: Some(fence), ..with_everything() };
    let confined = json!({"runAsUser": 1000, "allowPrivilegeEscalation": false});
    pod.template["spec"]["containers"][0]["securityContext"] = confined;
    let first = object_of(pod).await["spec"]["initContainers"][0].take();
    assert_eq!(first["name"], "muster-fence");
    assert_eq!(first["securityContext"]["runAsUser"], 1000);
}

#[tokio::test]
async fn the_users_containers_alone_decide_the_result() {
    let object = object_of(with_everything()).await;
    for (phase, states, wanted) in [
        ("Pending", ["runs", "waits", "waits"], "WaitsForData"),
        ("Failed", ["1", "waits", "waits"], "StartError None FilesNotCopied: said"),
        ("Running", ["0", "runs", "runs"], "live, None"),
        ("Running", ["0", "3", "runs"], "live, Some(Fetch)"),
        ("Pending", ["0", "0", "waits"], "live, Some(Fetch)"),
        ("Failed", ["0", "3", "0"], "Error Some(3) said"),
        ("Failed", ["0", "0", "137"], "Completed Some(0)"),
    ] {
        let seen = read(&object, phase, states);
        assert_eq!(summary(&seen), wanted, "{states:?}");
        assert_eq!(seen.containers.len(), 1, "helpers are hidden");
    }
}

#[tokio::test]
async fn only_the_agents_own_deadline_is_no_failure() {
    let mut object = object_of(with_everything()).await;
    object["status"]["reason"] = json!("DeadlineExceeded");
    for (seconds, wanted) in [(1, "Completed Some(0)"), (60, "PodDeadlineExceeded Some(0)")] {
        object["spec"]["activeDeadlineSeconds"] = json!(seconds);
        assert_eq!(summary(&read(&object, "Failed", ["0", "0", "137"])), wanted);
    }
}

#[tokio::test]
async fn outputs_are_fetched_after_the_last_run_or_a_deletion_but_not_after_a_fence() {
    let mut object = object_of(with_everything()).await;
    let errand = |object: &Value, states| Errand::of(&read(object, "Running", states));
    assert_eq!(errand(&object, ["runs", "waits", "waits"]), Some(Errand::Load));
    object["spec"]["restartPolicy"] = json!("OnFailure");
    assert_eq!(errand(&object, ["0", "3", "runs"]), None);
    assert_eq!(errand(&object, ["0", "0", "runs"]), Some(Errand::Fetch));
    object["metadata"]["deletionTimestamp"] = json!(TIME);
    assert_eq!(errand(&object, ["runs", "waits", "waits"]), None);
    assert_eq!(errand(&object, ["0", "runs", "runs"]), Some(Errand::FetchWithinGrace));
    let stop = StopMark { reason: ExitReason::Fenced, at_ms: 0 };
    object["metadata"]["annotations"][annotation::STOP] = json!(json!(stop).to_string());
    assert_eq!(errand(&object, ["0", "0", "runs"]), Some(Errand::Release));
}

#[tokio::test]
async fn without_an_image_only_outputs_can_be_left_out() {
    let (cluster, folder) = (FakeCluster::new(|_| {}), tempfile::tempdir().unwrap());
    let backend = backend_without_image(&cluster, &folder);
    assert!(backend.data_refusal().is_some() && backend.pod_copy_mib().is_none());
    assert!(backend.files_refusal().is_some());
    for pod in [with_everything(), with_outputs(Outputs::Required)] {
        let started = backend.start(pod).await;
        let is_refused = matches!(started, Err(BackendError::Unavailable { reason: "FilesUnavailable", .. }));
        assert!(is_refused, "{started:?}");
    }

    let warnings = backend.start(with_outputs(Outputs::IfSupported)).await.unwrap().warnings;
    expect![
        "this member does not store the pod's outputs: its entry has no `fence` with an image for the helpers"
    ]
    .assert_eq(&warnings.join("\n"));
    let containers = cluster.pods.borrow()[NAME]["spec"]["containers"].clone();
    assert_eq!(containers.as_array().unwrap().len(), 1);
    assert_eq!(containers[0]["volumeMounts"][0]["mountPath"], "/muster/output");
}

/// Starts a pod on a cluster that refuses some keepers with this message, and describes the result.
async fn keeper_under_policy(pod: PodSpec, refuses: fn(&Value) -> bool, message: &'static str) -> String {
    let (cluster, folder) = (FakeCluster::new(|_| {}), tempfile::tempdir().unwrap());
    let behind = cluster.clone();
    let strict = calls(move |method, uri, body| match refuses(&body["spec"]["containers"][1]) {
        true => refused(403, message),
        false => behind.answer(method, uri, body),
    });
    let fence = FenceConfig { address: "127.0.0.1:0".to_owned(), image: "muster".to_owned() };
    let settings = KubernetesSettings { fence: Some(fence), ..KubernetesSettings::default() };
    let outage = tokio::sync::watch::Sender::new(false);
    let backend =
        KubernetesBackend::over(strict, outage, "m", folder.path(), settings, TeamCache::default()).unwrap();
    assert_eq!((backend.data_refusal(), backend.pod_copy_mib()), (None, Some(10_240)));
    match backend.start(pod).await {
        Ok(started) if started.warnings.is_empty() => {
            let context = cluster.pods.borrow()[NAME]["spec"]["containers"][1]["securityContext"].clone();
            format!("user {}, adds {}", context["runAsUser"], context["capabilities"]["add"])
        }
        Ok(started) => started.warnings.join("; "),
        Err(error) => format!("waits: {error}"),
    }
}

#[tokio::test]
async fn a_pod_gets_the_best_keeper_that_the_cluster_admits() {
    let none: fn(&Value) -> bool = |_| false;
    let root: fn(&Value) -> bool = |keeper| keeper["securityContext"]["runAsUser"] == 0;
    let all: fn(&Value) -> bool = Value::is_object;
    let mut named_user = with_outputs(Outputs::Required);
    named_user.template["spec"]["securityContext"] = json!({"runAsUser": 1000});
    let mut results = Vec::new();
    for (pod, refuses, message) in [
        (with_outputs(Outputs::Required), none, ""),
        (named_user, none, ""),
        (with_outputs(Outputs::Required), root, "no root"),
        (with_outputs(Outputs::Required), all, "wrong image"),
        (with_outputs(Outputs::IfSupported), all, "wrong image"),
        (with_outputs(Outputs::IfSupported), all, "exceeded quota: limits.cpu"),
        (with_outputs(Outputs::IfSupported), all, "exceeded quota: pods"),
    ] {
        results.push(keeper_under_policy(pod, refuses, message).await);
    }
    expect![[r#"
        user 0, adds ["DAC_OVERRIDE"]
        user 1000, adds null
        user 65532, adds null
        waits: wrong image
        this member does not store the pod's outputs: the cluster refuses the helper: wrong image
        this member does not store the pod's outputs: the cluster refuses the helper: exceeded quota: limits.cpu
        waits: exceeded quota: pods"#]]
    .assert_eq(&results.join("\n"));
}

#[tokio::test]
async fn a_pod_that_lost_its_loader_is_taken_back() {
    let cluster = FakeCluster::new(|pod| pod["spec"]["initContainers"] = json!([]));
    let folder = tempfile::tempdir().unwrap();
    let started = cluster.member(&folder).start(with_everything()).await;
    assert!(
        matches!(started, Err(BackendError::Unavailable { reason: "WebhookChanged", .. })),
        "{started:?}"
    );
    assert!(cluster.pods.borrow().is_empty());
}

#[tokio::test]
async fn a_later_agent_says_that_outputs_are_lost() {
    let (cluster, folder) = (FakeCluster::new(|_| {}), tempfile::tempdir().unwrap());
    cluster.member(&folder).start(with_outputs(Outputs::IfSupported)).await.unwrap();
    let into = tempfile::tempdir().unwrap();
    let collected = cluster.member(&folder).collect_outputs(pod().id, into.path().to_owned()).await;
    let error = collected.unwrap_err().to_string();
    assert!(error.contains("helper ended before the agent could fetch them"), "{error}");
}

#[cfg(debug_assertions)]
#[test]
fn a_mutant_of_helpers_is_caught() {
    muster_model::mutants::assert_each_is_caught(&[(
        "helpers_fail_their_pods",
        the_users_containers_alone_decide_the_result as fn(),
    )]);
}
