//! Creates the Job of `muster run`, `retry` or `notebook`, with its Secret, and in place of an older one.

use std::path::Path;

use http::{Method, StatusCode};
use muster_model::{Keep, annotation, label};
use serde_json::{Value, json};

use super::manifest::JobArgs;
use super::options::HubFacts;
use super::outputs::read_job;
use super::secrets::{self, OwnSecret};
use crate::client::Api;
use crate::exit::Failure;
use crate::verbs::data::files;
use crate::verbs::follow::tracked_job::{POLL, TrackedJob, check_outputs};
use crate::verbs::input::pick::{JobName, WORK};
use crate::verbs::jobs::workdir;
use crate::verbs::print::screen::warn;
use crate::verbs::requests::warnings;

pub struct Submission {
    pub manifest: Value,
    pub secret: Option<OwnSecret>,
    pub has_own_image: bool,
}

impl JobArgs {
    /// Builds the Job, and reads the values of its Secret. `keep` is the default of `--keep`.
    pub fn submission(&self, facts: &HubFacts, keep: &str) -> Result<Submission, Failure> {
        let mut manifest = self.manifest(facts)?;
        manifest["metadata"]["annotations"][annotation::FROM_FLAGS] = json!("true");
        manifest["spec"]["template"]["metadata"]["annotations"][annotation::CACHE] =
            json!((!self.pod.no_cache).to_string());
        manifest["metadata"]["annotations"][annotation::KEEP] =
            json!(super::keep::annotation(&self.pod.keep, keep)?);
        let secret = self.pod.secrets.add_to(&mut manifest)?;
        Ok(Submission { manifest, secret, has_own_image: self.pod.image.is_some() })
    }

    /// Sends the working folder, once it is known that the job can use it.
    pub async fn send_files(&self, api: &Api, manifest: &mut Value) -> Result<(), Failure> {
        workdir::check_hub(api, manifest).await?;
        if self.pod.keep.iter().any(|pattern| pattern != Keep::NONE) {
            files::require_kept_files(api, "the patterns of --keep").await?;
        }
        self.pod.secrets.check(api).await?;
        let names = workdir::Names {
            needed: &self.possible_paths(),
            secret: &self.pod.secrets.env_file,
            attached: &self.attach,
        };
        let git = workdir::send(api, manifest, Path::new(""), &names).await?;
        if git.is_some() {
            workdir::record_git(manifest, "Job", git.as_ref());
        }
        Ok(())
    }
}

impl Submission {
    /// Submits the Job, and prints the hub's warnings.
    pub async fn create(&self, api: Api) -> Result<TrackedJob, Failure> {
        let name = self.name(&api);
        if let Some(secret) = &self.secret {
            secret.store(&api).await?;
        }
        let about = |failure: Failure| failure.about(&name.to_string());
        let mut reply =
            api.request(Method::POST, &name.collection_path(), Some(&self.manifest)).await.map_err(about)?;
        // After any other failure the job may exist.
        if reply.status.is_client_error()
            && let Some(secret) = &self.secret
        {
            secret.withdraw(&api).await;
        }
        if reply.status == StatusCode::CONFLICT {
            // The Python package recognizes the start of this message.
            return Err(Failure::negative(format!(
                "--name: job {} already exists; choose another name, or delete that job, as `muster run --replace` does",
                name.name
            )));
        }
        // A warning about the default image would concern nothing that the user wrote.
        if !self.has_own_image {
            reply.warnings.retain(|warning| !warnings::is_about(warning, "image"));
        }
        warnings::print(&reply);
        let job = TrackedJob { object: reply.json()?, api, name };
        secrets::adopt(&job).await;
        Ok(job)
    }

    /// Deletes the job that has the name, and waits until it is gone. A new job that would be refused deletes nothing.
    pub async fn free_name(&self, api: &Api) -> Result<(), Failure> {
        let name = self.name(api);
        let object = read_job(api, &name).await?;
        if object.is_null() {
            return Ok(());
        }
        // Its member would delete these files.
        check_outputs(&name, &object).map_err(|failure| failure.about("--replace"))?;
        check_children(api, &name, &object).await?;
        let trial = api
            .request(Method::POST, &format!("{}?dryRun=All", name.collection_path()), Some(&self.manifest))
            .await?;
        if trial.status != StatusCode::CONFLICT {
            trial.json()?;
        }
        let old = TrackedJob { api: api.clone(), name, object };
        let options = json!({"propagationPolicy": "Background", "preconditions": {"uid": old.uid()}});
        api.request(Method::DELETE, &old.name.object_path(), Some(&options)).await?.json()?;
        let step = if old.has_ended() { "deleting" } else { "stopping" };
        warn(&format!(
            "{step} the earlier job/{}; `muster outputs --earlier` has its outputs",
            old.name.name
        ));
        while old
            .get(&old.name.object_path())
            .await?
            .json()
            .is_ok_and(|job| job["metadata"]["uid"] == old.uid())
        {
            tokio::time::sleep(POLL).await;
        }
        Ok(())
    }

    fn name(&self, api: &Api) -> JobName {
        let name = self.manifest["metadata"]["name"].as_str().unwrap_or_default().to_owned();
        JobName { kind: WORK[0], namespace: api.namespace.clone(), name }
    }
}

/// Refuses to replace a driver that has children. They would be deleted with it, and its successor would run them again.
async fn check_children(api: &Api, name: &JobName, job: &Value) -> Result<(), Failure> {
    if job["metadata"]["annotations"][annotation::HUB_ACCESS] != "true" {
        return Ok(());
    }
    let path = format!("{}?labelSelector={}%3D{}", name.collection_path(), label::PARENT, name.name);
    let children: Value = api.request(Method::GET, &path, None).await?.json()?;
    let count = children["items"].as_array().map_or(0, Vec::len);
    if count == 0 {
        return Ok(());
    }
    Err(Failure::negative(format!(
        "--replace: the jobs that job/{0} has submitted ({count}) would be deleted too; choose another --name, or run `muster cancel {0}` first",
        name.name
    )))
}
