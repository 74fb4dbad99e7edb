//! `muster up`, started, watched, and ended without leaving anything behind.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use http::{Method, StatusCode};
use muster::client::{Api, Kubeconfig};
use nix::sys::signal::{Signal, kill};
use nix::sys::statvfs::statvfs;
use nix::unistd::Pid;
use serde_json::Value;

use super::reaper;
use super::wait::until;

/// How long a federation may take to be ready on a busy machine.
const READY: Duration = Duration::from_secs(60);
/// Shutdown timeout of a federation.
const GOODBYE: Duration = Duration::from_secs(15);
/// A file system in memory.
const MEMORY: &str = "/dev/shm";
const MEMORY_NEEDED_BYTES: u64 = 2 << 30;

/// Options for starting a federation.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// More arguments of `muster up`.
    pub args: Vec<String>,
    /// Continue in this folder instead of a new one.
    pub dir: Option<PathBuf>,
    /// Additional environment variables.
    pub env: Vec<(String, String)>,
    /// Executable to use instead of [`muster_exe`].
    pub exe: Option<PathBuf>,
    /// Whether the hub has the longest election timeout instead of the default.
    pub keeps_leader: bool,
}

impl Options {
    /// Options for a test that is not about failover. A machine that runs several federations can starve a leader for longer
    /// than the default election timeout.
    pub fn steady() -> Options {
        Options { keeps_leader: true, ..Options::default() }
    }

    /// Switches on a deliberate bug in all processes.
    pub fn with_bug(mut self, name: &str) -> Options {
        self.exe = Some(muster_exe().with_file_name("muster_with_bug"));
        self.env.push(("MUSTER_BUG".to_owned(), name.to_owned()));
        self
    }
}

/// A running federation. Dropping it stops it and deletes its folder, unless the caller supplied the folder.
///
/// An agent that a test starts itself must have its state inside that folder. Its pods then end with the test.
pub struct Federation {
    up: Child,
    /// The federation's state folder.
    pub dir: PathBuf,
    keep: bool,
    /// The JSON line that `muster up` printed when ready.
    pub ready: Value,
}

/// The executable under test: `MUSTER_EXE`, or the `muster` of this test's build.
pub fn muster_exe() -> PathBuf {
    if let Some(exe) = std::env::var_os("MUSTER_EXE") {
        return exe.into();
    }
    let own = std::env::current_exe().expect("a test has a path");
    // Cargo puts a test into `build/PACKAGE/HASH/out`, below the folder of the programs.
    let folders = own.ancestors().skip(1).take(5);
    let found = folders.map(|folder| folder.join("muster")).find(|exe| exe.is_file());
    found.expect("no `muster` beside the tests: run `cargo build --bin muster` first, or set MUSTER_EXE")
}

impl Federation {
    /// Starts a federation and waits until it is ready. Panics with its logs on failure.
    pub fn start(options: &Options) -> Federation {
        let keep = options.dir.is_some();
        let dir = options.dir.clone().unwrap_or_else(|| new_dir(&std::env::temp_dir()));
        reaper::reap_at_exit(&dir);
        let mut command = Command::new(options.exe.clone().unwrap_or_else(muster_exe));
        command.args(["up", "--port-base", "0", "-o", "json", "--state"]).arg(&dir).args(&options.args);
        if options.keeps_leader {
            command.args(["--election-timeout-ms", "2000"]);
        }
        command.envs(options.env.iter().map(|(name, value)| (name, value)));
        let errors = std::fs::File::create(dir.with_extension("stderr")).expect("a file for its errors");
        let mut up =
            command.stdout(Stdio::piped()).stderr(errors).stdin(Stdio::null()).spawn().expect("it starts");
        let line = first_line(&mut up);
        let Some(ready) = line.and_then(|line| serde_json::from_str(&line).ok()) else {
            let _ = up.kill();
            let _ = up.wait();
            panic!("not ready: {}", logs_of(&dir));
        };
        Federation { up, dir, keep, ready }
    }

    /// Starts a federation whose state is in memory if there is room, because an fsync behind another test's writes can
    /// take seconds.
    pub fn start_in_memory(options: &Options) -> Federation {
        let free = statvfs(MEMORY).map_or(0, |disk| disk.blocks_available() * disk.fragment_size());
        if free < MEMORY_NEEDED_BYTES {
            return Federation::start(options);
        }
        let dir = Some(new_dir(Path::new(MEMORY)));
        let mut federation = Federation::start(&Options { dir, ..options.clone() });
        federation.keep = false;
        federation
    }

    /// Returns an administrator's client for the front port.
    pub fn api(&self) -> Api {
        self.api_of(None)
    }

    /// Returns a client for one replica's API port, by context: `muster-1`, `muster-2`, ...
    pub fn api_of(&self, context: Option<&str>) -> Api {
        let text = std::fs::read_to_string(self.dir.join("kubeconfig")).expect("a kubeconfig");
        let target = Kubeconfig::parse(&text).expect("our own").target(context).expect("the context");
        Api::new(&target).expect("the target")
    }

    /// `up.json` as it is now.
    pub fn up_json(&self) -> Value {
        let text = std::fs::read(self.dir.join("up.json")).expect("up.json");
        serde_json::from_slice(&text).expect("it is written by rename")
    }

    /// Returns a process's entry in `up.json`.
    pub fn process(&self, name: &str) -> Value {
        let up = self.up_json();
        let processes = up["processes"].as_array().cloned().unwrap_or_default();
        processes.into_iter().find(|process| process["name"] == name).unwrap_or_default()
    }

    /// Returns the current PID, or 0 while the process is down.
    pub fn pid(&self, name: &str) -> i32 {
        self.process(name)["pid"].as_i64().and_then(|pid| i32::try_from(pid).ok()).unwrap_or_default()
    }

