//! Strategies for the settings and observations of game days.

use std::sync::Arc;

use muster_model::*;
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;

use super::Of;
use super::words::*;

/// Mostly the default, so that each added field also appears alone.
pub fn added<T: Clone + Default + std::fmt::Debug + 'static>(value: Of<T>) -> Of<Added<T>> {
    prop_oneof![3 => Just(Added::default()), 1 => value.prop_map(Added)].boxed()
}

pub fn calendar() -> Of<Calendar> {
    let schedule = each!(GameDaySchedule { cron: text(), zone: text() });
    each!(Calendar {
        at: option::of(time()),
        blackouts: vec(each!(Blackout { from: time(), to: time() }), 0..2),
        recurring_blackouts: vec(each!(RecurringBlackout { schedule: schedule, duration: duration() }), 0..2),
    })
}

pub fn steady_state() -> Of<SteadyState> {
    let maybe = || option::of(text());
    let canary = each!(Canary { namespace: text(), image: maybe(), within: duration() });
    let condition = each!(StopCondition {
        name: text(),
        url: text(),
        contains: text(),
        query: maybe(),
        min: maybe(),
        max: maybe()
    });
    each!(SteadyState { duration: duration(), canary: option::of(canary), conditions: vec(condition, 0..2) })
}

pub fn scope() -> Of<JobScope> {
    each!(JobScope {
        namespaces: texts(),
        queues: texts(),
        spared_namespaces: texts(),
        spared_queues: texts()
    })
}

pub fn job_limits() -> Of<JobLimits> {
    each!(JobLimits {
        affected: any::<Option<u32>>(),
        failed: any::<Option<u32>>(),
        gpu_ms: any::<Option<u64>>(),
        recovery: option::of(duration())
    })
}

pub fn draw() -> Of<TargetDraw> {
    let nodes = each!(NodeChoice { selector: selector(), names: texts() });
    each!(TargetDraw {
        nodes: option::of(nodes),
        zones: texts(),
        leader: any::<bool>(),
        percent: any::<Option<u32>>(),
        every: duration()
    })
}

pub fn history() -> Of<ProbeHistory> {
    let failure = each!(TimelineEntry { at: time(), what: text() });
    each!(ProbeHistory { before: any::<u32>(), after: any::<u32>(), failure: option::of(failure) })
}

pub fn impact_pods() -> Of<ImpactPods> {
    each!(ImpactPods { impact: any::<u32>(), pods: texts() })
}

pub fn totals() -> Of<RunTotals> {
    each!(RunTotals {
        number: any::<u32>(),
        verdict: option::of(prop::sample::select(Verdict::ALL.to_vec())),
        affected: any::<u32>(),
        failed: any::<u32>(),
        detect: option::of(duration()),
        place: option::of(duration()),
        resume: option::of(duration()),
        lost: work(),
    })
}

pub fn observation() -> Of<JobObservations> {
    let impact = each!(Impact {
        steps: vec(any::<u32>(), 0..3),
        since: time(),
        job: key(),
        uid: uid(),
        epoch: epoch(),
        indexes: text(),
        member: member(),
        nodes: texts(),
        pods: texts(),
        may_duplicate: any::<bool>(),
        is_preempted: any::<bool>().prop_map(Added),
        deployment: text().prop_map(Added),
        healthy_pods: any::<u32>(),
        current: option::of(epoch()),
        detected: option::of(time()),
        stopped: option::of(time()),
        replacement: option::of(each!(Replacement { member: member(), granted: time() })),
        resumed: option::of(time()),
        lost: work(),
        fate: prop::sample::select(Fate::ALL.to_vec()),
        reason: text(),
    });
    each!(JobObservations {
        is_on: any::<bool>(),
        steady_at: option::of(time()),
        impacts: vec(impact.prop_map(Arc::new), 0..2),
        is_cut: any::<bool>()
    })
}

fn work() -> Of<Work> {
    each!(Work { gpu_ms: any::<u64>(), cost: money() })
}
