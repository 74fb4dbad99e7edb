//! The hosts of a simulated federation: their numbers and names.

/// Replicas of the hub.
pub const REPLICAS: usize = 3;
/// Number of permanent members.
pub const MEMBERS: usize = 2;
/// Hosts: replicas first, then members.
pub const HOSTS: usize = REPLICAS + MEMBERS;
/// One more member, for a clone of one of the others.
pub const SPARE: usize = MEMBERS;
/// Member slots for burst pools, after the spare. Their occupancy changes during a run.
pub const POOL_SLOTS: [usize; 3] = [SPARE + 1, SPARE + 2, SPARE + 3];
/// Number of hosts, including the spare member and the burst pool slots.
pub const ALL_HOSTS: usize = HOSTS + 1 + POOL_SLOTS.len();

/// Host names for the trace.
pub const HOST_NAMES: [&str; ALL_HOSTS] =
    ["hub-1", "hub-2", "hub-3", "member-a", "member-b", "clone", "burst-a", "burst-b", "burst-c"];

/// Replica names for the trace.
pub const REPLICA_NAMES: [&str; REPLICAS] = ["hub-1", "hub-2", "hub-3"];

/// Member names, used in the trace and in the federation.
pub const MEMBER_NAMES: [&str; ALL_HOSTS - REPLICAS] =
    ["member-a", "member-b", "clone", "burst-a", "burst-b", "burst-c"];

/// The process incarnation that an event is for. Events for a dead process are dropped.
pub type Life = u64;

/// The host of a member.
pub fn member_host(member: usize) -> usize {
    REPLICAS + member
}
