//! Durable forms of queues, quotas and budgets.

use muster_model::{
    Allotment, Amount, Budget, BudgetSpec, Charge, ChargeLine, ClusterQueue, Consumed, Evicted, FairStrategy,
    Flavor, FlavorQuota, Fungibility, Inactive, LocalQueue, OpeningBalance, OtherRequest, Pending,
    PendingJob, PendingReason, PodTraits, PodsReady, Preemption, PreemptionHistory, PreemptionPolicy,
    PriorityClass, QueueRequest, QueueStatus, Quota, QuotaAmount, QuotaLimits, QuotaSpec, RefreshQueues,
    ResourceGroup, ResourceQuota, ResourceQuotaSpec, ResourceWeight, SchedulingPolicy, SetActive, StopPolicy,
    Workload,
};

use super::FieldError;
use super::durable::{Durable, value};
use super::pb::{self, quota_spec};

durable_enums! {
    StopPolicy { None, Hold, HoldAndDrain }
    PreemptionPolicy { Never, LowerPriority, LowerOrNewerEqualPriority, Any }
    FairStrategy { LessThanOrEqualToFinalShare, LessThanInitialShare }
    PendingReason {
        TopologyPlacementFailed,
        WaitingForQuota,
        ExceedsMaxQuota,
        NoMatchingFlavor,
        WaitingForPreemptedWorkloads,
        WaitingForPodsReady,
        PendingEvaluation,
        Misconfigured,
        Suspended,
    }
}

durable_structs! {
    Quota => Quota { spec: spec required, status: status }
    Flavor => Flavor { node_labels: node_labels, taints: taints, tolerations: tolerations }
    Allotment => Allotment { parent: parent, groups: groups, weight_milli: weight_milli }
    ResourceGroup => ResourceGroup { resources: resources, flavors: flavors }
    FlavorQuota => FlavorQuota { flavor: flavor, limits: limits }
    QuotaLimits => QuotaLimits { nominal: nominal, borrowing: borrowing, lending: lending }
    ClusterQueue => ClusterQueue {
        allotment: allotment required,
        namespaces: namespaces,
        is_strict: is_strict,
        orders_by_usage: orders_by_usage,
        stop: stop,
        preemption: preemption required,
        fungibility: fungibility required,
        checks: checks,
        min_runtime: min_runtime_ms,
    }
    Preemption => Preemption { within_queue: within_queue, reclaim: reclaim, borrow_up_to: borrow_up_to }
    Fungibility => Fungibility {
        avoids_borrowing: avoids_borrowing,
        preempts_at_once: preempts_at_once,
        prefers_preemption: prefers_preemption,
        by_price: by_price,
    }
    LocalQueue => LocalQueue { cluster_queue: cluster_queue, stop: stop, weight_milli: weight_milli }
    PriorityClass => PriorityClass { value: value, is_default: is_default, never_preempts: never_preempts }
    SchedulingPolicy => SchedulingPolicy {
        fair_sharing: fair_sharing,
        half_life: half_life_ms,
        resource_weights: resource_weights,
        pods_ready: pods_ready,
        requires_queue: requires_queue,
        ignores_undeclared: ignores_undeclared,
    }
    ResourceWeight => ResourceWeight { resource: resource, weight_nano: weight_nano }
    PodsReady => PodsReady {
        timeout: timeout_ms,
        blocks_admission: blocks_admission,
        keeps_place: keeps_place,
        backoff_limit: backoff_limit,
        backoff_base: backoff_base_ms,
        backoff_max: backoff_max_ms,
    }
    Amount => Amount { flavor: flavor, resource: resource, units: units }
    QueueStatus => QueueStatus {
        inactive: inactive,
        since: since_ms,
        pending: pending,
        admitted: admitted,
        usage: usage,
        share: share,
        consumed: consumed,
        sampled_at: sampled_at_ms,
        preempted: preempted,
        wasted: wasted,
    }
    Inactive => Inactive { reason: reason, message: message, fix: fix }
    Consumed => Consumed { resource: resource, fixed_point: fixed_point }
    RefreshQueues => RefreshQueues { queues: queues, jobs: jobs }
    PendingJob => PendingJob { job: job required, pending: pending required }
    QueueRequest => QueueRequest {
        queue: queue,
        workload_class: workload_class,
        pod_class: pod_class,
        min_pods: min_pods,
        max_run_time: max_run_time_ms,
        others: others,
    }
    OtherRequest => OtherRequest { pod_set: pod_set, resource: resource, units: units }
    Workload => Workload {
        queue: queue,
        since: since_ms,
        never_preempts: never_preempts,
        deactivated: deactivated,
        requeues: requeues,
        not_before: not_before_ms,
        admitted_at: admitted_at_ms,
        run_time: run_time_ms,
        pending: pending,
        evicted: evicted,
        history: history,
        reserved_pods: reserved_pods,
        reclaimable_pods: reclaimable_pods,
        charge_of_shares: charge_of_shares,
    }
    Pending => Pending { reason: reason, message: message }
    Evicted => Evicted { reason: reason, message: message, at: at_ms }
    PreemptionHistory => PreemptionHistory {
        configuration: configuration,
        victims: victims,
        preemptors: preemptors,
    }
    Charge => Charge {
        cluster_queue: cluster_queue,
        local_queue: local_queue,
        lines: lines,
        tolerations: tolerations,
        ready_by: ready_by_ms,
        is_released: is_released,
    }
    ChargeLine => ChargeLine { pod_set: pod_set, amount: amount required }
    SetActive => SetActive { job: job required, is_active: is_active, principal: principal }
    ResourceQuotaSpec => ResourceQuotaSpec { hard: hard, scopes: scopes required }
    ResourceQuota => ResourceQuota { spec: spec required, used: used }
    QuotaAmount => QuotaAmount { name: name, units: units }
    PodTraits => PodTraits {
        limits: limits,
        priority_class: priority_class,
        is_terminating: is_terminating,
        crosses_namespaces: crosses_namespaces,
    }
    BudgetSpec => BudgetSpec {
        monthly_limit: monthly_limit_micro_usd,
        warn_at_percent: warn_at_percent,
        opening: opening,
    }
    OpeningBalance => OpeningBalance { at: at_ms, spent: spent_micro_usd }
    Budget => Budget {
        spec: spec required,
        counted_since: counted_since_ms,
        at: at_ms,
        spent: spent_micro_usd,
        hourly: hourly_micro_usd,
    }
}

