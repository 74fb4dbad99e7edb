//! A replica with a wrong wall clock, and members with drifting clocks: real processes with an `LD_PRELOAD` library.

mod drift;

use std::fs::OpenOptions;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::process::Command;

use muster_e2e::local::{Federation, Options, jobs_path, sleep_job, until};
use nix::sys::signal::Signal;
use serde_json::{Value, json};

const LIBRARY: &str = include_str!("clocks/wrong_clock.c");
const REPLICAS: [&str; 3] = ["controller-1", "controller-2", "controller-3"];

/// The clocks of a federation's processes.
struct Clocks(PathBuf);

impl Clocks {
    /// Compiles the preload library and creates a clock file for each process.
    fn make(folder: &Path, names: &[&str]) -> (Clocks, Options) {
        let (source, library) = (folder.join("wrong_clock.c"), folder.join("wrong_clock.so"));
        std::fs::write(&source, LIBRARY).expect("a file");
        let mut compile = Command::new("cc");
        compile
            .args(["-shared", "-fPIC", "-O1", "-Wall", "-Werror", "-o"])
            .arg(&library)
            .arg(&source)
            .arg("-ldl");
        assert!(compile.status().expect("a C compiler").success());
        let clocks = Clocks(folder.join("clocks"));
        std::fs::create_dir(&clocks.0).expect("a folder");
        names.iter().for_each(|name| clocks.set(name, 0));
        let text = |path: &Path| path.to_str().expect("UTF-8").to_owned();
        let env = vec![
            ("LD_PRELOAD".to_owned(), text(&library)),
            ("MUSTER_WRONG_CLOCK".to_owned(), text(&clocks.0)),
        ];
        (clocks, Options { env, ..Options::default() })
    }

    /// Sets a replica's clock `ahead_ms` ahead of the host's. The file is memory-mapped, so it is not truncated.
    fn set(&self, replica: &str, ahead_ms: i64) {
        self.write(replica, 0, &[ahead_ms]);
    }

    /// Writes `numbers` to a clock file, starting at the 8-byte slot `position`.
    fn write(&self, name: &str, position: u64, numbers: &[i64]) {
        let file = OpenOptions::new().write(true).create(true).truncate(false).open(self.0.join(name));
        let bytes: Vec<u8> = numbers.iter().flat_map(|number| number.to_ne_bytes()).collect();
        file.expect("the file").write_all_at(&bytes, position * 8).expect("written");
    }
}

/// The current leader and one replica's clock offset.
struct ClockStatus {
    leader: String,
    term: u64,
    off_ms: Option<i64>,
}

/// Reads the status that `muster replicas` shows.
async fn standing(federation: &Federation, name: &str) -> Option<ClockStatus> {
    let reply = federation.api().request(http::Method::GET, "/muster/v1/replicas", None).await.ok()?;
    let all: Value = reply.json().ok()?;
    let one = all["replicas"].as_array()?.iter().find(|replica| replica["name"] == name)?;
    let leader = all["leader"].as_str()?.to_owned();
    Some(ClockStatus { leader, term: all["term"].as_u64()?, off_ms: one["clockOffMs"].as_i64() })
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removed_leader_hands_over_to_a_replica_with_the_right_time() {
    let folder = tempfile::tempdir().expect("a folder");
    let (clocks, options) = Clocks::make(folder.path(), &REPLICAS);
    clocks.set("controller-2", 60_000);
    let federation = Federation::start(&Options { env: options.env, ..Options::steady() });
    let answers = async |route: &str, words: &str| {
        let path = format!("/muster/v1/replicas/{route}");
        let reply = federation.api().request(http::Method::POST, &path, Some(&json!({}))).await.ok()?;
        String::from_utf8_lossy(&reply.body).contains(words).then_some(())
    };
    until("a refusal", || answers("controller-2/lead", "has the right time")).await;
    until("the first replica to lead", || answers("controller-1/lead", "lastId")).await;
    until("the removal to end", || answers("controller-1/remove", "there is no hub replica")).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_with_a_wrong_clock_does_not_lead() {
    let folder = tempfile::tempdir().expect("a folder");
    let (clocks, options) = Clocks::make(folder.path(), &REPLICAS);
    let federation = Federation::start(&options);
    let wrong = federation.leader().await;
    clocks.set(&wrong, 60_000);
    let mut leader = until("another leader", || async {
        let ClockStatus { leader, off_ms, .. } = standing(&federation, &wrong).await?;
        (leader != wrong && off_ms? > 50_000).then_some(leader)
    })
    .await;
    let mut job = sleep_job("after", 1);
    job["spec"]["suspend"] = json!(true);
    federation.create(&jobs_path(), &job).await;

    for _ in 0..3 {
        let term = standing(&federation, &wrong).await.map_or(0, |standing| standing.term);
        assert!(federation.signal(&leader, Signal::SIGKILL));
        let after = until("the next leader", || async {
            standing(&federation, &wrong).await.filter(|standing| standing.term > term)
        })
        .await;
        assert_ne!(after.leader, wrong, "its clock is a minute ahead");
        leader = after.leader;
    }

    clocks.set(&wrong, 0);
    until("the clock is right again", || async {
        (standing(&federation, &wrong).await?.off_ms?.abs() < 2_000).then_some(())
    })
    .await;
}
