//! The Kubernetes backend: calls and view behind the [`Backend`] trait.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use futures::FutureExt;
use futures::future::BoxFuture;
use kube::api::Api;
use muster_files::live::Folder;
use muster_model::{Capabilities, Capability};
use muster_model::{Location, PriceClass};
use muster_proto::federation::pb::{TaskResult, member_task::Task};
use serde_json::Value;
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::calls::{CallError, Calls};
use super::connect::{Access, ConnectError};
use super::courier::Courier;
use super::device_watch::follow_devices;
use super::documents::ClusterDocuments;
use super::exporters::Exporter;
use super::fenced::open_deadlines;
use super::fencing::{FenceConfig, Fencing, serve};
use super::files::{checkpoint_folder, outputs_folder, work_folder};
use super::files_volume::NO_IMAGE;
use super::helper_calls::HelperCalls;
use super::inner::Inner;
use super::inventory::Inventory;
use super::kept_logs::KeptLogs;
use super::marks::Marks;
use super::place::place;
use super::sweeper::sweep;
use super::timers::Timers;
use super::view::View;
use super::watch::{Nodes, Pods, follow};
use super::{contact, datasets, renewal};
use crate::backend::{
    Backend, BackendError, Documents, Exec, ExecOptions, FenceGrant, FileAgent, LogOptions, LogStream,
    NodeList, NodeQuery, ObservedPod, PodFolder, PodId, PodSpec, Started, Stop,
};

/// Member settings that apply to Pods in addition to their templates.
#[derive(Clone, Debug, Default)]
pub struct PodExtras {
    /// How sidecars of fenced Pods reach the agent, and the image of all helpers; none: the cluster keeps no fence
    /// deadlines, and no files are copied into or out of Pods.
    pub fence: Option<FenceConfig>,
    /// The Pod volume through which Nodes access the agent's dataset folder. Without it, each Pod gets a copy.
    pub dataset_volume: Option<Value>,
    /// The namespaces that the agent may use; empty: all.
    pub namespaces: Vec<String>,
    /// The variables of the site, on every backend.
    pub env: std::collections::BTreeMap<String, String>,
    /// The contents of the files that these variables name, by variable.
    pub site_files: std::collections::BTreeMap<String, bytes::Bytes>,
    pub team_cache: crate::backend::TeamCache,
    /// The Docker configuration that pulls the helpers' image.
    pub pull_secret: Option<PathBuf>,
    /// Set if a process member runs pods in their images.
    pub images: Option<crate::backend::process::ImageSettings>,
    /// Whether a process member enforces limits on CPU and memory.
    pub has_limits: bool,
    /// The settings of a Slurm member.
    pub slurm: crate::backend::slurm::SlurmSettings,
}

/// Runs pods on a cluster. Clones share everything.
#[derive(Clone)]
pub struct KubernetesBackend {
    inner: Arc<Inner>,
    /// Whether the agent is a Pod of this cluster.
    is_inside: bool,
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
        Ok(KubernetesBackend {
            is_inside: access.is_in_cluster(),
            ..KubernetesBackend::over(calls, outage, owner, state, extras)?
        })
    }

    /// Opens the backend with a given client, whose calls fail while `outage` is true.
    pub(super) fn over(
        calls: Calls,
        outage: watch::Sender<bool>,
        owner: &str,
        state: &Path,
        PodExtras { fence, dataset_volume, namespaces, team_cache, site_files, pull_secret, .. }: PodExtras,
    ) -> Result<KubernetesBackend, ConnectError> {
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
        let namespace = namespaces.first().cloned();
        let inventory = Inventory::open(view.clone(), state, namespaces);
        let documents = ClusterDocuments::open(calls.clone(), owner, state).map_err(ConnectError::State)?;
        let deadlines = open_deadlines(state, &marks).map_err(ConnectError::State)?;
        let (said, fencing) = watch::channel(Fencing::Untried);
        let (contact, answers) = watch::channel(true);
        tasks.spawn(contact::keep(calls.clone(), deadlines.clone(), view.clone(), contact));
        let helper_image = fence.as_ref().map(|fence| fence.image.clone());
        tasks.spawn(serve(
            fence,
            deadlines.clone(),
            calls.clone(),
            owner.to_owned(),
            namespace,
            answers,
            said,
        ));
        let inner = Arc::new(Inner {
            documents,
            deadlines,
            fencing,
            dataset_volume,
            helper_image,
            team_cache,
            site_files,
            pull_secret,
            calls,
            owner: owner.to_owned(),
            view,
            kept_logs: KeptLogs::new(marks.clone()),
            courier: Courier::new(marks.clone()),
            marks,
            inventory,
            doorbell: contact::Doorbell::default(),
            cleared: tokio::sync::Mutex::default(),
            begun: Mutex::default(),
            recorded: Mutex::default(),
            gone_since: Timers::default(),
            owner_requested: Timers::default(),
            outage,
            listed,
            tasks: Mutex::new(tasks),
        });
        let sweeper = sweep(Arc::downgrade(&inner));
        inner.tasks.lock().unwrap_or_else(PoisonError::into_inner).spawn(sweeper);
        Ok(KubernetesBackend { inner, is_inside: false })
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
                .inspect_err(
                    |error| tracing::warn!(%error, "cannot read the cluster's location from its Nodes"),
                )
                .ok()?,
        )
    }

    /// Treats all Nodes as spot machines, also those without a cloud's label.
    pub(crate) fn declare_spot(&self) {
        self.inner.view.declare_spot();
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
        let can_read = self.inner.dataset_volume.is_some() || self.inner.helper_image.is_some();
        (!can_read).then_some("its entry has neither a `datasetVolume` nor a `fence` with an image")
    }

    /// Returns why pods get no working folder and outputs, or `None` if they do.
    pub fn files_refusal(&self) -> Option<&'static str> {
        self.inner.helper_image.is_none().then_some(NO_IMAGE)
    }

    /// Returns the limit on a job's datasets if each Pod gets a copy of them.
    pub fn pod_copy_mib(&self) -> Option<u64> {
        let copies = self.inner.dataset_volume.is_none() && self.inner.helper_image.is_some();
        copies.then_some(datasets::POD_COPY_MIB)
    }

    /// Returns the GPU exporters that run on the cluster.
    pub(crate) fn exporters(&self) -> Vec<Exporter> {
        self.inner.view.exporters()
    }

    pub(crate) async fn has_autoscaler(&self) -> bool {
        self.inner.calls.has_autoscaler().await
    }

    pub(crate) fn client(&self) -> kube::Client {
        self.inner.calls.client.clone()
    }

    pub fn inventory(&self) -> Inventory {
        self.inner.inventory.clone()
    }
}

