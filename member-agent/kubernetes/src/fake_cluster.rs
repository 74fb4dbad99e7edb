//! An in-memory API server for tests. Its watches send no events, so clients must relist to see changes.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;

use http::{Method, Request, Response, Uri};
use http_body_util::BodyExt;
use kube::Client;
use kube::client::Body;
use muster_backend::{Documents, PodId, PodIdentity, PodSpec, TeamCache};
use muster_model::{label, marker};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::sync::watch;

use crate::api::calls::Calls;
use crate::{FenceConfig, KubernetesBackend, KubernetesSettings};

/// The object name of [`pod`].
pub(crate) const NAME: &str = "job-abcde";

/// A pod of the Node `n`.
pub(crate) fn pod() -> PodSpec {
    PodSpec {
        id: PodId::parse("u-7-0-0").unwrap(),
        identity: PodIdentity {
            name: NAME.to_owned(),
            namespace: "team".to_owned(),
            job: "job".to_owned(),
            job_uid: "u".to_owned(),
            epoch: "7".to_owned(),
            index: None,
            gpus: Vec::new(),
        },
        node: "n".to_owned(),
        template: json!({"spec": {"containers": [{"name": "main", "image": "i"}]}}),
        gang: None,
        documents: Documents::default(),
        fence: None,
        data: Vec::new(),
        service: None,
        given_labels: Vec::new(),
        files: None,
        gpu_access: muster_backend::GpuAccess::default(),
        volumes: muster_backend::volumes::PodVolumes::default(),
    }
}

/// A code and a body; none: no answer ever comes.
pub(crate) type Answer = Option<(u16, String)>;

/// A client whose requests are answered by a function of method, address and body.
pub(crate) fn calls(answer: impl Fn(&Method, &Uri, Value) -> Answer + Send + Sync + 'static) -> Calls {
    let answer = Arc::new(answer);
    let serve = move |request: Request<Body>| {
        let answer = answer.clone();
        async move {
            let (head, body) = request.into_parts();
            let body = body.collect().await.expect("a body").to_bytes();
            let body = serde_json::from_slice(&body).unwrap_or_default();
            let Some((code, text)) = answer(&head.method, &head.uri, body) else {
                return std::future::pending().await;
            };
            let response = Response::builder().status(code).body(Body::from(text.into_bytes()));
            Ok::<_, Infallible>(response.expect("a response"))
        }
    };
    Calls { client: Client::new(tower::service_fn(serve), "default") }
}

/// A refusal as the API server words it.
pub(crate) fn refused(code: u16, reason: &str) -> Answer {
    let status =
        json!({"kind": "Status", "status": "Failure", "message": reason, "reason": reason, "code": code});
    Some((code, status.to_string()))
}

/// A mutating webhook, applied when a Pod is created.
pub(crate) type Webhook = fn(&mut Value);

/// A cluster without Nodes, on which the agent has no rights for Jobs.
#[derive(Clone)]
pub(crate) struct FakeCluster {
    /// Pods by name.
    pub(crate) pods: watch::Sender<BTreeMap<String, Value>>,
    webhook: Webhook,
}

impl FakeCluster {
    pub(crate) fn new(webhook: Webhook) -> FakeCluster {
        FakeCluster { pods: watch::Sender::default(), webhook }
    }

    /// Opens the backend of member `m` on this cluster, with the state in `folder`.
    pub(crate) fn member(&self, folder: &TempDir) -> KubernetesBackend {
        let way = watch::Sender::new(false);
        let fence = FenceConfig { address: "127.0.0.1:0".to_owned(), image: "muster".to_owned() };
        let settings = KubernetesSettings { fence: Some(fence), ..KubernetesSettings::default() };
        KubernetesBackend::over(self.calls(), way, "m", folder.path(), settings, TeamCache::default())
            .unwrap()
    }

    pub(crate) fn calls(&self) -> Calls {
        let cluster = self.clone();
        calls(move |method, uri, body| cluster.answer(method, uri, body))
    }

