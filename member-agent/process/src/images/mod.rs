//! Runs pods in their images, if the member's entry turns that on (decision 0136).
//!
//! ```text
//!  template --pulls--> leases on its images --plan, security, devices--> a Container for each container's spec
//! ```

mod devices;
mod plan;
mod pulls;
mod security;

use std::fs::DirBuilder;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use anyhow::Context;
use muster_backend::{PodSpec, team_cache};
use muster_container::{UserIds, cdi};

pub use muster_images::Registries;
use muster_images::Store;
use muster_model::mutant;
use nix::errno::Errno;

pub use self::devices::check_gpus;
pub use self::plan::InImages;
pub use self::pulls::{PULLING, Pulled, Pulls, logins_of};

use crate::users::UidRange;

const NO_IDMAPPED_LAYERS: &str = "all of images.shared is read-only: uidRange needs idmapped layers to keep teams apart there; \
                                  give the agent Linux 5.19 or newer, user namespaces, and a state folder on ext4, XFS or Btrfs";

/// The `images` of a member's entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImageSettings {
    /// Whether a command for which the user named no image runs on the machine.
    pub allows_host_commands: bool,
    /// The limit for unpacked layers. `None` is half of the disk.
    pub cache_bytes: Option<u64>,
    pub registries: Registries,
    /// A Docker configuration whose logins serve all pods.
    pub logins: Option<PathBuf>,
    /// Files and folders of the machine that every container sees at the same path.
    pub shared: Vec<SharedPath>,
    /// The limit on each container's processes and threads.
    pub processes_max: u64,
    pub allows_rdma: bool,
    pub cdi_folders: Vec<PathBuf>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SharedPath {
    pub path: PathBuf,
    pub is_writable: bool,
}

impl Default for ImageSettings {
    fn default() -> ImageSettings {
        ImageSettings {
            allows_host_commands: false,
            cache_bytes: None,
            registries: Registries::default(),
            logins: None,
            shared: Vec::new(),
            processes_max: muster_container::usual_processes_max(),
            allows_rdma: false,
            cdi_folders: cdi::FOLDERS.map(PathBuf::from).into(),
        }
    }
}

/// A member's means to run images.
pub struct Images {
    settings: ImageSettings,
    owner: Owner,
    pub(crate) pulls: Pulls,
}

/// The user whom the machine sees behind a container's root.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Owner {
    /// The agent's own, who is not root.
    Agent,
    /// That of the pod's namespace, from `uidRange`.
    Team,
    Root,
    /// Root despite a `uidRange`, because the machine has no idmapped layers.
    RootForTeams,
}

impl Owner {
    /// Tries what the machine permits for the layers in `folder`.
    fn find(user_ids: UserIds, range: Option<UidRange>, folder: &Path) -> anyhow::Result<Owner> {
        if user_ids == UserIds::One {
            return Ok(Owner::Agent);
        }
        let Some(range) = range else { return Ok(Owner::Root) };
        let Err(error) = muster_container::probe_team(folder, range.first) else { return Ok(Owner::Team) };
        if !is_unsupported(&error) {
            return Err(error.context(format!("try idmapped layers for uidRange in {}", folder.display())));
        }
        tracing::warn!(reason = format!("{error:#}"), "containers run as root, and {NO_IDMAPPED_LAYERS}");
        Ok(Owner::RootForTeams)
    }

    fn user_ids(self) -> UserIds {
        match self {
            Owner::Agent | Owner::Team => UserIds::One,
            Owner::Root | Owner::RootForTeams => UserIds::All,
        }
    }

    /// Whether containers may write in shared folders. An entry with `uidRange` asks that teams stay apart.
    fn may_write_shared(self) -> bool {
        if mutant!(root_writes_shared_folders_of_teams) {
            return true;
        }
        self != Owner::RootForTeams
    }
}

/// Whether a failed trial shows that the machine lacks a feature. A passing fault, such as a full disk, must not make
/// teams root.
fn is_unsupported(error: &anyhow::Error) -> bool {
    let of_file = error.downcast_ref::<std::io::Error>().and_then(std::io::Error::raw_os_error);
    let number = of_file.map(Errno::from_raw).or_else(|| error.downcast_ref().copied());
    number.is_none_or(|number| {
        [Errno::EINVAL, Errno::ENOSYS, Errno::EOPNOTSUPP, Errno::EPERM].contains(&number)
    })
}

/// Describes how containers would run below `folder`, or names the setting that prevents it.
pub fn check_machine(folder: &Path) -> anyhow::Result<&'static str> {
    Ok(match muster_container::probe(folder)? {
        UserIds::All => "containers run as under a kubelet, with real user ids",
        UserIds::One => "containers run without root, each with one user id",
    })
}

impl Images {
    /// Returns the subfolder of a team's cache for the user of a pod's program. Root has none, and neither has anybody
    /// where all files belong to the agent's user.
    pub fn cache_of_user(&self, pod: &PodSpec, pulled: &Pulled) -> Option<String> {
        let program = pod.view().program();
        let named = pod.view().program_user();
        let image = pulled.by_container.get(program.name()?)?;
        let of_image =
            image.config.user.as_deref().and_then(|user| user.split(':').next()).unwrap_or_default();
        let user = named.map_or_else(|| of_image.to_owned(), |uid| uid.to_string());
        let is_root = ["", "0", "root"].contains(&user.as_str());
        // One name has different numbers in different images, so only a number can share a folder.
        (self.owner != Owner::Agent && !is_root).then(|| team_cache::folder_of(user.parse().ok(), program))
    }

    /// Fails if the machine cannot run containers. Their commands must not run on the machine instead.
    pub fn open(settings: ImageSettings, state: &Path, range: Option<UidRange>) -> anyhow::Result<Images> {
        let user_ids = muster_container::probe(state)?;
        let state = state.canonicalize()?;
        for SharedPath { path, .. } in &settings.shared {
            let real =
                path.canonicalize().with_context(|| format!("pods cannot be given {}", path.display()))?;
            let overlaps = state.starts_with(&real) || real.starts_with(&state);
            anyhow::ensure!(
                !overlaps,
                "{} would show the agent's state to pods; share another folder",
                path.display()
            );
        }
        let disk = nix::sys::statvfs::statvfs(&state)?;
        let bytes_max =
            settings.cache_bytes.unwrap_or(disk.blocks().saturating_mul(disk.fragment_size()) / 2);
        let folder = state.join("images");
        DirBuilder::new().recursive(true).mode(0o700).create(&folder)?;
        let owner = Owner::find(user_ids, range, &folder)?;
        let registries = settings.registries.clone();
        let store = match owner {
            Owner::Team => Store::open_for_teams(&folder, bytes_max, registries)?,
            _ => Store::open(&folder, bytes_max, registries, user_ids)?,
        };
        Ok(Images { pulls: Pulls::new(store, settings.logins.clone()), settings, owner })
    }

    /// Whether containers have the machine's own user ids, root's among them.
    pub(crate) fn have_real_ids(&self) -> bool {
        self.owner.user_ids() == UserIds::All
    }

    /// Whether a pod runs in its images, and not on the machine.
    pub(crate) fn apply_to(&self, pod: &PodSpec) -> bool {
        let is_unnamed = !pod.view().names_its_image();
        let lacks_command = pod.view().program().0["command"].is_null();
        // The hub sends these only to members with images.
        let needs_root =
            lacks_command || pod.checkpoint().is_some_and(|checkpoint| checkpoint.path.is_absolute());
        !(self.settings.allows_host_commands && is_unnamed) || needs_root
    }
}
