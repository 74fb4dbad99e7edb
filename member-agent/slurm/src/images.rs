//! Pulls images for the site's Apptainer on the login node, once per digest, and prepares pods to run in them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Result, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use futures::FutureExt;
use futures::future::{BoxFuture, Shared as SharedFuture};
use muster_backend::{BackendError, PodSpec};
use muster_backend_process::{ImageSettings, Layout, PULLING, logins_of};
use muster_images::{Config, LastPull, LastPulls, Request, Resolved, Resolver};
use muster_pod::{Container, TemplateMut};
use muster_shim::file_tree::{self, blocking};
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::commands::{call, command, one_line};
use crate::driver::Shared;
use crate::records::TaskImage;

/// How long one try to start a pod waits for a pull.
const WAIT: Duration = Duration::from_secs(1);
/// How long a tag's digest, or a failure, is used for further pods.
const ANSWER_LIFE: Duration = Duration::from_secs(60);
const PULL_PATIENCE: Duration = Duration::from_secs(2 * 3_600);
/// How long a cached image waits for its registry.
const CACHED_PATIENCE: Duration = Duration::from_secs(15);
/// Without FUSE, Apptainer unpacks the whole image before it starts.
const TRIAL_PATIENCE: Duration = Duration::from_secs(300);
const FAILED_TRIALS_MAX: usize = 128;
const USUAL_CACHE_BYTES: u64 = 50 << 30;
/// An image that was used this recently may be on its way to a pod.
const RECENT: Duration = Duration::from_secs(600);
/// The folder in a pod's working folder that stands in for a checkpoint folder of its image.
const CHECKPOINT_FOLDER: &str = ".checkpoint";

/// An image, or why its pull failed, with the time of the answer.
type Pull = SharedFuture<BoxFuture<'static, (Result<Pulled, String>, Instant)>>;

#[derive(Clone)]
struct Pulled {
    digest: String,
    file: PathBuf,
    config: Config,
    can_overlay: bool,
    /// Why the registry has not confirmed this copy.
    outage: Option<String>,
}

#[derive(Default)]
struct OverlayTrials {
    has_succeeded: bool,
    failed: BTreeSet<PathBuf>,
}

pub(crate) struct Images {
    runtime: PathBuf,
    settings: ImageSettings,
    resolver: Resolver,
    last_pulls: LastPulls,
    overlay_trials: tokio::sync::Mutex<OverlayTrials>,
    folder: PathBuf,
    shared: Arc<Shared>,
    pulls: Mutex<Vec<(Request, Pull)>>,
    /// Conversions take a core each, and the login node has other users.
    turn: tokio::sync::Mutex<()>,
}

impl Pulled {
    fn warnings(&self, name: &str) -> Vec<String> {
        let mut warnings = Vec::new();
        if let Some(reason) = &self.outage {
            warnings.push(format!(
                "image {name} starts from its last pull, because the registry fails: {reason}"
            ));
        }
        if !self.can_overlay {
            warnings.push(format!(
                "image {name} is read-only, because `apptainer exec --writable-tmpfs IMAGE true` fails on the login node; write to $TMPDIR"
            ));
        }
        warnings
    }
}

impl Images {
    /// Returns `None` if the site has no runtime, also after the entry's setup lines.
    pub(crate) async fn find(
        shared: &Arc<Shared>,
        settings: ImageSettings,
        folder: PathBuf,
    ) -> Option<Arc<Images>> {
        if !shared.settings.runs_images {
            return None;
        }
        let script = shared.settings.script("echo; echo \"runtime=$(command -v apptainer)\"");
        let output = match call("bash", &["-s"], &script).await {
            Ok(answer) => answer.output,
            Err(failure) => {
                tracing::warn!(%failure, "slurm.setup fails on this machine, so images are ignored");
                return None;
            }
        };
        let found = output.lines().rev().find_map(|line| line.strip_prefix("runtime="));
        let runtime = found.filter(|path| !path.is_empty())?;
        let (pulls, turn, overlay_trials) = Default::default();
        Some(Arc::new(Images {
            runtime: runtime.into(),
            resolver: Resolver::new(settings.registries.clone()),
            last_pulls: LastPulls(folder.join("names")),
            overlay_trials,
            settings,
            folder,
            shared: Arc::clone(shared),
            pulls,
            turn,
        }))
    }

