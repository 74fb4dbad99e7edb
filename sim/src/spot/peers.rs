//! The two policies of "Can't Be Late", which decide once per tick and take the cheapest available zone.

use super::{Machine, Meter, Outcome, TICK_MS, Task};

#[derive(Clone, Copy, Debug)]
pub enum Peer {
    /// Waits for spot machines until the last moment, and then stays on demand.
    Greedy,
    /// Also runs on demand whenever its progress falls behind an even pace.
    UniformProgress,
}

pub fn replay_peer(peer: Peer, task: Task<'_>) -> Outcome {
    let mut meter = Meter::new(task);
    while meter.left_ms > 0 {
        meter.on.take_if(|(machine, _)| task.price(*machine, meter.now_ms).is_none());
        let next = decide(peer, &meter);
        if next != meter.machine() {
            meter.start(next);
        }
        meter.run_until(meter.next_tick_ms());
    }
    meter.outcome()
}

fn decide(peer: Peer, meter: &Meter<'_>) -> Option<Machine> {
    let (Task { work_ms, deadline_ms, restart_ms, zones, .. }, now_ms) = (meter.task, meter.now_ms);
    let offers = zones.iter().map(|zone| Machine::Spot(*zone));
    let offers = offers.filter_map(|machine| Some((machine, meter.task.price(machine, now_ms)?)));
    let spot = offers.min_by(|a, b| a.1.total_cmp(&b.1)).map(|(machine, _)| machine);
    let is_urgent = now_ms + meter.left_ms + 2 * restart_ms + TICK_MS > deadline_ms;
    let is_behind = |at_ms: u64| (work_ms - meter.left_ms) * deadline_ms < at_ms * work_ms;
    let on_demand = Some(Machine::OnDemand);
    match (peer, meter.machine()) {
        (_, stays @ Some(Machine::Spot(_))) => stays,
        _ if is_urgent => on_demand,
        (Peer::Greedy, current) => current.or(spot),
        (Peer::UniformProgress, None) => spot.or(on_demand.filter(|_| is_behind(now_ms))),
        (Peer::UniformProgress, Some(_)) => spot.or(on_demand.filter(|_| is_behind(now_ms + 2 * restart_ms))),
    }
}
