//! The variables that a pod gets from its site and from its namespace's MLflow server. The pod's own values win.
//!
//! Those values may come from Secrets that arrive late, so the defaults are added anew for each try to start the pod.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use muster_member_machine::PodStart;
use muster_model::MemberName;
use muster_tracking::mlflow::{Error, Server, URI_VARIABLE};
use serde_json::json;

use crate::backend::{PodSpec, Variables};

/// The tag that is the same for a pod and those that replace it.
const WORK_TAG: &str = "muster.work";
const RUN_VARIABLE: &str = "MLFLOW_RUN_ID";
/// The longest delay that a server can cause to a start.
const PATIENCE: Duration = Duration::from_secs(5);

/// The defaults of one pod.
#[derive(Default)]
pub(crate) struct PodDefaults {
    site: Arc<BTreeMap<String, String>>,
    /// The tags of the pod's runs.
    tags: BTreeMap<&'static str, String>,
    has_hang_timeout: bool,
}

impl PodDefaults {
    pub(crate) fn new(
        site: Arc<BTreeMap<String, String>>,
        member: &MemberName,
        start: &PodStart,
    ) -> PodDefaults {
        let attempt = &start.attempt;
        let mut tags = BTreeMap::from([
            ("muster.job", format!("{}/{}", attempt.job.namespace, attempt.job.name)),
            ("muster.attempt", start.id.epoch.0.to_string()),
            ("muster.member", member.to_string()),
        ]);
        tags.extend(start.index.map(|index| ("muster.index", index.to_string())));
        // Completions without an index cannot tell whose work they continue.
        if (start.index.is_some() || attempt.spec.has_one_pod()) && attempt.spec.rules.serving.is_none() {
            tags.insert(WORK_TAG, format!("{}/{}", attempt.job_uid(), start.index.unwrap_or(0)));
        }
        PodDefaults { site, tags, has_hang_timeout: attempt.spec.rules.hang_timeout.is_some() }
    }

    /// Adds the variables. Returns a warning if an earlier pod's run cannot be continued.
    pub(crate) async fn add_to(&self, pod: &mut PodSpec) -> Option<String> {
        for mut variables in Variables::of_all(&mut pod.template, &pod.documents) {
            // Programs differ in the spelling that they prefer, so a job's `HTTPS_PROXY` also overrides `https_proxy`.
            let is_set = |name: &str| {
                [name.to_lowercase(), name.to_uppercase()].iter().any(|name| variables.get(name).is_some())
            };
            let missing: Vec<_> = self
                .site
                .iter()
                .filter(|(name, _)| !(name.to_lowercase().ends_with("_proxy") && is_set(name)))
                .collect();
            for (name, value) in missing {
                variables.set_default(name, value);
            }
            // Python would keep its output in a buffer, and look hung.
            if self.has_hang_timeout {
                variables.set_default("PYTHONUNBUFFERED", "1");
            }
        }
        let uri = pod.documents.mlflow_uri.clone()?;
        let error = self.track(&uri, pod.program_variables()?).await.err()?;
        Some(format!("the pod starts without continuing an earlier MLflow run: {error}"))
    }

    async fn track(&self, uri: &str, mut variables: Variables<'_>) -> Result<(), Error> {
        variables.set_default("MLFLOW_RUN_CONTEXT", &json!(self.tags).to_string());
        // The hub has put the address into `env`, which would override the job's own in a Secret.
        if variables.get(URI_VARIABLE).as_deref() == Some(uri) && variables.imported(URI_VARIABLE).is_some() {
            variables.remove(URI_VARIABLE);
        }
        if variables.get(URI_VARIABLE).as_deref() != Some(uri) || variables.get(RUN_VARIABLE).is_some() {
            return Ok(());
        }
        let server = Server::new(uri, &|name| variables.get(name), None)?;
        let late = |_| Error::Unavailable(format!("nothing came within {} s", PATIENCE.as_secs()));
        if let Some(run) =
            tokio::time::timeout(PATIENCE, Box::pin(self.take_over_run(&server))).await.map_err(late)??
        {
            variables.set_default(RUN_VARIABLE, &run);
        }
        Ok(())
    }

    /// Returns the run of an earlier pod. MLflow adds no tags to a run that it resumes, so they are set here.
    async fn take_over_run(&self, server: &Server) -> Result<Option<String>, Error> {
        let Some(work) = self.tags.get(WORK_TAG) else { return Ok(None) };
        match &server.runs_tagged(WORK_TAG, work).await?[..] {
            [] => Ok(None),
            [run] => server.set_tags(run, &self.tags).await.map(|()| Some(run.clone())),
            _ => Err(Error::Refused(
                "earlier pods have started several runs, so none is the obvious one".to_owned(),
            )),
        }
    }
}
