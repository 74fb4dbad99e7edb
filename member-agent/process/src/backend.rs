//! The process backend: folders and shims behind the [`Backend`] trait.

mod prepare;
mod staged;
mod stop;

pub use self::staged::memory_limit;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::os::fd::RawFd;
use std::path::PathBuf;
use std::process::{Output, Stdio};
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use muster_backend::folder::{PodFolders, system};
use muster_backend::log_stream::{Following, stream_log};
use muster_backend::open_pods::OpenPods;
use muster_backend::{
    Backend, BackendError, Capacity, Exec, ExecOptions, FileAccess, LogOptions, LogStream, ObservedPod,
    PodFolder, PodId, PodSpec, PodState, Started, Stop, StreamAccess,
};
use muster_files::live::Folder;
use muster_model::{Capabilities, Capability, ImageKey};
use muster_shim::client;
use muster_shim::deadline::FenceGrant;
use muster_shim::descriptors::{close_others_on_exec, keep_on_exec};
use muster_shim::isolation::{Isolation, IsolationRequest, probe};
use muster_shim::protocol::{Refusal, Reply, Request};
use muster_shim::record::ExitReason;
use muster_shim::spec::{SHIM_FILE, ShimSpec};
use nix::sched::sched_setaffinity;
use nix::unistd::Pid;
use tokio::io::AsyncWriteExt;

use self::prepare::{Host, Prepared};
use crate::changes::ChangeWatch;
use crate::containers::named_container;
use crate::disk::DiskWatch;
use crate::environment::inherited;
use crate::files;
use crate::gang_ports::{GangPorts, Port};
use crate::images::{ImageSettings, Images};
use crate::layout::Layout;
use crate::limits::{self, Enforcement};
use crate::observation::{containers, exit_record, has_ended_for_good, observe, pod_has_ended};
use crate::probers::Probers;
use crate::shared_root::RootTeams;
use crate::team_caches::TeamCaches;
use crate::users::{UidRange, Users};

/// How long a launcher may take: it waits for one exec.
const LAUNCH_PATIENCE: Duration = Duration::from_secs(30);
/// How long a shim may take to answer.
pub(crate) const ANSWER_PATIENCE: Duration = Duration::from_secs(2);

/// How to run a shim: `program args... --dir DIR`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShimCommand {
    pub program: PathBuf,
    /// Leading arguments, for example `shim`.
    pub args: Vec<OsString>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProcessConfig {
    /// The member's state folder. Pods are stored in its `pods` subfolder.
    pub state: PathBuf,
    /// How to run a shim.
    pub shim: ShimCommand,
    /// Bytes of log kept per pod.
    pub log_cap_bytes: u64,
    /// How to contain a pod's processes.
    pub isolation: IsolationRequest,
    /// The users for namespaces. Without them, pods run as the agent's user.
    pub uid_range: Option<UidRange>,
    /// The limit of each namespace's cache.
    pub team_cache_bytes: u64,
    /// Set if pods run in their images.
    pub images: Option<ImageSettings>,
    /// Whether limits on CPU and memory are to hold.
    pub has_limits: bool,
}

impl ProcessConfig {
    /// Log bytes kept per pod unless configured otherwise.
    pub const LOG_CAP_BYTES: u64 = 10 * 1024 * 1024;
}

/// Runs pods as local processes. Clones share everything.
#[derive(Clone)]
pub struct ProcessBackend {
    pub(crate) config: ProcessConfig,
    pub(crate) folders: PodFolders,
    isolation: Isolation,
    inherited: BTreeMap<String, String>,
    pub(crate) changes: ChangeWatch,
    /// Commands run so far, to tell them apart.
    pub(crate) execs: Arc<AtomicU64>,
    pub(crate) gang_ports: GangPorts,
    pub(crate) probers: Probers,
    users: Option<Users>,
    root_teams: RootTeams,
    caches: Arc<TeamCaches>,
    images: Option<Arc<Images>>,
    limits: Enforcement,
    pub(crate) disk: DiskWatch,
    pub(crate) open: OpenPods,
    /// Whether its pods are only prepared here, and run on other machines.
    is_staging: bool,
}

