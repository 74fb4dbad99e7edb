//! The Secrets of `muster run`. Values from the caller go into one that the job owns, and the Job has only its name.

use std::io::Read;
use std::path::{Path, PathBuf};

use clap::Args;
use http::{Method, StatusCode};
use muster_api::url::escape;
use muster_model::annotation;
use serde_json::{Value, json};

use super::env_file::{self, Values};
use super::headings::VARIABLES;
use crate::client::Api;
use crate::exit::Failure;
use crate::verbs::follow::tracked_job::TrackedJob;
use crate::verbs::print::screen::warn;

/// The limit of a Secret.
const FILE_BYTES_MAX: u64 = 1 << 20;

#[derive(Args)]
pub struct SecretArgs {
    /// Existing Secret whose keys become variables; may be repeated
    #[arg(long, value_name = "NAME", help_heading = VARIABLES)]
    secret: Vec<String>,
    /// File with NAME=VALUE lines, which go into a Secret that the job owns; may be repeated
    #[arg(long, value_name = "FILE", help_heading = VARIABLES)]
    pub env_file: Vec<PathBuf>,
    /// Variable of your environment that goes into that Secret; may be repeated
    #[arg(long, value_name = "NAME", help_heading = VARIABLES)]
    secret_env: Vec<String>,
}

/// The caller's values for one job.
pub struct OwnSecret {
    pub name: String,
    values: Values,
}

impl SecretArgs {
    /// Reads the caller's values, and names all Secrets in the Job.
    pub fn add_to(&self, job: &mut Value) -> Result<Option<OwnSecret>, Failure> {
        // Clap's own error would repeat the value.
        if self.secret.iter().chain(&self.secret_env).any(|name| name.contains('=')) {
            return Err(Failure::usage(
                "--secret and --secret-env take only a name, because other users can see arguments; export the variable, and use --secret-env NAME",
            ));
        }
        let values = self.values()?;
        let name = format!(
            "{}-env-{:08x}",
            job["metadata"]["name"].as_str().unwrap_or_default(),
            crate::system::random_id() as u32
        );
        let own = (!values.is_empty()).then_some(OwnSecret { name, values });
        let names = self.secret.iter().chain(own.iter().map(|own| &own.name));
        let sources: Vec<Value> = names.map(|name| json!({"secretRef": {"name": name}})).collect();
        if !sources.is_empty() {
            job["spec"]["template"]["spec"]["containers"][0]["envFrom"] = sources.into();
        }
        if let Some(own) = &own {
            job["metadata"]["annotations"][annotation::OWN_SECRET] = json!(own.name);
        }
        Ok(own)
    }

    /// Refuses a Secret that does not exist, for which the pod would wait with its GPUs.
    pub async fn check(&self, api: &Api) -> Result<(), Failure> {
        for name in &self.secret {
            if api.request(Method::GET, &path(api, name), None).await?.status == StatusCode::NOT_FOUND {
                return Err(Failure::negative(format!(
                    "--secret: the namespace {} has no Secret {name:?}; create it, or use --secret-env for a variable of yours",
                    api.namespace
                )));
            }
        }
        Ok(())
    }

    fn values(&self) -> Result<Values, Failure> {
        let mut values = Values::new();
        for file in &self.env_file {
            let found = read(file)
                .map_err(|reason| Failure::input(format!("--env-file {}: {reason}", file.display())))?;
            if found.is_empty() {
                warn(&format!("muster: warning: --env-file {} has no variables", file.display()));
            }
            values.extend(found);
        }
        for (position, name) in (1..).zip(&self.secret_env) {
            // `--secret-env $TOKEN` puts the value in the name's place, so only a usual name is repeated.
            let is_usual = name.chars().all(|c| c.is_ascii_uppercase() || c == '_');
            let shown = if is_usual { name.clone() } else { format!("number {position}") };
            let unset = |_| {
                Failure::usage(format!(
                    "--secret-env {shown}: your environment has no such variable; export it"
                ))
            };
            values.insert(name.clone(), std::env::var(name).map_err(unset)?);
        }
        Ok(values)
    }
}

impl OwnSecret {
    pub fn has(&self, variable: &str) -> bool {
        self.values.contains_key(variable)
    }

    /// Stores the Secret before its job, so that no pod waits for it.
    pub async fn store(&self, api: &Api) -> Result<(), Failure> {
        let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": self.name}, "stringData": self.values});
        let reply = api.request(Method::POST, path(api, "").trim_end_matches('/'), Some(&secret)).await?;
        reply.json().map(drop).map_err(|failure| failure.about("the Secret for --env-file and --secret-env"))
    }

    /// Deletes the Secret of a job that was refused.
    pub async fn withdraw(&self, api: &Api) {
        if let Err(failure) =
            api.request(Method::DELETE, &path(api, &self.name), None).await.and_then(|reply| reply.json())
        {
            warn(&format!("muster: warning: the Secret {} remains: {failure}", self.name));
        }
    }
}

/// Makes a new job an owner of its Secret, which is deleted with the last of them.
pub async fn adopt(job: &TrackedJob) {
    let Some(name) = job.object["metadata"]["annotations"][annotation::OWN_SECRET].as_str() else { return };
    let owner = json!({"apiVersion": "batch/v1", "kind": "Job", "name": job.name.name, "uid": job.uid()});
    let patch = json!({"metadata": {"ownerReferences": [owner]}}).to_string();
    let body = Some(("application/strategic-merge-patch+json", patch.into()));
    let reply = job.api.request_within_limit(Method::PATCH, &path(&job.api, name), body).await;
    if let Err(failure) = reply.and_then(|reply| reply.json()) {
        warn(&format!("muster: warning: the Secret {name} will not be deleted with the job: {failure}"));
    }
}

pub fn path(api: &Api, name: &str) -> String {
    format!("/api/v1/namespaces/{}/secrets/{}", escape(&api.namespace), escape(name))
}

fn read(file: &Path) -> Result<Values, String> {
    let mut bytes = Vec::new();
    let read = std::fs::File::open(file).and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes));
    if read.map_err(|error| error.to_string())? as u64 == FILE_BYTES_MAX {
        return Err("it has 1 MiB or more, which no Secret holds; check the name".to_owned());
    }
    env_file::parse(&bytes, &|name| std::env::var(name).ok())
}
