//! A queue, a budget, and the commands for queues.

use std::sync::Arc;

use muster_model::*;

const BUDGET: BudgetSpec = BudgetSpec::new(MicroUsd(5_000_000_000), 80);

pub fn commands() -> [Command; 2] {
    let (job, pending) = (
        Key::job("team-a", "train"),
        Pending { reason: PendingReason::WaitingForQuota, message: "needs 8".into() },
    );
    [
        Command::RefreshQueues(RefreshQueues {
            queues: vec![Key::cluster_queue("vision")],
            jobs: vec![PendingJob { job: job.clone(), pending }],
        }),
        Command::SetActive(SetActive { job, is_active: true, principal: Principal::new("ada") }),
    ]
}

pub fn specs() -> [Spec; 3] {
    [Spec::Quota(queue()), Spec::Budget(BUDGET), Spec::ResourceQuota(resource_quota())]
}

pub fn statuses() -> [Status; 3] {
    let usage = vec![Amount { flavor: "spot".into(), resource: "cpu".into(), units: 9_000 }];
    let status = Some(QueueStatus { pending: 2, admitted: 3, usage, share: 125, ..QueueStatus::default() });
    let budget = Budget { spent: MicroUsd(7), hourly: MicroUsd(3), ..Budget::new(BUDGET, TimeMs(1_000)) };
    let used = vec![QuotaAmount { name: "pods".into(), units: 3_000 }];
    let counted = ResourceQuota { spec: resource_quota(), used };
    [
        Status::Quota(Arc::new(Quota { spec: queue(), status })),
        Status::Budget(Box::new(budget)),
        Status::ResourceQuota(Box::new(counted)),
    ]
}

fn resource_quota() -> Arc<ResourceQuotaSpec> {
    let hard = vec![QuotaAmount { name: "pods".into(), units: 8_000 }];
    let scopes = Selector(vec![Requirement::In("PriorityClass".into(), vec!["high".into()])]);
    Arc::new(ResourceQuotaSpec { hard, scopes })
}

fn queue() -> QuotaSpec {
    let limits = vec![QuotaLimits { nominal: 8_000, borrowing: Some(4_000), lending: Some(0) }];
    let group = ResourceGroup {
        resources: vec!["cpu".into()],
        flavors: vec![FlavorQuota { flavor: "spot".into(), limits }],
    };
    QuotaSpec::ClusterQueue(Arc::new(ClusterQueue {
        allotment: Allotment { parent: Some("all".into()), groups: vec![group], weight_milli: 2_000 },
        namespaces: Some(Selector::default()),
        stop: StopPolicy::Hold,
        preemption: Preemption {
            within_queue: PreemptionPolicy::LowerPriority,
            reclaim: PreemptionPolicy::Any,
            borrow_up_to: Some(-1),
        },
        ..ClusterQueue::default()
    }))
}
