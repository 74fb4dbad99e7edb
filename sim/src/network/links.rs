//! Links between hosts: cut, slow, lossy.

use std::collections::BTreeMap;

use crate::base::{ALL_HOSTS, Random};

/// Network degradation caused by a fault.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NetworkConditions {
    /// Datagrams lost per thousand. Streams retransmit instead, which delays their data.
    pub lost_permille: u64,
    /// Datagrams duplicated per thousand.
    pub doubled_permille: u64,
    /// Maximum extra delay per message.
    pub late_ms: u64,
    /// Datagrams per thousand that are overtaken by those sent within the next second.
    pub overtaken_permille: u64,
    /// Maximum extra delay per stream message.
    pub streams_late_ms: u64,
    /// Client responses lost per thousand.
    pub answers_lost_permille: u64,
}

/// The network between the hosts.
pub struct Network {
    random: Random,
    /// How many faults cut each directed link.
    cuts: [[u32; ALL_HOSTS]; ALL_HOSTS],
    conditions: BTreeMap<usize, NetworkConditions>,
    /// How many datagrams were lost, doubled, or held by a cut.
    pub hurt: u64,
}

/// The delays after which the copies of a datagram arrive.
pub type Arrivals = [Option<u64>; 2];

impl Network {
    /// Creates a network with all links intact.
    pub fn new(random: Random) -> Network {
        Network { random, cuts: [[0; ALL_HOSTS]; ALL_HOSTS], conditions: BTreeMap::new(), hurt: 0 }
    }

    /// Adds one cut to a directed link.
    pub fn cut(&mut self, from: usize, to: usize) {
        self.cuts[from][to] += 1;
    }

    /// Removes one cut from a directed link.
    pub fn join(&mut self, from: usize, to: usize) {
        self.cuts[from][to] = self.cuts[from][to].saturating_sub(1);
    }

    /// Whether a directed link is cut.
    pub fn is_cut(&self, from: usize, to: usize) -> bool {
        self.cuts[from][to] > 0
    }

    /// Adds a fault's network degradation.
    pub fn set_conditions(&mut self, fault: usize, conditions: NetworkConditions) {
        self.conditions.insert(fault, conditions);
    }

    /// Removes a fault's network degradation.
    pub fn clear_conditions(&mut self, fault: usize) {
        self.conditions.remove(&fault);
    }

    /// All faults end.
    pub fn mend(&mut self) {
        self.cuts = [[0; ALL_HOSTS]; ALL_HOSTS];
        self.conditions.clear();
    }

    /// Returns the arrivals of a datagram sent now. Cuts are checked on arrival.
    pub fn datagram(&mut self) -> Arrivals {
        let conditions = self.now();
        if self.random.chance(conditions.lost_permille) {
            self.hurt += 1;
            return [None, None];
        }
        let mut first = self.delay(conditions);
        if self.random.chance(conditions.overtaken_permille) {
            self.hurt += 1;
            first += self.random.between(50, 1_000);
        }
        if !self.random.chance(conditions.doubled_permille) {
            return [Some(first), None];
        }
        self.hurt += 1;
        [Some(first), Some(self.delay(conditions))]
    }

    /// Returns the delay of a client response, or `None` if it is lost.
    pub fn answer(&mut self) -> Option<u64> {
        if self.random.chance(self.now().answers_lost_permille) {
            self.hurt += 1;
            return None;
        }
        self.datagram()[0]
    }

    /// Returns the delay of a stream message, including retransmissions.
    pub fn stream_delay(&mut self) -> u64 {
        let conditions = self.now();
        let mut delay = self.delay(conditions) + self.random.below(conditions.streams_late_ms + 1);
        while self.random.chance(conditions.lost_permille.min(900)) {
            self.hurt += 1;
            delay += 200;
        }
        delay
    }

    /// Returns the retry delay of a stream on a cut link.
    pub fn again(&mut self) -> u64 {
        self.random.between(100, 800)
    }

    fn now(&self) -> NetworkConditions {
        self.conditions.values().fold(NetworkConditions::default(), |sum, one| NetworkConditions {
            lost_permille: sum.lost_permille + one.lost_permille,
            doubled_permille: sum.doubled_permille + one.doubled_permille,
            late_ms: sum.late_ms.max(one.late_ms),
            overtaken_permille: sum.overtaken_permille + one.overtaken_permille,
            streams_late_ms: sum.streams_late_ms.max(one.streams_late_ms),
            answers_lost_permille: sum.answers_lost_permille + one.answers_lost_permille,
        })
    }

    fn delay(&mut self, conditions: NetworkConditions) -> u64 {
        self.random.between(1, 3) + self.random.below(conditions.late_ms + 1)
    }
}
