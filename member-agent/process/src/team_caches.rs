//! One folder for each namespace, in `STATE/team-caches`.
//!
//! A cache is measured when a pod starts or ends. A full one takes no new pods, and is emptied when its last pod has ended.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt, lchown};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Instant;

use muster_backend::{PodId, team_cache};
use muster_model::mutant;
use muster_shim::file_tree;
use parking_lot::Mutex;

/// A measurement holds for this multiple of its duration, so that an array's pods do not each walk a large cache.
const REST_FACTOR: u32 = 10;

/// The caches of a member. All calls block.
pub(crate) struct TeamCaches {
    root: PathBuf,
    bytes_max: u64,
    /// Each cache has its own lock, so that no team waits for another's.
    by_namespace: Mutex<BTreeMap<String, Arc<Mutex<Cache>>>>,
    /// The namespace of each pod that has a cache.
    pods: Mutex<BTreeMap<PodId, String>>,
    /// The pods that an earlier agent has started without their team's uid.
    with_other_ids: Mutex<Vec<PodId>>,
}

#[derive(Default)]
struct Cache {
    is_full: bool,
    measure_at: Option<Instant>,
}

/// Why a pod gets an empty cache of its own.
#[derive(Debug, thiserror::Error)]
pub(crate) enum NoCache {
    #[error(
        "the namespace's cache is full, so this pod has an empty one; it is emptied when its pods have ended, and \
         teamCache.size in the member's entry sets its size"
    )]
    Full,
    #[error(
        "earlier pods use the namespace's cache under other user ids, so this pod has an empty one; the namespace's uid \
         takes it over when they have ended"
    )]
    OtherUsers,
    #[error("the namespace's cache cannot be used, so this pod has an empty one: {0}")]
    Disk(#[from] io::Error),
}

impl TeamCaches {
    pub(crate) fn new(state: &Path, bytes_max: u64) -> io::Result<TeamCaches> {
        let root = state.canonicalize()?.join("team-caches");
        Ok(TeamCaches {
            root,
            bytes_max,
            by_namespace: Mutex::default(),
            pods: Mutex::default(),
            with_other_ids: Mutex::default(),
        })
    }

    /// Counts a running pod of an earlier agent, if its namespace's cache is among its folders.
    pub(crate) fn adopt(&self, pod: &PodId, namespace: &str, folders: &[PathBuf], team: Option<u32>) {
        if folders.iter().any(|folder| folder.starts_with(self.folder(namespace))) {
            self.pods.lock().insert(pod.clone(), namespace.to_owned());
            self.with_other_ids.lock().extend(team.is_none().then(|| pod.clone()));
        }
    }

    /// Gives a team's uid the files that its pods have left as root, or as the users of their images.
    ///
    /// Such pods would lose their files and add new ones, so they must end first. The folder stays open to all users
    /// until the last step. That marks it for the next agent, if this one dies on the way.
    pub(crate) fn migrate(&self, namespace: &str, uid: u32) -> Result<(), NoCache> {
        let cache = self.cache(namespace);
        let _no_pod_enters = cache.lock();
        let folder = self.folder(namespace);
        if !folder.exists() || !has_other_users(&folder, uid)? || mutant!(caches_keep_their_old_owners) {
            return Ok(());
        }
        let uses_it = |pod: &PodId| self.pods.lock().get(pod).is_some_and(|own| own == namespace);
        if self.with_other_ids.lock().iter().any(uses_it) {
            return Err(NoCache::OtherUsers);
        }
        tracing::info!(namespace, uid, "the namespace's uid takes its cache over");
        fs::set_permissions(&folder, Permissions::from_mode(0o777))?;
        muster_container::give_tree(&folder, uid, uid)?;
        Ok(fs::set_permissions(&folder, Permissions::from_mode(0o700))?)
    }

