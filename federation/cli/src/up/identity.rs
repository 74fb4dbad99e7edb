//! Keys and certificates of a federation: sealing keys, certificate authorities, and the administrator's certificate.
//! Anything that expired since the last start is renewed automatically.
//!
//! ```text
//!  DIR/keys/secrets.key                       created once; sealed data is unreadable without it
//!  DIR/controllers/NAME/authority.sealed      authorities and their keys, sealed with it; kept by each replica
//!  DIR/pki/ca.crt, admin.crt, admin.key       trusted authorities, and the administrator's credential
//! ```

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context;
use muster_controller::authorities::{AuthoritySet, write_sealed};
use muster_controller::pki::{Authority, Issued, ca_pin, is_fresh};
use muster_controller::secrets::{Vault, add_key};
use muster_model::TimeMs;
use parking_lot::Mutex;

use crate::exit::Failure;
use crate::private_files::{private_dir, write_by_rename};

const COPY: &str = "authority.sealed";

/// Keys and certificates of a federation.
pub struct Identity {
    /// The sealing keys.
    pub key_file: PathBuf,
    source: Source,
    shown: Mutex<Arc<Shown>>,
}

/// Certificates that clients need.
pub struct Shown {
    /// The certificates of all authorities that are trusted, in PEM.
    pub trusted: String,
    /// Pin of the issuing authority.
    pub ca_pin: String,
    /// The administrator's certificate.
    pub admin: Issued,
    /// The certificate of `muster up` itself, which must work while the administrator is disabled. It is never stored.
    pub own: Issued,
}

impl Identity {
    /// Creates missing keys and certificates and renews expired ones. `replicas` are the folders of the replicas.
    pub fn prepare(
        dir: &Path,
        key_file: Option<PathBuf>,
        replicas: Vec<PathBuf>,
        cluster_id: &str,
    ) -> anyhow::Result<Identity> {
        let now = crate::system::now();
        // Replicas have folders of their own.
        let key_file = key_file.map(std::path::absolute).transpose()?;
        let pki = dir.join("pki");
        private_dir(&pki)?;
        let cluster_id = u128::from_str_radix(cluster_id, 16)
            .map_err(|_| Failure::state(format!("{}: not a number", dir.join("cluster-id").display())))?;
        let copies = all_replicas(dir);
        let vault = vault(dir, key_file.as_deref(), !copies.is_empty())?;
        let key_file = key_file.unwrap_or_else(|| own_key_file(dir));
        let set = match newest(&copies, &vault, cluster_id)? {
            Some(set) => set,
            None => founding(&pki, now)?,
        };
        for folder in replicas {
            private_dir(&folder)?;
            let copy = folder.join(COPY);
            // A replica that missed a rotation could not connect to the others.
            let is_newest = copy.exists()
                && AuthoritySet::read(&copy, &vault, cluster_id).is_ok_and(|own| own.since() >= set.since());
            if !is_newest {
                write_sealed(&copy, &set.seal(&vault, vault.first(), cluster_id)?)
                    .map_err(|error| Failure::state(error.to_string()))?;
            }
        }
        // Every replica has a sealed copy, so remove the plaintext key that older versions left here.
        let _ = fs::remove_file(pki.join("ca.key"));
        let source = Source { pki, copies: all_replicas(dir), vault, cluster_id };
        let shown = source.shown(&set, now)?;
        Ok(Identity { key_file, source, shown: Mutex::new(Arc::new(shown)) })
    }

    /// Returns the current certificates for clients.
    pub fn shown(&self) -> Arc<Shown> {
        Arc::clone(&self.shown.lock())
    }

    /// Issues a certificate with the rights of a gateway.
    pub fn issue_gateway(&self, user: &str) -> anyhow::Result<Issued> {
        let Source { copies, vault, cluster_id, .. } = &self.source;
        let set = newest(copies, vault, *cluster_id)?
            .ok_or_else(|| Failure::state("the hub's authority is gone"))?;
        Ok(set.issuing()?.issue_user(user, &[muster_kubeapi::access::GATEWAYS], crate::system::now())?)
    }

