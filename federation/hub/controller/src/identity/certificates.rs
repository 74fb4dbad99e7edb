//! This replica's certificate and trust roots. They are swapped live, so rotation and renewal drop no connections.
//!
//! The replica issues its own certificate at each start and at half its lifetime, and never writes it to disk.

use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use anyhow::Context;
use arc_swap::ArcSwap;
use muster_model::{Revision, TimeMs};
use rustls::{ClientConfig, ServerConfig};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;
use tokio::sync::watch;

use super::authorities::{AuthorityError, AuthoritySet};
use super::pki::{Authority, CERTIFICATE_LIFETIME};
use super::tls::{ClientAuth, TlsError, TlsMaterial};
use super::validity::Validity;
use crate::clock::now;
use crate::config::{ControllerConfig, StartError};
use crate::secrets::Vault;

/// An error in activating certificates.
#[derive(Debug, thiserror::Error)]
pub enum CertificatesError {
    /// The authorities are unusable.
    #[error(transparent)]
    Authority(#[from] AuthorityError),
    /// A certificate could not be made.
    #[error(transparent)]
    Pki(#[from] crate::identity::pki::PkiError),
    /// The TLS library rejected the certificates.
    #[error(transparent)]
    Tls(#[from] TlsError),
}

/// The certificates of a replica. Clones share them.
#[derive(Clone)]
pub struct Certificates {
    inner: Arc<Inner>,
}

struct Inner {
    name: String,
    names: Vec<String>,
    current: ArcSwap<Current>,
    adopted: watch::Sender<Revision>,
}

/// The active certificates and TLS configurations.
struct Current {
    set: AuthoritySet,
    authority: Arc<Authority>,
    tls: TlsMaterial,
    issued_at: TimeMs,
    api: Arc<ServerConfig>,
    agents: Arc<ServerConfig>,
    raft: Arc<ServerConfig>,
}

impl Current {
    fn make(
        name: &str,
        names: &[String],
        set: AuthoritySet,
        now: TimeMs,
    ) -> Result<Current, CertificatesError> {
        let authority = set.issuing()?;
        let own = authority.issue_replica(name, names, now)?;
        let tls = TlsMaterial {
            trusted: set.bundle(),
            issuer: authority.certificate().to_owned(),
            certificate: own.certificate,
            key: own.key,
        };
        let server = |auth| Ok::<_, TlsError>(Arc::new(tls.server(auth)?));
        Ok(Current {
            api: server(ClientAuth::Optional)?,
            agents: server(ClientAuth::Members)?,
            raft: server(ClientAuth::Required)?,
            authority: Arc::new(authority),
            set,
            tls,
            issued_at: now,
        })
    }
}

impl Certificates {
    /// Issues a certificate for replica `name` under these authorities; `names` are its host names and addresses.
    ///
    /// # Errors
    /// If the certificate cannot be issued.
    pub fn new(
        name: &str,
        names: Vec<String>,
        set: AuthoritySet,
        now: TimeMs,
    ) -> Result<Certificates, CertificatesError> {
        let current = Current::make(name, &names, set, now)?;
        let inner = Inner {
            name: name.to_owned(),
            names,
            current: ArcSwap::from_pointee(current),
            adopted: watch::channel(Revision::default()).0,
        };
        Ok(Certificates { inner: Arc::new(inner) })
    }

    /// Loads a replica's sealing keys and authorities from disk, and issues its certificate.
    ///
    /// # Errors
    /// Its key file or its copy of the authorities cannot be used, or no certificate can be made.
    pub fn open(config: &ControllerConfig) -> anyhow::Result<(Vault, Certificates)> {
        let unusable = || StartError::Keys(config.key_file());
        let vault = Vault::open(&config.key_file()).with_context(unusable)?;
        let own = config.authority_file();
        let file = config.authority.as_ref().filter(|_| !own.exists()).unwrap_or(&own);
        let authorities = AuthoritySet::read(file, &vault, config.cluster()).with_context(unusable)?;
        let certificates = Certificates::new(&config.name, names(config), authorities, now())?;
        Ok((vault, certificates))
    }

    /// Activates the authorities from revision `at` of their object.
    ///
    /// # Errors
    /// If the authorities are unusable; the previous ones stay active.
    pub fn adopt(&self, set: AuthoritySet, at: Revision, now: TimeMs) -> Result<(), CertificatesError> {
        self.replace(set, now)?;
        self.inner.adopted.send_replace(at);
        Ok(())
    }

    /// Renews the replica's certificate after half its lifetime.
    ///
    /// # Errors
    /// If the certificate cannot be issued.
    pub fn renew_if_due(&self, now: TimeMs) -> Result<bool, CertificatesError> {
        let current = self.inner.current.load();
        let half = current.issued_at.0 + CERTIFICATE_LIFETIME.0 / 2;
        // Also renew if the clock went back, since the certificate would not be valid yet.
        if now.0 < half && now >= current.issued_at {
            return Ok(false);
        }
        self.replace(current.set.clone(), now)?;
        Ok(true)
    }

    fn replace(&self, set: AuthoritySet, now: TimeMs) -> Result<(), CertificatesError> {
        let made = Current::make(&self.inner.name, &self.inner.names, set, now)?;
        self.inner.current.store(Arc::new(made));
        Ok(())
    }

    /// Waits until the authorities of this revision, or newer ones, are in use here.
    pub async fn until(&self, revision: Revision) {
        // The sender lives as long as `self`.
        let _ = self.inner.adopted.subscribe().wait_for(|adopted| *adopted >= revision).await;
    }

    /// Returns a port's TLS server configuration for the next handshake.
    pub fn server(&self, auth: ClientAuth) -> Arc<ServerConfig> {
        let current = self.inner.current.load();
        Arc::clone(match auth {
            ClientAuth::Optional => &current.api,
            ClientAuth::Members => &current.agents,
            ClientAuth::Required => &current.raft,
        })
    }

    /// Returns the TLS client configuration for dialling another replica.
    ///
    /// # Errors
    /// If TLS cannot be set up.
    pub fn client_to_replica(&self, replica: &str) -> Result<ClientConfig, TlsError> {
        self.inner.current.load().tls.client_to_replica(replica)
    }

    /// The validity of this replica's certificate.
    pub fn validity(&self) -> Validity {
        let starts = self.inner.current.load().issued_at;
        Validity { starts, ends: starts.plus(CERTIFICATE_LIFETIME) }
    }

    /// The host names and addresses in this replica's certificate.
    pub fn names(&self) -> &[String] {
        &self.inner.names
    }

    /// The authority that issues.
    pub fn authority(&self) -> Arc<Authority> {
        Arc::clone(&self.inner.current.load().authority)
    }

    /// Returns the active authority set.
    pub fn set(&self) -> AuthoritySet {
        self.inner.current.load().set.clone()
    }

    /// Returns the certificates of all trusted authorities.
    pub fn trusted(&self) -> Vec<CertificateDer<'static>> {
        let bundle = self.set().bundle();
        CertificateDer::pem_slice_iter(bundle.as_bytes()).filter_map(Result::ok).collect()
    }
}

/// Returns the names for a replica's certificate: advertised hosts, listen address, loopback and configured names.
pub fn names(config: &ControllerConfig) -> Vec<String> {
    let own = config.own().into_iter().flat_map(|own| [&own.api, &own.agents, &own.raft]);
    let own = own.map(|address| address.host.to_str().into_owned());
    let here = [Ipv4Addr::LOCALHOST.into()].into_iter().chain(config.listen);
    let mut all: Vec<String> = own.chain(here.map(|address: IpAddr| address.to_string())).collect();
    all.extend(config.names.iter().cloned());
    all.retain(|name| !name.parse().is_ok_and(|address: IpAddr| address.is_unspecified()));
    all.sort_unstable();
    all.dedup();
    all
}
