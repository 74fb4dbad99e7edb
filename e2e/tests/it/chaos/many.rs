//! Many faults, with SIGKILL for the processes that must revert them: each fault ends within one second of its expiry.
//!
//! ```text
//! MUSTER_CHAOS_FAULTS=300 MUSTER_SEED=7 cargo test -p muster-e2e --test it chaos::many -- --nocapture
//! ```
//!
//! The number applies to the faults on processes together, and to each of the other kinds. The default is a few rounds
//! with a fixed seed. The tests poll the hosts' own records and the process states instead of trusting the hub.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use futures::future::join_all;
use muster_e2e::local::{Federation, Options, until, until_within};
use muster_sim::splitmix::SplitMix64;
use nix::sys::signal::Signal;
use serde_json::{Value, json};

use super::faults::{is_ready, state_of};
use super::verbs::{faults, ms, muster, records};

/// Maximum time that a fault may outlive its expiry.
const SLACK_MS: i64 = 1_000;

/// How long a process that was started may take to read what its folder holds.
const BOOT: Duration = Duration::from_millis(400);

/// The faults that one host can have at the same time. The first six also fit replicas.
const OVERLAPPING: [&str; 9] = [
    "store-outage",
    "delay",
    "bandwidth",
    "slow-disk",
    "full-disk",
    "silence",
    "gpu-failure",
    "spot-notice",
    "zone-loss",
];

struct Begun {
    id: String,
    kind: &'static str,
    target: String,
    expires: i64,
}

