//! Keeps an installed agent running: by a systemd unit of the system or the user, or else as a background process.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use anyhow::{Context, ensure};
use muster_model::variable;
use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, geteuid};

use super::{CONTACT_FILE, ENTRY_FILE, JOIN_FILE};

const PID_FILE: &str = "pid";
/// An agent gives its pods some time to end.
const STOP_PATIENCE: Duration = Duration::from_secs(90);
/// An agent gives its open requests 110 s.
const RESTART_PATIENCE: Duration = Duration::from_secs(120);
const NO_SYSTEMD: &str =
    "no systemd is available, so the agent runs in the background; repeat the command after a reboot";
const NO_LINGER: &str =
    "the agent stops when its user logs out; have an administrator run `loginctl enable-linger USER`";

pub(super) struct Service {
    name: String,
    folder: PathBuf,
    is_root: bool,
    has_systemd: bool,
}

impl Service {
    pub(super) fn new(name: &str, folder: &Path) -> Service {
        let is_root = geteuid().is_root();
        let mut service =
            Service { name: name.to_owned(), folder: folder.to_owned(), is_root, has_systemd: false };
        service.has_systemd = service.systemd("systemctl", &["show-environment"]).is_ok();
        service
    }

    /// Replaces a running agent, whose pods the new one adopts. Returns warnings.
    pub(super) fn restart(&self) -> anyhow::Result<Vec<String>> {
        // SIGTERM would end the pods.
        self.signal_background(Signal::SIGUSR1);
        let began = std::time::Instant::now();
        while self.background().is_some() && began.elapsed() < RESTART_PATIENCE {
            std::thread::sleep(Duration::from_millis(100));
        }
        self.signal_background(Signal::SIGKILL);
        if !self.has_systemd {
            self.start_background()?;
            return Ok(vec![NO_SYSTEMD.to_owned()]);
        }
        let file = self.unit_file()?;
        let write = fs::create_dir_all(file.with_file_name("")).and_then(|()| fs::write(&file, self.unit()));
        write.with_context(|| format!("write {}", file.display()))?;
        self.systemd("systemctl", &["daemon-reload"])?;
        self.systemd("systemctl", &["enable", &self.unit_name()])?;
        self.systemd("systemctl", &["restart", &self.unit_name()])?;
        let outlives_login = self.is_root || output(Command::new("loginctl").arg("enable-linger")).is_ok();
        Ok(Vec::from_iter((!outlives_login).then(|| NO_LINGER.to_owned())))
    }

