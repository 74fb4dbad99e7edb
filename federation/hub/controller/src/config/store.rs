//! The settings of the file store. All replicas should have the same; the leader's limits apply.

use muster_files::Bucket;
use muster_model::{DurationMs, Location};
use serde::{Deserialize, Serialize};

use super::price_feeds::Allowed;

/// The store's folder within a replica's data folder.
pub(crate) const STORE_FOLDER: &str = "store";

/// Where the hub keeps files, how many, and for how long.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub struct StoreConfig {
    /// `s3://BUCKET/PREFIX`, `gs://BUCKET/PREFIX` or `az://CONTAINER/PREFIX`. Without it, each replica keeps the
    /// files in `store` in its data folder.
    pub bucket: Option<String>,
    /// Each `PROVIDER/REGION` in which the store has bytes. Transfers are priced from the first.
    pub regions: Vec<String>,
    /// The limit for all namespaces together, by default 102400.
    pub max_mib: u32,
    /// The quota of each namespace, by default 20480.
    pub namespace_mib: u32,
    /// The free space that the store leaves on a replica's disk, by default 2048.
    pub reserve_mib: u32,
    /// How long outputs are kept, by default 720.
    pub output_hours: u32,
    /// How long a working folder is kept after its last use, by default 168.
    pub workdir_hours: u32,
    /// The URLs that teams' Secrets may name as endpoints, besides those of the three clouds.
    pub endpoints: Vec<String>,
}

impl Default for StoreConfig {
    fn default() -> StoreConfig {
        StoreConfig {
            bucket: None,
            regions: Vec::new(),
            max_mib: 100 << 10,
            namespace_mib: 20 << 10,
            reserve_mib: 2 << 10,
            output_hours: 30 * 24,
            workdir_hours: 7 * 24,
            endpoints: Vec::new(),
        }
    }
}

impl StoreConfig {
    /// Returns the settings for a replica with a disk of this size. A fifth of it stays for the log and the history.
    pub fn for_disk(disk_bytes: u64) -> StoreConfig {
        let usual = StoreConfig::default();
        let disk_mib = u32::try_from(disk_bytes >> 20).unwrap_or(u32::MAX);
        let max_mib = disk_mib.saturating_sub(usual.reserve_mib.max(disk_mib / 5));
        // A namespace can take twice its quota on disk. On a small disk, one large upload matters more than that.
        let namespace_mib = (max_mib / 5 * 2).max(usual.namespace_mib.min(max_mib));
        StoreConfig { max_mib, namespace_mib, ..usual }
    }

    /// Whether nothing is set. Such a configuration is not written, so that older versions can read the file.
    pub fn is_default(&self) -> bool {
        *self == StoreConfig::default()
    }

    /// Returns the store's regions.
    pub fn places(&self) -> Vec<Location> {
        self.regions.iter().filter_map(|region| parse_region(region)).collect()
    }

    /// Returns the limit for all namespaces together.
    pub fn max_bytes(&self) -> u64 {
        u64::from(self.max_mib) << 20
    }

    /// Returns the retention of outputs, or else of working folders.
    pub fn retention(&self, is_output: bool) -> DurationMs {
        let hours = if is_output { self.output_hours } else { self.workdir_hours };
        DurationMs::from_secs(u64::from(hours) * 3600)
    }

    /// Checks the settings.
    ///
    /// # Errors
    /// The first wrong setting, with its name.
    pub fn check(&self) -> Result<(), String> {
        if let Some(url) = &self.bucket {
            Bucket::check_url(url).map_err(|error| format!("store.bucket: {error}"))?;
        }
        if let Some(region) = self.regions.iter().find(|region| parse_region(region).is_none()) {
            return Err(format!("store.regions: {region:?} must be PROVIDER/REGION"));
        }
        if let Some(url) = self.endpoints.iter().find(|url| url.starts_with('/') || !Allowed::is_entry(url)) {
            return Err(format!("store.endpoints: {url:?} must be an http(s) URL"));
        }
        Ok(())
    }
}

/// Reads `PROVIDER/REGION`.
pub(crate) fn parse_region(text: &str) -> Option<Location> {
    let (provider, region) = text.split_once('/')?;
    let is_valid = !provider.is_empty() && !region.is_empty() && !region.contains('/');
    is_valid.then(|| Location::region(provider, region))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_setting_is_named() {
        for (json, field) in [
            (r#"{"bucket": "/srv/store"}"#, Some("store.bucket")),
            (r#"{"bucket": "s3://"}"#, Some("store.bucket")),
            (r#"{"regions": ["berlin"]}"#, Some("store.regions")),
            (r#"{"endpoints": ["/etc"]}"#, Some("store.endpoints")),
            (
                r#"{"bucket": "s3://a/b", "regions": ["aws/us-east-1"], "endpoints": ["https://s3.example"]}"#,
                None,
            ),
        ] {
            let error = serde_json::from_str::<StoreConfig>(json).unwrap().check().err();
            assert_eq!(error.as_deref().and_then(|error| error.split(':').next()), field, "{json}");
        }
    }
}