#[tokio::test(flavor = "multi_thread")]
async fn all_faults_end_in_time_whoever_is_killed() {
    let wanted = from_environment("MUSTER_CHAOS_FAULTS", 10);
    let seed = from_environment("MUSTER_SEED", 5);
    println!("MUSTER_CHAOS_FAULTS={wanted} MUSTER_SEED={seed}");
    let federation = Federation::start_in_memory(&Options::default());
    let mut random = SplitMix64(seed);
    let (mut late, mut kills) = (Vec::new(), 0);
    while late.len() < wanted as usize {
        let begun = begin_a_round(&federation, &mut random).await;
        let (last_seen, killed) = watch_and_kill(&federation, &begun, &mut random).await;
        kills += killed;
        let overdue = |fault: &Begun| last_seen.get(&fault.id).map_or(0, |seen: &i64| seen - fault.expires);
        late.extend(begun.iter().map(overdue));
        let worst = begun.iter().max_by_key(|fault| overdue(fault)).expect("five faults");
        assert!(overdue(worst) < SLACK_MS, "{} of {}: {} ms", worst.kind, worst.target, overdue(worst));
        all_is_told(&federation, &begun).await;
    }
    late.sort_unstable();
    println!(
        "{} faults, {kills} kills: in effect after their end p50 {} ms, worst {} ms",
        late.len(),
        late[late.len() / 2],
        late[late.len() - 1]
    );
    assert!(kills as usize >= late.len() / 5, "{kills} kills");
    until("no residue", || async { records(&federation).is_empty().then_some(()) }).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn faults_on_links_disks_and_nodes_end_in_time_whoever_is_killed() {
    let wanted = from_environment("MUSTER_CHAOS_FAULTS", 2) as usize;
    let seed = from_environment("MUSTER_SEED", 5);
    println!("MUSTER_CHAOS_FAULTS={wanted} MUSTER_SEED={seed}");
    let federation = Federation::start_in_memory(&Options::default());
    let mut random = SplitMix64(seed);
    let mut late = BTreeMap::from(OVERLAPPING.map(|kind| (kind, Vec::new())));
    let mut kills = 0;
    let mut rounds = 0;
    while kills == 0 || late.values().any(|times| times.len() < wanted) {
        rounds += 1;
        assert!(rounds <= wanted + 5, "too few faults were injected: {late:?}");
        let begun = begin_overlapping(&federation, &mut random).await;
        let pids: Vec<i32> = begun.iter().map(|fault| federation.pid(&fault.target)).collect();
        let (last_seen, killed) = watch_and_kill(&federation, &begun, &mut random).await;
        kills += killed;
        all_is_told(&federation, &begun).await;
        let told =
            until("the faults", || async { Some(faults(&federation).await).filter(|all| !all.is_empty()) })
                .await;
        for (fault, pid) in begun.iter().zip(pids) {
            // A fault that was never seen in effect proves nothing.
            let Some(mut end) = last_seen.get(&fault.id).copied() else { continue };
            // A host that has lived throughout also reports when its last effect was undone.
            if federation.pid(&fault.target) == pid {
                end = end.max(ms(&told.iter().find(|it| it["id"] == fault.id).unwrap()["revertedAt"]));
            }
            assert!(end - fault.expires < SLACK_MS, "{}: {} ms", fault.id, end - fault.expires);
            late.entry(fault.kind).or_default().push(end - fault.expires);
        }
    }
    for (kind, times) in late {
        println!(
            "{kind}: {} faults, the latest reverted {} ms after its end",
            times.len(),
            times.iter().max().unwrap()
        );
    }
    println!("{kills} kills");
    until("no residue", || async { records(&federation).is_empty().then_some(()) }).await;
}

/// Starts every kind on each member, and one kind on a replica.
async fn begin_overlapping(federation: &Federation, random: &mut SplitMix64) -> Vec<Begun> {
    let mut requests = Vec::new();
    for member in federation.names("agent") {
        until_within(Duration::from_secs(60), "contact", || is_ready(federation, &member)).await;
        for kind in OVERLAPPING {
            requests.push(request(federation, kind, member.clone(), 3_000 + random.below(1_500)));
        }
    }
    let mut begun = join_all(requests).await;
    let replicas = federation.names("controller");
    let replica = replicas[random.index(replicas.len())].clone();
    begun.push(request(federation, OVERLAPPING[random.index(6)], replica, 3_000).await);
    begun.into_iter().flatten().collect()
}

/// Asks the API for a fault. It may refuse one while a killed process is still away.
async fn request(federation: &Federation, kind: &'static str, target: String, millis: u64) -> Option<Begun> {
    let mut body = json!({"kind": kind, "target": target, "for": format!("{millis}ms")});
    match kind {
        "delay" | "slow-disk" => body["delay"] = json!("100ms"),
        "bandwidth" => body["rate"] = json!("16Ki"),
        _ => {}
    }
    let body = Some(("application/json", body.to_string().into()));
    let api = federation.api();
    let reply = api.request_as(http::Method::POST, "/muster/v1/faults", "application/json", body).await;
    let told = reply.ok()?.json().ok()?;
    Some(Begun { id: told["id"].as_str()?.to_owned(), kind, target, expires: ms(&told["expiresAt"]) })
}

/// Kills processes at random until the faults expire. Returns when each was last seen in effect, and the number of kills.
async fn watch_and_kill(
    federation: &Federation,
    begun: &[Begun],
    random: &mut SplitMix64,
) -> (BTreeMap<String, i64>, u64) {
    let ends = begun.iter().map(|fault| fault.expires).max().unwrap_or(0);
    let mut last_seen = BTreeMap::new();
    let mut kills = 0;
    loop {
        // The last look comes after the slack, so that a late fault shows.
        let is_last = now_ms() >= ends + SLACK_MS;
        look(federation, begun, &mut last_seen);
        if is_last {
            return (last_seen, kills);
        }
        if !last_seen.is_empty() && now_ms() < ends && random.below(12) == 0 {
            kills += kill_some(federation, random);
        }
        tick().await;
    }
}

/// One fault for each member and one for a replica, of 2 to 5 seconds.
async fn begin_a_round(federation: &Federation, random: &mut SplitMix64) -> Vec<Begun> {
    let mut begun = Vec::new();
    for member in federation.names("agent") {
        until_within(Duration::from_secs(60), "contact", || is_ready(federation, &member)).await;
        let kind = ["partition", "kill", "pause", "drain"][random.index(4)];
        begun.push(begin(federation, kind, member, 2 + random.below(4)).await);
    }
    let replicas = federation.names("controller");
    let kind = ["kill", "pause"][random.index(2)];
    let replica = replicas[random.index(replicas.len())].clone();
    begun.push(begin(federation, kind, replica, 2 + random.below(4)).await);
    begun
}

async fn begin(federation: &Federation, kind: &'static str, target: String, seconds: u64) -> Begun {
    let ttl = format!("{seconds}s");
    let told = until_within(Duration::from_secs(60), &format!("{kind} of {target}"), || async {
        let output = muster(federation, &["chaos", kind, &target, "--for", &ttl, "-o", "json"]);
        output.status.success().then(|| serde_json::from_slice::<Value>(&output.stdout).expect("JSON"))
    })
    .await;
    Begun {
        id: told["id"].as_str().expect("an id").to_owned(),
        kind,
        target,
        expires: ms(&told["expiresAt"]),
    }
}

/// SIGKILLs an agent, a replica, or the whole hub.
fn kill_some(federation: &Federation, random: &mut SplitMix64) -> u64 {
    let (agents, controllers) = (federation.names("agent"), federation.names("controller"));
    let victims = match random.below(5) {
        0 => controllers,
        1 | 2 => vec![controllers[random.index(controllers.len())].clone()],
        _ => vec![agents[random.index(agents.len())].clone()],
    };
    victims.iter().filter(|name| federation.signal(name, Signal::SIGKILL)).count() as u64
}

/// Records the faults now in effect: pauses by process state, others by the host's record. A dead process has no fault,
/// and a new one gets a moment to read its folder.
fn look(federation: &Federation, begun: &[Begun], last_seen: &mut BTreeMap<String, i64>) {
    let now = now_ms();
    let open: BTreeSet<String> = records(federation).iter().filter_map(|path| open_record(path)).collect();
    for fault in begun {
        let pid = federation.pid(&fault.target);
        let in_effect = match fault.kind {
            "pause" => state_of(pid) == Some('T'),
            _ => open.contains(&fault.id) && age(pid).is_some_and(|age| age > BOOT),
        };
        if in_effect {
            last_seen.insert(fault.id.clone(), now);
        }
    }
}

/// Returns the ID in a host's record unless the fault is reverted. A record being written or removed yields `None`
/// until the next poll.
fn open_record(path: &Path) -> Option<String> {
    let record: Value = serde_json::from_slice(&std::fs::read(path).ok()?).ok()?;
    record["revertedMs"].is_null().then(|| record["id"].as_str().unwrap_or_default().to_owned())
}

/// How long ago a process was started; none if it is not there.
fn age(pid: i32) -> Option<Duration> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // Field 22, in hundredths of a second since the boot; the name before may hold anything but the last parenthesis.
    let started: u64 = stat.rsplit_once(')')?.1.split_whitespace().nth(19)?.parse().ok()?;
    let uptime = std::fs::read_to_string("/proc/uptime").ok()?;
    let uptime: f64 = uptime.split_whitespace().next()?.parse().ok()?;
    Some(Duration::from_secs_f64(uptime).saturating_sub(Duration::from_millis(started * 10)))
}

/// Waits until every host has confirmed its faults as reverted, and asserts that no member is drained.
async fn all_is_told(federation: &Federation, begun: &[Begun]) {
    until_within(Duration::from_secs(60), "the hub knows all ends", || async {
        let told = faults(federation).await;
        let over = |fault: &Begun| {
            let found = told.iter().find(|told| told["id"] == fault.id.as_str());
            found.is_some_and(|told| told["state"] == "reverted" && told["confirmed"] == true)
        };
        begun.iter().all(over).then_some(())
    })
    .await;
    for drain in begun.iter().filter(|fault| fault.kind == "drain") {
        let path = format!("/apis/muster.sh/v1alpha1/clusters/{}", drain.target);
        let cluster = until("the member", || async { federation.get(&path).await }).await;
        assert_eq!(cluster["status"]["drainedBy"], Value::Null, "{}", drain.target);
    }
}

/// Sleeps for one polling interval.
async fn tick() {
    tokio::time::sleep(Duration::from_millis(40)).await;
}

fn now_ms() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970").as_millis();
    i64::try_from(now).expect("a time of our days")
}

fn from_environment(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().expect("a number"))
}
