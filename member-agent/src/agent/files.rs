//! The agent's part in a job's files: it keeps needed copies in the cache, and lets a pod's end wait for its last
//! checkpoint and its outputs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures::FutureExt;
use futures::future::{BoxFuture, OptionFuture};
use muster_backend as backend;
use muster_backend::{Backend, ContainerState, ContainerStatus, FileAgent, ObservedPod, observation};
use muster_files::RemoteTree;
use muster_member_machine::{EndReason, Input, Note, Observation, Phase, PodEnd, PodId, PodStart, PodStop};
use muster_model::{Capability, DurationMs, EventSeverity};
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;

use super::Agent;
use crate::answers::Purpose;
use crate::checkpoint_dir::Checkpoints;
use crate::config::AgentConfig;
use crate::data::{Cache, DataFolder, DataId, Item, Trees, User};
use crate::dial::Replica;
use crate::events::{Events, News};
use crate::hub_calls::OutputsCall;
use crate::outputs::{Outputs, Readers};
use crate::pod_template;
use crate::pods::machine_id;
use crate::store::{Store, StoreRoute};

/// The parts of the agent that move files.
pub(super) struct Files {
    pub(super) trees: Trees,
    pub(super) outputs: Outputs,
    pub(super) checkpoints: Checkpoints,
    readers: Readers,
    /// The work on the folders of Pods whose programs have exited.
    exits: BTreeMap<PodId, AbortOnDropHandle<()>>,
    route: StoreRoute,
    pub(super) events: Events,
}

/// The backend's way to the store and to the agent's loop.
struct BackendLink {
    store: Store,
    events: Events,
}

/// Creates the way to the store, and gives it to the backend before that meets the pods of an earlier agent.
pub(super) fn connect(backend: &dyn Backend, events: &Events) -> (Store, StoreRoute) {
    let (store, route) = Store::new();
    backend.connect_files(Arc::new(BackendLink { store: store.clone(), events: events.clone() }));
    (store, route)
}

impl FileAgent for BackendLink {
    fn tree(
        &self,
        namespace: String,
        name: String,
    ) -> BoxFuture<'_, Result<RemoteTree, muster_files::Error>> {
        async move { self.store.client(&namespace).tree(&name).await }.boxed()
    }

    fn program_exited(&self, pod: String, code: Option<i32>) -> BoxFuture<'_, bool> {
        self.ask(&pod, |pod, reply| News::ProgramExited { pod, code, reply })
    }

    fn outputs_fetched(&self, pod: String, code: Option<i32>) -> BoxFuture<'_, ()> {
        self.ask(&pod, |pod, reply| News::OutputsFetched { pod, code, reply }).map(drop).boxed()
    }

    fn warn(&self, pod: String, warning: String) {
        if let Some(pod) = parse_id(&pod) {
            self.events.tell(News::StartWarnings { pod, warnings: vec![warning] });
        }
    }
}

impl BackendLink {
    fn ask(
        &self,
        pod: &str,
        news: impl FnOnce(PodId, mpsc::Sender<bool>) -> News,
    ) -> BoxFuture<'static, bool> {
        let (reply, mut answer) = mpsc::channel(1);
        if let Some(pod) = parse_id(pod) {
            self.events.tell(news(pod, reply));
        }
        async move { answer.recv().await.unwrap_or(false) }.boxed()
    }
}

fn parse_id(pod: &str) -> Option<PodId> {
    machine_id(&backend::PodId::parse(pod)?)
}

impl Files {
    pub(super) fn new(
        config: &AgentConfig,
        data: DataFolder,
        backend: Arc<dyn Backend>,
        connection: (Store, StoreRoute),
        events: &Events,
    ) -> Files {
        let (store, route) = connection;
        let cache = Cache::open(data, config.entry.as_ref().and_then(|entry| entry.cache_bytes));
        let state = std::path::absolute(&config.state).unwrap_or_else(|_| config.state.clone());
        let trees = Trees::new(cache, store.clone());
        let outputs = Outputs::new(&state, backend.clone(), store.clone(), trees.clone(), events.clone());
        let checkpoints =
            Checkpoints::new(config, backend, store, trees.clone(), outputs.keeper(), events.clone());
        Files {
            trees,
            outputs,
            checkpoints,
            readers: Readers::default(),
            exits: BTreeMap::new(),
            route,
            events: events.clone(),
        }
    }

    /// Whether a pod's program has exited, and its files are being stored.
    pub(super) fn is_storing(&self, pod: PodId) -> bool {
        self.outputs.holds(pod) || self.exits.get(&pod).is_some_and(|task| !task.is_finished())
    }

