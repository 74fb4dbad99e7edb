//! Files, ports and certificates of a local federation.

use std::fs;
use std::io::{IsTerminal, Write};
use std::net::{IpAddr, SocketAddr};
use std::path::{Path, PathBuf};

use anyhow::Context;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use muster_controller::HistoryConfig;
use muster_controller::config::{ControllerConfig, ReplicaConfig, StoreConfig, TerraformConfig};
use serde_json::{Value, json};

use super::front::Front;
use super::identity::Identity;
use super::members::MemberEntry;
use super::ports::Ports;
use super::slots::{Slots, controller_name, folder_of};
use crate::client::{Target, with_replicas};
use crate::exit::Failure;
use crate::private_files::{keep, lock, private_dir, write_by_rename};

/// The prepared state folder of a federation.
pub struct Layout {
    pub dir: PathBuf,
    pub ports: Ports,
    pub slots: Slots,
    pub members: Vec<MemberEntry>,
    /// Keys, authorities, and the administrator's certificate.
    identity: Identity,
    /// Kept so that no second `up` uses the folder.
    _lock: fs::File,
}

/// Settings for preparing a state folder.
pub struct Wanted {
    pub dir: PathBuf,
    /// Number of replicas, if the user named one.
    pub controllers: Option<usize>,
    pub timeouts: Timeouts,
    /// The settings of the file store, if the user gave any.
    pub store: Option<StoreConfig>,
    /// Where the hub listens.
    pub listen: IpAddr,
    /// First port; 0 for free ones.
    pub port_base: u16,
    pub members: Vec<MemberEntry>,
    /// Key file to use instead of the folder's own.
    pub secrets_key: Option<PathBuf>,
}

/// The hub's timeouts that differ from its defaults.
#[derive(Clone, Copy)]
pub struct Timeouts {
    pub election_ms: Option<u16>,
    pub start_seconds: Option<u16>,
}

/// Deletes a state folder after confirmation.
pub fn reset(dir: &Path, yes: bool) -> Result<(), Failure> {
    if !dir.exists() {
        return Ok(());
    }
    if !dir.join("cluster-id").exists() {
        return Err(Failure::state(format!(
            "--reset: {} is not a folder that `muster up` made; remove it yourself",
            dir.display()
        )));
    }
    // Hold the lock during the deletion, so that a running federation's folder is never removed.
    let _lock = lock(dir)?;
    if !yes && !agreed(dir) {
        return Err(Failure::usage("--reset: not confirmed; give --yes to skip the question"));
    }
    fs::remove_dir_all(dir).map_err(|error| Failure::state(format!("{}: {error}", dir.display())))
}

fn agreed(dir: &Path) -> bool {
    if !std::io::stdin().is_terminal() {
        return false;
    }
    print!("Delete the federation in {}, including its jobs and logs? [y/N] ", dir.display());
    let mut answer = String::new();
    std::io::stdout().flush().is_ok()
        && std::io::stdin().read_line(&mut answer).is_ok()
        && answer.trim() == "y"
}

impl Layout {
    /// Creates any missing identity, keys, certificates and configurations in the folder.
    pub fn prepare(wanted: Wanted) -> anyhow::Result<(Layout, Front)> {
        let Wanted { dir, controllers, timeouts, store, listen, port_base, members, secrets_key } = wanted;
        private_dir(&dir)?;
        let lock = lock(&dir)?;
        let slots = Slots::prepare(&dir, controllers)
            .map_err(|error| Failure::state(format!("{}: {error}", dir.display())))?;
        let cluster_id =
            keep(&dir.join("cluster-id"), || Ok(format!("{:032x}", crate::system::random_id())))?;
        let (ports, front) = Ports::choose(listen, port_base, slots.span())?;
        let copies = slots.started.iter().map(|slot| folder_of(&dir, *slot)).collect();
        let identity = Identity::prepare(&dir, secrets_key, copies, &cluster_id)?;
        let layout = Layout { dir, ports, slots, members, identity, _lock: lock };
        let store = store.unwrap_or_else(|| layout.last_store());
        for slot in &layout.slots.started {
            layout.prepare_controller(*slot, &cluster_id, timeouts, &store)?;
        }
        for member in &layout.members {
            private_dir(&layout.member_dir(&member.name))?;
            let entry = serde_json::to_vec_pretty(member).context("members")?;
            write_by_rename(&layout.member_entry(&member.name), &entry, 0o600)?;
        }
        private_dir(&layout.logs())?;
        Ok((layout, Front::new(front).context("the front port")?))
    }

