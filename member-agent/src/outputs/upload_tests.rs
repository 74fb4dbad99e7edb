//! Uploads of the outputs of a simulated pod to a store in memory.

use http::StatusCode;
use muster_backend::{Documents, PodIdentity, PodSpec};
use muster_backend_simulated::SimulatedBackend;
use muster_model::{Epoch, Key, Uid};
use muster_shim::clock::SystemClock;
use serde_json::json;
use tempfile::{TempDir, tempdir};

use super::*;
use crate::events::Events;
use crate::store::fake::FakeHub;

const STORED: Outcome = Outcome { is_stored: true, warning: None, missing: None };

/// Returns the upload of a pod that left these empty files.
async fn upload(hub: &FakeHub, reason: EndReason, files: &[&str]) -> (Upload, TempDir) {
    let state = tempdir().unwrap();
    let backend = SimulatedBackend::open(state.path(), Arc::new(SystemClock)).unwrap();
    let pod = PodId::new("0d7e3c1a", "1", 0, "0").unwrap();
    backend.start(spec(&pod)).await.unwrap();
    let folder = state.path().join("outputs");
    fs::create_dir(&folder).unwrap();
    for name in files {
        fs::write(folder.join(name), "").unwrap();
    }
    let uploads = Arc::new(Uploads::new(Arc::new(backend), hub.store()));
    uploads.is_in_contact.store(true, Ordering::Relaxed);
    let origin = OutputOrigin { pod: "train-x".to_owned(), ..OutputOrigin::default() };
    (
        Upload {
            uploads,
            events: JobEvents {
                events: Events::new().0,
                job: Key::job("team", "train"),
                uid: Uid(1),
                epoch: Epoch(1),
            },
            pod,
            namespace: "team".to_owned(),
            origin,
            reason,
            container: None,
            folder,
            keeping: None,
            rules: None,
            began: Instant::now(),
        },
        state,
    )
}

fn spec(pod: &PodId) -> PodSpec {
    let identity = PodIdentity {
        name: "train-x".to_owned(),
        namespace: "team".to_owned(),
        job: "train".to_owned(),
        job_uid: "0d7e3c1a".to_owned(),
        epoch: "1".to_owned(),
        index: None,
        gpus: Vec::new(),
    };
    PodSpec {
        id: pod.clone(),
        identity,
        node: "a".to_owned(),
        template: json!({"spec": {"containers": [{"name": "main", "command": ["true"]}]}}),
        gang: None,
        documents: Documents::default(),
        fence: None,
        data: Vec::new(),
        service: None,
        given_labels: Vec::new(),
        files: None,
        gpu_access: muster_backend::GpuAccess::default(),
        volumes: muster_backend::volumes::PodVolumes::default(),
    }
}

async fn stored_names(hub: &FakeHub) -> Vec<String> {
    let name = hub.0.lock().trees.keys().next().cloned();
    let Some(name) = name else { return Vec::new() };
    let tree = hub.store().client("team").tree(&name).await.unwrap();
    let manifest = tree.manifest().await.unwrap();
    manifest.entries().iter().map(|entry| entry.name.display().to_string()).collect()
}

#[tokio::test]
async fn only_a_success_without_files_stores_nothing() {
    for (reason, files, want) in [
        (EndReason::Completed, vec![], vec![]),
        (EndReason::Completed, vec!["model"], vec!["model", "muster.log"]),
        (EndReason::Error, vec![], vec!["muster.log"]),
    ] {
        let hub = FakeHub::default();
        let (upload, _state) = upload(&hub, reason, &files).await;
        assert_eq!(upload.run().await, STORED);
        assert_eq!(stored_names(&hub).await, want);
    }
}

fn details(hub: &FakeHub) -> OriginDetails {
    hub.0.lock().upload.output.clone().unwrap().details.unwrap()
}

#[tokio::test]
async fn a_pods_own_muster_log_is_kept_also_in_a_second_try() {
    let hub = FakeHub::default();
    let (upload, _state) = upload(&hub, EndReason::Completed, &[]).await;
    fs::write(upload.folder.join("muster.log"), "own").unwrap();
    for _ in 0..2 {
        assert_eq!(upload.run().await, STORED);
        assert!(details(&hub).files.is_empty(), "nothing is replaced while there is room");
        assert_eq!(details(&hub).log, "muster.1.log");
    }
    assert_eq!(stored_names(&hub).await, ["muster.1.log", "muster.log"]);
    assert_eq!(fs::read_to_string(upload.folder.join("muster.log")).unwrap(), "own");
}

