//! The process backend: folders and shims behind the [`Backend`] trait.

mod stop;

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
use muster_files::live::Folder;
use muster_model::{Capabilities, Capability};
use nix::sched::{CpuSet, sched_getaffinity, sched_setaffinity};
use nix::unistd::Pid;
use tokio::io::AsyncWriteExt;

use super::changes::ChangeWatch;
use super::containers::named_container;
use super::disk::{self, DiskWatch};
use super::environment::inherited;
use super::files;
use super::gang_ports::{GangPorts, Port};
use super::observation::{containers, exit_record, has_ended_for_good, observe, pod_has_ended};
use super::probers::Probers;
use super::team_caches::TeamCaches;
use super::template::{self, ContainerPlan, Machine, PodPlan};
use super::users::{UidRange, Users};
use crate::backend::error::check_pod_security;
use crate::backend::folder::{PodFolders, system};
use crate::backend::log_stream::{Following, stream_log};
use crate::backend::open_pods::OpenPods;
use crate::backend::{
    Backend, BackendError, Exec, ExecOptions, LogOptions, LogStream, ObservedPod, PodFolder, PodId, PodSpec,
    PodState, Started, Stop, team_cache,
};
use crate::shim::client;
use crate::shim::clock::{Clock, SystemClock};
use crate::shim::confidential::Confidential;
use crate::shim::deadline::{Deadline, Due, FenceGrant};
use crate::shim::descriptors::{close_others_on_exec, keep_on_exec};
use crate::shim::identity::boot_id;
use crate::shim::isolation::{Isolation, IsolationRequest, probe};
use crate::shim::protocol::{Refusal, Reply, Request};
use crate::shim::record::ExitReason;
use crate::shim::server::Server;
use crate::shim::spec::{ContainerSpec, DiskLimits, LOG_FILE, ResourceLimits, SHIM_FILE, ShimSpec};

/// How long a launcher may take: it waits for one exec.
const LAUNCH_PATIENCE: Duration = Duration::from_secs(30);
/// How long a shim may take to answer.
pub(super) const ANSWER_PATIENCE: Duration = Duration::from_secs(2);
/// Open file limit, enough for common training programs. Capped at the current hard limit.
const OPEN_FILES: u64 = 1 << 20;
const FULL_CACHE: &str = "the namespace's cache is full, so this pod has an empty one; it is emptied when its pods have ended, and \
                          teamCache.size in the member's entry sets its size";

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
}

impl ProcessConfig {
    /// Log bytes kept per pod unless configured otherwise.
    pub const LOG_CAP_BYTES: u64 = 10 * 1024 * 1024;
}

