//! Burst pools.

use std::sync::Arc;

use muster_model::{
    BootConsole, BurstCommand, BurstPool, BurstPoolSpec, BurstPoolStatus, DurationMs, FailedJoins, Intent,
    IntentId, IntentPhase, IntentStep, MemberAbilities, MemberName, Misfit, OpenGroups, PoolCondition,
    PoolConditionKind, PoolHost, PoolLessons, PowerOffAfter, TerminatedMachines, Termination,
};

use super::FieldError;
use super::durable::{Durable, message, value};
use super::pb::{self, burst_command};

durable_enums! {
    IntentPhase { Requested, Applying, Joining, Ready, Draining, Destroying, Gone, Failed }
    PoolConditionKind { Terraform, Price }
}

durable_newtypes!(IntentId(u64), PoolHost(Option<MemberName>), OpenGroups(Vec<MemberName>), FailedJoins(u32));
durable_newtypes!(TerminatedMachines(Vec<Arc<str>>), PowerOffAfter(Option<DurationMs>));

durable_structs! {
    BurstPool => BurstPool { spec: spec required, status: status required }
    BurstPoolSpec => BurstPoolSpec {
        module: module,
        variables: variables,
        member: member required,
        host: host,
        shapes: shapes,
        min: min,
        max: max,
        price_cap: price_cap_micro_usd,
        idle_ttl: idle_ttl_ms,
        join_timeout: join_timeout_ms,
        power_off_after: power_off_after_ms,
    }
    BurstPoolStatus => BurstPoolStatus {
        intents: intents,
        conditions: conditions,
        failures: failures,
        failed_at: failed_at_ms,
        booked: booked_micro_usd,
        failed_joins: failed_joins,
        lessons: lessons,
        console: console,
    }
    PoolLessons => PoolLessons { since: since_ms, abilities: abilities, misfits: misfits }
    MemberAbilities => MemberAbilities {
        capabilities: capabilities,
        can_fence: can_fence,
        data_refusal: data_refusal,
        file_support: file_support,
    }
    Misfit => Misfit { kind: kind, job: job required, uid: uid, reason: reason }
    BootConsole => BootConsole { member: member, lines: lines }
    Intent => Intent {
        id: id,
        member: member,
        phase: phase,
        since: since_ms,
        requested_at: requested_at_ms,
        billed_from: billed_from_ms,
        hourly: hourly_micro_usd,
        cost: cost_micro_usd,
        unwanted: unwanted,
        failure: failure,
        because: because,
        terminated: terminated,
        account: account,
    }
    PoolCondition => PoolCondition {
        kind: kind,
        holds: holds,
        reason: reason,
        message: message,
        since: since_ms,
    }
    IntentStep => IntentStep { pool: pool required, intent: intent, from: from, to: to, failure: failure }
    Termination => Termination { pool: pool required, intent: intent, machines: machines }
}

impl Durable for BurstCommand {
    type Form = pb::BurstCommand;

    fn form(&self) -> pb::BurstCommand {
        let command = match self {
            BurstCommand::Request { pool, uid, hourly, because, more } => {
                burst_command::Command::Request(pb::BurstRequest {
                    pool: Some(pool.form()),
                    uid: uid.form(),
                    hourly_micro_usd: hourly.form(),
                    because: because.form(),
                    more: *more,
                })
            }
            BurstCommand::Step(step) => burst_command::Command::Step(step.form()),
            BurstCommand::Destroy { pool, member, principal } => {
                burst_command::Command::Destroy(pb::BurstDestroy {
                    pool: Some(pool.form()),
                    member: member.form(),
                    principal: principal.form(),
                })
            }
            BurstCommand::Terminated(report) => burst_command::Command::Terminated(report.form()),
            BurstCommand::Resume { pool, principal } => burst_command::Command::Resume(pb::BurstResume {
                pool: Some(pool.form()),
                principal: principal.form(),
            }),
            BurstCommand::Learn { pool, lessons } => burst_command::Command::Learn(pb::BurstLearn {
                pool: Some(pool.form()),
                lessons: Some(lessons.form()),
            }),
            BurstCommand::KeepConsole { pool, console } => {
                burst_command::Command::KeepConsole(pb::BurstKeepConsole {
                    pool: Some(pool.form()),
                    console: Some(console.form()),
                })
            }
            BurstCommand::Tell { pool, condition } => burst_command::Command::Tell(pb::BurstTell {
                pool: Some(pool.form()),
                condition: Some(condition.form()),
            }),
        };
        pb::BurstCommand { command: Some(command) }
    }

    fn read(form: pb::BurstCommand) -> Result<BurstCommand, FieldError> {
        Ok(match form.command.ok_or_else(|| FieldError::missing("command"))? {
            burst_command::Command::Request(form) => BurstCommand::Request {
                pool: message("pool", form.pool)?,
                uid: value("uid", form.uid)?,
                hourly: value("hourly_micro_usd", form.hourly_micro_usd)?,
                because: value("because", form.because)?,
                more: form.more,
            },
            burst_command::Command::Step(step) => BurstCommand::Step(value("step", step)?),
            burst_command::Command::Destroy(form) => BurstCommand::Destroy {
                pool: message("pool", form.pool)?,
                member: value("member", form.member)?,
                principal: value("principal", form.principal)?,
            },
            burst_command::Command::Terminated(form) => BurstCommand::Terminated(value("terminated", form)?),
            burst_command::Command::Resume(form) => BurstCommand::Resume {
                pool: message("pool", form.pool)?,
                principal: value("principal", form.principal)?,
            },
            burst_command::Command::Learn(form) => BurstCommand::Learn {
                pool: message("pool", form.pool)?,
                lessons: message("lessons", form.lessons)?,
            },
            burst_command::Command::KeepConsole(form) => BurstCommand::KeepConsole {
                pool: message("pool", form.pool)?,
                console: message("console", form.console)?,
            },
            burst_command::Command::Tell(form) => BurstCommand::Tell {
                pool: message("pool", form.pool)?,
                condition: message("condition", form.condition)?,
            },
        })
    }
}
