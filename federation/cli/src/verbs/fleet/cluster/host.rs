//! A machine that the user's own `ssh` reaches, and the agent that is installed on it.

use std::path::{Path, PathBuf};
use std::process::Stdio;

use clap::Args;
use indicatif::ProgressBar;
use muster_model::annotation;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWriteExt, BufReader};
use tokio::process::{ChildStderr, Command};

use crate::exit::Failure;
#[cfg(server)]
use crate::installation::{Order, Outcome};
use crate::verbs::follow::ssh::quoted;
use crate::verbs::print::screen::ANSWER;

pub const HOSTS_AT_A_TIME: usize = 8;

/// The exit code of `ssh` for its own failures.
const NO_CONNECTION: i32 = 255;

const EXAMINE: &str = r#"echo; echo "$1$(uname -m) $(id -u) $HOME""#;
/// The running executable is replaced only by a complete one that works there and has the agent. Its folder must be
/// the agent's alone, because a removal deletes it.
const RECEIVE: &str = concat!(
    r#"set -e; umask 077; mkdir -p "$1"; cd "$1"; "#,
    r#"if [ ! -e muster ] && ls -A | grep -qvx muster.new; then echo "$1 has other files; choose another --folder" >&2; exit 1; fi; "#,
    r#"trap "rm -f muster.new" EXIT; cat >muster.new; [ "$(wc -c <muster.new)" -eq "$2" ]; "#,
    r#"chmod 700 muster.new; ./muster.new agent --help >/dev/null; sync muster.new; mv muster.new muster"#,
);

/// The flag of the commands that use `ssh`.
#[derive(Args, Clone)]
pub struct SshArgs {
    /// Configuration file for ssh [default: your own]
    #[arg(long, value_name = "FILE")]
    ssh_config: Option<PathBuf>,
}

pub struct Host {
    /// As `ssh` takes it, such as `gpu1` or `ops@10.0.0.7`.
    pub destination: String,
    ssh: SshArgs,
}

pub struct Facts {
    pub architecture: String,
    /// The folder below which its agents are installed, unless the user names one.
    pub base: PathBuf,
}

/// An agent that `--ssh` has installed.
pub struct Installed {
    pub host: Host,
    pub folder: PathBuf,
}

impl Host {
    pub fn new(destination: &str, ssh: &SshArgs) -> Host {
        Host { destination: destination.to_owned(), ssh: ssh.clone() }
    }

    pub async fn examine(&self) -> Result<Facts, Failure> {
        let answer = self.ask(&["sh", "-c", EXAMINE, "sh", ANSWER], &b""[..]).await?;
        let [architecture, uid, home] = answer.splitn(3, ' ').collect::<Vec<_>>()[..] else {
            return Err(Failure::negative("it does not tell its processor and its user; it must run Linux"));
        };
        // SELinux lets no service run from the home folder of root.
        let base = if uid == "0" {
            "/opt/muster".into()
        } else {
            Path::new(home).join(".local/share/muster/members")
        };
        Ok(Facts { architecture: architecture.to_owned(), base })
    }

    /// Runs a command, and returns the answer among its output.
    async fn ask(&self, command: &[&str], input: impl AsyncRead + Unpin) -> Result<String, Failure> {
        let output = self.run(command, input).await?;
        let answer = output.lines().find_map(|line| line.strip_prefix(ANSWER));
        answer
            .map(str::to_owned)
            .ok_or_else(|| Failure::negative("it does not answer; its account must have a shell"))
    }

    async fn run(&self, command: &[&str], input: impl AsyncRead + Unpin) -> Result<String, Failure> {
        self.run_telling(command, input, |_| {}).await
    }

    fn ssh(&self, command: &[&str]) -> Command {
        let mut ssh = Command::new("ssh");
        ssh.args(self.ssh.ssh_config.iter().flat_map(|file| [Path::new("-F"), file]));
        // The questions of several hosts would get mixed up, and a terminal would damage the executable.
        ssh.args([
            "-T",
            "-o",
            "BatchMode=yes",
            "-o",
            "ConnectTimeout=20",
            "-o",
            "ServerAliveInterval=15",
            "--",
        ]);
        ssh.arg(&self.destination).arg(command.iter().map(|word| quoted(word)).collect::<Vec<_>>().join(" "));
        ssh.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).kill_on_drop(true);
        ssh
    }

    /// Runs a command, and returns its output. `tell` gets each line of its standard error at once.
    pub async fn run_telling(
        &self,
        command: &[&str],
        mut input: impl AsyncRead + Unpin,
        tell: impl Fn(&str),
    ) -> Result<String, Failure> {
        let failed =
            |error: std::io::Error| Failure::negative(format!("ssh: {error}; install OpenSSH's client"));
        let mut child = self.ssh(command).spawn().map_err(failed)?;
        let errors = last_line(child.stderr.take(), tell);
        let pipe = child.stdin.take();
        let send = async {
            let Some(mut pipe) = pipe else { return };
            // A command that stops reading has failed, and says why.
            let _broken = tokio::io::copy(&mut input, &mut pipe).await;
            let _broken = pipe.shutdown().await;
        };
        let ((), reason, output) = tokio::join!(send, errors, child.wait_with_output());
        let output = output.map_err(failed)?;
        if output.status.success() {
            return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
        }
        let reason = reason.as_deref().unwrap_or("the command failed");
        let reason = reason.trim_start_matches("muster: ").trim_end_matches('.');
        Err(Failure::negative(match output.status.code() {
            Some(NO_CONNECTION) => {
                format!("{reason}; `ssh {} true` must work without a question", self.destination)
            }
            _ => reason.to_owned(),
        }))
    }
}

