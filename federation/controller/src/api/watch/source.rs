//! Sources of watch events: a kind's ring buffer, the Pod mirrors of one term, or polls of the members' Nodes.

use std::sync::Arc;

use muster_kubeapi::kinds::StoredKind;
use muster_kubeapi::status::Status;
use muster_model::{Kind, Object, Revision};
use tokio::sync::watch;

use super::node_feed::Feed;
use crate::api::http::leadership::Standing;
use crate::api::items::item::Item;
use crate::api::items::templates::Templates;
use crate::api::objects::lookup;
use crate::api::router::Api;
use crate::hub::Hub;
use crate::members::Mirrors;
use crate::secrets::Vault;

/// Maximum changes read at once.
const BATCH: usize = 256;

/// One change of one object.
pub struct Moved {
    /// The object before the change.
    pub old: Option<Item>,
    /// The object after the change.
    pub new: Option<Item>,
    pub revision: u64,
}

/// The result of reading a source.
pub enum Found {
    /// Changes, oldest first; perhaps more follow.
    Changes(Vec<Moved>),
    /// Nothing up to this revision.
    NothingUpTo(u64),
    /// A change cannot be shown.
    Failed(Status),
    /// The revision is too old or belongs to another term.
    Gone,
}

/// The source of one watch's changes.
pub struct Source {
    hub: Hub,
    vault: Vault,
    standing: watch::Receiver<Standing>,
    of: Of,
}

/// The kind of source.
enum Of {
    /// Stored objects: the kind, its name in the model, and a change notifier.
    Stored(&'static StoredKind, Kind, watch::Receiver<Revision>),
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
            standing: api.standing.clone(),
            of: Of::Stored(kind, model_kind, moved),
        }
    }

    /// The changes of Pods; `None` if this replica does not lead.
    pub fn pods(api: &Api) -> Option<Source> {
        let term = api.hub.leads()?;
        let of = Of::Pods(Arc::clone(&api.mirrors), term, api.mirrors.version());
        Some(Source { hub: api.hub.clone(), vault: api.vault.clone(), standing: api.standing.clone(), of })
    }

    /// The changes of Nodes.
    pub fn nodes(api: &Api, feed: Feed) -> Source {
        let of = Of::Nodes(Box::new(feed));
        Source { hub: api.hub.clone(), vault: api.vault.clone(), standing: api.standing.clone(), of }
    }

    /// Changes after a revision.
    pub fn look(&mut self, after: u64, templates: &mut Templates) -> Found {
        match &mut self.of {
            Of::Stored(kind, model_kind, moved) => {
                moved.borrow_and_update();
                look_at_ring((&self.hub, &self.vault), (*kind, &*model_kind), after)
            }
            Of::Pods(mirrors, term, version) => {
                version.borrow_and_update();
                if self.hub.leads() != Some(*term) {
                    return Found::Gone;
                }
                look_at_mirrors(mirrors, after, templates)
            }
            Of::Nodes(feed) => feed.next(),
        }
    }

    /// Waits until there may be new changes. Returns false when the replica is shutting down.
    pub async fn moved(&mut self) -> bool {
        match &mut self.of {
            Of::Stored(_, kind, moved) => tokio::select! {
                changed = moved.changed() => {
                    if changed.is_err() {
                        *moved = self.hub.moved(kind);
                    }
                    true
                }
                _ = self.standing.wait_for(|standing| !standing.running) => false,
            },
            Of::Pods(_, term, version) => tokio::select! {
                changed = version.changed() => changed.is_ok(),
                standing = self.standing.wait_for(|standing| !standing.running || standing.leads != Some(*term)) => {
                    standing.is_ok_and(|standing| standing.running)
                }
            },
            Of::Nodes(feed) => feed.moved().await,
        }
    }
}

fn look_at_ring(
    (hub, vault): (&Hub, &Vault),
    (kind, model_kind): (&'static StoredKind, &Kind),
    after: u64,
) -> Found {
    // Read the revision first: all changes up to it are then already in the ring.
    let seen = hub.view().borrow().state.revision().0;
    let item = |object: &Option<Arc<Object>>| {
        let opened = object.as_ref().map(|object| lookup::open(vault, object)).transpose()?;
        Ok::<_, Status>(opened.map(|object| Item::stored(kind, object)))
    };
    match hub.changes(model_kind, Revision(after), BATCH) {
        Err(_) => Found::Gone,
        Ok(changes) if changes.is_empty() => Found::NothingUpTo(seen.max(after)),
        Ok(changes) => {
            let moved = changes.iter().map(|change| {
                Ok(Moved { old: item(&change.old)?, new: item(&change.new)?, revision: change.revision.0 })
            });
            moved.collect::<Result<_, Status>>().map_or_else(Found::Failed, Found::Changes)
        }
    }
}

fn look_at_mirrors(mirrors: &Mirrors, after: u64, templates: &mut Templates) -> Found {
    match mirrors.changes(after, BATCH) {
        Err(_) => Found::Gone,
        Ok(changes) if changes.is_empty() => Found::NothingUpTo(after),
        Ok(changes) => {
            let moved = changes.into_iter().map(|change| Moved {
                old: change.old.map(|pod| templates.item(pod)),
                new: change.new.map(|pod| templates.item(pod)),
                revision: change.version,
            });
            Found::Changes(moved.collect())
        }
    }
}
