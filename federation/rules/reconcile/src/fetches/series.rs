//! The Jobs of one fetch, and the commands that take it one step further.

use std::collections::BTreeMap;
use std::sync::Arc;

use muster_core::{ResultLayer, State};
use muster_kubeapi::kinds::{inference_service, render};
use muster_kubeapi::manifests::hugging_face::Listing;
use muster_kubeapi::manifests::hugging_face::job::{self, Fetch, Problem};
use muster_kubeapi::manifests::retry;
use muster_model::{
    Added, Command, ContentDigest, DurationMs, JobPhase, Key, Layer, Lineage, MemberName, MissingOutputs,
    ModelCommand, ModelContent, ModelMetric, ModelStep, Object, Principal, RegisterModel, RemoveTree, TimeMs,
    Tree, TreeCommand, TreePurpose, annotation, kinds, mutant,
};
use serde_json::{Value, json};

use super::{gpus, has_member_beside, jobs_named, trees_of, version};
use crate::writes::{self, Uids};

/// The most members that one series tries.
const MEMBERS_MAX: usize = 16;
/// A cluster without a way out cannot pull the image either. This is less than the time after which the hub
/// would move the Job, and later try that cluster again.
const PULL_PATIENCE: DurationMs = DurationMs::from_secs(45);

/// A fetch, as its newest Job describes it.
pub struct Series<'a> {
    pub fetch: Fetch,
    pub job: Arc<Object>,
    manifest: Value,
    state: &'a State,
}

/// The next thing that a series needs.
#[derive(Debug)]
pub enum Step {
    Wait,
    /// Jobs are no longer needed. These commands remove them and their files.
    CleanUp(Vec<Command>),
    /// This tree has the listing, for [`Series::download`].
    Choose(ContentDigest),
    /// These layers have the files, for [`Series::register`].
    Register(Vec<ResultLayer>, Listing),
    /// The Job has failed; see [`Series::move_on`].
    Recover(Failure),
    Stuck(Problem),
}

/// The failure of a Job on one member.
#[derive(Debug)]
pub struct Failure {
    pub member: MemberName,
    /// Unset if the program has not started.
    pub exit_code: Option<i32>,
    pub message: String,
    /// The tree with the pod's log, whose last line is a better message.
    pub log: Option<ContentDigest>,
}

