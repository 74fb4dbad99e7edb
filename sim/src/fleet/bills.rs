//! The bills of random graphs of jobs: as Muster places them, without its look ahead, and at best.
//!
//! Each graph has two to six steps, half of them on GPUs, with outputs of 1 to 2,048 GiB. Its fleet has four sites with
//! invented prices, and the store is at the first one.

use std::collections::BTreeMap;

use muster_model::{DataUse, JobSpec, Location, MicroUsd};
use muster_placement::{ClusterReport, PlannedGraph};
use serde_json::{Value, json};

use super::{Fleet, job, spec_of};
use crate::clients::queues::object;
use crate::splitmix::SplitMix64;

const SITES: [&str; 4] = ["a", "b", "c", "d"];

/// The price of one graph, with compute and all transfers.
#[derive(Clone, Copy, Debug)]
pub struct Bills {
    pub muster: MicroUsd,
    /// Each step runs where it is cheapest itself.
    pub greedy: MicroUsd,
    /// The lowest of all placements.
    pub optimum: MicroUsd,
}

#[derive(Clone)]
struct Step {
    spec: JobSpec,
    /// The earlier steps whose outputs it reads.
    writers: Vec<usize>,
}

/// Prices the graph and fleet of a seed.
pub fn bills(seed: u64) -> Bills {
    let mut random = SplitMix64(seed);
    let graph = fleet(&mut random);
    let plain = Vec::from_iter((0..2 + random.index(5)).map(|position| step(&mut random, position)));
    let mut linked = plain.clone();
    for reader in &plain {
        reader.writers.iter().for_each(|writer| linked[*writer].spec.chain_mut().add_reader(&reader.spec));
    }
    let lowest = |steps: &[Step], choices: usize| lowest_bill(&graph, steps, &BTreeMap::new(), choices);
    Bills { muster: lowest(&linked, 1), greedy: lowest(&plain, 1), optimum: lowest(&plain, SITES.len()) }
}

/// Places the remaining steps, and tries the planner's best `choices` for each.
fn lowest_bill(
    graph: &PlannedGraph,
    steps: &[Step],
    outputs: &BTreeMap<usize, DataUse>,
    choices: usize,
) -> MicroUsd {
    let position = outputs.len();
    let Some(step) = steps.get(position) else { return MicroUsd(0) };
    let report = graph.explain(&step.spec, step.writers.iter().map(|writer| outputs[writer].clone()));
    let bill_with = |cluster: &ClusterReport| {
        let (mut graph, mut outputs) = (graph.clone(), outputs.clone());
        let bytes = step.spec.rules.chain.as_ref().map_or(0, |chain| chain.output_bytes);
        outputs.insert(position, graph.run(&position.to_string(), bytes, cluster));
        cluster.quote.as_ref().expect("every site has prices").total
            + lowest_bill(&graph, steps, &outputs, choices)
    };
    report.clusters.iter().take(choices).map(bill_with).min().expect("the fleet has sites")
}

fn fleet(random: &mut SplitMix64) -> PlannedGraph {
    let mut fleet = Fleet::default();
    SITES.iter().for_each(|site| fleet.join(site, 1, 1 + random.below(4)));
    let place = |site: &str| json!({"provider": "onprem", "region": site});
    let mut egress = Vec::new();
    for (from, to) in SITES[1..].iter().flat_map(|site| [(SITES[0], *site), (*site, SITES[0])]) {
        // Traffic is free from an owned site, and costs up to 12 cents per GiB from a cloud.
        let cents = if random.below(3) == 0 { 0 } else { 1 + random.below(12) };
        egress.push(
            json!({"from": place(from), "to": place(to), "perGiB": format!("0.{cents:02}"), "gbps": "10",
            "source": "invented", "asOf": fleet.now.to_string()}),
        );
    }
    fleet.apply([object("PriceBook", "egress", &json!({"egress": Value::from(egress)}))]);
    fleet.view.open_store(&[Location::region("onprem", SITES[0])]);
    PlannedGraph::new(fleet.view, "default", fleet.now)
}

fn step(random: &mut SplitMix64, position: usize) -> Step {
    let gpus = if random.below(2) == 0 { 0 } else { 1 << random.below(4) };
    let mut manifest = job("step", "", 1, gpus, 0);
    manifest["metadata"]["labels"] = json!({});
    manifest["metadata"]["annotations"] = json!({
        "muster.sh/placement-spec": json!({"expectedDuration": format!("{}h", 1 + random.below(8))}).to_string(),
        "muster.sh/output-size": format!("{}Gi", 1 << random.below(12)),
    });
    let count = position.min(1 + random.index(2));
    let mut writers = Vec::from_iter((0..count).map(|_| random.index(position)));
    writers.dedup();
    Step { spec: spec_of(manifest), writers }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn looking_ahead_lowers_the_bill() {
        let all = Vec::from_iter((0..16).map(bills));
        assert!(all.iter().all(|bills| bills.optimum <= bills.muster.min(bills.greedy)), "{all:?}");
        let [muster, greedy] = [|it: &Bills| it.muster, |it: &Bills| it.greedy]
            .map(|bill| all.iter().map(bill).sum::<MicroUsd>());
        assert!(muster < greedy, "{all:?}");
    }

    #[cfg(debug_assertions)]
    #[test]
    fn a_greedy_mutant_is_caught() {
        muster_model::mutants::assert_each_is_caught(&[(
            "placement_is_greedy",
            looking_ahead_lowers_the_bill,
        )]);
    }
}
