//! Combines a container of the template with its image: command, environment, working folder and mounts.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use muster_backend::{BackendError, PodSpec, RefusalReason};
use muster_container::cdi::Edits;
use muster_container::{Container, Mount, Root, Source};
use muster_images::Image;
use muster_model::{Surroundings, variable};
use muster_shim::spec::{MountSpec, Sandbox, VOLUMES_FOLDER};
use serde_json::json;

use super::pulls::Pulled;
use super::security::Security;
use super::{Images, NO_IDMAPPED_LAYERS, devices};
use crate::container_plan::ContainerPlan;
use crate::fields::{Fields, refuse};
use crate::hosts;
use crate::layout::Layout;

/// The `PATH` of container runtimes for an image without one.
const PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";
/// The size of `/dev/shm` on Kubernetes.
const SHARED_MEMORY: &str = "64Mi";
/// The checkpoint folder's name in the pod's own working folder, if the program does not start there.
const CHECKPOINT_FOLDER: &str = ".muster-checkpoint";

/// What the containers of one pod get from their images and the machine.
pub struct InImages<'a> {
    images: &'a Images,
    pulled: Pulled,
    devices: Edits,
    layout: &'a Layout,
    /// The mounts of the first container: the pod's folders and its cache.
    of_program: Vec<Mount>,
    /// Those of them that its user owns.
    owned: Vec<PathBuf>,
    /// The uid of the pod's namespace, if its containers get it.
    team: Option<u32>,
}

impl<'a> InImages<'a> {
    /// Adds to the template the volumes that every container has on Kubernetes.
    pub fn new(
        images: &'a Images,
        pulled: Pulled,
        pod: &mut PodSpec,
        layout: &'a Layout,
        cache: Option<&Path>,
        team: Option<u32>,
    ) -> Result<InImages<'a>, BackendError> {
        let shared_memory =
            json!({"name": "muster-shm", "emptyDir": {"medium": "Memory", "sizeLimit": SHARED_MEMORY}});
        hosts::mount_everywhere(
            pod,
            shared_memory,
            &[json!({"name": "muster-shm", "mountPath": "/dev/shm"})],
        );
        let mut owned = Vec::new();
        if pod.files.is_some() || layout.mounted().is_some() {
            owned = layout.own_folders();
        }
        if let Some(files) = &pod.files {
            owned.push(layout.scratch());
            owned.extend(files.outputs.map(|_| layout.outputs()));
        }
        let mut of_program = Vec::from_iter(layout.mounted().map(|folder| Mount {
            source: Source::Machine(folder),
            target: Surroundings::ROOT.into(),
            is_read_only: false,
        }));
        let unmoved = owned.iter().map(PathBuf::as_path).filter(|folder| layout.shown(folder) == *folder);
        of_program.extend(unmoved.chain(cache).map(|path| same_path(path, false)));
        let owned = owned.iter().map(|folder| layout.shown(folder)).collect();
        let devices = devices::of(pod, &images.settings)?;
        let mut all = InImages { images, pulled, devices, layout, of_program, owned, team };
        all.place_checkpoint(pod);
        Ok(all)
    }

    /// The checkpoint folder always lies in the pod's own working folder. A mount shows it where the program writes.
    fn place_checkpoint(&mut self, pod: &mut PodSpec) {
        let Some(image) = pod.view().program().name().and_then(|name| self.pulled.by_container.get(name))
        else {
            return;
        };
        let start = self.start(pod, image, true);
        let Some(checkpoint) = pod.files.as_mut().and_then(|files| files.checkpoint.as_mut()) else { return };
        let target = start.join(&checkpoint.path);
        if !self.layout.real(&target).starts_with(self.layout.work()) {
            checkpoint.path = CHECKPOINT_FOLDER.into();
            let source = Source::Volume { folder: self.layout.work(), sub_path: CHECKPOINT_FOLDER.into() };
            self.of_program.push(Mount { source, target, is_read_only: false });
        }
    }

    /// Returns the folder in which a container starts unless it has a `workingDir`.
    fn start(&self, pod: &PodSpec, image: &Image, is_program: bool) -> PathBuf {
        let has_workdir = pod.files.as_ref().is_some_and(|files| files.workdir.is_some());
        if is_program && has_workdir {
            return self.layout.shown(&self.layout.work());
        }
        Path::new("/").join(image.config.working_dir.as_deref().unwrap_or_default())
    }

    pub fn warnings(&self) -> Vec<String> {
        let mut warnings = self.pulled.warnings.clone();
        let has_writable = self.images.settings.shared.iter().any(|shared| shared.is_writable);
        if has_writable && !self.images.owner.may_write_shared() {
            warnings.push(NO_IDMAPPED_LAYERS.to_owned());
        }
        warnings
    }

    fn shared(&self) -> impl Iterator<Item = Mount> {
        let may_write = self.images.owner.may_write_shared();
        self.images.settings.shared.iter().map(move |it| same_path(&it.path, !(it.is_writable && may_write)))
    }

    pub fn sandbox(&self, pod: &PodSpec, spec: &Fields<'_>) -> Result<Sandbox, BackendError> {
        let has_groups = self.images.have_real_ids();
        let volume_group = Security::of(&[spec])?.id("fsGroup")?.filter(|_| has_groups);
        Ok(Sandbox { hostname: hosts::hostname(pod), volume_group })
    }

    /// Completes a plan that has the template's own command, variables and mounts.
    pub fn complete(
        &self,
        plan: &mut ContainerPlan,
        pod: &PodSpec,
        [spec, container]: [&Fields<'_>; 2],
        warnings: &mut Vec<String>,
    ) -> Result<(), BackendError> {
        let image: &Image = &self.pulled.by_container[&plan.name];
        let is_program = pod.view().program().name() == Some(&plan.name);
        plan.argv = argv(image, container, std::mem::take(&mut plan.argv))?;
        plan.image_digest =
            [&image.named_digest, &image.digest].into_iter().find(|it| !it.is_empty()).cloned();
        self.add_variables(&mut plan.env, image);
        let shown =
            |folder: Option<PathBuf>| folder.filter(|_| is_program).map(|real| self.layout.shown(&real));
        if let Some(temporary) = shown(self.layout.temporary()) {
            plan.env.entry("TMPDIR".to_owned()).or_insert_with(|| temporary.to_string_lossy().into_owned());
        }
        let working_dir = container.text("workingDir")?.unwrap_or_default();
        plan.working_dir = self.start(pod, image, is_program).join(working_dir).components().collect();
        if let Some(signal) =
            image.config.stop_signal.as_ref().filter(|it| !["", "SIGTERM", "15"].contains(&it.as_str()))
        {
            warnings.push(format!(
                "container {} is stopped with SIGTERM, not with its image's {signal}",
                plan.name
            ));
        }

        let mut mounts: Vec<Mount> = plan.mounts.drain(..).map(|mount| self.of_volume(mount)).collect();
        mounts.extend(pod.data.iter().map(|data| same_path(&data.files, true)));
        let unmoved = crate::named_volumes::unmoved(pod);
        mounts.extend(unmoved.map(|(path, is_read_only)| same_path(&path, is_read_only)));
        mounts.extend(self.shared());
        mounts.extend(self.of_program.iter().filter(|_| is_program).cloned());
        warnings.extend(lost_checkpoints(&plan.env, &mounts));

        let security = Security::of(&[container, spec])?;
        let mut user = security.user(&image.config)?;
        user.more_groups.extend(&self.devices.additional_gids);
        let user_ids = self.images.owner.user_ids();
        plan.image = Some(Container {
            root: Root { is_read_only: security.is_root_read_only(), ..image.root.clone() },
            mounts,
            devices: self.devices.clone(),
            user_ids,
            team: self.team,
            user,
            privileges: security.privileges(user_ids, warnings)?,
            processes_max: Some(self.images.settings.processes_max),
            spare_home: shown(self.layout.home()),
            owned: if is_program { self.owned.clone() } else { Vec::new() },
        });
        Ok(())
    }

    /// As on Kubernetes, the image's variables come too late for `$(NAME)`.
    fn add_variables(&self, env: &mut BTreeMap<String, String>, image: &Image) {
        let pairs = |all: &[String]| -> Vec<(String, String)> {
            all.iter()
                .filter_map(|it| it.split_once('='))
                .map(|(name, value)| (name.into(), value.into()))
                .collect()
        };
        let mut all = BTreeMap::from([("PATH".to_owned(), PATH.to_owned())]);
        all.extend(pairs(image.config.env.as_deref().unwrap_or_default()));
        all.append(env);
        all.extend(pairs(&self.devices.env));
        *env = all;
    }

    fn of_volume(&self, mount: MountSpec) -> Mount {
        let MountSpec { volume, sub_path, target, read_only } = mount;
        let source = match volume.as_str() {
            "" => Source::Machine(sub_path),
            // Like a dataset, it is then read-only with all that the machine has mounted in it.
            path if Path::new(path).is_absolute() && read_only && sub_path.as_os_str().is_empty() => {
                Source::Machine(path.into())
            }
            // The name of a named volume is its absolute path, which replaces the pod's.
            name => Source::Volume { folder: self.layout.pod().join(VOLUMES_FOLDER).join(name), sub_path },
        };
        Mount { source, target, is_read_only: read_only }
    }
}

