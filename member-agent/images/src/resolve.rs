//! Finds an image's digest and settings without its layers, for a runtime that downloads them itself.

use anyhow::{Result, anyhow};

use crate::registry::Source;
use crate::{Config, Registries, Request};

/// An image at the registry or mirror that has granted access to it. It has no `Debug`, because of the password.
#[derive(Clone)]
pub struct Resolved {
    pub registry: String,
    pub repository: String,
    pub digest: String,
    pub config: Config,
    /// The user and password that were accepted.
    pub login: Option<(String, String)>,
}

impl Registries {
    /// Tries each source in turn. The error has the reason of each.
    pub async fn resolve(&self, request: &Request) -> Result<Resolved> {
        let mut reasons = Vec::new();
        for source in self.sources(&request.reference, &request.logins) {
            match self.resolve_at(&source).await {
                Ok(resolved) => return Ok(resolved),
                Err(error) => reasons.push(format!("{error:#}")),
            }
        }
        reasons.dedup();
        Err(anyhow!(reasons.join("; ")))
    }

    async fn resolve_at(&self, source: &Source) -> Result<Resolved> {
        let remote = self.open(source).await?;
        Ok(Resolved {
            registry: source.reference.registry().to_owned(),
            repository: source.reference.repository().to_owned(),
            config: remote.config().await?,
            digest: remote.digest,
            login: source.login.as_ref().map(|login| (login.user.clone(), login.password.clone())),
        })
    }
}
