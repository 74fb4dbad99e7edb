//! The items of lists and watches: stored objects, or mirrors of Pods and Nodes.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use muster_core::Archived;
use muster_kubeapi::kinds::{self, Lease, Live, Rows, StoredKind, render};
use muster_kubeapi::options::Options;
use muster_kubeapi::select::{FieldSelector, LabelSelector};
use muster_model::{Epoch, Object, Revision, TimeMs, Uid};
use serde_json::Value;

use super::node_polls::{self, MirroredNode};
use super::pod;
use super::templates::Template;
use crate::hub::Hub;
use crate::members::MirroredPod;

/// One object of a list or watch. Cheap to clone.
#[derive(Clone, Debug)]
pub enum Item {
    /// A stored object, with its lease if it is a member and the lease is known.
    Stored(&'static StoredKind, Arc<Object>, Option<Lease>),
    /// A finished job or run on disk. It is read when it is rendered, so a long list does not hold all of them.
    Archived(&'static StoredKind, Archived),
    /// A Pod as its member reports it, with its job's template.
    Pod(Arc<MirroredPod>, Arc<Template>),
    /// A Node as its member reports it.
    Node(Arc<MirroredNode>),
}

impl Item {
    /// An object of the state.
    pub fn stored(kind: &'static StoredKind, object: Arc<Object>) -> Item {
        Item::Stored(kind, object, None)
    }

    /// Loads the item into memory, for callers that read it several times.
    pub fn loaded(&self) -> Cow<'_, Item> {
        match self {
            Item::Archived(kind, archived) => Cow::Owned(Item::stored(kind, archived.load())),
            Item::Stored(..) | Item::Pod(..) | Item::Node(_) => Cow::Borrowed(self),
        }
    }

    /// Returns the stored object; `None` for a Node, or for the pod of a job.
    pub fn stored_object(&self) -> Option<Arc<Object>> {
        match self {
            Item::Stored(_, object, _) => Some(Arc::clone(object)),
            Item::Archived(_, archived) => Some(archived.load()),
            Item::Pod(pod, _) => pod.stored.clone(),
            Item::Node(_) => None,
        }
    }

    pub fn name(&self) -> &str {
        match self {
            Item::Stored(_, object, _) => &object.key.name,
            Item::Archived(_, archived) => &archived.key().name,
            Item::Pod(pod, _) => pod.name(),
            Item::Node(node) => &node.name,
        }
    }

    /// Returns the namespace, which is empty at cluster scope.
    pub fn namespace(&self) -> &str {
        match self {
            Item::Stored(_, object, _) => &object.key.namespace,
            Item::Archived(_, archived) => &archived.key().namespace,
            Item::Pod(pod, _) => &pod.pod.job.namespace,
            Item::Node(_) => "",
        }
    }

    /// Returns the resource version.
    pub fn revision(&self) -> u64 {
        match self {
            Item::Stored(_, object, _) => object.meta.revision.0,
            Item::Archived(..) => self.loaded().revision(),
            Item::Pod(pod, _) => pod.version,
            Item::Node(node) => node.version,
        }
    }

    /// Appends it as JSON.
    pub fn render_into(&self, out: &mut String) {
        match self {
            Item::Stored(kind, object, lease) => {
                render::object_into(
                    out,
                    kind,
                    object,
                    &Live { lease: Some(&|_| *lease), now: Some(crate::clock::now()) },
                );
            }
            Item::Archived(..) => self.loaded().render_into(out),
            Item::Pod(pod, template) => pod::render_into(out, pod, template),
            Item::Node(node) => out.push_str(&node.json),
        }
    }

    /// Renders the item as JSON.
    pub fn render(&self) -> String {
        let mut out = String::with_capacity(4096);
        self.render_into(&mut out);
        out
    }

    /// Renders at least `metadata` as JSON, for Table rows.
    pub fn render_metadata(&self) -> String {
        match self {
            Item::Stored(kind, object, _) => {
                let mut out = String::with_capacity(512);
                out.push_str("{\"metadata\":");
                render::metadata_into(&mut out, kind, object);
                out.push('}');
                out
            }
            Item::Archived(..) | Item::Pod(..) | Item::Node(_) => self.render(),
        }
    }

    /// Returns the item's Table cells.
    pub fn cells(&self, rows: &mut Rows, now: TimeMs) -> Vec<Value> {
        match self {
            Item::Stored(kind, object, _) => (kind.cells)(object, rows),
            Item::Archived(..) => self.loaded().cells(rows, now),
            Item::Pod(pod, template) => pod::cells(pod, template, now),
            Item::Node(node) => node_polls::cells(node, now),
        }
    }

    /// Returns a copy at another resource version, for a watch's deletion event.
    pub fn at(&self, revision: u64) -> Item {
        match self {
            Item::Stored(kind, object, lease) => {
                let mut object = Object::clone(object);
                object.meta.revision = Revision(revision);
                Item::Stored(kind, Arc::new(object), *lease)
            }
            Item::Pod(pod, template) => {
                let pod = MirroredPod { version: revision, ..MirroredPod::clone(pod) };
                Item::Pod(Arc::new(pod), Arc::clone(template))
            }
            Item::Archived(..) => self.loaded().at(revision),
            Item::Node(node) => Item::Node(Arc::clone(node)),
        }
    }
}

/// Decides whether an item exists for a user.
pub type Sight = Arc<dyn Fn(&Item) -> bool + Send + Sync>;

/// Selects objects of one kind.
#[derive(Clone, Default)]
pub struct Filter {
    /// The namespace to match, or `None` for all.
    pub namespace: Option<String>,
    pub labels: LabelSelector,
    pub fields: FieldSelector,
    /// Set for a user who sees only a part of the objects.
    pub is_visible: Option<Sight>,
}

impl Filter {
    /// The filter of a list or watch.
    pub fn new(namespace: Option<&str>, options: &Options) -> Filter {
        Filter {
            namespace: namespace.map(str::to_owned),
            labels: options.label_selector.clone(),
            fields: options.field_selector.clone(),
            is_visible: None,
        }
    }