impl Installed {
    /// Reads the place of a member's agent from its Cluster.
    pub fn of(cluster: &Value, ssh: &SshArgs) -> Option<Installed> {
        let annotation = |name: &str| cluster["metadata"]["annotations"][name].as_str();
        let host = Host::new(annotation(annotation::SSH_HOST)?, ssh);
        Some(Installed { host, folder: annotation(annotation::SSH_FOLDER)?.into() })
    }

    /// Returns the patch that records this place in a Cluster.
    pub fn patch(&self) -> Value {
        json!({"metadata": {"annotations": {annotation::SSH_HOST: self.host.destination, annotation::SSH_FOLDER: self.folder}}})
    }

    pub async fn copy(&self, executable: &Path, bar: &ProgressBar) -> Result<(), Failure> {
        let unreadable = |error: std::io::Error| Failure::input(format!("{}: {error}", executable.display()));
        let file = tokio::fs::File::open(executable).await.map_err(unreadable)?;
        let bytes = file.metadata().await.map_err(unreadable)?.len();
        bar.set_length(bytes);
        let file = tokio_util::io::InspectReader::new(file, |part| bar.inc(part.len() as u64));
        let command = ["sh", "-c", RECEIVE, "sh", &self.folder.to_string_lossy(), &bytes.to_string()];
        let copied = self.host.run(&command, BufReader::with_capacity(1 << 20, file)).await;
        copied.map(drop).map_err(|failure| failure.about("the executable"))
    }

    #[cfg(server)]
    pub async fn install(&self, order: &Order) -> Result<Outcome, Failure> {
        let order = json!(order).to_string();
        let answer = self.host.ask(&[&self.executable(), "agent", "install"], order.as_bytes()).await?;
        serde_json::from_str(&answer)
            .map_err(|error| Failure::negative(format!("its answer cannot be read: {error}")))
    }

    pub async fn uninstall(&self) -> Result<(), Failure> {
        let done = self.host.run(&[&self.executable(), "agent", "uninstall"], &b""[..]).await;
        let advice = format!("run `{} agent uninstall` there", self.executable());
        done.map(drop).map_err(|failure| failure.about(&self.host.destination).advised(&advice))
    }

    fn executable(&self) -> String {
        self.folder.join("muster").display().to_string()
    }
}

/// Joins the site's name and the host's first label, or its whole address.
pub fn member_name(site: &str, destination: &str) -> String {
    let host = destination.trim_start_matches("ssh://").rsplit('@').next().unwrap_or_default();
    let is_address = host.starts_with(|c: char| c.is_ascii_digit());
    let short = if is_address { host } else { host.split('.').next().unwrap_or_default() };
    let label: String =
        short.chars().map(|c| if c.is_ascii_alphanumeric() { c.to_ascii_lowercase() } else { '-' }).collect();
    format!("{site}-{}", label.trim_matches('-'))
}

/// Passes on each line that is not empty, and returns the last one.
async fn last_line(errors: Option<ChildStderr>, tell: impl Fn(&str)) -> Option<String> {
    let mut lines = BufReader::new(errors?).split(b'\n');
    let mut last = None;
    while let Ok(Some(line)) = lines.next_segment().await {
        let line = String::from_utf8_lossy(&line).trim().to_owned();
        if !line.is_empty() {
            tell(&line);
            last = Some(line);
        }
    }
    last
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_are_named_after_their_hosts() {
        for (host, member) in [
            ("ops@GPU1.lab.example", "lab-gpu1"),
            ("ssh://root@10.0.0.7:2222", "lab-10-0-0-7-2222"),
            ("a_b", "lab-a-b"),
        ] {
            assert_eq!(member_name("lab", host), member);
        }
    }
}
