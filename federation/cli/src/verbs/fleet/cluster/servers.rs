//! Hosts that `--as-cluster` makes one Kubernetes member. The scripts of `terraform/parts` do the work on each host.
//!
//! A call sends the settings and the whole script over ssh, and names one action. Answers return on standard output, and
//! progress on standard error.

#[cfg(server)]
pub(crate) mod join;
pub(super) mod remove;

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use http::{Method, StatusCode};
use indicatif::{MultiProgress, ProgressBar, ProgressStyle};
use muster_api::url::escape;
use muster_model::annotation;
use serde_json::{Value, json};
use tokio::io::AsyncRead;

use super::CLUSTERS;
use super::host::{HOSTS_AT_A_TIME, Host, SshArgs, member_name};
use crate::client::Api;
use crate::exit::Failure;
use crate::verbs::follow::ssh::quoted;
use crate::verbs::print::grid::grid;
use crate::verbs::print::screen::{self, ANSWER, harmless};

macro_rules! scripts {
    ($($name:literal),*) => {
        concat!($(include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/embedded/", $name))),*)
    };
}

const SCRIPT: &str = scripts!(
    "machines/executable.sh",
    "machines/boot.sh",
    "servers/check.sh",
    "servers/join.sh",
    "servers/leave.sh",
    "servers/main.sh"
);
/// The folder of the script, its settings and the programs on each host.
const FOLDER: &str = "/opt/muster-cluster";
/// Begins the lines that the script writes for the user.
const SAID: &str = "muster-machine: ";

const AS_ROOT: &str = concat!(
    r#"[ "$(id -u)" != 0 ] || exec "$@"; sudo -n true 2>/dev/null && exec sudo -n "$@"; "#,
    r#"echo "$(id -un) cannot use sudo without a password; allow that, or log in as root" >&2; exit 1"#,
);
/// The script must be a file, because it installs itself.
const RUN_INPUT: &str = r#"f=$(mktemp) || exit; trap 'rm -f "$f"' EXIT; cat >"$f" && bash "$f" "$1""#;

/// One host of such a member.
struct Server {
    host: Host,
    node: String,
    /// The variables of the script.
    settings: BTreeMap<String, String>,
    bar: ProgressBar,
}

/// The names and values that an action has answered.
struct Answers(Vec<(String, String)>);

impl Server {
    /// The first destination gets the control plane and the agent.
    fn list(member: &str, destinations: &[String], ssh: &SshArgs, bars: &MultiProgress) -> Vec<Server> {
        let mut servers = Vec::new();
        for destination in destinations {
            let node = member_name(member, destination);
            let bar = bars.add(ProgressBar::no_length().with_prefix(harmless(destination)));
            if let Ok(style) = ProgressStyle::with_template("{prefix:24} {elapsed:>4} {wide_msg}") {
                bar.set_style(style);
            }
            bar.enable_steady_tick(Duration::from_secs(1));
            let role = if servers.is_empty() { "control" } else { "worker" };
            let settings = [("FOLDER", FOLDER), ("MEMBER", member), ("NODE", node.as_str()), ("ROLE", role)];
            let settings = settings.iter().map(|pair| (pair.0.to_owned(), pair.1.to_owned())).collect();
            servers.push(Server { host: Host::new(destination, ssh), node, settings, bar });
        }
        servers
    }

    fn set(&mut self, name: &str, value: &str) {
        self.settings.insert(name.to_owned(), value.to_owned());
    }

    fn show(&self, progress: &str) {
        if self.bar.is_hidden() {
            screen::warn(&format!("{}: {progress}", self.host.destination));
        } else {
            self.bar.set_message(harmless(progress));
        }
    }

    /// Runs one action of `servers/main.sh`.
    async fn act(&self, action: &str) -> Result<Answers, Failure> {
        let settings: Vec<String> =
            self.settings.iter().map(|(name, value)| format!("{name}={}\n", quoted(value))).collect();
        let script = format!("#!/bin/bash\n{}{SCRIPT}", settings.concat());
        self.run_as_root(&["sh", "-c", RUN_INPUT, "sh", action], script.as_bytes()).await
    }

    /// A failure has one line for each problem that the script has found.
    async fn run_as_root(&self, command: &[&str], input: impl AsyncRead + Unpin) -> Result<Answers, Failure> {
        let command = [&["sh", "-c", AS_ROOT, "sh"][..], command].concat();
        let tell = |line: &str| {
            let Some(said) = line.strip_prefix(SAID).filter(|said| !said.starts_with("error: ")) else {
                return;
            };
            self.show(&said.strip_prefix("step ").map_or(said.to_owned(), |step| step.replace('_', " ")));
        };
        let output = Box::pin(self.host.run_telling(&command, input, tell)).await.map_err(|failure| {
            Failure::negative(failure.to_string().trim_start_matches(SAID).trim_start_matches("error: "))
        })?;
        let answers = Answers::read(&output);
        let problems = answers.all("problem");
        if !problems.is_empty() {
            return Err(Failure::negative(problems.join("\n")));
        }
        if answers.all("finished").is_empty() {
            return Err(Failure::negative("it does not answer; its account must have a shell"));
        }
        Ok(answers)
    }
}

impl Answers {
    fn read(output: &str) -> Answers {
        let pairs = output.lines().filter_map(|line| line.strip_prefix(ANSWER)?.split_once(' '));
        Answers(pairs.map(|pair| (pair.0.to_owned(), pair.1.to_owned())).collect())
    }

    fn all(&self, name: &str) -> Vec<&str> {
        self.0.iter().filter(|pair| pair.0 == name).map(|pair| pair.1.as_str()).collect()
    }

    /// Returns an empty text for a missing answer.
    fn one(&self, name: &str) -> &str {
        self.all(name).first().copied().unwrap_or_default()
    }
}

/// Returns the hosts of a member, the first host first. Other members have none.
fn hosts_of(cluster: &Value) -> Result<Vec<String>, Failure> {
    let Some(text) = cluster["metadata"]["annotations"][annotation::SSH_HOSTS].as_str() else {
        return Ok(Vec::new());
    };
    serde_json::from_str(text).map_err(|error| {
        let name = annotation::SSH_HOSTS;
        Failure::negative(format!("the annotation {name}: {error}; make it a JSON list of the hosts"))
    })
}

async fn find_cluster(api: &Api, member: &str) -> Result<Option<Value>, Failure> {
    let found = api.request(Method::GET, &format!("{CLUSTERS}/{}", escape(member)), None).await?;
    (found.status != StatusCode::NOT_FOUND).then(|| found.json()).transpose()
}

async fn record_hosts(api: &Api, member: &str, hosts: &[String]) -> Result<(), Failure> {
    let patch = json!({"metadata": {"annotations": {annotation::SSH_HOSTS: json!(hosts).to_string()}}});
    let body = ("application/merge-patch+json", Bytes::from(patch.to_string()));
    let path = format!("{CLUSTERS}/{}", escape(member));
    api.request_as(Method::PATCH, &path, "application/json", Some(body)).await?.json().map(drop)
}

/// Returns the results in the order of the jobs.
async fn together<T>(jobs: Vec<impl Future<Output = T>>) -> Vec<T> {
    futures::stream::iter(jobs).buffered(HOSTS_AT_A_TIME).collect().await
}

async fn act_on_all(servers: &[Server], action: &str) -> Vec<Result<Answers, Failure>> {
    together(servers.iter().map(|server| server.act(action)).collect()).await
}

/// Ends the display of progress, and prints a table with a row for each line of a result.
fn report(servers: &[Server], results: &[Result<String, Failure>]) -> std::io::Result<()> {
    let mut rows = Vec::new();
    for (server, result) in servers.iter().zip(results) {
        server.bar.finish_and_clear();
        let lines: Vec<String> = match result {
            Ok(text) => text.lines().map(str::to_owned).collect(),
            Err(failure) => failure.to_string().lines().map(|line| format!("failed: {line}")).collect(),
        };
        for line in lines {
            rows.push(vec![harmless(&server.host.destination), harmless(&server.node), harmless(&line)]);
        }
    }
    screen::print(&grid(&["HOST", "NODE", "RESULT"], &rows))
}

/// Returns all values, or else reports the hosts and fails with `advice`.
fn all_or_report<T>(
    servers: &[Server],
    results: Vec<Result<T, Failure>>,
    advice: &str,
) -> anyhow::Result<Vec<T>> {
    let Err(failure) = check_results(&results, advice) else {
        return Ok(results.into_iter().flatten().collect());
    };
    let results: Vec<_> = results.into_iter().map(|result| result.map(|_| "ok".to_owned())).collect();
    report(servers, &results)?;
    Err(failure.into())
}

fn check_results<T>(results: &[Result<T, Failure>], advice: &str) -> Result<(), Failure> {
    match results.iter().filter(|result| result.is_err()).count() {
        0 => Ok(()),
        failed => Err(Failure::negative(format!("{failed} of {} hosts failed; {advice}", results.len()))),
    }
}
