//! Spreads the spot replicas of a Deployment over zones and members, because a cloud takes back a zone's machines together.

use muster_model::{Location, MemberName, Object, mutant};

use super::Cycle;
use crate::known::member::Member;
use crate::offer::score::Crowding;
use crate::request::demand::Demand;

/// The reason for the place of such a replica.
pub(super) const BECAUSE: &str = "it is the cheapest spot cluster with room in the zones that have the fewest of its Deployment's replicas";

/// The places of the other spot replicas. Other jobs have none.
#[derive(Default)]
pub(super) struct Siblings<'a>(Vec<(&'a MemberName, &'a Location)>);

impl Cycle<'_> {
    /// Returns the siblings that run, and those that this cycle has placed. O(stored Pods of the namespace)
    pub(super) fn siblings<'a>(&'a self, demand: &'a Demand) -> Siblings<'a> {
        let Some(deployment) = demand.spread_within().filter(|_| !mutant!(spot_replicas_share_a_zone)) else {
            return Siblings::default();
        };
        let is_sibling = |pod: &Object| pod.serving() == demand.spec.rules.serving.as_deref();
        let pods = self.view.running().pods_in(&demand.namespace).filter(|pod| is_sibling(pod));
        let attempts = pods.filter_map(|pod| pod.attempt()).filter(|attempt| !attempt.is_stopping());
        let running = attempts.map(|attempt| &attempt.assignment.member);
        let placed = self.spot_replicas.get(&deployment).into_iter().flatten();
        let with_zone = |name| Some((name, &self.view.member(name)?.cluster().spec.location));
        Siblings(running.chain(placed).filter_map(with_zone).collect())
    }
}

impl Siblings<'_> {
    pub(super) fn at(&self, name: &MemberName, member: &Member) -> Crowding {
        Crowding {
            in_zone: self.0.iter().filter(|(_, zone)| **zone == member.cluster().spec.location).count(),
            on_member: self.0.iter().filter(|(other, _)| *other == name).count(),
        }
    }
}
