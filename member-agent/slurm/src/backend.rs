//! The Slurm backend: the ledger and its driver behind the [`Backend`] trait.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use muster_backend::folder::system;
use muster_backend::{
    Backend, BackendError, Capacity, Exec, ExecOptions, ExitReason, FenceGrant, FileAccess, LogOptions,
    LogStream, ObservedPod, PodFolder, PodId, PodSpec, PodState, RefusalReason, Report, Started, Stop,
    StreamAccess, WholeAttempt,
};
use muster_backend_process::{ProcessBackend, ProcessConfig, ShimCommand};
use muster_files::live::Folder;
use muster_model::{Capabilities, Capability, CapacityChange, annotation};
use muster_pod::TemplateMut;
use muster_shim::confidential::Confidential;
use muster_shim::file_tree::{self, blocking};
use muster_shim::spec::ShimSpec;
use parking_lot::Mutex;
use serde_json::Value;
use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use crate::driver::{Driver, Shared};
use crate::frames::Ask;
use crate::images::Images;
use crate::ledger::{Announced, Ledger};
use crate::records::{
    CONFIDENTIAL_FILE, Folders, GpuSample, ORDERS_FILE, Orders, STATUS_FILE, Status, Task, address_mark,
};
use crate::request::{Needs, annotation};
use crate::settings::SlurmSettings;
use crate::{session, shared_disk};

/// The time between two looks for news, shortly after an order and otherwise.
const EAGER_LOOK: Duration = Duration::from_millis(50);
const IDLE_LOOK: Duration = Duration::from_millis(500);
const EAGER_FOR: Duration = Duration::from_secs(5);

/// Runs pods in the allocations of a Slurm site.
pub struct SlurmBackend {
    /// It owns the pods' folders, logs and outputs.
    staging: ProcessBackend,
    shared: Arc<Shared>,
    announced: Announced,
    images: Option<Arc<Images>>,
    _driver: AbortOnDropHandle<()>,
}

impl SlurmBackend {
    /// Opens the state folder, which compute nodes must see at the same path. `id` tells its jobs from all others of the user.
    pub async fn open(
        mut config: ProcessConfig,
        settings: SlurmSettings,
        id: u128,
    ) -> Result<SlurmBackend, BackendError> {
        let path = std::env::var_os("PATH").unwrap_or_default();
        if !std::env::split_paths(&path).any(|folder| folder.join("sbatch").exists()) {
            let reason =
                "sbatch is not on the PATH; start the agent on a login node, after any `module load slurm`";
            return Err(BackendError::NoSlurm(reason.to_owned()));
        }
        let image_settings = config.images.take();
        let staging = ProcessBackend::open_staging(config.clone())?;
        let folders =
            Folders { state: config.state.canonicalize().map_err(system("resolve the state folder"))? };
        let shim =
            install(&config.shim, &folders).map_err(system("copy the executable to the state folder"))?;
        let suffix = format!(".muster-{:08x}", (id ^ (id >> 64)) as u32);
        let announced = Announced::default();
        let ledger = Ledger::open(
            folders.clone(),
            shim,
            suffix.clone(),
            announced.clone(),
            staging.folders().list()?,
        )?;
        for version in fs::read_dir(folders.own("bin")).into_iter().flatten().flatten() {
            if !ledger.uses_program(&version.path()) {
                let _tried_again_at_the_next_start = file_tree::remove(&version.path());
            }
        }
        let shared = Arc::new(Shared {
            ledger: Mutex::new(ledger),
            settings,
            suffix,
            wake_driver: Notify::new(),
            report: watch::Sender::default(),
            last_order: Mutex::new(Instant::now()),
        });
        let images = Images::find(&shared, image_settings.unwrap_or_default(), folders.own("images")).await;
        let driver = tokio::spawn(Driver::new(Arc::clone(&shared), id).run());
        Ok(SlurmBackend { staging, shared, announced, images, _driver: AbortOnDropHandle::new(driver) })
    }

    /// Returns the latest samples of a pod's GPUs, unless they are old. Blocks.
    pub fn gpu_samples(&self, pod: &PodId) -> Option<Vec<GpuSample>> {
        self.shared.ledger.lock().gpu_samples(pod)
    }

