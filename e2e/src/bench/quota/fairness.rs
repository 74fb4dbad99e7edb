//! Four teams always want more GPUs. Their GPU time over four half-lives is compared with their weights.

use muster_sim::fleet::Fleet;
use muster_sim::queues::{object, queue, settings};
use muster_sim::splitmix::SplitMix64;
use serde_json::json;

use super::replay::{Arrival, replay};
use crate::bench::context::Context;
use crate::bench::report::{Role, Sample};

const IN_COHORT: &str = "fair sharing in a cohort";
pub const CASES: [&str; 2] = [IN_COHORT, "fair sharing over time"];
pub const ERROR: &str = "largest error of a share";
const TEAMS: [(&str, u32); 4] = [("a", 1), ("b", 2), ("c", 3), ("d", 4)];
const FOUR_HALF_LIVES_S: u64 = 4 * 3_600;

pub fn measure(context: &Context, seed: u64) -> [Sample; 2] {
    let mut random = SplitMix64(seed);
    // Each team's jobs take up to a different time, from 6 to 21 minutes.
    let arrival = |(team, weight): (&str, u32)| Arrival {
        team: team.to_owned(),
        at_s: 0,
        runs_s: 60 + random.bits() % (300 * u64::from(weight)),
        gpus: 1,
    };
    let arrivals: Vec<_> = TEAMS.into_iter().cycle().take(context.amount(12_000, 40)).map(arrival).collect();
    CASES.map(|case| {
        let accounts = replay(&fleet(case), &arrivals, FOUR_HALF_LIVES_S);
        let per_weight = accounts.values().map(|it| it.gpu_hours).sum::<f64>()
            / f64::from(TEAMS.iter().map(|team| team.1).sum::<u32>());
        let errors = TEAMS
            .map(|(team, weight)| (accounts[team].gpu_hours / per_weight / f64::from(weight) - 1.0).abs());
        Sample::new(Role::Muster, case, ERROR, "%", 100.0 * errors.into_iter().fold(0.0, f64::max))
    })
}

fn fleet(case: &str) -> Fleet {
    let mut fleet = Fleet::default();
    (1..=4).for_each(|price| fleet.join(&format!("m{price}"), 8, price));
    fleet.apply(settings(json!({"fairSharing": {}, "admissionFairSharing": {"usageHalfLifeTime": "1h"}})));
    fleet.apply([object("ResourceFlavor", "any", &json!({}))]);
    let scope = json!({"admissionMode": "UsageBasedAdmissionFairSharing"});
    fleet.apply(queue("pool", &[("any", 256)], json!({"cohortName": "all", "admissionScope": scope})));
    for (team, weight) in TEAMS {
        let sharing = json!({"weight": weight});
        if case == IN_COHORT {
            fleet.apply(queue(team, &[("any", 0)], json!({"cohortName": "all", "fairSharing": sharing})));
        } else {
            fleet.apply([object(
                "LocalQueue",
                team,
                &json!({"clusterQueue": "pool", "fairSharing": sharing}),
            )]);
        }
    }
    fleet
}
