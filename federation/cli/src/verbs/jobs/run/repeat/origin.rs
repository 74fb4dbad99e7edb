//! The earlier job: its copy, and the check that all its parts still exist.

use http::Method;
use muster_api::provenance::{Provenance, UsedImage};
use muster_api::routes;
use muster_api::url::escape;
use muster_kubeapi::manifests::retry;
use muster_model::{ImageUse, annotation, label};
use muster_pod::{Template, TemplateMut};
use serde_json::{Value, json};

use super::changes;
use super::flags::Given;
use super::tree::{self, annotated, annotations, remove};
use crate::client::Api;
use crate::exit::Failure;
use crate::system::{now, random_id};
use crate::verbs::follow::history::query_for;
use crate::verbs::input::pick::WORK;
use crate::verbs::input::run_name::RunName;
use crate::verbs::jobs::run::outputs::read_job;
use crate::verbs::jobs::run::{JobArgs, Submission, limits};
use crate::verbs::print::screen::{harmless, warn};
use crate::verbs::requests::hub::HubArgs;
use crate::verbs::requests::identity::own_identity;

/// Leaves room for a suffix and an index within the 63 characters of a host name.
const STEM_CHARS_MAX: usize = 40;
/// With these, a pipeline or a program would take the copy for its own job.
const OWNERS_LABELS: [&str; 5] =
    [label::PIPELINE_RUN, label::EXECUTOR, label::FETCH_NAME, label::NOTEBOOK, label::PARENT];
const TRACKERS_RUNS: [&str; 2] = ["WANDB_RUN_ID", "MLFLOW_RUN_ID"];

pub struct Origin {
    /// Its namespace is the job's.
    pub api: Api,
    pub run: RunName,
    pub job: Value,
    provenance: Provenance,
}

impl Origin {
    pub async fn find(hub: &HubArgs, word: &str) -> Result<Origin, Failure> {
        let mut api = hub.api()?;
        let run = RunName::parse(word, &api.namespace)?;
        let name = &run.job;
        if name.kind != WORK[0] {
            return Err(Failure::usage(format!(
                "{name}: only Jobs can be copied; apply its manifest under a new name, with the code from `muster outputs --code`"
            )));
        }
        api.namespace.clone_from(&name.namespace);
        let job = read_job(&api, name).await?;
        if job.is_null() {
            return Err(Failure::negative(format!(
                "{name} does not exist in the namespace {}, or was deleted; `muster history` lists the runs",
                name.namespace
            )));
        }
        let call = api.call(&routes::PROVENANCE).name(&name.namespace).name(&name.name);
        let provenance = call.query(name.kind.query()).ask().await?.into_typed();
        Ok(Origin { api, run, job, provenance })
    }

    /// Returns a name such as `train-rerun-4f2a1c`.
    pub fn new_name(&self, verb: &str) -> String {
        let stem = self.run.job.name.split("-rerun-").next().unwrap_or_default();
        let stem = String::from_iter(stem.chars().take(STEM_CHARS_MAX));
        format!("{}-{verb}-{:06x}", stem.trim_end_matches('.'), random_id() as u32 >> 8)
    }

    /// Whether `muster sbatch` has made the job.
    pub fn is_batch_script(&self) -> bool {
        Template::new(&self.job["spec"]["template"]).annotation(annotation::SLURM_OPTIONS).is_some()
    }

    /// Returns a Job that does the same from the beginning.
    pub fn copy(&self, name: &str, given: &Given) -> Value {
        let mut copy = retry::copy(&self.job, name);
        copy["metadata"]["namespace"] = json!(self.api.namespace);
        remove(&mut copy["spec"], &["suspend"]);
        remove(&mut copy["metadata"]["labels"], &OWNERS_LABELS);
        remove(&mut copy["spec"]["template"]["metadata"]["labels"], &OWNERS_LABELS);
        let of_origin = [annotation::RETRY_OF, annotation::RESUMED_BY_QUEUE, annotation::PIPELINE_STEP];
        remove(annotations(&mut copy), &of_origin);
        annotations(&mut copy)[annotation::RERUN_OF] = json!(self.run.job.name);
        if given.has("image") {
            // The flag's image goes to all containers that shared the program's.
            let old = tree::program(&mut copy)["image"].clone();
            let containers = TemplateMut(&mut copy["spec"]["template"]).containers();
            containers
                .filter(|container| container["image"] == old)
                .for_each(|container| remove(container, &["image"]));
        }
        for image in &self.provenance.images {
            pin(&mut copy, image);
        }
        copy
    }

    /// Applies the flags that concern each pod and its place, and checks that the result has all its parts.
    pub async fn change(
        &self,
        mut copy: Value,
        flags: &mut JobArgs,
        given: &Given,
    ) -> Result<Submission, Failure> {
        if changes::concerns_placement(given) {
            self.inline_placement(&mut copy).await?;
        }
        changes::complete(flags, &copy, given)?;
        let facts = flags.pod.options.ask(&self.api, &flags.pod.gpus).await?;
        let secret = changes::apply(&mut copy, flags, &facts, given)?;
        if given.first_of(&["gpus", "cpus", "memory"]).is_some() {
            limits::add(&self.api, &mut copy).await;
        }
        if retry::remove_past_deadline(&mut copy, now()) {
            warn(&format!(
                "muster: warning: the deadline of {} has passed, so the new job has none",
                self.run.job
            ));
        }
        tree::set(annotations(&mut copy), annotation::PRESENT_DATA, &json!(self.replaced_data(given)));
        let gone = self.gone_parts(&copy, given);
        if !gone.is_empty() {
            let lines = String::from_iter(gone.iter().map(|line| format!("\n  {}", harmless(line))));
            return Err(Failure::negative(format!("parts of {} are gone:{lines}", self.run.job)));
        }
        for name in shared_runs(&self.job, &copy) {
            warn(&format!(
                "muster: warning: {name} names the earlier job's run, so the copy logs there; change it with --env"
            ));
        }
        if secret.is_none()
            && annotated(&copy, annotation::OWN_SECRET).is_some()
            && let Some(user) = self.other_user().await
        {
            warn(&format!(
                "muster: warning: the copy gets the secret values that {} gave to {}; use your own with --secret-env or --env-file",
                harmless(&user),
                self.run.job
            ));
        }
        tree::prune(&mut copy);
        let has_own_image = Template::new(&copy["spec"]["template"]).names_its_image();
        Ok(Submission { manifest: copy, secret, has_own_image })
    }

