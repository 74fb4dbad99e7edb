//! The Kubernetes backend: calls and view behind the [`Backend`] trait.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::{Arc, Mutex, PoisonError};

use futures::FutureExt;
use futures::future::BoxFuture;
use kube::api::Api;
use muster_chaos_inject::ClusterFaults;
use muster_model::{Location, PriceClass};
use serde_json::Value;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::calls::{CallError, Calls, Target};
use super::chaos::carry_out;
use super::connect::{Access, ConnectError};
use super::contact;
use super::datasets;
use super::devices::follow_devices;
use super::documents::{ClusterDocuments, ObjectName, objects};
use super::fenced::open_desk;
use super::fencing::{FenceConfig, Fencing, serve};
use super::inventory::Inventory;
use super::kept_logs::KeptLogs;
use super::labels::{DOCUMENTS, STOP};
use super::marks::Marks;
use super::place::place;
use super::renewal;
use super::status::{Seen, StopMark};
use super::sweeper::{Timers, sweep};
use super::view::View;
use super::watch::{Nodes, Pods, follow};
use crate::backend::{
    Backend, BackendError, Capabilities, Documents, Exec, ExecOptions, FenceGrant, LogOptions, LogStream,
    NodeList, NodeQuery, ObservedPod, PodId, PodSpec, PodState, Started, Stop,
};
use crate::fence::Desk;
use crate::shim::clock::{Clock as _, SystemClock};

/// Member settings that apply to Pods in addition to their templates.
#[derive(Clone, Debug, Default)]
pub struct PodExtras {
    /// How sidecars of fenced Pods reach the agent; none: the cluster keeps no fence deadlines.
    pub fence: Option<FenceConfig>,
    /// The Pod volume through which Nodes access the agent's dataset folder. Without it, Pods cannot read datasets.
    pub dataset_volume: Option<Value>,
    /// The namespaces that the agent may use; empty: all.
    pub namespaces: Vec<String>,
}

/// Runs pods on a cluster. Clones share everything.
#[derive(Clone)]
pub struct KubernetesBackend {
    inner: Arc<Inner>,
}

pub(super) struct Inner {
    pub(super) calls: Calls,
    /// The member's name.
    pub(super) owner: String,
    pub(super) view: Arc<View>,
    pub(super) marks: Marks,
    pub(super) kept_logs: KeptLogs,
    inventory: Inventory,
    pub(super) documents: ClusterDocuments,
    /// The fence deadlines of Pods.
    pub(super) desk: Arc<Desk>,
    pub(super) fencing: watch::Receiver<Fencing>,
    /// The Pod volume for the dataset folder.
    pub(super) dataset_volume: Option<Value>,
    doorbell: contact::Doorbell,
    /// Serializes move checks, because a drain runs one for each attempt on the member.
    pub(super) questions: tokio::sync::Mutex<()>,
    /// Pods whose start this process began. Only their gates may be removed.
    begun: Mutex<BTreeSet<PodId>>,
    /// Pods whose end is in the agent's journal.
    pub(super) recorded: Mutex<BTreeSet<PodId>>,
    /// Since when the objects of pods are known to be gone.
    pub(super) gone_since: Timers,
    /// When an owner Job was last requested for a pod.
    pub(super) owner_requested: Timers,
    /// The faults injected into the cluster.
    faults: watch::Sender<ClusterFaults>,
    /// Whether the first lists of Pods and Nodes came.
    pub(super) listed: [watch::Receiver<bool>; 2],
    tasks: Mutex<JoinSet<()>>,
}

impl KubernetesBackend {
    /// Opens the member `owner` of a cluster on a state folder. The cluster need not be reachable yet.
    ///
    /// # Errors
    /// The client cannot be configured, or the folder cannot be used.
    pub async fn open(
        access: &Access,
        owner: &str,
        state: &Path,
        extras: PodExtras,
    ) -> Result<KubernetesBackend, ConnectError> {
        let (outage, is_out) = watch::channel(false);
        let calls = Calls { client: renewal::client(access, is_out).await? };
        KubernetesBackend::over(calls, outage, (owner, state), extras)
    }

