//! A federation with the members `site` and `cloud`, and its users.

use std::cell::RefCell;
use std::path::Path;
use std::time::Duration;

use http::Method;
use muster::client::{Api, Kubeconfig};
use muster_e2e::local::{Federation, Options, job, muster_exe, until_within};
use serde_json::{Value, json};

pub const SLEEP: &str = "exec sleep 600";
/// It only matters on a starved machine.
const PATIENCE: Duration = Duration::from_secs(90);

pub struct Site {
    pub admin: User,
    pub federation: Federation,
}

pub struct User(pub Api);

/// Shows the last answer if a wait fails.
struct LastAnswer(RefCell<String>);

impl Site {
    pub fn start(replicas: u8) -> Site {
        let members = inputs("members.yaml");
        let args = vec![format!("--controllers={replicas}"), format!("--members={members}")];
        let env = vec![("MUSTER_GPU_SAMPLE_INTERVAL".to_owned(), "1s".to_owned())];
        let federation = Federation::start_in_memory(&Options { args, env, ..Options::steady() });
        Site { admin: User(federation.api()), federation }
    }

    /// Runs a verb as the administrator, and returns its output.
    pub async fn muster(&self, line: &str) -> String {
        let mut command = tokio::process::Command::new(muster_exe());
        command.args(line.split(' ')).env("KUBECONFIG", self.federation.dir.join("kubeconfig"));
        let output = command.output().await.unwrap();
        assert!(output.status.success(), "muster {line}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    /// Adds a team with the namespace of its name, and returns its member.
    pub async fn team(&self, team: &str, member: &str) -> User {
        self.muster(&format!("team add {team} --member {member}")).await;
        self.user(member).await
    }

    pub async fn user(&self, name: &str) -> User {
        User::named(&self.federation, name).await
    }
}

impl User {
    /// Returns a user with a new token.
    pub async fn named(federation: &Federation, name: &str) -> User {
        let login = User(federation.api()).post("/muster/v1/credentials", &json!({"user": name})).await;
        let text = std::fs::read_to_string(federation.dir.join("kubeconfig")).unwrap();
        let mut target = Kubeconfig::parse(&text).unwrap().target(None).unwrap();
        target.identity = None;
        target.token = login["token"].as_str().map(str::to_owned);
        User(Api::new(&target).unwrap())
    }

    /// Returns the code and the body of an answer.
    pub async fn ask(&self, method: Method, path: &str, body: Option<&Value>) -> (u16, Value) {
        let reply = self.0.request(method, path, body).await.unwrap();
        (reply.status.as_u16(), serde_json::from_slice(&reply.body).unwrap())
    }

    /// Asks for a path below `/muster/v1`.
    pub async fn try_view(&self, view: &str) -> (u16, Value) {
        self.ask(Method::GET, &format!("/muster/v1/{view}"), None).await
    }

    pub async fn view(&self, view: &str) -> Value {
        self.wait_for(view, |_| true).await
    }

    pub async fn wait_for(&self, view: &str, is_ready: impl Fn(&Value) -> bool) -> Value {
        let last = LastAnswer(RefCell::default());
        let look = || async {
            let (code, answer) = self.try_view(view).await;
            last.0.replace(answer.to_string());
            (code == 200 && is_ready(&answer)).then_some(answer)
        };
        until_within(PATIENCE, view, look).await
    }

    /// Waits until a Job has a state, and returns its page.
    pub async fn wait_for_job(&self, namespace: &str, name: &str, state: &str) -> Value {
        self.wait_for(&format!("namespaces/{namespace}/jobs/{name}"), |job| job["state"] == state).await
    }

    pub async fn post(&self, path: &str, body: &Value) -> Value {
        let (code, answer) = self.ask(Method::POST, path, Some(body)).await;
        assert!(code < 300, "{path}: {answer}");
        answer
    }

    pub async fn submit(&self, namespace: &str, job: &Value) {
        self.post(&format!("/apis/batch/v1/namespaces/{namespace}/jobs"), job).await;
    }

    pub async fn review(&self, namespace: &str, text: &str) -> Value {
        self.post(&format!("/muster/v1/namespaces/{namespace}/manifestreviews"), &json!({"text": text})).await
    }

    /// Sends a request that the hub has offered, as the console does. Returns the code and the body.
    pub async fn try_send(&self, request: &Value) -> (u16, String) {
        let text = |field: &str| request[field].as_str().unwrap_or_else(|| panic!("no {field} in {request}"));
        let body = Some((text("contentType"), request["body"].to_string().into()));
        let method = text("method").parse().unwrap();
        let reply = self.0.request_as(method, text("path"), "application/json", body).await.unwrap();
        (reply.status.as_u16(), String::from_utf8_lossy(&reply.body).into_owned())
    }

    pub async fn send(&self, request: &Value) {
        let (code, body) = self.try_send(request).await;
        assert!(code < 300, "{request}: {body}");
    }
}

impl Drop for LastAnswer {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("the last answer was {}", self.0.borrow());
        }
    }
}

/// Returns the path of a file that the scenarios of `answers` use too.
pub fn inputs(name: &str) -> String {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/answers/inputs").join(name).display().to_string()
}

/// Returns one field of each element of a list.
pub fn column<'a>(list: &'a Value, field: &str) -> Vec<&'a str> {
    list.as_array().unwrap().iter().map(|item| item[field].as_str().unwrap_or_default()).collect()
}

/// Returns the element of a list that has this value in a field, or null.
pub fn entry<'a>(list: &'a Value, field: &str, value: &str) -> &'a Value {
    list.as_array().into_iter().flatten().find(|item| item[field] == value).unwrap_or(&Value::Null)
}

pub fn queued(mut job: Value, queue: &str) -> Value {
    job["metadata"]["labels"]["kueue.x-k8s.io/queue-name"] = json!(queue);
    job
}

pub fn suspended(name: &str, gpus: u32) -> Value {
    let mut job = job(name, SLEEP, gpus);
    job["spec"]["suspend"] = json!(true);
    job
}

/// Returns a spread Job of four indexes with one GPU each, which are not tried again.
pub fn array(name: &str, script: &str) -> Value {
    let mut job = job(name, script, 1);
    job["metadata"]["annotations"] = json!({"muster.sh/gang": "false"});
    job["spec"]["completionMode"] = json!("Indexed");
    job["spec"]["completions"] = json!(4);
    job["spec"]["parallelism"] = json!(4);
    job["spec"]["backoffLimitPerIndex"] = json!(0);
    job
}
