//! Calls the routes and verbs of one federation, records the answers, and compares them with those of the release.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Output, Stdio};
use std::time::{Duration, Instant};

use http::Method;
use muster::client::{Api, Kubeconfig};
use muster_e2e::local::{Federation, Options, muster_exe};
use serde_json::Value;
use tempfile::TempDir;

use super::catalog;
use super::record::Record;

/// Time limit of one condition. It only matters on a starved machine.
const PATIENCE: Duration = Duration::from_secs(90);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub struct Recorder {
    pub federation: Federation,
    api: Api,
    /// The working folder of the verbs. It starts as a copy of `inputs`.
    folder: TempDir,
    routes: BTreeSet<String>,
    verbs: BTreeSet<String>,
    record: Record,
}

impl Recorder {
    /// Starts a hub of so many replicas, with the members of `inputs/members.yaml`.
    pub fn start(replicas: u8) -> Recorder {
        Recorder::start_with(replicas, Vec::new())
    }

    /// Starts a hub with further arguments of `muster up`.
    pub fn start_with(replicas: u8, mut args: Vec<String>) -> Recorder {
        let folder = tempfile::tempdir().unwrap();
        for input in fs::read_dir(own_folder().join("inputs")).unwrap() {
            let input = input.unwrap();
            fs::copy(input.path(), folder.path().join(input.file_name())).unwrap();
        }
        let members = folder.path().join("members.yaml");
        args.extend([format!("--controllers={replicas}"), format!("--members={}", members.display())]);
        let federation = Federation::start_in_memory(&Options { args, ..Options::steady() });
        let mut record = Record::default();
        record.add("muster up", &federation.ready);
        let api = federation.api();
        Recorder { federation, api, folder, routes: catalog::routes(), verbs: catalog::json_verbs(), record }
    }

    /// Returns the path of a file in the working folder of the verbs.
    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Sends all further requests of routes as a new user of this group.
    pub async fn become_user(&mut self, user: &str, group: &str) {
        let made = self.muster(&format!("user add {user} --group {group}")).await;
        let kubeconfig = Kubeconfig::parse(&String::from_utf8_lossy(&made.stdout)).unwrap();
        self.api = Api::new(&kubeconfig.target(None).unwrap()).unwrap();
    }

    /// Sends all further requests of routes to the replica of this kubeconfig context.
    pub fn use_context(&mut self, context: &str) {
        self.api = self.federation.api_of(Some(context));
    }

    /// Records a GET of a path below `/muster/v1`.
    pub async fn get(&mut self, path: &str) -> Value {
        self.wait_for_route(path, |_| true).await
    }

    /// Repeats a GET, and records only the first answer that meets the condition.
    pub async fn wait_for_route(&mut self, path: &str, is_ready: impl Fn(&Value) -> bool) -> Value {
        let path = format!("/muster/v1/{path}");
        let ask = async || self.request(&Method::GET, &path, None).await;
        let answer = wait_for_answer(&path, ask, is_ready).await;
        self.add_route(&Method::GET, &path, &answer);
        answer
    }

    /// Records a POST to a path below `/muster/v1`.
    pub async fn post(&mut self, path: &str, body: &Value) -> Value {
        self.send(&Method::POST, &format!("/muster/v1/{path}"), Some(body)).await
    }

    /// Repeats a POST until it succeeds. The hub refuses some while another replica is slow to answer.
    pub async fn wait_for_post(&mut self, path: &str) {
        let path = format!("/muster/v1/{path}");
        let ask = async || self.request(&Method::POST, &path, None).await;
        let answer = wait_for_answer(&path, ask, |_| true).await;
        self.add_route(&Method::POST, &path, &answer);
    }

    /// Repeats a POST that changes nothing, and records only the first answer that meets the condition.
    pub async fn wait_for_review(&mut self, path: &str, body: &Value, is_ready: impl Fn(&Value) -> bool) {
        let ask = async || self.request(&Method::POST, path, Some(body)).await;
        let answer = wait_for_answer(path, ask, is_ready).await;
        self.add_route(&Method::POST, path, &answer);
    }

    /// Records one request, which must succeed.
    pub async fn send(&mut self, method: &Method, path: &str, body: Option<&Value>) -> Value {
        let answer = self.request(method, path, body).await;
        let answer = answer.unwrap_or_else(|failure| panic!("{method} {path}: {failure}"));
        self.add_route(method, path, &answer);
        answer
    }

    /// Runs a verb once with `-o json`, and records its output. Returns the first JSON document.
    pub async fn verb(&mut self, line: &str) -> Value {
        let documents = self.documents(line).await;
        let mut documents = documents.unwrap_or_else(|failure| panic!("muster {line}: {failure}"));
        for document in &documents {
            self.record.add(&self.heading(line), document);
        }
        documents.remove(0)
    }

