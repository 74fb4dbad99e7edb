//! Divides a job's cost among its indexes.
//!
//! The hub books costs per Run, and one Run may hold many pods. These share its cost by their run times. A large job keeps
//! only its last Runs, and the sum of the others. The pods of those share that sum by run time and by their member's price,
//! as the kept Runs show it. A pod whose time or price is unknown counts as an average one.

use std::collections::BTreeMap;

use muster_api::job_table::JobRun;
use muster_model::MicroUsd;

use super::pods::PodRecord;

/// The cost and the pods' run time of some Runs.
#[derive(Default)]
struct Usage {
    cost: MicroUsd,
    seconds: i128,
}

impl Usage {
    fn add(&mut self, cost: MicroUsd, seconds: i128) {
        self.cost += cost;
        self.seconds += seconds;
    }

    /// Even a free pod has a tiny price here, so that weights never add up to 0.
    fn hourly_price(&self) -> i128 {
        i128::from(self.cost.scaled(3600, self.seconds.max(1)).0).max(1)
    }
}

/// Returns each index's share of `total`, with all its retries. The shares add up to it exactly.
pub(super) fn divide(total: MicroUsd, runs: &[JobRun], pods: &[PodRecord]) -> BTreeMap<u32, MicroUsd> {
    let timed = Vec::from_iter(pods.iter().filter_map(|pod| pod.run_seconds));
    let mean_seconds = timed.iter().sum::<i64>() / timed.len().max(1) as i64;
    let seconds = |pod: &PodRecord| i128::from(pod.run_seconds.unwrap_or(mean_seconds).max(1));
    let mut by_epoch = BTreeMap::<String, Vec<&PodRecord>>::new();
    for pod in pods {
        by_epoch.entry(pod.epoch.to_string()).or_default().push(pod);
    }

    let mut shares = BTreeMap::new();
    let mut kept = Usage::default();
    let mut by_member = BTreeMap::<&str, Usage>::new();
    for run in runs {
        let Some(own) = by_epoch.remove(&run.epoch) else { continue };
        // A live Run has grown since the total was read.
        let cost = run.cost.parse::<MicroUsd>().unwrap_or_default().min(total + -kept.cost);
        let run_seconds = own.iter().copied().map(seconds).sum();
        kept.add(cost, run_seconds);
        by_member.entry(&run.cluster).or_default().add(cost, run_seconds);
        distribute(cost, &own, seconds, &mut shares);
    }

    let mut others = Vec::from_iter(by_epoch.into_values().flatten());
    if others.is_empty() {
        // The rest belongs to Runs that have left no pod.
        others.extend(pods);
    }
    let weight =
        |pod: &PodRecord| seconds(pod) * by_member.get(pod.member.as_str()).unwrap_or(&kept).hourly_price();
    distribute(total + -kept.cost, &others, weight, &mut shares);
    shares
}

/// Each share is computed from the remaining cost, so the rounded shares add up to the total.
fn distribute(
    mut amount: MicroUsd,
    pods: &[&PodRecord],
    weight: impl Fn(&PodRecord) -> i128,
    shares: &mut BTreeMap<u32, MicroUsd>,
) {
    let mut weight_left: i128 = pods.iter().copied().map(&weight).sum();
    for pod in pods {
        let share = amount.scaled(weight(pod), weight_left);
        *shares.entry(pod.index.unwrap_or(0)).or_default() += share;
        amount += -share;
        weight_left -= weight(pod);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(index: u32, member: &str, epoch: u64, run_seconds: Option<i64>) -> PodRecord {
        PodRecord {
            index: Some(index),
            member: member.to_owned(),
            epoch,
            run_seconds,
            ..PodRecord::default()
        }
    }

    fn shares(total: &str, pods: &[PodRecord]) -> Vec<String> {
        let runs = [["8", "cheap", "4"], ["9", "dear", "10"]].map(|[epoch, cluster, cost]| JobRun {
            epoch: epoch.to_owned(),
            cluster: cluster.to_owned(),
            cost: cost.to_owned(),
            ..JobRun::default()
        });
        divide(total.parse().unwrap(), &runs, pods).values().map(ToString::to_string).collect()
    }

    #[test]
    fn shares_follow_times_prices_and_retries() {
        let mut pods =
            vec![pod(0, "cheap", 8, Some(10)), pod(1, "cheap", 8, Some(30)), pod(0, "dear", 9, Some(20))];
        assert_eq!(shares("14", &pods), ["11.00", "3.00"]);

        pods.extend([pod(2, "cheap", 1, Some(20)), pod(3, "dear", 2, None)]);
        assert_eq!(shares("26", &pods), ["11.00", "3.00", "2.00", "10.00"]);
    }

    #[test]
    fn rounding_loses_nothing() {
        let forgotten = [0, 1, 2].map(|index| pod(index, "", 0, None));
        assert_eq!(shares("1", &forgotten), ["0.333333", "0.333334", "0.333333"]);
    }
}
