//! Runs the backend calls for one pod in order, and retries starts that the backend did not accept.

use std::sync::Arc;
use std::time::Duration;

use muster_backend as backend;
use muster_backend::{Backend, BackendError, Documents, FenceGrant, PodSpec, Stop};
use muster_backend_process::PULLING;
use muster_member_machine::{EndReason, Observation, PodEnd, PodId};
use muster_model::TimeMs;
use muster_shim::clock::{Clock as _, SystemClock};
use tokio::sync::{Notify, mpsc};
use tokio::time::Instant;

use crate::events::{Events, News};
use crate::mirror::{CONFIG_ERROR, DATA_MISSING};
use crate::pod_defaults::PodDefaults;

/// Initial delay before retrying a start, doubled each time.
const FIRST_RETRY: Duration = Duration::from_millis(250);
/// The longest wait between two tries.
const LONGEST_RETRY: Duration = Duration::from_secs(10);

/// One call on a pod.
pub(crate) enum Call {
    /// Comes before the start.
    Defaults(PodDefaults),
    Start(Box<PodSpec>),
    Stop(Stop),
    Renew(FenceGrant),
    /// Referenced documents arrived or changed.
    Documents(Documents),
    /// A dataset or the working folder arrived.
    Data,
    /// The content of the checkpoint folder is known.
    Restore(backend::Restore),
    /// The working folder or the checkpoint will not arrive, for this reason.
    Fail(String),
    Remove,
}

/// Makes the calls on one pod.
pub(crate) struct PodWorker {
    backend: Arc<dyn Backend>,
    pod: PodId,
    id: backend::PodId,
    /// The pod's spec while a dependency is missing or the backend does not accept it.
    waiting: Option<Box<PodSpec>>,
    /// The retry delay and its end, if the backend did not accept the pod.
    retry: Option<(Duration, Instant)>,
    defaults: PodDefaults,
    events: Events,
    look: Arc<Notify>,
}

impl PodWorker {
    pub(crate) fn new(
        backend: Arc<dyn Backend>,
        pod: PodId,
        id: backend::PodId,
        events: Events,
        look: Arc<Notify>,
    ) -> PodWorker {
        PodWorker {
            backend,
            pod,
            id,
            waiting: None,
            retry: None,
            defaults: PodDefaults::default(),
            events,
            look,
        }
    }

    /// Runs queued calls until the queue closes.
    pub(crate) async fn run(mut self, mut calls: mpsc::UnboundedReceiver<Call>) {
        while let Some(call) = self.next_call(&mut calls).await {
            let result = match call {
                Call::Defaults(defaults) => {
                    self.defaults = defaults;
                    continue;
                }
                Call::Start(spec) => {
                    self.start(spec).await;
                    Ok(())
                }
                call if self.waiting.is_some() => {
                    self.call_waiting(call).await;
                    Ok(())
                }
                Call::Stop(stop) => match self.backend.stop(self.id.clone(), stop).await {
                    // The start failed before anything was created, for example on a full disk, so the watch will never
                    // see the pod.
                    Err(BackendError::NotFound(_)) => {
                        self.never_started();
                        Ok(())
                    }
                    done => done,
                },
                Call::Renew(grant) => self.backend.renew(self.id.clone(), grant).await,
                Call::Documents(documents) => self.backend.documents(self.id.clone(), documents).await,
                Call::Data | Call::Restore(_) | Call::Fail(_) => Ok(()),
                Call::Remove => self.backend.remove(self.id.clone()).await,
            };
            // The machine retries, and the watch reports the outcome.
            if let Err(error) = result {
                tracing::debug!(pod = %self.id, %error, "backend call for a pod failed");
            }
            self.look.notify_one();
        }
    }

    /// Returns the next queued call, or the pending start when its retry is due.
    async fn next_call(&mut self, calls: &mut mpsc::UnboundedReceiver<Call>) -> Option<Call> {
        let Some((_, due)) = self.retry.filter(|_| self.waiting.is_some()) else { return calls.recv().await };
        // Other calls, such as the renewals of a fence, must not put the retry off.
        match tokio::time::timeout_at(due, calls.recv()).await {
            Ok(call) => call,
            Err(_) => self.waiting.take().map(Call::Start),
        }
    }