/// Runs pods as local processes. Clones share everything.
#[derive(Clone)]
pub struct ProcessBackend {
    pub(super) config: ProcessConfig,
    pub(super) folders: PodFolders,
    isolation: Isolation,
    inherited: BTreeMap<String, String>,
    pub(super) changes: ChangeWatch,
    /// Commands run so far, to tell them apart.
    pub(super) execs: Arc<AtomicU64>,
    pub(super) gang_ports: GangPorts,
    pub(super) probers: Probers,
    users: Option<Users>,
    caches: Arc<TeamCaches>,
    pub(super) disk: DiskWatch,
    pub(super) open: OpenPods,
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
        for pod in folders.list()? {
            let dir = folders.of(&pod);
            if matches!(exit_record(&dir), Ok(None))
                && let Ok(spec) = ShimSpec::read(&dir)
            {
                caches.adopt(&pod, &spec.pod.namespace, &spec.datasets);
            }
        }
        Ok(ProcessBackend {
            caches: Arc::new(caches),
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
        })
    }

    /// Runs `work` where it may block.
    pub(super) async fn blocking<T, F>(&self, work: F) -> Result<T, BackendError>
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
        let prepared = self.blocking(move |backend| backend.prepare(pod)).await;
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

    /// Creates the pod's folder and spec. Keeps those of an earlier start with the same id.
    fn prepare(&self, mut pod: PodSpec) -> Result<Prepared, BackendError> {
        let (ports, servers) = self.reserve_ports(&mut pod)?;
        let work = self.folders.work(&pod.id);
        let cache = self.give_cache(&mut pod)?;
        files::add_to_template(&mut pod, &work);
        let pod = &pod;
        let mut inherited = self.inherited.clone();
        if self.users.is_some() {
            // The user has no entry in /etc/passwd, and cannot enter the agent's home.
            inherited.insert("HOME".to_owned(), work.to_string_lossy().into_owned());
            inherited
                .extend(["USER", "LOGNAME"].map(|name| (name.to_owned(), pod.identity.namespace.clone())));
        }
        let machine = Machine { inherited: &inherited, work: &work, can_mount: self.isolation.can_fence() };
        let mut plan = template::read(pod, &machine)?;
        if cache.as_ref().is_some_and(|cache| cache.starts_with(files::scratch(&work))) {
            plan.warnings.push(FULL_CACHE.to_owned());
        }
        let (warnings, confidential) =
            (std::mem::take(&mut plan.warnings), std::mem::take(&mut plan.confidential));
        if let Ok(dir) = self.folders.existing(&pod.id) {
            self.open.add(&pod.id);
            return Ok(Prepared { dir, warnings, confidential, ports, cpus: pinned_cpus(pod) });
        }
        check_pod_security(pod)?;
        if pod.fence.is_some_and(|grant| is_due(grant, plan.grace_ms)) {
            return Err(BackendError::TooLate(pod.id.clone()));
        }
        if let Some(pod_files) = &pod.files {
            files::create(pod_files, &work)?;
        }
        for container in plan.containers.iter().filter(|container| container.working_dir.starts_with(&work)) {
            std::fs::create_dir_all(&container.working_dir).map_err(system("make the working folder"))?;
        }
        let mut spec = self.shim_spec(pod, plan, servers, !confidential.is_empty())?;
        spec.datasets.extend(cache);
        let dir = self.folders.create(&pod.id, &spec)?;
        self.open.add(&pod.id);
        Ok(Prepared { dir, warnings, confidential, ports, cpus: pinned_cpus(pod) })
    }

    /// Returns the folder of the pod's cache, if it wants one. A cache that cannot be used costs time, but fails no job.
    fn give_cache(&self, pod: &mut PodSpec) -> Result<Option<PathBuf>, BackendError> {
        if !team_cache::is_wanted(pod) {
            return Ok(None);
        }
        let shared = self.caches.enter(&pod.id, &pod.identity.namespace, self.user_of(pod)?);
        let shared =
            shared.inspect_err(|error| tracing::warn!(pod = %pod.id, %error, "cannot use the cache"));
        let folder = shared
            .unwrap_or_default()
            .unwrap_or_else(|| files::scratch(&self.folders.work(&pod.id)).join("cache"));
        std::fs::create_dir_all(&folder).map_err(system("make the pod's cache"))?;
        team_cache::announce(pod, &folder.to_string_lossy());
        Ok(Some(folder))
    }

    fn user_of(&self, pod: &PodSpec) -> Result<Option<u32>, BackendError> {
        self.users.as_ref().map(|users| users.uid_of(&pod.identity.namespace)).transpose()
    }

    fn shim_spec(
        &self,
        pod: &PodSpec,
        plan: PodPlan,
        servers: Vec<Server>,
        is_confidential: bool,
    ) -> Result<ShimSpec, BackendError> {
        let is_single = plan.containers.len() == 1;
        let default_limit = || disk::default_limit(&self.config.state).map_err(system("look at the disk"));
        let pod_bytes = plan.limits.pod_bytes.map_or_else(default_limit, Ok)?;
        let user = self.user_of(pod)?;
        Ok(ShimSpec {
            version: ShimSpec::VERSION,
            pod: pod.identity.clone(),
            boot_id: boot_id().map_err(system("read the boot id"))?,
            containers: plan
                .containers
                .into_iter()
                .map(|plan| self.container_spec(plan, is_single, user))
                .collect(),
            grace_ms: plan.grace_ms,
            fence: pod.fence,
            isolation: self.config.isolation,
            restart: plan.restart,
            volumes: plan.volumes,
            is_confidential,
            servers,
            disk: DiskLimits { pod_bytes: Some(pod_bytes), ..plan.limits },
            active_deadline_ms: plan.active_deadline_ms,
            datasets: pod.data.iter().map(|data| data.files.clone()).collect(),
        })
    }

    fn container_spec(&self, plan: ContainerPlan, is_single: bool, user: Option<u32>) -> ContainerSpec {
        let log = if is_single { LOG_FILE.to_owned() } else { format!("{LOG_FILE}-{}", plan.name) };
        ContainerSpec {
            log: PathBuf::from(log),
            name: plan.name,
            argv: plan.argv,
            env: plan.env,
            working_dir: plan.working_dir,
            limits: ResourceLimits { core_bytes: 0, open_files: OPEN_FILES },
            log_cap_bytes: self.config.log_cap_bytes,
            role: plan.role,
            mounts: plan.mounts,
            input: plan.input,
            tty: plan.tty,
            user,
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
        let Ok(dir) = self.folders.existing(pod) else { return self.folders.remove(pod) };
        if !matches!(observe(pod, &dir)?.state, PodState::Ended(_)) {
            return Err(BackendError::NotEnded(pod.clone()));
        }
        self.folders.remove(pod)?;
        self.open.close(pod);
        Ok(())
    }

    pub(super) fn open_log(&self, pod: PodId, mut options: LogOptions) -> Result<LogStream, BackendError> {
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
        let has_ended = move || !dir.exists() || pod_has_ended(&pod, &dir) || has_ended_for_good(&dir, &name);
        Ok(stream_log(log, options, Following::new(Box::new(has_ended))))
    }
}

