//! Turns the end of a step's Job into its record, and stores that with the entries of the cache.

use std::collections::BTreeSet;

use muster_core::State;
use muster_model::{
    Capability, Command, Finish, JobPhase, Key, MissingOutputs, Object, Status, TreePurpose, kinds, mutant,
};
use muster_pipeline::results::{self, Listing, Written};
use muster_pipeline::{
    self as pipeline, Artifact, Caching, Estimate, Holder, Outputs, Place, Record, Step, StepState,
};

use super::errand::{Errands, Part};
use super::turn::{Halt, Turn, compose, hidden, read};

/// Larger outputs go to the store, because a record is in the log.
const INLINE_BYTES_MAX: usize = 2 << 10;
/// The most metrics that a record shows, and the longest name or value.
const METRICS_MAX: usize = 32;
const METRIC_BYTES_MAX: usize = 64;
const MESSAGE_CHARS_MAX: usize = 1_000;

/// Returns the part of a record that describes a Job.
pub fn of_job(state: &State, object: &Object) -> Record {
    let mut record = Record { job: object.key.name.to_string(), ..Record::default() };
    record.cost_micro_usd = state.booked_cost(object).0;
    record.retries = object.job().map_or(0, Record::retries_of);
    if let Some(finish) = finish_of(object) {
        record.cluster = finish.member.to_string();
        record.duration_ms = finish.at.since(finish.granted_at).0;
    }
    record
}

/// Returns the record of a step whose Job has completed, and whose outputs are all there.
pub fn of_ended_job(
    turn: &Turn<'_>,
    step: &Step,
    command: &pipeline::Command,
    object: &Object,
    errands: &Errands,
) -> Result<Record, Halt> {
    let (Some(job), Some(finish)) = (object.job(), finish_of(object)) else { return Err(Halt::Job) };
    if finish.failure.is_some() {
        let failure = failure_of(turn.state, object, finish);
        let hint = pipeline::read_only_hint(step, &command.holders).unwrap_or_default();
        return Err(Halt::Failed(failure + &hint));
    }
    match MissingOutputs::message(&job.missing_outputs).filter(|_| step.declares_outputs()) {
        Some(_) if MissingOutputs::reason(&job.missing_outputs) == MissingOutputs::KEPT => {
            return Err(Halt::Job);
        }
        Some(message) => return Err(Halt::Failed(message)),
        None => {}
    }
    let own = own_files(turn.state, object)?.filter(|_| step.declares_outputs());
    let nothing = Listing::default();
    let listing =
        own.as_ref().map_or(Ok(&nothing), |own| read(errands, own.root(), results::wanted_files(step)))?;
    let inputs: Vec<Holder> = job.spec.inputs().iter().map(Holder::of_input).collect();
    let written = Written { own: own.as_ref(), listing, inputs: &inputs };
    let outputs =
        results::outputs(turn.run, step, written).map_err(|error| Halt::Failed(error.to_string()))?;
    let member = turn.state.get(&Key::cluster(finish.member.as_str())).and_then(|member| member.cluster());
    let runs_images =
        member.is_some_and(|member| member.has(Capability::Images)) || mutant!(ignored_images_are_cached);
    let record = Record {
        fingerprint: command.fingerprint(step),
        has_exact_image: command.image.contains("@sha256:") && runs_images,
        output_bytes: own.map_or(0, |own| own.bytes),
        ..of_job(turn.state, object)
    };
    with_outputs(record, outputs, errands)
}

fn finish_of(job: &Object) -> Option<&Finish> {
    if let JobPhase::Finished(finish) = &job.job()?.phase { Some(finish) } else { None }
}

fn failure_of(state: &State, job: &Object, finish: &Finish) -> String {
    let attempts =
        state.dependents(job.meta.uid).filter(|key| key.is(kinds::RUN)).filter_map(|key| state.load(key));
    let ends = attempts.filter_map(|it| {
        if let Status::Run(run) = &it.status { Some((run.epoch, run.exit_code)) } else { None }
    });
    match (&finish.failure, ends.max().and_then(|(_, code)| code)) {
        (Some(why), Some(code @ 1..)) if &*why.reason == "BackoffLimitExceeded" => {
            format!("its program exited with code {code}")
        }
        (Some(why), _) => format!("{}: {}", why.reason, why.message),
        (None, _) => String::new(),
    }
}

fn own_files(state: &State, job: &Object) -> Result<Option<Holder>, Halt> {
    let Some(stored) = state.final_outputs(&job.key, job.meta.uid).pop() else { return Ok(None) };
    let left_out = &stored.output.details.left_out;
    if !left_out.is_empty() {
        return Err(Halt::Failed(format!("its outputs lack {left_out}")));
    }
    Ok(Some(Holder::of_input(&stored.as_input(&"".into(), false))))
}

