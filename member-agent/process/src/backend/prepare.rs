//! Turns a pod into a folder with the spec for its shim.

use std::collections::BTreeMap;
use std::fs::{File, Permissions};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};

use muster_backend::error::check_pod_security;
use muster_backend::folder::system;
use muster_backend::{BackendError, PodId, PodSpec, team_cache};
use muster_model::mutant;
use muster_shim::clock::{Clock, SystemClock};
use muster_shim::confidential::Confidential;
use muster_shim::deadline::{Deadline, Due, FenceGrant};
use muster_shim::identity::boot_id;
use muster_shim::server::Server;
use muster_shim::spec::{ContainerSpec, DiskLimits, LOG_FILE, ResourceLimits, ShimSpec};
use nix::sched::{CpuSet, sched_getaffinity};
use nix::unistd::Pid;

use super::ProcessBackend;
use crate::container_plan::ContainerPlan;
use crate::gang_ports::Port;
use crate::images::{InImages, Pulled};
use crate::layout::{Layout, can_mount_surroundings};
use crate::template::{self, Machine, PodPlan};
use crate::{disk, files, named_volumes, own_command, own_inputs, surroundings};

/// Open file limit, enough for common training programs. Capped at the current hard limit.
const OPEN_FILES: u64 = 1 << 20;

/// The place of a pod's processes.
pub(super) enum Host {
    /// This machine itself.
    Machine,
    /// These images, on this machine.
    Images(Pulled),
    /// Another machine of a site, whose own runtime may provide images.
    Site { has_images: bool },
}

impl ProcessBackend {
    /// Creates the pod's folder and spec. Keeps those of an earlier start with the same id.
    pub(super) fn prepare(&self, mut pod: PodSpec, host: Host) -> Result<Prepared, BackendError> {
        let (ports, servers) = self.reserve_ports(&mut pod)?;
        let layout = self.layout(&pod, &host);
        let pulled = if let Host::Images(pulled) = host { Some(pulled) } else { None };
        let mut warnings = Vec::new();
        named_volumes::attach(&mut pod, self.isolation.can_fence(), &mut warnings)?;
        let cache = self.give_cache(&mut pod, &layout, pulled.as_ref(), &mut warnings)?;
        let room_bytes = disk::default_limit(&self.config.state).map_err(system("look at the disk"))?;
        let copied_bytes = own_inputs::choose(&mut pod, &layout, room_bytes, &mut warnings);
        let team = self.only_user_of(&pod)?;
        let images = self.images.as_deref().zip(pulled);
        let images = images
            .map(|(images, pulled)| InImages::new(images, pulled, &mut pod, &layout, cache.as_deref(), team));
        let images = images.transpose()?;
        files::add_to_template(&mut pod, &layout, images.is_some())?;
        let mut plan = match &images {
            Some(images) => self.plan(&pod, &layout, Some(images), &BTreeMap::new())?,
            None => self.plan_on_machine(&mut pod, &layout)?,
        };
        let pod = &pod;
        let command = own_command::give(pod, &mut plan, &self.config.state)
            .map_err(|error| BackendError::Launch(format!("cannot copy muster for the pod: {error}")))?;
        warnings.append(&mut plan.warnings);
        let confidential = std::mem::take(&mut plan.confidential);
        if let Ok(dir) = self.folders.existing(&pod.id) {
            self.open.add(&pod.id);
            return Ok(Prepared { dir, warnings, confidential, ports, cpus: pinned_cpus(pod) });
        }
        check_pod_security(pod)?;
        if pod.fence.is_some_and(|grant| is_due(grant, plan.grace_ms)) {
            return Err(BackendError::TooLate(pod.id.clone()));
        }
        files::create(pod.files.as_ref(), &layout)?;
        own_inputs::create(pod, &layout)?;
        let starts = plan.containers.iter().map(|container| layout.real(&container.working_dir));
        for folder in starts.filter(|folder| folder.starts_with(layout.work())) {
            std::fs::create_dir_all(folder).map_err(system("make the working folder"))?;
        }
        let mut spec = self.shim_spec(pod, plan, servers, !confidential.is_empty())?;
        // The limit is for what the program writes.
        spec.disk.pod_bytes = spec.disk.pod_bytes.map(|limit| limit.saturating_add(copied_bytes));
        named_volumes::show(pod, &mut spec);
        spec.datasets.extend(cache);
        spec.datasets.extend(command.clone());
        spec.read_only.extend(command);
        spec.datasets.extend(layout.outside().map(Path::to_owned));
        if spec.sandbox.is_none() && !self.is_staging {
            surroundings::give_temporary(&mut spec, &layout);
        }
        let dir = self.folders.create(&pod.id, &spec)?;
        self.open.add(&pod.id);
        Ok(Prepared { dir, warnings, confidential, ports, cpus: pinned_cpus(pod) })
    }

