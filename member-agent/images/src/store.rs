//! A member's images: the cache, and the pulls that are under way.

use std::io;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

use muster_container::{Root, UserIds};
use oci_client::Reference;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use crate::cache::{Cache, FOR_TEAMS};
use crate::error::Error;
use crate::pull::{Progress, Puller, pull};
use crate::{Image, Lease, Logins, Registries};

/// The images of one member. Clones share them.
#[derive(Clone)]
pub struct Store {
    puller: Arc<Puller>,
    pulls: Arc<Mutex<Vec<Weak<Running>>>>,
}

/// An image, and the logins of the pod that wants it.
#[derive(Clone, PartialEq, Eq)]
pub struct Request {
    pub(crate) reference: Reference,
    pub(crate) logins: Logins,
}

/// A pull, which equal requests share. It is given up when the last of them drops it.
#[derive(Clone)]
pub struct Pull(Arc<Running>);

struct Running {
    request: Request,
    progress: Arc<Progress>,
    result: watch::Receiver<Option<Result<Lease, Arc<Error>>>>,
    _task: AbortOnDropHandle<()>,
}

impl Request {
    /// Fails if the name is no reference to an image.
    pub fn new(name: &str, logins: Logins) -> Result<Request, Error> {
        let reference = name.parse::<Reference>()?;
        Ok(Request { reference, logins })
    }

    /// Whether Kubernetes would pull it for every pod that has no `imagePullPolicy`.
    pub fn is_latest(&self) -> bool {
        self.reference.digest().is_none() && self.reference.tag().is_none_or(|tag| tag == "latest")
    }
}

impl Store {
    /// Opens the cache in `folder`. This blocks.
    pub fn open(
        folder: &Path,
        bytes_max: u64,
        registries: Registries,
        user_ids: UserIds,
    ) -> io::Result<Store> {
        Ok(Store::with(Cache::open(folder, bytes_max, "")?, registries, user_ids))
    }

    /// Opens the cache for a root agent whose containers have the ids of their teams. This blocks.
    ///
    /// A mount can give a team the files of only one owner. Layers that were unpacked with their own owners are therefore
    /// pulled again. They cannot be converted, because running pods may use them.
    pub fn open_for_teams(folder: &Path, bytes_max: u64, registries: Registries) -> io::Result<Store> {
        Ok(Store::with(Cache::open(folder, bytes_max, FOR_TEAMS)?, registries, UserIds::One))
    }

    fn with(cache: Cache, registries: Registries, user_ids: UserIds) -> Store {
        let puller = Puller { cache: Arc::new(cache), registries, user_ids, layer_locks: Mutex::default() };
        Store { puller: Arc::new(puller), pulls: Arc::default() }
    }

    /// Returns a cached image, unless it is private and none of the request's logins has pulled it.
    pub fn cached(&self, request: &Request) -> Option<Lease> {
        self.puller.cache.lease(&request.reference.whole(), &request.logins)
    }

    /// Keeps the layers of a container that an earlier agent has started.
    pub fn adopt(&self, root: &Root) -> Lease {
        Lease::new(
            Image { root: root.clone(), ..Image::default() },
            self.puller.cache.pin(root.layers.clone()),
        )
    }

    /// Returns the whole names of the cached images.
    pub fn names(&self) -> Vec<String> {
        self.puller.cache.names()
    }

    /// Asks the registry, and fetches the layers that are missing.
    pub fn pull(&self, request: &Request) -> Pull {
        let mut pulls = self.pulls.lock();
        pulls.retain(|pull| pull.strong_count() > 0);
        let is_equal = |pull: &Arc<Running>| pull.request == *request && pull.result.borrow().is_none();
        if let Some(running) = pulls.iter().filter_map(Weak::upgrade).find(is_equal) {
            return Pull(running);
        }
        let progress = Arc::<Progress>::default();
        let (report, result) = watch::channel(None);
        let task = tokio::spawn({
            let puller = Arc::clone(&self.puller);
            let progress = Arc::clone(&progress);
            let Request { reference, logins } = request.clone();
            async move {
                let pulled = Box::pin(pull(&puller, &reference, &logins, &progress)).await;
                report.send_replace(Some(pulled.map_err(Arc::new)));
            }
        });
        let running = Arc::new(Running {
            request: request.clone(),
            progress,
            result,
            _task: AbortOnDropHandle::new(task),
        });
        pulls.push(Arc::downgrade(&running));
        Pull(running)
    }
}

impl Pull {
    /// Waits for the image, or for the reason why it cannot be had.
    pub async fn finished(&self) -> Result<Lease, Arc<Error>> {
        let mut result = self.0.result.clone();
        let finished = result.wait_for(Option::is_some).await.ok().and_then(|result| result.clone());
        finished.unwrap_or_else(|| Err(Arc::new(Error::Crashed)))
    }

    /// Returns the bytes that have arrived, and those that are needed in all.
    pub fn progress(&self) -> (u64, u64) {
        let Progress { done, total } = &*self.0.progress;
        (done.load(Ordering::Relaxed), total.load(Ordering::Relaxed))
    }
}
