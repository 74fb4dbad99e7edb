//! Burst pools.

use std::sync::Arc;

use muster_model::*;
use proptest::collection::{btree_map, vec};
use proptest::option;
use proptest::prelude::*;

use super::Of;
use super::clusters::{cluster_spec, node_shape};
use super::words::*;

pub fn burst_pool() -> Of<BurstPool> {
    let status = each!(BurstPoolStatus {
        intents: vec(intent(), 0..3),
        conditions: vec(condition(), 0..3),
        failures: any::<u32>(),
        failed_at: time(),
        booked: money(),
        failed_joins: any::<u32>().prop_map(FailedJoins),
        lessons: lessons().prop_map(Added),
        console: console().prop_map(Added),
    });
    each!(BurstPool { spec: burst_pool_spec().prop_map(Arc::new), status: status })
}

pub fn burst_pool_spec() -> Of<BurstPoolSpec> {
    each!(BurstPoolSpec {
        module: text(),
        variables: btree_map(text(), text(), 0..3),
        member: cluster_spec(),
        host: option::of(text().prop_map(MemberName)).prop_map(PoolHost),
        shapes: vec(node_shape(), 0..3),
        min: any::<u32>(),
        max: any::<u32>(),
        price_cap: money(),
        idle_ttl: duration(),
        join_timeout: duration(),
        power_off_after: option::of(duration()).prop_map(PowerOffAfter),
    })
}

pub fn burst_command() -> Of<BurstCommand> {
    let step = each!(IntentStep {
        pool: key(),
        intent: any::<u64>().prop_map(IntentId),
        from: phase(),
        to: phase(),
        failure: option::of(text()),
    });
    let termination =
        each!(Termination { pool: key(), intent: any::<u64>().prop_map(IntentId), machines: machines() });
    prop_oneof![
        termination.prop_map(BurstCommand::Terminated),
        (key(), uid(), money(), text(), any::<u32>()).prop_map(|(pool, uid, hourly, because, more)| {
            BurstCommand::Request { pool, uid, hourly, because, more }
        }),
        step.prop_map(BurstCommand::Step),
        (key(), lessons()).prop_map(|(pool, lessons)| BurstCommand::Learn { pool, lessons }),
        (key(), console()).prop_map(|(pool, console)| BurstCommand::KeepConsole { pool, console }),
        (key(), option::of(member()), principal())
            .prop_map(|(pool, member, principal)| BurstCommand::Destroy { pool, member, principal }),
        (key(), principal()).prop_map(|(pool, principal)| BurstCommand::Resume { pool, principal }),
        (key(), condition()).prop_map(|(pool, condition)| BurstCommand::Tell { pool, condition }),
    ]
    .boxed()
}

fn intent() -> Of<Intent> {
    each!(Intent {
        id: any::<u64>().prop_map(IntentId),
        member: member(),
        phase: phase(),
        since: time(),
        requested_at: time(),
        billed_from: option::of(time()),
        hourly: money(),
        cost: money(),
        unwanted: any::<bool>(),
        failure: option::of(text()),
        because: text(),
        terminated: machines(),
        account: option::of(super::billing::account().prop_map(Box::new)),
    })
}

fn machines() -> Of<TerminatedMachines> {
    vec(text(), 0..3).prop_map(TerminatedMachines).boxed()
}

fn condition() -> Of<PoolCondition> {
    each!(PoolCondition {
        kind: one_of![PoolConditionKind::Terraform, PoolConditionKind::Price],
        holds: any::<bool>(),
        reason: text(),
        message: text(),
        since: time(),
    })
}

fn phase() -> Of<IntentPhase> {
    proptest::sample::select(IntentPhase::ALL.to_vec()).boxed()
}

fn lessons() -> Of<Arc<PoolLessons>> {
    let abilities = each!(MemberAbilities {
        capabilities: any::<u64>().prop_map(Capabilities),
        can_fence: any::<bool>(),
        data_refusal: text(),
        file_support: each!(FileSupport {
            disk: text(),
            pod_copy_mib: any::<Option<u64>>(),
            refusal: text(),
            volumes: proptest::strategy::Just(Vec::new())
        }),
    });
    let misfit = each!(Misfit { kind: any::<u128>(), job: key(), uid: uid(), reason: text() });
    let lessons =
        each!(PoolLessons { since: time(), abilities: option::of(abilities), misfits: vec(misfit, 0..3) });
    lessons.prop_map(Arc::new).boxed()
}

fn console() -> Of<Arc<BootConsole>> {
    each!(BootConsole { member: text(), lines: vec(text(), 0..3) }).prop_map(Arc::new).boxed()
}
