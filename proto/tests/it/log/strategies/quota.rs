//! Queues, budgets, and the state of jobs in queues.

use std::sync::Arc;

use muster_model::*;
use proptest::collection::{btree_map, vec};
use proptest::option;
use proptest::prelude::*;
use proptest::sample::select;

use super::Of;
use super::words::*;

pub fn command() -> Of<Command> {
    let jobs = vec(each!(PendingJob { job: key(), pending: pending() }), 0..3);
    prop_oneof![
        each!(RefreshQueues { queues: vec(key(), 0..3), jobs: jobs }).prop_map(Command::RefreshQueues),
        each!(SetActive { job: key(), is_active: any::<bool>(), principal: principal() })
            .prop_map(Command::SetActive),
    ]
    .boxed()
}

pub fn spec() -> Of<Spec> {
    prop_oneof![
        quota().prop_map(Spec::Quota),
        budget().prop_map(Spec::Budget),
        resource_quota().prop_map(Spec::ResourceQuota)
    ]
    .boxed()
}

pub fn status() -> Of<Status> {
    let status = each!(QueueStatus {
        inactive: option::of(each!(Inactive { reason: text(), message: text(), fix: text() })),
        since: time(),
        pending: any::<u64>(),
        admitted: any::<u64>(),
        usage: vec(amount(), 0..3),
        share: any::<u64>(),
        consumed: vec(each!(Consumed { resource: text(), fixed_point: any::<u128>() }), 0..3),
        sampled_at: time(),
        preempted: any::<u64>(),
        wasted: any::<u64>(),
    });
    let quota = each!(Quota { spec: quota(), status: option::of(status) });
    let budget =
        each!(Budget { spec: budget(), counted_since: time(), at: time(), spent: money(), hourly: money() });
    prop_oneof![
        quota.prop_map_into().prop_map(Status::Quota),
        budget.prop_map_into().prop_map(Status::Budget),
        each!(ResourceQuota { spec: resource_quota(), used: vec(quota_amount(), 0..3) })
            .prop_map(Box::new)
            .prop_map(Status::ResourceQuota),
    ]
    .boxed()
}

pub fn request() -> Of<QueueRequest> {
    each!(QueueRequest {
        queue: option::of(text()),
        workload_class: option::of(text()),
        pod_class: option::of(text()),
        min_pods: any::<Option<u32>>(),
        max_run_time: option::of(duration()),
        others: vec(
            each!(OtherRequest { pod_set: any::<u16>(), resource: text(), units: any::<u64>() }),
            0..3
        ),
    })
}

pub fn pod_traits() -> Of<PodTraits> {
    each!(PodTraits {
        limits: vec(quota_amount(), 0..3),
        priority_class: option::of(text()),
        is_terminating: any::<bool>(),
        crosses_namespaces: any::<bool>(),
    })
}

pub fn charge() -> Of<Charge> {
    each!(Charge {
        cluster_queue: text(),
        local_queue: text(),
        lines: vec(each!(ChargeLine { pod_set: any::<u16>(), amount: amount() }), 0..3),
        tolerations: vec(toleration(), 0..3),
        ready_by: option::of(time()),
        is_released: any::<bool>(),
    })
}

pub fn workload(reservation: Of<Reservation>) -> Of<Workload> {
    let history = each!(PreemptionHistory {
        configuration: any::<u64>(),
        victims: vec(uid(), 0..3),
        preemptors: vec(uid(), 0..3),
    });
    each!(Workload {
        queue: text(),
        since: time(),
        never_preempts: any::<bool>(),
        deactivated: option::of(text()),
        requeues: any::<u32>(),
        not_before: option::of(time()),
        admitted_at: option::of(time()),
        run_time: duration(),
        pending: option::of(pending().prop_map(Box::new)),
        evicted: option::of(
            each!(Evicted { reason: text(), message: text(), at: time() }).prop_map(Box::new)
        ),
        history: option::of(history.prop_map(Box::new)),
        reserved_pods: option::of(reservation.prop_map(Box::new)),
        reclaimable_pods: vec(any::<u32>(), 0..3),
        charge_of_shares: option::of(charge().prop_map(Box::new)),
    })
}