    /// Gives each container of a pod its whole command, and returns their images and warnings. Until all images are here, it
    /// fails with [`BackendError::Unavailable`].
    pub(crate) async fn apply(
        self: &Arc<Self>,
        pod: &mut PodSpec,
    ) -> Result<(BTreeMap<String, TaskImage>, Vec<String>), BackendError> {
        let is_unnamed = !pod.view().names_its_image();
        let has_absolute_checkpoint =
            pod.checkpoint().is_some_and(|checkpoint| checkpoint.path.is_absolute());
        let mut images = BTreeMap::new();
        if is_unnamed && !has_absolute_checkpoint {
            return Ok((images, Vec::new()));
        }
        let (logins, mut warnings) = logins_of(pod, self.settings.logins.as_deref()).await;
        let has_workdir = pod.files.as_ref().is_some_and(|files| files.workdir.is_some());
        for container in TemplateMut(&mut pod.template).containers() {
            let name = Container(container).image().unwrap_or_default();
            let invalid =
                |reason| waits("InvalidImageName", format!("{name:?} is no name of an image: {reason}"));
            let pulled = self.get(name, Request::new(name, logins.clone()).map_err(invalid)?).await?;
            warnings.extend(pulled.warnings(name));
            let image = self.task_image(container, pulled, has_workdir);
            images.insert(Container(container).name().unwrap_or_default().to_owned(), image);
        }
        let program = pod.view().program().name().and_then(|name| images.get_mut(name));
        let dir = self.folder.join("../../pods").join(pod.id.as_str());
        let work = Layout::choose(pod, &dir, true).work();
        let checkpoint = pod.files.as_mut().and_then(|files| files.checkpoint.as_mut());
        if let Some((image, checkpoint)) = program.zip(checkpoint) {
            let target = image.working_dir.clone().unwrap_or_default().join(&checkpoint.path);
            if target.is_absolute() {
                checkpoint.path = CHECKPOINT_FOLDER.into();
                let source = work.join(CHECKPOINT_FOLDER);
                image.binds.push(format!("{}:{}", source.display(), target.display()));
            }
        }
        Ok((images, warnings))
    }

    fn task_image(&self, container: &mut Value, pulled: Pulled, has_workdir: bool) -> TaskImage {
        let wants_read_only = container["securityContext"]["readOnlyRootFilesystem"].as_bool() == Some(true);
        TaskImage {
            runtime: self.runtime.clone(),
            working_dir: take_over(container, &pulled.config, has_workdir),
            file: pulled.file,
            digest: Some(pulled.digest),
            binds: self.binds(),
            has_writable_root: pulled.can_overlay && !wants_read_only,
        }
    }

    fn binds(&self) -> Vec<String> {
        let shared = self.settings.shared.iter();
        shared
            .map(|it| format!("{0}:{0}:{1}", it.path.display(), if it.is_writable { "rw" } else { "ro" }))
            .collect()
    }

    async fn get(self: &Arc<Self>, name: &str, request: Request) -> Result<Pulled, BackendError> {
        match tokio::time::timeout(WAIT, self.pull_of(request)).await {
            Ok((Ok(image), _)) => Ok(image),
            Ok((Err(reason), _)) => Err(waits("ErrImagePull", format!("cannot pull image {name}: {reason}"))),
            Err(_) => Err(waits(PULLING, format!("pulling image {name} on the login node"))),
        }
    }

    /// Joins the pull of an equal request, or begins one. It goes on while no pod waits for it.
    fn pull_of(self: &Arc<Self>, request: Request) -> Pull {
        let mut pulls = self.pulls.lock();
        pulls.retain(|(_, pull)| pull.peek().is_none_or(|(_, at)| at.elapsed() < ANSWER_LIFE));
        if let Some((_, pull)) = pulls.iter().find(|(known, _)| *known == request) {
            return pull.clone();
        }
        let (images, wanted) = (Arc::clone(self), request.clone());
        let work =
            async move { (images.pull(&wanted).await.map_err(|error| format!("{error:#}")), Instant::now()) };
        let pull = work.boxed().shared();
        tokio::spawn(pull.clone());
        pulls.push((request, pull.clone()));
        pull
    }

