//! The records of Nodes, for `muster node` and the console.

use std::cmp::Reverse;

use muster_api::nodes::{NodeFault, NodeHealth, NodeQuery};
use muster_api::words::Health;
use muster_core::State;
use muster_kubeapi::access::Visibility;
use muster_kubeapi::kinds::HealthCheck;
use muster_model::{Driver, Kind, MemberName, NodeRecord, Object, TimeMs, kinds};

/// Returns the Nodes that a query selects, the worst first.
pub fn list(state: &State, query: &NodeQuery, visible: &Visibility, now: TimeMs) -> Vec<NodeHealth> {
    let mut nodes = Vec::new();
    for member in state.list(&Kind::new(kinds::CLUSTER), None, None) {
        let is_meant = query.cluster.as_ref().is_none_or(|name| **name == *member.key.name);
        let Some(cluster) = member.cluster().filter(|_| is_meant) else { continue };
        let drivers = cluster.drivers();
        let has_check = HealthCheck::of(member).is_some();
        for record in selected(member, query) {
            let driver = record.position.and_then(|node| drivers.get(&node));
            let check = has_check.then(|| check(state, member, &record, now)).flatten();
            nodes.push(NodeHealth { check, ..describe(member, &record, driver, visible) });
        }
    }
    nodes.sort_by_cached_key(|node| {
        (node.quarantine.is_none(), Reverse(node.faults.first().map(|it| it.time.clone())))
    });
    nodes
}

/// Returns what a record says about its Node.
pub fn health(record: &NodeRecord) -> Health {
    match (&record.quarantine, record.check_due) {
        (Some(_), _) => Health::Quarantined,
        (None, Some(_)) => Health::Suspect,
        (None, None) => Health::Healthy,
    }
}

/// Returns a record's faults, newest first.
pub(crate) fn faults(record: &NodeRecord, visible: &Visibility) -> Vec<NodeFault> {
    record.faults.iter().rev().map(|one| fault(one, visible)).collect()
}

/// Returns the selected records. A Node without one gets a blank one.
fn selected(member: &Object, query: &NodeQuery) -> Vec<NodeRecord> {
    let Some(status) = member.cluster().map(|cluster| &cluster.status) else { return Vec::new() };
    let mut records: Vec<NodeRecord> =
        status.health.records().iter().map(|record| NodeRecord::clone(record)).collect();
    if query.node.is_none() && query.all != Some(true) {
        records.retain(|record| !record.faults.is_empty());
        return records;
    }
    for (position, name) in (0..).zip(status.record_names(&MemberName::new(&*member.key.name))) {
        if !name.is_empty() && status.health.get(&name).is_none() {
            records.push(NodeRecord { name, position: Some(position), ..NodeRecord::default() });
        }
    }
    records.retain(|record| query.node.as_ref().is_none_or(|name| **name == *record.name));
    records
}

fn describe(
    member: &Object,
    record: &NodeRecord,
    driver: Option<&Driver>,
    visible: &Visibility,
) -> NodeHealth {
    let shape = record.position.and_then(|node| member.cluster()?.status.nodes.shape(node));
    NodeHealth {
        cluster: member.key.name.to_string(),
        name: record.name.to_string(),
        health: health(record),
        absent: record.position.is_none(),
        closed: shape.is_some_and(|shape| !shape.takes_pods()),
        driver: driver.map(|driver| driver.version.to_string()).filter(|version| !version.is_empty()),
        cuda: driver.map(|driver| driver.cuda.to_string()),
        quarantine: record.quarantine.as_ref().map(|cause| fault(cause, visible)),
        faults: faults(record, visible),
        check: None,
    }
}

fn fault(fault: &muster_model::NodeFault, visible: &Visibility) -> NodeFault {
    let job = fault.job.as_ref().filter(|job| visible.shows(job));
    NodeFault {
        time: fault.at.to_string(),
        kind: fault.kind.word().into(),
        message: fault.message.to_string(),
        job: job.map(|job| format!("{}/{}", job.namespace, job.name)),
    }
}

fn check(state: &State, member: &Object, record: &NodeRecord, now: TimeMs) -> Option<String> {
    let Some(due) = record.check_due else { return record.passed.map(|at| format!("passed at {at}")) };
    let key = record.check_job(&MemberName::new(&*member.key.name))?;
    Some(match state.get(&key).map(|job| job.attempt()) {
        Some(Some(_)) => format!("runs as job/{} in {}", key.name, key.namespace),
        Some(None) => format!("waits; `muster why job/{} -n {}` says for what", key.name, key.namespace),
        None if due > now => format!("runs again at {due}"),
        None => "runs when the Node is free".to_owned(),
    })
}