    /// Returns the folder for a new pod, unless it is full and in use.
    pub(crate) fn enter(&self, pod: &PodId, namespace: &str, user: Option<u32>) -> Result<PathBuf, NoCache> {
        let cache = self.cache(namespace);
        let mut cache = cache.lock();
        self.make_room(namespace, &mut cache)?;
        if cache.is_full {
            return Err(NoCache::Full);
        }
        let folder = self.folder(namespace);
        DirBuilder::new().recursive(true).mode(0o700).create(&folder)?;
        lchown(&folder, user, user)?;
        self.pods.lock().insert(pod.clone(), namespace.to_owned());
        Ok(folder)
    }

    /// Notes a pod's end, and measures its cache in the background.
    pub(crate) fn leave(self: &Arc<Self>, pod: &PodId) {
        let Some(namespace) = self.pods.lock().remove(pod) else { return };
        let caches = Arc::clone(self);
        tokio::task::spawn_blocking(move || {
            if let Err(error) = caches.make_room(&namespace, &mut caches.cache(&namespace).lock()) {
                tracing::warn!(namespace, %error, "cannot empty a full cache");
            }
        });
    }

    fn make_room(&self, namespace: &str, cache: &mut Cache) -> io::Result<()> {
        let folder = self.folder(namespace);
        let began = Instant::now();
        if cache.measure_at.is_none_or(|due| due <= began) {
            cache.is_full = file_tree::shared_bytes(&folder) > self.bytes_max;
            cache.measure_at = Some(began + began.elapsed() * REST_FACTOR);
        }
        if cache.is_full && !self.is_in_use(namespace) {
            tracing::info!(namespace, "the namespace's cache exceeds teamCache.size, and is emptied");
            team_cache::discard(&folder, &self.root.join(format!(".{namespace}")))?;
            *cache = Cache::default();
        }
        Ok(())
    }

    fn is_in_use(&self, namespace: &str) -> bool {
        if mutant!(caches_are_emptied_in_use) {
            return false;
        }
        self.pods.lock().values().any(|own| own == namespace)
    }

    fn cache(&self, namespace: &str) -> Arc<Mutex<Cache>> {
        Arc::clone(self.by_namespace.lock().entry(namespace.to_owned()).or_default())
    }

    fn folder(&self, namespace: &str) -> PathBuf {
        self.root.join(if mutant!(teams_share_a_cache) { "all" } else { namespace })
    }
}

/// Whether pods with other ids have had this cache. An agent opens it to all users for them, or adds a folder of root.
fn has_other_users(folder: &Path, uid: u32) -> io::Result<bool> {
    let top = fs::metadata(folder)?;
    let mut entries = fs::read_dir(folder)?.filter_map(|entry| entry.ok()?.metadata().ok());
    Ok(top.uid() != uid || top.mode() & 0o002 != 0 || entries.any(|seen| seen.uid() != uid))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_cache_stays_for_its_pods_and_hinders_no_other_team() {
        let state = tempfile::tempdir().unwrap();
        let pod = |index| PodId::new("abcdef12", "1", index, "a").unwrap();
        let restart = || TeamCaches::new(state.path(), 1 << 20).unwrap();
        let folder = restart().enter(&pod(0), "vision", None).unwrap();
        std::fs::write(folder.join("wheel"), vec![1; 2 << 20]).unwrap();

        let caches = restart();
        caches.adopt(&pod(0), "vision", std::slice::from_ref(&folder), None);
        assert!(matches!(caches.enter(&pod(1), "vision", None), Err(NoCache::Full)));
        assert_ne!(caches.enter(&pod(2), "speech", None).unwrap(), folder);
        assert!(folder.join("wheel").exists());

        let emptied = restart().enter(&pod(3), "vision", None).unwrap();
        assert_eq!(emptied.read_dir().unwrap().count(), 0);
    }

    #[cfg(debug_assertions)]
    #[test]
    fn mutants_of_the_caches_are_caught() {
        let test: fn() = a_full_cache_stays_for_its_pods_and_hinders_no_other_team;
        muster_model::mutants::assert_each_is_caught(&[
            ("caches_are_emptied_in_use", test),
            ("teams_share_a_cache", test),
        ]);
    }
}