    fn layout(&self, pod: &PodSpec, host: &Host) -> Layout {
        if let Ok(dir) = self.folders.existing(&pod.id) {
            return Layout::of(&dir);
        }
        let can_mount = match host {
            Host::Machine => self.isolation.can_fence() && can_mount_surroundings(),
            Host::Images(_) => true,
            // The steps that a script starts with srun would not see a mount of the shim.
            Host::Site { has_images } => *has_images,
        };
        Layout::choose(pod, &self.folders.of(&pod.id), can_mount)
    }

    /// Plans a pod whose commands run without images.
    fn plan_on_machine(&self, pod: &mut PodSpec, layout: &Layout) -> Result<PodPlan, BackendError> {
        surroundings::drop_shared_memory(pod);
        let mut inherited = self.inherited.clone();
        if let Some(uid) = self.user_of(pod)? {
            surroundings::name_own_user(pod, &mut inherited, layout, uid);
        } else if !self.is_staging {
            surroundings::complete_agents_user(&mut inherited, layout);
        }
        self.plan(pod, layout, None, &inherited)
    }

    fn plan(
        &self,
        pod: &PodSpec,
        layout: &Layout,
        images: Option<&InImages<'_>>,
        inherited: &BTreeMap<String, String>,
    ) -> Result<PodPlan, BackendError> {
        let surroundings = if images.is_none() && !self.is_staging { layout.mounted() } else { None };
        let machine = Machine {
            inherited,
            work: &layout.shown(&layout.work()),
            surroundings: surroundings.as_deref(),
            can_mount: self.isolation.can_fence(),
            images,
            limits: &self.limits,
        };
        template::read(pod, &machine)
    }

    /// Returns the folder of the pod's cache, if it wants one. A cache that cannot be used costs time, but fails no job.
    fn give_cache(
        &self,
        pod: &mut PodSpec,
        layout: &Layout,
        pulled: Option<&Pulled>,
        warnings: &mut Vec<String>,
    ) -> Result<Option<PathBuf>, BackendError> {
        if !team_cache::is_wanted(pod) {
            return Ok(None);
        }
        let team = self.only_user_of(pod)?;
        let user = self.user_of(pod)?;
        let namespace = &pod.identity.namespace;
        let migrated = team.map_or(Ok(()), |uid| self.caches.migrate(namespace, uid));
        let entered = migrated.and_then(|()| self.caches.enter(&pod.id, namespace, user));
        let folder = entered.unwrap_or_else(|reason| {
            tracing::warn!(pod = %pod.id, %reason, "the pod gets an empty cache");
            warnings.push(reason.to_string());
            layout.scratch().join("cache")
        });
        std::fs::create_dir_all(&folder).map_err(system("make the pod's cache"))?;
        let mut announced = folder.clone();
        if let Some((images, pulled)) = self.images.as_ref().zip(pulled) {
            let part = images.cache_of_user(pod, pulled);
            if team.is_none() {
                // A team's images have different users, and one cannot write in another's folders.
                announced.extend(part);
                drop_migrated_part(&folder, &announced).map_err(system("empty the pod's cache"))?;
                open_cache(&folder)
                    .and_then(|()| open_cache(&announced))
                    .map_err(system("open the pod's cache"))?;
            } else {
                // One id needs no parts. A migrated part keeps its path, which tools have written into its files.
                announced.extend(part.filter(|part| folder.join(part).symlink_metadata().is_ok()));
            }
        }
        team_cache::announce(pod, &announced.to_string_lossy());
        // The whole cache is mounted, because the team could replace a part with a link before the container starts.
        Ok(Some(folder))
    }

