//! Arrival order: all pods once, shuffled, then pods sampled with replacement until GPU demand reaches the level of the
//! published protocol.

use muster_placement::Ask;

use super::trace::Trace;
use muster_sim::splitmix::SplitMix64;

/// Final GPU demand, in percent of capacity.
const ASKED_PERCENT: u64 = 130;

/// Returns the arrivals for a seed, as indexes into the trace's pods. The distribution matches the paper's; the order
/// does not, because the paper used another generator.
pub fn arrivals(trace: &Trace, seed: u64) -> Vec<usize> {
    let mut draw = SplitMix64(seed);
    let mut order: Vec<usize> = (0..trace.pods.len()).collect();
    for i in (1..order.len()).rev() {
        order.swap(i, draw.index(i + 1));
    }
    let gpus = |pods: &[Ask]| pods.iter().map(|pod| pod.request.gpu_milli).sum::<u64>();
    let wanted = trace.gpu_milli() * ASKED_PERCENT / 100;
    let mut asked = gpus(&trace.pods);
    while asked < wanted {
        let pod = draw.index(trace.pods.len());
        asked += trace.pods[pod].request.gpu_milli;
        order.push(pod);
    }
    order
}