impl Backend for KubernetesBackend {
    fn capabilities(&self) -> Capabilities {
        muster_model::Backend::Kubernetes
            .capabilities()
            .with(Capability::NodeOrders, true)
            .with(Capability::Files, self.files_refusal().is_none())
            .with(Capability::DirectFiles, self.files_refusal().is_none())
            .with(Capability::LiveOutputs, self.files_refusal().is_none())
    }

    fn can_fence(&self) -> bool {
        self.inner.fencing.borrow().refusal().is_none()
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

    fn forward(&self, pod: PodId, port: u16) -> BoxFuture<'_, Result<Exec, BackendError>> {
        self.inner.forward(pod, port).boxed()
    }

    fn direct_address(&self, pod: &PodId) -> Option<std::net::IpAddr> {
        let seen = self.inner.view.pod(pod)?;
        // The address of a Pod that has ended may already be another's.
        if !self.is_inside || matches!(seen.state, crate::backend::PodState::Ended(_)) {
            return None;
        }
        seen.address?.parse().ok()
    }

    fn task(&self, task: Task) -> BoxFuture<'_, anyhow::Result<TaskResult>> {
        self.inner.run_task(task).boxed()
    }

    fn documents(&self, pod: PodId, documents: Documents) -> BoxFuture<'_, Result<(), BackendError>> {
        async move { self.inner.take_documents(&pod, &documents).await }.boxed()
    }

    fn recorded(&self, pod: &PodId) {
        self.inner.end_recorded(pod);
    }

    fn collect_outputs(&self, pod: PodId, into: PathBuf) -> BoxFuture<'_, Result<(), BackendError>> {
        async move {
            let state = self.inner.pod(&pod).map(|seen| seen.state);
            let collected = self.inner.courier.collect(&pod, state, into).await;
            collected.map_err(|error| BackendError::NoExec(format!("they are lost: {error}")))
        }
        .boxed()
    }

    fn open_folder(
        &self,
        pod: PodId,
        which: PodFolder,
    ) -> BoxFuture<'_, Result<Box<dyn Folder>, BackendError>> {
        async move {
            let mark = self.inner.marks.get(&pod).ok_or_else(|| BackendError::NotFound(pod.clone()))?;
            let place = match which {
                PodFolder::Checkpoint => checkpoint_folder(&mark.copies),
                PodFolder::Outputs => Some(outputs_folder()),
                PodFolder::Work(pruning) => Some(work_folder(&mark.copies, pruning)),
            };
            let place = place.ok_or_else(|| BackendError::NoExec("it has no such folder".to_owned()))?;
            let helpers = HelperCalls { calls: &self.inner.calls, id: &pod, pod: mark.target() };
            helpers.folder(place).await.map_err(|error| BackendError::NoExec(error.to_string()))
        }
        .boxed()
    }

    fn connect_files(&self, agent: Arc<dyn FileAgent>) {
        self.inner.courier.agent.get_or_init(|| agent);
    }

    fn outage(&self) -> Option<watch::Sender<bool>> {
        Some(self.inner.outage.clone())
    }

    fn nodes(&self, query: NodeQuery) -> BoxFuture<'_, Result<Option<NodeList>, BackendError>> {
        async move { self.inner.calls.nodes(query).await.map(Some).map_err(CallError::of_start) }.boxed()
    }

    fn close_node(&self, name: String, closed: bool) -> BoxFuture<'_, Result<(), BackendError>> {
        async move { self.inner.calls.close_node(&name, closed).await.map_err(CallError::of_start) }.boxed()
    }

    fn mark_terminated(&self, name: String) -> BoxFuture<'_, Result<(), BackendError>> {
        async move { self.inner.calls.mark_terminated(&name).await.map_err(CallError::of_start) }.boxed()
    }

    fn evict(&self, pod: PodId, grace_seconds: Option<u32>) -> BoxFuture<'_, Result<(), BackendError>> {
        async move { self.inner.evict(&pod, grace_seconds).await }.boxed()
    }

    fn delete(&self, pod: PodId, grace_seconds: u32) -> BoxFuture<'_, Result<(), BackendError>> {
        async move { self.inner.delete_for_user(&pod, grace_seconds).await }.boxed()
    }

    fn node_name(&self, position: u32) -> Option<String> {
        self.inner.inventory.name(position)
    }
}
