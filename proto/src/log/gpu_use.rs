//! The use of GPUs, the reclaim of idle jobs, and Notifiers.

use muster_model::{
    IdleAction, IdleCommand, IdlePolicySpec, IdleRule, IdleState, IdleStep, IdleWarning, Notified, Notifier,
    NotifierFormat, NotifierSpec, NotifierTopic, PostponeIdle, UseTotals, WarnIdle,
};

use super::FieldError;
use super::durable::{Durable, message, value};
use super::pb::{self, idle_command};

durable_enums! {
    IdleAction { Report, Suspend, Delete }
    NotifierTopic { JobCompleted, JobFailed, Idle, Budget, MemberLost, GameDay, Outputs, NodeHealth }
    NotifierFormat { Json, Slack }
}

durable_structs! {
    UseTotals => UseTotals {
        measured_gpu_ms: measured_gpu_ms,
        active_gpu_ms: active_gpu_ms,
        idle_gpu_ms: idle_gpu_ms,
        peak_memory_bytes: peak_memory_bytes,
        is_simulated: is_simulated,
        waited_gpu_ms: waited_gpu_ms added,
    }
    IdleRule => IdleRule {
        threshold_percent: threshold_percent,
        window: window_ms,
        startup_grace: startup_grace_ms,
        warning: warning_ms,
        max_postponement: max_postponement_ms,
        action: action,
    }
    IdlePolicySpec => IdlePolicySpec { namespaces: namespaces, cluster_queues: cluster_queues, rule: rule required }
    IdleState => IdleState {
        warning: warning,
        postponed_until: postponed_until_ms,
        postponed: postponed_ms,
        is_suspended: is_suspended,
    }
    IdleWarning => IdleWarning { policy: policy, action: action, epoch: epoch, due: due_ms }
    WarnIdle => WarnIdle { policy: policy, action: action, epoch: epoch, idle_for: idle_for_ms, countdown: countdown_ms }
    PostponeIdle => PostponeIdle { by: by_ms, limit: limit_ms, principal: principal }
    NotifierSpec => NotifierSpec { url: url, secret: secret, format: format, topics: topics }
    Notifier => Notifier {
        spec: spec required,
        cursor: cursor,
        delivered: delivered,
        dropped: dropped,
        last_delivery: last_delivery_ms,
        failure: failure,
    }
    Notified => Notified {
        notifier: notifier required,
        uid: uid,
        from: from,
        to: to,
        delivered: delivered,
        dropped: dropped,
        failure: failure,
    }
}

impl Durable for IdleCommand {
    type Form = pb::IdleCommand;

    fn form(&self) -> pb::IdleCommand {
        let step = match &self.step {
            IdleStep::Warn(warn) => idle_command::Step::Warn(warn.form()),
            IdleStep::Clear => idle_command::Step::Clear(idle_command::Clear {}),
            IdleStep::Postpone(postpone) => idle_command::Step::Postpone(postpone.form()),
            IdleStep::Delete => idle_command::Step::Delete(idle_command::Remove {}),
            IdleStep::Suspend(put) => idle_command::Step::Suspend(put.form()),
        };
        pb::IdleCommand { job: Some(self.job.form()), uid: self.uid.form(), step: Some(step) }
    }

    fn read(form: pb::IdleCommand) -> Result<IdleCommand, FieldError> {
        let step = match form.step.ok_or_else(|| FieldError::missing("step"))? {
            idle_command::Step::Warn(warn) => IdleStep::Warn(value("warn", warn)?),
            idle_command::Step::Clear(idle_command::Clear {}) => IdleStep::Clear,
            idle_command::Step::Postpone(postpone) => IdleStep::Postpone(value("postpone", postpone)?),
            idle_command::Step::Delete(idle_command::Remove {}) => IdleStep::Delete,
            idle_command::Step::Suspend(put) => IdleStep::Suspend(value("suspend", put)?),
        };
        Ok(IdleCommand { job: message("job", form.job)?, uid: value("uid", form.uid)?, step })
    }
}
