//! A member agent that joined by token and runs outside `muster up`, so nothing restarts it.

use std::fs::File;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};

use http::Method;
use serde_json::{Value, json};

use super::federation::{Federation, muster_exe};
use super::jobs::condition;
use super::test_network::{Namespace, TestNetwork};
use super::wait::until;

/// An agent process, killed on drop.
pub struct MemberAgent {
    /// The member's name.
    pub name: String,
    /// The agent's state folder.
    pub dir: PathBuf,
    flags: Vec<String>,
    place: Namespace,
    process: Child,
}

impl MemberAgent {
    /// The id of the agent's process.
    pub fn pid(&self) -> i32 {
        self.process.id().cast_signed()
    }

    /// Joins a member by its entry, from a network namespace, and waits until it is ready.
    pub async fn join(federation: &Federation, place: Namespace, entry: &Value) -> MemberAgent {
        MemberAgent::join_from(federation, place, entry, &[]).await
    }

    /// Joins a member from this network namespace, with more flags for its agent.
    pub async fn join_with(federation: &Federation, entry: &Value, flags: &[&str]) -> MemberAgent {
        MemberAgent::join_from(federation, TestNetwork::here().hub, entry, flags).await
    }

    /// Joins a member from a network namespace, with more flags for its agent.
    pub async fn join_from(
        federation: &Federation,
        place: Namespace,
        entry: &Value,
        flags: &[&str],
    ) -> MemberAgent {
        let flags: Vec<String> = flags.iter().map(ToString::to_string).collect();
        let name = entry["name"].as_str().expect("a name").to_owned();
        let dir = federation.dir.join(&name);
        std::fs::create_dir_all(&dir).expect("a folder");
        std::fs::write(dir.join("entry.json"), entry.to_string()).expect("a file");
        let body = json!({"name": name, "ttlSeconds": 60});
        let token = federation.api().request(Method::POST, "/muster/v1/jointokens", Some(&body)).await;
        let token = token.expect("an answer").json().expect("a token");
        let process = place.inside(|| spawn(&name, &dir, &flags, Some(&token)));
        let agent = MemberAgent { name, dir, flags, place, process };
        agent.until_ready(federation).await;
        agent
    }

    /// Waits until the hub reports the member as Ready.
    pub async fn until_ready(&self, federation: &Federation) {
        until(&format!("{} to be Ready", self.name), || async {
            (self.readiness(federation).await? == "True").then_some(())
        })
        .await;
    }

    /// Returns the status of the member's Ready condition: `True`, `False` or `Unknown`.
    pub async fn readiness(&self, federation: &Federation) -> Option<String> {
        let cluster = federation.get(&format!("/apis/muster.sh/v1alpha1/clusters/{}", self.name)).await?;
        Some(condition(&cluster, "Ready")?.0)
    }

    /// Kills the agent with SIGKILL. It is not restarted.
    pub fn kill(&mut self) {
        self.process.kill().expect("it runs");
        self.process.wait().expect("it ends");
    }

    /// Kills the agent unless it has already exited.
    pub fn kill_if_alive(&mut self) {
        let _gone_already = self.process.kill();
        let _gone_already = self.process.wait();
    }

    /// Restarts the agent.
    pub fn start(&mut self) {
        self.process = self.place.inside(|| spawn(&self.name, &self.dir, &self.flags, None));
    }
}

impl Drop for MemberAgent {
    fn drop(&mut self) {
        self.kill_if_alive();
        if std::thread::panicking() {
            let log = std::fs::read_to_string(self.dir.join("agent.log")).unwrap_or_default();
            eprintln!("{}:\n{log}", self.name);
        }
    }
}

fn spawn(name: &str, dir: &std::path::Path, flags: &[String], token: Option<&Value>) -> Child {
    let log = File::options().create(true).append(true).open(dir.join("agent.log")).expect("a log");
    let mut command = Command::new(muster_exe());
    command.args(["agent", "--with-parent", "--name", name, "--state"]).arg(dir).args(flags);
    command.arg("--members-entry").arg(dir.join("entry.json"));
    if let Some(token) = token {
        let text = |field: &str| token[field].as_str().expect("a text").to_owned();
        let pin = format!("sha256:{}", text("caPin").trim_start_matches("sha256:"));
        command.args(["--join", &text("url"), "--ca-pin", &pin]).env("MUSTER_JOIN_TOKEN", text("token"));
    }
    // The stdin pipe makes the agent exit if the test is killed.
    command.stdin(Stdio::piped()).stdout(log.try_clone().expect("shared")).stderr(log);
    command.spawn().expect("it starts")
}
