//! Lists the pods that may have curves, and joins their series in one answer.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use muster_api::curves::{JobCurves, PodCurves, Selection};
use muster_core::State;
use muster_kubeapi::kinds::render;
use muster_kubeapi::manifests::indexes::Indexes;
use muster_model::{ContentDigest, Epoch, ExtraPart, JobSpec, Key, MemberName, TreePurpose, Uid};
use muster_proto::federation::{PodMirror, PodPhase};

const PODS_MAX: usize = 100;
const TAGS_MAX: usize = 1_000;
/// About 10 MB in memory. It is enough for six tags of 100 pods.
const POINTS_MAX: usize = 400_000;
const WARNINGS_MAX: usize = 10;

/// A pod, and the place of its files.
pub struct Origin {
    pub pod: PodCurves,
    pub place: Place,
    age: (Epoch, u32),
}

pub enum Place {
    /// The roots of its stored outputs and kept files. The last pod of a slot also has that slot's checkpoint.
    Stored(Vec<ContentDigest>),
    /// Its position among the job's mirrors.
    Running(usize),
}

/// An answer that is being put together.
pub struct Page {
    answer: JobCurves,
    tags: BTreeSet<(bool, usize, String)>,
    points: usize,
    points_max: usize,
}

/// Returns the pods of a job in the order of the answer.
pub fn origins(state: &State, job: &Key, uid: Uid, mirrors: &[(&MemberName, &PodMirror)]) -> Vec<Origin> {
    let mut origins = stored(state, job, uid);
    let object = state.load(job);
    let spec = object.as_ref().and_then(|object| object.job()).map(|job| &job.spec);
    let is_stored: BTreeSet<_> =
        origins.iter().map(|origin| (origin.age.0, origin.pod.pod.clone())).collect();
    for (position, (member, mirror)) in mirrors.iter().enumerate() {
        let Some(spec) = spec.filter(|spec| spec.has_outputs()) else { break };
        let may_run = matches!(mirror.phase, PodPhase::Running | PodPhase::Unknown);
        if !may_run || is_stored.contains(&(mirror.epoch, mirror.name.clone())) {
            continue;
        }
        let pod = PodCurves {
            line: spec.output_slot(&job.name, mirror.index, &mirror.name),
            pod: mirror.name.clone(),
            cluster: member.to_string(),
            is_running: true,
            ..PodCurves::default()
        };
        origins.push(Origin { pod, place: Place::Running(position), age: (mirror.epoch, u32::MAX) });
    }
    let metadata = object
        .as_ref()
        .map(|object| render::tree(&object.document.metadata_text(&job.name, &uid.to_string())));
    let indexes = Indexes::of(&serde_json::json!({"metadata": metadata}));
    for Origin { pod, .. } in &mut origins {
        if spec.is_some_and(|spec| spec.has_one_pod() && !spec.completion.indexed) {
            pod.line.clear();
        }
        pod.label = pod.line.parse().map_or_else(|_| pod.pod.clone(), |index| indexes.label(index));
    }
    // Shorter slots come first, so that indexes are in numerical order.
    origins.sort_by_cached_key(|origin| (origin.pod.line.len(), origin.pod.line.clone(), origin.age));
    add_checkpoints(state, job, spec.map(|spec| &**spec), &mut origins);
    origins.retain(|origin| !matches!(&origin.place, Place::Stored(roots) if roots.is_empty()));
    origins
}