    /// Whether there is a selector.
    pub fn selects(&self) -> bool {
        !self.labels.is_empty() || !self.fields.is_empty()
    }

    pub fn matches(&self, item: &Item) -> bool {
        if self.namespace.as_deref().is_some_and(|namespace| namespace != item.namespace()) {
            return false;
        }
        if self.is_visible.as_ref().is_some_and(|is_visible| !is_visible(item)) {
            return false;
        }
        match item {
            Item::Stored(kind, object, _) => kinds::selects(kind, object, &self.labels, &self.fields),
            _ if !self.selects() => true,
            Item::Archived(..) => self.matches(&item.loaded()),
            Item::Pod(..) | Item::Node(_) => {
                let object: Value = serde_json::from_str(&item.render()).unwrap_or_default();
                self.fields.matches_object(&object) && self.labels.matches_object(&object)
            }
        }
    }
}

/// Maximum cached templates; the cache is cleared when full.
const KEPT_MAX: usize = 4_096;

/// Templates of the attempts of one answer, each read once.
pub struct Templates {
    hub: Hub,
    /// Keyed by attempt and by the template's JSON pointer in the job's document.
    read: BTreeMap<(Uid, Epoch, String), Arc<Template>>,
}

impl Templates {
    pub fn new(hub: &Hub) -> Templates {
        Templates { hub: hub.clone(), read: BTreeMap::new() }
    }

    /// A Pod with its template.
    pub fn item(&mut self, pod: Arc<MirroredPod>) -> Item {
        let state = self.hub.stale();
        let object = state.load(&pod.pod.job);
        let job = object.as_ref().and_then(|object| object.job());
        // A stored Pod is its own template.
        let place = job
            .filter(|_| pod.stored.is_none())
            .map(|job| job.spec.template_of(pod.pod.index).to_owned())
            .unwrap_or_default();
        let key = (pod.pod.job_uid, pod.pod.epoch, place);
        if self.read.len() >= KEPT_MAX {
            self.read.clear();
        }
        let template = self
            .read
            .entry(key)
            .or_insert_with_key(|(.., place)| Arc::new(Template::of(&state, &pod, place)));
        let template = Arc::clone(template);
        Item::Pod(pod, template)
    }
}