    /// Stops reading the folders of a pod.
    pub(super) fn forget(&mut self, pod: PodId) {
        self.exits.remove(&pod);
        self.checkpoints.forget(pod);
        self.readers.forget(pod);
    }

    /// Notes the exit of a pod's first container, after which its folder must not count as settled.
    pub(super) fn watch_program(&self, pod: PodId, containers: &[ContainerStatus]) {
        let mut main = containers.iter().filter(|container| !container.init);
        let Some(ContainerState::Ended(end)) = main.next().map(|program| &program.state) else { return };
        if end.is_orderly {
            self.checkpoints.ended_in_order(pod);
        }
        // Otherwise the pod's own end follows at once, and says more.
        if main.any(|other| matches!(other.state, ContainerState::Running { .. })) {
            self.checkpoints.program_exited(pod, end.code);
        }
    }

    /// Sends further requests to the replica of a new session, or notes that there is none.
    pub(super) fn set_leader(&self, replica: Option<Replica>) {
        self.outputs.set_in_contact(replica.is_some());
        self.route.set(replica);
    }
}

impl Agent {
    /// Tells the cache what the attempts need.
    pub(super) fn keep_needed_files(&self) {
        let mut items = BTreeSet::new();
        for attempt in self.machine.open_attempts() {
            let namespace = &attempt.job.namespace;
            for data in &attempt.data {
                items.extend(DataId::new(namespace, data).map(|id| Item::new(&id, data.digest)));
            }
            if let Some(digest) = attempt.spec.rules.files.as_ref().and_then(|files| files.workdir) {
                items.insert(Item::new(&DataId::of_workdir(namespace, digest), digest));
            }
        }
        self.files.trees.cache.need(User::Attempts, items);
    }

    pub(super) fn start_pod(&mut self, start: &PodStart) {
        let restore = self.machine.pod(start.id).and_then(|view| self.files.checkpoints.start(&view));
        self.pods.start(start, restore);
    }

    /// Answers the hub's question about the outputs of a running pod.
    pub(super) fn read_outputs(&mut self, call: OutputsCall) {
        let OutputsCall { request, outbox } = call;
        let mut readable = self
            .machine
            .live_pods()
            .filter(|view| view.attempt.spec.has_outputs() && !self.files.outputs.holds(view.id));
        let view = readable
            .find(|view| *view.attempt.job.namespace == *request.namespace && view.name() == request.pod);
        let cache = self.files.trees.cache.root();
        let answer = view.map(|view| self.files.readers.ask(&view, request.part, &self.backend, cache));
        self.answers.begin(Purpose::Outputs, outbox, request.request, async move |reply| {
            reply.send(answer.ok_or_else(Readers::not_running)?.await?).await;
            Ok(())
        });
    }

    /// Stores a Pod's last checkpoint and its large outputs, while its helper still runs.
    pub(super) fn program_exited(&mut self, pod: PodId, code: Option<i32>, reply: mpsc::Sender<bool>) {
        let Some(view) = self.machine.pod(pod).filter(|view| view.pod.is_live()) else { return };
        self.files.checkpoints.program_exited(pod, code);
        let checkpoint = OptionFuture::from(self.files.checkpoints.folder_is_released(pod));
        let outputs = OptionFuture::from(self.files.outputs.store_in_place(&view));
        let task = tokio::spawn(async move {
            checkpoint.await;
            let _backend_gave_up = reply.send(outputs.await.unwrap_or(false)).await;
        });
        self.files.exits.insert(pod, AbortOnDropHandle::new(task));
    }

    /// Stores the changed files of a Pod's working folder, while its helper still runs.
    pub(super) fn outputs_fetched(&mut self, pod: PodId, code: Option<i32>, reply: mpsc::Sender<bool>) {
        let Some(view) = self.machine.pod(pod).filter(|view| view.pod.is_live()) else { return };
        let Some(changes) = self.files.outputs.store_changes_in_place(&view, code) else { return };
        let task = tokio::spawn(async move {
            changes.await;
            drop(reply);
        });
        self.files.exits.insert(pod, AbortOnDropHandle::new(task));
    }

    /// Returns what the machine may know about a pod of an earlier agent.
    pub(super) fn adopted(&mut self, pod: PodId, found: &ObservedPod) -> Observation {
        let seen = observation(&found.state, found.is_ready());
        self.files.watch_program(pod, &found.containers);
        self.files.checkpoints.observe(pod, &seen);
        match seen {
            Observation::Ended(end) if self.hold_end(pod, &end, &found.containers) => {
                let since = end.started.unwrap_or(end.finished);
                self.storing(&end).unwrap_or(Observation::Unready { since })
            }
            seen => seen,
        }
    }

