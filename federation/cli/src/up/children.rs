//! Child processes. Each has a pipe from `muster up` as standard input, so that it exits however the parent ends.

mod plans;

use std::collections::BTreeMap;
use std::fs;
use std::io::{ErrorKind, Write};
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use muster_controller::config::KnownReplicas;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use parking_lot::Mutex;
use tokio::process::{Child, Command};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::layout::Layout;
use super::state_file::{ProcessEntry, Role, StateFile};
use crate::private_files::write_by_rename;
use crate::verbs::print::screen::warn;

/// Initial delay between repeated restarts.
const BACKOFF_FIRST: Duration = Duration::from_millis(100);
/// Maximum delay between restarts.
const BACKOFF_MAX: Duration = Duration::from_secs(5);
/// Uptime after which a child's restart backoff is reset.
const HEALTHY_AFTER: Duration = Duration::from_secs(5);

const UP_JSON: &str = "up.json";

/// Process groups of all children, for an immediate shutdown.
static PIDS: Mutex<Vec<u32>> = Mutex::new(Vec::new());

/// Kills every child at once.
pub fn kill_all_now() {
    for pid in PIDS.lock().iter() {
        signal_child(*pid, Signal::SIGKILL);
    }
}

/// Supervisor of all child processes.
pub struct Children {
    table: Arc<Table>,
    exe: PathBuf,
    plans: Vec<Plan>,
    tasks: Vec<(Role, tokio::task::JoinHandle<()>)>,
    stops: BTreeMap<Role, CancellationToken>,
}

/// Public state of the children; each change is written to `up.json`.
struct Table {
    path: PathBuf,
    file: Mutex<StateFile>,
    /// Last error per subject, so that a repeated error is printed only once.
    errors: Mutex<BTreeMap<String, String>>,
}

/// How to start one child.
#[derive(Clone)]
struct Plan {
    entry: ProcessEntry,
    args: Vec<String>,
    environment: Vec<(String, String)>,
    /// The members of an agent process, each with the environment variable for its join token.
    members: BTreeMap<String, String>,
}

impl Children {
    /// Creates the supervisor without starting any child.
    pub fn new(layout: &Layout, cancel: &CancellationToken) -> anyhow::Result<Children> {
        let file = StateFile {
            version: 1,
            ready: false,
            started_at: jiff::Timestamp::now().to_string(),
            pid: std::process::id(),
            kubeconfig: layout.kubeconfig(),
            front: format!("https://{}", layout.ports.front),
            processes: Vec::new(),
        };
        // Stale files from an earlier run would signal readiness.
        for stale in [layout.dir.join("up.json"), layout.kubeconfig()] {
            if stale.exists() {
                fs::remove_file(stale)?;
            }
        }
        let table =
            Table { path: layout.dir.join("up.json"), file: Mutex::new(file), errors: Mutex::default() };
        let stops = [Role::Controller, Role::Agent, Role::Gateway].map(|role| (role, cancel.child_token()));
        let plans = plans::all(layout);
        let exe = std::env::current_exe().context("this executable's own path")?;
        Ok(Children { table: Arc::new(table), exe, plans, tasks: Vec::new(), stops: stops.into() })
    }

    /// Gives agents an environment variable, unless they inherit it.
    pub fn default_for_agents(&mut self, name: &str, value: &str) {
        if std::env::var_os(name).is_some() {
            return;
        }
        for plan in self.plans.iter_mut().filter(|plan| plan.entry.role == Role::Agent) {
            plan.environment.push((name.to_owned(), value.to_owned()));
        }
    }

    /// Starts the replicas.
    pub fn start_controllers(&mut self) -> anyhow::Result<()> {
        self.start(Role::Controller, |_| true, &BTreeMap::new())
    }

    /// Starts the gateway, which needs the kubeconfig.
    pub fn start_gateway(&mut self) -> anyhow::Result<()> {
        self.start(Role::Gateway, |_| true, &BTreeMap::new())
    }

    /// Starts the agents of these members; those that have not joined yet get a token.
    pub fn start_agents(
        &mut self,
        names: &[String],
        tokens: &BTreeMap<String, String>,
    ) -> anyhow::Result<()> {
        self.start(Role::Agent, |plan| plan.members.keys().any(|name| names.contains(name)), tokens)
    }