    /// Sends a signal to a child. False if it has no process now.
    pub fn signal(&self, name: &str, signal: Signal) -> bool {
        let pid = self.pid(name);
        pid > 0 && kill(Pid::from_raw(pid), signal).is_ok()
    }

    /// Names of the children of a role: `controller` or `agent`.
    pub fn names(&self, role: &str) -> Vec<String> {
        let up = self.up_json();
        let processes = up["processes"].as_array().cloned().unwrap_or_default();
        let of_role = processes.iter().filter(|process| process["role"] == role);
        of_role.filter_map(|process| process["name"].as_str().map(str::to_owned)).collect()
    }

    /// The name of the leader.
    pub async fn leader(&self) -> String {
        let api = self.api();
        until("a leader", || async {
            let reply = api.request(Method::GET, "/muster/v1/replicas", None).await.ok()?.json().ok()?;
            reply["leader"].as_str().map(str::to_owned)
        })
        .await
    }

    /// Creates an object and returns it as stored.
    pub async fn create(&self, path: &str, object: &Value) -> Value {
        let reply = self.api().request(Method::POST, path, Some(object)).await.expect("the hub answers");
        assert_eq!(reply.status, StatusCode::CREATED, "{}", String::from_utf8_lossy(&reply.body));
        reply.json().expect("an object")
    }

    /// An object, if it is there.
    pub async fn get(&self, path: &str) -> Option<Value> {
        let reply = self.api().request(Method::GET, path, None).await.ok()?;
        (reply.status == StatusCode::OK).then(|| reply.json().expect("an object"))
    }

    /// Stops the federation gracefully and returns the time taken. Panics if any of its processes remain.
    pub fn stop(&mut self) -> Duration {
        let start = Instant::now();
        let _ = kill(Pid::from_raw(self.up.id().cast_signed()), Signal::SIGTERM);
        self.until_over(start, "`muster up`", |up| matches!(up.up.try_wait(), Ok(Some(_))));
        let took = start.elapsed();
        self.until_over(start, "what `muster up` started", |up| running_with(&up.dir).is_empty());
        took
    }

    fn until_over(&mut self, start: Instant, what: &str, is_over: impl Fn(&mut Federation) -> bool) {
        while !is_over(self) {
            if start.elapsed() > GOODBYE {
                let left = running_with(&self.dir);
                for pid in left.keys() {
                    let _ = kill(Pid::from_raw(*pid), Signal::SIGKILL);
                }
                panic!("{what} did not end within {GOODBYE:?}, and is killed: {left:#?}");
            }
            std::thread::park_timeout(Duration::from_millis(10));
        }
    }

    /// Kills `muster up` itself with SIGKILL; its children notice.
    pub fn kill_up(&mut self) {
        let _ = self.up.kill();
        let _ = self.up.wait();
    }

    /// All logs, for a panic.
    pub fn logs(&self) -> String {
        logs_of(&self.dir)
    }
}

impl Drop for Federation {
    fn drop(&mut self) {
        if matches!(self.up.try_wait(), Ok(None)) {
            self.stop();
        }
        if std::thread::panicking() {
            eprintln!("{}", self.logs());
        }
        // A supplied folder may already belong to the next federation, so its pods stay until the test exits.
        if !self.keep {
            reaper::reap(&self.dir);
            let _ = std::fs::remove_dir_all(&self.dir);
            let _ = std::fs::remove_file(self.dir.with_extension("stderr"));
        }
    }
}

/// Returns PIDs and command lines of the federation's running processes, including pods.
fn running_with(dir: &Path) -> BTreeMap<i32, String> {
    let below = ["controllers", "members", "burst"].map(|own| format!("{}/{own}/", dir.display()));
    let entries = std::fs::read_dir("/proc").expect("/proc").flatten();
    let pids = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<i32>().ok());
    let lines = pids.filter_map(|pid| Some((pid, std::fs::read(format!("/proc/{pid}/cmdline")).ok()?)));
    let lines = lines.map(|(pid, line)| (pid, String::from_utf8_lossy(&line).replace('\0', " ")));
    lines.filter(|(_, line)| below.iter().any(|below| line.contains(below))).collect()
}

fn new_dir(parent: &Path) -> PathBuf {
    use std::sync::atomic::{AtomicU32, Ordering};
    static NEXT: AtomicU32 = AtomicU32::new(0);
    let name = format!("muster-e2e-{}-{}", std::process::id(), NEXT.fetch_add(1, Ordering::Relaxed));
    let dir = parent.join(name);
    std::fs::create_dir_all(&dir).expect("a folder for the federation");
    dir
}

fn first_line(up: &mut Child) -> Option<String> {
    let out = up.stdout.take()?;
    let (sender, line) = mpsc::channel();
    std::thread::spawn(move || {
        let mut lines = BufReader::new(out).lines();
        if let Some(Ok(first)) = lines.next() {
            let _ = sender.send(first);
        }
        // Read on, so that it never blocks on a full pipe.
        lines.for_each(drop);
    });
    line.recv_timeout(READY).ok()
}

fn logs_of(dir: &Path) -> String {
    let mut text = std::fs::read_to_string(dir.with_extension("stderr")).unwrap_or_default();
    let logs = std::fs::read_dir(dir.join("logs")).into_iter().flatten().flatten();
    for log in logs {
        let content = std::fs::read_to_string(log.path()).unwrap_or_default();
        // Lines of backtraces begin with spaces; the panics before them matter.
        let tail: Vec<&str> = content.lines().rev().filter(|line| !line.starts_with(' ')).take(40).collect();
        text.push_str(&format!("\n--- {}\n", log.path().display()));
        tail.iter().rev().for_each(|line| text.push_str(&format!("{line}\n")));
    }
    text
}
