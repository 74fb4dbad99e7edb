//! Finds the replicas of a Deployment or an InferenceService, for `why`, `logs` and `serve`.

use http::Method;
use muster_api::url::{escape, with_query};
use muster_model::{annotation, label};
use serde_json::Value;

use crate::client::Api;
use crate::exit::Failure;
use crate::verbs::print::screen::harmless;

/// A Deployment or an InferenceService of the client's namespace.
pub struct Server<'a> {
    kind: &'static ServerKind,
    name: &'a str,
}

struct ServerKind {
    words: [&'static str; 3],
    api: &'static str,
    /// The label of its replicas that holds its name.
    label: &'static str,
}

const DEPLOYMENT: ServerKind = ServerKind {
    words: ["deployments", "deployment", "deploy"],
    api: "/apis/apps/v1",
    label: label::DEPLOYMENT,
};
const INFERENCE_SERVICE: ServerKind = ServerKind {
    words: ["inferenceservices", "inferenceservice", "isvc"],
    api: "/apis/serving.kserve.io/v1beta1",
    label: "serving.kserve.io/inferenceservice",
};

impl<'a> Server<'a> {
    /// Parses a reference such as `deployment.apps/web` or `isvc/chat`.
    pub fn parse(reference: &'a str) -> Option<Server<'a>> {
        let (kind, name) = reference.split_once('/')?;
        let word = kind.split('.').next()?.to_ascii_lowercase();
        let kind =
            [&DEPLOYMENT, &INFERENCE_SERVICE].into_iter().find(|kind| kind.words.contains(&word.as_str()))?;
        Some(Server { kind, name })
    }

    /// Returns the name in a reference to an InferenceService.
    pub fn inference_service_in(reference: &'a str) -> Option<&'a str> {
        let server = Server::parse(reference)?;
        (server.kind.words == INFERENCE_SERVICE.words).then_some(server.name)
    }

    pub fn inference_service(name: &'a str) -> Server<'a> {
        Server { kind: &INFERENCE_SERVICE, name }
    }

    pub fn deployment(name: &'a str) -> Server<'a> {
        Server { kind: &DEPLOYMENT, name }
    }

    pub async fn read(&self, api: &Api) -> Result<Value, Failure> {
        let ServerKind { words: [plural, ..], api: group, .. } = self.kind;
        let path = format!("{group}/namespaces/{}/{plural}/{}", escape(&api.namespace), escape(self.name));
        api.request(Method::GET, &path, None).await?.json()
    }

    /// Returns its Pods. Those that are not ready come first, and among them the newest.
    pub async fn replicas(&self, api: &Api) -> Result<Vec<Value>, Failure> {
        let selector = ("labelSelector", Some(format!("{}={}", self.kind.label, self.name)));
        let path = with_query(&format!("/api/v1/namespaces/{}/pods", escape(&api.namespace)), [selector]);
        let list = api.request(Method::GET, &path, None).await?.json()?;
        let mut pods = list["items"].as_array().cloned().unwrap_or_default();
        pods.sort_by_cached_key(|pod| {
            (is_ready(pod), std::cmp::Reverse(pod["metadata"]["creationTimestamp"].to_string()))
        });
        Ok(pods)
    }

    /// Says why it has no Pods.
    pub async fn why_none(&self, api: &Api) -> Result<String, Failure> {
        let object = self.read(api).await?;
        let least = &object["spec"]["predictor"]["minReplicas"];
        let sleeps = *least == 0 || object["metadata"]["annotations"][annotation::MIN_REPLICAS] == "0";
        let refused = condition(&object, "ReplicaFailure")
            .or(condition(&object, "Ready").filter(|ready| ready["status"] == "False"));
        let reason = match refused {
            Some(condition) => condition["message"].as_str().unwrap_or_default(),
            None if sleeps => "it is scaled to zero, and the next request wakes it",
            None => "it is scaled to zero",
        };
        Ok(harmless(&format!("{}/{} has no replicas: {reason}", self.kind.words[1], self.name)))
    }
}

pub fn name_of(pod: &Value) -> &str {
    pod["metadata"]["name"].as_str().unwrap_or_default()
}

pub fn is_ready(object: &Value) -> bool {
    condition(object, "Ready").is_some_and(|ready| ready["status"] == "True")
}

pub fn condition<'a>(object: &'a Value, name: &str) -> Option<&'a Value> {
    object["status"]["conditions"].as_array()?.iter().find(|condition| condition["type"] == name)
}
