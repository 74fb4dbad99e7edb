//! The warning of `muster status` about machines whose teams share root.

use muster_model::Capability;
use serde_json::Value;

use crate::verbs::print::screen::harmless;

/// Returns a paragraph that names such members among these Clusters, or nothing.
pub(super) fn warning(clusters: &[Value]) -> String {
    let shared = clusters.iter().filter(|cluster| shares_root(cluster));
    let names: Vec<&str> = shared.filter_map(|cluster| cluster["metadata"]["name"].as_str()).collect();
    if names.is_empty() {
        return String::new();
    }
    format!(
        "\nWarning: several teams run as root on {}, so file modes do not keep them apart; add a uidRange to the \
         member's entry, or see its agent's log if it has one\n",
        harmless(&names.join(", "))
    )
}

fn shares_root(cluster: &Value) -> bool {
    let mut words = cluster["status"]["capabilities"].as_array().into_iter().flatten();
    words.any(|word| word == Capability::SharedRoot.word())
}
