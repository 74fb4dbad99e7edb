//! Sets the replicas of Deployments by their requests in flight (decision 0122).
//!
//! The gateways' reports drive it, so it is no part of the [`crate::Driver`]. It remembers nothing that a new leader needs.

use std::collections::{BTreeMap, VecDeque};

use muster_core::State;
use muster_kubeapi::kinds::{Autoscaling, render};
use muster_model::{Command, DurationMs, Key, Kind, Object, TimeMs, Uid, kinds, mutant};

use crate::writes;

/// The time over which the requests in flight are averaged.
const WINDOW: DurationMs = DurationMs::from_secs(5);

/// The requests in flight at all gateways.
#[derive(Clone, Debug, Default)]
pub struct Demand {
    /// The requests by Deployment.
    pub in_flight: BTreeMap<Key, u32>,
    /// Whether every gateway has a current report.
    pub is_complete: bool,
}

/// The recent demand for each Deployment with autoscaling.
#[derive(Debug, Default)]
pub struct Autoscaler(BTreeMap<Uid, Trend>);

#[derive(Debug, Default)]
struct Trend {
    samples: VecDeque<(TimeMs, u32)>,
    surplus: Option<Surplus>,
}

/// A time in which fewer replicas would have been enough.
#[derive(Clone, Copy, Debug)]
struct Surplus {
    since: TimeMs,
    most_needed: u32,
}

struct Sample {
    replicas: u32,
    in_flight: u32,
    is_complete: bool,
}

impl Autoscaler {
    /// Returns the writes of `spec.replicas` that are due. A write that fails is returned again by a later step.
    pub fn step(&mut self, state: &State, demand: &Demand, now: TimeMs) -> Vec<Command> {
        let mut earlier = std::mem::take(&mut self.0);
        let mut commands = Vec::new();
        for deployment in state.list(&Kind::new(kinds::DEPLOYMENT), None, None) {
            let Some(limits) = Autoscaling::of(deployment) else { continue };
            let replicas = render::body(deployment)["spec"]["replicas"].as_u64();
            let replicas = replicas.and_then(|count| u32::try_from(count).ok()).unwrap_or(0);
            // A user who scales to zero switches the Deployment off, as under Kubernetes' autoscaler.
            if replicas == 0 || deployment.meta.deletion.is_some() {
                continue;
            }
            let in_flight = demand.in_flight.get(&deployment.key).copied().unwrap_or(0);
            let mut trend = earlier.remove(&deployment.meta.uid).unwrap_or_default();
            let wanted =
                trend.step(limits, &Sample { replicas, in_flight, is_complete: demand.is_complete }, now);
            self.0.insert(deployment.meta.uid, trend);
            if wanted != replicas {
                commands.extend(scale(state, deployment, wanted));
            }
        }
        commands
    }
}

impl Trend {
    /// Returns the wanted number of replicas.
    fn step(&mut self, limits: Autoscaling, sample: &Sample, now: TimeMs) -> u32 {
        self.samples.retain(|(at, _)| now.since(*at) < WINDOW);
        let has_gap = self.samples.is_empty() || !sample.is_complete;
        self.samples.push_back((now, sample.in_flight));
        let needed = self.needed(limits);
        let present = sample.replicas.min(limits.max);
        if needed >= present || (has_gap && !mutant!(scaled_down_without_reports)) {
            self.surplus = None;
            return needed.max(present);
        }
        // A surplus that has been removed must not shorten the next delay.
        self.surplus.take_if(|surplus| surplus.most_needed >= present);
        let surplus = self.surplus.get_or_insert(Surplus { since: now, most_needed: needed });
        surplus.most_needed = surplus.most_needed.max(needed);
        if now.since(surplus.since) >= limits.down_delay { surplus.most_needed } else { present }
    }

    fn needed(&self, limits: Autoscaling) -> u32 {
        let sum: u64 = self.samples.iter().map(|(_, in_flight)| u64::from(*in_flight)).sum();
        let needed = sum.div_ceil(self.samples.len() as u64 * u64::from(limits.target));
        u32::try_from(needed).unwrap_or(u32::MAX).clamp(limits.min, limits.max)
    }
}

fn scale(state: &State, deployment: &Object, replicas: u32) -> Option<Command> {
    let mut changed = render::value(writes::stored_kind(&deployment.key), deployment);
    changed["spec"]["replicas"] = replicas.into();
    writes::replace(deployment, changed, state).ok().map(|put| Command::Put(Box::new(put)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMITS: Autoscaling =
        Autoscaling { min: 1, max: 4, target: 10, down_delay: DurationMs::from_secs(9) };

    /// Takes one word every 3 s: the requests in flight, with `?` if a report is missing, or `-` for no step.
    fn replicas_after(mut replicas: u32, timeline: &str) -> String {
        let mut trend = Trend::default();
        let mut seen = String::new();
        for (turn, word) in (0..).zip(timeline.split(' ')) {
            if let Ok(in_flight) = word.trim_end_matches('?').parse() {
                let sample = Sample { replicas, in_flight, is_complete: !word.ends_with('?') };
                replicas = trend.step(LIMITS, &sample, TimeMs(turn * 3_000));
            }
            seen += &replicas.to_string();
        }
        seen
    }

    #[test]
    fn replicas_grow_at_once_and_shrink_after_the_delay() {
        assert_eq!(replicas_after(1, "10 30 30 900"), "1234");
        assert_eq!(replicas_after(4, "20 20 0 0 0 0 0 0 0"), "444422221");
        assert_eq!(replicas_after(2, "0 0 0 40 0 0 0 0 0"), "222222221");
        assert_eq!(replicas_after(9, "0"), "4");
    }

    #[test]
    fn missing_reports_scale_nothing_down() {
        assert_eq!(replicas_after(3, "0? 0? 0? 0? 0? 80?"), "333334");
        assert_eq!(replicas_after(3, "0 0 - - 0 0 0 0 0"), "333333331");
    }

    #[test]
    #[cfg(debug_assertions)]
    fn the_autoscalers_mutant_is_caught() {
        muster_model::mutants::assert_each_is_caught(&[(
            "scaled_down_without_reports",
            missing_reports_scale_nothing_down,
        )]);
    }
}