    /// Asks the registry even for a cached image, because the tag may have moved or the login may have been revoked. If
    /// the registry gives no verdict, its last answer counts.
    async fn pull(&self, request: &Request) -> Result<Pulled> {
        let cached = self.cached(request).await;
        let patience = if cached.is_some() { CACHED_PATIENCE } else { PULL_PATIENCE };
        let answer = tokio::time::timeout(patience, self.resolver.resolve(request)).await;
        let (image, outage) = match (answer.unwrap_or(Err(muster_images::Error::TooSlow)), cached) {
            (Ok(image), _) => (self.fetch(request, image).await?, None),
            (Err(error), Some(image)) if error.is_outage() => (image, Some(error.to_string())),
            (Err(error), _) => return Err(error.into()),
        };
        let file = self.file_of(&image.digest);
        let can_overlay = self.can_overlay(&file).await;
        let digest = image.named_digest.unwrap_or(image.digest);
        Ok(Pulled { digest, file, config: image.config, can_overlay, outage })
    }

    async fn cached(&self, request: &Request) -> Option<LastPull> {
        let (last_pulls, request) = (self.last_pulls.clone(), request.clone());
        let image = blocking(move || last_pulls.find(&request)).await?;
        mark_as_used(&self.file_of(&image.digest)).await.then_some(image)
    }

    async fn fetch(&self, request: &Request, image: Resolved) -> Result<LastPull> {
        let file = self.file_of(&image.digest);
        if !mark_as_used(&file).await {
            let _turn = self.turn.lock().await;
            if !mark_as_used(&file).await {
                self.make_room().await;
                self.convert(&image, &file).await?;
            }
        }
        let fetched = LastPull::from(&image);
        let (last_pulls, request) = (self.last_pulls.clone(), request.clone());
        if let Err(error) = blocking(move || last_pulls.remember(&request, &image)).await {
            tracing::warn!(%error, "cannot record a pull, so the image will need its registry");
        }
        Ok(fetched)
    }

    fn file_of(&self, digest: &str) -> PathBuf {
        let digest: String = digest.chars().filter(char::is_ascii_alphanumeric).collect();
        self.folder.join(format!("{digest}.sif"))
    }

    /// Tries `--writable-tmpfs`, because Apptainer starts nothing with it at a site that lacks overlays. One success
    /// settles the question. A failure may be the image's fault, so it counts only for that image.
    async fn can_overlay(&self, file: &Path) -> bool {
        let mut trials = self.overlay_trials.lock().await;
        if trials.has_succeeded || trials.failed.contains(file) {
            return trials.has_succeeded;
        }
        let mut trial = self.runtime_command();
        trial.args(["exec", "--contain", "--writable-tmpfs"]).arg(file).arg("true");
        let ended = tokio::time::timeout(TRIAL_PATIENCE, trial.output()).await;
        trials.has_succeeded = matches!(ended, Ok(Ok(output)) if output.status.success());
        if !trials.has_succeeded {
            if trials.failed.len() >= FAILED_TRIALS_MAX {
                trials.failed.clear();
            }
            trials.failed.insert(file.to_owned());
        }
        trials.has_succeeded
    }

    /// Returns a command that calls Apptainer after the entry's setup lines.
    fn runtime_command(&self) -> tokio::process::Command {
        let mut shell = command("bash");
        shell.args(["-c", &self.shared.settings.script("exec \"$@\""), "bash"]).arg(&self.runtime);
        shell
    }