    fn start(
        &mut self,
        role: Role,
        is_due: impl Fn(&Plan) -> bool,
        tokens: &BTreeMap<String, String>,
    ) -> anyhow::Result<()> {
        for plan in self.plans.iter().filter(|plan| plan.entry.role == role && is_due(plan)) {
            let mut plan = plan.clone();
            for (member, variable) in &plan.members {
                plan.environment.extend(tokens.get(member).map(|token| (variable.clone(), token.clone())));
            }
            self.table.file.lock().processes.push(plan.entry.clone());
            let supervisor = Supervisor {
                plan,
                exe: self.exe.clone(),
                table: Arc::clone(&self.table),
                stop: self.stops[&role].clone(),
            };
            self.tasks.push((role, tokio::spawn(supervisor.run())));
        }
        Ok(())
    }

    /// Writes `up.json`; later changes rewrite it.
    pub fn publish(&self, ready: bool) -> anyhow::Result<()> {
        self.table.file.lock().ready = ready;
        self.table.write()
    }

    /// Returns an error if a supervisor task ends on its own, which should never happen.
    pub async fn watch(&mut self) -> anyhow::Error {
        let (ended, _, _) = futures::future::select_all(self.tasks.iter_mut().map(|(_, task)| task)).await;
        anyhow::anyhow!("a supervisor task ended: {ended:?}")
    }

    /// Ends all children of a role: SIGTERM, and SIGKILL for those still there after `grace`.
    pub async fn stop_role(&mut self, role: Role, grace: Duration) {
        self.stops[&role].cancel();
        let deadline = Instant::now() + grace;
        for (_, task) in self.tasks.iter_mut().filter(|(of, _)| *of == role) {
            let _over_or_late = tokio::time::timeout_at(deadline, task).await;
        }
        let left: Vec<u32> = self
            .table
            .file
            .lock()
            .processes
            .iter()
            .filter(|p| p.role == role && p.pid != 0)
            .map(|p| p.pid)
            .collect();
        for pid in left {
            signal_child(pid, Signal::SIGKILL);
        }
    }
}

impl Table {
    fn write(&self) -> anyhow::Result<()> {
        let file = self.file.lock();
        let text = serde_json::to_vec_pretty(&*file)?;
        write_by_rename(&self.path, &text, 0o600)
            .map_err(|error| anyhow::anyhow!("{}: {error}{}", self.path.display(), advice(&error)))
    }

    fn change(&self, name: &str, change: impl FnOnce(&mut ProcessEntry)) {
        if let Some(entry) = self.file.lock().processes.iter_mut().find(|entry| entry.name == name) {
            change(entry);
        }
        self.write_if_ready();
    }

    fn write_if_ready(&self) {
        if !self.file.lock().ready {
            return;
        }
        match self.write() {
            Ok(()) => self.clear_error(UP_JSON),
            Err(error) => self.report_error(UP_JSON, format!("{error:#}")),
        }
    }

    fn report_error(&self, name: &str, what: String) {
        let mut errors = self.errors.lock();
        if errors.get(name) != Some(&what) {
            warn(&format!("muster: {name}: {what}"));
            errors.insert(name.to_owned(), what);
        }
    }

    fn clear_error(&self, name: &str) {
        self.errors.lock().remove(name);
    }
}

/// Keeps one child alive.
struct Supervisor {
    plan: Plan,
    exe: PathBuf,
    table: Arc<Table>,
    stop: CancellationToken,
}

impl Supervisor {
    async fn run(self) {
        let mut is_clean = true;
        let mut deaths = 0_u32;
        while !self.stop.is_cancelled() {
            let born = Instant::now();
            match self.spawn(&[]) {
                Ok(mut child) => is_clean = self.live(&mut child).await,
                Err(error) => self.table.report_error(&self.plan.entry.name, format!("{error:#}")),
            }
            if self.is_removed_replica() {
                let name = &self.plan.entry.name;
                self.table.file.lock().processes.retain(|entry| entry.name != *name);
                self.table.write_if_ready();
                self.stop.cancelled().await;
            }
            if self.stop.is_cancelled() {
                break;
            }
            if born.elapsed() >= HEALTHY_AFTER {
                deaths = 0;
            }
            self.table.change(&self.plan.entry.name, |entry| entry.restarts += 1);
            if deaths > 0 {
                let wait = BACKOFF_MAX.min(BACKOFF_FIRST * 2_u32.saturating_pow(deaths - 1));
                tokio::select! {
                    () = tokio::time::sleep(wait) => {}
                    () = self.stop.cancelled() => break,
                }
            }
            deaths += 1;
        }
        if self.plan.entry.role == Role::Agent && !is_clean {
            self.stop_orphaned_pods().await;
        }
    }