impl ProcessBackend {
    /// Opens the state folder and finds out what this machine permits. Pods of earlier agents are adopted as they
    /// are. Blocks for some milliseconds.
    pub fn open(config: ProcessConfig) -> Result<ProcessBackend, BackendError> {
        let folders = PodFolders::open(&config.state)?;
        let isolation = match config.isolation {
            IsolationRequest::Auto => probe(),
            IsolationRequest::Subreaper => Isolation::Subreaper,
        };
        let (changes, disk) = (ChangeWatch::default(), DiskWatch::default());
        let gang_ports = GangPorts::open(&config.state)?;
        let open = OpenPods::new(folders.list()?);
        let users = config.uid_range.map(|range| Users::open(range, &config.state, isolation)).transpose()?;
        let caches = TeamCaches::new(&config.state, config.team_cache_bytes)
            .map_err(system("resolve the state folder"))?;
        let images = config
            .images
            .clone()
            .map(|settings| Images::open(settings, &config.state, config.uid_range))
            .transpose();
        let images = images.map_err(|error| BackendError::NoImages(format!("{error:#}")))?.map(Arc::new);
        let limits = Enforcement::new(config.has_limits).with_images(images.is_some());
        if let Enforcement::Impossible(reason) = &limits {
            tracing::warn!(reason, "limits on CPU and memory do not hold");
        }
        let backend = ProcessBackend {
            root_teams: RootTeams::default(),
            caches: Arc::new(caches),
            images,
            limits,
            users,
            config,
            folders,
            isolation,
            inherited: inherited(),
            changes,
            gang_ports,
            disk,
            open,
            execs: Arc::default(),
            probers: Probers::default(),
            is_staging: false,
        };
        for pod in backend.folders.list()? {
            backend.adopt(&pod);
        }
        Ok(backend)
    }

    /// Notes what a pod of an earlier agent uses, unless it has ended.
    fn adopt(&self, pod: &PodId) {
        let dir = self.folders.of(pod);
        if matches!(exit_record(&dir), Ok(None))
            && let Ok(spec) = ShimSpec::read(&dir)
        {
            let team = spec.containers.iter().find_map(|it| it.user.or_else(|| it.image.as_ref()?.team));
            self.caches.adopt(pod, &spec.pod.namespace, &spec.datasets, team);
            self.images.iter().for_each(|images| images.pulls.adopt(pod, &spec));
            self.note_team(&spec.pod.namespace);
        }
    }

    /// Counts a pod's namespace, if this member lets pods be the machine's root.
    fn note_team(&self, namespace: &str) {
        let gives_root = match &self.images {
            Some(images) => images.have_real_ids(),
            None => self.users.is_none() && nix::unistd::geteuid().is_root(),
        };
        if gives_root {
            self.root_teams.add(namespace);
        }
    }

    /// Runs `work` where it may block.
    pub(crate) async fn blocking<T, F>(&self, work: F) -> Result<T, BackendError>
    where
        T: Send + 'static,
        F: FnOnce(&ProcessBackend) -> Result<T, BackendError> + Send + 'static,
    {
        let backend = self.clone();
        let done = tokio::task::spawn_blocking(move || work(&backend)).await;
        done.unwrap_or_else(|error| Err(BackendError::System("run on a blocking thread", error.into())))
    }

    async fn start_pod(&self, pod: PodSpec) -> Result<Started, BackendError> {
        let id = pod.id.clone();
        self.note_team(&pod.identity.namespace);
        let pulled = match self.images.as_ref().filter(|images| images.apply_to(&pod)) {
            Some(images) => Some(images.pulls.get(&pod).await?),
            None => None,
        };
        let prepared = self
            .blocking(move |backend| backend.prepare(pod, pulled.map_or(Host::Machine, Host::Images)))
            .await;
        let prepared = prepared.inspect_err(|_| self.caches.leave(&id))?;
        let dir = &prepared.dir;
        let started_before = dir.join(SHIM_FILE).exists() || exit_record(dir)?.is_some();
        if !started_before {
            self.launch(&prepared).await?;
        }
        let not_run = exit_record(dir)?.filter(|exit| exit.started_at_ms.is_none());
        match not_run.map(|exit| exit.reason) {
            Some(ExitReason::Fenced) => Err(BackendError::TooLate(id)),
            _ => Ok(Started { warnings: prepared.warnings }),
        }
    }

