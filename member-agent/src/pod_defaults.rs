//! The variables that a pod gets from its site, for its launchers, and for its runs in MLflow and W&B. The pod's own values
//! win.
//!
//! Those values may come from Secrets that arrive late, so the defaults are added anew for each try to start the pod.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use muster_backend::{PodSpec, Variables};
use muster_member_machine::PodStart;
use muster_model::MemberName;
use muster_tracking::mlflow::{Error, Server, URI_VARIABLE};
use serde_json::json;

use crate::launcher::LauncherKeys;

/// The tag that is the same for a pod and those that replace it.
const WORK_TAG: &str = "muster.work";
const RUN_VARIABLE: &str = "MLFLOW_RUN_ID";
const WANDB_RUN_VARIABLE: &str = "WANDB_RUN_ID";
/// The longest delay that a server can cause to a start.
const PATIENCE: Duration = Duration::from_secs(5);

/// The defaults of one pod.
#[derive(Default)]
pub(crate) struct PodDefaults {
    site: Arc<BTreeMap<String, String>>,
    /// The tags of the pod's runs.
    tags: BTreeMap<&'static str, String>,
    /// The id of the W&B run that the pod and its replacements share.
    wandb_run: Option<String>,
    has_hang_timeout: bool,
    launcher_keys: Option<LauncherKeys>,
}

impl PodDefaults {
    pub(crate) fn new(
        site: Arc<BTreeMap<String, String>>,
        member: &MemberName,
        launcher_keys: &LauncherKeys,
        start: &PodStart,
    ) -> PodDefaults {
        let attempt = &start.attempt;
        let mut tags = BTreeMap::from([
            ("muster.job", format!("{}/{}", attempt.job.namespace, attempt.job.name)),
            ("muster.attempt", start.id.epoch.0.to_string()),
            ("muster.member", member.to_string()),
        ]);
        tags.extend(start.index.map(|index| ("muster.index", index.to_string())));
        let work = attempt.spec.work_of(start.index);
        tags.extend(work.map(|index| (WORK_TAG, format!("{}/{index}", attempt.job_uid()))));
        // W&B drops the steps that a run already has, so a job that starts from zero is better off with a new one.
        let continues = attempt.spec.checkpoint_dir().is_some() || attempt.checkpoint.is_some();
        let wandb_run =
            if continues { work.map(|index| format!("{}-{index}", attempt.job_uid())) } else { None };
        let has_hang_timeout = attempt.spec.rules.hang_timeout.is_some();
        PodDefaults { site, tags, wandb_run, has_hang_timeout, launcher_keys: Some(launcher_keys.clone()) }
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
        if let Some(keys) = &self.launcher_keys {
            keys.add_to(pod);
        }
        if pod.view().has_surroundings() {
            self.add_for_program(pod);
        }
        let uri = pod.documents.mlflow_uri.clone()?;
        let error = self.track(&uri, pod.program_variables()?).await.err()?;
        Some(format!("the pod starts without continuing an earlier MLflow run: {error}"))
    }

    fn add_for_program(&self, pod: &mut PodSpec) {
        let gpus = pod.identity.gpus.len();
        // A batch script divides its GPUs among its tasks itself.
        let is_script = pod.view().annotation(muster_model::annotation::SLURM_OPTIONS).is_some();
        let Some(mut variables) = pod.program_variables() else { return };
        if gpus > 1 && !is_script {
            variables.set_default("PET_NPROC_PER_NODE", &gpus.to_string());
        }
        match (variables.get(WANDB_RUN_VARIABLE), &self.wandb_run) {
            // This is how a user asks for a new run in each pod. W&B itself refuses an empty id.
            (Some(own), Some(_)) if own.is_empty() => variables.remove(WANDB_RUN_VARIABLE),
            (None, Some(run)) => {
                variables.set_default(WANDB_RUN_VARIABLE, run);
                variables.set_default("WANDB_RESUME", "allow");
            }
            _ => {}
        }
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
