//! The objects of a hub or of a folder, in the order of their creation.

use std::collections::BTreeMap;
use std::fmt;

use muster_model::label;
use serde_json::{Value, json};

use super::classes::{self, kind_of};
use super::fields;

/// The identity of an object in any version of its kind.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Id {
    rank: usize,
    pub kind: String,
    pub namespace: String,
    pub name: String,
}

#[derive(Clone, Debug, Default)]
pub struct Objects(BTreeMap<Id, Value>);

impl Id {
    pub fn new(kind: &str, namespace: &str, name: &str) -> Id {
        Id { rank: classes::rank(kind), kind: kind.into(), namespace: namespace.into(), name: name.into() }
    }

    pub fn of(object: &Value) -> Id {
        let text = |field: &str| object["metadata"][field].as_str().unwrap_or_default();
        Id::new(kind_of(object), text("namespace"), text("name"))
    }

    fn of_namespace(&self) -> Id {
        Id::new("Namespace", "", &self.namespace)
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let slash = if self.namespace.is_empty() { "" } else { "/" };
        write!(f, "{} {}{slash}{}", self.kind, self.namespace, self.name)
    }
}

impl FromIterator<Value> for Objects {
    fn from_iter<All: IntoIterator<Item = Value>>(objects: All) -> Objects {
        Objects(objects.into_iter().map(|object| (Id::of(&object), object)).collect())
    }
}

impl Objects {
    /// Returns the configuration among the objects of files, or the reason why no hub can equal them.
    pub fn wanted(files: Vec<Value>) -> Result<Objects, String> {
        let mut all = BTreeMap::new();
        for object in files {
            let id = Id::of(&object);
            check_metadata(&object["metadata"]).map_err(|reason| format!("{id}: {reason}"))?;
            // The files of two queues both have their flavor.
            if all.get(&id).is_some_and(|earlier| *earlier != object) {
                return Err(format!("{id} is in the files twice, with different fields; remove one"));
            }
            all.insert(id, object);
        }
        let is_configuration = |id: &Id| classes::CONFIGURATION.contains(&&*id.kind);
        if !all.keys().any(|id| is_configuration(id) && !classes::SHARED.contains(&&*id.kind)) {
            let reason = "the files have no configuration, so --prune would delete all of it; start from `muster export`";
            return Err(reason.to_owned());
        }
        // This namespace cannot be deleted, so files without it ask for that of a new hub.
        let default = json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "default"}});
        all.entry(Id::of(&default)).or_insert(default);
        let homeless =
            all.keys().find(|id| !id.namespace.is_empty() && !all.contains_key(&id.of_namespace()));
        if let Some(id) = homeless {
            return Err(format!("{id}: the files lack its {}; add it", id.of_namespace()));
        }
        all.retain(|id, _| is_configuration(id));
        Ok(Objects(all))
    }

    pub fn get(&self, id: &Id) -> Option<&Value> {
        self.0.get(id)
    }

    pub fn all(&self) -> impl ExactSizeIterator<Item = (&Id, &Value)> {
        self.0.iter()
    }

    pub fn of_kind<'a>(&'a self, kind: &'a str) -> impl Iterator<Item = (&'a Id, &'a Value)> {
        self.0.range(Id::new(kind, "", "")..).take_while(move |(id, _)| id.kind == kind)
    }

    /// Returns those of a hub's objects that people have set.
    pub fn configuration(&self) -> impl DoubleEndedIterator<Item = (&Id, &Value)> {
        self.0.iter().filter(|(id, object)| self.is_configuration(id, object))
    }

    pub fn is_configuration(&self, id: &Id, object: &Value) -> bool {
        let is_leaving = is_deleted(object) || self.get(&id.of_namespace()).is_some_and(is_deleted);
        let has_owner = items(&object["metadata"]["ownerReferences"]).next().is_some();
        let belongs_to_work = has_owner && classes::SHARED.contains(&id.kind.as_str());
        if is_leaving || belongs_to_work || is_built_in(object) {
            return false;
        }
        match id.kind.as_str() {
            "ClusterRole" => !fields::is_default_role(object),
            "Cluster" => !self.is_rented(id),
            "ConfigMap" => object["metadata"]["labels"][label::TEMPLATE] == "true" || self.is_parameter(id),
            // A digest stands for files, which no manifest can carry. Other Datasets only declare places.
            "Dataset" => object["spec"]["digest"].is_null(),
            _ => true,
        }
    }

    fn is_rented(&self, cluster: &Id) -> bool {
        let mut members = self.of_kind("BurstPool").flat_map(|(_, pool)| items(&pool["status"]["members"]));
        members.any(|member| member["name"] == cluster.name)
    }

    fn is_parameter(&self, config_map: &Id) -> bool {
        self.of_kind("ValidatingAdmissionPolicyBinding").any(|(_, binding)| {
            let reference = &binding["spec"]["paramRef"];
            let namespace = reference["namespace"].as_str().unwrap_or_default();
            reference["name"] == config_map.name
                && (namespace.is_empty() || namespace == config_map.namespace)
        })
    }
}

/// Whether the hub serves this object without storing it. Such objects are numbered, and have no random uid.
pub fn is_built_in(object: &Value) -> bool {
    object["metadata"]["uid"].as_str().is_some_and(|uid| uid.starts_with("00000000-0000-0000-0000-"))
}

pub fn is_deleted(object: &Value) -> bool {
    object["metadata"]["deletionTimestamp"].is_string()
}

pub fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// The hub sees only the metadata that [`fields::plain`] keeps, so it cannot report a mistake in the rest.
fn check_metadata(metadata: &Value) -> Result<(), String> {
    const KNOWN: &str = "name namespace labels annotations uid resourceVersion generation creationTimestamp \
                         generateName managedFields finalizers ownerReferences";
    if metadata["name"].as_str().is_none_or(str::is_empty) {
        return Err("metadata.name: missing; apply finds an object by its name".to_owned());
    }
    if !metadata["annotations"].is_object() && !metadata["annotations"].is_null() {
        return Err("metadata.annotations: must be a map; write `KEY: VALUE`".to_owned());
    }
    let mut names = metadata.as_object().into_iter().flat_map(serde_json::Map::keys);
    match names.find(|name| !KNOWN.split(' ').any(|known| known == name.as_str())) {
        Some(name) => Err(format!("metadata.{name}: is not known; correct or remove it")),
        None => Ok(()),
    }
}