    async fn start_pod(&self, mut pod: PodSpec) -> Result<Started, BackendError> {
        if self.check_exists(&pod.id).await.is_ok() {
            return Ok(Started::default());
        }
        if pod.fence.is_some() && !self.can_fence() {
            let message = "this site permits no PID namespaces; use partitionPolicy Keep".to_owned();
            return Err(BackendError::Refused {
                reason: RefusalReason::NoFence,
                field: "partitionPolicy".to_owned(),
                message,
            });
        }
        let whole = self.announced.lock().get(&pod.id).cloned().unwrap_or_default();
        let mut needs = Needs::of(&pod, &whole)?;
        let (images, mut warnings) = match &self.images {
            Some(images) => images.apply(&mut pod).await?,
            None => (BTreeMap::new(), Vec::new()),
        };
        warnings.extend(drop_images(&mut pod));
        if pod.view().has_launcher() {
            needs = needs.for_launcher(!images.is_empty());
        }
        let task = Task {
            pod: pod.id.to_string(),
            rank: pod.gang.as_ref().map(|gang| gang.rank),
            gpus: if needs.expects_gpus() { pod.identity.gpus.len() } else { 0 },
            signal: annotation(&pod, annotation::SIGNAL)?,
            images,
        };
        let (staging, shared) = (self.staging.clone(), Arc::clone(&self.shared));
        warnings.extend(
            blocking(move || stage(&staging, &shared, pod, (task, needs))).await.map_err(wait_for_room)?,
        );
        self.shared.wake_driver.notify_one();
        Ok(Started { warnings })
    }

    async fn check_exists(&self, pod: &PodId) -> Result<(), BackendError> {
        let (staging, pod) = (self.staging.clone(), pod.clone());
        blocking(move || staging.folders().existing(&pod).map(drop)).await
    }

    async fn stop_pod(&self, pod: PodId, stop: Stop) -> Result<(), BackendError> {
        self.check_exists(&pod).await?;
        *self.shared.last_order.lock() = Instant::now();
        self.shared.with(move |ledger| ledger.stop(&pod, stop)).await.map_err(system("order a stop"))
    }

    async fn renew_pod(&self, pod: PodId, grant: FenceGrant) -> Result<(), BackendError> {
        let renew = move |ledger: &mut Ledger| {
            if let Some(renewed) = ledger.renew(&pod, grant) {
                return renewed;
            }
            Err(match ledger.recorded_end(&pod)?.map(|ended| ended.state) {
                Some(PodState::Ended(end)) if end.reason == ExitReason::Fenced => BackendError::Fenced(pod),
                Some(_) => BackendError::Ended(pod),
                None => BackendError::NotFound(pod),
            })
        };
        self.shared.with(renew).await
    }

    async fn observe_all(&self) -> Result<Vec<ObservedPod>, BackendError> {
        let staging = self.staging.clone();
        let observe = move |ledger: &mut Ledger| {
            ledger.read_news();
            let mut pods = Vec::new();
            for id in staging.folders().list()? {
                pods.extend(
                    ledger.observe(&id).map_or_else(|| ledger.recorded_end(&id), |pod| Ok(Some(pod)))?,
                );
            }
            Ok(pods)
        };
        self.shared.with(observe).await
    }

    async fn wait_for_news(&self) {
        loop {
            let is_eager = self.shared.last_order.lock().elapsed() < EAGER_FOR;
            tokio::time::sleep(if is_eager { EAGER_LOOK } else { IDLE_LOOK }).await;
            if self.shared.with(Ledger::read_news).await {
                return;
            }
        }
    }

    async fn open_session(&self, pod: PodId, ask: Ask) -> Result<Exec, BackendError> {
        self.check_exists(&pod).await?;
        let id = pod.clone();
        let find = move |ledger: &mut Ledger| (ledger.place(&id), ledger.observe(&id).is_some());
        match self.shared.with(find).await {
            (Some(place), _) => session::open(&place, &pod, ask),
            (None, true) => Err(BackendError::NoExec("the pod still waits in Slurm's queue".to_owned())),
            (None, false) => Err(BackendError::Ended(pod)),
        }
    }
}

