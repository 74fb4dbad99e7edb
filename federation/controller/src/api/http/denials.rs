//! Counts denied requests by principal, verb and resource, and commits one audit record for each once a second.
//! Unauthenticated requests are only counted, since they have no principal.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use muster_kubeapi::path::Route;
use muster_kubeapi::resource::Verb;
use muster_model::{AuditVerb, Command, Denial, Kind, Principal};
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use crate::hub::Hub;

/// Period in which equal denials are merged into one record.
const WINDOW: Duration = Duration::from_secs(1);
/// Maximum distinct denials per window; the rest are counted together.
const DISTINCT_MAX: usize = 1_024;
/// Maximum records per log entry.
const ENTRY_MAX: usize = 256;
/// Characters of a path or a name that are kept.
const TEXT_MAX: usize = 128;

type What = (Principal, AuditVerb, Kind);

/// Denials that are not committed yet, and counters.
#[derive(Default)]
pub struct Denials {
    open: Mutex<BTreeMap<What, u32>>,
    denied: AtomicU64,
    without_identity: AtomicU64,
}

impl Denials {
    /// Counts an unauthenticated request.
    pub fn nobody(&self) {
        self.without_identity.fetch_add(1, Ordering::Relaxed);
    }

    /// Returns the number of unauthenticated requests since startup.
    pub fn without_identity(&self) -> u64 {
        self.without_identity.load(Ordering::Relaxed)
    }

    /// Denied requests since the start.
    pub fn denied(&self) -> u64 {
        self.denied.load(Ordering::Relaxed)
    }

    /// Counts a denied request. `route` is `None` for a non-resource path.
    pub fn deny(&self, user: &str, route: Option<&Route>, path: &str) {
        self.denied.fetch_add(1, Ordering::Relaxed);
        let (verb, resource) = match route {
            Some(Route::Resource(request)) => (verb_of(request.verb), request.resource.qualified()),
            _ => (AuditVerb::Use, clipped(path)),
        };
        self.add((Principal::new(clipped(user)), verb, Kind::new(resource)), 1);
    }

    fn add(&self, what: What, count: u32) {
        let mut open = self.open.lock();
        let others = || (Principal::new("others"), AuditVerb::Use, Kind::new("others"));
        let what = if open.len() < DISTINCT_MAX || open.contains_key(&what) { what } else { others() };
        let sum = open.entry(what).or_default();
        *sum = sum.saturating_add(count);
    }

    fn take(&self) -> BTreeMap<What, u32> {
        std::mem::take(&mut *self.open.lock())
    }

    /// Commits pending denials once a second until cancelled.
    pub async fn commit(self: Arc<Self>, hub: Hub, cancel: CancellationToken) {
        let mut ticks = tokio::time::interval(WINDOW);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                () = cancel.cancelled() => return,
                _ = ticks.tick() => {}
            }
            let open: Vec<(What, u32)> = self.take().into_iter().collect();
            for part in open.chunks(ENTRY_MAX) {
                let denial = |((principal, verb, resource), count): &(What, u32)| Denial {
                    principal: principal.clone(),
                    verb: *verb,
                    resource: resource.clone(),
                    namespace: "".into(),
                    name: "".into(),
                    count: *count,
                };
                let denials = part.iter().map(denial).collect();
                if let Err(error) = hub.propose(Command::Deny { denials }).await {
                    tracing::warn!(%error, "denied requests are not in the audit log yet");
                    // A proposal with an unknown outcome may have committed; counting twice is better than not at all.
                    part.iter().for_each(|(what, count)| self.add(what.clone(), *count));
                }
            }
        }
    }
}

fn verb_of(verb: Verb) -> AuditVerb {
    match verb {
        Verb::Get => AuditVerb::Get,
        Verb::List => AuditVerb::List,
        Verb::Watch => AuditVerb::Watch,
        Verb::Create => AuditVerb::Create,
        Verb::Update => AuditVerb::Update,
        Verb::Patch => AuditVerb::Patch,
        Verb::Delete => AuditVerb::Delete,
        Verb::DeleteCollection => AuditVerb::DeleteCollection,
    }
}

fn clipped(text: &str) -> String {
    text.chars().take(TEXT_MAX).collect()
}
