//! A federation with the Service `default/web`.

use std::path::Path;

use axum::body::Body;
use bytes::Bytes;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use muster_e2e::local::web::{self, Caller};
use muster_e2e::local::{Federation, Options, until};
use serde_json::{Value, json};
use tokio::process::Child;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;

use crate::terminal::Terminal;

pub struct World {
    pub federation: Federation,
    pub shell: Terminal,
    pub admin: Caller,
}

/// A request that stays open until it is dropped.
pub struct OpenEcho {
    input: mpsc::Sender<std::io::Result<Bytes>>,
    output: Incoming,
}

/// Returns a Pod that answers with its name.
pub fn pod(name: &str) -> Value {
    web::pod(Path::new(env!("CARGO_BIN_EXE_bench")), name)
}

/// Returns a Deployment whose replicas give this answer. Their members choose their ports.
pub fn deployment(answer: &str) -> Value {
    let mut pod = pod(answer);
    let container = &mut pod["spec"]["containers"][0];
    container["env"] = json!([{"name": "ANSWER", "value": answer}]);
    container["readinessProbe"] = json!({"httpGet": {"port": "http"}, "periodSeconds": 1});
    web::deployment(&pod)
}

impl World {
    pub async fn new(controllers: u8) -> Option<World> {
        let args = vec![format!("--controllers={controllers}")];
        let federation = Federation::start_in_memory(&Options { args, ..Options::steady() });
        let shell = Terminal::new(&federation).await?;
        let world = World { admin: Caller::admin(&federation, "default/web"), federation, shell };
        world.apply(&web::service()).await;
        Some(world)
    }

    /// Runs a line as the administrator, and returns its output.
    pub async fn run(&self, line: &str) -> String {
        self.shell.ok("admin", line, "").await
    }

    pub async fn apply(&self, object: &Value) {
        self.shell.write("object.json", &object.to_string());
        self.run("muster apply -f object.json").await;
    }

    /// Starts a Pod on a member, and waits until it gets requests.
    pub async fn start_pod(&self, name: &str, member: &str) {
        let mut pod = pod(name);
        pod["spec"]["nodeSelector"] = json!({"muster.sh/cluster": member});
        self.apply(&pod).await;
        self.admin.wait_for(&format!("200 {name}")).await;
    }

    /// Starts the gateway `second` with the least rights, and returns its URL.
    pub async fn second_gateway(&self, flags: &str) -> (Child, String) {
        self.run("muster user add second --out second").await;
        self.run("kubectl create clusterrolebinding second --clusterrole muster:gateway --user second").await;
        let line = format!(
            "exec muster gateway --name second --listen 127.0.0.1:0 --tunnel-listen 127.0.0.1:0 {flags}"
        );
        let child = self.shell.command("second", &line).spawn().unwrap();
        let stored =
            until("a Gateway", || self.federation.get("/apis/muster.sh/v1alpha1/gateways/second")).await;
        (child, stored["spec"]["url"].as_str().unwrap().to_owned())
    }

    /// Creates a ServiceAccount with a role in a namespace, and returns its token.
    pub async fn token(&self, namespace: &str, name: &str, role: &str) -> String {
        let create = format!("kubectl -n {namespace} create");
        self.run(&format!("{create} serviceaccount {name}")).await;
        self.run(&format!(
            "{create} rolebinding {name} --clusterrole {role} --serviceaccount {namespace}:{name}"
        ))
        .await;
        self.run(&format!("{create} token {name}")).await.trim().to_owned()
    }

    /// Waits until the Service's row in `muster services` passes a check.
    pub async fn wait_for_row(&self, what: &str, check: impl Fn(&Value) -> bool) -> Value {
        until(what, || async {
            Some(self.federation.get("/muster/v1/services").await?["services"][0].take()).filter(&check)
        })
        .await
    }
}

impl OpenEcho {
    pub async fn open(caller: &Caller) -> OpenEcho {
        let (input, parts) = mpsc::channel(1);
        let response =
            caller.open("/echo", Some(Body::from_stream(ReceiverStream::new(parts)))).await.unwrap();
        assert_eq!(response.status(), 200);
        OpenEcho { input, output: response.into_body() }
    }

    /// Whether one more byte goes to the replica and back.
    pub async fn is_alive(&mut self) -> bool {
        self.input.send(Ok("x".into())).await.is_ok() && matches!(self.output.frame().await, Some(Ok(_)))
    }

    /// Waits until the other side ends the request.
    pub async fn wait_for_end(mut self) {
        let end = tokio::time::timeout(crate::terminal::PATIENCE, self.output.frame()).await.unwrap();
        assert!(matches!(end, Some(Err(_))), "{end:?}");
    }
}
