//! Sources of watch events: a kind's ring buffer, the Pod mirrors of one term, or polls of the members' Nodes.

use std::sync::Arc;

use muster_kubeapi::kinds::{StoredKind, listed_workload};
use muster_kubeapi::status::Status;
use muster_model::{Kind, Object, Revision, kinds};
use tokio::sync::watch;

use super::change::{Moved, NextChanges};
use super::node_feed::Feed;
use crate::api::http::leadership::Leadership;
use crate::api::http::state::Api;
use crate::api::items::item::{Item, Templates};
use crate::api::objects::lookup;
use crate::hub::{Hub, Watcher};
use crate::members::Mirrors;
use crate::secrets::Vault;

/// Maximum changes read at once.
const BATCH: usize = 256;

/// The source of one watch's changes.
pub struct Source {
    hub: Hub,
    vault: Vault,
    leadership: watch::Receiver<Leadership>,
    of: Of,
}

/// The kind of source.
enum Of {
    /// Stored objects: the kind, its name in the model, and a change notifier.
    Stored { kind: &'static StoredKind, model_kind: Kind, moved: watch::Receiver<()>, _watcher: Watcher },
    /// Pod mirrors, their term, and a change notifier.
    Pods(Arc<Mirrors>, u64, watch::Receiver<u64>),
    /// Nodes of members.
    Nodes(Box<Feed>),
}

impl Source {
    /// The changes of a kind.
    pub fn stored(api: &Api, kind: &'static StoredKind) -> Source {
        let model_kind = kind.model_kind();
        let moved = api.hub.moved(&model_kind);
        Source {
            hub: api.hub.clone(),
            vault: api.vault.clone(),
            leadership: api.leadership.clone(),
            of: Of::Stored { kind, _watcher: api.hub.watcher(&model_kind), model_kind, moved },
        }
    }

    /// The changes of Pods; `None` if this replica does not lead.
    pub fn pods(api: &Api) -> Option<Source> {
        let term = api.hub.leads()?;
        let of = Of::Pods(Arc::clone(&api.mirrors), term, api.mirrors.version());
        Some(Source {
            hub: api.hub.clone(),
            vault: api.vault.clone(),
            leadership: api.leadership.clone(),
            of,
        })
    }

    /// The changes of Nodes.
    pub fn nodes(api: &Api, feed: Feed) -> Source {
        let of = Of::Nodes(Box::new(feed));
        Source { hub: api.hub.clone(), vault: api.vault.clone(), leadership: api.leadership.clone(), of }
    }

    /// Changes after a revision.
    pub fn look(&mut self, after: u64, templates: &mut Templates) -> NextChanges {
        match &mut self.of {
            Of::Stored { kind, model_kind, moved, .. } => {
                moved.borrow_and_update();
                look_at_ring(&self.hub, &self.vault, kind, model_kind, after)
            }
            Of::Pods(mirrors, term, version) => {
                version.borrow_and_update();
                if self.hub.leads() != Some(*term) {
                    return NextChanges::Gone;
                }
                look_at_mirrors(mirrors, after, templates)
            }
            Of::Nodes(feed) => feed.next(),
        }
    }

    /// Waits until there may be new changes. Returns false when the replica is shutting down.
    pub async fn moved(&mut self) -> bool {
        match &mut self.of {
            Of::Stored { moved, .. } => tokio::select! {
                changed = moved.changed() => changed.is_ok(),
                _ = self.leadership.wait_for(|leadership| !leadership.running) => false,
            },
            Of::Pods(_, term, version) => tokio::select! {
                changed = version.changed() => changed.is_ok(),
                leadership = self.leadership.wait_for(|leadership| !leadership.running || leadership.leads != Some(*term)) => {
                    leadership.is_ok_and(|leadership| leadership.running)
                }
            },
            Of::Nodes(feed) => feed.moved().await,
        }
    }
}

fn look_at_ring(
    hub: &Hub,
    vault: &Vault,
    kind: &'static StoredKind,
    model_kind: &Kind,
    after: u64,
) -> NextChanges {
    // Read the revision first: all changes up to it are then already in the ring.
    let seen = hub.view().borrow().state.revision().0;
    let item = |object: &Option<Arc<Object>>| {
        let opened = object.as_ref().map(|object| lookup::open(vault, object)).transpose()?;
        let shown = if model_kind.as_str() == kinds::WORKLOAD {
            opened.as_ref().and_then(listed_workload)
        } else {
            opened
        };
        Ok::<_, Status>(shown.map(|object| Item::stored(kind, object)))
    };
    match hub.changes(model_kind, Revision(after), BATCH) {
        Err(_) => NextChanges::Gone,
        Ok(changes) if changes.is_empty() => NextChanges::NothingUpTo(seen.max(after)),
        Ok(changes) => {
            let moved = changes.iter().map(|change| {
                Ok(Moved { old: item(&change.old)?, new: item(&change.new)?, revision: change.revision.0 })
            });
            moved.collect::<Result<_, Status>>().map_or_else(NextChanges::Failed, NextChanges::Changes)
        }
    }
}

fn look_at_mirrors(mirrors: &Mirrors, after: u64, templates: &mut Templates) -> NextChanges {
    match mirrors.changes(after, BATCH) {
        Err(_) => NextChanges::Gone,
        Ok(changes) if changes.is_empty() => NextChanges::NothingUpTo(after),
        Ok(changes) => {
            let moved = changes.into_iter().map(|change| Moved {
                old: change.old.map(|pod| templates.item(pod)),
                new: change.new.map(|pod| templates.item(pod)),
                revision: change.version,
            });
            NextChanges::Changes(moved.collect())
        }
    }
}
