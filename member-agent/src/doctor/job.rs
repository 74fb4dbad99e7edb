//! Runs one small pod on a backend, and removes it.

use std::time::Duration;

use muster_backend::{
    Backend, BackendError, Documents, ExitRecord, GpuAccess, PodId, PodIdentity, PodSpec, PodState, Started,
    Stop, StopReason,
};
use muster_backend_process::PULLING;
use serde_json::json;

use crate::progress::{WatchedPod, last_lines};

/// A cluster may have to pull the image.
const PATIENCE: Duration = Duration::from_secs(90);
const LOOK_AGAIN: Duration = Duration::from_millis(200);
const CONTAINER: &str = "main";
const SCRIPT: &str = r#"echo "CUDA_VISIBLE_DEVICES=$CUDA_VISIBLE_DEVICES"
if command -v nvidia-smi >/dev/null; then nvidia-smi -L; else echo "it has no nvidia-smi"; fi"#;

/// Returns a pod without GPUs that prints those that it sees.
pub(super) fn pod(namespace: &str, node: String, image: &str) -> PodSpec {
    let number = std::process::id();
    let container = json!({"name": CONTAINER, "image": image, "command": ["sh", "-c", SCRIPT]});
    let identity = PodIdentity {
        name: format!("muster-doctor-{number}-0"),
        namespace: namespace.to_owned(),
        job: format!("muster-doctor-{number}"),
        job_uid: muster_model::Uid(number.into()).to_string(),
        epoch: "1".to_owned(),
        index: None,
        gpus: Vec::new(),
    };
    PodSpec {
        id: PodId::parse(&identity.name).expect("a plain name"),
        identity,
        node,
        template: json!({"spec": {"restartPolicy": "Never", "containers": [container]}}),
        gang: None,
        documents: Documents::default(),
        fence: None,
        data: Vec::new(),
        service: None,
        given_labels: Vec::new(),
        files: None,
        gpu_access: GpuAccess::default(),
        volumes: muster_backend::volumes::PodVolumes::default(),
    }
}

/// Returns the pod's output, or why it did not succeed.
pub(super) async fn run(backend: &dyn Backend, pod: PodSpec) -> Result<String, String> {
    let id = pod.id.clone();
    let ended = match start(backend, pod).await {
        Ok(_) => wait_for_end(backend, &id).await,
        Err(error) => Err(format!("it does not start: {error}")),
    };
    let watched = WatchedPod { id: id.clone(), containers: vec![CONTAINER.to_owned()] };
    let output = last_lines(backend, &watched, 20, Duration::from_secs(10)).await.replace('\n', "; ");

    let stop = Stop { grace_ms: 0, reason: StopReason::Stopped, is_move: false };
    if ended.is_err() && backend.stop(id.clone(), stop).await.is_ok() {
        let _tried = wait_for_end(backend, &id).await;
    }
    let removed = backend.remove(id.clone()).await;
    let end = ended?;
    removed.map_err(|error| format!("pod {id} is left behind: {error}"))?;
    match end.code {
        Some(0) => Ok(format!("it succeeded: {output}")),
        _ => Err(format!("it failed: {} {output}", end.message)),
    }
}

/// Starts the pod, and waits while the backend pulls its image.
async fn start(backend: &dyn Backend, pod: PodSpec) -> Result<Started, BackendError> {
    let deadline = tokio::time::Instant::now() + PATIENCE;
    loop {
        match backend.start(pod.clone()).await {
            Err(BackendError::Unavailable { reason: PULLING, .. })
                if tokio::time::Instant::now() < deadline => {}
            result => return result,
        }
    }
}

async fn wait_for_end(backend: &dyn Backend, id: &PodId) -> Result<ExitRecord, String> {
    let deadline = tokio::time::Instant::now() + PATIENCE;
    loop {
        let pods = backend.observe().await.map_err(|error| error.to_string())?;
        match pods.into_iter().find(|pod| pod.id == *id).map(|pod| pod.state) {
            Some(PodState::Ended(end)) => return Ok(end),
            _ if tokio::time::Instant::now() < deadline => tokio::time::sleep(LOOK_AGAIN).await,
            Some(PodState::Pending { reason, message }) => {
                return Err(format!("it still waits: {reason}: {message}"));
            }
            _ => return Err(format!("it has not ended after {} s", PATIENCE.as_secs())),
        }
    }
}