    async fn convert(&self, image: &Resolved, file: &Path) -> Result<()> {
        let incoming = self.folder.join("incoming");
        let certificates = self.settings.registries.certificates.clone();
        let folder = incoming.clone();
        blocking(move || prepare_incoming(&folder, &certificates))
            .await
            .context("prepare the folder of images")?;

        let registries = &self.settings.registries;
        let mut pull = self.runtime_command();
        pull.args(["--quiet", "pull", "--disable-cache"]);
        pull.args(registries.plain_http.contains(&image.registry).then_some("--no-https"));
        pull.arg(incoming.join("image.sif"))
            .arg(format!("docker://{}/{}@{}", image.registry, image.repository, image.digest));
        pull.envs((!registries.certificates.is_empty()).then_some(("SSL_CERT_DIR", &incoming)));
        for (name, own) in [("HTTPS_PROXY", &registries.proxy), ("NO_PROXY", &registries.no_proxy)] {
            let of_agent = || std::env::var(name).or_else(|_| std::env::var(name.to_lowercase())).ok();
            pull.envs(own.clone().or_else(of_agent).map(|value| (name, value)));
        }
        if let Some((user, password)) = &image.login {
            pull.env("APPTAINER_DOCKER_USERNAME", user).env("APPTAINER_DOCKER_PASSWORD", password);
        }
        let output = tokio::time::timeout(PULL_PATIENCE, pull.output())
            .await
            .context("Apptainer took over two hours")??;
        ensure!(output.status.success(), "{}", one_line(&String::from_utf8_lossy(&output.stderr)));
        Ok(tokio::fs::rename(incoming.join("image.sif"), file).await?)
    }

    /// Deletes the least recently used images that no pod needs, until the others are within the limit.
    async fn make_room(&self) {
        let in_use = self.shared.with(|ledger| ledger.images_in_use()).await;
        let (folder, limit) = (self.folder.clone(), self.settings.cache_bytes.unwrap_or(USUAL_CACHE_BYTES));
        blocking(move || {
            let entries = fs::read_dir(folder).into_iter().flatten().flatten();
            let describe = |entry: fs::DirEntry| {
                let seen = entry.metadata().ok().filter(fs::Metadata::is_file)?;
                Some((seen.modified().ok()?, seen.len(), entry.path()))
            };
            let mut files: Vec<_> = entries.filter_map(describe).collect();
            files.sort();
            let mut total: u64 = files.iter().map(|(_, bytes, _)| bytes).sum();
            for (used, bytes, path) in files {
                let is_free = !in_use.contains(&path) && used.elapsed().is_ok_and(|age| age > RECENT);
                if total > limit && is_free && fs::remove_file(path).is_ok() {
                    total -= bytes;
                }
            }
        })
        .await;
    }
}

/// Returns false if the file does not exist.
async fn mark_as_used(file: &Path) -> bool {
    let file = file.to_owned();
    blocking(move || file_tree::set_time(&file, SystemTime::now()).is_ok()).await
}

fn prepare_incoming(folder: &Path, certificates: &[Vec<u8>]) -> std::io::Result<()> {
    file_tree::remove(folder)?;
    fs::create_dir_all(folder)?;
    let pem = |der: &Vec<u8>| {
        format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", STANDARD.encode(der))
    };
    fs::write(folder.join("authorities.pem"), certificates.iter().map(pem).collect::<String>())
}

/// Rewrites a container as a plain command, by Kubernetes' rules for an image's entrypoint. Returns its working folder in the
/// image, or `None` for the pod's own.
fn take_over(container: &mut Value, config: &Config, has_workdir: bool) -> Option<PathBuf> {
    let container = container.as_object_mut()?;
    let is_given =
        |name: &str| container.get(name).and_then(Value::as_array).is_some_and(|words| !words.is_empty());
    if !is_given("command") {
        let usual = if is_given("args") { None } else { config.cmd.as_ref() };
        let words = config.entrypoint.iter().chain(usual).flatten();
        // `$$` is read as `$`.
        let mut command: Vec<Value> = words.map(|word| json!(word.replace('$', "$$"))).collect();
        command
            .extend(container.remove("args").and_then(|args| args.as_array().cloned()).unwrap_or_default());
        container.insert("command".to_owned(), command.into());
    }
    container.remove("image");
    if has_workdir {
        return None;
    }
    let named = container.remove("workingDir").and_then(|folder| folder.as_str().map(str::to_owned));
    named
        .into_iter()
        .chain(config.working_dir.clone())
        .map(PathBuf::from)
        .find(|folder| folder.parent().is_some() && folder.is_absolute())
}

fn waits(reason: &'static str, message: String) -> BackendError {
    BackendError::Unavailable { reason, message }
}
