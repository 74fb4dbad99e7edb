//! Links a retry to the Jobs before it, and lets it wait for the retries of the jobs that have failed it (decision 0166).

use std::sync::Arc;

use muster_core::State;
use muster_kubeapi::kinds::render;
use muster_kubeapi::refusal;
use muster_model::{Added, IndexSet, Key, Object, SeriesJob, Spec, Uid, Until, annotation, level};
use serde_json::Value;

use crate::verdict::{Accepted, Refusal};

const RETRIES_MAX: usize = 100;
/// The lists of indexes of a whole series.
const INDEX_BYTES_MAX: usize = 512 << 10;

/// Replaces the failed jobs in the dependencies of a retry or rerun with their newest retries.
pub fn redirect_waits(state: &State, new: &Key, document: &mut Value) {
    let annotations = &mut document["metadata"]["annotations"];
    let name = annotations[annotation::RETRY_OF].as_str().or(annotations[annotation::RERUN_OF].as_str());
    let origin = Key { name: name.unwrap_or_default().into(), ..new.clone() };
    let Some(failed) = state.load(&origin) else { return };
    // A retry starts from the checkpoint that its origin had, which would be outdated at the end of a new wait.
    if annotations[annotation::RESUME_FROM].is_string() {
        return;
    }
    let waits = failed.job().into_iter().flat_map(|job| job.spec.unmet_dependencies());
    for wait in waits.filter(|wait| wait.until == Until::Success) {
        let awaited = state.load(&wait.job).filter(|object| object.meta.uid == wait.uid);
        let Some(successor) = awaited.and_then(|awaited| state.last_retry_of(&awaited)) else { continue };
        let key = if wait.input.is_some() { annotation::INPUTS } else { annotation::AFTER };
        let Some(Value::String(list)) = annotations.get_mut(key) else { continue };
        let words = list.split(',').map(|word| redirected(word.trim(), key, &wait.job, &successor.name));
        *list = Vec::from_iter(words).join(",");
    }
}

/// Rewrites `[NAME=][job/]JOB[:PATH]` of an annotation if it names the failed job.
fn redirected(word: &str, key: &str, failed: &Key, successor: &str) -> String {
    let (named_job, path) = word.split_at(word.find(':').unwrap_or(word.len()));
    // An input keeps its name, which is the job's by default.
    let (input, job) = named_job.split_once('=').unwrap_or((&failed.name, named_job));
    let (prefix, name) = job.split_once('/').unwrap_or(("job", job));
    let is_job = prefix.eq_ignore_ascii_case("job") || *prefix == *failed.namespace;
    if !is_job || *name != *failed.name {
        word.to_owned()
    } else if key == annotation::INPUTS {
        format!("{input}=job/{successor}{path}")
    } else {
        format!("job/{successor}")
    }
}

/// Gives a retry the series of the failed Job, with itself at the end.
pub fn extend(state: &State, origin: &Key, new: &mut Accepted) -> Result<(), Refusal> {
    let Spec::Job(spec) = &mut new.put.spec else { return Ok(()) };
    if state.feature_level() < level::RETRY_SERIES || new.put.key.kind != origin.kind {
        return Ok(());
    }
    let Some(mut series) = state.load(origin).and_then(|failed| series_of(&failed)) else { return Ok(()) };
    let indexes = retried_indexes(&new.put.document.metadata_text("", "")).unwrap_or_default();
    series.push(SeriesJob { job: new.put.key.clone(), uid: Uid::default(), indexes });
    let bytes: usize = series.iter().map(|job| job.indexes.len()).sum();
    if series.len() > RETRIES_MAX + 1 || bytes > INDEX_BYTES_MAX {
        let reason = format!(
            "a Job has at most {RETRIES_MAX} retries, with {} KiB of lists of indexes; submit it as a new job",
            INDEX_BYTES_MAX >> 10
        );
        return Err(refusal::invalid("metadata.annotations[muster.sh/retry-of]", &reason).into());
    }
    Arc::make_mut(spec).chain_mut().series = Added(series);
    Ok(())
}

/// Starts a series with the copy of a retry, so that its readers find several indexes under their original numbers.
pub fn begin(state: &State, new: &mut Accepted) {
    let Spec::Job(spec) = &mut new.put.spec else { return };
    if state.feature_level() < level::RETRY_SERIES || spec.has_one_pod() || !spec.series().is_empty() {
        return;
    }
    let Some(indexes) = retried_indexes(&new.put.document.metadata_text("", "")) else { return };
    let own = SeriesJob { job: new.put.key.clone(), uid: Uid::default(), indexes };
    Arc::make_mut(spec).chain_mut().series = Added(vec![own]);
}

/// Returns the series that ends with a finished Job.
fn series_of(failed: &Object) -> Option<Vec<SeriesJob>> {
    let spec = &failed.job().filter(|job| job.is_finished())?.spec;
    if !spec.series().is_empty() {
        return Some(spec.series().to_vec());
    }
    // A retry from an older hub has indexes, but no series.
    let all = || IndexSet::all(spec.completion.completions.unwrap_or(1)).to_string().into();
    let indexes = retried_indexes(&failed.document.metadata_text("", "")).unwrap_or_else(all);
    Some(vec![SeriesJob { job: failed.key.clone(), uid: failed.meta.uid, indexes }])
}

fn retried_indexes(metadata: &str) -> Option<Arc<str>> {
    render::tree(metadata)["annotations"][annotation::INDEXES].as_str().map(Arc::from)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_failed_job_is_replaced() {
        for (key, word, want) in [
            (annotation::AFTER, "scan", "job/again"),
            (annotation::AFTER, "team/scan", "job/again"),
            (annotation::AFTER, "jobset/scan", "jobset/scan"),
            (annotation::INPUTS, "Job/scan", "scan=job/again"),
            (annotation::INPUTS, "all=job/scan:out/a=b", "all=job/again:out/a=b"),
            (annotation::INPUTS, "scan=job/other", "scan=job/other"),
        ] {
            assert_eq!(redirected(word, key, &Key::job("team", "scan"), "again"), want);
        }
    }
}