impl Backend for ProcessBackend {
    fn capabilities(&self) -> Capabilities {
        muster_model::Backend::Process
            .capabilities()
            .with(Capability::Isolation, self.config.uid_range.is_some())
            .with(Capability::LiveOutputs, true)
    }

    fn can_fence(&self) -> bool {
        self.isolation.can_fence()
    }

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

    fn remove(&self, pod: PodId) -> BoxFuture<'_, Result<(), BackendError>> {
        self.blocking(move |backend| backend.remove_pod(&pod)).boxed()
    }

    fn recorded(&self, pod: &PodId) {
        files::delete_copy(self.folders.work(pod));
        self.caches.leave(pod);
    }

    fn collect_outputs(&self, pod: PodId, into: PathBuf) -> BoxFuture<'_, Result<(), BackendError>> {
        let work = self.folders.work(&pod);
        let has_own_user = self.users.is_some();
        self.blocking(move |_| {
            files::collect(&work, &into, has_own_user).map_err(system("move the pod's outputs"))
        })
        .boxed()
    }

    fn open_folder(
        &self,
        pod: PodId,
        which: PodFolder,
    ) -> BoxFuture<'_, Result<Box<dyn Folder>, BackendError>> {
        let work = self.folders.work(&pod);
        self.blocking(move |_| files::open(&work, which).map_err(system("find the pod's folder"))).boxed()
    }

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

/// A pod that is ready to be launched.
struct Prepared {
    dir: PathBuf,
    warnings: Vec<String>,
    confidential: Confidential,
    /// The attempt's reserved ports.
    ports: Vec<Port>,
    cpus: Option<CpuSet>,
}

/// Returns those of a pod's CPUs that the agent may use itself, or `None` if the pod is not pinned to any.
fn pinned_cpus(pod: &PodSpec) -> Option<CpuSet> {
    let allowed = sched_getaffinity(Pid::from_raw(0)).ok()?;
    let mut cpus = CpuSet::new();
    for cpu in pod.gpu_access.cpus.iter().filter(|cpu| allowed.is_set(**cpu) == Ok(true)) {
        cpus.set(*cpu).ok()?;
    }
    (cpus != CpuSet::new()).then_some(cpus)
}

fn is_due(grant: FenceGrant, grace_ms: u64) -> bool {
    Deadline::new(grant, grace_ms).due(SystemClock.now()) != Due::Nothing
}
