//! Enforces the concurrency limits of the API.

use std::sync::Arc;

use muster_kubeapi::status::Status;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::config::Limits;

/// Unauthenticated requests that may wait for the leader or the OIDC provider.
const LOGINS_MAX: usize = 256;

/// A concurrency slot, held until the last clone is dropped.
pub type Ticket = Arc<OwnedSemaphorePermit>;

/// Limits the requests, streams and commands in flight.
pub struct Gate {
    requests: Arc<Semaphore>,
    streams: Arc<Semaphore>,
    execs: Arc<Semaphore>,
    logins: Arc<Semaphore>,
}

impl Gate {
    /// A gate with nothing in flight.
    pub fn new(limits: &Limits) -> Gate {
        let places = |count: usize| Arc::new(Semaphore::new(count));
        Gate {
            requests: places(limits.requests_max),
            streams: places(limits.streams_max),
            execs: places(limits.execs_max),
            logins: places(LOGINS_MAX),
        }
    }

    /// Acquires a slot for a request.
    ///
    /// # Errors
    /// 429 if no slot is free.
    pub fn request(&self) -> Result<Ticket, Status> {
        enter(&self.requests)
    }

    /// Acquires a slot for a watch or a followed log.
    ///
    /// # Errors
    /// 429 if no slot is free.
    pub fn stream(&self) -> Result<Ticket, Status> {
        enter(&self.streams)
    }

    /// Acquires a slot for a request whose credential is not known yet.
    ///
    /// # Errors
    /// 429 if no slot is free.
    pub fn login(&self) -> Result<Ticket, Status> {
        enter(&self.logins)
    }

    /// Acquires a slot for an exec or attach.
    ///
    /// # Errors
    /// 429 if no slot is free.
    pub fn exec(&self) -> Result<Ticket, Status> {
        enter(&self.execs)
    }
}

fn enter(places: &Arc<Semaphore>) -> Result<Ticket, Status> {
    let busy = |_| Status::too_many_requests("too many requests are in flight; try again in a second", 1);
    Arc::clone(places).try_acquire_owned().map(Arc::new).map_err(busy)
}
