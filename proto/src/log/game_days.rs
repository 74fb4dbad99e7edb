//! Durable forms of game days.

use muster_model::{
    Approval, ApproveGameDay, Blackout, Calendar, Canary, Fate, FaultPlan, FaultStep, GameDay, GameDayFault,
    GameDayLimits, GameDayPhase, GameDayRun, GameDaySchedule, GameDaySpec, GameDayStatus, Impact, ImpactPods,
    JobLimits, JobObservations, JobScope, NodeChoice, ProbeGameDay, ProbeHistory, ProbeKind, ProbeSample,
    ProbeState, RecurringBlackout, Replacement, Ruling, RunTotals, SkipGameDay, SkippedRun, StartGameDay,
    SteadyState, StepState, StopCondition, StopGameDay, TargetChoice, TargetDraw, TimeMs, TimelineEntry,
    Verdict, Work,
};

use super::FieldError;
use super::durable::{Durable, message, value};
use super::pb::{self, game_day_run, target_choice};

durable_enums! {
    ProbeKind { NoLostJob, NoDoubleRun, SubmitWorks, Canary, Http, Prometheus }
    Verdict { Passed, Failed, Aborted, Inconclusive }
    Fate { Exposed, Unharmed, Stopped, Recovered, Failed, RanTwice, Excused }
}

durable_structs! {
    GameDaySpec => GameDaySpec {
        schedule: schedule,
        suspend: suspend,
        dry_run: dry_run,
        seed: seed,
        faults: faults,
        probes: probes,
        limits: limits required,
        calendar: calendar,
        steady_state: steady_state,
        scope: scope,
    }
    GameDaySchedule => GameDaySchedule { cron: cron, zone: zone }
    GameDayFault => GameDayFault {
        kind: kind,
        after: after_ms,
        ttl: ttl_ms,
        count: count,
        targets: targets required,
        draw: draw,
        options: options,
    }
    GameDayLimits => GameDayLimits {
        members: members,
        replicas: replicas,
        gpus: gpus,
        duration: duration_ms,
        jobs: jobs,
    }
    FaultPlan => FaultPlan { steps: steps }
    FaultStep => FaultStep {
        kind: kind,
        target: target required,
        target_uid: target_uid,
        after: after_ms,
        ttl: ttl_ms,
        options: options,
        group: group,
    }
    GameDay => GameDay { spec: spec required, status: status required }
    GameDayStatus => GameDayStatus {
        approval: approval,
        runs: runs,
        run: run,
        last: last,
        skipped: skipped,
        previous: previous,
    }
    Approval => Approval { plan: plan, by: by, expires: expires_ms }
    SkippedRun => SkippedRun { at: at_ms, reason: reason }
    StepState => StepState {
        fault: fault,
        active: active_ms,
        expires: expires_ms,
        reverted: reverted_ms,
        is_confirmed: is_confirmed,
        has_missed: has_missed,
    }
    ProbeState => ProbeState {
        kind: kind,
        samples: samples,
        failures: failures,
        at: at_ms,
        holds: holds,
        name: name,
        history: history,
    }
    TimelineEntry => TimelineEntry { at: at_ms, what: what }
    Ruling => Ruling { verdict: verdict, reason: reason }
    StartGameDay => StartGameDay {
        day: day,
        uid: uid,
        plan: plan required,
        hash: hash,
        approved: approved,
        principal: principal,
    }
    ProbeSample => ProbeSample { kind: kind, holds: holds, seen: seen, name: name }
    ProbeGameDay => ProbeGameDay { day: day, run: run, samples: samples, pods: pods, doubles: doubles }
    StopGameDay => StopGameDay { day: day, run: run, ruling: ruling required, principal: principal }
    ApproveGameDay => ApproveGameDay { day: day, approval: approval required }
    SkipGameDay => SkipGameDay { day: day, skipped: skipped required }
    Calendar => Calendar { at: at_ms, blackouts: blackouts, recurring_blackouts: recurring_blackouts }
    Blackout => Blackout { from: from_ms, to: to_ms }
    RecurringBlackout => RecurringBlackout { schedule: schedule required, duration: duration_ms }
    SteadyState => SteadyState { duration: duration_ms, canary: canary, conditions: conditions }
    Canary => Canary { namespace: namespace, image: image, within: within_ms }
    StopCondition => StopCondition {
        name: name,
        url: url,
        contains: contains,
        query: query,
        min: min,
        max: max,
    }
    JobScope => JobScope {
        namespaces: namespaces,
        queues: queues,
        spared_namespaces: spared_namespaces,
        spared_queues: spared_queues,
    }
    JobLimits => JobLimits { affected: affected, failed: failed, gpu_ms: gpu_ms, recovery: recovery_ms }
    TargetDraw => TargetDraw {
        nodes: nodes,
        zones: zones,
        leader: leader,
        percent: percent,
        every: every_ms,
    }
    NodeChoice => NodeChoice { selector: selector required, names: names }
    ProbeHistory => ProbeHistory { before: before, after: after, failure: failure }
    JobObservations => JobObservations { is_on: is_on, steady_at: steady_at_ms, impacts: impacts, is_cut: is_cut }
    Impact => Impact {
        steps: steps,
        since: since_ms,
        job: job required,
        uid: uid,
        epoch: epoch,
        indexes: indexes,
        member: member,
        nodes: nodes,
        pods: pods,
        may_duplicate: may_duplicate,
        healthy_pods: healthy_pods,
        current: current,
        detected: detected_ms,
        stopped: stopped_ms,
        replacement: replacement,
        resumed: resumed_ms,
        lost: lost required,
        fate: fate,
        reason: reason,
        is_preempted: is_preempted,
        deployment: deployment,
    }
    Replacement => Replacement { member: member, granted: granted_ms }
    Work => Work { gpu_ms: gpu_ms, cost: cost_micro_usd }
    ImpactPods => ImpactPods { impact: impact, pods: pods }
    RunTotals => RunTotals {
        number: number,
        verdict: verdict,
        affected: affected,
        failed: failed,
        detect: detect_ms,
        place: place_ms,
        resume: resume_ms,
        lost: lost required,
    }
}

