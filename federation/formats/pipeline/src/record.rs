//! The stored end of a step, and the entries of the cache. Each is the document of an object that is never served.

use std::collections::BTreeMap;
use std::fmt;
use std::hash::Hasher;

use muster_model::{Document, Job, JobPhase, Key, Object, Uid, kinds};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use siphasher::sip::SipHasher13;

use crate::values::{Holder, Outputs};

/// Names a step of one run, in its Job's name and in its record's.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct StepId(u64);

/// The end of a step or a group.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Record {
    pub path: String,
    pub state: StepState,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub message: String,
    /// The Job that did the work, which may belong to another run.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub job: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub cluster: String,
    pub duration_ms: u64,
    pub cost_micro_usd: i64,
    pub output_bytes: u64,
    /// How often its program was started again after a failure.
    pub retries: u32,
    #[serde(skip_serializing_if = "String::is_empty")]
    pub fingerprint: String,
    /// Whether the image was named by its digest, and the member ran it.
    pub has_exact_image: bool,
    /// The outputs, unless they are large.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub outputs: Option<Outputs>,
    /// The tree with large outputs in [`Record::OUTPUTS_FILE`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stored_outputs: Option<Holder>,
    /// The names of the trees without which the outputs are incomplete.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub trees: Vec<String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub metrics: BTreeMap<String, String>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum StepState {
    #[default]
    Succeeded,
    /// It has the result of an equal step of another run.
    Cached,
    Skipped,
    Failed,
    /// Its run was stopped while it had a Job.
    Stopped,
}

/// The run time and the size of the outputs that a step of a pipeline last had.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Estimate {
    pub duration_ms: u64,
    pub output_bytes: u64,
}

impl StepId {
    pub fn of(run: Uid, path: &str) -> StepId {
        StepId(hash(&[&run.0.to_be_bytes(), path.as_bytes()]))
    }

    /// Reads the id at the end of the name of a step's Job or record.
    pub fn of_name(name: &str) -> Option<StepId> {
        u64::from_str_radix(name.rsplit(['-', ':']).next()?, 16).ok().map(StepId)
    }
}

impl fmt::Display for StepId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.0)
    }
}

impl Record {
    /// The file with outputs that are too large for a record.
    pub const OUTPUTS_FILE: &str = "outputs.json";

    /// Returns the key of the record of a run's step.
    pub fn key(run: &Object, path: &str) -> Key {
        let name = format!("{}:{}", run.meta.uid, StepId::of(run.meta.uid, path));
        Key::new(kinds::STEP_RECORD, &run.key.namespace, &name)
    }

    /// Returns the key under which a namespace keeps the result of a step with this fingerprint.
    pub fn cache_key(namespace: &str, fingerprint: &str) -> Key {
        Key::new(kinds::STEP_CACHE, namespace, fingerprint)
    }

    pub fn of(object: &Object) -> Option<Record> {
        read(object)
    }

    pub fn document(&self) -> Document {
        document(self)
    }

    /// Returns the retries that a step's Job has used. No retry follows the failure that ends it.
    pub fn retries_of(job: &Job) -> u32 {
        let has_failed = matches!(&job.phase, JobPhase::Finished(finish) if finish.failure.is_some());
        job.pods.failed.saturating_sub(has_failed.into())
    }

    /// Whether later steps can use its outputs.
    pub fn has_result(&self) -> bool {
        matches!(self.state, StepState::Succeeded | StepState::Cached)
    }
}

impl Estimate {
    /// Returns the key of the estimate for all iterations of a pipeline's step.
    pub fn key(namespace: &str, pipeline: &str, path: &str) -> Key {
        let step = hash(&[pipeline.as_bytes(), b"/", crate::names::without_indexes(path).as_bytes()]);
        Key::new(kinds::STEP_CACHE, namespace, &format!("estimate:{step:016x}"))
    }

    pub fn of(object: &Object) -> Option<Estimate> {
        read(object)
    }

    pub fn document(&self) -> Document {
        document(self)
    }

    /// Whether the difference is worth a write: a quarter, and at least a second or a MiB.
    pub fn differs_from(&self, other: &Estimate) -> bool {
        let differs = |one: u64, other: u64, least: u64| one.abs_diff(other) >= least.max(other / 4);
        differs(self.duration_ms, other.duration_ms, 1000)
            || differs(self.output_bytes, other.output_bytes, 1 << 20)
    }
}

fn hash(parts: &[&[u8]]) -> u64 {
    let mut hasher = SipHasher13::new();
    parts.iter().for_each(|part| hasher.write(part));
    hasher.finish()
}

/// A document's body is an object without its braces.
fn document(fields: &impl Serialize) -> Document {
    let text = serde_json::to_string(fields).expect("a record is written to memory");
    Document { metadata: "".into(), body: text[1..text.len() - 1].into() }
}

fn read<T: DeserializeOwned>(object: &Object) -> Option<T> {
    serde_json::from_str(&format!("{{{}}}", object.document.body)).ok()
}