#[tokio::test]
async fn files_that_a_pods_helper_left_out_are_reported() {
    let hub = FakeHub::default();
    let (upload, _state) = upload(&hub, EndReason::Completed, &[JobFiles::LEFT_OUT_FILE]).await;
    assert!(upload.run().await.warning.is_some());
    assert_eq!(details(&hub).left_out, "the files that muster-left-out.txt names");
}

#[tokio::test]
async fn an_older_hub_gets_the_outputs_without_details() {
    let hub = FakeHub::default();
    hub.0.lock().is_old = true;
    let (upload, _state) = upload(&hub, EndReason::Completed, &["model"]).await;
    assert_eq!(upload.run().await, STORED);
    assert_eq!(stored_names(&hub).await, ["model", "muster.log"]);
}

#[tokio::test]
async fn links_out_of_the_folder_are_neither_written_nor_stored() {
    let hub = FakeHub::default();
    let (upload, state) = upload(&hub, EndReason::Completed, &[]).await;
    let outside = state.path().join("outside");
    fs::write(&outside, "kept").unwrap();
    for name in ["muster.log", "link"] {
        std::os::unix::fs::symlink(&outside, upload.folder.join(name)).unwrap();
    }
    assert!(upload.run().await.warning.unwrap().ends_with("leave the folder (2), such as link"));
    assert_eq!(stored_names(&hub).await, ["muster.1.log"]);
    assert!(details(&hub).left_out.ends_with("such as link"));
    assert_eq!(fs::read_to_string(outside).unwrap(), "kept");
}

#[tokio::test(start_paused = true)]
async fn the_wait_ends_at_a_refusal_or_at_its_time_limit() {
    for (status, reason, minutes, want) in [
        (StatusCode::INSUFFICIENT_STORAGE, EndReason::Completed, 0, "the hub answered 507"),
        (StatusCode::SERVICE_UNAVAILABLE, EndReason::Stopped, 1, "a stopped pod has one minute"),
        (StatusCode::SERVICE_UNAVAILABLE, EndReason::Error, 11, "no progress for 10 minutes"),
    ] {
        let hub = FakeHub::default();
        hub.0.lock().failure = Some(status);
        let (upload, _state) = upload(&hub, reason, &["model"]).await;
        let began = tokio::time::Instant::now();
        let Outcome { is_stored, warning, missing } = upload.run().await;
        assert_eq!(missing, Some(Missing::Kept { log: "muster.log".to_owned() }));
        assert!(!is_stored && warning.as_ref().is_some_and(|text| text.contains(want)), "{warning:?}");
        assert_eq!(began.elapsed().as_secs() / 60, minutes);
    }
}

/// Returns the outcome of an upload whose member has no contact for an hour.
#[tokio::main(flavor = "current_thread", start_paused = true)]
async fn after_an_outage(reason: EndReason, files: &[&str]) -> Outcome {
    let hub = FakeHub::default();
    hub.0.lock().failure = Some(StatusCode::SERVICE_UNAVAILABLE);
    let (upload, _state) = upload(&hub, reason, files).await;
    let uploads = upload.uploads.clone();
    uploads.is_in_contact.store(false, Ordering::Relaxed);
    let mut run = upload.run().boxed();
    if let Ok(outcome) = tokio::time::timeout(60 * MINUTE, &mut run).await {
        return outcome;
    }
    hub.0.lock().failure = None;
    uploads.is_in_contact.store(true, Ordering::Relaxed);
    run.await
}

#[test]
fn files_wait_for_contact_but_a_log_does_not() {
    assert_eq!(after_an_outage(EndReason::Completed, &["model"]), STORED);
    let log_only = after_an_outage(EndReason::Error, &[]);
    assert_eq!(log_only.missing, None);
    let warning = log_only.warning.unwrap();
    assert!(warning.contains("the hub was not reachable"), "{warning}");
}

#[cfg(debug_assertions)]
#[test]
fn the_mutant_that_gives_up_during_an_outage_is_caught() {
    muster_model::mutants::assert_each_is_caught(&[(
        "outages_lose_outputs",
        files_wait_for_contact_but_a_log_does_not as fn(),
    )]);
}
