//! Chooses the replica for a request, and notices when it fails during one.
//!
//! A replica that is frozen, or cut off from its peers, still accepts connections. A request's own timeout cannot tell
//! it from a slow answer, so the client asks `/readyz`. It leaves an address only for one that is better. Replicas that
//! are out of reach behind a load balancer or a tunnel therefore cost nothing.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use http::Method;
use parking_lot::Mutex;
use reqwest::{Request, Url};
use tokio::time::{Instant, sleep, timeout};

use super::address_list::{AddressList, usable};
use super::kubeconfig::{Target, invalid};
use super::login::{Connections, Login};
use crate::exit::Failure;

/// The time for which all requests share the result of a probe.
pub const PROBE_LIFE: Duration = Duration::from_millis(200);
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
/// The time after which the other addresses are probed beside the current one.
const HEAD_START: Duration = Duration::from_millis(250);
/// The time for which a request waits for a ready replica.
const ELECTION: Duration = Duration::from_secs(3);
/// The pause between the probes during a request.
const WATCH_INTERVAL: Duration = Duration::from_millis(500);

/// The addresses of one hub, which all clones of a client share.
pub struct Replicas {
    server: String,
    list: Option<AddressList>,
    /// Probes carry no credential, so they never start a plugin.
    anonymous: Login,
    known: Mutex<Known>,
}

#[derive(Clone)]
struct Known {
    all: Vec<Arc<Replica>>,
    current: Arc<Replica>,
}

/// One address: a replica, or a load balancer in front of several.
pub struct Replica {
    pub address: String,
    origin: Url,
    last_probe: tokio::sync::Mutex<Option<(Instant, Health)>>,
}

/// The replica for one try.
pub struct Choice {
    pub replica: Arc<Replica>,
    /// True if all addresses were probed and none was ready.
    pub is_last_resort: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Health {
    Ready,
    NotReady,
    Silent,
}

impl Replicas {
    pub fn new(target: &Target) -> Result<Replicas, Failure> {
        let no_url = || invalid(&format!("server {:?} is not a URL", target.server));
        let current = Replica::at(&target.server).ok_or_else(no_url)?;
        let mut known = Known { all: vec![Arc::clone(&current)], current };
        known.replace(&target.addresses());
        let anonymous = Login::of(&Target { identity: None, token: None, ..target.clone() })?;
        Ok(Replicas {
            server: target.server.clone(),
            list: target.list.clone(),
            anonymous,
            known: Mutex::new(known),
        })
    }

    /// Whether each request gets one try, at the target's server.
    pub fn is_pinned(&self) -> bool {
        self.list.is_none()
    }

    pub fn current(&self) -> Arc<Replica> {
        Arc::clone(&self.known.lock().current)
    }

    pub fn addresses(&self) -> Vec<String> {
        self.all().iter().map(|replica| replica.address.clone()).collect()
    }

    /// Takes over the addresses of an earlier client, which may have had no place to save them.
    pub fn inherit(&self, earlier: &Replicas) {
        if self.server == earlier.server && !self.is_pinned() {
            let addresses = [earlier.addresses(), self.addresses()].concat();
            let mut known = earlier.known.lock().clone();
            known.replace(&usable(&self.server, addresses.iter().map(String::as_str)));
            *self.known.lock() = known;
        }
    }

    /// Adopts and saves the list from an answer of the hub.
    pub fn learn(&self, listed: &str) {
        let Some(list) = &self.list else { return };
        let addresses = usable(&self.server, listed.split(','));
        if addresses == self.addresses() {
            return;
        }
        self.known.lock().replace(&addresses);
        if let Err(error) = list.save(&addresses) {
            tracing::info!(%error, "the hub's new addresses are kept only in memory");
        }
    }

    /// Returns a ready replica, by preference the current one. Without a majority it returns one that answers at all,
    /// because some requests serve to repair such a hub.
    pub async fn choose(&self) -> Choice {
        let current = self.current();
        let all = self.all();
        if all.len() == 1 {
            return Choice { replica: current, is_last_resort: false };
        }
        let deadline = Instant::now() + ELECTION;
        let mut searches = FuturesUnordered::new();
        for replica in &all {
            searches.push(self.await_ready(replica, &current, deadline));
        }
        let mut chosen = None;
        while let Some((replica, health)) = searches.next().await {
            match health {
                Health::Ready => return Choice { replica: self.adopt(replica), is_last_resort: false },
                Health::NotReady if chosen.is_none() || Arc::ptr_eq(replica, &current) => {
                    chosen = Some(replica)
                }
                Health::NotReady | Health::Silent => {}
            }
        }
        // On a very slow line all probes time out, and the request may still succeed.
        Choice { replica: self.adopt(chosen.unwrap_or(&current)), is_last_resort: true }
    }

