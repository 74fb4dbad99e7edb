//! The facts that a job, or an object that creates jobs, inherits from its owner.

use std::sync::Arc;

use muster_model::{Added, Creator, Key, Meta, Object, Put, Spec, Status, kinds, level, mutant};

use super::Step;

impl Step<'_> {
    /// The creator pays for an object's runs. A job that the hub makes, as for a CronJob, inherits the creator of its owner.
    /// A Workload belongs to the manager that created it.
    pub(super) fn creator_of(&self, put: &Put) -> Creator {
        if put.key.is(kinds::WORKLOAD) {
            return Creator(Some(put.principal.clone()));
        }
        if !causes_runs(put) || self.state.feature_level < level::LIVE_COSTS {
            return Creator(None);
        }
        match self.maker_of(put) {
            Some(owner) => owner.creator.clone(),
            None => Creator(Some(put.principal.clone())),
        }
    }

    /// Returns [`Meta::has_demands`] for a new object.
    pub(super) fn has_demands(&self, put: &Put) -> Added<bool> {
        if !causes_runs(put) || self.state.feature_level < level::DEMANDS {
            return Added(false);
        }
        if mutant!(children_of_old_owners_have_demands) {
            return Added(true);
        }
        self.maker_of(put).map_or(Added(true), |owner| owner.has_demands)
    }

    /// Returns the owner for which the hub creates an object. Users can name any owner, so theirs do not count.
    fn maker_of(&self, put: &Put) -> Option<&Meta> {
        if put.principal.as_str() != "system:hub" {
            return None;
        }
        put.owners.iter().find_map(|owner| {
            let keys = kinds::JOB_OWNERS.map(|kind| Key::new(kind, &put.key.namespace, &owner.name));
            let found = keys.iter().filter_map(|key| self.state.get(key));
            found.map(|object| &object.meta).find(|meta| meta.uid == owner.uid)
        })
    }
}

/// Removes the demands that were read from the document of an older job. The pods of a newer one need each other if they
/// have a topology.
pub(super) fn settle_demands(object: &mut Object) {
    let Status::Job(job) = &mut object.status else { return };
    // An older Deployment may have more replicas than its rules allow on the fleet, and must keep them all.
    if !*object.meta.has_demands
        && !job.spec.spread_rules().is_empty()
        && let Some(serving) = &mut Arc::make_mut(&mut job.spec).rules.serving
    {
        Arc::make_mut(serving).spread.iter_mut().for_each(|rule| rule.is_required = false);
    }
    let demands = &job.spec.constraints.demands;
    if demands.is_set() && !*object.meta.has_demands {
        Arc::make_mut(&mut job.spec).constraints.demands = Added::default();
    } else if demands.topology.is_some() && job.spread.is_none() {
        Arc::make_mut(&mut job.spec).constraints.independent = false;
    }
}

fn causes_runs(put: &Put) -> bool {
    matches!(put.spec, Spec::Job(_)) || kinds::JOB_OWNERS.iter().any(|kind| put.key.is(kind))
}
