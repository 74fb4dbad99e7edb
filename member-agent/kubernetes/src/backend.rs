//! The Kubernetes backend: calls and view behind the [`Backend`] trait.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use futures::FutureExt;
use futures::future::BoxFuture;
use kube::api::Api;
use muster_backend::{
    Backend, BackendError, Documents, Exec, ExecOptions, FenceGrant, FileAccess, FileAgent, LogOptions,
    LogStream, NodeControl, NodeList, NodeQuery, ObservedPod, PodFolder, PodId, PodSpec, Started, Stop,
    StreamAccess, TeamCache,
};
use muster_files::live::Folder;
use muster_proto::federation::pb::TaskResult;
use muster_proto::federation::pb::member_task::Task;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::api::calls::{CallError, Calls};
use crate::api::connect::{Access, ConnectError};
use crate::api::{contact, renewal};
use crate::courier::Courier;
use crate::dra::device_watch::follow_devices;
use crate::fencing::{Fencing, serve};
use crate::files::{checkpoint_folder, outputs_folder, work_folder};
use crate::helper_calls::HelperCalls;
use crate::inner::Inner;
use crate::nodes::exporters::Exporter;
use crate::nodes::inventory::Inventory;
use crate::objects::documents::ClusterDocuments;
use crate::pods::fenced::open_deadlines;
use crate::pods::marks::Marks;
use crate::pods::sweeper::sweep;
use crate::pods::timers::Timers;
use crate::settings::KubernetesSettings;
use crate::streams::kept_logs::KeptLogs;
use crate::view::View;
use crate::watch::{Nodes, Pods, follow};

/// Runs pods on a cluster. Clones share everything.
#[derive(Clone)]
pub struct KubernetesBackend {
    pub(crate) inner: Arc<Inner>,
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
        settings: KubernetesSettings,
        team_cache: TeamCache,
    ) -> Result<KubernetesBackend, ConnectError> {
        let (outage, is_out) = watch::channel(false);
        let calls = Calls { client: renewal::client(access, is_out).await? };
        Ok(KubernetesBackend {
            is_inside: access.is_in_cluster(),
            ..KubernetesBackend::over(calls, outage, owner, state, settings, team_cache)?
        })
    }

    /// Opens the backend with a given client, whose calls fail while `outage` is true.
    pub(crate) fn over(
        calls: Calls,
        outage: watch::Sender<bool>,
        owner: &str,
        state: &Path,
        KubernetesSettings { fence, dataset_volume, namespaces, site_files, gang_network, pull_secret }: KubernetesSettings,
        team_cache: TeamCache,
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
            gang_network,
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

    /// Treats all Nodes as spot machines, also those without a cloud's label.
    pub fn declare_spot(&self) {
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

    /// Returns the GPU exporters that run on the cluster.
    pub fn exporters(&self) -> Vec<Exporter> {
        self.inner.view.exporters()
    }

    pub fn client(&self) -> kube::Client {
        self.inner.calls.client.clone()
    }

    pub fn inventory(&self) -> Inventory {
        self.inner.inventory.clone()
    }
}

impl Backend for KubernetesBackend {
    fn start(&self, pod: PodSpec) -> BoxFuture<'_, Result<Started, BackendError>> {
        self.inner.start(pod).boxed()
    }

    fn stop(&self, pod: PodId, stop: Stop) -> BoxFuture<'_, Result<(), BackendError>> {
        async move { self.inner.stop(&pod, stop).await }.boxed()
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

    fn recorded(&self, pod: &PodId) {
        self.inner.end_recorded(pod);
    }

    fn remove(&self, pod: PodId) -> BoxFuture<'_, Result<(), BackendError>> {
        async move { self.inner.remove(&pod).await }.boxed()
    }

    fn node_control(&self) -> Option<&dyn NodeControl> {
        Some(self)
    }
}

impl FileAccess for KubernetesBackend {
    fn connect_files(&self, agent: Arc<dyn FileAgent>) {
        self.inner.courier.agent.get_or_init(|| agent);
    }

    fn documents(&self, pod: PodId, documents: Documents) -> BoxFuture<'_, Result<(), BackendError>> {
        async move { self.inner.take_documents(&pod, &documents).await }.boxed()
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

    fn collect_outputs(&self, pod: PodId, into: PathBuf) -> BoxFuture<'_, Result<(), BackendError>> {
        async move {
            let state = self.inner.pod(&pod).map(|seen| seen.state);
            let collected = self.inner.courier.collect(&pod, state, into).await;
            collected.map_err(|error| BackendError::NoExec(format!("they are lost: {error}")))
        }
        .boxed()
    }
}

impl StreamAccess for KubernetesBackend {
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
        if !self.is_inside || matches!(seen.state, muster_backend::PodState::Ended(_)) {
            return None;
        }
        seen.address?.parse().ok()
    }
}

impl NodeControl for KubernetesBackend {
    fn nodes(&self, query: NodeQuery) -> BoxFuture<'_, Result<NodeList, BackendError>> {
        async move { self.inner.calls.nodes(query).await.map_err(CallError::of_start) }.boxed()
    }

    fn node_name(&self, position: u32) -> Option<String> {
        self.inner.inventory.name(position)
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

    fn task(&self, task: Task) -> BoxFuture<'_, anyhow::Result<TaskResult>> {
        self.inner.run_task(task).boxed()
    }

    fn outage(&self) -> watch::Sender<bool> {
        self.inner.outage.clone()
    }
}