    /// Repeats a verb with `-o json`, and records only the first output that meets the condition.
    pub async fn wait_for_verb(&mut self, line: &str, is_ready: impl Fn(&Value) -> bool) -> Value {
        let ask = async || self.documents(line).await.map(|mut documents| documents.remove(0));
        let answer = wait_for_answer(line, ask, is_ready).await;
        self.record.add(&self.heading(line), &answer);
        answer
    }

    /// Runs a verb that must succeed, without recording it.
    pub async fn run(&self, line: &str) {
        let output = self.muster(line).await;
        assert!(output.status.success(), "muster {line}: {output:?}");
    }

    /// Compares the answers with the scenario's file, or adds them to it if `MUSTER_BLESS` is set.
    pub fn finish(self, scenario: &str) {
        let path = released_path(scenario);
        if std::env::var_os("MUSTER_BLESS").is_some() {
            assert!(std::env::var_os("MUSTER_EXE").is_some(), "set MUSTER_EXE to the released executable");
            let mut released = Record::parse(&fs::read_to_string(&path).unwrap_or_default());
            released.merge(self.record);
            fs::write(&path, released.to_string()).unwrap();
            return;
        }
        let released = Record::parse(&fs::read_to_string(&path).unwrap());
        let losses = self.record.losses_since(&released);
        assert!(losses.is_empty(), "answers may only add to {}:\n{}", path.display(), losses.join("\n"));
    }

    async fn request(&self, method: &Method, path: &str, body: Option<&Value>) -> Result<Value, String> {
        let reply = self.api.request(method.clone(), path, body).await;
        reply.and_then(|reply| reply.json()).map_err(|failure| failure.to_string())
    }

    fn add_route(&mut self, method: &Method, path: &str, answer: &Value) {
        let request = format!("{method} {path}");
        let route = self.routes.iter().find(|route| catalog::is_request_of(route, &request));
        self.record.add(route.expect(&request), answer);
    }

    /// Ignores the exit code, because verbs such as `plan` also print their negative answers.
    async fn documents(&self, line: &str) -> Result<Vec<Value>, String> {
        let line = match line.split_once(" -- ") {
            Some((flags, command)) => format!("{flags} -o json -- {command}"),
            None => format!("{line} -o json"),
        };
        let output = self.muster(&line).await;
        let stream = serde_json::Deserializer::from_slice(&output.stdout).into_iter::<Value>();
        match stream.collect::<Result<Vec<_>, _>>() {
            Ok(documents) if !documents.is_empty() => Ok(documents),
            _ => Err(format!("no JSON in {output:?}")),
        }
    }

    async fn muster(&self, line: &str) -> Output {
        let mut command = tokio::process::Command::new(muster_exe());
        command.args(line.split(' ')).current_dir(self.folder.path()).stdin(Stdio::null());
        command.env("KUBECONFIG", self.federation.dir.join("kubeconfig"));
        // `muster burst test` keeps its files after a failed check.
        command.env("TMPDIR", self.folder.path());
        command.output().await.unwrap()
    }

    /// Returns the longest verb that the line starts with. `get` has one heading for each kind.
    fn heading(&self, line: &str) -> String {
        if let Some(arguments) = line.strip_prefix("get ") {
            return format!("muster get ({})", arguments.split(' ').next().unwrap());
        }
        let line = format!("muster {line} ");
        let verbs = self.verbs.iter().filter(|verb| line.starts_with(&format!("{verb} ")));
        verbs.max_by_key(|verb| verb.len()).expect(&line).clone()
    }
}

pub fn released_path(scenario: &str) -> PathBuf {
    own_folder().join(format!("released/{scenario}.txt"))
}

/// Returns the elements of an array, or none for any other value.
pub fn items(list: &Value) -> &[Value] {
    list.as_array().map(Vec::as_slice).unwrap_or_default()
}

/// Returns whether an element of the list has a value other than null at this JSON pointer.
pub fn any_has(list: &Value, pointer: &str) -> bool {
    items(list).iter().any(|item| item.pointer(pointer).is_some_and(|value| !value.is_null()))
}

fn own_folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/answers")
}

/// Unlike `until`, this shows the last answer, in which a renamed field is visible.
async fn wait_for_answer(
    what: &str,
    ask: impl AsyncFn() -> Result<Value, String>,
    is_ready: impl Fn(&Value) -> bool,
) -> Value {
    let start = Instant::now();
    loop {
        let last = match ask().await {
            Ok(answer) if is_ready(&answer) => return answer,
            Ok(answer) => answer.to_string(),
            Err(failure) => failure,
        };
        assert!(start.elapsed() < PATIENCE, "`{what}` never gave the expected answer; the last was {last}");
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
