//! The use of GPUs, the reclaim of idle jobs, and Notifiers.

use std::sync::Arc;

use muster_model::*;
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;

use super::Of;
use super::words::*;

pub fn totals() -> Of<Option<Box<UseTotals>>> {
    let totals = each!(UseTotals {
        measured_gpu_ms: any::<u64>(),
        active_gpu_ms: any::<u64>(),
        idle_gpu_ms: any::<u64>(),
        peak_memory_bytes: any::<u64>(),
        is_simulated: any::<bool>(),
        waited_gpu_ms: any::<u64>().prop_map(Added),
    });
    option::of(totals.prop_map(Box::new)).boxed()
}

pub fn idle_state() -> Of<IdleState> {
    let warning = each!(IdleWarning { policy: text(), action: action(), epoch: epoch(), due: time() });
    each!(IdleState {
        warning: option::of(warning),
        postponed_until: option::of(time()),
        postponed: duration(),
        is_suspended: any::<bool>(),
    })
}

pub fn command(put: Of<Put>) -> Of<Command> {
    let warn = each!(WarnIdle {
        policy: text(),
        action: action(),
        epoch: epoch(),
        idle_for: duration(),
        countdown: duration()
    });
    let step = prop_oneof![
        warn.prop_map(IdleStep::Warn),
        Just(IdleStep::Clear),
        each!(PostponeIdle { by: duration(), limit: duration(), principal: principal() })
            .prop_map(IdleStep::Postpone),
        Just(IdleStep::Delete),
        put.prop_map(Box::new).prop_map(IdleStep::Suspend),
    ];
    let idle = each!(IdleCommand { job: key(), uid: uid(), step: step });
    let notified = each!(Notified {
        notifier: key(),
        uid: uid(),
        from: revision(),
        to: revision(),
        delivered: any::<u64>(),
        dropped: any::<u64>(),
        failure: text(),
    });
    prop_oneof![
        idle.prop_map(Box::new).prop_map(Command::Idle),
        notified.prop_map(Box::new).prop_map(Command::Notified)
    ]
    .boxed()
}

pub fn spec() -> Of<Spec> {
    prop_oneof![policy().prop_map(Spec::IdlePolicy), notifier_spec().prop_map(Spec::Notifier)].boxed()
}

pub fn status() -> Of<Status> {
    let notifier = each!(Notifier {
        spec: notifier_spec(),
        cursor: revision(),
        delivered: any::<u64>(),
        dropped: any::<u64>(),
        last_delivery: option::of(time()),
        failure: text(),
    });
    prop_oneof![policy().prop_map(Status::IdlePolicy), notifier.prop_map(Box::new).prop_map(Status::Notifier)]
        .boxed()
}

fn action() -> Of<IdleAction> {
    one_of![IdleAction::Report, IdleAction::Suspend, IdleAction::Delete]
}

fn policy() -> Of<Arc<IdlePolicySpec>> {
    let rule = each!(IdleRule {
        threshold_percent: any::<u32>(),
        window: duration(),
        startup_grace: duration(),
        warning: duration(),
        max_postponement: duration(),
        action: action(),
    });
    each!(IdlePolicySpec { namespaces: texts(), cluster_queues: texts(), rule: rule })
        .prop_map(Arc::new)
        .boxed()
}

fn notifier_spec() -> Of<Arc<NotifierSpec>> {
    let spec = each!(NotifierSpec {
        url: option::of(text()),
        secret: option::of(text()),
        format: one_of![NotifierFormat::Json, NotifierFormat::Slack],
        topics: vec(proptest::sample::select(NotifierTopic::ALL.to_vec()), 0..3),
    });
    spec.prop_map(Arc::new).boxed()
}
