//! A replica's startup configuration, written by `muster up`, or by hand for a hub on several machines.

use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};
use std::ops::RangeInclusive;
use std::path::PathBuf;

use muster_consensus::ReplicaId;
use muster_model::variable;
use rustls_pki_types::ServerName;
use serde::{Deserialize, Serialize};

use super::Address;
use super::backups::BackupConfig;
use super::price_feeds::Allowed;
use super::store::StoreConfig;
use crate::history::HistoryConfig;

/// The file in a replica's folder that names its raft group, if the hub was restored from a backup.
pub(crate) const GROUP_FILE: &str = "group";

/// The allowed election timeouts. An election takes up to twice the timeout, and requests wait 5 s for a leader.
pub const ELECTION_TIMEOUTS_MS: RangeInclusive<u16> = 300..=2_000;
/// The allowed times for a member to start a job. A shorter one would move jobs whose pods are only being scheduled.
pub const START_PATIENCES_SECONDS: RangeInclusive<u16> = 10..=3_600;

/// Configuration of `muster controller --config FILE`, as JSON.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ControllerConfig {
    /// The name of this replica, one of `replicas`. If all replicas share one file, omit it and pass `--name`.
    #[serde(default)]
    pub name: String,
    /// The federation's id: 32 hexadecimal digits. Every data folder records it.
    pub cluster_id: String,
    /// The folder of this replica's log, snapshots and history.
    pub data_dir: PathBuf,
    /// All replicas, this one included. A new hub has 1, 3 or 5. After a change, the hub's own list counts; see
    /// docs/operate/replicas.md.
    pub replicas: Vec<ReplicaConfig>,
    /// `true` says that the hub exists already, so that this replica never founds a new one from an empty folder.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub join: bool,
    /// The address for health checks and metrics. It serves plain HTTP.
    pub ops: SocketAddr,
    /// A file with the bearer token that `/metrics` demands. Without it, everybody who reaches the port may read them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ops_token_file: Option<PathBuf>,
    /// The local address to listen on. It is required if peers reach this replica by a name, or through a proxy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub listen: Option<IpAddr>,
    /// Whether the API also listens on 127.0.0.1, where `kubectl port-forward` reaches a Pod. Only a flag sets it.
    #[serde(skip)]
    pub loopback_api: bool,
    /// Further names and addresses that clients use for the hub. Its certificates include them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub names: Vec<String>,
    /// How much history the replica keeps.
    #[serde(default)]
    pub history: HistoryConfig,
    /// How burst pools run Terraform. See docs/operate/burst.md.
    #[serde(default)]
    pub terraform: TerraformConfig,
    /// The file with the keys that seal Secrets and the certificate authority. The default is `keys/secrets.key` in
    /// `dataDir`. See docs/run/secrets.md#keep-the-key.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secrets_key: Option<PathBuf>,
    /// The sealed certificate authority of a new hub. The replica uses it while `dataDir` has no `authority.sealed`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authority: Option<PathBuf>,
    /// The folders and URLs that feeds of PriceBooks may read, each with everything below it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub price_feeds: Vec<String>,
    /// The URLs to which Notifiers may post, each with everything below it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notifier_urls: Vec<String>,
    /// The URLs that the stop conditions of game days may ask, each with everything below it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub probe_urls: Vec<String>,
    /// The MiB of finished jobs that stay in memory, by default 256. Older ones move to disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finished_jobs_memory_mib: Option<u32>,
    /// How long the leader may be silent before an election: 300 (the default) to 2,000. Raise it if slow disks or
    /// distant replicas cause elections; a failover takes up to twice this time. All replicas need the same value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub election_timeout_ms: Option<u16>,
    /// How long a member may fail to start a job before the job moves to another: 10 to 3,600, by default 60. All
    /// replicas need the same value.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start_patience_seconds: Option<u16>,
    /// The file store. See docs/operate/store.md.
    #[serde(default, skip_serializing_if = "StoreConfig::is_default")]
    pub store: StoreConfig,
    /// The destination and times of backups. Without them, the hub takes none by itself. See
    /// docs/operate/backup.md#back-up-on-a-schedule.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backups: Option<BackupConfig>,
}