impl Durable for TargetChoice {
    type Form = pb::TargetChoice;

    fn form(&self) -> pb::TargetChoice {
        let choice = match self {
            TargetChoice::Members { selector, names } => target_choice::Choice::Members(pb::ChosenMembers {
                selector: Some(selector.form()),
                names: names.form(),
            }),
            TargetChoice::Replicas { names } => {
                target_choice::Choice::Replicas(pb::ChosenReplicas { names: names.form() })
            }
        };
        pb::TargetChoice { choice: Some(choice) }
    }

    fn read(form: pb::TargetChoice) -> Result<TargetChoice, FieldError> {
        Ok(match form.choice.ok_or_else(|| FieldError::missing("choice"))? {
            target_choice::Choice::Members(members) => TargetChoice::Members {
                selector: message("members.selector", members.selector)?,
                names: value("members.names", members.names)?,
            },
            target_choice::Choice::Replicas(replicas) => {
                TargetChoice::Replicas { names: value("replicas.names", replicas.names)? }
            }
        })
    }
}

impl Durable for GameDayRun {
    type Form = pb::GameDayRun;

    fn form(&self) -> pb::GameDayRun {
        let phase = match &self.phase {
            GameDayPhase::Running => game_day_run::Phase::Running(pb::DayRunning {}),
            GameDayPhase::Stopping(ruling) => game_day_run::Phase::Stopping(ruling.form()),
            GameDayPhase::Ended { at, ruling } => {
                game_day_run::Phase::Ended(pb::DayEnded { at_ms: at.0, ruling: Some(ruling.form()) })
            }
        };
        pb::GameDayRun {
            number: self.number,
            started_ms: self.started.form(),
            by: self.by.form(),
            seed: self.seed,
            plan: Some(self.plan.form()),
            hash: self.hash.form(),
            steps: self.steps.form(),
            probes: self.probes.form(),
            timeline: self.timeline.form(),
            phase: Some(phase),
            observed: self.observed.form(),
        }
    }

    fn read(form: pb::GameDayRun) -> Result<GameDayRun, FieldError> {
        let phase = match form.phase.ok_or_else(|| FieldError::missing("phase"))? {
            game_day_run::Phase::Running(pb::DayRunning {}) => GameDayPhase::Running,
            game_day_run::Phase::Stopping(ruling) => GameDayPhase::Stopping(value("stopping", ruling)?),
            game_day_run::Phase::Ended(ended) => {
                let ruling = message("ended.ruling", ended.ruling)?;
                GameDayPhase::Ended { at: TimeMs(ended.at_ms), ruling }
            }
        };
        Ok(GameDayRun {
            number: form.number,
            started: value("started_ms", form.started_ms)?,
            by: value("by", form.by)?,
            seed: form.seed,
            plan: message("plan", form.plan)?,
            hash: value("hash", form.hash)?,
            steps: value("steps", form.steps)?,
            probes: value("probes", form.probes)?,
            timeline: value("timeline", form.timeline)?,
            phase,
            observed: value("observed", form.observed)?,
        })
    }
}
