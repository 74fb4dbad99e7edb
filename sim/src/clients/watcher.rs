//! Watch clients: they read the changes of one kind in batches, get cut off midway, and resume from their revision at
//! another replica. The watch cache is the product's own.

use muster_model::{Kind, Revision, kinds};

use crate::base::Random;
use crate::invariants::Cursor;

/// The kind that each watcher watches.
pub const WATCHED: [&str; 3] = [kinds::JOB, kinds::RUN, "configmaps"];

pub struct Watcher {
    pub(crate) kind: Kind,
    pub(crate) random: Random,
    pub(crate) replica: usize,
    /// The watcher's position; `None` if it must list first.
    pub(crate) at: Option<(Revision, Cursor)>,
}

impl Watcher {
    pub(crate) fn new(number: usize, random: Random) -> Watcher {
        Watcher { kind: Kind::new(WATCHED[number]), random, replica: 0, at: None }
    }
}