    /// Returns the store's settings of the last start. A start without the flag must not lose the bucket.
    fn last_store(&self) -> StoreConfig {
        let read = |slot: &usize| fs::read(folder_of(&self.dir, *slot).join("config.json")).ok();
        let text = self.slots.started.iter().find_map(read).unwrap_or_default();
        serde_json::from_slice::<ControllerConfig>(&text)
            .map_or_else(|_| self.first_store(), |config| config.store)
    }

    /// Returns limits that suit the disk, which the replicas share. It has other files too, so a small one lowers none.
    fn first_store(&self) -> StoreConfig {
        let disk = nix::sys::statvfs::statvfs(&self.dir);
        let disk_bytes = disk.map_or(0, |disk| disk.blocks().saturating_mul(disk.fragment_size()));
        let suited = StoreConfig::for_disk(disk_bytes / self.slots.started.len().max(1) as u64);
        std::cmp::max_by_key(suited, StoreConfig::default(), |store| store.max_mib)
    }

    fn prepare_controller(
        &self,
        i: usize,
        cluster_id: &str,
        timeouts: Timeouts,
        store: &StoreConfig,
    ) -> anyhow::Result<()> {
        let name = controller_name(i);
        let dir = self.controller_dir(&name);
        let replicas = self.ports.replicas.iter().enumerate().map(|(i, ports)| ReplicaConfig {
            id: i as u64 + 1,
            name: controller_name(i),
            api: ports.api.into(),
            agents: ports.agents.into(),
            raft: ports.raft.into(),
        });
        let config = ControllerConfig {
            name,
            cluster_id: cluster_id.to_owned(),
            data_dir: dir.clone(),
            replicas: replicas.collect(),
            join: self.slots.has_changed,
            ops: self.ports.replicas[i].ops,
            ops_token_file: None,
            listen: None,
            loopback_api: false,
            names: Vec::new(),
            history: HistoryConfig::default(),
            terraform: TerraformConfig { root: Some(self.burst_root()), ..TerraformConfig::default() },
            secrets_key: Some(self.identity.key_file.clone()),
            authority: None,
            price_feeds: Vec::new(),
            notifier_urls: Vec::new(),
            probe_urls: Vec::new(),
            backups: None,
            finished_jobs_memory_mib: None,
            election_timeout_ms: timeouts.election_ms,
            start_patience_seconds: timeouts.start_seconds,
            store: store.clone(),
        };
        let text = serde_json::to_vec_pretty(&config).context("configuration")?;
        Ok(write_by_rename(&dir.join("config.json"), &text, 0o600)?)
    }

    /// Folder of a replica.
    pub fn controller_dir(&self, name: &str) -> PathBuf {
        self.dir.join("controllers").join(name)
    }

    /// Folder of a member.
    pub fn member_dir(&self, name: &str) -> PathBuf {
        self.dir.join("members").join(name)
    }

    /// A member's entry, as a file of its own.
    pub fn member_entry(&self, name: &str) -> PathBuf {
        self.dir.join("members").join(format!("{name}.json"))
    }

    /// Folder of members that burst pools made.
    pub fn burst_root(&self) -> PathBuf {
        self.dir.join("burst")
    }

    /// Folder of all logs.
    pub fn logs(&self) -> PathBuf {
        self.dir.join("logs")
    }