    /// Opens the backend with a given client, whose calls fail while `outage` is true.
    pub(super) fn over(
        calls: Calls,
        outage: watch::Sender<bool>,
        (owner, state): (&str, &Path),
        PodExtras { fence, dataset_volume, namespaces }: PodExtras,
    ) -> Result<KubernetesBackend, ConnectError> {
        let (faults, wanted) = watch::channel(ClusterFaults::default());
        let marks = Marks::open(state).map_err(ConnectError::State)?;
        let view = Arc::new(View::new(owner));
        marks.all().iter().filter(|(_, mark)| !mark.has_ended).for_each(|(id, _)| view.look_again(id));
        let [pods, nodes] = [watch::Sender::new(false), watch::Sender::new(false)];
        let listed = [pods.subscribe(), nodes.subscribe()];
        let mut tasks = JoinSet::new();
        let client = || calls.client.clone();
        let seed = u128::from(std::process::id());
        tasks.spawn(follow(Api::all(client()), Pods(view.clone()), pods, seed));
        tasks.spawn(follow(Api::all(client()), Nodes(view.clone()), nodes, seed << 1));
        tasks.spawn(follow_devices(calls.clone(), view.clone(), seed << 2));
        let trial = (calls.clone(), owner.to_owned(), namespaces.first().cloned());
        let inventory = Inventory::open(view.clone(), state, namespaces);
        let documents = ClusterDocuments::open(calls.clone(), owner, state).map_err(ConnectError::State)?;
        let desk = open_desk(state, &marks).map_err(ConnectError::State)?;
        let (said, fencing) = watch::channel(Fencing::Untried);
        let (contact, answers) = watch::channel(true);
        tasks.spawn(contact::keep(calls.clone(), desk.clone(), view.clone(), contact));
        tasks.spawn(serve(fence, desk.clone(), trial, answers, said));
        let inner = Arc::new(Inner {
            documents,
            desk,
            fencing,
            dataset_volume,
            calls,
            owner: owner.to_owned(),
            view,
            kept_logs: KeptLogs::new(marks.clone()),
            marks,
            inventory,
            doorbell: contact::Doorbell::default(),
            questions: tokio::sync::Mutex::default(),
            begun: Mutex::default(),
            recorded: Mutex::default(),
            gone_since: Timers::default(),
            owner_requested: Timers::default(),
            faults,
            listed,
            tasks: Mutex::new(tasks),
        });
        let (sweeper, breaker) =
            (sweep(Arc::downgrade(&inner)), carry_out(Arc::downgrade(&inner), wanted, outage));
        let mut tasks = inner.tasks.lock().unwrap_or_else(PoisonError::into_inner);
        tasks.spawn(sweeper);
        tasks.spawn(breaker);
        drop(tasks);
        Ok(KubernetesBackend { inner })
    }

    /// The uid that stands for the cluster.
    ///
    /// # Errors
    /// The API server returned an error or did not respond.
    pub async fn cluster_uid(&self) -> Result<String, String> {
        self.inner.calls.cluster_uid().await.map_err(|error| error.to_string())
    }

    /// Infers the cluster's location and price class from its Nodes. Returns `None` if they are inconclusive or cannot
    /// be listed.
    pub async fn place(&self) -> Option<(Location, PriceClass)> {
        let nodes = self.inner.calls.some_nodes().await;
        place(
            &nodes
                .inspect_err(|error| tracing::warn!(%error, "its Nodes cannot be asked where they are"))
                .ok()?,
        )
    }

    /// Waits for the first list of Pods and Nodes. The view is incomplete until then.
    pub async fn listed(&self) {
        for mut listed in self.inner.listed.clone() {
            // The sender lives as long as the backend does.
            let _listed = listed.wait_for(|listed| *listed).await;
        }
    }

    /// Waits for the first trial, then returns a receiver for whether fence deadlines are enforced.
    pub async fn fencing(&self) -> watch::Receiver<Fencing> {
        let mut fencing = self.inner.fencing.clone();
        // If the sender is gone, the last value remains.
        drop(fencing.wait_for(|known| *known != Fencing::Untried).await);
        fencing
    }