    /// Passes an observation to the machine, unless the pod's outputs must be stored first.
    pub(super) fn pod_changed(&mut self, pod: PodId, seen: Observation) -> anyhow::Result<()> {
        if self.files.outputs.holds(pod) || self.crashes.holds(pod) {
            return Ok(());
        }
        self.files.checkpoints.observe(pod, &seen);
        let Observation::Ended(end) = seen else { return self.step(Input::PodChanged { pod, seen }) };
        let end = self.node_faults.name_cause(pod, end);
        if self.hold_crash(pod, &end) { Ok(()) } else { self.take_end(pod, end) }
    }

    /// Passes a pod's end to the machine, once its outputs are stored.
    pub(super) fn take_end(&mut self, pod: PodId, end: PodEnd) -> anyhow::Result<()> {
        self.files.exits.remove(&pod);
        let containers = self.details.get(&pod).map(|detail| detail.containers.clone()).unwrap_or_default();
        if !self.hold_end(pod, &end, &containers) {
            return self.end_pod(pod, end);
        }
        self.storing(&end).map_or(Ok(()), |seen| self.step(Input::PodChanged { pod, seen }))
    }

    /// Returns the observation that frees the GPUs of a pod whose end is held. A failed pod keeps them for its retry, and a
    /// Pod on a cluster has sent its large files before its end.
    fn storing(&self, end: &PodEnd) -> Option<Observation> {
        let may_free =
            end.reason == EndReason::Completed && !self.backend.capabilities().has(Capability::NodeControl);
        may_free.then(|| Observation::Storing {
            since: end.started.unwrap_or(end.finished),
            finished: end.finished,
        })
    }

    /// Stops a pod. A fence also ends the wait for its outputs.
    pub(super) fn stop_pod(&mut self, pod: PodId, grace: DurationMs, reason: PodStop) {
        let own =
            self.machine.pod(pod).and_then(|view| pod_template::own_grace(view.attempt, view.pod.index));
        let grace = own.map_or(grace, |own| own.min(grace));
        if reason == PodStop::Fenced {
            self.files.exits.remove(&pod);
        }
        self.files.checkpoints.stop(pod, if reason == PodStop::Fenced { DurationMs(0) } else { grace });
        if reason == PodStop::Fenced && self.files.outputs.holds(pod) {
            self.files.outputs.fence(pod);
            self.files.events.tell(News::OutputsDone { pod, is_stored: false, warning: None });
        }
        self.pods.stop(pod, grace, reason);
    }

    /// Gives the machine the end that waited for the pod's outputs.
    pub(super) fn outputs_done(
        &mut self,
        pod: PodId,
        is_stored: bool,
        warning: Option<String>,
    ) -> anyhow::Result<()> {
        let Some(end) = self.files.outputs.release(pod) else { return Ok(()) };
        let attempt = self.machine.pod(pod).map(|view| view.attempt.clone());
        if let Some((attempt, message)) = attempt.zip(warning) {
            tracing::warn!(job = %attempt.job, warning = message, "outputs are missing");
            self.send_note(Note {
                job: attempt.job.clone(),
                uid: attempt.uid,
                epoch: attempt.epoch,
                reason: if is_stored { "OutputsIncomplete" } else { "OutputsMissing" },
                message,
                severity: EventSeverity::Warning,
            });
        }
        let reason = end.reason;
        self.end_pod(pod, end)?;
        self.files.outputs.end_recorded(pod, reason);
        if is_stored {
            self.files.outputs.delete(pod);
        }
        Ok(())
    }

    fn hold_end(&mut self, pod: PodId, end: &PodEnd, containers: &[ContainerStatus]) -> bool {
        let Some(view) = self.machine.pod(pod) else { return false };
        let phase = self.machine.phase(pod.epoch);
        let is_fenced = matches!(phase, Some(Phase::Ending(ending)) if ending.stop == PodStop::Fenced);
        let checkpoint = self.files.checkpoints.end_is_released(pod);
        // The folder is about to move, and would look empty.
        self.files.readers.forget(pod);
        view.pod.is_live() && !is_fenced && self.files.outputs.hold(&view, end, containers, checkpoint)
    }

    /// Records a pod's end and releases its worker. A pod that the machine does not know is removed.
    fn end_pod(&mut self, pod: PodId, end: PodEnd) -> anyhow::Result<()> {
        self.files.forget(pod);
        self.step(Input::PodChanged { pod, seen: Observation::Ended(end) })?;
        self.tell_disruption(pod);
        if let Some(id) = self.pods.id(pod) {
            self.backend.recorded(&id);
        }
        self.pods.ended(pod);
        if self.machine.pod(pod).is_none() {
            self.pods.remove(pod);
        }
        Ok(())
    }
}
