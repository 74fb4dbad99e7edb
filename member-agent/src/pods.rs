//! Runs the machine's pod actions on the backend, and reports the backend's observations to the machine.
//!
//! ```text
//!  machine --StartPod, StopPod, ...--> one queue per pod --> Backend
//!     ^                                                         |
//!     +---- PodChanged <---- watch: observe, compare <----------+
//! ```
//!
//! Calls on one pod are made one after the other, those on different pods at the same time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use muster_backend as backend;
use muster_backend::pace::rest_after;
use muster_backend::{
    Backend, BackendError, Documents, ObservedPod, PodState, Stop, StopReason, observation,
};
use muster_gpus::GpuNames;
use muster_member_machine::{Action, Observation, PodId, PodStart, PodStop};
use muster_model::{Capability, DurationMs, Epoch, Layer, MemberName, TimeMs, Uid};
use muster_proto::federation::AttemptDocuments;
use tokio::sync::{Notify, mpsc};
use tokio_util::task::AbortOnDropHandle;
use tracing::Instrument;

use crate::data::Trees;
use crate::events::{Events, News};
use crate::hub_access;
use crate::hub_addresses::HubAddresses;
use crate::launcher::LauncherKeys;
use crate::mirror::{PodDetail, name_on_cluster, node_name};
use crate::pod_defaults::PodDefaults;
use crate::pod_spec::{grant, spec};
use crate::pod_worker::{Call, PodWorker, tell};
use crate::traffic::Replicas;
use crate::whole_attempt::whole_attempts;

/// Maximum interval between observations of the backend.
const LOOK_AGAIN: Duration = Duration::from_secs(1);
/// Observations needed before a pod is reported as unknown, since a shim may be slow once.
const UNKNOWN_LOOKS: u32 = 3;

/// The search for a pod's checkpoint.
pub(crate) type Restoring = futures::future::BoxFuture<'static, Result<backend::Restore, String>>;

/// The means by which pods reach the hub and each other.
pub(crate) struct PodAccess {
    pub(crate) hub: HubAddresses,
    pub(crate) launcher_keys: LauncherKeys,
}

/// Executes the machine's pod actions.
pub(crate) struct Pods {
    pub(crate) replicas: Replicas,
    backend: Arc<dyn Backend>,
    trees: Trees,
    member: MemberName,
    access: PodAccess,
    site: Arc<BTreeMap<String, String>>,
    volumes: Arc<[muster_backend::volumes::SiteVolume]>,
    pub(crate) gpus: GpuNames,
    pins_cpus: bool,
    ids: BTreeMap<PodId, backend::PodId>,
    queues: BTreeMap<PodId, mpsc::UnboundedSender<Call>>,
    /// The downloads of the working folders and checkpoints that pods wait for.
    fetches: BTreeMap<PodId, AbortOnDropHandle<()>>,
    /// Referenced documents by attempt. Kept in memory only, because they include Secrets.
    documents: BTreeMap<Epoch, Documents>,
    events: Events,
    look: Arc<Notify>,
}

impl Pods {
    pub(crate) fn new(
        backend: Arc<dyn Backend>,
        trees: Trees,
        config: &crate::AgentConfig,
        access: PodAccess,
        gpus: GpuNames,
        events: Events,
        look: Arc<Notify>,
    ) -> Pods {
        let (ids, queues, documents) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
        let fetches = BTreeMap::new();
        let replicas = Replicas::default();
        let member = MemberName::new(config.name.as_str());
        let site = Arc::new(config.settings.site.env.clone());
        let pins_cpus = config.entry.as_ref().is_some_and(|entry| entry.pins_cpus);
        Pods {
            pins_cpus,
            replicas,
            backend,
            trees,
            member,
            access,
            site,
            volumes: config.settings.site.volumes.clone(),
            gpus,
            ids,
            queues,
            fetches,
            documents,
            events,
            look,
        }
    }

    pub(crate) fn backend(&self) -> Arc<dyn Backend> {
        self.backend.clone()
    }

    /// Registers a pod that an earlier agent started.
    pub(crate) fn know(&mut self, pod: &ObservedPod) -> Option<PodId> {
        let id = machine_id(&pod.id)?;
        self.ids.insert(id, pod.id.clone());
        Some(id)
    }