    /// Returns the uid of the pod's namespace, if all its pods run under it, with or without images.
    fn only_user_of(&self, pod: &PodSpec) -> Result<Option<u32>, BackendError> {
        if self.images.as_ref().is_some_and(|images| images.have_real_ids()) {
            return Ok(None);
        }
        if mutant!(images_ignore_the_uid_range) {
            return Ok(None);
        }
        self.user_of(pod)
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
        let user = if plan.sandbox.is_some() { None } else { self.user_of(pod)? };
        let containers =
            plan.containers.into_iter().map(|plan| self.container_spec(&pod.id, plan, is_single, user));
        Ok(ShimSpec {
            version: ShimSpec::VERSION,
            pod: pod.identity.clone(),
            boot_id: if self.is_staging {
                String::new()
            } else {
                boot_id().map_err(system("read the boot id"))?
            },
            keeper: None,
            containers: containers.collect::<Result<_, _>>()?,
            sandbox: plan.sandbox,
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
            read_only: pod
                .data
                .iter()
                .filter(|data| data.direct.is_none())
                .map(|data| data.files.clone())
                .collect(),
            has_own_shared_memory: true,
            own_hostname: if self.is_staging { None } else { crate::hosts::name_for_launcher(pod) },
            awaits_background: pod.view().has_surroundings(),
            temporary: None,
        })
    }

    fn container_spec(
        &self,
        pod: &PodId,
        plan: ContainerPlan,
        is_single: bool,
        user: Option<u32>,
    ) -> Result<ContainerSpec, BackendError> {
        let log = if is_single { LOG_FILE.to_owned() } else { format!("{LOG_FILE}-{}", plan.name) };
        Ok(ContainerSpec {
            cgroup: self.limits.create(pod, &plan.name, plan.limits, plan.image.as_ref())?,
            cgroup_limits: Some(plan.limits),
            image: plan.image,
            image_digest: plan.image_digest,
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
        })
    }
}

/// A pod that is ready to be launched.
pub(super) struct Prepared {
    pub(super) dir: PathBuf,
    pub(super) warnings: Vec<String>,
    pub(super) confidential: Confidential,
    /// The attempt's reserved ports.
    pub(super) ports: Vec<Port>,
    pub(super) cpus: Option<CpuSet>,
}

/// Deletes a user's part of a cache if the team's uid has taken it over, and the member has since lost its `uidRange`.
fn drop_migrated_part(cache: &Path, part: &Path) -> std::io::Result<()> {
    let team = cache.metadata()?.uid();
    let is_migrated =
        team != 0 && part != cache && part.symlink_metadata().is_ok_and(|seen| seen.uid() == team);
    if is_migrated { muster_shim::file_tree::remove(part) } else { Ok(()) }
}

/// Lets every user write a cache. The folder of all caches keeps the machine's users out.
///
/// A team's root can write the folder above, so it may have put a link in this one's place.
fn open_cache(folder: &Path) -> std::io::Result<()> {
    if !folder.symlink_metadata().is_ok_and(|seen| seen.is_dir()) {
        muster_shim::file_tree::remove(folder)?;
        std::fs::create_dir(folder)?;
    }
    let opened = File::options().read(true).custom_flags(nix::libc::O_NOFOLLOW).open(folder)?;
    opened.set_permissions(Permissions::from_mode(0o777))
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
