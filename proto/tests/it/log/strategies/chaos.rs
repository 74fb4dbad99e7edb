//! Strategies for injected faults and game days.

use std::sync::Arc;

use muster_model::*;
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;

use super::Of;
use super::game_days::*;
use super::words::*;

fn kind() -> Of<FaultKind> {
    prop::sample::select(FaultKind::ALL.to_vec()).boxed()
}

fn target() -> Of<FaultTarget> {
    prop_oneof![member().prop_map(FaultTarget::Member), text().prop_map(FaultTarget::Replica)].boxed()
}

fn fault_options() -> Of<Added<FaultOptions>> {
    let options = each!(FaultOptions {
        direction: prop::sample::select(Direction::ALL.to_vec()),
        delay: duration(),
        bytes_per_second: any::<u64>(),
        nodes: texts(),
        jobs: option::of(vec(uid(), 0..3)),
    });
    prop_oneof![Just(Added::default()), options.prop_map(Added)].boxed()
}

fn fault_spec() -> Of<FaultSpec> {
    each!(FaultSpec { kind: kind(), target: target(), ttl: duration(), options: fault_options() })
}

fn owner() -> Of<FaultOwner> {
    prop_oneof![
        principal().prop_map(FaultOwner::Principal),
        (text(), any::<u32>(), any::<u32>()).prop_map(|(day, run, step)| FaultOwner::GameDay {
            day,
            run,
            step
        }),
    ]
    .boxed()
}

pub fn fault() -> Of<Fault> {
    let end = each!(FaultEnd {
        at: time(),
        active_since: option::of(time()),
        cause: one_of![FaultEndCause::Expired, FaultEndCause::Aborted, FaultEndCause::Host],
        confirmed: option::of(time()),
        missed: any::<bool>().prop_map(Added),
    });
    let phase = prop_oneof![
        Just(FaultPhase::Pending),
        time().prop_map(|since| FaultPhase::Active { since }),
        end.prop_map(FaultPhase::Reverted),
    ];
    each!(Fault {
        spec: fault_spec(),
        owner: owner(),
        expires: time(),
        aborted: option::of(time()),
        voters: any::<u32>(),
        phase: phase,
    })
}

pub fn stop() -> Of<ChaosStop> {
    each!(ChaosStop { by: principal(), at: time() })
}

fn probe_kind() -> Of<ProbeKind> {
    one_of![ProbeKind::NoLostJob, ProbeKind::NoDoubleRun, ProbeKind::SubmitWorks]
}

pub fn day_spec() -> Of<GameDaySpec> {
    let targets = prop_oneof![
        (selector(), vec(member(), 0..3))
            .prop_map(|(selector, names)| TargetChoice::Members { selector, names }),
        texts().prop_map(|names| TargetChoice::Replicas { names }),
    ];
    let fault = each!(GameDayFault {
        kind: kind(),
        after: duration(),
        ttl: duration(),
        count: any::<u32>(),
        targets: targets,
        draw: added(draw()),
        options: fault_options(),
    });
    let limits = each!(GameDayLimits {
        members: any::<u32>(),
        replicas: any::<u32>(),
        gpus: option::of(any::<u64>()),
        duration: duration(),
        jobs: added(job_limits()),
    });
    let schedule = each!(GameDaySchedule { cron: text(), zone: text() });
    each!(GameDaySpec {
        schedule: option::of(schedule),
        suspend: any::<bool>(),
        dry_run: any::<bool>(),
        seed: any::<u64>(),
        faults: vec(fault, 0..3),
        probes: vec(probe_kind(), 0..3),
        limits: limits,
        calendar: added(calendar()),
        steady_state: added(steady_state()),
        scope: added(scope()),
    })
}

fn plan() -> Of<FaultPlan> {
    let step = each!(FaultStep {
        kind: kind(),
        target: target(),
        target_uid: uid(),
        after: duration(),
        ttl: duration(),
        options: fault_options(),
        group: added(any::<u32>().boxed()),
    });
    vec(step, 0..3).prop_map(|steps| FaultPlan { steps }).boxed()
}

fn ruling() -> Of<Ruling> {
    let verdict = one_of![Verdict::Passed, Verdict::Failed, Verdict::Aborted, Verdict::Inconclusive];
    each!(Ruling { verdict: verdict, reason: text() })
}

