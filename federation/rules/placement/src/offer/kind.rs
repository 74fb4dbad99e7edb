//! The kinds of jobs that a pool's lessons are about.

use std::collections::BTreeSet;

use muster_model::{JobSpec, level};

use crate::queue::position::ClassId;
use crate::request::application::FLAVOR_LABEL;

/// Hashes the requirements of a job. Jobs that differ only in their files, commands, flavors or progress get the same hash.
pub fn kind_of(namespace: &str, spec: &JobSpec) -> u128 {
    let constraints = &spec.constraints;
    let together = |count: u32| if constraints.independent { 1 } else { count };
    let pods: Vec<_> = spec.pod_sets.iter().map(|set| (set.request, together(set.count))).collect();
    let all = spec.node_selector.0.iter().chain(constraints.requirements());
    let labels: BTreeSet<_> = all.filter(|one| !one.key().starts_with(FLAVOR_LABEL)).collect();
    let nodes = (&spec.gpu_model, labels);
    let features = (&constraints.image, &constraints.demands, level::agent_level_of(spec));
    let volumes = (&constraints.needs_kubernetes, &constraints.needs_mounts, &constraints.volume_claims);
    let kind = ClassId::of(&(namespace, pods, &spec.placement, nodes, features, volumes)).0;
    // Kinds are stored, so those of jobs without named volumes must stay the same.
    if spec.volumes().is_empty() { kind } else { ClassId::of(&(kind, spec.volumes())).0 }
}
