//! A member's working folder, with the module's files and variable values. The run log is stored next to it and kept
//! for a while. No other replica needs these files: durable state is in the hub.

use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use muster_model::{BurstPoolSpec, IntentId, MemberName, NodeShape, Taint};
use serde_json::{Map, Value, json};

use super::modules;

/// Size at which a member's log is rotated.
const LOG_MAX_BYTES: u64 = 4 << 20;

/// The inputs for a module's variables.
pub struct Values<'a> {
    /// The pool's name.
    pub pool: &'a str,
    pub spec: &'a BurstPoolSpec,
    pub member: &'a MemberName,
    /// The intent with which all resources are tagged.
    pub tag: IntentId,
    /// Where the member joins.
    pub join_urls: &'a str,
    /// The pin of the hub's authority.
    pub ca_pin: &'a str,
    /// Path of the `muster` executable.
    pub muster: &'a Path,
    /// Default root folder for members, unless the pool overrides it.
    pub root: &'a Path,
}

/// Logs of members that are kept for each pool: those that ended last.
const LOGS_MAX: usize = 32;

/// A working folder.
pub struct Folder(PathBuf);

impl Folder {
    /// Creates the folder and Terraform's input files.
    ///
    /// # Errors
    /// If file I/O fails or the module is unknown.
    pub fn prepare(base: &Path, values: &Values<'_>) -> io::Result<Folder> {
        let path = base.join(values.pool).join(values.member.as_str());
        fs::DirBuilder::new().recursive(true).mode(0o700).create(&path)?;
        let folder = Folder(path);
        let module = &values.spec.module;
        let files = modules::files(module)
            .ok_or_else(|| io::Error::other(format!("there is no module {module} in this version")))?;
        for file in files {
            folder.write(file.name, file.text)?;
        }
        folder.write("backend.tf.json", &json!({"terraform": {"backend": {"http": {}}}}).to_string())?;
        // Values in this file are literals; expressions are not evaluated.
        folder.write("terraform.tfvars.json", &variables(values).to_string())?;
        // Keep the user's configuration and plugin cache from taking effect.
        folder.write("terraformrc", "disable_checkpoint = true\n")?;
        Ok(folder)
    }

    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Appends to the member's run log.
    pub fn log(&self, title: &str, text: &str) {
        let path = self.0.with_extension("log");
        if fs::metadata(&path).is_ok_and(|meta| meta.len() > LOG_MAX_BYTES) {
            let _ = fs::rename(&path, self.0.with_extension("log.old"));
        }
        let file = fs::OpenOptions::new().create(true).append(true).mode(0o600).open(path);
        // A log that cannot be written must not keep a member from being removed.
        let _ = file.and_then(|mut file| writeln!(file, "== {} {title}\n{text}", crate::clock::now()));
    }

    /// Removes the folder and the pool's oldest logs.
    pub fn remove(self) {
        let _ = fs::remove_dir_all(&self.0);
        let pool = self.0.parent().and_then(|pool| fs::read_dir(pool).ok());
        let entries = pool.into_iter().flatten().flatten();
        let files = entries.filter_map(|entry| Some((entry.metadata().ok()?, entry.path())));
        let mut logs: Vec<_> = files
            .filter(|(meta, _)| meta.is_file())
            .filter_map(|(meta, path)| Some((meta.modified().ok()?, path)))
            .collect();
        logs.sort();
        for (_, path) in logs.iter().rev().skip(LOGS_MAX) {
            let _ = fs::remove_file(path);
        }
    }

    fn write(&self, name: &str, text: &str) -> io::Result<()> {
        let path = self.0.join(name);
        let mut file =
            fs::OpenOptions::new().create(true).truncate(true).write(true).mode(0o600).open(path)?;
        file.write_all(text.as_bytes())
    }
}

/// Returns all variable values; the hub's override the pool's.
fn variables(values: &Values<'_>) -> Value {
    let mut all = Map::new();
    all.insert("root".to_owned(), json!(values.root));
    for (name, text) in &values.spec.variables {
        all.insert(name.to_string(), serde_json::from_str(text).unwrap_or_default());
    }
    let own = json!({
        "intent": values.tag.to_string(),
        "pool": values.pool,
        "member": values.member.as_str(),
        "join_url": values.join_urls,
        "ca_pin": values.ca_pin,
        "members_entry": member_entry(values.member.as_str(), values.spec).to_string(),
        "muster": values.muster,
    });
    all.extend(own.as_object().cloned().unwrap_or_default());
    Value::Object(all)
}

/// Returns the root folder of this pool's members.
pub fn root_of(spec: &BurstPoolSpec, default: &Path) -> PathBuf {
    let given = spec.variables.get("root").and_then(|text| serde_json::from_str::<String>(text).ok());
    given.map_or_else(|| default.to_owned(), PathBuf::from)
}

/// One entry of a members file.
fn member_entry(name: &str, spec: &BurstPoolSpec) -> Value {
    let member = &spec.member;
    let mut location = json!({"provider": &*member.location.provider, "region": &*member.location.region});
    if let Some(zone) = &member.location.zone {
        location["zone"] = json!(&**zone);
    }
    let labels: Map<String, Value> =
        member.labels.iter().map(|(key, value)| (key.to_string(), json!(&**value))).collect();
    json!({
        "name": name,
        "location": location,
        "priceClass": member.price_class.word(),
        "backend": "process",
        "labels": labels,
        "taints": member.taints.iter().map(taint).collect::<Vec<_>>(),
        "nodes": spec.shapes.iter().map(node).collect::<Vec<_>>(),
    })
}

fn taint(taint: &Taint) -> Value {
    json!({"key": &*taint.key, "value": &*taint.value, "effect": taint.effect.as_str()})
}

fn node(shape: &NodeShape) -> Value {
    let has = &shape.allocatable;
    let mut node = json!({
        "count": shape.nodes,
        "cpu": format!("{}m", has.cpu_milli),
        "memory": has.memory_bytes.to_string(),
    });
    if let Some(model) = &shape.gpu_model {
        node["gpu"] = json!({"model": model.as_str(), "count": has.gpu_milli / 1000});
    }
    node
}
