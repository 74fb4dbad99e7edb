//! The state that the backend shares with its background tasks.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};

use muster_backend::{BackendError, Documents, ObservedPod, PodId, PodState, Stop, StopReason};
use muster_model::annotation;
use muster_shim::clock::{Clock as _, SystemClock};
use serde_json::Value;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::api::calls::{CallError, Calls, Target};
use crate::api::contact;
use crate::courier::Courier;
use crate::fence::Deadlines;
use crate::fencing::Fencing;
use crate::nodes::inventory::Inventory;
use crate::objects::documents::{ClusterDocuments, ObjectName, objects};
use crate::pods::marks::Marks;
use crate::pods::status::{Seen, StopMark};
use crate::pods::timers::Timers;
use crate::streams::kept_logs::KeptLogs;
use crate::view::View;

pub(crate) struct Inner {
    pub(crate) calls: Calls,
    /// The member's name.
    pub(crate) owner: String,
    pub(crate) view: Arc<View>,
    pub(crate) marks: Marks,
    pub(crate) kept_logs: KeptLogs,
    pub(crate) courier: Courier,
    pub(crate) inventory: Inventory,
    pub(crate) documents: ClusterDocuments,
    /// The fence deadlines of Pods.
    pub(crate) deadlines: Arc<Deadlines>,
    pub(crate) fencing: watch::Receiver<Fencing>,
    /// The Pod volume for the dataset folder.
    pub(crate) dataset_volume: Option<Value>,
    pub(crate) team_cache: muster_backend::TeamCache,
    pub(crate) site_files: std::collections::BTreeMap<String, bytes::Bytes>,
    /// The image of the helpers that copy files.
    pub(crate) helper_image: Option<String>,
    pub(crate) gang_network: Option<crate::objects::gang_network::GangNetwork>,
    pub(crate) pull_secret: Option<std::path::PathBuf>,
    pub(crate) doorbell: contact::Doorbell,
    /// Pods that were recently cleared for a move. The lock serializes the checks, of which a drain runs one per attempt.
    pub(crate) cleared: tokio::sync::Mutex<Vec<(std::time::Instant, k8s_openapi::api::core::v1::Pod)>>,
    /// Pods whose start this process began. Only their gates may be removed.
    pub(crate) begun: Mutex<BTreeSet<PodId>>,
    /// Pods whose end is in the agent's journal.
    pub(crate) recorded: Mutex<BTreeSet<PodId>>,
    /// Since when the objects of pods are known to be gone.
    pub(crate) gone_since: Timers,
    /// When an owner Job was last requested for a pod.
    pub(crate) owner_requested: Timers,
    /// True while an injected fault fails all calls to the cluster.
    pub(crate) outage: watch::Sender<bool>,
    /// Whether the first lists of Pods and Nodes came.
    pub(crate) listed: [watch::Receiver<bool>; 2],
    pub(crate) tasks: Mutex<JoinSet<()>>,
}

impl Inner {
    pub(crate) async fn stop(&self, id: &PodId, stop: Stop) -> Result<(), BackendError> {
        // Stop renewing, so that the sidecar ends the pod if nothing else can. A moved pod may have to keep running for
        // a while.
        if !stop.is_move {
            self.deadlines.let_go(id);
        }
        let is_first = |seen: &Seen| seen.stop.is_none() && !matches!(seen.state, PodState::Ended(_));
        // A fence has no time to spare.
        if stop.reason != StopReason::Fenced
            && let Some(seen) = self.pod(id).filter(is_first)
        {
            self.wait_to_signal(&seen).await;
        }
        let Some(seen) = self.pod(id) else {
            // If a create is in flight, its Pod stays gated and the sweeper deletes it.
            self.lock_begun().remove(id);
            let has_ended = self.marks.get(id).is_some_and(|mark| mark.has_ended);
            return if has_ended { Ok(()) } else { Err(self.not_in_view(id)) };
        };
        if matches!(seen.state, PodState::Ended(_)) {
            return Ok(());
        }
        let target = target(&seen);
        if seen.stop.is_none() {
            let mark = StopMark { reason: stop.reason.into(), at_ms: SystemClock.now().real_ms };
            let marked = self
                .calls
                .annotate(target, annotation::STOP, &mark)
                .await
                .map_err(|error| not_done(id, &error))?;
            self.view.apply_pod(&marked);
            // The annotation is lost when the object is deleted. A full disk must not keep the pod from ending.
            if let Err(error) = self.marks.update(id, |kept| kept.stop = Some(mark.reason)).await {
                tracing::warn!(pod = %id, %error, "cannot save the pod's stop reason");
            }
        }
        // Whole seconds, and never 0: that would take the object away before the kubelet has ended the pod.
        let grace_seconds = u32::try_from(stop.grace_ms.div_ceil(1000).max(1)).unwrap_or(u32::MAX);
        if stop.is_move {
            let gone = |error: CallError| if error.is_gone() { Ok(()) } else { Err(not_done(id, &error)) };
            self.calls.evict(target, Some(grace_seconds)).await.or_else(gone)?;
            self.deadlines.let_go(id);
            return Ok(());
        }
        let deleted = self.calls.delete(target, grace_seconds).await.map_err(|error| not_done(id, &error))?;
        if let Some(deleted) = deleted {
            self.view.apply_pod(&deleted);
        }
        Ok(())
    }