    pub(super) async fn remove(&self) -> anyhow::Result<()> {
        let file = self.unit_file()?;
        if file.exists() {
            self.systemd("systemctl", &["disable", "--now", &self.unit_name()])?;
            fs::remove_file(&file).with_context(|| format!("delete {}", file.display()))?;
            self.systemd("systemctl", &["daemon-reload"])?;
        }
        self.signal_background(Signal::SIGTERM);
        let deadline = tokio::time::Instant::now() + STOP_PATIENCE;
        while self.background().is_some() {
            ensure!(tokio::time::Instant::now() < deadline, "the agent does not stop");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        Ok(())
    }

    pub(super) fn has_failed(&self) -> bool {
        if self.has_systemd {
            return self.systemd("systemctl", &["is-failed", &self.unit_name()]).is_ok();
        }
        self.folder.join(PID_FILE).exists() && self.background().is_none()
    }

    /// Returns the end of the agent's log.
    pub(super) fn last_lines(&self) -> String {
        let log = match self.has_systemd {
            true => self.systemd("journalctl", &["-o", "cat", "-n", "20", "-u", &self.unit_name()]).ok(),
            false => fs::read_to_string(self.folder.join("state/agent.log")).ok(),
        };
        let lines: Vec<&str> = log.iter().flat_map(|log| log.lines()).collect();
        match lines.len() {
            0 => format!("see `journalctl -u {}` there", self.unit_name()),
            count => lines[count.saturating_sub(3)..].join("; "),
        }
    }

    fn arguments(&self) -> Vec<String> {
        let mut arguments = ["agent", "--name", &self.name].map(str::to_owned).to_vec();
        for (flag, name) in
            [("--state", "state"), ("--members-entry", ENTRY_FILE), ("--contact-file", CONTACT_FILE)]
        {
            arguments.extend([flag.to_owned(), self.folder.join(name).display().to_string()]);
        }
        arguments
    }

    /// See `packaging/systemd/muster-agent.service` for the reasons of these settings.
    fn unit(&self) -> String {
        let folder = self.folder.display();
        let arguments = self.arguments().join(" ");
        let target = if self.is_root { "multi-user.target" } else { "default.target" };
        // Machines that share a home folder see each other's units.
        let machine = fs::read_to_string("/etc/machine-id").unwrap_or_default();
        format!(
            "[Unit]\nDescription=Muster member {}\nConditionHost={}\nAfter=network-online.target\nStartLimitIntervalSec=0\n\n\
             [Service]\nEnvironmentFile={folder}/{JOIN_FILE}\nExecStart={folder}/muster {arguments} $MUSTER_JOIN_ARGS\n\
             Restart=always\nRestartSec=2\nRestartPreventExitStatus=64 65 77\n\
             KillMode=process\nRestartKillSignal=SIGUSR1\nSuccessExitStatus=SIGKILL SIGUSR1\nTimeoutStopSec=120\nOOMPolicy=continue\n\
             Delegate=yes\nTasksMax=infinity\nLimitNOFILE=65536\nLimitMEMLOCK=infinity\n\n\
             [Install]\nWantedBy={target}\n",
            self.name,
            machine.trim(),
        )
    }

    fn unit_name(&self) -> String {
        format!("muster-{}.service", self.name)
    }

    fn unit_file(&self) -> anyhow::Result<PathBuf> {
        let folder = match self.is_root {
            true => PathBuf::from("/etc/systemd/system"),
            false => {
                std::env::home_dir().context("this user has no home folder")?.join(".config/systemd/user")
            }
        };
        Ok(folder.join(self.unit_name()))
    }

    fn systemd(&self, program: &str, arguments: &[&str]) -> anyhow::Result<String> {
        output(Command::new(program).args((!self.is_root).then_some("--user")).args(arguments))
    }

    fn start_background(&self) -> anyhow::Result<()> {
        let join = fs::read_to_string(self.folder.join(JOIN_FILE))?;
        let value = |name: &str| join.lines().find_map(|line| line.strip_prefix(name)).unwrap_or_default();
        let pid_file = self.folder.join(PID_FILE);
        let _absent = fs::remove_file(&pid_file);
        let mut command = Command::new(self.folder.join("muster"));
        command.args(self.arguments()).args(value("MUSTER_JOIN_ARGS=").split(' '));
        command
            .arg("--detach")
            .arg("--pid-file")
            .arg(pid_file)
            .env(variable::JOIN_TOKEN, value("MUSTER_JOIN_TOKEN="));
        output(&mut command).map(drop)
    }

    /// Returns the agent that runs in the background. After a reboot, its number may belong to another process.
    fn background(&self) -> Option<Pid> {
        let pid_file = self.folder.join(PID_FILE);
        let pid: i32 = fs::read_to_string(&pid_file).ok()?.trim().parse().ok()?;
        let command = fs::read(format!("/proc/{pid}/cmdline")).ok()?;
        let mut words = command.split(|byte| *byte == 0);
        words.any(|word| word == pid_file.as_os_str().as_encoded_bytes()).then(|| Pid::from_raw(pid))
    }

    fn signal_background(&self, signal: Signal) {
        if let Some(pid) = self.background() {
            let _gone_meanwhile = kill(pid, signal);
        }
    }
}

fn output(command: &mut Command) -> anyhow::Result<String> {
    let program = command.get_program().to_string_lossy().into_owned();
    let output = command.stdin(Stdio::null()).output().with_context(|| program.clone())?;
    ensure!(output.status.success(), "{program}: {}", String::from_utf8_lossy(&output.stderr).trim());
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
