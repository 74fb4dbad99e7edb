//! Splits a job into trials: the job as a whole, or each index that runs on its own.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use muster_core::{Bill, State};
use muster_model::{
    Attempt, ContentDigest, DurationMs, Epoch, ExtraPart, IndexSet, Job, JobPhase, Key, MicroUsd, Object,
    Output, Status, TimeMs, Tree, TreePurpose, kinds,
};

use crate::console::rows;

/// One row of the history.
pub struct Trial {
    pub index: Option<u32>,
    pub state: &'static str,
    /// The trees that may have its metrics. An earlier one takes precedence.
    pub trees: Vec<MetricTree>,
    /// Whether it has completed and should have stored files, but has none.
    pub lacks_files: bool,
    /// The part of an index, if it is known.
    own_usage: Option<Usage>,
}

pub struct MetricTree {
    pub root: ContentDigest,
    /// Whether a later pod has done the same work. Its curves go on, but its `metrics.json` is outdated.
    pub is_replaced: bool,
}

/// The time for which places were held, and their cost.
#[derive(Clone, Copy, Default)]
pub struct Usage {
    pub held: DurationMs,
    pub cost: MicroUsd,
}

/// A tree that a pod has stored.
#[derive(Clone, Copy)]
struct PodTree<'a> {
    pod: &'a Output,
    tree: &'a Tree,
}

/// The stored files of one job.
#[derive(Default)]
struct Files<'a> {
    of_pods: Vec<PodTree<'a>>,
    /// The newest checkpoint of each slot.
    checkpoints: BTreeMap<u32, ContentDigest>,
}

/// Returns the trials of a job, by index. Indexes that have not begun are left out.
pub fn of(state: &State, object: &Object, now: TimeMs) -> Vec<Trial> {
    let Some(job) = object.job() else { return Vec::new() };
    let files = Files::of(state, object, job);
    let is_indexed = job.spec.completion.indexed && job.spec.rules.child_jobs.is_none();
    let has_own_indexes = is_indexed
        && (job.spread.is_some()
            || job.spec.has_one_pod()
            || job.spec.rules.backoff_limit_per_index.is_some());
    let mut trials = if has_own_indexes { of_indexes(state, object, job, &files, now) } else { Vec::new() };
    if trials.is_empty() {
        let checkpoint = files.checkpoints.values().next().copied();
        trials.push(Trial::new(job, rows::state_of(object, job), files.of_pods, checkpoint));
    }
    trials
}

fn of_indexes(state: &State, object: &Object, job: &Job, files: &Files<'_>, now: TimeMs) -> Vec<Trial> {
    let completed = job.completed();
    let failed = IndexSet::parse(&job.index_failures.failed, job.spec.completion.completions.unwrap_or(0));
    let running = running_indexes(state, object);
    // Only the pods of a share run one after the other.
    let usages = if job.spread.is_some() { usages(&files.of_pods, &running, now) } else { BTreeMap::new() };
    let begun = completed.iter().chain(failed.iter()).chain(running.keys().copied());
    let mut by_index = BTreeMap::from_iter(begun.map(|index| (index, Vec::new())));
    for stored in &files.of_pods {
        if let Ok(index) = stored.pod.slot.parse() {
            by_index.entry(index).or_default().push(*stored);
        }
    }
    let of_job = rows::state_of(object, job);
    let mut trials = Vec::new();
    for (index, trees) in by_index {
        let word = match running.get(&index) {
            _ if completed.contains(index) => "Complete",
            _ if failed.contains(index) || job.is_finished() => "Failed",
            Some(attempt) if attempt.state.is_to_begin() => "Starting",
            None if job.is_live() => "Queued",
            _ => of_job,
        };
        let checkpoint = job
            .spec
            .checkpoint_dir()
            .and_then(|_| files.checkpoints.get(&job.spec.checkpoint_slot(Some(index))));
        let trial = Trial::new(job, word, trees, checkpoint.copied());
        trials.push(Trial { index: Some(index), own_usage: usages.get(&index).copied(), ..trial });
    }
    trials
}

/// Returns the indexes that have a place. An attempt runs its lowest unfinished ones.
fn running_indexes<'a>(state: &'a State, object: &'a Object) -> BTreeMap<u32, &'a Attempt> {
    let mut running = BTreeMap::new();
    for (holder, attempt) in state.attempts_of(object) {
        let open = holder.job().map(Job::unfinished).unwrap_or_default();
        let pods = attempt.assignment.pods_of(0) as usize;
        running.extend(open.iter().take(pods).map(|index| (index, attempt)));
    }
    running
}