/// Adds a step's outputs to its record, or else the tree that has them.
pub fn with_outputs(mut record: Record, outputs: Outputs, errands: &Errands) -> Result<Record, Halt> {
    let is_short = |(name, value): &(String, String)| name.len().max(value.len()) <= METRIC_BYTES_MAX;
    record.metrics = outputs.metrics().into_iter().filter(is_short).take(METRICS_MAX).collect();
    let mut trees: BTreeSet<String> = outputs.trees().map(str::to_owned).collect();
    let text = serde_json::to_string(&outputs).expect("outputs are written to memory");
    if text.len() <= INLINE_BYTES_MAX {
        record.outputs = Some(outputs);
    } else {
        let holder = compose(
            errands,
            "outputs",
            vec![Part::File { name: Record::OUTPUTS_FILE.to_owned(), text }],
            true,
        )?;
        trees.extend(holder.tree.clone());
        record.stored_outputs = Some(holder);
    }
    Ok(Record { trees: Vec::from_iter(trees), ..record })
}

/// Returns the commands that store a step's record, and what later runs may learn from it.
pub fn writes(turn: &mut Turn<'_>, step: &Step, record: &Record) -> Vec<Command> {
    let mut commands = vec![record_write(turn, record)];
    if record.state != StepState::Succeeded || record.job.is_empty() {
        return commands;
    }
    let (state, namespace) = (turn.state, &turn.owner.key.namespace);
    // The files of a volume have no digest, and a step may be run only to change them.
    let job = state.load(&Key::job(namespace, &record.job));
    let spec = job.as_ref().and_then(|job| Some(&job.job()?.spec));
    let has_volumes =
        spec.is_some_and(|spec| !spec.constraints.volume_claims.is_empty() || !spec.volumes().is_empty());
    if may_cache(turn.run.caching, step, record) && !has_volumes {
        let key = Record::cache_key(namespace, &record.fingerprint);
        commands.push(hidden(key, record.document(), None, state, turn.uids));
    }
    let estimate = Estimate { duration_ms: record.duration_ms, output_bytes: record.output_bytes };
    let key = Estimate::key(namespace, &turn.run.pipeline.name, &step.path);
    let known = state.get(&key).and_then(|object| Estimate::of(object));
    // One iteration stands for a loop, whose others would only overwrite each other.
    let is_first = step.path.split('[').skip(1).all(|index| index.starts_with("0]"));
    if is_first && known.is_none_or(|known| estimate.differs_from(&known)) {
        commands.push(hidden(key, estimate.document(), None, state, turn.uids));
    }
    commands
}

pub fn record_write(turn: &mut Turn<'_>, record: &Record) -> Command {
    let record =
        Record { message: record.message.chars().take(MESSAGE_CHARS_MAX).collect(), ..record.clone() };
    let put = hidden(
        Record::key(turn.owner, &record.path),
        record.document(),
        Some(turn.owner),
        turn.state,
        turn.uids,
    );
    crate::writes::unless_changed(&turn.owner.key, turn.state, put)
}

/// Whether a step may share a result with other runs. Files behind a mere address could have changed.
pub fn may_cache(caching: Caching, step: &Step, result: &Record) -> bool {
    let is_allowed = match caching {
        Caching::Digest => result.has_exact_image || mutant!(tags_are_cached),
        Caching::Tag => true,
        Caching::Never => false,
    };
    let has_digests = step.artifacts().all(|artifact| !matches!(artifact.place, Place::Address(_)));
    is_allowed && step.traits.may_cache && !step.traits.is_handler && has_digests
}

/// Returns the parts that copy an artifact into a new tree under this name, each with its suffix. There are none unless the
/// hub's own store has its files.
pub fn copies_of(turn: &Turn<'_>, artifact: &Artifact, name: &str) -> Vec<Part> {
    let Place::Files { holder, path } = &artifact.place else { return Vec::new() };
    let Some(tree) = &holder.tree else { return Vec::new() };
    let tree = turn.state.tree(&Key::new(kinds::TREE, turn.namespace(), tree));
    if tree.is_some_and(|tree| matches!(tree.purpose, TreePurpose::Bucket(_))) {
        return Vec::new();
    }
    let copy = |suffix: &str| Part::Copy {
        name: format!("{name}{suffix}"),
        root: holder.root(),
        path: format!("{path}{suffix}"),
    };
    if artifact.suffixes.is_empty() {
        return vec![copy("")];
    }
    artifact.suffixes.iter().map(|suffix| copy(suffix)).collect()
}
