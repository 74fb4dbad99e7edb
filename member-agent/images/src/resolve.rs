//! Finds an image's digest and settings without its layers, for a runtime that downloads them itself.

use std::collections::BTreeMap;

use oci_client::secrets::RegistryAuth;
use parking_lot::Mutex;

use crate::error::{Error, Result};
use crate::logins::Login;
use crate::registry::{Session, Source};
use crate::{Config, Registries, Request};

/// The most answers that are remembered.
const KNOWN_MAX: usize = 128;

/// An image at the registry or mirror that has granted access to it. It has no `Debug`, because of the password.
#[derive(Clone)]
pub struct Resolved {
    pub registry: String,
    pub repository: String,
    pub digest: String,
    /// The digest to which its name points, which may be that of a list of platforms.
    pub named_digest: String,
    pub config: Config,
    /// The user and password that were accepted.
    pub login: Option<(String, String)>,
    pub(crate) login_fingerprint: Option<String>,
}

/// Asks registries about images, and remembers their answers.
pub struct Resolver {
    registries: Registries,
    /// By the whole name at the source.
    known: Mutex<BTreeMap<String, Known>>,
}

#[derive(Clone)]
struct Known {
    named_digest: String,
    digest: String,
    config: Config,
}

impl Resolver {
    pub fn new(registries: Registries) -> Resolver {
        Resolver { registries, known: Mutex::default() }
    }

    /// Tries each source in turn. The error has the reason of each.
    pub async fn resolve(&self, request: &Request) -> Result<Resolved> {
        let mut reasons = Vec::new();
        for source in self.registries.sources(&request.reference, &request.logins) {
            match Box::pin(self.resolve_at(&source)).await {
                Ok(resolved) => return Ok(resolved),
                Err(error) => reasons.push(error),
            }
        }
        Err(Error::NoSource(reasons))
    }

    async fn resolve_at(&self, source: &Source) -> Result<Resolved> {
        let session = self.registries.connect(source).await?;
        let login = match &session.auth {
            RegistryAuth::Basic(user, password) => Some((user.clone(), password.clone())),
            _ => None,
        };
        let Known { named_digest, digest, config } = self.look_up(source.reference.whole(), session).await?;
        Ok(Resolved {
            registry: source.reference.registry().to_owned(),
            repository: source.reference.repository().to_owned(),
            config,
            digest,
            named_digest,
            login,
            login_fingerprint: source.login.as_ref().map(Login::fingerprint),
        })
    }

    /// Fetches manifest and settings only if the name points to another image than the last time.
    async fn look_up(&self, name: String, session: Session) -> Result<Known> {
        let earlier = self.known.lock().get(&name).cloned();
        if let Some(earlier) = earlier
            && session.named_digest().await? == earlier.named_digest
        {
            return Ok(earlier);
        }
        let remote = session.open().await?;
        let config = remote.config().await?;
        let found = Known { named_digest: remote.named_digest, digest: remote.digest, config };
        let mut known = self.known.lock();
        if known.len() >= KNOWN_MAX {
            known.clear();
        }
        known.insert(name, found.clone());
        Ok(found)
    }
}
