//! Fits a past job's request to today's objects. A job that names a missing one would be refused, or wait for ever.

use std::sync::Arc;

use muster_core::State;
use muster_model::{JobRequest, JobSpec, Key, Kind, PlacementChoice, PlacementSpec, Status, kinds, mutant};

/// The spec with which a past job is replayed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Resolved {
    pub spec: JobSpec,
    /// Whether it lacks a dataset, model, volume claim or Placement of the request.
    pub is_partial: bool,
}

impl Resolved {
    /// Removes the references to objects that `today` does not have in the job's namespace.
    pub fn of(request: &JobRequest, namespace: &str, today: &State) -> Resolved {
        let mut spec = JobSpec::clone(&request.spec);
        if mutant!(replays_need_deleted_objects) {
            return Resolved { spec, is_partial: false };
        }
        let exists = |kind, name: &str| today.get(&Key::new(kind, namespace, name)).is_some();
        spec.rules.models.retain(|used| today.pinned(namespace, used).is_ok());
        let is_offered = |name: &str| {
            let mut clusters =
                today.list(&Kind::new(kinds::CLUSTER), None, None).filter_map(|object| object.cluster());
            clusters.any(|cluster| cluster.volume(namespace, name).is_some())
        };
        spec.constraints.volume_claims.retain(|name| exists(kinds::VOLUME_CLAIM, name) || is_offered(name));
        // A replayed job arrives when it was released, and its inputs are long gone.
        spec.rules.chain = None;
        let mut is_partial = spec != *request.spec;

        let named = match &spec.placement {
            PlacementChoice::Default => return Resolved { spec, is_partial },
            PlacementChoice::Named(name) => options_named(name, namespace, today),
            PlacementChoice::Inline(_) => None,
        };
        let Some(options) = named.or(spec.inline_placement()).or(request.named_options.as_deref()) else {
            spec.placement = PlacementChoice::Default;
            return Resolved { spec, is_partial: true };
        };
        let mut usable = options.clone();
        usable.datasets.retain(|name| exists(kinds::DATASET, name));
        is_partial |= usable != *options;
        // The name stays where it can, so that a replay's changes of that Placement reach the job.
        if named != Some(&usable) {
            spec.placement = PlacementChoice::Inline(Arc::new(usable));
        }
        Resolved { spec, is_partial }
    }
}

fn options_named<'a>(name: &str, namespace: &str, state: &'a State) -> Option<&'a PlacementSpec> {
    match &state.get(&Key::new(kinds::PLACEMENT, namespace, name))?.status {
        Status::Placement(options) => Some(options),
        _ => None,
    }
}