    /// Returns the job's creator, if that is known to be somebody else.
    async fn other_user(&self) -> Option<String> {
        let query = query_for(&self.run.job);
        let history = self.api.call(&routes::RUN_HISTORY).query(query).ask().await.ok()?;
        let creator = &history.rows.first()?.user;
        let caller = own_identity(&self.api).await.ok()?;
        (*creator != caller.name).then(|| creator.clone())
    }

    /// A job has either a named Placement or one of its own, and flags must not change the one that others share.
    async fn inline_placement(&self, copy: &mut Value) -> Result<(), Failure> {
        let Some(name) = annotated(copy, annotation::PLACEMENT) else { return Ok(()) };
        let namespace = escape(&self.api.namespace);
        let path = format!("/apis/muster.sh/v1alpha1/namespaces/{namespace}/placements/{}", escape(name));
        let placement = self.api.request(Method::GET, &path, None).await?.json()?;
        remove(annotations(copy), &[annotation::PLACEMENT]);
        annotations(copy)[annotation::PLACEMENT_SPEC] = json!(placement["spec"].to_string());
        Ok(())
    }

    /// Lists the datasets and inputs that flags replace. If the hub pinned them, naming one again would have no effect.
    fn replaced_data(&self, given: &Given) -> Option<String> {
        let datasets = self.provenance.datasets.iter().filter(|_| given.has("data"));
        let inputs = self.provenance.inputs.iter().filter(|_| given.has("input"));
        let names = Vec::from_iter(datasets.chain(inputs).map(|used| used.name.as_str()));
        (!names.is_empty()).then(|| names.join(","))
    }

    /// Returns a line for each part that the copy needs and cannot get.
    fn gone_parts(&self, copy: &Value, given: &Given) -> Vec<String> {
        let Provenance { code, git, datasets, models, inputs, variables, .. } = &self.provenance;
        let mut lines = Vec::new();
        if code.as_ref().is_some_and(|code| code.is_gone) && !given.has("workdir") {
            let commit = git.as_ref().map(|git| format!(", which came from the commit {}", git.commit));
            lines.push(format!("its code{}; send a folder with --workdir", commit.unwrap_or_default()));
        }
        for (flag, noun, list) in
            [("data", "dataset", datasets), ("model", "model", models), ("input", "input", inputs)]
        {
            for used in list.iter().filter(|used| used.is_gone && !given.has(flag)) {
                let version = used.job.as_ref().unwrap_or(&used.version);
                lines.push(format!("the {noun} {} ({version}); --{flag} takes a present one", used.name));
            }
        }
        let pod = copy["spec"]["template"]["spec"].to_string();
        for source in variables.iter().filter(|it| it.is_gone).filter_map(|it| it.source.as_ref()) {
            let name = source.rsplit('/').next().unwrap_or_default();
            if annotated(copy, annotation::OWN_SECRET) == Some(name) {
                lines.push(format!("{source}; give its values again with --secret-env or --env-file"));
            } else if pod.contains(&json!(name).to_string()) {
                lines.push(format!("{source}; create it again"));
            }
        }
        lines.dedup();
        lines
    }
}

/// Replaces an image's tag with the digest that the earlier job ran.
fn pin(copy: &mut Value, image: &UsedImage) {
    let containers = TemplateMut(&mut copy["spec"]["template"]).containers();
    let users = Vec::from_iter(containers.filter(|container| container["image"] == image.name));
    if users.is_empty() || image.name.contains('@') {
        return;
    }
    let name = harmless(&image.name);
    let Some(digest) = image.digests.last() else {
        warn(&format!(
            "muster: warning: no member has reported a digest of {name}, so its tag may have moved"
        ));
        return;
    };
    if image.digests.len() > 1 {
        warn(&format!(
            "muster: warning: the job's pods ran several versions of {name}; the new job gets the last"
        ));
    }
    for container in users {
        container["image"] = json!(format!("{}@{digest}", image.name));
    }
    // A member that ignores images would run other programs.
    tree::pod_annotations(copy)[annotation::IMAGE] = json!(ImageUse::REQUIRED);
}

/// Returns the variables with which the copy would log into the earlier job's run of a tracker.
fn shared_runs(earlier: &Value, copy: &Value) -> Vec<&'static str> {
    let value = |job: &Value, name: &str| {
        let mut variables = Template::new(&job["spec"]["template"]).program().variables();
        variables.rfind(|variable| variable["name"] == name).cloned()
    };
    let is_shared = |name: &&str| value(copy, name).is_some() && value(copy, name) == value(earlier, name);
    TRACKERS_RUNS.into_iter().filter(is_shared).collect()
}