    /// The backend's name of a pod.
    pub(crate) fn id(&self, pod: PodId) -> Option<backend::PodId> {
        self.ids.get(&pod).cloned()
    }

    /// Tells a backend with a queue of its own which of the pods that these actions start belong together.
    pub(crate) fn announce(&self, actions: &[Action]) {
        if self.backend.capabilities().has(Capability::OwnQueue) {
            whole_attempts(actions, backend_id).for_each(|attempt| self.backend.announce(attempt));
        }
    }

    pub(crate) fn start(&mut self, start: &PodStart, restore: Option<Restoring>) {
        let id = backend_id(start.attempt.uid, start.id, start.index);
        self.ids.insert(start.id, id.clone());
        let documents = self.documents.get(&start.id.epoch).cloned().unwrap_or_default();
        let node = name_on_cluster(&*self.backend, start.node)
            .unwrap_or_else(|| node_name(&self.member, start.node));
        match spec(start, id, documents, &self.gpus, node, self.trees.cache.root()) {
            Ok(mut spec) => {
                spec.gpu_access = self.gpus.access(&start.gpus, self.pins_cpus);
                if start.attempt.spec.rules.delegation.is_some() {
                    hub_access::add_variables(&mut spec.template, start.id.epoch, &self.access.hub.all());
                }
                spec.volumes.of_member = self.volumes.clone();
                let defaults =
                    PodDefaults::new(self.site.clone(), &self.member, &self.access.launcher_keys, start);
                self.call(start.id, Call::Defaults(defaults));
                self.call(start.id, Call::Start(Box::new(spec)));
                self.fetch_files(start, restore);
            }
            Err(message) => {
                let refused = Observation::Refused { reason: "InvalidTemplate".into(), message };
                tell(&self.events, start.id, refused);
            }
        }
    }

    /// Fetches the pod's working folder and checkpoint, and tells its worker, which stays free for stops and renewals.
    fn fetch_files(&mut self, start: &PodStart, restore: Option<Restoring>) {
        let workdir = start.attempt.spec.rules.files.as_ref().and_then(|files| files.workdir);
        if workdir.is_none() && restore.is_none() {
            return;
        }
        let Some(queue) = self.queues.get(&start.id).cloned() else { return };
        let trees = self.trees.clone();
        let namespace = start.attempt.job.namespace.clone();
        let fetch = async move {
            if let Some(digest) = workdir {
                let _ = queue.send(match trees.fetch_workdir(&namespace, digest).await {
                    Ok(()) => Call::Data,
                    Err(reason) => Call::Fail(format!("cannot fetch the working folder: {reason}")),
                });
            }
            if let Some(restore) = restore {
                let _ = queue.send(restore.await.map_or_else(Call::Fail, Call::Restore));
            }
        };
        let task = tokio::spawn(fetch.instrument(attempt_span(start.id)));
        self.fetches.insert(start.id, AbortOnDropHandle::new(task));
    }

    pub(crate) fn stop(&mut self, pod: PodId, grace: DurationMs, reason: PodStop) {
        let is_move = reason == PodStop::Moved;
        let reason = match reason {
            PodStop::Stopped | PodStop::Moved => StopReason::Stopped,
            PodStop::DeadlineExceeded => StopReason::DeadlineExceeded,
            PodStop::Fenced => StopReason::Fenced,
        };
        let stop = Stop { grace_ms: grace.0, reason, is_move };
        let Some(drained) = self.replicas.drain(pod.epoch, stop) else {
            return self.call(pod, Call::Stop(stop));
        };
        // The worker stays free for renewals and for a more urgent stop.
        if let Some(queue) = self.queue(pod).cloned() {
            tokio::spawn(async move { queue.send(Call::Stop(drained.await)).is_ok() });
        }
    }

    /// Kills a pod for an injected fault. Its end has the reason `Evicted`.
    pub(crate) fn kill(&mut self, pod: PodId) {
        self.call(pod, Call::Stop(Stop { grace_ms: 0, reason: StopReason::Evicted, is_move: false }));
    }

