//! Fault targets. Each fault has its own random stream, so removing one from the plan does not change the others'
//! targets.

use crate::base::{MEMBERS, REPLICAS, Random};
use crate::world::World;

/// The candidate targets of a fault.
pub(super) struct Target {
    /// The fault's number in the plan.
    pub(super) number: usize,
    /// The fault's own random stream.
    pub(super) random: Random,
    /// A randomly chosen replica.
    pub(super) replica: usize,
    /// A randomly chosen member.
    pub(super) member: usize,
    /// The replica that leads, if one does.
    pub(super) leader: Option<usize>,
}

impl Target {
    pub(super) fn new(number: usize, pick: u64, world: &World) -> Target {
        let mut random = Random::new(pick, 2);
        let replica = random.index(REPLICAS);
        let member = random.index(MEMBERS);
        Target { number, random, replica, member, leader: world.leader() }
    }
}