    /// Returns why pods cannot read datasets, or `None` if they can.
    pub fn data_refusal(&self) -> Option<&'static str> {
        datasets::refusal(self.inner.dataset_volume.as_ref())
    }

    pub fn inventory(&self) -> Inventory {
        self.inner.inventory.clone()
    }
}

impl Inner {
    async fn stop(&self, id: &PodId, stop: Stop) -> Result<(), BackendError> {
        // Stop renewing, so that the sidecar ends the pod if nothing else can. A moved pod may have to keep running for
        // a while.
        if !stop.is_move {
            self.desk.let_go(id);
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
            let marked =
                self.calls.annotate(target, STOP, &mark).await.map_err(|error| not_done(id, &error))?;
            self.view.apply_pod(&marked);
            // The annotation is lost when the object is deleted. A full disk must not keep the pod from ending.
            if let Err(error) = self.marks.update(id, |kept| kept.stop = Some(mark.reason)).await {
                tracing::warn!(pod = %id, %error, "the reason for its end is not on disk");
            }
        }
        // Whole seconds, and never 0: that would take the object away before the kubelet has ended the pod.
        let grace_seconds = u32::try_from(stop.grace_ms.div_ceil(1000).max(1)).unwrap_or(u32::MAX);
        if stop.is_move {
            let gone = |error: CallError| if error.is_gone() { Ok(()) } else { Err(not_done(id, &error)) };
            self.calls.evict(target, Some(grace_seconds)).await.or_else(gone)?;
            self.desk.let_go(id);
            return Ok(());
        }
        let deleted = self.calls.delete(target, grace_seconds).await.map_err(|error| not_done(id, &error))?;
        if let Some(deleted) = deleted {
            self.view.apply_pod(&deleted);
        }
        Ok(())
    }

    async fn remove(&self, id: &PodId) -> Result<(), BackendError> {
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
        self.desk.forget(id);
        self.documents.pod_went();
        self.view.to_sweep.notify_one();
        self.marks.remove(id).await
    }

    fn observe(&self) -> Vec<ObservedPod> {
        let mut ids: BTreeSet<PodId> = self.marks.all().into_keys().collect();
        ids.extend(self.view.own().into_iter().map(|seen| seen.id));
        ids.into_iter().filter_map(|id| self.observe_one(id)).collect()
    }

    fn observe_changed(&self) -> Vec<ObservedPod> {
        let untold = &self.view.untold;
        let observe = |id: PodId| {
            // Close first, so that a concurrent update reopens the pod.
            untold.close(&id);
            let pod = self.observe_one(id)?;
            if !matches!(pod.state, PodState::Ended(_)) {
                untold.add(&pod.id);
            }
            Some(pod)
        };
        untold.list().into_iter().filter_map(observe).collect()
    }

    fn observe_one(&self, id: PodId) -> Option<ObservedPod> {
        let Some(seen) = self.pod(&id) else { return self.observe_vanished(id) };
        let Seen { identity, state, ready, containers, restarts, node, created_ms, .. } =
            self.view.blame_gpus(seen);
        Some(ObservedPod { id, identity, state, ready, containers, restarts, node, created_ms })
    }

    /// Applies new or changed documents that a Pod references.
    async fn take_documents(&self, id: &PodId, documents: &Documents) -> Result<(), BackendError> {
        let Some(seen) = self.view.pod(id) else { return Err(self.not_in_view(id)) };
        let namespace = &seen.identity.namespace;
        let mut named: BTreeSet<ObjectName> = seen.documents.iter().cloned().collect();
        named.extend(objects(namespace, documents));
        let _turn = self.documents.turn.lock().await;
        self.documents.apply_documents(namespace, documents).await?;
        if named.len() > seen.documents.len() {
            let noted = self.calls.annotate(target(&seen), DOCUMENTS, &named).await;
            self.view.apply_pod(&noted.map_err(|error| not_done(id, &error))?);
        }
        Ok(())
    }

    pub(super) fn not_in_view(&self, id: &PodId) -> BackendError {
        match self.marks.get(id) {
            Some(_) => BackendError::Vanished(id.clone()),
            None => BackendError::NotFound(id.clone()),
        }
    }