    /// Runs the launcher to completion, with an empty environment so that the agent's tokens do not leak. Secret values
    /// are passed on stdin, so they appear neither on disk nor in process lists. The shim holds the gang's ports from
    /// here on.
    async fn launch(&self, prepared: &Prepared) -> Result<(), BackendError> {
        let Prepared { dir, confidential, ports, .. } = prepared;
        let confidential =
            serde_json::to_vec(confidential).expect("it has no map with keys that are not text");
        let mut launcher = tokio::process::Command::new(&self.config.shim.program);
        launcher.args(&self.config.shim.args).arg("--dir").arg(dir).env_clear();
        launcher.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());
        let kept: Vec<RawFd> = ports.iter().map(Port::descriptor).collect();
        // SAFETY: between fork and exec the closure makes system calls on values that were made before; `ports` holds the
        // descriptors open until then.
        unsafe { launcher.pre_exec(move || close_others_on_exec().and_then(|()| keep_on_exec(&kept))) };
        if let Some(cpus) = prepared.cpus {
            // SAFETY: the closure makes one system call on a value that it owns.
            unsafe { launcher.pre_exec(move || Ok(sched_setaffinity(Pid::from_raw(0), &cpus)?)) };
        }
        let mut launcher = launcher.spawn().map_err(system("execute the shim"))?;
        let input = launcher.stdin.take();
        let launched = async {
            if let Some(mut input) = input {
                // The launcher does not read if it needs no secrets or has failed.
                let _not_read = input.write_all(&confidential).await;
            }
            launcher.wait_with_output().await
        };
        let Ok(ended) = tokio::time::timeout(LAUNCH_PATIENCE, launched).await else {
            let slow = std::io::ErrorKind::TimedOut.into();
            return Err(BackendError::System("wait for the shim to start", slow));
        };
        let Output { status, stderr, .. } = ended.map_err(system("wait for the shim to start"))?;
        // A refusal (1) is on record in the folder.
        match status.code() {
            Some(0 | 1) => Ok(()),
            _ => Err(BackendError::Launch(String::from_utf8_lossy(&stderr).trim().to_owned())),
        }
    }

    fn renew_pod(&self, pod: &PodId, grant: FenceGrant) -> Result<(), BackendError> {
        let dir = self.folders.existing(pod)?;
        if let Some(exit) = exit_record(&dir)? {
            let fenced = exit.reason == ExitReason::Fenced;
            return Err(if fenced {
                BackendError::Fenced(pod.clone())
            } else {
                BackendError::Ended(pod.clone())
            });
        }
        match client::request(&dir, &Request::Renew(grant), ANSWER_PATIENCE) {
            Ok(Reply::Refused { reason: Refusal::Fenced, .. }) => Err(BackendError::Fenced(pod.clone())),
            Ok(Reply::Refused { reason: Refusal::NotFenced, .. }) => {
                Err(BackendError::NotFenced(pod.clone()))
            }
            Ok(Reply::Refused { .. }) => Err(BackendError::Ended(pod.clone())),
            Ok(_) => Ok(()),
            Err(error) => Err(BackendError::NoAnswer(pod.clone(), error)),
        }
    }

    fn remove_pod(&self, pod: &PodId) -> Result<(), BackendError> {
        let Ok(dir) = self.folders.existing(pod) else { return self.remove_folders(pod) };
        if !matches!(observe(pod, &dir)?.state, PodState::Ended(_)) {
            return Err(BackendError::NotEnded(pod.clone()));
        }
        limits::remove(&dir)?;
        self.remove_folders(pod)?;
        self.open.close(pod);
        Ok(())
    }

    pub fn remove_folders(&self, pod: &PodId) -> Result<(), BackendError> {
        self.release_images(pod);
        Layout::of(&self.folders.of(pod)).retire().map_err(system("move the pod's working folder"))?;
        self.folders.remove(pod)
    }

    fn release_images(&self, pod: &PodId) {
        self.images.iter().for_each(|images| images.pulls.release(pod));
    }

    pub(crate) fn open_log(&self, pod: PodId, mut options: LogOptions) -> Result<LogStream, BackendError> {
        let dir = self.folders.existing(&pod)?;
        let spec = ShimSpec::read(&dir)?;
        let container = named_container(&pod, &spec, options.container.as_deref())?;
        let (log, name) = (dir.join(&container.log), container.name.clone());
        if options.previous {
            let statuses = containers(&dir, &observe(&pod, &dir)?.state);
            let status = statuses.iter().find(|status| status.name == name);
            let narrowed = status.and_then(|status| options.clone().of_previous_run(status));
            options = narrowed
                .ok_or_else(|| BackendError::NoLog(format!("container {name} has not been restarted")))?;
        }
        // The last lines of another machine may arrive long after its container's end.
        let is_local = !self.is_staging;
        let has_ended = move || {
            !dir.exists() || pod_has_ended(&pod, &dir) || (is_local && has_ended_for_good(&dir, &name))
        };
        Ok(stream_log(log, options, Following::new(Box::new(has_ended))))
    }
}

