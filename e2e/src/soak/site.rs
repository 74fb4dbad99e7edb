//! The federation under test, its command line, and the findings.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::process::{ExitCode, Stdio};
use std::time::{Duration, Instant};

use anyhow::bail;
use serde_json::json;

use crate::local::{Federation, Options, muster_exe};

/// The replicas and the agent that are killed. The others live through the whole test, so that their leaks would show.
pub const MORTAL_REPLICAS: [&str; 2] = ["controller-1", "controller-2"];
pub const MORTAL_AGENT: &str = "east";
pub const SPARED: [&str; 2] = ["controller-3", "west"];

/// The namespace's quota has room for the results of each minute, and this much more.
const QUOTA_SPARE_MIB: u64 = 32;
const QUOTA_MIB_PER_MINUTE: u64 = 8;
/// The time for which a command is repeated while the hub is unreachable.
const PATIENCE: Duration = Duration::from_secs(60);
const UNREACHABLE: i32 = 69;

pub struct Site {
    pub federation: Federation,
    pub quota_bytes: u64,
    /// The working folder of all commands. It stays after a failure.
    folder: PathBuf,
    began: Instant,
    length: Duration,
    counts: RefCell<BTreeMap<&'static str, u64>>,
    failures: Cell<u32>,
}

/// A command that did not succeed.
#[derive(Debug, thiserror::Error)]
#[error("`muster {line}` exited with {code}: {said}")]
pub struct Refusal {
    line: String,
    code: i32,
    pub said: String,
}

impl Site {
    pub fn start(minutes: u32) -> anyhow::Result<Site> {
        let folder = tempfile::Builder::new().prefix("muster-soak-").tempdir()?.keep();
        let quota_mib = QUOTA_SPARE_MIB + QUOTA_MIB_PER_MINUTE * u64::from(minutes);
        let member = |name: &str| {
            let node =
                json!({"count": 1, "cpu": "32", "memory": "64Gi", "gpu": {"model": "NVIDIA-L4", "count": 4}});
            let location = json!({"provider": "onprem", "region": "berlin"});
            json!({"name": name, "location": location, "priceClass": "onPrem", "nodes": [node]})
        };
        let mut args = Vec::new();
        for (flag, content) in [
            ("members", json!({"members": [member(MORTAL_AGENT), member(SPARED[1])]})),
            ("store-config", json!({"namespaceMib": quota_mib})),
        ] {
            let file = folder.join(format!("{flag}.json"));
            fs::write(&file, content.to_string())?;
            args.push(format!("--{flag}={}", file.display()));
        }
        let federation =
            Federation::start(&Options { args, dir: Some(folder.join("state")), ..Options::default() });
        Ok(Site {
            federation,
            quota_bytes: quota_mib << 20,
            folder,
            began: Instant::now(),
            length: Duration::ZERO,
            counts: RefCell::default(),
            failures: Cell::new(0),
        })
    }

    /// Starts the time of the load and the faults.
    pub fn begin(&mut self, length: Duration) {
        self.began = Instant::now();
        self.length = length;
    }

    /// Pauses, and returns whether the test goes on.
    pub async fn goes_on_after(&self, pause: Duration) -> bool {
        tokio::time::sleep(pause).await;
        self.began.elapsed() < self.length
    }

    pub fn path(&self, name: impl AsRef<Path>) -> PathBuf {
        self.folder.join(name)
    }

    /// Writes random bytes to the file `part` of a folder, and returns its path.
    pub fn write_random(&self, folder: &str, bytes: u64) -> io::Result<PathBuf> {
        fs::create_dir_all(self.path(folder))?;
        let path = self.path(folder).join("part");
        io::copy(&mut File::open("/dev/urandom")?.take(bytes), &mut File::create(&path)?)?;
        Ok(path)
    }

    /// Runs `muster` once. The outer error means that it could not be started.
    pub async fn try_muster(&self, line: &str) -> io::Result<Result<(), Refusal>> {
        let mut command = tokio::process::Command::new(muster_exe());
        command.args(line.split(' ')).current_dir(&self.folder).stdin(Stdio::null()).kill_on_drop(true);
        let output = command.env("KUBECONFIG", self.federation.dir.join("kubeconfig")).output().await?;
        let said = String::from_utf8_lossy(&output.stderr).trim().to_owned();
        let code = output.status.code().unwrap_or(-1);
        Ok(if code == 0 { Ok(()) } else { Err(Refusal { line: line.to_owned(), code, said }) })
    }

    /// Runs `muster` until the hub answers.
    pub async fn muster(&self, line: &str) -> anyhow::Result<Result<(), Refusal>> {
        let start = Instant::now();
        loop {
            match self.try_muster(line).await? {
                Err(refusal) if refusal.code == UNREACHABLE && start.elapsed() > PATIENCE => bail!(refusal),
                Err(refusal) if refusal.code == UNREACHABLE => {
                    tokio::time::sleep(Duration::from_millis(200)).await
                }
                answer => return Ok(answer),
            }
        }
    }

    pub fn count(&self, activity: &'static str) {
        *self.counts.borrow_mut().entry(activity).or_default() += 1;
    }

    /// Fails the test if it never did this, because it would then prove nothing about it.
    pub fn require(&self, activity: &str) {
        if !self.counts.borrow().contains_key(activity) {
            self.fail(&format!("there were no {activity}; run the test for longer"));
        }
    }

    pub fn say(&self, text: &str) {
        println!("{:>5} s  {text}", self.began.elapsed().as_secs());
    }

    pub fn fail(&self, problem: &str) {
        self.say(&format!("FAILED: {problem}"));
        self.failures.set(self.failures.get() + 1);
    }

    /// Prints a finding, as a failure unless it is good.
    pub fn judge(&self, is_good: bool, finding: &str) {
        if is_good { self.say(finding) } else { self.fail(finding) }
    }

    /// Stops the federation and prints the summary.
    pub fn finish(mut self) -> ExitCode {
        self.federation.stop();
        for (activity, count) in self.counts.borrow().iter() {
            println!("{count:>7}  {activity}");
        }
        let failures = self.failures.get();
        if failures > 0 {
            println!("the logs and the state are in {}\n0 passed, {failures} failed", self.folder.display());
            return ExitCode::FAILURE;
        }
        if let Err(error) = fs::remove_dir_all(&self.folder) {
            println!("{}: {error}", self.folder.display());
        }
        println!("1 passed, 0 failed");
        ExitCode::SUCCESS
    }
}