    pub(super) fn lock_begun(&self) -> std::sync::MutexGuard<'_, BTreeSet<PodId>> {
        self.begun.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(super) fn target(seen: &Seen) -> Target<'_> {
    Target { namespace: &seen.identity.namespace, name: &seen.identity.name, uid: &seen.uid }
}

fn not_done(id: &PodId, error: &CallError) -> BackendError {
    let message = format!("pod {id}: {error}");
    BackendError::System("ask the cluster", std::io::Error::other(message))
}

impl Backend for KubernetesBackend {
    fn capabilities(&self) -> Capabilities {
        let fence = self.inner.fencing.borrow().refusal().is_none();
        Capabilities { fence, simulated: false }
    }

    fn start(&self, pod: PodSpec) -> BoxFuture<'_, Result<Started, BackendError>> {
        self.inner.start(pod).boxed()
    }

    fn stop(&self, pod: PodId, stop: Stop) -> BoxFuture<'_, Result<(), BackendError>> {
        async move { self.inner.stop(&pod, stop).await }.boxed()
    }

    fn may_accept(&self) -> BoxFuture<'_, bool> {
        async move { self.inner.doorbell.ring(&self.inner.calls, &self.inner.view).await }.boxed()
    }

    fn may_move(&self, pods: Vec<PodId>) -> BoxFuture<'_, Result<(), BackendError>> {
        async move { self.inner.may_move(&pods).await }.boxed()
    }

    fn renew(&self, pod: PodId, grant: FenceGrant) -> BoxFuture<'_, Result<(), BackendError>> {
        async move { self.inner.renew(pod, grant) }.boxed()
    }

    fn observe(&self) -> BoxFuture<'_, Result<Vec<ObservedPod>, BackendError>> {
        async move {
            self.listed().await;
            Ok(self.inner.observe())
        }
        .boxed()
    }

    fn observe_changed(&self) -> BoxFuture<'_, Result<Vec<ObservedPod>, BackendError>> {
        async move {
            self.listed().await;
            Ok(self.inner.observe_changed())
        }
        .boxed()
    }

    fn changed(&self) -> BoxFuture<'_, ()> {
        self.inner.view.pods_changed.notified().boxed()
    }

    fn remove(&self, pod: PodId) -> BoxFuture<'_, Result<(), BackendError>> {
        async move { self.inner.remove(&pod).await }.boxed()
    }

    fn logs(&self, pod: PodId, options: LogOptions) -> BoxFuture<'_, Result<LogStream, BackendError>> {
        self.inner.logs(pod, options).boxed()
    }

    fn exec(&self, pod: PodId, options: ExecOptions) -> BoxFuture<'_, Result<Exec, BackendError>> {
        self.inner.exec(pod, options).boxed()
    }

    fn documents(&self, pod: PodId, documents: Documents) -> BoxFuture<'_, Result<(), BackendError>> {
        async move { self.inner.take_documents(&pod, &documents).await }.boxed()
    }

    fn recorded(&self, pod: &PodId) {
        self.inner.end_recorded(pod);
    }

    fn faults(&self) -> Option<watch::Sender<ClusterFaults>> {
        Some(self.inner.faults.clone())
    }

    fn nodes(&self, query: NodeQuery) -> BoxFuture<'_, Result<Option<NodeList>, BackendError>> {
        async move { self.inner.calls.nodes(query).await.map(Some).map_err(CallError::of_start) }.boxed()
    }

    fn close_node(&self, name: String, closed: bool) -> BoxFuture<'_, Result<(), BackendError>> {
        async move { self.inner.calls.close_node(&name, closed).await.map_err(CallError::of_start) }.boxed()
    }

    fn evict(&self, pod: PodId, grace_seconds: Option<u32>) -> BoxFuture<'_, Result<(), BackendError>> {
        async move { self.inner.evict(&pod, grace_seconds).await }.boxed()
    }

    fn node_name(&self, position: u32) -> Option<String> {
        self.inner.inventory.name(position)
    }
}
