//! The planner on invented traces.

use super::*;

const HOUR: u64 = 3_600_000;

fn no_feasible_deadline_is_missed() {
    let (mut ours, mut greedy) = (0.0, 0.0);
    for seed in 0..120 {
        let trace = Trace::invented(seed, 3, 400);
        let restart_ms = [60_000, 180_000, 720_000][seed as usize % 3];
        // From no time beyond the first start up to half of the work.
        let deadline_ms = 10 * HOUR + restart_ms + (seed % 11) * (seed % 11) * 180_000;
        let zones = &[0, 1, 2][..=(seed as usize / 3 % 3)];
        let task = Task { trace: &trace, zones, first_tick: 0, work_ms: 10 * HOUR, deadline_ms, restart_ms };
        let outcome = replay_planner(task);
        assert!(!outcome.is_late, "seed {seed}");
        // The planner also starts within ticks, which the bound leaves out.
        assert!(outcome.usd > lower_bound(task) * 0.99, "seed {seed}");
        (ours, greedy) = (ours + outcome.usd, greedy + replay_peer(Peer::Greedy, task).usd);
    }
    assert!(ours < greedy, "${ours} against ${greedy}");
}

#[test]
fn deadlines_hold_at_a_lower_cost_than_greedy() {
    no_feasible_deadline_is_missed();
}

#[test]
fn the_bound_is_the_bill_of_a_schedule_that_can_be_seen_at_a_glance() {
    let rows: Vec<String> = (0..40).map(|tick| format!("{tick},{},1.0", u8::from(tick >= 20))).collect();
    let trace = Trace::parse(&format!("tick,a_avail,a_usd_h\n{}", rows.join("\n"))).unwrap();
    let task = Task {
        trace: &trace,
        zones: &[0],
        first_tick: 0,
        work_ms: 19 * TICK_MS,
        deadline_ms: 40 * TICK_MS,
        restart_ms: TICK_MS,
    };
    assert!((lower_bound(task) - hours(20 * TICK_MS)).abs() < 1e-4, "it waits, and starts once on spot");
    assert!(
        Trace::parse("tick,a_avail,a_usd_h\n0,1").is_err_and(|error| error.to_string().starts_with("line 2"))
    );
}

#[test]
fn a_service_pays_for_one_start_when_its_only_zone_goes() {
    let rows: Vec<String> = (0..20).map(|tick| format!("{tick},{},1.0", u8::from(tick < 10))).collect();
    let trace = &Trace::parse(&format!("tick,a_avail,a_usd_h\n{}", rows.join("\n"))).unwrap();
    let service =
        service::Service { trace, ticks: 20, replicas: 1, spare: 0, start_ms: 60_000, notice_ms: 120_000 };
    let best = hours(10 * TICK_MS) + ON_DEMAND * hours(10 * TICK_MS + 60_000);
    assert!((service.optimum() - best).abs() < 1e-6);
    let served = service.by_muster();
    assert!((best..1.05 * best).contains(&served.usd), "{served:?}");
    assert_eq!(service.length_ms() - served.available_ms, 60_000, "only the first start is an outage");
    assert_eq!(service.length_ms() - service.by_spot_hedge().available_ms, 120_000);
}

#[cfg(debug_assertions)]
#[test]
fn mutants_are_caught() {
    muster_model::mutants::assert_each_is_caught(&[(
        "interruptions_cost_no_time",
        no_feasible_deadline_is_missed,
    )]);
}