    /// Asks the backend whether it can start new pods.
    pub(crate) fn ask_to_accept(&self, epoch: Epoch) {
        let (backend, events) = (self.backend.clone(), self.events.clone());
        tokio::spawn(async move {
            if backend.may_accept().await {
                events.tell(News::MayAccept { epoch });
            }
        });
    }

    /// Asks the backend whether an attempt's pods may be moved.
    pub(crate) fn ask_to_move(&self, epoch: Epoch) {
        let pods = self.ids.range(PodId { epoch, serial: 0 }..=PodId { epoch, serial: u32::MAX });
        let pods = pods.map(|(_, id)| id.clone()).collect();
        let (backend, events) = (self.backend.clone(), self.events.clone());
        tokio::spawn(async move {
            let held_back = match backend.may_move(pods).await {
                Ok(()) => None,
                Err(BackendError::Unavailable { reason, message }) => Some((reason.to_owned(), message)),
                Err(error) => Some(("Unknown".to_owned(), error.to_string())),
            };
            events.tell(News::MoveAnswered { epoch, held_back });
        });
    }

    pub(crate) fn renew(&mut self, pod: PodId, base: muster_member_machine::Clock, fence_after: DurationMs) {
        self.call(pod, Call::Renew(grant(base, fence_after)));
    }

    /// Stores the documents of attempts and retries the pods that wait for them.
    pub(crate) fn take_documents(&mut self, attempts: Vec<AttemptDocuments>) {
        for AttemptDocuments { epoch, documents, pod_security, mlflow_uri } in attempts {
            let mut documents = Documents::new(documents).with_pod_security(pod_security);
            documents.mlflow_uri = mlflow_uri;
            let last = PodId { epoch, serial: u32::MAX };
            for (_, queue) in self.queues.range(PodId { epoch, serial: 0 }..=last) {
                let _ = queue.send(Call::Documents(documents.clone()));
            }
            self.documents.insert(epoch, documents);
        }
    }

    /// Retries the pods that wait for a dataset.
    pub(crate) fn data_changed(&mut self) {
        for queue in self.queues.values() {
            let _ = queue.send(Call::Data);
        }
    }

    /// Drops the documents of attempts that will start no more pods.
    pub(crate) fn forget_documents(&mut self, is_kept: impl Fn(Epoch) -> bool) {
        self.documents.retain(|epoch, _| is_kept(*epoch));
    }

    pub(crate) fn remove(&mut self, pod: PodId) {
        self.call(pod, Call::Remove);
        self.ids.remove(&pod);
        self.ended(pod);
        self.documents.remove(&pod.epoch);
    }

    /// Closes the queue of an ended pod. Only `remove` can follow.
    pub(crate) fn ended(&mut self, pod: PodId) {
        self.queues.remove(&pod);
        self.fetches.remove(&pod);
    }

    fn call(&mut self, pod: PodId, call: Call) {
        // The worker ends only with its queue.
        if let Some(queue) = self.queue(pod) {
            let _ = queue.send(call);
        }
    }

    fn queue(&mut self, pod: PodId) -> Option<&mpsc::UnboundedSender<Call>> {
        let id = self.ids.get(&pod).cloned()?;
        let queue = self.queues.entry(pod).or_insert_with(|| {
            let (sender, receiver) = mpsc::unbounded_channel();
            let worker =
                PodWorker::new(self.backend.clone(), pod, id, self.events.clone(), self.look.clone());
            tokio::spawn(worker.run(receiver).instrument(attempt_span(pod)));
            sender
        });
        Some(queue)
    }
}

