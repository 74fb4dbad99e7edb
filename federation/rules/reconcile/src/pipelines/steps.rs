//! Takes one step from its start to its record. Each turn begins anew from the state and the answers to its errands.

use std::sync::Arc;

use muster_model::{Added, BucketSource, Command, Key, Put, Rejection, Spec, kinds, mutant};
use muster_pipeline::{self as pipeline, Artifact, Import, Outputs, Place, Record, Step, StepState, Ticket};
use serde_json::Value;

use super::errand::{Errand, Errands, Part};
use super::turn::{Halt, Turn, compose, read, stored};
use super::{holds, imports, results, sketch};
use crate::writes;

/// The most stored trees that a Job reads one by one. More are joined, as each is a transfer and a mount.
const HOLDERS_MAX: usize = 16;
/// The failure of a stopped step, as an exit handler reads it.
pub const STOPPED: &str = "its run was stopped";

/// A step that has begun, and has no committed record yet.
pub struct Open {
    pub ticket: Ticket,
    pub step: Box<Step>,
    pub errands: Errands,
    /// Whether its Job was seen, so that a deleted one is not created again.
    pub had_job: bool,
}

impl Open {
    /// Returns the step's record and outputs, once that record is committed.
    pub fn advance(&mut self, turn: &mut Turn<'_>) -> Result<(Record, Outputs), Halt> {
        let stored = turn.state.get(&Record::key(turn.owner, &self.step.path));
        let stored = if mutant!(new_leaders_repeat_steps) { stored.filter(|_| self.had_job) } else { stored };
        if let Some(record) = stored.and_then(|it| Record::of(it)) {
            return self.outputs_of(record);
        }
        let record = match self.work(turn) {
            Ok(record) => record,
            Err(Halt::Failed(message)) => self.failure(turn, message),
            Err(halt) => return Err(halt),
        };
        let digests = holds::digests_of(turn, &record);
        holds::take(turn, digests)?;
        Err(Halt::Write(results::writes(
            turn,
            &self.step,
            &Record { path: self.step.path.clone(), ..record },
        )))
    }

    /// Like [`Open::advance`] in a stopped run: a step that has not begun fails without a Job or a record.
    pub fn stop(&mut self, turn: &mut Turn<'_>) -> Result<(Record, Outputs), Halt> {
        if turn.state.get(&Record::key(turn.owner, &self.step.path)).is_some() {
            return self.advance(turn);
        }
        let job = turn.state.load(&self.job_key(turn)).ok_or_else(|| Halt::Failed(STOPPED.to_owned()))?;
        match self.advance(turn) {
            // Its program has ended, and its outputs could wait for room without end.
            Err(Halt::Job) if self.step.traits.cleans_up.is_none() => {
                let path = self.step.path.clone();
                let record = Record { path, state: StepState::Stopped, ..results::of_job(turn.state, &job) };
                Err(Halt::Write(vec![results::record_write(turn, &record)]))
            }
            advanced => advanced,
        }
    }

    fn outputs_of(&self, mut record: Record) -> Result<(Record, Outputs), Halt> {
        let outputs = match &record.stored_outputs {
            None => record.outputs.take().unwrap_or_default(),
            Some(holder) => {
                let listing = read(&self.errands, holder.root(), vec![Record::OUTPUTS_FILE.to_owned()])?;
                let bytes = listing.files.get(Record::OUTPUTS_FILE).map_or(&[][..], Vec::as_slice);
                serde_json::from_slice(bytes)
                    .map_err(|error| Halt::Failed(format!("its stored outputs are not valid: {error}")))?
            }
        };
        Ok((record, outputs))
    }

    fn job_key(&self, turn: &Turn<'_>) -> Key {
        Key::job(turn.namespace(), &turn.run.job_name(&self.step))
    }

    fn failure(&self, turn: &Turn<'_>, message: String) -> Record {
        let of_job = turn.state.load(&self.job_key(turn)).map(|job| results::of_job(turn.state, &job));
        Record { state: StepState::Failed, message, ..of_job.unwrap_or_default() }
    }

    /// Returns the record that the step has earned.
    fn work(&mut self, turn: &mut Turn<'_>) -> Result<Record, Halt> {
        let Some(command) = pipeline::Command::of(&self.step) else { return self.import(turn) };
        if let Some(job) = turn.state.load(&self.job_key(turn)) {
            if job.meta.owners.iter().all(|owner| owner.uid != turn.owner.meta.uid) {
                return Err(Halt::Failed(format!("the name of its Job, {}, is taken", job.key.name)));
            }
            self.had_job = true;
            return results::of_ended_job(turn, &self.step, &command, &job, &self.errands);
        }
        if self.had_job {
            return Err(Halt::Failed("its Job was deleted".to_owned()));
        }
        match reusable(turn, &self.step, &command) {
            Some(earlier) => {
                Ok(Record { state: StepState::Cached, cost_micro_usd: 0, retries: 0, ..earlier })
            }
            None => Err(Halt::Write(vec![self.create_job(turn, command)?])),
        }
    }

    fn import(&self, turn: &mut Turn<'_>) -> Result<Record, Halt> {
        let Some(import) = self.step.import() else { return Ok(Record::default()) };
        let place = place_of(turn, &import, &self.errands)?;
        if let Place::Files { holder, .. } = &place {
            holds::take(turn, [holder.root()].into())?;
        }
        let message = match &place {
            Place::Files { holder, .. } if holder.tree.is_none() => {
                format!("dataset {} {}", holder.dataset, holder.version)
            }
            Place::Files { .. } => import.uri.clone(),
            _ => format!("only the address {}", import.uri),
        };
        results::with_outputs(Record { message, ..Record::default() }, import.outputs(place), &self.errands)
    }