/// A `command` replaces the image's entrypoint and its arguments, and `args` only the arguments.
fn argv(image: &Image, container: &Fields<'_>, own: Vec<String>) -> Result<Vec<String>, BackendError> {
    if container.is_filled("command") {
        return Ok(own);
    }
    let mut argv = image.config.entrypoint.clone().unwrap_or_default();
    // `ENTRYPOINT [""]` clears that of a base image.
    argv.retain(|word| !word.is_empty());
    argv.extend(if own.is_empty() { image.config.cmd.clone().unwrap_or_default() } else { own });
    if argv.is_empty() {
        let field = format!("{}.command", container.path());
        return Err(refuse(RefusalReason::NoCommand, &field, "the image has no entrypoint; give a command"));
    }
    Ok(argv)
}

/// Warns if `checkpoint.path` is a folder that only the container has.
fn lost_checkpoints(env: &BTreeMap<String, String>, mounts: &[Mount]) -> Option<String> {
    let path = Path::new(env.get(variable::CHECKPOINT_PATH)?);
    let keeps = |mount: &Mount| matches!(mount.source, Source::Machine(_)) && path.starts_with(&mount.target);
    (path.is_absolute() && !mounts.iter().any(keeps)).then(|| {
        format!(
            "checkpoints in {} end with the container; add the folder to images.shared in the member's entry",
            path.display()
        )
    })
}

fn same_path(path: &Path, is_read_only: bool) -> Mount {
    Mount { source: Source::Machine(path.to_owned()), target: path.to_owned(), is_read_only }
}