    async fn start(&mut self, spec: Box<PodSpec>) {
        if let Some(message) = missing_files(&spec) {
            self.events.tell(News::StartWaits { pod: self.pod, reason: DATA_MISSING, message });
            self.waiting = Some(spec);
            return;
        }
        let mut completed = (*spec).clone();
        let warning = self.defaults.add_to(&mut completed).await;
        let mut started = self.backend.start(completed).await;
        tracing::debug!(pod = %self.id, is_started = started.is_ok(), "the backend answered a start");
        if let Ok(started) = &mut started {
            started.warnings.extend(warning);
        }
        if let Err(BackendError::Unavailable { reason, message }) = started {
            self.events.tell(News::StartWaits { pod: self.pod, reason, message });
            let earlier = self.retry.filter(|_| reason != PULLING);
            let delay = earlier.map_or(FIRST_RETRY, |(delay, _)| (delay * 2).min(LONGEST_RETRY));
            self.retry = Some((delay, Instant::now() + delay));
            self.waiting = Some(spec);
            return;
        }
        self.retry = None;
        match started {
            Ok(started) if started.warnings.is_empty() => {}
            Ok(started) => {
                self.events.tell(News::StartWarnings { pod: self.pod, warnings: started.warnings });
            }
            Err(BackendError::Missing { message }) => {
                self.events.tell(News::StartWaits { pod: self.pod, reason: CONFIG_ERROR, message });
                self.waiting = Some(spec);
            }
            Err(error) => tell(&self.events, self.pod, not_started(&error)),
        }
    }

    /// Handles a call for a pod that the backend has not accepted yet.
    async fn call_waiting(&mut self, call: Call) {
        let Some(mut spec) = self.waiting.take() else { return };
        match call {
            Call::Documents(documents) => {
                spec.documents = documents;
                self.start(spec).await;
            }
            Call::Data => self.start(spec).await,
            Call::Restore(restore) => {
                if let Some(checkpoint) = spec.files.as_mut().and_then(|files| files.checkpoint.as_mut()) {
                    checkpoint.restore = Some(restore);
                }
                self.start(spec).await;
            }
            Call::Fail(message) => tell(&self.events, self.pod, ended(EndReason::StartError, &message)),
            Call::Renew(grant) => {
                spec.fence = spec.fence.map(|_| grant);
                self.waiting = Some(spec);
            }
            // The start may have succeeded unacknowledged, so only the backend can confirm that nothing runs.
            Call::Stop(stop) if self.retry.is_some() => {
                match self.backend.stop(self.id.clone(), stop).await {
                    Err(BackendError::NotFound(_)) => self.never_started(),
                    Ok(()) => {}
                    Err(error) => {
                        tracing::debug!(pod = %self.id, %error, "a pod that waits is not stopped yet");
                        self.waiting = Some(spec);
                    }
                }
            }
            Call::Stop(_) | Call::Remove => self.never_started(),
            Call::Start(_) | Call::Defaults(_) => self.waiting = Some(spec),
        }
    }

    fn never_started(&self) {
        let end = PodEnd::not_started(TimeMs(SystemClock.now().real_ms));
        tell(&self.events, self.pod, Observation::Ended(end));
    }
}

/// Names the files that a pod still waits for.
fn missing_files(spec: &PodSpec) -> Option<String> {
    if let Some(missing) = spec.data.iter().find(|data| data.direct.is_none() && !data.is_here()) {
        return Some(format!("its member is fetching dataset {} {}", missing.name, missing.version));
    }
    if spec.files.as_ref()?.workdir.as_ref().is_some_and(|workdir| !workdir.is_dir()) {
        return Some("its member is fetching the working folder".to_owned());
    }
    spec.checkpoint()?.restore.is_none().then(|| "its member is restoring the checkpoint".to_owned())
}

/// Returns the end of a pod in which nothing ran.
fn ended(reason: EndReason, message: &str) -> Observation {
    let end = PodEnd::not_started(TimeMs(SystemClock.now().real_ms));
    Observation::Ended(PodEnd { message: message.into(), reason, ..end })
}