    /// The administrator's kubeconfig.
    pub fn kubeconfig(&self) -> PathBuf {
        self.dir.join("kubeconfig")
    }

    /// Returns the administrator's connection settings for the front port.
    pub fn target(&self) -> Target {
        let shown = self.identity.shown();
        Target {
            server: format!("https://{}", self.ports.front),
            ca: shown.trusted.clone().into_bytes(),
            identity: Some((shown.own.certificate.clone().into_bytes(), shown.own.key.clone().into_bytes())),
            token: None,
            plugin: None,
            list: None,
            namespace: "default".to_owned(),
        }
    }

    /// Returns the pin with which a joining agent verifies the hub.
    pub fn ca_pin(&self) -> String {
        self.identity.shown().ca_pin.clone()
    }

    /// Rewrites the kubeconfig if the certificates changed.
    pub fn follow_identity(&self) -> anyhow::Result<()> {
        if self.identity.follow()? { self.publish_kubeconfig() } else { Ok(()) }
    }

    /// The administrator's bearer token, made once by the hub.
    pub fn token_file(&self) -> PathBuf {
        self.dir.join("pki/admin.token")
    }

    /// Returns a kubeconfig for the front, for a user with a token.
    pub fn kubeconfig_with_token(&self, user: &str, namespace: &str, token: &str) -> Value {
        let target = self.target();
        let cluster = json!({"server": target.server, "certificate-authority-data": BASE64_STANDARD.encode(&target.ca)});
        let kubeconfig = json!({
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "muster",
            "clusters": [{"name": "muster", "cluster": cluster}],
            "contexts": [{"name": "muster", "context": {"cluster": "muster", "user": user, "namespace": namespace}}],
            "users": [{"name": user, "user": {"token": token}}],
        });
        with_replicas(kubeconfig, &self.replica_urls())
    }

    fn replica_urls(&self) -> Vec<String> {
        self.slots.kept.iter().map(|slot| format!("https://{}", self.ports.replicas[*slot].api)).collect()
    }

    /// Writes the kubeconfig: the front as the current context, and one context per replica.
    pub fn publish_kubeconfig(&self) -> anyhow::Result<()> {
        let shown = self.identity.shown();
        let token = fs::read_to_string(self.token_file()).context("the administrator's token")?;
        let servers = std::iter::once(("muster".to_owned(), self.ports.front)).chain(
            self.slots
                .kept
                .iter()
                .map(|slot| (format!("muster-{}", slot + 1), self.ports.replicas[*slot].api)),
        );
        let servers: Vec<(String, SocketAddr)> = servers.collect();
        let ca = BASE64_STANDARD.encode(&shown.trusted);
        let cluster = |(name, address): &(String, SocketAddr)| json!({"name": name, "cluster": {"server": format!("https://{address}"), "certificate-authority-data": ca}});
        let context = |(name, _): &(String, SocketAddr)| json!({"name": name, "context": {"cluster": name, "user": "muster-admin", "namespace": "default"}});
        let kubeconfig = json!({
            "apiVersion": "v1",
            "kind": "Config",
            "current-context": "muster",
            "clusters": servers.iter().map(cluster).collect::<Vec<_>>(),
            "contexts": servers.iter().map(context).collect::<Vec<_>>(),
            "users": [{"name": "muster-admin", "user": {
                "client-certificate-data": BASE64_STANDARD.encode(&shown.admin.certificate),
                "client-key-data": BASE64_STANDARD.encode(&shown.admin.key),
                "token": token.trim(),
            }}],
        });
        let kubeconfig = with_replicas(kubeconfig, &self.replica_urls());
        // JSON is YAML: every client reads it.
        let text = serde_json::to_vec_pretty(&kubeconfig).context("kubeconfig")?;
        Ok(write_by_rename(&self.kubeconfig(), &text, 0o600)?)
    }
}
