//! Runs shell lines as one of several users, each with a kubeconfig of their name in a shared folder.

use std::process::Stdio;
use std::time::Duration;

use muster_e2e::local::{Federation, muster_exe, until};
use muster_e2e::tools::{self, Tool};
use tempfile::TempDir;
use tokio::process::Command;

pub const PATIENCE: Duration = Duration::from_secs(90);

pub struct Terminal(pub TempDir);

impl Terminal {
    /// The user `admin` is the initial administrator, and `hub` links to the federation's folder.
    pub async fn new(federation: &Federation) -> Option<Terminal> {
        let [kubectl] = tools::or_skip([Tool::Kubectl134])?;
        let (folder, dir) = (TempDir::new().unwrap(), &federation.dir);
        for (name, target) in [
            ("kubectl", kubectl),
            ("muster", muster_exe()),
            ("admin", dir.join("kubeconfig")),
            ("hub", dir.clone()),
        ] {
            std::os::unix::fs::symlink(target, folder.path().join(name)).unwrap();
        }
        let terminal = Terminal(folder);
        terminal.wait_for("admin", "kubectl get clusterrole view -o name", "/view").await;
        Some(terminal)
    }

    pub fn write(&self, file: &str, text: &str) {
        std::fs::write(self.0.path().join(file), text).unwrap();
    }

    pub fn command(&self, user: &str, line: &str) -> Command {
        let mut command = Command::new("bash");
        command.args(["-ec", &format!("PATH=$PWD:$PATH; exec 2>&1; {line}")]).current_dir(self.0.path());
        command
            .env("HOME", self.0.path())
            .env("KUBECONFIG", user)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .kill_on_drop(true);
        command
    }

    /// Asserts that the line succeeds and prints `words`, and returns its output.
    pub async fn ok(&self, user: &str, line: &str, words: &str) -> String {
        let (succeeded, text) = self.run(user, line).await;
        assert!(succeeded && text.contains(words), "{user}: {line}\n{text}");
        text
    }

    pub async fn refused(&self, user: &str, line: &str, words: &str) {
        let (succeeded, text) = self.run(user, line).await;
        assert!(!succeeded && text.contains(words), "{user}: {line}\n{text}");
    }

    /// Repeats the line until it prints `words`.
    pub async fn wait_for(&self, user: &str, line: &str, words: &str) {
        until(&format!("{words:?} from {line}"), || async {
            self.run(user, line).await.1.contains(words).then_some(())
        })
        .await;
    }

    async fn run(&self, user: &str, line: &str) -> (bool, String) {
        let output =
            tokio::time::timeout(PATIENCE, self.command(user, line).output()).await.expect(line).unwrap();
        (output.status.success(), String::from_utf8_lossy(&output.stdout).into_owned())
    }
}