/// Converts a failed start to an observation, which is unknown unless it is certain that nothing runs.
fn not_started(error: &BackendError) -> Observation {
    let end = |reason| ended(reason, &error.to_string());
    match error {
        BackendError::Refused { reason, .. } => {
            Observation::Refused { reason: format!("{reason:?}").into(), message: error.to_string().into() }
        }
        BackendError::TooLate(_) => end(EndReason::Fenced),
        BackendError::Launch(_) => end(EndReason::StartError),
        BackendError::Missing { .. }
        | BackendError::Fenced(..)
        | BackendError::NotFenced(..)
        | BackendError::Ended(..)
        | BackendError::NotFound(..)
        | BackendError::NotEnded(..)
        | BackendError::NoSuchContainer { .. }
        | BackendError::NoLog(..)
        | BackendError::NoExec(..)
        | BackendError::NoCluster
        | BackendError::NoImages(_)
        | BackendError::NoSlurm(_)
        | BackendError::System(..)
        | BackendError::Folder(..)
        | BackendError::Unavailable { .. }
        | BackendError::Vanished(..)
        | BackendError::NoAnswer(..) => Observation::Unknown,
    }
}

pub(crate) fn tell(events: &Events, pod: PodId, seen: Observation) {
    events.tell(News::PodChanged { pod, seen });
}

#[cfg(test)]
mod tests {
    use muster_model::Epoch;
    use serde_json::json;

    use super::*;
    use crate::events::Heard;
    use muster_backend::{PodIdentity, StopReason};
    use muster_backend_simulated::SimulatedBackend;

    fn spec(id: &backend::PodId) -> PodSpec {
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
            id: id.clone(),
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

    #[tokio::test]
    async fn a_pod_whose_start_left_nothing_behind_has_ended_once_it_is_stopped() {
        let state = tempfile::tempdir().unwrap();
        let backend = Arc::new(SimulatedBackend::open(state.path(), Arc::new(SystemClock)).unwrap());
        let id = backend::PodId::new("0d7e3c1a", "1", 0, "0").unwrap();
        // In the way of its folder, as a full disk would be.
        std::fs::write(state.path().join("pods").join(id.as_str()), "").unwrap();
        let (events, mut inbox) = Events::new();
        let pod = PodId { epoch: Epoch(1), serial: 0 };
        let mut worker = PodWorker::new(backend, pod, id.clone(), events, Arc::default());
        worker.start(Box::new(spec(&id))).await;
        let seen = inbox.next().await;
        assert!(matches!(seen, Heard::Here(News::PodChanged { seen: Observation::Unknown, .. })));
        let (calls, queue) = mpsc::unbounded_channel();
        calls
            .send(Call::Stop(Stop { grace_ms: 0, reason: StopReason::Stopped, is_move: false }))
            .ok()
            .unwrap();
        drop(calls);
        worker.run(queue).await;
        let Heard::Here(News::PodChanged { seen: Observation::Ended(end), .. }) = inbox.next().await else {
            panic!("nobody said that it has ended");
        };
        assert_eq!(end.reason, EndReason::NotStarted);
    }

    #[tokio::test]
    async fn a_pod_waits_for_its_working_folder_and_fails_without_it() {
        let state = tempfile::tempdir().unwrap();
        let backend = Arc::new(SimulatedBackend::open(state.path(), Arc::new(SystemClock)).unwrap());
        let id = backend::PodId::new("0d7e3c1a", "1", 0, "0").unwrap();
        let (events, mut inbox) = Events::new();
        let pod = PodId { epoch: Epoch(1), serial: 0 };
        let mut worker = PodWorker::new(backend, pod, id.clone(), events, Arc::default());
        let workdir = Some(state.path().join("absent"));
        let files = Some(backend::PodFiles {
            workdir,
            setup: Vec::new(),
            outputs: None,
            checkpoint: None,
            ..Default::default()
        });
        worker.start(Box::new(PodSpec { files, ..spec(&id) })).await;
        assert!(matches!(inbox.next().await, Heard::Here(News::StartWaits { reason: DATA_MISSING, .. })));
        worker.call_waiting(Call::Fail("the cache is full".to_owned())).await;
        let Heard::Here(News::PodChanged { seen: Observation::Ended(end), .. }) = inbox.next().await else {
            panic!("the pod still waits");
        };
        assert_eq!((end.reason, &*end.message), (EndReason::StartError, "the cache is full"));
    }
}
