//! Sets of directed links for partitions.

use crate::base::{ALL_HOSTS, REPLICAS};

/// All links between these hosts and the others.
pub(crate) fn around(inside: &[usize]) -> Vec<(usize, usize)> {
    let outside = || (0..ALL_HOSTS).filter(|host| !inside.contains(host));
    inside.iter().flat_map(|host| outside().flat_map(|other| both(*host, other))).collect()
}

pub(super) fn both(a: usize, b: usize) -> Vec<(usize, usize)> {
    vec![(a, b), (b, a)]
}

/// Returns the links from a replica to each other replica.
pub(super) fn to_others(replica: usize) -> impl Iterator<Item = (usize, usize)> {
    (0..REPLICAS).filter(move |other| *other != replica).map(move |other| (replica, other))
}
