//! Burst pools: the leader's edge that runs Terraform, Terraform, and the cloud in which members are made.
//!
//! ```text
//!  log --state--> RunTracker (the product's) --order--> Run: credential, token, plan, lock, create, write, unlock --+
//!   ^  ^--------------- ends: steps of intents ---------------------------------------------------------------'  |
//!   '-- joins by its token, runs jobs --- member of the pool <--- Machine, with its intent's tag <---------------'
//! ```
//!
//! Product code makes all decisions: when a member is worth its price, which run starts, how its result is handled, and
//! which run may lock a state. Durations, processes and the cloud are simulated. The cloud follows the contract in
//! `terraform/modules`: machines are found again by their intent's tag, and removed ones are never recreated.
//!
//! Only some seeds have a pool; the others do not use this module.

mod agent;
mod cloud;
mod edge;
mod founding;
mod operator;
mod run;
mod state;

use std::collections::{BTreeMap, BTreeSet};

use muster_model::{DocumentHash, IntentId};

use self::cloud::Machine;
use self::edge::Edge;
use self::run::Run;
use crate::base::{Life, REPLICAS, Random};
use crate::plan::FaultKind;

pub use founding::{for_the_pool, pool};
pub use run::Part as RunPart;

/// The simulated state of burst pools.
pub struct Pools {
    random: Random,
    /// The Terraform drivers of replicas that believe they lead.
    edges: [Option<Edge>; REPLICAS],
    /// Runs of Terraform and of sweeps, by number.
    runs: BTreeMap<u64, Run>,
    /// Existing machines by tag.
    machines: BTreeMap<IntentId, Machine>,
    /// Tags whose machines were removed.
    gone: BTreeSet<IntentId>,
    /// Callers waiting for the hub, by call number.
    calls: BTreeMap<u64, Caller>,
    /// The last number of a run, a call or a machine.
    last: u64,
    /// Faults that are armed and have not fired yet.
    armed: BTreeMap<FaultKind, usize>,
    /// Faults that keep the cloud from making anything.
    full: BTreeSet<usize>,
    /// Machines that were made, all in all.
    made: u64,
}

/// A caller that waits for an answer from the hub.
#[derive(Clone, Copy, Debug)]
enum Caller {
    Edge(usize),
    Run(u64),
    Machine(IntentId),
}

impl Pools {
    /// Creates the empty state for a seed.
    pub(crate) fn new(seed: u64) -> Pools {
        Pools {
            random: Random::new(seed, 50),
            edges: Default::default(),
            runs: BTreeMap::new(),
            machines: BTreeMap::new(),
            gone: BTreeSet::new(),
            calls: BTreeMap::new(),
            last: 0,
            armed: BTreeMap::new(),
            full: BTreeSet::new(),
            made: 0,
        }
    }

    fn number(&mut self) -> u64 {
        self.last += 1;
        self.last
    }

    /// Returns a new, unique secret.
    fn secret(&mut self) -> DocumentHash {
        DocumentHash((7 << 100) + u128::from(self.number()))
    }

    fn call(&mut self, caller: Caller) -> u64 {
        let number = self.number();
        self.calls.insert(number, caller);
        number
    }
}

/// A replica's process incarnation and the term in which it led.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Leadership {
    life: Life,
    term: u64,
}
