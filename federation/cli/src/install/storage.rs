//! The size of the replicas' disks, and the limits of the file store that suit it.

use std::path::Path;

use anyhow::Context;
use muster_controller::config::StoreConfig;
use muster_kubeapi::kinds::quantity;
use serde_json::{Value, json};

/// The size in the manifests.
pub(super) const USUAL: &str = "10Gi";
/// A smaller disk would leave nothing above the store's reserve.
const BYTES_MIN: u64 = 4 << 30;

pub(super) fn parse(text: &str) -> Result<String, String> {
    match quantity::units(text) {
        Ok(bytes) if bytes >= BYTES_MIN => Ok(text.to_owned()),
        _ => Err("must be a quantity of at least 4Gi, such as 500Gi or 2Ti".to_owned()),
    }
}

/// Returns the size for the hub of a state folder, and records it. Without the flag, a hub from before that record keeps
/// its limits, and the chart chooses its own size.
pub(super) fn choose(dir: &Path, flag: Option<&str>, is_for_chart: bool) -> anyhow::Result<Option<String>> {
    let file = dir.join("storage");
    let is_new = !dir.join("cluster-id").exists();
    if let Some(size) = flag.or((is_new && !is_for_chart).then_some(USUAL)) {
        super::write_by_rename(&file, size.as_bytes(), 0o600).with_context(|| file.display().to_string())?;
    }
    match std::fs::read_to_string(&file) {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(None),
        read => read.map(Some).with_context(|| file.display().to_string()),
    }
}

/// Returns the section `store` of the replicas' configuration.
pub(super) fn limits(size: &str) -> anyhow::Result<Value> {
    let bytes =
        quantity::units(size).with_context(|| format!("the recorded size {size:?}; give --storage"))?;
    let StoreConfig { max_mib, namespace_mib, .. } = StoreConfig::for_disk(bytes);
    Ok(json!({"maxMib": max_mib, "namespaceMib": namespace_mib}))
}