    fn is_removed_replica(&self) -> bool {
        let ProcessEntry { role, data_dir, .. } = &self.plan.entry;
        *role == Role::Controller
            && matches!(KnownReplicas::read(data_dir), Ok(Some(known)) if known.is_removed())
    }

    /// Stops the pods left running by an agent that died before it could stop them.
    async fn stop_orphaned_pods(&self) {
        match self.spawn(&["--farewell"]) {
            Ok(mut child) => {
                let pid = child.id().unwrap_or_default();
                let _pipe = child.stdin.take();
                let _ended = child.wait().await;
                self.forget(pid);
            }
            Err(error) => {
                warn(&format!("muster: {}: its pods may still be running: {error:#}", self.plan.entry.name));
            }
        }
    }

    fn spawn(&self, more: &[&str]) -> anyhow::Result<Child> {
        let log = &self.plan.entry.log;
        let log = fs::OpenOptions::new()
            .create(true)
            .append(true)
            .open(log)
            .with_context(|| log.display().to_string())?;
        let mut command = Command::new(&self.exe);
        command
            .args(&self.plan.args)
            .args(more)
            .envs(self.plan.environment.iter().map(|(name, value)| (name, value)))
            .stdin(Stdio::piped())
            .stdout(log.try_clone()?)
            .stderr(log)
            // Ctrl-C in the terminal must reach only the parent.
            .process_group(0);
        let child = command.spawn().context("cannot start")?;
        let pid = child.id().unwrap_or_default();
        PIDS.lock().push(pid);
        self.table.change(&self.plan.entry.name, |entry| entry.pid = pid);
        Ok(child)
    }

    fn forget(&self, pid: u32) {
        PIDS.lock().retain(|other| *other != pid);
        self.table.change(&self.plan.entry.name, |entry| entry.pid = 0);
    }

    /// Waits for the child to exit, sending SIGTERM on shutdown. Returns whether it exited successfully on request.
    async fn live(&self, child: &mut Child) -> bool {
        let (pid, born) = (child.id().unwrap_or_default(), Instant::now());
        // `wait` would close the pipe, which the child takes as the parent's exit.
        let _pipe = child.stdin.take();
        let (ended, was_asked) = tokio::select! {
            ended = child.wait() => (ended, false),
            () = self.stop.cancelled() => {
                signal_child(pid, Signal::SIGTERM);
                // A paused child would not handle SIGTERM.
                signal_child(pid, Signal::SIGCONT);
                (child.wait().await, true)
            }
        };
        self.forget(pid);
        let lived = born.elapsed();
        let is_clean = was_asked && ended.as_ref().is_ok_and(|status| status.success());
        match ended {
            Ok(status)
                if !self.stop.is_cancelled() && status.signal().is_none() && !self.is_removed_replica() =>
            {
                let ProcessEntry { name, log, .. } = &self.plan.entry;
                let why = log_exit(log, &format!("{name} ended: {status}\n"));
                if lived >= HEALTHY_AFTER {
                    self.table.clear_error(name);
                }
                self.table.report_error(name, format!("ended: {status}; starting it again; {why}"));
            }
            _ => {}
        }
        is_clean
    }
}

/// Appends a child's exit status to its log and returns a hint to read it. If the write fails, returns that error: on a
/// full disk the child could not log the cause either.
fn log_exit(log: &Path, end: &str) -> String {
    let written =
        fs::OpenOptions::new().append(true).open(log).and_then(|mut log| log.write_all(end.as_bytes()));
    match written {
        Ok(()) => format!("see {}", log.display()),
        Err(error) => format!("{} cannot be written: {error}{}", log.display(), advice(&error)),
    }
}

/// Returns a hint for fixing an I/O error, or an empty string.
fn advice(error: &std::io::Error) -> &'static str {
    if error.kind() == ErrorKind::StorageFull { "; free some space to continue" } else { "" }
}

fn signal_child(pid: u32, signal: Signal) {
    if let Ok(pid @ 1..) = i32::try_from(pid) {
        // The child may have exited already.
        let _ = kill(Pid::from_raw(pid), signal);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_disk_is_named_where_the_log_cannot_name_it() {
        let said = log_exit(Path::new("/dev/full"), "controller-1 ended\n");
        assert!(said.starts_with("/dev/full cannot be written: No space left on device"), "{said}");
        assert!(said.ends_with("free some space to continue"), "{said}");
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("log");
        fs::write(&log, "its last words\n").unwrap();
        assert_eq!(log_exit(&log, "it ended\n"), format!("see {}", log.display()));
        assert_eq!(fs::read_to_string(&log).unwrap(), "its last words\nit ended\n");
    }
}
