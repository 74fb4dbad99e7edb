//! A member whose clocks run slower than the hub's raises an alarm, and its jobs are not restarted elsewhere on a
//! timeout.

use std::time::Duration;

use muster_e2e::local::{Federation, Frozen, Script, condition, now_ms, until, until_within};
use nix::time::{ClockId, clock_gettime};
use serde_json::Value;

use super::Clocks;
use crate::fencing::{REPLACED_WITHIN_MS, Watched, fence};

/// Fifty times the bound.
const SLOW_PPM: i64 = -20_000;
const MEMBERS: [&str; 4] = ["onprem-berlin", "onprem-paris", "aws-use1-spot", "gcp-usc1-spot"];

impl Clocks {
    /// Speeds up both clocks of a process by `ppm` from now on, without a jump.
    fn drift(&self, name: &str, line: &mut DriftParameters, ppm: i64) {
        let now = clock_gettime(ClockId::CLOCK_BOOTTIME).expect("Linux has it");
        let now_ns = now.tv_sec() * 1_000_000_000 + now.tv_nsec();
        line.ahead_ns += (now_ns - line.from_ns) / 1_000_000 * line.ppm;
        (line.ppm, line.from_ns) = (ppm, now_ns);
        line.which ^= 1;
        // Write the inactive slot, then switch to it.
        let position = 2 + 3 * u64::try_from(line.which).expect("0 or 1");
        self.write(name, position, &[line.ppm, line.from_ns, line.ahead_ns]);
        self.write(name, 1, &[line.which]);
    }
}

/// Drift parameters of a process's clocks.
#[derive(Default)]
struct DriftParameters {
    which: i64,
    ppm: i64,
    from_ns: i64,
    ahead_ns: i64,
}

async fn alarm(federation: &Federation, member: &str) -> Option<String> {
    let cluster = federation.get(&format!("/apis/muster.sh/v1alpha1/clusters/{member}")).await?;
    Some(condition(&cluster, "ClockDrift").map(|(status, _)| status).unwrap_or_default())
}

async fn until_alarm(federation: &Federation, member: &str, want: &str) -> u64 {
    let (since, patience) = (now_ms(), Duration::from_secs(240));
    let changed = until_within(patience * 2, "the alarm to change", || async {
        (alarm(federation, member).await? == want).then_some(())
    });
    if tokio::time::timeout(patience, changed).await.is_err() {
        let (now, ppm) = (alarm(federation, member).await, measured_ppm(federation, member).await);
        panic!("the alarm of {member} is {now:?} and not {want:?}; its clock is measured at {ppm} ppm");
    }
    now_ms() - since
}

async fn is_told(federation: &Federation, reason: &str) -> bool {
    let list = federation.get("/api/v1/namespaces/default/events").await.unwrap_or_default();
    let of_reason = |event: &Value| event["reason"] == reason;
    list["items"].as_array().is_some_and(|events| events.iter().any(of_reason))
}

/// Reads a member's clock drift in ppm from the only replica's metrics.
async fn measured_ppm(federation: &Federation, member: &str) -> i64 {
    let start = format!("muster_member_clock_drift_ppm{{member=\"{member}\"}} ");
    until("the metric", || async {
        let ops = federation.process("controller-1")["addresses"]["ops"].as_str()?.to_owned();
        let text = http_text(&format!("{ops}/metrics")).await?;
        text.lines().find_map(|line| line.strip_prefix(&start)?.parse().ok())
    })
    .await
}

async fn http_text(url: &str) -> Option<String> {
    let address = url.strip_prefix("http://")?;
    let (host, path) = address.split_once('/')?;
    let mut stream = tokio::net::TcpStream::connect(host).await.ok()?;
    let request = format!("GET /{path} HTTP/1.1\r\nHost: {host}\r\nConnection: close\r\n\r\n");
    tokio::io::AsyncWriteExt::write_all(&mut stream, request.as_bytes()).await.ok()?;
    let mut text = String::new();
    tokio::io::AsyncReadExt::read_to_string(&mut stream, &mut text).await.ok()?;
    Some(text)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_with_a_slow_clock_is_alarmed_and_not_replaced_by_time() {
    let folder = tempfile::tempdir().expect("a folder");
    let (clocks, mut options) = Clocks::make(folder.path(), &MEMBERS);
    options.args = vec!["--controllers".to_owned(), "1".to_owned()];
    let federation = Federation::start(&options);
    // The job ignores SIGTERM, so only the deadline's SIGKILL ends it.
    let fenced = Watched::start(&federation, "fenced", fence(), Script::Stubborn).await;
    fenced.until_phases(&federation, &["Running"]).await;
    let member = fenced.cluster(&federation).await;
    assert!(MEMBERS.contains(&&*member), "{member}");

    let mut line = DriftParameters::default();
    clocks.drift(&member, &mut line, SLOW_PPM);
    let alarmed = until_alarm(&federation, &member, "True").await;
    println!("alarmed after {alarmed} ms");
    assert!(is_told(&federation, "ClockDrift").await);
    let ppm = measured_ppm(&federation, &member).await;
    assert!((2 * SLOW_PPM..SLOW_PPM / 4).contains(&ppm), "{ppm}");

    let frozen = Frozen::freeze(&federation, &member);
    let since = frozen.since_ms;
    until("the time in which it would be replaced", || async {
        (now_ms() > since + REPLACED_WITHIN_MS).then_some(())
    })
    .await;
    assert_eq!(fenced.witness.lives().len(), 1, "by whose clock would the first one be dead?");
    assert_eq!(fenced.phases(&federation).await, ["Running"]);

    clocks.drift(&member, &mut line, 0);
    frozen.thaw();
    let again = fenced.second_life().await;
    println!("again {} ms after it was frozen, by the member's own word", again - since);
    fenced.witness.assert_alone();
    let over = until_alarm(&federation, &member, "").await;
    println!("the alarm is over after {over} ms");
    assert!(is_told(&federation, "ClockInStep").await);
}
