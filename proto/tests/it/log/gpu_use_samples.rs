//! An IdlePolicy, a Notifier, and their commands.

use std::sync::Arc;

use muster_model::*;

pub fn commands() -> [Command; 2] {
    let warn = WarnIdle {
        policy: "all".into(),
        action: IdleAction::Suspend,
        epoch: Epoch(7),
        idle_for: DurationMs(1_200_000),
        countdown: DurationMs(600_000),
    };
    let idle = IdleCommand { job: Key::job("team-a", "train"), uid: Uid(5), step: IdleStep::Warn(warn) };
    let notified = Notified {
        notifier: Key::new(kinds::NOTIFIER, "team-a", "chat"),
        uid: Uid(6),
        from: Revision(10),
        to: Revision(20),
        delivered: 3,
        dropped: 1,
        failure: "status 500".into(),
    };
    [Command::Idle(Box::new(idle)), Command::Notified(Box::new(notified))]
}

pub fn specs() -> [Spec; 2] {
    [Spec::IdlePolicy(policy()), Spec::Notifier(notifier())]
}

pub fn statuses() -> [Status; 2] {
    let notifier = Notifier {
        delivered: 3,
        dropped: 1,
        last_delivery: Some(TimeMs(1_000)),
        failure: "status 500".into(),
        ..Notifier::new(&notifier(), Revision(20))
    };
    [Status::IdlePolicy(policy()), Status::Notifier(Box::new(notifier))]
}

fn policy() -> Arc<IdlePolicySpec> {
    let rule = IdleRule {
        threshold_percent: 5,
        window: DurationMs(1_800_000),
        startup_grace: DurationMs(900_000),
        warning: DurationMs(600_000),
        max_postponement: DurationMs::HOUR,
        action: IdleAction::Delete,
    };
    Arc::new(IdlePolicySpec {
        namespaces: vec!["team-a".into()],
        cluster_queues: vec!["vision".into()],
        rule,
    })
}

fn notifier() -> Arc<NotifierSpec> {
    Arc::new(NotifierSpec {
        url: Some("https://hooks.example.com/a".into()),
        secret: Some("hook".into()),
        format: NotifierFormat::Slack,
        topics: vec![NotifierTopic::JobFailed, NotifierTopic::Idle],
    })
}
