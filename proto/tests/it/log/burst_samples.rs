//! Samples of burst pools, for the golden files.

use std::sync::Arc;

use muster_model::*;

use super::cluster_samples::{cluster_spec, shapes};
use super::samples::{at, uid};

/// The name of a command's golden file.
pub fn name(command: &BurstCommand) -> &'static str {
    match command {
        BurstCommand::Request { .. } => "burst-request",
        BurstCommand::Step(_) => "burst-step",
        BurstCommand::Destroy { .. } => "burst-destroy",
        BurstCommand::Terminated(_) => "burst-terminated",
        BurstCommand::Resume { .. } => "burst-resume",
        BurstCommand::Tell { .. } => "burst-tell",
        BurstCommand::Learn { .. } => "burst-learn",
        BurstCommand::KeepConsole { .. } => "burst-keep-console",
    }
}

pub fn commands() -> Vec<Command> {
    let pool = Key::new(kinds::BURST_POOL, "", "spot");
    let step = IntentStep {
        pool: pool.clone(),
        intent: IntentId(0x0123_4567_89ab_cdef),
        from: IntentPhase::Joining,
        to: IntentPhase::Destroying,
        failure: Some("it did not join within 5m".into()),
    };
    let commands = [
        BurstCommand::Request {
            pool: pool.clone(),
            uid: uid(5),
            hourly: MicroUsd(9_600_000),
            because: "3 jobs wait".into(),
            more: 0,
        },
        BurstCommand::Step(step),
        BurstCommand::Destroy {
            pool: pool.clone(),
            member: Some(MemberName::new("spot-01234567")),
            principal: Principal::new("petra"),
        },
        BurstCommand::Terminated(Termination {
            pool: pool.clone(),
            intent: IntentId(0x0123_4567_89ab_cdef),
            machines: TerminatedMachines(vec!["agent".into(), "spot-01234567-0".into()]),
        }),
        BurstCommand::Learn { pool: pool.clone(), lessons: lessons() },
        BurstCommand::KeepConsole { pool: pool.clone(), console: console() },
        BurstCommand::Resume { pool: pool.clone(), principal: Principal::new("petra") },
        BurstCommand::Tell { pool, condition: condition() },
    ];
    commands.map(|command| Command::Burst(Box::new(command))).into()
}

pub fn pool() -> BurstPool {
    let intent = Intent {
        id: IntentId(0x0123_4567_89ab_cdef),
        member: MemberName::new("spot-01234567"),
        phase: IntentPhase::Failed,
        since: at(90),
        requested_at: at(10),
        billed_from: Some(at(20)),
        hourly: MicroUsd(9_600_000),
        cost: MicroUsd(186_667),
        unwanted: true,
        failure: Some("it did not join within 5m".into()),
        because: "3 jobs wait".into(),
        terminated: TerminatedMachines::default(),
        account: None,
    };
    let status = BurstPoolStatus {
        intents: vec![intent],
        conditions: vec![condition()],
        failures: 1,
        failed_at: at(90),
        booked: MicroUsd(186_667),
        ..BurstPoolStatus::default()
    };
    BurstPool { spec: Arc::new(pool_spec()), status }
}

pub fn pool_spec() -> BurstPoolSpec {
    BurstPoolSpec {
        module: "process-cluster".into(),
        variables: [("root".into(), "\"/srv/burst\"".into())].into(),
        member: cluster_spec(),
        host: PoolHost(None),
        shapes: shapes(),
        min: 1,
        max: 4,
        price_cap: MicroUsd(10_000_000),
        idle_ttl: DurationMs::from_secs(300),
        join_timeout: DurationMs::from_secs(120),
        power_off_after: PowerOffAfter(None),
    }
}

fn condition() -> PoolCondition {
    PoolCondition {
        kind: PoolConditionKind::Terraform,
        holds: true,
        reason: "Found".into(),
        message: "terraform 1.11.4".into(),
        since: at(5),
    }
}

pub fn lessons() -> Arc<PoolLessons> {
    let abilities = MemberAbilities {
        capabilities: Capabilities(6),
        can_fence: true,
        data_refusal: "no volume".into(),
        file_support: FileSupport { refusal: "no image".into(), ..FileSupport::default() },
    };
    let misfit =
        Misfit { kind: 7, job: Key::job("team-a", "train"), uid: Uid(8), reason: "too small".into() };
    Arc::new(PoolLessons { since: at(3), abilities: Some(abilities), misfits: vec![misfit] })
}

pub fn console() -> Arc<BootConsole> {
    Arc::new(BootConsole { member: "spot-01234567".into(), lines: vec!["no driver".into()] })
}
