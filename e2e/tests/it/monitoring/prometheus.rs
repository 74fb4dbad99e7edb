//! A real Prometheus with the shipped configuration, and the queries of the shipped dashboards.

use std::io::Write;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Output, Stdio};
use std::time::Duration;

use muster_e2e::local::until_within;
use muster_e2e::tools::in_ci;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::sandbox::checkout;

pub const PATIENCE: Duration = Duration::from_secs(120);

/// A running server. Dropping it kills it and deletes its data.
pub struct Prometheus {
    server: Child,
    address: String,
    folder: TempDir,
}

impl Prometheus {
    /// Starts a server that scrapes these addresses every second.
    pub fn start(replicas: &[String], agents: &[String]) -> Prometheus {
        Prometheus::start_at(free_address(), replicas, agents)
    }

    pub fn start_at(address: String, replicas: &[String], agents: &[String]) -> Prometheus {
        let mut config = shipped_yaml("prometheus.yaml");
        config["global"] = json!({"scrape_interval": "1s", "evaluation_interval": "2s"});
        config["rule_files"] = json!([shipped("alerts.yaml")]);
        config["scrape_configs"][0]["static_configs"][0]["targets"] = json!(replicas);
        config["scrape_configs"][1]["static_configs"][0]["targets"] = json!(agents);
        let folder = TempDir::new().expect("a folder");
        std::fs::write(folder.path().join("prometheus.yml"), config.to_string()).expect("a file");
        let log = std::fs::File::create(folder.path().join("log")).expect("a log");
        let mut command = Command::new("prometheus");
        command.args([
            "--config.file=prometheus.yml",
            "--storage.tsdb.path=data",
            "--web.listen-address",
            &address,
        ]);
        let server = command.current_dir(folder.path()).stderr(log).spawn().expect("it starts");
        Prometheus { server, address, folder }
    }

    pub fn url(&self) -> String {
        format!("http://{}", self.address)
    }

    /// Returns the `data` of an answer of the HTTP API; `None` for an error.
    pub async fn ask(&self, path: &str, parameter: &str) -> Option<Value> {
        let url = format!("http://{}/api/v1/{path}", self.address);
        let answer: Value =
            serde_json::from_str(&curl(&["--get", "--data-urlencode", parameter, &url]).await?).ok()?;
        Some(answer["data"].clone())
    }

    /// Returns the numbers of a query's result, without NaN.
    pub async fn values(&self, query: &str) -> Vec<f64> {
        let data = self.ask("query", &format!("query={query}")).await.unwrap_or_default();
        let series = data["result"].as_array().into_iter().flatten();
        let values = series.filter_map(|one| one["value"][1].as_str()?.parse::<f64>().ok());
        values.filter(|value| value.is_finite()).collect()
    }

    /// Waits until a query, which may be a comparison, returns a number.
    pub async fn wait_for(&self, query: &str) -> f64 {
        until_within(PATIENCE, query, || async { self.values(query).await.first().copied() }).await
    }
}

impl Drop for Prometheus {
    fn drop(&mut self) {
        let _ = self.server.kill();
        let _ = self.server.wait();
        if std::thread::panicking() {
            eprintln!("{}", std::fs::read_to_string(self.folder.path().join("log")).unwrap_or_default());
        }
    }
}

/// Whether Prometheus is installed. In CI it must be.
pub fn is_installed() -> bool {
    let found =
        ["prometheus", "promtool"].iter().all(|exe| Command::new(exe).arg("--version").output().is_ok());
    assert!(found || !in_ci(), "in CI nothing is skipped: install the package prometheus");
    if !found {
        // Bypass the test's output capture, so that the skip is visible.
        let _ = writeln!(std::io::stderr(), "skipped: install the package prometheus");
    }
    found
}

pub fn promtool(args: &[&str], input: &str) -> Output {
    let mut command = Command::new("promtool");
    command.args(args).current_dir(shipped(""));
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().expect("it starts");
    child.stdin.take().expect("a pipe").write_all(input.as_bytes()).expect("it reads");
    child.wait_with_output().expect("it ends")
}

/// Returns the body of a successful response.
pub async fn curl(args: &[&str]) -> Option<String> {
    let mut command = tokio::process::Command::new("curl");
    command.args(["--silent", "--fail", "--noproxy", "*", "--max-time", "30"]).args(args);
    let output = command.output().await.expect("curl runs");
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).into_owned())
}

pub fn free_address() -> String {
    TcpListener::bind("127.0.0.1:0").and_then(|free| free.local_addr()).expect("a port").to_string()
}

/// Returns the shipped alert rules.
pub fn alerts() -> Vec<Value> {
    let file = shipped_yaml("alerts.yaml");
    let groups = file["groups"].as_array().expect("groups").iter();
    groups.flat_map(|group| group["rules"].as_array().expect("rules").clone()).collect()
}

/// Returns the queries of all dashboards, with Grafana's variables filled in.
pub fn dashboard_queries() -> Vec<String> {
    let mut queries = Vec::new();
    for file in std::fs::read_dir(shipped("dashboards")).expect("a folder") {
        let dashboard: Value = serde_json::from_str(&read(&file.expect("a file").path())).expect("JSON");
        let panels = dashboard["panels"].as_array().expect("panels").iter();
        for target in panels.flat_map(|panel| panel["targets"].as_array().expect("targets")) {
            let query = target["expr"].as_str().expect("a query");
            queries.push(query.replace("$__rate_interval", "10m").replace("$namespace", ".*"));
        }
    }
    queries
}

pub fn shipped(name: &str) -> PathBuf {
    checkout().join("deploy/monitoring").join(name)
}

pub fn read(path: &Path) -> String {
    std::fs::read_to_string(path).expect("a shipped file")
}

fn shipped_yaml(name: &str) -> Value {
    serde_saphyr::from_str(&read(&shipped(name))).expect("YAML")
}