    pub(crate) async fn remove(&self, id: &PodId) -> Result<(), BackendError> {
        self.lock_recorded().remove(id);
        match self.pod(id) {
            Some(seen) if matches!(seen.state, PodState::Ended(_)) => {
                let gone =
                    |error: CallError| if error.is_gone() { Ok(()) } else { Err(not_done(id, &error)) };
                if seen.has_finalizer {
                    self.calls.strip(target(&seen)).await.map(drop).or_else(gone)?;
                }
                self.calls.delete(target(&seen), 0).await.map(drop).or_else(gone)?;
                self.view.forget(id);
            }
            Some(_) => return Err(BackendError::NotEnded(id.clone())),
            None => {
                let is_open = self.marks.get(id).is_some_and(|mark| !mark.has_ended);
                if is_open && self.fenced_end(id, None).is_none() {
                    return Err(BackendError::NotEnded(id.clone()));
                }
            }
        }
        if let Some(mark) = self.marks.get(id) {
            self.calls.delete_owner(mark.target()).await.map_err(|error| not_done(id, &error))?;
        }
        self.gone_since.stop(id);
        self.owner_requested.stop(id);
        self.lock_begun().remove(id);
        self.kept_logs.forget(id);
        self.courier.forget(id);
        self.deadlines.forget(id);
        self.documents.pod_went();
        self.view.to_sweep.notify_one();
        self.marks.remove(id).await
    }

    pub(crate) fn observe(&self) -> Vec<ObservedPod> {
        let mut ids: BTreeSet<PodId> = self.marks.all().into_keys().collect();
        ids.extend(self.view.own().into_iter().map(|seen| seen.id));
        ids.into_iter().filter_map(|id| self.observe_one(id)).collect()
    }

    pub(crate) fn observe_changed(&self) -> Vec<ObservedPod> {
        let unreported = &self.view.unreported;
        let observe = |id: PodId| {
            // Close first, so that a concurrent update reopens the pod.
            unreported.close(&id);
            let pod = self.observe_one(id)?;
            if !matches!(pod.state, PodState::Ended(_)) {
                unreported.add(&pod.id);
            }
            Some(pod)
        };
        unreported.list().into_iter().filter_map(observe).collect()
    }

    fn observe_one(&self, id: PodId) -> Option<ObservedPod> {
        let mut pod = self.observe_object(id)?;
        self.name_cause(&mut pod);
        Some(pod)
    }

    fn observe_object(&self, id: PodId) -> Option<ObservedPod> {
        let Some(seen) = self.pod(&id) else { return self.observe_vanished(id) };
        let Seen { identity, state, ready, containers, restarts, node, address, created_ms, .. } =
            self.view.blame_gpus(seen);
        Some(ObservedPod {
            failed_probe: None,
            id,
            identity,
            state,
            ready,
            containers,
            restarts,
            node,
            address,
            created_ms,
        })
    }

    /// Applies new or changed documents that a Pod references.
    pub(crate) async fn take_documents(&self, id: &PodId, documents: &Documents) -> Result<(), BackendError> {
        let Some(seen) = self.view.pod(id) else { return Err(self.not_in_view(id)) };
        let namespace = &seen.identity.namespace;
        let documents = &mut documents.clone();
        crate::objects::service_policy::add(documents);
        let mut named: BTreeSet<ObjectName> =
            seen.documents.iter().filter(|name| !name.is_restriction()).cloned().collect();
        named.extend(objects(namespace, documents));
        let _turn = self.documents.turn.lock().await;
        for warning in self.documents.apply_documents(namespace, documents).await? {
            tracing::warn!(pod = %id, warning, "a changed object did not reach the cluster");
        }
        if !named.iter().eq(&seen.documents) {
            let noted = self.calls.annotate(target(&seen), annotation::DOCUMENTS, &named).await;
            self.view.apply_pod(&noted.map_err(|error| not_done(id, &error))?);
            self.documents.pod_went();
            self.view.to_sweep.notify_one();
        }
        Ok(())
    }

    pub(crate) fn not_in_view(&self, id: &PodId) -> BackendError {
        match self.marks.get(id) {
            Some(_) => BackendError::Vanished(id.clone()),
            None => BackendError::NotFound(id.clone()),
        }
    }

    pub(crate) fn lock_begun(&self) -> std::sync::MutexGuard<'_, BTreeSet<PodId>> {
        self.begun.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(crate) fn target(seen: &Seen) -> Target<'_> {
    Target { namespace: &seen.identity.namespace, name: &seen.identity.name, uid: &seen.uid }
}

fn not_done(id: &PodId, error: &CallError) -> BackendError {
    let message = format!("pod {id}: {error}");
    BackendError::System("ask the cluster", std::io::Error::other(message))
}