/// Divides the usage of attempts among their indexes. Each tree records its attempt's usage so far, so its index has used
/// what was added since the tree before.
fn usages(trees: &[PodTree<'_>], running: &BTreeMap<u32, &Attempt>, now: TimeMs) -> BTreeMap<u32, Usage> {
    let mut marks: Vec<(Epoch, u32, Usage)> = Vec::new();
    for PodTree { pod, tree } in trees.iter().filter(|stored| stored.tree.source.held.0 > 0) {
        let so_far = Usage { held: tree.source.held, cost: tree.source.cost };
        marks.extend(pod.slot.parse().ok().map(|index| (pod.epoch, index, so_far)));
    }
    marks.extend(running.iter().map(|(index, attempt)| (attempt.epoch, *index, Usage::of(attempt, now))));
    marks.sort_by_key(|(.., so_far)| so_far.held);
    let mut last = BTreeMap::new();
    let mut usages: BTreeMap<u32, Usage> = BTreeMap::new();
    for (epoch, index, so_far) in marks {
        let before = last.insert(epoch, so_far).unwrap_or_default();
        let added =
            Usage { held: DurationMs(so_far.held.0 - before.held.0), cost: so_far.cost + -before.cost };
        usages.entry(index).or_default().add(added);
    }
    usages
}

impl<'a> Files<'a> {
    fn of(state: &'a State, object: &'a Object, job: &Job) -> Files<'a> {
        let mut files = Files::default();
        if job.spec.rules.files.is_none() {
            return files;
        }
        let mut checkpoints = Vec::new();
        for tree in state.trees_of(&object.key).filter_map(Object::tree) {
            match (&tree.purpose, tree.purpose.pod()) {
                (TreePurpose::Checkpoint(it), _) if it.writer.job_uid == object.meta.uid => {
                    checkpoints.push((it, tree))
                }
                (_, Some(pod)) if pod.job_uid == object.meta.uid => files.of_pods.push(PodTree { pod, tree }),
                _ => {}
            }
        }
        // An inherited checkpoint has another job's metrics, and the epoch of that job's attempt.
        let epochs = BTreeSet::from_iter(files.of_pods.iter().map(|stored| stored.pod.epoch));
        let is_own =
            |epoch: Epoch| epochs.contains(&epoch) || state.find(&Key::run(&object.key, epoch)).is_some();
        checkpoints.retain(|(checkpoint, _)| is_own(checkpoint.writer.epoch));
        checkpoints.sort_by_key(|(checkpoint, _)| checkpoint.order());
        for (checkpoint, tree) in checkpoints {
            files.checkpoints.extend(tree.root.map(|root| (checkpoint.writer.slot, root)));
        }
        files
    }
}

impl PodTree<'_> {
    /// Returns `None` for the outputs themselves.
    fn part(self) -> Option<ExtraPart> {
        if let TreePurpose::Extra(extra) = &self.tree.purpose { Some(extra.part) } else { None }
    }
}

impl Trial {
    /// Orders the trees: those of the last pods from the first rank on, the checkpoint, and those of replaced pods.
    fn new(
        job: &Job,
        state: &'static str,
        mut stored: Vec<PodTree<'_>>,
        checkpoint: Option<ContentDigest>,
    ) -> Trial {
        let lacks_files =
            state == "Complete" && job.spec.has_outputs() && stored.is_empty() && checkpoint.is_none();
        stored.sort_by_key(|it| Reverse(it.pod.order()));
        let mut works = BTreeSet::new();
        let mut last_pods = BTreeSet::new();
        for PodTree { pod, .. } in &stored {
            // Each pod of a job with one has a slot of its own.
            if works.insert(if job.spec.has_one_pod() { "" } else { &*pod.slot }) {
                last_pods.insert((&pod.slot, pod.order()));
            }
        }
        let with_files = stored.iter().copied().filter(|it| it.part() != Some(ExtraPart::Log));
        // Until the end, the pod that counts has stored nothing.
        let has_ended = matches!(state, "Complete" | "Failed");
        let (mut last, replaced): (Vec<_>, Vec<_>) =
            with_files.partition(|it| has_ended && last_pods.contains(&(&it.pod.slot, it.pod.order())));
        last.sort_by_key(|it| (it.pod.slot.len(), &it.pod.slot, it.part()));
        let current = last.iter().filter_map(|it| it.tree.root).chain(checkpoint);
        let mut trees = Vec::from_iter(current.map(|root| MetricTree { root, is_replaced: false }));
        trees.extend(
            replaced.iter().filter_map(|it| Some(MetricTree { root: it.tree.root?, is_replaced: true })),
        );
        Trial { index: None, state, trees, lacks_files, own_usage: None }
    }

    /// Returns `None` for an index whose part is unknown.
    pub fn usage(&self, state: &State, object: &Object, now: TimeMs) -> Option<Usage> {
        let job = object.job()?;
        if self.index.is_some() && !job.spec.has_one_pod() {
            return self.own_usage;
        }
        let mut usage = Usage { held: DurationMs(0), cost: state.booked_cost(object) };
        for (_, attempt) in state.attempts_of(object) {
            usage.add(Usage::of(attempt, now));
        }
        if job.spread.is_some() && !job.spec.has_one_pod() {
            // Its attempts overlap, and only the last Runs are kept.
            let end = if let JobPhase::Finished(finish) = &job.phase { finish.at } else { now };
            return Some(Usage { held: end.since(job.start_time.unwrap_or(end)), ..usage });
        }
        let runs = state.dependents(object.meta.uid).filter(|key| key.is(kinds::RUN));
        for record in runs.filter_map(|key| state.load(key)) {
            if let Status::Run(run) = &record.status {
                usage.held.0 += run.end.map_or(0, |end| end.since(run.start).0);
            }
        }
        Some(usage)
    }
}

impl Usage {
    fn of(attempt: &Attempt, now: TimeMs) -> Usage {
        Usage { held: now.since(attempt.granted_at), cost: Bill::of(attempt, now).total() }
    }

    fn add(&mut self, more: Usage) {
        self.held.0 += more.held.0;
        self.cost += more.cost;
    }
}