/// Lets the containers that still have an image run on the node itself. Returns a warning for each that the user has named.
fn drop_images(pod: &mut PodSpec) -> Vec<String> {
    let is_unnamed = !pod.view().names_its_image();
    let taken = TemplateMut(&mut pod.template)
        .containers()
        .filter_map(|container| container.as_object_mut()?.remove("image"));
    let images: BTreeSet<String> = taken.filter_map(|image| image.as_str().map(str::to_owned)).collect();
    let warn =
        |image| format!("image {image} is ignored: the site has no Apptainer, or its entry ignores images");
    images.into_iter().filter(|_| !is_unnamed).map(warn).collect()
}

/// Writes a pod's folder, and enters the pod in the ledger. Returns its warnings.
fn stage(
    staging: &ProcessBackend,
    shared: &Shared,
    mut pod: PodSpec,
    staged: (Task, Needs),
) -> Result<Vec<String>, BackendError> {
    if let Some(gang) = &mut pod.gang {
        let mut known = shared.ledger.lock().addresses(&pod.identity.epoch);
        gang.addresses =
            (0..gang.size).map(|rank| known.remove(&rank).unwrap_or_else(|| address_mark(rank))).collect();
    }
    // Slurm enforces these limits, so no warning about them is due.
    for container in TemplateMut(&mut pod.template).main_containers() {
        if let Some(limits) = container.pointer_mut("/resources/limits").and_then(Value::as_object_mut) {
            limits.retain(|name, _| !["cpu", "memory"].contains(&name.as_str()));
        }
    }
    let (id, identity, grant) = (pod.id.clone(), pod.identity.clone(), pod.fence);
    let done = staging.stage(pod, !staged.0.images.is_empty())?;
    if let Err(error) = add_records(&done.dir, &done.confidential) {
        staging.remove_folders(&id)?;
        return Err(error);
    }
    shared.ledger.lock().add(&id, identity, grant, staged);
    Ok(done.warnings)
}

/// Creates all files that the other side looks for, because a client of the shared disk caches that a name is missing.
fn add_records(dir: &Path, confidential: &Confidential) -> Result<(), BackendError> {
    let spec = ShimSpec::read(dir)?;
    let write = || -> io::Result<()> {
        for container in &spec.containers {
            fs::write(dir.join(&container.log), "")?;
        }
        shared_disk::write(dir, ORDERS_FILE, &Orders::default())?;
        shared_disk::write(dir, STATUS_FILE, &Status::default())?;
        if spec.is_confidential { shared_disk::write(dir, CONFIDENTIAL_FILE, confidential) } else { Ok(()) }
    };
    write().map_err(system("write the pod's records"))
}

/// Lets a pod wait while the user's quota on the shared disk is used up.
fn wait_for_room(error: BackendError) -> BackendError {
    match &error {
        BackendError::System(_, cause)
            if matches!(cause.kind(), ErrorKind::StorageFull | ErrorKind::QuotaExceeded) =>
        {
            let message = format!(
                "the agent's state folder has no room: {cause}; free some, or use --state on another disk"
            );
            BackendError::Unavailable { reason: "FilesUnavailable", message }
        }
        _ => error,
    }
}

/// Copies the shim's program to the shared disk. Each version has its own copy, because running jobs page it in.
fn install(shim: &ShimCommand, folders: &Folders) -> io::Result<Vec<String>> {
    let source = fs::metadata(&shim.program)?;
    let folder = folders.own("bin").join(format!("{}-{}", source.mtime(), source.len()));
    let program: PathBuf = folder.join("muster");
    if !program.exists() {
        fs::create_dir_all(&folder)?;
        let incoming = folder.join("incoming");
        fs::copy(&shim.program, &incoming)?;
        fs::File::open(&incoming)?.sync_all()?;
        fs::rename(incoming, &program)?;
    }
    let words = std::iter::once(program.as_os_str()).chain(shim.args.iter().map(AsRef::as_ref));
    Ok(words.map(|word| word.to_string_lossy().into_owned()).collect())
}

impl Backend for SlurmBackend {
    fn announce(&self, attempt: WholeAttempt) {
        let attempt = Arc::new(attempt);
        self.announced.lock().extend(attempt.pods.iter().map(|pod| (pod.clone(), Arc::clone(&attempt))));
    }