/// Observes the backend whenever pods may have changed, and reports the changes. Runs until dropped.
pub(crate) async fn watch(backend: Arc<dyn Backend>, look: Arc<Notify>, events: Events) {
    let mut reported = BTreeMap::<PodId, Observation>::new();
    let mut details = BTreeMap::<PodId, PodDetail>::new();
    let mut unknown = BTreeMap::<PodId, u32>::new();
    loop {
        let began = Instant::now();
        match backend.observe_changed().await {
            Ok(mut pods) => {
                // The rank that failed first is the suspect.
                pods.sort_by_key(
                    |pod| if let PodState::Ended(end) = &pod.state { end.finished_at_ms } else { 0 },
                );
                // Send details first, so that the mirror for a state change includes the containers.
                tell_details(&pods, &mut details, &events);
                tell_changes(&pods, &mut reported, &mut unknown, &events);
            }
            Err(error) => tracing::warn!(%error, "cannot observe pods"),
        }
        rest_after(began.elapsed()).await;
        tokio::select! {
            () = backend.changed() => {}
            () = look.notified() => {}
            () = tokio::time::sleep(LOOK_AGAIN) => {}
        }
    }
}

fn tell_details(pods: &[ObservedPod], reported: &mut BTreeMap<PodId, PodDetail>, events: &Events) {
    let mut seen_now = BTreeMap::new();
    for pod in pods {
        let Some(id) = machine_id(&pod.id) else { continue };
        let (containers, restarts) = (pod.containers.clone(), pod.restarts);
        let waits_for = match &pod.state {
            PodState::Pending { reason, message } => Some((reason.clone(), message.clone())),
            PodState::Running { .. } => {
                pod.failed_probe.clone().map(|result| (Layer::PROBE_FAILS.to_owned(), result))
            }
            PodState::Ended(_) | PodState::Unknown { .. } => None,
        };
        let (node, created) = (pod.node.clone(), pod.created_ms.map(TimeMs));
        let address = pod.address.clone();
        let detail = PodDetail { containers, restarts, waits_for, node, address, created, held_back: None };
        if reported.get(&id) != Some(&detail) {
            events.tell(News::PodDetail { pod: id, detail: detail.clone() });
        }
        seen_now.insert(id, detail);
    }
    *reported = seen_now;
}

fn tell_changes(
    pods: &[ObservedPod],
    reported: &mut BTreeMap<PodId, Observation>,
    unknown: &mut BTreeMap<PodId, u32>,
    events: &Events,
) {
    let mut seen_now = BTreeMap::new();
    for pod in pods {
        let Some(id) = machine_id(&pod.id) else { continue };
        let seen = observation(&pod.state, pod.is_ready());
        if seen == Observation::Unknown {
            let looks = unknown.entry(id).or_default();
            *looks += 1;
            if *looks < UNKNOWN_LOOKS {
                seen_now.extend(reported.remove_entry(&id));
                continue;
            }
        } else {
            unknown.remove(&id);
        }
        if reported.get(&id) != Some(&seen) {
            tell(events, id, seen.clone());
        }
        seen_now.insert(id, seen);
    }
    *reported = seen_now;
}

/// Returns the backend id, of the form `UID8-EPOCH-INDEX-SERIAL`.
pub(crate) fn backend_id(uid: Uid, pod: PodId, index: Option<u32>) -> backend::PodId {
    let (epoch, serial) = (pod.epoch.0.to_string(), pod.serial.to_string());
    backend::PodId::new(&uid.to_string(), &epoch, index.unwrap_or(0), &serial)
        .expect("hexadecimal and decimal digits")
}

/// Returns the span for the work on one pod of an attempt.
fn attempt_span(pod: PodId) -> tracing::Span {
    tracing::info_span!("attempt", epoch = pod.epoch.0, serial = pod.serial)
}

/// Parses the machine's pod id from a backend id.
pub(crate) fn machine_id(id: &backend::PodId) -> Option<PodId> {
    let mut parts = id.as_str().split('-').skip(1);
    let epoch = parts.next()?.parse().ok().map(Epoch)?;
    let serial = parts.nth(1)?.parse().ok()?;
    Some(PodId { epoch, serial })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pods_folder_names_its_attempt_and_serial() {
        let pod = PodId { epoch: Epoch(281_474_976_710_657), serial: 12 };
        let id = backend_id(Uid(0x0d7e_3c1a << 96), pod, Some(3));
        assert_eq!(id.as_str(), "0d7e3c1a-281474976710657-3-12");
        assert_eq!(machine_id(&id), Some(pod));
        assert_eq!(machine_id(&backend::PodId::parse("stray").unwrap()), None);
    }
}