/// Terraform settings for burst pools. Unset fields use defaults.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TerraformConfig {
    /// The program. The default is `MUSTER_TERRAFORM`, and else `terraform` or `tofu` on the PATH.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub program: Option<PathBuf>,
    /// The folder below which process members keep their state, unless their pool names another. The default is
    /// `burst` in `dataDir`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub root: Option<PathBuf>,
    /// A folder with one subfolder for each custom module. The default is `MUSTER_TERRAFORM_MODULES`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub modules: Option<PathBuf>,
    /// A filesystem mirror of providers. The default is `MUSTER_TERRAFORM_PROVIDERS`, and else the public registry.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub providers: Option<PathBuf>,
}

impl TerraformConfig {
    /// The program, or its name on PATH.
    pub fn program(&self) -> PathBuf {
        let given = self.program.clone().or_else(|| std::env::var_os(variable::TERRAFORM).map(PathBuf::from));
        given.unwrap_or_else(|| {
            let folders = std::env::var_os("PATH").unwrap_or_default();
            let is_installed =
                |name: &str| std::env::split_paths(&folders).any(|folder| folder.join(name).is_file());
            let has_only_open_tofu = !is_installed("terraform") && is_installed("tofu");
            PathBuf::from(if has_only_open_tofu { "tofu" } else { "terraform" })
        })
    }

    /// The folder of custom modules.
    pub fn modules(&self) -> Option<PathBuf> {
        folder(self.modules.as_ref(), variable::TERRAFORM_MODULES)
    }

    /// The mirror of providers.
    pub fn providers(&self) -> Option<PathBuf> {
        folder(self.providers.as_ref(), variable::TERRAFORM_PROVIDERS)
    }
}

/// Returns the absolute path of a folder from the configuration or the environment.
fn folder(given: Option<&PathBuf>, variable: &str) -> Option<PathBuf> {
    std::path::absolute(given.cloned().or_else(|| std::env::var_os(variable).map(PathBuf::from))?).ok()
}

/// One replica as the others see it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ReplicaConfig {
    /// The raft id: at least 1, and never reused.
    pub id: u64,
    /// The replica's name.
    pub name: String,
    /// The address of its port for users.
    pub api: Address,
    /// The address of its port for members.
    pub agents: Address,
    /// The address of its port for the other replicas.
    pub raft: Address,
}

impl ControllerConfig {
    /// The memory budget of finished jobs.
    pub fn finished_jobs_bytes(&self) -> u64 {
        u64::from(self.finished_jobs_memory_mib.unwrap_or(256)) << 20
    }

    /// The file of the keys that Secrets are sealed with.
    pub fn key_file(&self) -> PathBuf {
        self.secrets_key.clone().unwrap_or_else(|| self.data_dir.join("keys/secrets.key"))
    }

    /// The sealed copy of the hub's authorities in this replica's folder.
    pub fn authority_file(&self) -> PathBuf {
        self.data_dir.join("authority.sealed")
    }

    /// The federation as a number.
    pub fn cluster(&self) -> u128 {
        u128::from_str_radix(&self.cluster_id, 16).unwrap_or_default()
    }