    /// Reloads the hub's authorities and renews the administrator's certificate after half its lifetime. Returns
    /// whether either changed.
    pub fn follow(&self) -> anyhow::Result<bool> {
        self.source.vault.follow_file();
        let Some(set) = newest(&self.source.copies, &self.source.vault, self.source.cluster_id)? else {
            return Ok(false);
        };
        let (next, before) = (self.source.shown(&set, crate::system::now())?, self.shown());
        let changed = next.trusted != before.trusted || next.admin.certificate != before.admin.certificate;
        *self.shown.lock() = Arc::new(next);
        Ok(changed)
    }
}

/// Files and keys from which the certificates are loaded.
struct Source {
    pki: PathBuf,
    copies: Vec<PathBuf>,
    vault: Vault,
    cluster_id: u128,
}

impl Source {
    fn shown(&self, set: &AuthoritySet, now: TimeMs) -> anyhow::Result<Shown> {
        let authority = set.issuing()?;
        let trusted = set.bundle();
        let file = self.pki.join("ca.crt");
        if fs::read_to_string(&file).ok().as_ref() != Some(&trusted) {
            write_by_rename(&file, trusted.as_bytes(), 0o600)?;
        }
        let admin = admin(&self.pki, &authority, now)?;
        let own = authority.issue_user("system:muster:up", &["system:masters"], now)?;
        Ok(Shown { ca_pin: ca_pin(authority.certificate()), trusted, admin, own })
    }
}

/// Returns the paths of the sealed authorities of all current and former replicas in this folder.
fn all_replicas(dir: &Path) -> Vec<PathBuf> {
    let folders = fs::read_dir(dir.join("controllers")).into_iter().flatten().flatten();
    folders.map(|folder| folder.path().join(COPY)).filter(|copy| copy.exists()).collect()
}

fn own_key_file(dir: &Path) -> PathBuf {
    dir.join("keys/secrets.key")
}

/// Opens the sealing keys. Only a new federation gets new keys; in an existing one, missing keys are an error.
fn vault(dir: &Path, given: Option<&Path>, is_old: bool) -> anyhow::Result<Vault> {
    let own = own_key_file(dir);
    if given.is_none() && !is_old && !own.exists() {
        add_key(&own).map_err(|error| Failure::state(error.to_string()))?;
    }
    let opened = Vault::open(given.unwrap_or(&own));
    Ok(opened.map_err(|error| Failure::state(error.to_string()))?)
}

/// The newest of the replicas' authorities; `None` in a new federation.
fn newest(copies: &[PathBuf], vault: &Vault, cluster_id: u128) -> anyhow::Result<Option<AuthoritySet>> {
    let mut sets = Vec::new();
    for copy in copies {
        let set = AuthoritySet::read(copy, vault, cluster_id);
        sets.push(set.map_err(|error| Failure::state(format!("{}: {error}", copy.display())))?);
    }
    Ok(sets.into_iter().max_by_key(AuthoritySet::since))
}

/// Generates the authority of a new federation, or loads the plaintext one that an older version left.
fn founding(pki: &Path, now: TimeMs) -> anyhow::Result<AuthoritySet> {
    let (certificate, key) = (pki.join("ca.crt"), pki.join("ca.key"));
    if !key.exists() {
        return Ok(AuthoritySet::generate(now)?);
    }
    let read = |path: &Path| fs::read_to_string(path).with_context(|| path.display().to_string());
    Ok(AuthoritySet::of(Issued { certificate: read(&certificate)?, key: read(&key)? }, now))
}

/// Returns the stored administrator certificate if half its lifetime is left and its authority still issues; else
/// issues a new one.
fn admin(pki: &Path, authority: &Authority, now: TimeMs) -> anyhow::Result<Issued> {
    let (certificate, key) = (pki.join("admin.crt"), pki.join("admin.key"));
    let there = fs::read_to_string(&certificate).and_then(|text| Ok((text, fs::read_to_string(&key)?)));
    if let Ok((certificate, key)) = there
        && is_fresh(&certificate, authority.certificate(), now)
    {
        return Ok(Issued { certificate, key });
    }
    let issued = authority.issue_user("muster-admin", &["system:masters"], now)?;
    // Write the key first, so that a certificate never exists without its key.
    write_by_rename(&key, issued.key.as_bytes(), 0o600)?;
    write_by_rename(&certificate, issued.certificate.as_bytes(), 0o600)?;
    Ok(issued)
}
