//! Remembers on disk which image a name stood for, so that a runtime's own copy can start while the registry is away.
//!
//! Each record is a file, named by a hash of the image's name and of the login that the registry accepted. A request
//! without that login therefore does not find a private image.

use std::cmp::Reverse;
use std::path::{Path, PathBuf};
use std::time::SystemTime;
use std::{fs, io};

use muster_mutant::mutant;
use serde::{Deserialize, Serialize};

use crate::image::name_of;
use crate::{Config, Request, Resolved};

const RECORDS_MAX: usize = 1_024;

/// A folder of records. Its methods block.
#[derive(Clone)]
pub struct LastPulls(pub PathBuf);

#[derive(Serialize, Deserialize)]
pub struct LastPull {
    pub digest: String,
    /// Older agents did not record it.
    pub named_digest: Option<String>,
    pub config: Config,
}

impl From<&Resolved> for LastPull {
    fn from(image: &Resolved) -> LastPull {
        LastPull {
            digest: image.digest.clone(),
            named_digest: Some(image.named_digest.clone()),
            config: image.config.clone(),
        }
    }
}

impl LastPulls {
    /// Returns the newest answer that was given to one of the request's logins, or without a login.
    pub fn find(&self, request: &Request) -> Option<LastPull> {
        let logins = request.logins.fingerprints().map(Some).chain([None]);
        let newest =
            logins.map(|login| self.path(request, login.as_deref())).max_by_key(|path| written(path))?;
        serde_json::from_slice(&fs::read(newest).ok()?).ok()
    }

    /// Stores an answer, and deletes the oldest ones beyond the limit. A record that a crash has torn counts as absent.
    pub fn remember(&self, request: &Request, image: &Resolved) -> io::Result<()> {
        fs::create_dir_all(&self.0)?;
        let record = LastPull::from(image);
        fs::write(self.path(request, image.login_fingerprint.as_deref()), serde_json::to_vec(&record)?)?;
        let mut records: Vec<PathBuf> = fs::read_dir(&self.0)?.flatten().map(|entry| entry.path()).collect();
        records.sort_by_cached_key(|path| Reverse(written(path)));
        records.iter().skip(RECORDS_MAX).try_for_each(fs::remove_file)
    }

    fn path(&self, request: &Request, login: Option<&str>) -> PathBuf {
        let login = if mutant!(last_pulls_need_no_login) { None } else { login };
        self.0.join(name_of(&[&request.reference.whole(), login.unwrap_or_default()]))
    }
}

fn written(path: &Path) -> Option<SystemTime> {
    path.metadata().ok()?.modified().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Logins;

    #[test]
    fn a_request_without_a_login_finds_only_public_images() {
        let folder = tempfile::tempdir().unwrap();
        let pulls = LastPulls(folder.path().join("names"));
        for (name, login, want) in [("public:1", None, Some("sha256:1")), ("private:1", Some("team"), None)] {
            let request = Request::new(name, Logins::default()).unwrap();
            let image = Resolved {
                registry: String::new(),
                repository: String::new(),
                digest: "sha256:1".to_owned(),
                named_digest: "sha256:2".to_owned(),
                config: Config::default(),
                login: None,
                login_fingerprint: login.map(str::to_owned),
            };
            pulls.remember(&request, &image).unwrap();
            assert_eq!(pulls.find(&request).map(|pull| pull.digest).as_deref(), want, "{name}");
        }
    }

    #[cfg(debug_assertions)]
    #[test]
    fn a_mutant_that_forgets_the_login_is_caught() {
        let test: fn() = a_request_without_a_login_finds_only_public_images;
        muster_mutant::mutants::assert_each_is_caught(&[("last_pulls_need_no_login", test)]);
    }
}