    fn start(&self, pod: PodSpec) -> BoxFuture<'_, Result<Started, BackendError>> {
        self.start_pod(pod).boxed()
    }

    fn stop(&self, pod: PodId, stop: Stop) -> BoxFuture<'_, Result<(), BackendError>> {
        self.stop_pod(pod, stop).boxed()
    }

    fn may_move(&self, pods: Vec<PodId>) -> BoxFuture<'_, Result<(), BackendError>> {
        self.shared.with(move |ledger| ledger.may_move(&pods)).boxed()
    }

    fn renew(&self, pod: PodId, grant: FenceGrant) -> BoxFuture<'_, Result<(), BackendError>> {
        self.renew_pod(pod, grant).boxed()
    }

    fn observe(&self) -> BoxFuture<'_, Result<Vec<ObservedPod>, BackendError>> {
        self.observe_all().boxed()
    }

    fn observe_changed(&self) -> BoxFuture<'_, Result<Vec<ObservedPod>, BackendError>> {
        self.shared.with(|ledger| Ok(ledger.take_changes())).boxed()
    }

    fn changed(&self) -> BoxFuture<'_, ()> {
        self.wait_for_news().boxed()
    }

    fn recorded(&self, pod: &PodId) {
        self.announced.lock().remove(pod);
        self.staging.recorded(pod);
    }

    fn remove(&self, pod: PodId) -> BoxFuture<'_, Result<(), BackendError>> {
        self.announced.lock().remove(&pod);
        self.staging.remove(pod)
    }
}

impl Capacity for SlurmBackend {
    fn capabilities(&self) -> Capabilities {
        let usual = muster_model::Backend::Slurm.capabilities();
        usual
            .with(Capability::Images, self.images.is_some())
            .with(Capability::LiveOutputs, true)
            .with(Capability::NonRoot, !nix::unistd::geteuid().is_root())
    }

    /// The login node stands in for the compute nodes here. Each keeper checks its own node again.
    fn can_fence(&self) -> bool {
        self.staging.can_fence()
    }

    fn may_accept(&self) -> BoxFuture<'_, bool> {
        async { self.shared.report.borrow().trouble.is_empty() }.boxed()
    }

    /// Allocations outlive the login node, so the id never changes.
    fn boot<'a>(&'a self, _state: &'a Path) -> BoxFuture<'a, anyhow::Result<u128>> {
        async {
            self.shared.report.subscribe().wait_for(|report| report.is_surveyed).await?;
            Ok(0)
        }
        .boxed()
    }

    fn describe(&self, capacity: CapacityChange) -> BoxFuture<'_, anyhow::Result<CapacityChange>> {
        async { Ok(self.shared.report.borrow().complete(capacity)) }.boxed()
    }

    fn follow(&self, known: CapacityChange, report: Report) -> BoxFuture<'_, ()> {
        let mut surveys = self.shared.report.subscribe();
        surveys.mark_changed();
        async move {
            while surveys.changed().await.is_ok() {
                let capacity = surveys.borrow_and_update().complete(known.clone());
                report(capacity);
            }
        }
        .boxed()
    }
}

impl FileAccess for SlurmBackend {
    fn open_folder(
        &self,
        pod: PodId,
        folder: PodFolder,
    ) -> BoxFuture<'_, Result<Box<dyn Folder>, BackendError>> {
        self.staging.open_folder(pod, folder)
    }

    fn collect_outputs(&self, pod: PodId, into: PathBuf) -> BoxFuture<'_, Result<(), BackendError>> {
        self.staging.collect_outputs(pod, into)
    }

    fn collect_checkpoint(&self, pod: PodId, into: PathBuf) -> BoxFuture<'_, Result<(), BackendError>> {
        self.staging.collect_checkpoint(pod, into)
    }
}

impl StreamAccess for SlurmBackend {
    fn logs(&self, pod: PodId, options: LogOptions) -> BoxFuture<'_, Result<LogStream, BackendError>> {
        self.staging.logs(pod, options)
    }

    fn exec(&self, pod: PodId, options: ExecOptions) -> BoxFuture<'_, Result<Exec, BackendError>> {
        self.open_session(pod, Ask::of(options)).boxed()
    }

    fn forward(&self, pod: PodId, port: u16) -> BoxFuture<'_, Result<Exec, BackendError>> {
        // Other users' servers listen on the same node.
        self.open_session(pod, Ask::Forward { port }).boxed()
    }
}