    /// Returns the raft group id: the federation id, or a new id after a restore, so that replicas of the lost hub are
    /// not accepted.
    ///
    /// # Errors
    /// If the group file cannot be read.
    pub fn group(&self) -> std::io::Result<u128> {
        let text = match std::fs::read_to_string(self.data_dir.join(GROUP_FILE)) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(self.cluster()),
            read => read?,
        };
        u128::from_str_radix(text.trim(), 16).map_err(std::io::Error::other)
    }

    /// All replicas by number.
    pub fn names(&self) -> BTreeMap<ReplicaId, String> {
        let named = |replica: &ReplicaConfig| Some((ReplicaId::new(replica.id)?, replica.name.clone()));
        self.replicas.iter().filter_map(named).collect()
    }

    /// This replica among `replicas`.
    pub fn own(&self) -> Option<&ReplicaConfig> {
        self.replicas.iter().find(|replica| replica.name == self.name)
    }

    /// Returns the socket to bind for one of this replica's addresses, or `None` for a name when `listen` is unset.
    pub fn listens_at(&self, address: &Address) -> Option<SocketAddr> {
        Some(SocketAddr::new(self.listen.or_else(|| address.ip())?, address.port))
    }

    /// Validates the configuration. An error names the field.
    pub fn check(&self) -> Result<(), String> {
        let Some(own) = self.own() else {
            return Err(format!("name: {:?} is not among replicas", self.name));
        };
        if let Some(address) =
            [&own.api, &own.agents, &own.raft].into_iter().find(|address| self.listens_at(address).is_none())
        {
            return Err(format!(
                "listen: {address} is a name; say on which address of this machine to listen"
            ));
        }
        if let Some(name) = self.names.iter().find(|name| ServerName::try_from(name.as_str()).is_err()) {
            return Err(format!("names: {name:?} is neither a name nor an address"));
        }
        if let Some(entry) = self.price_feeds.iter().find(|entry| !Allowed::is_entry(entry)) {
            return Err(format!(
                "priceFeeds or MUSTER_PRICE_FEEDS: {entry:?} must be an absolute path or an http(s) URL"
            ));
        }
        if let Some(backups) = &self.backups {
            backups.check()?;
        }
        let is_url = |entry: &str| Allowed::is_entry(entry) && !entry.starts_with('/');
        if let Some(entry) = self.notifier_urls.iter().find(|entry| !is_url(entry)) {
            return Err(format!("notifierUrls or MUSTER_NOTIFIER_URLS: {entry:?} must be an http(s) URL"));
        }
        if let Some(entry) = self.probe_urls.iter().find(|entry| !is_url(entry)) {
            return Err(format!("probeUrls or MUSTER_PROBE_URLS: {entry:?} must be an http(s) URL"));
        }
        if let Some(ms) = self.election_timeout_ms.filter(|ms| !ELECTION_TIMEOUTS_MS.contains(ms)) {
            let (least, most) = ELECTION_TIMEOUTS_MS.into_inner();
            return Err(format!("electionTimeoutMs: {ms} is out of range; give {least} to {most}"));
        }
        if let Some(seconds) = self.start_patience_seconds.filter(|it| !START_PATIENCES_SECONDS.contains(it))
        {
            let (least, most) = START_PATIENCES_SECONDS.into_inner();
            return Err(format!("startPatienceSeconds: {seconds} is out of range; give {least} to {most}"));
        }
        self.store.check()?;
        if !self.join && ![1, 3, 5].contains(&self.replicas.len()) {
            return Err(format!("replicas: {} of them; 1, 3 or 5 can agree", self.replicas.len()));
        }
        if self.cluster_id.len() != 32 || u128::from_str_radix(&self.cluster_id, 16).is_err() {
            return Err("clusterId: must be 32 hexadecimal digits".to_owned());
        }
        let mut ids: Vec<u64> = self.replicas.iter().map(|replica| replica.id).collect();
        ids.sort_unstable();
        ids.dedup();
        if ids.len() != self.replicas.len() || ids.first() == Some(&0) {
            return Err("replicas: ids must be different and at least 1".to_owned());
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replica_that_is_known_by_a_name_has_to_be_told_where_to_listen() {
        let text = r#"{
            "clusterId": "00000000000000000000000000000007", "dataDir": "/state", "ops": "0.0.0.0:7471",
            "replicas": [{"id": 1, "name": "a", "api": "a.hub:7440", "agents": "a.hub:7451", "raft": "10.0.0.5:7461"}]
        }"#;
        let mut config: ControllerConfig = serde_json::from_str(text).unwrap();
        let refused = |config: &ControllerConfig, field: &str| {
            let reason = config.check().unwrap_err();
            assert!(reason.starts_with(field), "{reason}");
        };
        refused(&config, "name:");
        config.name = "a".to_owned();
        refused(&config, "listen:");
        config.listen = Some([10, 1, 1, 1].into());
        assert_eq!(config.check(), Ok(()));
        let own = config.own().unwrap();
        assert_eq!(config.listens_at(&own.agents), Some(([10, 1, 1, 1], 7451).into()));
        config.start_patience_seconds = Some(0);
        refused(&config, "startPatienceSeconds:");
        config.election_timeout_ms = Some(2);
        refused(&config, "electionTimeoutMs:");
        config.names = vec!["https://hub".to_owned()];
        refused(&config, "names:");
    }
}