impl Backend for ProcessBackend {
    fn start(&self, pod: PodSpec) -> BoxFuture<'_, Result<Started, BackendError>> {
        self.start_pod(pod).boxed()
    }

    fn stop(&self, pod: PodId, stop: Stop) -> BoxFuture<'_, Result<(), BackendError>> {
        self.stop_pod(pod, stop).boxed()
    }

    fn renew(&self, pod: PodId, grant: FenceGrant) -> BoxFuture<'_, Result<(), BackendError>> {
        self.blocking(move |backend| backend.renew_pod(&pod, grant)).boxed()
    }

    fn observe(&self) -> BoxFuture<'_, Result<Vec<ObservedPod>, BackendError>> {
        self.look_at_all().boxed()
    }

    fn observe_changed(&self) -> BoxFuture<'_, Result<Vec<ObservedPod>, BackendError>> {
        self.look_at_open().boxed()
    }

    fn changed(&self) -> BoxFuture<'_, ()> {
        self.changes.changed().boxed()
    }

    fn recorded(&self, pod: &PodId) {
        files::delete_copy(self.folders.of(pod));
        self.caches.leave(pod);
        self.release_images(pod);
        if self.limits.has_cgroups() {
            let dir = self.folders.of(pod);
            // After a failure, they go with the pod's folder.
            tokio::task::spawn_blocking(move || limits::remove(&dir));
        }
    }

    fn remove(&self, pod: PodId) -> BoxFuture<'_, Result<(), BackendError>> {
        self.blocking(move |backend| backend.remove_pod(&pod)).boxed()
    }
}

impl Capacity for ProcessBackend {
    fn capabilities(&self) -> Capabilities {
        let has_only_images = self.config.images.as_ref().is_some_and(|images| !images.allows_host_commands);
        let is_isolated = self.config.uid_range.is_some() || has_only_images;
        muster_model::Backend::Process
            .capabilities()
            .with(Capability::Images, self.images.is_some())
            .with(Capability::Limits, self.limits.holds())
            .with(Capability::Isolation, is_isolated)
            .with(Capability::OnlyImages, has_only_images)
            .with(Capability::NonRoot, is_isolated || !nix::unistd::geteuid().is_root())
            .with(Capability::LiveOutputs, true)
            .with(Capability::SharedRoot, self.root_teams.are_several())
    }

    fn cached_images(&self) -> Vec<ImageKey> {
        self.images.as_ref().map(|images| images.pulls.keys()).unwrap_or_default()
    }

    fn can_fence(&self) -> bool {
        self.isolation.can_fence()
    }
}

impl FileAccess for ProcessBackend {
    fn open_folder(
        &self,
        pod: PodId,
        which: PodFolder,
    ) -> BoxFuture<'_, Result<Box<dyn Folder>, BackendError>> {
        let dir = self.folders.of(&pod);
        self.blocking(move |_| files::open(&Layout::of(&dir), which).map_err(system("find the pod's folder")))
            .boxed()
    }

    fn collect_outputs(&self, pod: PodId, into: PathBuf) -> BoxFuture<'_, Result<(), BackendError>> {
        let dir = self.folders.of(&pod);
        let has_own_user = self.users.is_some();
        self.blocking(move |_| {
            files::collect(&Layout::of(&dir), &into, has_own_user).map_err(system("move the pod's outputs"))
        })
        .boxed()
    }

    fn collect_checkpoint(&self, pod: PodId, into: PathBuf) -> BoxFuture<'_, Result<(), BackendError>> {
        let dir = self.folders.of(&pod);
        let has_own_user = self.users.is_some();
        self.blocking(move |_| {
            files::collect_checkpoint(&Layout::of(&dir), &into, has_own_user)
                .map_err(system("move the pod's checkpoint folder"))
        })
        .boxed()
    }
}

impl StreamAccess for ProcessBackend {
    fn logs(&self, pod: PodId, options: LogOptions) -> BoxFuture<'_, Result<LogStream, BackendError>> {
        self.blocking(move |backend| backend.open_log(pod, options)).boxed()
    }

    fn exec(&self, pod: PodId, options: ExecOptions) -> BoxFuture<'_, Result<Exec, BackendError>> {
        self.blocking(move |backend| backend.exec_in(pod, options)).boxed()
    }

    fn forward(&self, pod: PodId, port: u16) -> BoxFuture<'_, Result<Exec, BackendError>> {
        self.forward_to(pod, port).boxed()
    }

    fn forward_to_server(&self, pod: PodId, port: u16) -> BoxFuture<'_, Result<Exec, BackendError>> {
        self.forward_to_own(pod, port).boxed()
    }
}
