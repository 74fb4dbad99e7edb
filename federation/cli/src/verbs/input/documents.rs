//! Reads the YAML or JSON documents given with `-f`.

use std::collections::BTreeMap;
use std::path::Path;

use muster_kubeapi::document::{Dialect, read_yaml};
use muster_kubeapi::manifests::documents::{identity, objects, values_of_python};
use serde::de::DeserializeOwned;
use serde_json::Value;
use serde_saphyr::DuplicateKeyPolicy;

use super::object_size::read_within_limit;
use crate::exit::Failure;

/// Memory limit for expanding the YAML aliases of one file.
const COPIES_MAX_MIB: usize = 512;
/// Size limit of one object's text. It leaves room for indentation and comments beside the 3 MiB of a request.
const OBJECT_MAX_BYTES: usize = 16 << 20;
/// Kinds without a namespace, for paths that are made without asking the hub which kinds it serves.
const CLUSTER_SCOPED: [&str; 3] = ["Namespace", "Cluster", "PriceBook"];

/// Parses YAML documents or JSON values, resolving anchors and flattening Lists. Each object has an `apiVersion` and a
/// `kind`.
pub fn documents(text: &str) -> anyhow::Result<Vec<Value>> {
    Ok(objects(text, COPIES_MAX_MIB).map_err(Failure::input)?)
}

/// Reads the objects of a file; `-` is standard input. An empty file is rejected as a mistake.
pub fn read(path: &Path) -> anyhow::Result<Vec<Value>> {
    objects_in(path, &text_of(path)?)
}

/// Like [`read`], but refuses duplicate keys. The last one wins otherwise, so a forgotten `---` hides a whole object.
pub fn read_strictly(path: &Path) -> anyhow::Result<Vec<Value>> {
    let text = text_of(path)?;
    // Errors of syntax are reported below, where a series of JSON values is valid too.
    let parsed =
        read_yaml(text.trim_start_matches('\u{feff}'), COPIES_MAX_MIB, Dialect::Kubectl).unwrap_or_default();
    if let Some(duplicate) = parsed.into_iter().flat_map(|document| document.duplicates).next() {
        let advice = "remove one, or put `---` between two objects";
        return Err(Failure::input(format!("{}: {duplicate}; {advice}", path.display())).into());
    }
    objects_in(path, &text)
}

pub fn text_of(path: &Path) -> Result<String, Failure> {
    let bytes = if path.as_os_str() == "-" {
        read_within_limit(std::io::stdin(), OBJECT_MAX_BYTES)
    } else {
        std::fs::File::open(path).and_then(|file| read_within_limit(file, OBJECT_MAX_BYTES))
    };
    bytes.and_then(decode).map_err(|error| Failure::input(format!("{}: {error}", path.display())))
}

/// Parses the text of a file that may be a compiled pipeline.
pub fn values_in(path: &Path, text: &str) -> Result<Vec<Value>, Failure> {
    let values = values_of_python(text, COPIES_MAX_MIB)
        .map_err(|error| Failure::input(format!("{}: {error}", path.display())))?;
    Ok(values.into_iter().filter(|value| !value.is_null()).collect())
}

pub fn objects_in(path: &Path, text: &str) -> anyhow::Result<Vec<Value>> {
    let name = path.display();
    // The failure's own message must carry the file, so that its exit code survives.
    let objects = documents(text).map_err(|error| Failure::input(format!("{name}: {error}")))?;
    if objects.is_empty() {
        return Err(Failure::input(format!(
            "{name}: no objects in it; each needs apiVersion, kind and metadata.name"
        ))
        .into());
    }
    Ok(objects)
}

/// UTF-8, or UTF-16 with a byte order mark, as Windows PowerShell writes it.
fn decode(bytes: Vec<u8>) -> std::io::Result<String> {
    let utf16 = |unit: fn([u8; 2]) -> u16| {
        let (pairs, rest) = bytes.as_chunks();
        String::from_utf16(&pairs.iter().copied().map(unit).collect::<Vec<_>>())
            .ok()
            .filter(|_| rest.is_empty())
    };
    let text = match bytes[..] {
        [0xff, 0xfe, ..] => utf16(u16::from_le_bytes),
        [0xfe, 0xff, ..] => utf16(u16::from_be_bytes),
        _ => String::from_utf8(bytes).ok(),
    };
    text.ok_or_else(|| std::io::Error::other("not valid UTF-8 or UTF-16; save it as UTF-8"))
}

/// The path of the collection that an object belongs to, without asking the hub.
pub fn collection_path(document: &Value, default_namespace: &str) -> anyhow::Result<String> {
    let (version, kind) = identity(document, "document").map_err(Failure::input)?;
    let prefix = if version.contains('/') { format!("/apis/{version}") } else { format!("/api/{version}") };
    let plural = plural(kind);
    if CLUSTER_SCOPED.contains(&kind) {
        return Ok(format!("{prefix}/{plural}"));
    }
    let namespace = document["metadata"]["namespace"].as_str().unwrap_or(default_namespace);
    Ok(format!("{prefix}/namespaces/{namespace}/{plural}"))
}

fn plural(kind: &str) -> String {
    let word = kind.to_lowercase();
    match word.strip_suffix('y') {
        Some(stem) if !stem.ends_with(['a', 'e', 'i', 'o', 'u']) => format!("{stem}ies"),
        _ if word.ends_with(['s', 'x']) || word.ends_with("ch") => format!("{word}es"),
        _ => format!("{word}s"),
    }
}

/// Reads a members file or entry. The type of each field is known, so `cpu: 96` and `region: no` are text there,
/// and `gpus: "8"` is a number.
pub fn typed_yaml<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    // The library's limits on expanded aliases and on nesting apply without a budget too.
    let options = serde_saphyr::options! {
        budget: None,
        duplicate_keys: DuplicateKeyPolicy::LastWins,
        coerce_quoted_scalars: true,
    };
    serde_saphyr::from_str_with_options(text, options).map_err(|error| yaml_error(error.without_snippet()))
}

/// Formats a YAML error and its position on one line. Callers remove its snippet of the source, which may contain a
/// secret key: kubeconfigs are read by another version of the parser, whose errors have another type.
pub fn yaml_error(error: &impl std::error::Error) -> String {
    // The parser's advice on duplicate keys is for programmers.
    let advice = ", set DuplicateKeyPolicy in Options if acceptable";
    error.to_string().replace(advice, "; remove one")
}

/// Groups objects by namespace, in order of first appearance.
pub fn by_namespace(objects: Vec<Value>, default_namespace: &str) -> Vec<(String, Vec<Value>)> {
    let mut order: Vec<String> = Vec::new();
    let mut groups: BTreeMap<String, Vec<Value>> = BTreeMap::new();
    for object in objects {
        let namespace = object["metadata"]["namespace"].as_str().unwrap_or(default_namespace).to_owned();
        if !groups.contains_key(&namespace) {
            order.push(namespace.clone());
        }
        groups.entry(namespace).or_default().push(object);
    }
    order.into_iter().filter_map(|namespace| groups.remove_entry(&namespace)).collect()
}

#[cfg(test)]
#[path = "documents_tests.rs"]
mod tests;
