//! Plays a trace to a hub. Each zone is a spot member, beside one member on demand. The hub starts without any knowledge of
//! interruptions.

use muster_core::State;
use muster_model::{Command, MemberName, MicroUsd, PriceClass, TimeMs};

use super::{Machine, ON_DEMAND, Trace};
use crate::fleet::Fleet;
use crate::fleet::spot::{new_rent, restoration};

pub(super) struct Market<'a> {
    trace: &'a Trace,
    /// The zones by their position in the trace, with the price that the hub knows.
    zones: Vec<(usize, Option<f64>)>,
}

impl<'a> Market<'a> {
    /// Returns the market, and a hub whose zones have no machines yet.
    pub(super) fn open(trace: &'a Trace, zones: &[usize]) -> (Market<'a>, State) {
        let mut fleet = Fleet::default();
        fleet.rent("on-demand", PriceClass::OnDemand, 1, money(ON_DEMAND));
        for zone in zones.iter().map(|zone| &trace.zones[*zone]) {
            fleet.rent(zone, PriceClass::Spot, 1, money(1.0));
            fleet.lose(zone);
        }
        (Market { trace, zones: zones.iter().map(|zone| (*zone, None)).collect() }, fleet.state)
    }

    /// Returns the members that lose their machines at this tick. Call it before [`Market::news`].
    pub(super) fn losses(&self, tick: usize) -> Vec<&'a str> {
        let lost = self
            .zones
            .iter()
            .filter(|(zone, before)| before.is_some() && self.trace.price(tick, *zone).is_none());
        lost.map(|(zone, _)| self.trace.zones[*zone].as_str()).collect()
    }

    /// Returns the commands for the new prices and machines of a tick.
    pub(super) fn news(&mut self, tick: usize, state: &State, now: TimeMs) -> Vec<Command> {
        let mut commands = Vec::new();
        for (zone, known) in &mut self.zones {
            let name = &self.trace.zones[*zone];
            let before = std::mem::replace(known, self.trace.price(tick, *zone));
            let Some(price) = known.filter(|_| *known != before) else { continue };
            commands.push(new_rent(state, name, money(price), now));
            if before.is_none() {
                commands.extend(restoration(state, name));
            }
        }
        commands
    }

    pub(super) fn machine_of(&self, member: &MemberName) -> Machine {
        let zone = self.trace.zones.iter().position(|zone| zone == member.as_str());
        zone.map_or(Machine::OnDemand, Machine::Spot)
    }
}

fn money(usd: f64) -> MicroUsd {
    MicroUsd((usd * 1e6).round() as i64)
}
