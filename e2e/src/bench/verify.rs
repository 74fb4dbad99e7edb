//! `verify`: uploads to three replicas' own disks, before and during the background verification of packs.
//!
//! `transfer` cannot show this cost: its packs are in a bucket, and its hubs end before their first pass.

use std::fs::{self, File};
use std::io::{self, Read};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};

use super::context::Context;
use super::report::{Bound, Role, Sample, Summary, Target};
use super::subject::time_client;
use crate::local::{Federation, Options, muster_exe, until_within};

const CASE: &str = "upload to three replicas";
const LOSS: &str = "loss of rate";
const MIB: u64 = 1 << 20;
/// A replica starts its first pass after this time.
const FIRST_PASS: Duration = Duration::from_secs(30);

pub fn measure(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let bytes = context.amount(256 * MIB, MIB);
    let mut samples = Vec::new();
    for _ in 0..context.runs {
        let began = Instant::now();
        let federation = Federation::start(&Options::default());
        upload(&federation, "warm-up", bytes)?;
        let before = upload(&federation, "before", bytes)?;
        if !context.smoke {
            ensure!(began.elapsed() < FIRST_PASS, "the first pass began too early; use a faster disk");
            wait_for_pass(context, &federation)?;
        }
        let during = upload(&federation, "during", bytes)?;
        samples.extend([
            Sample::new(Role::Muster, CASE, "before a pass", "MiB/s", before),
            Sample::new(Role::Muster, CASE, "during a pass", "MiB/s", during),
            Sample::new(Role::Muster, CASE, LOSS, "%", 100.0 * (1.0 - during / before)),
        ]);
    }
    Ok(samples)
}

pub fn targets(summary: &Summary) -> Vec<Target> {
    Vec::from_iter(summary.median_target(CASE, LOSS, Bound::AtMost(5.0)))
}

/// Uploads a new dataset of random bytes, and returns the rate in MiB/s.
fn upload(federation: &Federation, name: &str, bytes: u64) -> anyhow::Result<f64> {
    let folder = federation.dir.join(name);
    fs::create_dir(&folder)?;
    let mut random = File::open("/dev/urandom")?.take(bytes);
    io::copy(&mut random, &mut File::create(folder.join("part"))?)?;
    // Otherwise this upload would pay for writing back earlier files.
    nix::unistd::syncfs(File::open(&folder)?)?;

    let start = Instant::now();
    time_client(federation, &muster_exe(), &["dataset", "add", name, name])?;
    Ok(bytes as f64 / MIB as f64 / start.elapsed().as_secs_f64())
}

/// Waits until all replicas read packs although nobody asks for any.
fn wait_for_pass(context: &Context, federation: &Federation) -> anyhow::Result<()> {
    let pids: Vec<i32> = federation.names("controller").iter().map(|name| federation.pid(name)).collect();
    let mut goals = Vec::new();
    for pid in pids {
        let read = read_bytes(pid).context("a replica has ended")?;
        goals.push((pid, read + 8 * MIB));
    }
    let has_begun = || goals.iter().all(|(pid, goal)| read_bytes(*pid) >= Some(*goal));
    context.wait(until_within(FIRST_PASS * 2, "the verification", || async { has_begun().then_some(()) }));
    Ok(())
}

/// Returns the bytes that a process has read from files.
fn read_bytes(pid: i32) -> Option<u64> {
    let counts = fs::read_to_string(format!("/proc/{pid}/io")).ok()?;
    counts.lines().find_map(|line| line.strip_prefix("rchar: "))?.parse().ok()
}
