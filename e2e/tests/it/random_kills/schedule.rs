//! A seeded schedule of kills.

use std::time::Duration;

use muster_sim::splitmix::SplitMix64;

/// The target of a kill.
pub enum Victim {
    /// One process, by name.
    One(String),
    /// All replicas at once.
    Hub,
}

/// An endless schedule.
pub struct Schedule {
    numbers: SplitMix64,
    controllers: Vec<String>,
    agents: Vec<String>,
}

impl Schedule {
    pub fn new(seed: u64, controllers: Vec<String>, agents: Vec<String>) -> Schedule {
        Schedule { numbers: SplitMix64(seed), controllers, agents }
    }

    /// Returns the pause before the next kill. Some are short enough to hit a restart; the average is long enough that
    /// the supervisor's crash backoff does not keep the hub down.
    pub fn pause(&mut self) -> Duration {
        let longest = if self.numbers.below(4) == 0 { 100 } else { 3_500 };
        Duration::from_millis(self.numbers.below(longest))
    }

    /// Picks the next victim: occasionally the whole hub, otherwise a controller or an agent.
    pub fn victim(&mut self) -> Victim {
        match self.numbers.below(12) {
            0 => Victim::Hub,
            1..7 => {
                let chosen = self.numbers.index(self.controllers.len());
                Victim::One(self.controllers[chosen].clone())
            }
            _ => {
                let chosen = self.numbers.index(self.agents.len());
                Victim::One(self.agents[chosen].clone())
            }
        }
    }
}