fn quota() -> Of<QuotaSpec> {
    let flavor = each!(Flavor {
        node_labels: btree_map(text(), text(), 0..3),
        taints: vec(taint(), 0..3),
        tolerations: vec(toleration(), 0..3),
    });
    let local = each!(LocalQueue {
        cluster_queue: text(),
        stop: select(StopPolicy::ALL.to_vec()),
        weight_milli: any::<u64>(),
    });
    let class = each!(PriorityClass {
        value: any::<i32>(),
        is_default: any::<bool>(),
        never_preempts: any::<bool>(),
    });
    prop_oneof![
        flavor.prop_map(Arc::new).prop_map(QuotaSpec::Flavor),
        queue().prop_map(Arc::new).prop_map(QuotaSpec::ClusterQueue),
        allotment().prop_map(Arc::new).prop_map(QuotaSpec::Cohort),
        local.prop_map(QuotaSpec::LocalQueue),
        class.prop_map(QuotaSpec::PriorityClass),
        policy().prop_map(Arc::new).prop_map(QuotaSpec::Policy),
    ]
    .boxed()
}

fn queue() -> Of<ClusterQueue> {
    let rule = || select(PreemptionPolicy::ALL.to_vec());
    each!(ClusterQueue {
        allotment: allotment(),
        namespaces: option::of(selector()),
        is_strict: any::<bool>(),
        orders_by_usage: any::<bool>(),
        min_runtime: duration().prop_map(Added),
        stop: select(StopPolicy::ALL.to_vec()),
        preemption: each!(Preemption {
            within_queue: rule(),
            reclaim: rule(),
            borrow_up_to: any::<Option<i32>>(),
        }),
        fungibility: each!(Fungibility {
            avoids_borrowing: any::<bool>(),
            preempts_at_once: any::<bool>(),
            prefers_preemption: any::<bool>(),
            by_price: any::<bool>(),
        }),
        checks: texts(),
    })
}

fn allotment() -> Of<Allotment> {
    let limits = each!(QuotaLimits {
        nominal: any::<u64>(),
        borrowing: any::<Option<u64>>(),
        lending: any::<Option<u64>>(),
    });
    let flavors = vec(each!(FlavorQuota { flavor: text(), limits: vec(limits, 0..3) }), 0..3);
    let groups = vec(each!(ResourceGroup { resources: texts(), flavors: flavors }), 0..3);
    each!(Allotment { parent: option::of(text()), groups: groups, weight_milli: any::<u64>() })
}

fn policy() -> Of<SchedulingPolicy> {
    let ready = each!(PodsReady {
        timeout: duration(),
        blocks_admission: any::<bool>(),
        keeps_place: any::<bool>(),
        backoff_limit: any::<Option<u32>>(),
        backoff_base: duration(),
        backoff_max: duration(),
    });
    each!(SchedulingPolicy {
        fair_sharing: vec(select(FairStrategy::ALL.to_vec()), 0..3),
        half_life: option::of(duration()),
        resource_weights: vec(each!(ResourceWeight { resource: text(), weight_nano: any::<u64>() }), 0..3),
        pods_ready: option::of(ready),
        requires_queue: any::<bool>(),
        ignores_undeclared: any::<bool>(),
    })
}

fn resource_quota() -> Of<Arc<ResourceQuotaSpec>> {
    each!(ResourceQuotaSpec { hard: vec(quota_amount(), 0..3), scopes: selector() })
        .prop_map(Arc::new)
        .boxed()
}

pub fn quota_amount() -> Of<QuotaAmount> {
    each!(QuotaAmount { name: text(), units: any::<u64>() })
}

fn budget() -> Of<BudgetSpec> {
    let opening = each!(OpeningBalance { at: time(), spent: money() }).prop_map(Added);
    each!(BudgetSpec { monthly_limit: money(), warn_at_percent: any::<u32>(), opening: opening })
}

fn amount() -> Of<Amount> {
    each!(Amount { flavor: text(), resource: text(), units: any::<u64>() })
}

fn pending() -> Of<Pending> {
    each!(Pending { reason: select(PendingReason::ALL.to_vec()), message: text() })
}
