//! Stores jobs, Placements and Namespaces in the form of the previous release while an upgrade is not finished.
//!
//! Older replicas stop at fields that they do not know. The objects get the older typed version, so the leader reads them again
//! once the feature level has risen.

use std::sync::Arc;

use muster_model::level::{BATCH_SCRIPTS, FILES, KEPT_FILES};
use muster_model::node_keys::{GPU_PRODUCT, NAME};
use muster_model::{JobSpec, PartitionPolicy, PlacementChoice, PlacementSpec, Put, Spec};

use super::admit::READING_LEVEL;

const PREVIOUS_TYPED_VERSION: u16 = 2;

/// Removes the parts of a write that replicas of this feature level cannot read. Returns a warning if a requirement was lost.
pub fn downgrade(put: &mut Put, level: u32) -> Option<String> {
    // A job that depends on its files keeps them, so that it is refused for its level.
    if level < FILES
        && let Spec::Job(job) = &mut put.spec
        && job.rules.files.as_ref().is_some_and(|files| !files.needs_support() && !files.needs_volumes())
    {
        Arc::make_mut(job).rules.files = None;
    }
    let of_batch = batch_warning(put, level);
    put.drop_needs_below(level);
    put.drop_claims_below(level);
    let warning = drop_keep_below(put, level).or(of_batch);
    if level >= READING_LEVEL {
        return warning;
    }
    let is_complete = match &mut put.spec {
        Spec::Job(job) => without_constraints(Arc::make_mut(job)),
        Spec::Placement(options) => {
            as_released(options);
            true
        }
        Spec::Namespace(spec) if !spec.labels.is_empty() => {
            spec.labels.clear();
            true
        }
        _ => return None,
    };
    put.typed_version = PREVIOUS_TYPED_VERSION;
    (!is_complete).then(|| {
        "part of the required node affinity is ignored until `muster upgrade finish` has been run".to_owned()
    })
}

fn batch_warning(put: &Put, level: u32) -> Option<String> {
    let Spec::Job(job) = &put.spec else { return None };
    let batch = job.constraints.demands.batch;
    let is_lost = level < BATCH_SCRIPTS && (batch.whole_nodes || batch.all_memory);
    is_lost
        .then(|| "--exclusive and --mem=0 are ignored until `muster upgrade finish` has been run".to_owned())
}

/// Lets a job run without its kept files while older replicas run. One with patterns is refused for its level instead.
fn drop_keep_below(put: &mut Put, level: u32) -> Option<String> {
    let Spec::Job(job) = &mut put.spec else { return None };
    let keep = job.rules.files.as_ref()?.keep.as_ref()?;
    if level >= KEPT_FILES || !keep.patterns.is_empty() {
        return None;
    }
    let warning = keep.has_files.then(|| {
        "only the files in $MUSTER_OUTPUT are stored until `muster upgrade finish` has been run".to_owned()
    });
    *Arc::make_mut(Arc::make_mut(job).rules.files.as_mut()?).keep = None;
    warning
}

/// Moves the requirements that all terms share into the job's selector. Returns whether all of them could be kept.
fn without_constraints(job: &mut JobSpec) -> bool {
    if let PlacementChoice::Inline(options) = &mut job.placement {
        as_released(options);
    }
    let (constraints, selector) = (std::mem::take(&mut job.constraints), &mut job.node_selector.0);
    for terms in constraints.affinities.iter().map(|affinity| &affinity.terms) {
        for one in terms.first().into_iter().flat_map(|term| &term.0) {
            let is_known = ![GPU_PRODUCT, NAME].contains(&&**one.key());
            if is_known && terms.iter().all(|term| term.0.contains(one)) && !selector.contains(one) {
                selector.push(one.clone());
            }
        }
    }
    constraints.requirements().all(|one| selector.contains(one))
}

fn as_released(options: &mut Arc<PlacementSpec>) {
    if let Some(checkpoint) = &mut Arc::make_mut(options).checkpoint {
        checkpoint.location = None;
    }
    Arc::make_mut(options).spread = None;
    Arc::make_mut(options).partition_policy.get_or_insert(PartitionPolicy::Keep);
}
