//! Replays a Deployment on a trace: by Muster, by SpotHedge as published, and with knowledge of the future.
//!
//! A replica is billed from its placement, and serves after its start time. A zone that has a machine has enough of them.

use std::collections::BTreeSet;

use muster_model::{DurationMs, TimeMs};
use serde_json::json;

use super::market::Market;
use super::{Machine, ON_DEMAND, TICK_MS, Trace, hours};
use crate::fleet::spot::notice;
use crate::serving::{ServingFleet, deployment};

/// A member stops a replica this long before its machine goes.
const STOP_MS: u64 = 13_000;
/// SpotHedge's interval between decisions here.
const STEP_MS: u64 = 5_000;

/// One Deployment on a whole trace. Both times are shorter than a tick.
#[derive(Clone, Copy)]
pub struct Service<'a> {
    pub trace: &'a Trace,
    pub ticks: usize,
    pub replicas: usize,
    pub spare: usize,
    pub start_ms: u64,
    pub notice_ms: u64,
}

/// The result of a replay.
#[derive(Clone, Copy, Debug, Default)]
pub struct Served {
    pub usd: f64,
    /// The time in which all wanted replicas were ready.
    pub available_ms: u64,
}

impl Service<'_> {
    pub fn length_ms(&self) -> u64 {
        self.ticks as u64 * TICK_MS
    }

    pub fn bill_on_demand(&self) -> f64 {
        self.replicas as f64 * ON_DEMAND * hours(self.length_ms())
    }

    /// Runs the real reconciler and planner.
    pub fn by_muster(&self) -> Served {
        let (mut market, state) = Market::open(self.trace, &Vec::from_iter(0..self.trace.zones.len()));
        let mut fleet = ServingFleet::new(&state, DurationMs(self.start_ms));
        let mut manifest = deployment(self.replicas, "model");
        manifest["metadata"]["annotations"] =
            json!({"muster.sh/spare-spot-replicas": self.spare.to_string()});
        fleet.apply(manifest);
        let mut served = Served::default();
        for tick in 0..self.ticks {
            fleet.commit(market.news(tick, fleet.state(), fleet.now()));
            let end = fleet.now().plus(DurationMs(TICK_MS));
            let lost = market.losses(tick + 1);
            let mut run_until = |fleet: &mut ServingFleet, time: TimeMs| {
                while fleet.now() < time {
                    let machines = Vec::from_iter(fleet.places().map(|member| market.machine_of(member)));
                    let ready = fleet.ready().count();
                    self.meter(&mut served, tick, &machines, ready, fleet.step(time).0);
                }
            };
            run_until(&mut fleet, TimeMs(end.0 - self.notice_ms.saturating_sub(STOP_MS)));
            fleet.commit(Vec::from_iter(lost.iter().map(|member| notice(fleet.state(), member, true))));
            run_until(&mut fleet, end);
            for member in lost {
                fleet.take_back(member);
            }
        }
        served
    }

    /// Follows Mao et al. (EuroSys 2025): new replicas avoid used zones and those that preempted one. It reads no notices.
    pub fn by_spot_hedge(&self) -> Served {
        let mut served = Served::default();
        let mut avoided = BTreeSet::new();
        // Both lists hold the times at which the replicas are ready.
        let mut spot: Vec<(usize, u64)> = Vec::new();
        let mut on_demand: Vec<u64> = Vec::new();
        for now_ms in (0..self.length_ms()).step_by(STEP_MS as usize) {
            let tick = (now_ms / TICK_MS) as usize;
            let price = |zone: usize| Some((self.trace.price(tick, zone)? * 1e6) as u64);
            avoided.extend(spot.extract_if(.., |(zone, _)| price(*zone).is_none()).map(|(zone, _)| zone));
            if avoided.len() + 2 > self.trace.zones.len() {
                avoided.clear();
            }
            while spot.len() < self.replicas + self.spare {
                let rank = |zone: &usize| {
                    (avoided.contains(zone), spot.iter().any(|(used, _)| used == zone), price(*zone))
                };
                let Some(zone) =
                    (0..self.trace.zones.len()).filter(|zone| price(*zone).is_some()).min_by_key(rank)
                else {
                    break;
                };
                avoided.remove(&zone);
                spot.push((zone, now_ms + self.start_ms));
            }
            let on_spot = spot.iter().filter(|(_, ready_ms)| *ready_ms <= now_ms).count();
            on_demand
                .resize((self.replicas + self.spare - on_spot).min(self.replicas), now_ms + self.start_ms);
            let ready = on_spot + on_demand.iter().filter(|ready_ms| **ready_ms <= now_ms).count();
            let mut machines = vec![Machine::OnDemand; on_demand.len()];
            machines.extend(spot.iter().map(|(zone, _)| Machine::Spot(*zone)));
            self.meter(&mut served, tick, &machines, ready, STEP_MS);
        }
        served
    }

    /// Returns the lowest bill without any outage. Replicas move at the ends of ticks, after their successors have started.
    pub fn optimum(&self) -> f64 {
        let machines =
            Vec::from_iter((0..self.trace.zones.len()).map(Machine::Spot).chain([Machine::OnDemand]));
        let lowest = |bills: &[f64]| bills.iter().copied().fold(f64::INFINITY, f64::min);
        // The lowest bill so far with a replica that is ready on each machine.
        let mut bills = vec![0.0; machines.len()];
        for tick in 0..self.ticks {
            let cost = |machine: &Machine, ms| {
                machine.price(self.trace, tick).map_or(f64::INFINITY, |price| price * hours(ms))
            };
            for (bill, machine) in bills.iter_mut().zip(&machines) {
                *bill += cost(machine, TICK_MS);
            }
            let best = lowest(&bills);
            for (bill, machine) in bills.iter_mut().zip(&machines) {
                *bill = bill.min(best + cost(machine, self.start_ms));
            }
        }
        self.replicas as f64 * lowest(&bills)
    }

    fn meter(&self, served: &mut Served, tick: usize, machines: &[Machine], ready: usize, ms: u64) {
        let prices = machines
            .iter()
            .map(|machine| machine.price(self.trace, tick).expect("no replica is on a machine that is gone"));
        served.usd += prices.sum::<f64>() * hours(ms);
        served.available_ms += if ready >= self.replicas { ms } else { 0 };
    }
}
