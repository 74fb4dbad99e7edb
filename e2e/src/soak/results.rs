//! Each acknowledged result is read back. Most are then removed, and all jobs expire, so that the hub's state stays level.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use http::Method;
use serde_json::json;

use super::site::Site;
use crate::local::job_path;

/// The first results stay through all faults of the test.
const LASTING: usize = 10;
/// A later result stays until it has this many successors, which takes several rounds of faults.
const RECENT: usize = 12;
const JOB_TTL_SECONDS: u32 = 120;
const EXPIRY_PAUSE: Duration = Duration::from_secs(15);
pub const EXPIRING_JOBS: &str = "jobs with a time to live";

/// An acknowledged result.
pub struct Acknowledged {
    /// The command that fetches it, without `--to`.
    pub fetch: String,
    /// The command that removes it.
    pub remove: String,
    /// The path and the content of each file.
    pub files: Vec<(PathBuf, Vec<u8>)>,
}

impl Acknowledged {
    async fn read_back(&self, site: &Site) -> anyhow::Result<()> {
        let folder = tempfile::tempdir_in(site.path("."))?;
        if let Err(refusal) = site.muster(&format!("{} --to {}", self.fetch, folder.path().display())).await?
        {
            site.fail(&refusal.to_string());
            return Ok(());
        }
        for (path, content) in &self.files {
            if fs::read(folder.path().join(path)).ok().as_ref() == Some(content) {
                site.count("files read back");
            } else {
                site.fail(&format!("`muster {}`: {} is missing or differs", self.fetch, path.display()));
            }
        }
        Ok(())
    }
}

/// The results that have not been read back yet, oldest first.
#[derive(Default)]
pub struct Results(Vec<Acknowledged>);

impl Results {
    pub async fn add(&mut self, site: &Site, result: Acknowledged) -> anyhow::Result<()> {
        self.0.push(result);
        if self.0.len() > LASTING + RECENT {
            let old = self.0.remove(LASTING);
            old.read_back(site).await?;
            // A repeated removal finds nothing.
            if site.muster(&old.remove).await?.is_ok() {
                site.count("removed results");
            }
        }
        Ok(())
    }

    pub async fn read_back(&self, site: &Site) -> anyhow::Result<()> {
        for result in &self.0 {
            result.read_back(site).await?;
        }
        Ok(())
    }
}

/// Gives each job a time to live. A patch that meets a fault is sent again in the next round.
pub async fn expire_jobs(site: &Site) -> anyhow::Result<()> {
    let api = site.federation.api();
    let patch = json!({"spec": {"ttlSecondsAfterFinished": JOB_TTL_SECONDS}}).to_string();
    while site.goes_on_after(EXPIRY_PAUSE).await {
        let list = site.federation.get("/apis/batch/v1/namespaces/default/jobs").await.unwrap_or_default();
        let jobs = list["items"].as_array().into_iter().flatten();
        for job in jobs.filter(|job| job["spec"]["ttlSecondsAfterFinished"].is_null()) {
            let path = job_path(job["metadata"]["name"].as_str().unwrap_or_default());
            let body = Some(("application/merge-patch+json", patch.clone().into()));
            let reply = api.request_within_limit(Method::PATCH, &path, body).await;
            if reply.is_ok_and(|reply| reply.status.is_success()) {
                site.count(EXPIRING_JOBS);
            }
        }
    }
    Ok(())
}