    /// Whether any address leads to a ready replica.
    async fn has_ready(&self) -> bool {
        let all = self.all();
        let mut probes = FuturesUnordered::new();
        for replica in &all {
            probes.push(self.health(replica));
        }
        while let Some(health) = probes.next().await {
            if health == Health::Ready {
                return true;
            }
        }
        false
    }

    /// Completes when this replica has failed and another is ready. Two probes in a row must say so, because replicas
    /// learn of a new leader at different moments.
    pub async fn failure_of(self: Arc<Self>, replica: Arc<Replica>) {
        let mut misses = 0;
        while misses < 2 {
            sleep(WATCH_INTERVAL).await;
            let has_others = self.all().len() > 1;
            let is_miss =
                has_others && self.health(&replica).await != Health::Ready && self.has_ready().await;
            misses = if is_miss { misses + 1 } else { 0 };
        }
    }

    fn all(&self) -> Vec<Arc<Replica>> {
        self.known.lock().all.clone()
    }

    fn adopt(&self, replica: &Arc<Replica>) -> Arc<Replica> {
        self.known.lock().current = Arc::clone(replica);
        Arc::clone(replica)
    }

    /// Probes a replica until it is ready or silent. The current one gets a head start, so the others are rarely dialled.
    async fn await_ready<'a>(
        &self,
        replica: &'a Arc<Replica>,
        current: &Arc<Replica>,
        deadline: Instant,
    ) -> (&'a Arc<Replica>, Health) {
        if !Arc::ptr_eq(replica, current)
            && timeout(HEAD_START, self.health(current)).await == Ok(Health::Ready)
        {
            sleep(HEAD_START).await;
        }
        loop {
            let health = self.health(replica).await;
            if health != Health::NotReady || Instant::now() >= deadline {
                return (replica, health);
            }
            sleep(PROBE_LIFE).await;
        }
    }

    async fn health(&self, replica: &Replica) -> Health {
        let mut last_probe = replica.last_probe.lock().await;
        if let Some((ended, health)) = *last_probe
            && ended.elapsed() < PROBE_LIFE
        {
            return health;
        }
        let health = self.probe(replica).await.unwrap_or(Health::Silent);
        *last_probe = Some((Instant::now(), health));
        health
    }

    async fn probe(&self, replica: &Replica) -> reqwest::Result<Health> {
        let mut request = Request::new(Method::GET, replica.url("/readyz", None));
        *request.timeout_mut() = Some(PROBE_TIMEOUT);
        let response = self.anonymous.send(request, Connections::Kept).await?;
        // A proxy that refuses anonymous requests says nothing against the hub behind it.
        let health = if response.status().is_server_error() { Health::NotReady } else { Health::Ready };
        // Only a connection whose answer was read is used again.
        response.bytes().await?;
        Ok(health)
    }
}

impl Known {
    /// Replaces the addresses, of which the first is the server.
    fn replace(&mut self, addresses: &[String]) {
        let kept = |address: &String| self.all.iter().find(|replica| replica.address == *address).cloned();
        self.all =
            addresses.iter().filter_map(|address| kept(address).or_else(|| Replica::at(address))).collect();
        if !addresses.contains(&self.current.address) {
            self.current = Arc::clone(&self.all[0]);
        }
    }
}

impl Replica {
    pub fn url(&self, path: &str, query: Option<&str>) -> Url {
        let mut url = self.origin.clone();
        url.set_path(path);
        url.set_query(query);
        url
    }

    fn at(address: &str) -> Option<Arc<Replica>> {
        let uri: http::Uri = address.parse().ok()?;
        let origin = Url::parse(&format!("https://{}", uri.authority()?)).ok()?;
        Some(Arc::new(Replica {
            address: address.to_owned(),
            origin,
            last_probe: tokio::sync::Mutex::default(),
        }))
    }
}