    pub(crate) fn answer(&self, method: &Method, uri: &Uri, body: Value) -> Answer {
        let name = uri.path().split_once("/pods/").map(|(_, name)| name);
        let asks_for = |what: &str| uri.query().is_some_and(|query| query.contains(what));
        let answer = match (method, name) {
            _ if uri.path().contains("/jobs") => return refused(403, "Forbidden"),
            (&Method::GET, None) if asks_for("watch=true") => return None,
            (&Method::GET, None) if uri.path().ends_with("/pods") => Some(self.list()),
            // Lists of other kinds are empty, and every get by name succeeds.
            (&Method::GET, None) => {
                Some(json!({"metadata": {"uid": "cluster", "labels": {label::OWNER: "m"}}, "items": []}))
            }
            (&Method::GET, Some(name)) => self.pods.borrow().get(name).cloned(),
            (&Method::POST, None) if uri.path().ends_with("/pods") && !asks_for("dryRun") => {
                self.create(body)
            }
            // A Pod with the label `budget` stands for one that a disruption budget protects.
            (&Method::POST, Some(path)) if path.ends_with("/eviction") => {
                if self.pods.borrow()[NAME]["metadata"]["labels"]["budget"].is_string() {
                    return refused(429, "TooManyRequests");
                }
                Some(json!({"kind": "Status", "status": "Success", "code": 201}))
            }
            (&Method::DELETE, Some(name)) => self.change(name, |pod| {
                pod["metadata"]["deletionTimestamp"] = json!("2026-11-21T10:00:05Z");
            }),
            (&Method::PATCH, Some(name)) => self.change(name, |pod| patch(pod, &body)),
            _ => Some(body),
        };
        answer.map_or_else(|| refused(404, "NotFound"), |answer| Some((200, answer.to_string())))
    }

    fn list(&self) -> Value {
        json!({"metadata": {"resourceVersion": "1"}, "items": self.pods.borrow().values().collect::<Vec<_>>()})
    }

    fn create(&self, mut pod: Value) -> Option<Value> {
        (pod["metadata"]["uid"], pod["metadata"]["resourceVersion"]) = (json!("u"), json!("2"));
        (self.webhook)(&mut pod);
        let name = pod["metadata"]["name"].as_str()?.to_owned();
        self.pods.send_modify(|pods| drop(pods.insert(name, pod.clone())));
        Some(pod)
    }

    /// Changes a Pod; one that is deleted goes when nothing holds it.
    fn change(&self, name: &str, change: impl FnOnce(&mut Value)) -> Option<Value> {
        let mut pod = self.pods.borrow().get(name).cloned()?;
        change(&mut pod);
        let version = pod["metadata"]["resourceVersion"].as_str()?.parse::<u64>().ok()? + 1;
        pod["metadata"]["resourceVersion"] = json!(version.to_string());
        let is_held = pod["metadata"]["finalizers"].as_array().is_some_and(|names| !names.is_empty())
            || pod["spec"]["nodeName"].is_string();
        self.pods.send_modify(|pods| {
            pods.insert(name.to_owned(), pod.clone());
            if pod["metadata"]["deletionTimestamp"].is_string() && !is_held {
                pods.remove(name);
            }
        });
        Some(pod)
    }
}

/// Applies the patches that the agent uses: gate, finalizer, labels and annotations.
fn patch(pod: &mut Value, patch: &Value) {
    for map in ["labels", "annotations"] {
        for (name, text) in patch["metadata"][map].as_object().into_iter().flatten() {
            pod["metadata"][map][name] = text.clone();
        }
    }
    if patch["spec"]["schedulingGates"].is_array()
        && let Some(gates) = pod["spec"]["schedulingGates"].as_array_mut()
    {
        gates.retain(|gate| gate["name"] != marker::START_GATE);
    }
    if patch["metadata"]["$deleteFromPrimitiveList/finalizers"].is_array()
        && let Some(finalizers) = pod["metadata"]["finalizers"].as_array_mut()
    {
        finalizers.retain(|name| *name != marker::ATTEMPT_FINALIZER);
    }
}