impl Durable for QuotaSpec {
    type Form = pb::QuotaSpec;

    fn form(&self) -> pb::QuotaSpec {
        let spec = match self {
            QuotaSpec::Flavor(spec) => quota_spec::Spec::Flavor(spec.form()),
            QuotaSpec::ClusterQueue(spec) => quota_spec::Spec::ClusterQueue(spec.form()),
            QuotaSpec::Cohort(spec) => quota_spec::Spec::Cohort(spec.form()),
            QuotaSpec::LocalQueue(spec) => quota_spec::Spec::LocalQueue(spec.form()),
            QuotaSpec::PriorityClass(spec) => quota_spec::Spec::PriorityClass(spec.form()),
            QuotaSpec::Policy(spec) => quota_spec::Spec::Policy(spec.form()),
        };
        pb::QuotaSpec { spec: Some(spec) }
    }

    fn read(form: pb::QuotaSpec) -> Result<QuotaSpec, FieldError> {
        match form.spec.ok_or_else(|| FieldError::missing("spec"))? {
            quota_spec::Spec::Flavor(spec) => value("flavor", spec).map(QuotaSpec::Flavor),
            quota_spec::Spec::ClusterQueue(spec) => value("cluster_queue", spec).map(QuotaSpec::ClusterQueue),
            quota_spec::Spec::Cohort(spec) => value("cohort", spec).map(QuotaSpec::Cohort),
            quota_spec::Spec::LocalQueue(spec) => value("local_queue", spec).map(QuotaSpec::LocalQueue),
            quota_spec::Spec::PriorityClass(spec) => {
                value("priority_class", spec).map(QuotaSpec::PriorityClass)
            }
            quota_spec::Spec::Policy(spec) => value("policy", spec).map(QuotaSpec::Policy),
        }
    }
}