impl<'a> Series<'a> {
    pub(super) fn ending_with(state: &'a State, job: Arc<Object>) -> Option<Series<'a>> {
        let manifest = render::value(writes::stored_kind(&job.key), &job);
        Some(Series { fetch: Fetch::of(&manifest["metadata"])?, job, manifest, state })
    }

    pub fn step(&self, now: TimeMs) -> Step {
        let Some(job) = self.job.job().filter(|_| self.job.meta.deletion.is_none()) else {
            return Step::Wait;
        };
        let removals = self.removals();
        if !removals.is_empty() {
            return Step::CleanUp(removals);
        }
        let JobPhase::Finished(finish) = &job.phase else {
            return self.stalled_pull(now).map_or(Step::Wait, Step::Recover);
        };
        if let Some(reason) = &finish.failure {
            return Step::Recover(self.failure(&finish.member, &reason.message));
        }
        let files = job::files(&self.manifest);
        let path = if files.is_some() { job::MODEL_PATH } else { job::FOLDER };
        let layers = self.state.result_layers(&self.job.key, self.job.meta.uid, path).unwrap_or_default();
        match (layers.first(), files) {
            (Some(_), Some(files)) => Step::Register(layers, files),
            (Some(layer), None) => Step::Choose(layer.root),
            (None, _) => {
                let cause = MissingOutputs::message(&job.missing_outputs);
                Step::Stuck(Problem::Refused(
                    cause.unwrap_or_else(|| "the store does not have the job's files".to_owned()),
                ))
            }
        }
    }

    /// Returns the problem that is noted on the Job.
    pub fn problem(&self) -> Option<Problem> {
        Problem::of(&self.manifest["metadata"])
    }

    /// Notes a problem on the Job, or removes the note.
    pub fn note(&self, problem: Option<&Problem>) -> Result<Command, String> {
        let put = writes::replace(&self.job, self.noted(problem), self.state)?;
        Ok(Command::Put(Box::new(put)))
    }

    /// Creates the Job that downloads the chosen files, if they fit the service's GPUs. `seed` makes its uid.
    pub fn download(&self, chosen: &Listing, seed: u128) -> Result<Command, Problem> {
        if let Some(service) = self.service()
            && let Some(refusal) = gpus::refusal(self.state, &service, chosen.weights_bytes())
            && !mutant!(oversized_weights_are_fetched)
        {
            return Err(Problem::Refused(refusal));
        }
        let mut next = self.successor()?;
        job::set_files(&mut next, &self.fetch, chosen).map_err(Problem::Unreachable)?;
        self.create(next, seed)
    }

    /// Creates a Job that continues on another member, if that can help.
    pub fn move_on(&self, failure: &Failure, seed: u128) -> Result<Command, Problem> {
        let message = format!("on {}: {}", failure.member, failure.message);
        let mut fetch = self.fetch.clone();
        match failure.exit_code {
            Some(job::EXIT_NO_ROOM) => fetch.lack_of_room = Some(message.clone()),
            Some(code) if !job::EXITS_UNREACHABLE.contains(&code) => return Err(Problem::Refused(message)),
            _ => {}
        }
        fetch.avoided.push(failure.member.to_string());
        if fetch.avoided.len() >= MEMBERS_MAX || !has_member_beside(self.state, &fetch.avoided) {
            return Err(fetch.lack_of_room.map_or(Problem::Unreachable(message), Problem::Refused));
        }
        let mut next = self.successor()?;
        fetch.write_into(&mut next);
        self.create(next, seed)
    }

    /// Registers a tree in the name of the user who asked for it.
    pub fn register(
        &self,
        root: ContentDigest,
        size_bytes: u64,
        metrics: BTreeMap<String, String>,
    ) -> Command {
        let model = Key::model(&self.job.key.namespace, &self.fetch.model);
        let last = self.state.model(&model.namespace, &model.name).and_then(|model| model.versions.last());
        let metrics =
            metrics.into_iter().map(|(name, value)| ModelMetric { name: name.into(), value: value.into() });
        let content = ModelContent {
            digest: root,
            size_bytes,
            // A version keeps the regions of the one before.
            allowed_regions: last.map(|last| last.content.allowed_regions.clone()).unwrap_or_default(),
            url: None,
            metrics: metrics.collect(),
            lineage: self.lineage(),
            pipeline_run: Added(None),
        };
        let step = ModelStep::Register(Box::new(RegisterModel { tree: root.to_string().into(), content }));
        Command::Model(Box::new(ModelCommand { model, principal: self.user(), step }))
    }

    pub(super) fn is_newest(&self) -> bool {
        self.jobs().last().is_some_and(|newest| newest.key == self.job.key)
    }

    fn jobs(&self) -> Vec<Arc<Object>> {
        jobs_named(self.state, &self.job.key.namespace, &self.fetch.name())
    }

    /// Removes the older Jobs, whose checkpoints the newest has got, and that one too once the series is over. Their
    /// trees then go first: they would otherwise hold the quota for weeks after the version's deletion.
    fn removals(&self) -> Vec<Command> {
        let wanted = self.service().map(|service| inference_service::fetch::of(&service));
        let is_abandoned =
            wanted.is_some_and(|wanted| wanted.is_none_or(|it| it.address != self.fetch.address));
        let is_over = is_abandoned || version(self.state, &self.job.key.namespace, &self.fetch).is_some();
        let mut commands = Vec::new();
        for tree in trees_of(self.state, &self.job.key.namespace, &self.fetch) {
            if is_over && !self.state.is_tree_used(&tree.key) {
                let removal = RemoveTree { tree: tree.key.clone(), principal: writes::hub() };
                commands.push(Command::Tree(Box::new(TreeCommand::Remove(removal))));
            }
        }
        for job in self.jobs() {
            if job.meta.deletion.is_none() && (is_over || job.key != self.job.key) {
                commands.push(writes::delete(&job));
            }
        }
        commands
    }

    /// Returns the InferenceService that owns the Job.
    fn service(&self) -> Option<Value> {
        let service = self.state.get(&Key::new(
            kinds::INFERENCE_SERVICE,
            &self.job.key.namespace,
            &self.fetch.model,
        ))?;
        let is_owner = self.job.meta.owners.iter().any(|owner| owner.uid == service.meta.uid);
        is_owner.then(|| render::value(&inference_service::KIND, service))
    }

    fn trees(&self) -> impl Iterator<Item = &Tree> {
        self.state.trees_of(&self.job.key).filter_map(Object::tree)
    }

    fn failure(&self, member: &MemberName, message: &str) -> Failure {
        let pods = self.trees().filter_map(|tree| Some((tree.purpose.pod()?, tree.root)));
        let last =
            pods.filter(|(pod, _)| pod.job_uid == self.job.meta.uid).max_by_key(|(pod, _)| pod.order());
        Failure {
            member: member.clone(),
            exit_code: last.and_then(|(pod, _)| pod.exit_code),
            message: message.to_owned(),
            log: last.and_then(|(_, root)| root),
        }
    }

    fn stalled_pull(&self, now: TimeMs) -> Option<Failure> {
        let attempt = self.job.job()?.attempt.as_ref()?;
        let layer = Layer::of_wait(&attempt.waiting.as_ref()?.reason)?;
        (layer == Layer::Image && now.since(attempt.granted_at) > PULL_PATIENCE).then(|| Failure {
            member: attempt.assignment.member.clone(),
            exit_code: None,
            message: "the job's image cannot be pulled".to_owned(),
            log: None,
        })
    }

    fn noted(&self, problem: Option<&Problem>) -> Value {
        let mut manifest = self.manifest.clone();
        if let Some(annotations) = manifest["metadata"]["annotations"].as_object_mut() {
            annotations.remove(annotation::FETCH_PROBLEM);
            annotations.extend(
                problem.map(|it| (annotation::FETCH_PROBLEM.to_owned(), json!(it).to_string().into())),
            );
        }
        manifest
    }

    /// A successor is a retry, so it starts from this Job's last checkpoint.
    fn successor(&self) -> Result<Value, Problem> {
        let name = retry::next_name(&self.job.key.name);
        let mut next = retry::manifest(&self.noted(None), &name).map_err(Problem::Refused)?;
        for field in ["namespace", "ownerReferences"] {
            if let Some(value) = self.manifest["metadata"].get(field) {
                next["metadata"][field] = value.clone();
            }
        }
        Ok(next)
    }

    fn create(&self, manifest: Value, seed: u128) -> Result<Command, Problem> {
        let key = writes::key_of(kinds::JOB, &manifest);
        let mut put =
            writes::create(key, manifest, self.state, &mut Uids::new(seed)).map_err(Problem::Refused)?;
        put.principal = self.user();
        Ok(Command::Put(Box::new(put)))
    }

    fn user(&self) -> Principal {
        self.job.meta.creator.0.clone().unwrap_or_else(writes::hub)
    }

    fn lineage(&self) -> Option<Lineage> {
        let writers = self.trees().filter_map(|tree| match &tree.purpose {
            TreePurpose::Checkpoint(checkpoint) => Some(&checkpoint.writer),
            _ => None,
        });
        let writer = writers.max_by_key(|writer| writer.epoch)?;
        let maker = crate::lineage::Maker {
            epoch: writer.epoch,
            member: &writer.member,
            index: None,
            inputs: Vec::new(),
        };
        crate::lineage::of(self.state, &self.job, maker)
    }
}
