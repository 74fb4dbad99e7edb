//! Replays traces in Mooncake's format through the gateway's balancer, to eight modelled replicas.
//!
//! Each replica keeps its 4,000 most recent blocks. The peer chooses the fewest requests in flight, and the limit is one
//! cache of all blocks. A request lasts 30 ms for each token of its answer, and 50 ms for each block that is not cached.

use std::collections::{BTreeMap, HashMap};
use std::hash::DefaultHasher;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};
use muster_gateway::{Balancer, Candidate, Prefix, Prefixes};
use serde::Deserialize;

use crate::bench::context::Context;
use crate::bench::report::{Bound, Role, Sample, Summary, Target};

const NAMES: [&str; 8] = ["0", "1", "2", "3", "4", "5", "6", "7"];
const BLOCKS: usize = 4_000;
/// A block has 512 tokens of about four bytes.
const BLOCK_BYTES: usize = 2_048;
const TOKEN_MS: u64 = 30;
const BLOCK_MS: u64 = 50;
/// The trace that has the targets.
const TRACE: &str = "conversation_trace";
const OF_SHARED: &str = "hits of one shared cache";
const LOAD: &str = "busiest replica's requests";

#[derive(Deserialize)]
struct Request {
    timestamp: u64,
    output_length: u64,
    hash_ids: Vec<u64>,
}

/// A cache that drops the block that was used longest ago.
#[derive(Default)]
struct Cache {
    last_use: HashMap<u64, u64>,
    by_use: BTreeMap<u64, u64>,
    uses: u64,
}

#[derive(Default)]
struct Replica {
    cache: Cache,
    /// The ends of its requests in flight.
    ends_ms: Vec<u64>,
    requests: usize,
}

/// Replays each file in the folder `mooncake` of `--data`.
pub fn measure(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let Some(folder) =
        context.data.as_ref().map(|data| data.join("mooncake")).filter(|folder| folder.is_dir())
    else {
        eprintln!("serving: the prompts are invented; --data DIR replays the traces in DIR/mooncake");
        return Ok(compare("invented conversations", &invented()));
    };
    let mut samples = Vec::new();
    for entry in std::fs::read_dir(folder)? {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        if let Some((case, _)) = name.split_once(".jsonl") {
            samples.extend(compare(case, &read(&path).with_context(|| path.display().to_string())?));
        }
    }
    Ok(samples)
}

pub fn targets(summary: &Summary) -> Vec<Target> {
    let hits = summary.median_target(TRACE, OF_SHARED, Bound::AtLeast(75.0));
    hits.into_iter().chain(summary.median_target(TRACE, LOAD, Bound::AtMost(1.25))).collect()
}

fn read(path: &Path) -> anyhow::Result<Vec<Request>> {
    // With `-f`, zstd also passes a file that is not compressed.
    let output = Command::new("zstd").arg("-dcf").arg(path).output().context("zstd cannot be started")?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(serde_json::Deserializer::from_slice(&output.stdout).into_iter().collect::<Result<_, _>>()?)
}

/// Returns 25 conversations of eight turns.
fn invented() -> Vec<Request> {
    let request = |number: u64| {
        let hash_ids = (0..=number / 25).map(|turn| number % 25 * 100 + turn).collect();
        Request { timestamp: number * 100, output_length: 50, hash_ids }
    };
    (0..200).map(request).collect()
}

fn compare(case: &str, trace: &[Request]) -> Vec<Sample> {
    let blocks: usize = trace.iter().map(|request| request.hash_ids.len()).sum();
    let mut shared = Cache::default();
    let most: usize = trace.iter().map(|request| shared.serve(&request.hash_ids, NAMES.len() * BLOCKS)).sum();
    let found = |role, hits: usize| {
        Sample::new(role, case, "blocks found in a cache", "%", 100.0 * hits as f64 / blocks as f64)
    };
    let mut samples = vec![found(Role::Limit, most)];
    for role in [Role::Muster, Role::Peer] {
        let (hits, busiest) = replay(trace, role == Role::Muster);
        samples.extend([
            found(role, hits),
            Sample::new(role, case, OF_SHARED, "%", 100.0 * hits as f64 / most as f64),
            Sample::new(
                role,
                case,
                LOAD,
                "times the mean",
                (busiest * NAMES.len()) as f64 / trace.len() as f64,
            ),
        ]);
    }
    samples
}

/// Returns the blocks that were found, and the requests of the busiest replica.
fn replay(trace: &[Request], has_affinity: bool) -> (usize, usize) {
    let mut replicas = NAMES.map(|_| Replica::default());
    let mut balancer = Balancer::default();
    let mut seen = Prefixes::default();
    let mut hits = 0;
    for request in trace {
        let candidate = |(replica, name): (&mut Replica, &'static str)| {
            replica.ends_ms.retain(|end| *end > request.timestamp);
            Candidate { name, deployment: "", in_flight: replica.ends_ms.len() as u32 }
        };
        let candidates = Vec::from_iter(replicas.iter_mut().zip(NAMES).map(candidate));
        let chosen = match has_affinity {
            true => balancer.choose_for_prompt(&candidates, &BTreeMap::new(), &prefix_of(request), &mut seen),
            false => balancer.choose(&candidates, &BTreeMap::new()),
        };
        let replica = &mut replicas[chosen.expect("there are candidates")];
        let found = replica.cache.serve(&request.hash_ids, BLOCKS);
        let missing = (request.hash_ids.len() - found) as u64;
        replica.ends_ms.push(request.timestamp + missing * BLOCK_MS + request.output_length * TOKEN_MS);
        replica.requests += 1;
        hits += found;
    }
    (hits, replicas.iter().map(|replica| replica.requests).max().unwrap_or(0))
}

fn prefix_of(request: &Request) -> Prefix {
    let blocks = Vec::from_iter(request.hash_ids.iter().map(|id| id.to_le_bytes().repeat(BLOCK_BYTES / 8)));
    Prefix::of(&blocks.concat(), DefaultHasher::new())
}

impl Cache {
    /// Returns the number of leading blocks that it has, and then stores all. The end of a prompt is dropped first.
    fn serve(&mut self, blocks: &[u64], capacity: usize) -> usize {
        let found = blocks.iter().take_while(|block| self.last_use.contains_key(block)).count();
        for block in blocks.iter().rev() {
            self.uses += 1;
            if let Some(earlier) = self.last_use.insert(*block, self.uses) {
                self.by_use.remove(&earlier);
            }
            self.by_use.insert(self.uses, *block);
        }
        while self.by_use.len() > capacity {
            self.by_use.pop_first().and_then(|(_, oldest)| self.last_use.remove(&oldest));
        }
        found
    }
}