fn run() -> Of<Box<GameDayRun>> {
    let phase = prop_oneof![
        Just(GameDayPhase::Running),
        ruling().prop_map(GameDayPhase::Stopping),
        (time(), ruling()).prop_map(|(at, ruling)| GameDayPhase::Ended { at, ruling }),
    ];
    let step = each!(StepState {
        fault: option::of(text()),
        active: option::of(time()),
        expires: option::of(time()),
        reverted: option::of(time()),
        is_confirmed: any::<bool>().prop_map(Added),
        has_missed: any::<bool>().prop_map(Added),
    });
    let probe = each!(ProbeState {
        kind: probe_kind(),
        samples: any::<u32>(),
        failures: any::<u32>(),
        at: time(),
        holds: any::<bool>(),
        name: added(text()),
        history: added(history()),
    });
    let entry = each!(TimelineEntry { at: time(), what: text() });
    let run = each!(GameDayRun {
        number: any::<u32>(),
        started: time(),
        by: principal(),
        seed: any::<u64>(),
        plan: plan().prop_map(Arc::new),
        hash: hash(),
        steps: vec(step, 0..3),
        probes: vec(probe, 0..3),
        timeline: vec(entry, 0..3),
        phase: phase,
        observed: added(observation()),
    });
    run.prop_map(Box::new).boxed()
}

fn approval() -> Of<Approval> {
    each!(Approval { plan: hash(), by: principal(), expires: time() })
}

fn skipped() -> Of<SkippedRun> {
    each!(SkippedRun { at: time(), reason: text() })
}

pub fn day() -> Of<GameDay> {
    let status = each!(GameDayStatus {
        approval: option::of(approval()),
        runs: any::<u32>(),
        run: option::of(run()),
        last: option::of(run()),
        skipped: option::of(skipped()),
        previous: added(totals()),
    });
    each!(GameDay { spec: day_spec().prop_map(Arc::new), status: status })
}

pub fn command() -> Of<Command> {
    let start = each!(StartFault {
        id: text(),
        uid: uid(),
        spec: fault_spec(),
        owner: owner(),
        principal: principal(),
        replicas: texts(),
    });
    let news = prop_oneof![
        Just(FaultNews::Injecting),
        (time(), any::<bool>()).prop_map(|(at, missed)| FaultNews::Reverted { at, missed })
    ];
    let report = each!(ReportFault { id: text(), uid: uid(), host: target(), news: news });
    let abort = each!(AbortFaults { id: option::of(text()), stop: any::<bool>(), principal: principal() });
    let drain = each!(Drain {
        member: member(),
        owner: text(),
        on: any::<bool>(),
        deadline: option::of(any::<u64>().prop_map(DurationMs)),
        principal: principal(),
    });
    prop_oneof![
        start.prop_map(|start| Command::StartFault(Box::new(start))),
        report.prop_map(Command::ReportFault),
        abort.prop_map(Command::AbortFaults),
        principal().prop_map(|principal| Command::ResumeChaos(ResumeChaos { principal })),
        drain.prop_map(Command::Drain),
        of_days(),
    ]
    .boxed()
}

fn of_days() -> Of<Command> {
    let start = each!(StartGameDay {
        day: text(),
        uid: uid(),
        plan: plan(),
        hash: hash(),
        approved: option::of(hash()),
        principal: principal(),
    });
    let sample = each!(ProbeSample {
        kind: prop::sample::select(ProbeKind::ALL.to_vec()),
        holds: any::<bool>(),
        seen: text(),
        name: added(text())
    });
    let probe = each!(ProbeGameDay {
        day: text(),
        run: any::<u32>(),
        samples: vec(sample, 0..3),
        pods: vec(impact_pods(), 0..2),
        doubles: vec(epoch(), 0..2)
    });
    let stop = each!(StopGameDay {
        day: text(),
        run: option::of(any::<u32>()),
        ruling: ruling(),
        principal: principal(),
    });
    let approve = each!(ApproveGameDay { day: text(), approval: approval() });
    let skip = each!(SkipGameDay { day: text(), skipped: skipped() });
    prop_oneof![
        start.prop_map(|start| Command::StartGameDay(Box::new(start))),
        probe.prop_map(Command::ProbeGameDay),
        stop.prop_map(Command::StopGameDay),
        approve.prop_map(Command::ApproveGameDay),
        skip.prop_map(Command::SkipGameDay),
    ]
    .boxed()
}
