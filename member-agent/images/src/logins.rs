//! The passwords for registries, from Docker's configuration files as Secrets hold them.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde_json::Value;

use crate::image::name_of;

const DOCKER_HUB: &str = "docker.io";

/// The logins of one pod. It has no `Debug`, so that no password reaches a log.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Logins(Vec<Login>);

#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Login {
    /// The registry, in which a label may be `*`.
    host: String,
    /// The beginning of the repositories for which it is meant.
    prefix: String,
    pub(crate) user: String,
    pub(crate) password: String,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Entry {
    username: String,
    password: String,
    /// `USER:PASSWORD` in base64.
    auth: String,
}

impl Logins {
    /// Adds the logins of a `.dockerconfigjson`, or of the older `.dockercfg`. The error never quotes the file.
    pub fn add(&mut self, file: &[u8]) -> Result<(), &'static str> {
        const SHAPE: &str = "it is no Docker configuration with `auths`";
        let file = file.strip_prefix("\u{feff}".as_bytes()).unwrap_or(file);
        let whole: Value = serde_json::from_slice(file).map_err(|_| SHAPE)?;
        let entries = BTreeMap::<String, Entry>::deserialize(whole.get("auths").unwrap_or(&whole));
        let logins =
            entries.map_err(|_| SHAPE)?.into_iter().filter_map(|(url, entry)| Login::of(&url, entry));
        let before = self.0.len();
        self.0.extend(logins);
        if self.0.len() == before {
            return Err("it has no password; those of a credential helper cannot be used");
        }
        Ok(())
    }

    /// Returns the logins for a repository, the most specific first.
    pub(crate) fn of(&self, host: &str, repository: &str) -> Vec<&Login> {
        let applies = |login: &&Login| login.is_for(host) && repository.starts_with(&login.prefix);
        let mut found: Vec<&Login> = self.0.iter().filter(applies).collect();
        found.sort_by_key(|login| std::cmp::Reverse(login.prefix.len()));
        found
    }

    pub(crate) fn fingerprints(&self) -> impl Iterator<Item = String> {
        self.0.iter().map(Login::fingerprint)
    }
}

impl Login {
    fn of(url: &str, entry: Entry) -> Option<Login> {
        let url = url.trim_start_matches("https://").trim_start_matches("http://");
        let (host, path) = url.split_once('/').unwrap_or((url, ""));
        let prefix = if ["v1", "v2"].contains(&path.trim_end_matches('/')) { "" } else { path };
        let is_docker_hub = ["index.docker.io", "registry-1.docker.io"].contains(&host);
        let host = if is_docker_hub { DOCKER_HUB } else { host };

        let decoded = STANDARD.decode(entry.auth.trim()).ok().and_then(|bytes| String::from_utf8(bytes).ok());
        let (user, password) = match decoded.as_deref().and_then(|pair| pair.split_once(':')) {
            // `echo USER:PASSWORD | base64` adds a line break.
            Some((user, password)) => (user.to_owned(), password.trim_end_matches('\n').to_owned()),
            None => (entry.username, entry.password),
        };
        (!password.is_empty()).then(|| Login {
            host: host.to_owned(),
            prefix: prefix.to_owned(),
            user,
            password,
        })
    }

    fn is_for(&self, host: &str) -> bool {
        let has_equal_length = self.host.split('.').count() == host.split('.').count();
        has_equal_length
            && self.host.split('.').zip(host.split('.')).all(|(own, other)| own == "*" || own == other)
    }

    /// Identifies the login on disk, where its password must not be.
    pub(crate) fn fingerprint(&self) -> String {
        name_of(&[&self.host, &self.prefix, &self.user, &self.password])
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_login_goes_only_to_its_registry() {
        let mut logins = Logins::default();
        let file = r#"{"auths": {
            "https://index.docker.io/v1/": {"auth": "aHViOmE6Ygo="},
            "*.corp.example": {"username": "any", "password": "x"},
            "eu.corp.example/vision": {"username": "vision", "password": "y"},
            "lab:5000": {}}}"#;
        logins.add(file.as_bytes()).unwrap();
        logins.add(br#"{"old.example": {"username": "old", "password": "z"}}"#).unwrap();
        let users = |host, repository| -> Vec<&str> {
            logins.of(host, repository).iter().map(|login| login.user.as_str()).collect()
        };
        assert_eq!(logins.of("docker.io", "library/python")[0].password, "a:b");
        assert_eq!(users("eu.corp.example", "vision/train"), ["vision", "any"]);
        assert_eq!(users("eu.corp.example", "speech/train"), ["any"]);
        assert_eq!(users("old.example", "a"), ["old"]);
        for host in ["corp.example", "eu.corp.example.evil", "eu.corp.example:5000", "lab:5000"] {
            assert_eq!(users(host, "a"), [""; 0], "{host}");
        }
        assert!(logins.add(br#"{"auths": {"lab": {}}, "credsStore": "desktop"}"#).is_err());
    }
}