/// Gives the newest checkpoint of each slot to its last pod. If that pod runs, its own folder has the same files.
fn add_checkpoints(state: &State, job: &Key, spec: Option<&JobSpec>, origins: &mut [Origin]) {
    let mut checkpoints = state.checkpoints_of(job);
    checkpoints.sort_by_key(|(_, checkpoint)| (checkpoint.writer.slot, Reverse(checkpoint.order())));
    checkpoints.dedup_by_key(|(_, checkpoint)| checkpoint.writer.slot);
    for (object, checkpoint) in checkpoints {
        let slot_of = |origin: &Origin| {
            let index = origin.pod.line.parse().ok();
            spec.map_or(index.unwrap_or(0), |spec| spec.checkpoint_slot(index))
        };
        // The pods of a gang share one checkpoint, which the first rank's line shows.
        let first = origins.iter().find(|origin| slot_of(origin) == checkpoint.writer.slot);
        let line = first.map(|origin| origin.pod.line.clone());
        let last = origins.iter_mut().rfind(|origin| Some(&origin.pod.line) == line.as_ref());
        if let Some(Origin { place: Place::Stored(roots), .. }) = last {
            roots.extend(object.tree().and_then(|tree| tree.root));
        }
    }
}

/// Joins the series of a pod's trees.
pub fn joined(selections: Vec<Selection>) -> Selection {
    let mut all = Selection::default();
    for selection in selections {
        all.tags.extend(selection.tags);
        all.series.extend(selection.series);
        all.warnings.extend(selection.warnings);
        all.is_partial |= selection.is_partial;
    }
    all
}

fn stored(state: &State, job: &Key, uid: Uid) -> Vec<Origin> {
    let mut pods = BTreeMap::new();
    for tree in state.trees_of(job).filter_map(|object| object.tree()) {
        let Some(output) = tree.purpose.pod().filter(|output| output.job_uid == uid) else { continue };
        let (_, roots) = pods.entry((&output.slot, output.order())).or_insert((output, Vec::new()));
        let is_log = matches!(&tree.purpose, TreePurpose::Extra(extra) if extra.part == ExtraPart::Log);
        if !is_log {
            roots.extend(tree.root);
        }
    }
    let origins = pods.into_values().map(|(output, roots)| {
        let pod = PodCurves {
            line: output.slot.to_string(),
            pod: output.pod.to_string(),
            cluster: output.member.to_string(),
            is_interrupted: output.exit_code != Some(0),
            ..PodCurves::default()
        };
        Origin { pod, place: Place::Stored(roots), age: output.order() }
    });
    origins.collect()
}

impl Page {
    /// Begins the page of one among so many jobs, which share the room of an answer.
    pub fn one_of(jobs: usize) -> Page {
        Page {
            answer: JobCurves::default(),
            tags: BTreeSet::new(),
            points: 0,
            points_max: POINTS_MAX / jobs.max(1),
        }
    }

    /// Adds a pod, or the reason why its files cannot be read.
    pub fn add(&mut self, pod: PodCurves, read: Result<Selection, String>) {
        self.answer.unread += u64::from(read.is_err());
        let selection =
            read.unwrap_or_else(|reason| Selection { warnings: vec![reason], ..Selection::default() });
        self.answer.pending += u64::from(selection.is_partial);
        self.answer
            .warnings
            .extend(selection.warnings.iter().map(|warning| format!("pod {}: {warning}", pod.pod)));
        self.answer.warnings.truncate(WARNINGS_MAX);
        for tag in selection.tags {
            self.tags.insert((!tag.to_lowercase().contains("loss"), tag.len(), tag));
            if self.tags.len() > TAGS_MAX {
                self.tags.pop_last();
            }
        }
        self.points += selection.series.iter().map(|series| series.steps.len()).sum::<usize>();
        self.answer.pods.push(PodCurves { series: selection.series, ..pod });
    }

    pub fn is_full(&self) -> bool {
        self.answer.pods.len() >= PODS_MAX || self.points >= self.points_max
    }

    /// Ends a page that begins at `offset`, of a job with so many pods.
    pub fn finish(self, offset: usize, pods: usize) -> JobCurves {
        let end = offset.saturating_add(self.answer.pods.len());
        let tags = self.tags.into_iter().map(|(.., tag)| tag).collect();
        JobCurves { tags, next: (end < pods).then_some(end as u64), ..self.answer }
    }
}