    fn create_job(&self, turn: &mut Turn<'_>, command: pipeline::Command) -> Result<Command, Halt> {
        let mut command = self.with_joined_inputs(turn, command)?;
        command.check().map_err(|error| Halt::Failed(error.to_string()))?;
        if let Some(text) = command.script() {
            let parts = vec![Part::File { name: pipeline::Command::SCRIPT_FILE.to_owned(), text }];
            command.run_script(compose(&self.errands, "command", parts, false)?);
        }
        let earlier = sketch::earlier(turn.run, &self.step, turn.namespace(), turn.state);
        let mut put = self.admit(turn, turn.run.job(&self.step, &command, earlier))?;
        self.link(turn, &command, &mut put);
        let create = Command::Put(Box::new(put));
        match turn.rejection(&create) {
            None => Ok(writes::unless_changed(&turn.owner.key, turn.state, create)),
            Some(rejection @ Rejection::OverQuota(..)) => Err(Halt::Later(rejection.to_string())),
            Some(rejection) => Err(Halt::Failed(format!("its Job is refused: {rejection}"))),
        }
    }

    /// Policies have judged the step when its run was created, unless an earlier step had to decide on its settings.
    fn admit(&self, turn: &mut Turn<'_>, manifest: Value) -> Result<Put, Halt> {
        let key = self.job_key(turn);
        let outline = &turn.run.outline;
        let is_open =
            outline.position(&self.step.path).is_none_or(|at| outline.steps[at].has_open_settings());
        let refused = |reason: String| Halt::Failed(format!("its Job is refused: {reason}"));
        if is_open && !mutant!(late_settings_escape_policies) {
            writes::judge_as_creator(turn.owner, &key, manifest.clone(), turn.state, turn.policies)
                .map_err(refused)?;
        }
        writes::create(key, manifest, turn.state, turn.uids).map_err(refused)
    }

    /// Gives the Job its inputs, and the requests of the steps that will read its outputs.
    fn link(&self, turn: &Turn<'_>, command: &pipeline::Command, put: &mut Put) {
        let Spec::Job(spec) = &mut put.spec else { return };
        let sketched =
            turn.run.outline.position(&self.step.path).and_then(|at| turn.sketches[at].spec.as_ref());
        let readers = sketched.and_then(|spec| spec.rules.chain.as_ref()).map(|chain| chain.readers.clone());
        let chain = Arc::make_mut(spec).chain_mut();
        chain.inputs = command.inputs();
        chain.readers = readers.unwrap_or_default();
    }

    /// Replaces the many trees of a collected list with one.
    fn with_joined_inputs(
        &self,
        turn: &Turn<'_>,
        command: pipeline::Command,
    ) -> Result<pipeline::Command, Halt> {
        if command.holders.len() <= HOLDERS_MAX {
            return Ok(command);
        }
        let name_of = |number: usize, artifact: &Artifact| format!("{number}-{}", artifact.file_name());
        let parts_of = |number: usize, artifact: &Artifact| {
            results::copies_of(turn, artifact, &name_of(number, artifact))
        };
        let parts =
            self.step.artifacts().enumerate().flat_map(|(number, artifact)| parts_of(number, artifact));
        let holder = compose(&self.errands, "inputs", parts.collect(), false)?;
        let mut step = self.step.clone();
        let mut numbers = 0..;
        step.move_artifacts(|artifact| {
            match numbers.next().filter(|number| !parts_of(*number, artifact).is_empty()) {
                Some(number) => Place::Files { holder: holder.clone(), path: name_of(number, artifact) },
                None => artifact.place.clone(),
            }
        });
        Ok(pipeline::Command::of(&step).unwrap_or(command))
    }
}

/// Returns the place of an importer's artifact.
fn place_of(turn: &Turn<'_>, import: &Import, errands: &Errands) -> Result<Place, Halt> {
    if let Some(holder) = imports::of_namespace(turn.state, turn.namespace(), &import.uri) {
        return Ok(Place::Files { holder: holder.map_err(Halt::Failed)?, path: String::new() });
    }
    match &turn.run.bucket_secret {
        Some(secret) if import.is_in_bucket() => {
            let url = import.uri.as_str().into();
            let source =
                BucketSource { url, secret: secret.as_str().into(), place: None, is_object: Added(false) };
            let listing = stored(errands, "bucket", Errand::Import(source))?;
            Ok(Place::Files { holder: listing.holder, path: listing.file.unwrap_or_default() })
        }
        _ => Ok(Place::Address(import.uri.clone())),
    }
}

/// Returns the record of an equal step whose files the store still has: from the run that is retried, or from the cache.
fn reusable(turn: &Turn<'_>, step: &Step, command: &pipeline::Command) -> Option<Record> {
    let fingerprint = command.fingerprint(step);
    let retried = turn.run.retry_of.as_ref().filter(|_| !step.traits.is_handler);
    let retried =
        retried.and_then(|name| turn.state.get(&Key::new(kinds::PIPELINE_RUN, turn.namespace(), name)));
    let of_retried = retried.and_then(|run| Record::of(turn.state.get(&Record::key(run, &step.path))?));
    let cached = turn
        .state
        .get(&Record::cache_key(turn.namespace(), &fingerprint))
        .and_then(|entry| Record::of(entry));
    let cached = cached.filter(|entry| results::may_cache(turn.run.caching, step, entry));
    let is_stored = |name: &String| turn.state.tree(&Key::new(kinds::TREE, turn.namespace(), name)).is_some();
    let is_usable = |record: &Record| {
        let has_files =
            if mutant!(expired_results_are_reused) { true } else { record.trees.iter().all(is_stored) };
        record.has_result() && record.fingerprint == fingerprint && has_files
    };
    of_retried.into_iter().chain(cached).find(is_usable)
}
