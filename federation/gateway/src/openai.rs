//! OpenAI's API below `/v1`: lists the caller's models, and finds the Service that a request's `model` names.

use std::collections::BTreeSet;
use std::sync::Arc;

use axum::body::Body;
use bytes::Bytes;
use http::header::{CONTENT_LENGTH, CONTENT_TYPE, TRANSFER_ENCODING};
use http::request::Parts;
use http::{HeaderValue, Method, Request, Response, StatusCode};
use hyper::body::Incoming;
use muster_api::gateway::Caller;
use muster_mutant::mutant;
use serde_json::{Value, json};

use crate::bodies::{BODY_MAX_BYTES, Room};
use crate::heads;
use crate::prompt::{PATHS, Prompt};
use crate::proxy::{Passage, Proxy};
use crate::refusal::{Refusal, TOKEN_ADVICE};
use crate::replay::Payload;
use crate::routes::Routes;
use crate::visit::{Admission, Visit};

const MODELS: &str = "/v1/models";
/// The length of `NAMESPACE/NAME` at most.
const ID_MAX_BYTES: usize = 127;

/// The part of the gateway that serves `/v1`.
pub struct OpenAi {
    proxy: Arc<Proxy>,
    for_users: Room,
    /// Callers without a token cannot take the room of the others.
    for_strangers: Room,
}

/// A token that the hub knows, or the reason why the caller may use only public models.
type Login = Result<User, Refusal>;

struct User {
    name: String,
    caller: Caller,
}

impl OpenAi {
    pub fn new(proxy: Arc<Proxy>) -> OpenAi {
        OpenAi {
            proxy,
            for_users: Room::new(16 * BODY_MAX_BYTES),
            for_strangers: Room::new(4 * BODY_MAX_BYTES),
        }
    }

    /// Whether a path is OpenAI's. The Services of a namespace `v1` keep theirs.
    pub fn takes(&self, path: &str) -> bool {
        let Some(rest) = path.strip_prefix("/v1/") else { return false };
        let first = rest.split('/').next().unwrap_or_default();
        if PATHS.contains(&path) || first == "models" {
            return self.proxy.routes.get(&format!("v1/{first}")).is_none();
        }
        !self.proxy.routes.has_namespace("v1")
    }

    pub async fn answer(
        &self,
        request: Request<Incoming>,
        visit: &Arc<Visit>,
    ) -> Result<Response<Body>, Refusal> {
        let (head, body) = request.into_parts();
        let path = head.uri.path();
        let lists = path.strip_prefix(MODELS).filter(|rest| rest.is_empty() || rest.starts_with('/'));
        let is_served = if lists.is_some() {
            head.method == Method::GET
        } else {
            head.method == Method::POST && PATHS.contains(&path)
        };
        if !is_served {
            return Err(unknown_path());
        }
        self.proxy.routes.wait_for_models().await?;
        let login = self.login(&head).await?;
        match lists {
            Some(rest) => self.list(&login, &rest.trim_matches('/').replace("%2F", "/")).await,
            None => self.pass(&login, head, visit.watch(body, ()), visit).await,
        }
    }

    /// Fails if the caller can use no model at all, so that its body is not read.
    async fn login(&self, head: &Parts) -> Result<Login, Refusal> {
        // OpenAI's clients insist on a key, so callers of public models send any word.
        let login = match heads::token(&head.headers).filter(|token| heads::may_be_of_hub(token)) {
            Some(token) => {
                let caller = Caller { token: token.to_owned(), service: String::new(), for_models: true };
                self.proxy.callers.admit(&caller).await.map(|grant| User { name: grant.user.clone(), caller })
            }
            None => Err(Refusal::new(
                StatusCode::UNAUTHORIZED,
                format!("{TOKEN_ADVICE}; `muster auth key` issues one"),
            )),
        };
        match login {
            Err(refusal) if public_models(&self.proxy.routes, Caller::ALL_MODELS).is_empty() => {
                self.proxy.metrics.denials.inc();
                Err(refusal)
            }
            login => Ok(login),
        }
    }

    async fn list(&self, login: &Login, wanted: &str) -> Result<Response<Body>, Refusal> {
        let own = match login {
            Ok(User { caller, .. }) => {
                let all = Caller { service: Caller::ALL_MODELS.to_owned(), ..caller.clone() };
                self.proxy.callers.check(&all).await?.services.clone()
            }
            Err(_) => Vec::new(),
        };
        let models = listed(&own, &public_models(&self.proxy.routes, Caller::ALL_MODELS));
        let answer = match wanted {
            "" => {
                json!({"object": "list", "data": Vec::from_iter(models.into_iter().map(|(_, model)| model))})
            }
            _ => {
                let found = models.into_iter().find(|(id, model)| *id == wanted || model["id"] == wanted);
                found.ok_or_else(|| unknown_model(login))?.1
            }
        };
        let response = Response::builder().header(CONTENT_TYPE, "application/json");
        Ok(response.body(answer.to_string().into()).expect("the header is constant"))
    }

    async fn pass(
        &self,
        login: &Login,
        mut head: Parts,
        body: Body,
        visit: &Arc<Visit>,
    ) -> Result<Response<Body>, Refusal> {
        let mut held = match login {
            Ok(user) => self.for_users.read(&user.name, body).await?,
            Err(_) => self.for_strangers.read(&visit.peer.to_string(), body).await?,
        };
        let prompt = Prompt::read(&held.bytes).map_err(|why| Refusal::new(StatusCode::BAD_REQUEST, why))?;
        let no_model =
            || Refusal::new(StatusCode::BAD_REQUEST, "model: must be a name; GET /v1/models lists them");
        let admitted = self.admit(login, &prompt.model().ok_or_else(no_model)?).await;
        self.proxy.metrics.denials.inc_by(admitted.is_err().into());
        let admission = admitted?;

        let route = admission.service.route();
        let prefix = prompt.prefix(self.proxy.hasher_for(&route.id));
        let rewritten = prompt.for_replica(name_of(&route.id));
        if let Some(body) = rewritten.body {
            held.bytes = body;
        }
        head.headers.remove(TRANSFER_ENCODING);
        head.headers.insert(CONTENT_LENGTH, held.bytes.len().into());
        // `curl -d` calls its body a form, which servers would refuse.
        head.headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        heads::address_replica(&mut head);
        let payload = Payload::Whole(Bytes::from_owner(held));
        self.proxy
            .pass(admission, Passage { head, payload, prefix, hides_usage: rewritten.hides_usage }, visit)
            .await
    }

    /// Finds the Service. Those that the caller has a right to come before public ones, which any team can create.
    async fn admit(&self, login: &Login, model: &str) -> Result<Admission, Refusal> {
        if model.is_empty() || model == Caller::ALL_MODELS || model.len() > ID_MAX_BYTES {
            return Err(unknown_model(login));
        }
        let routes = &self.proxy.routes;
        if let Ok(User { caller, .. }) = login {
            let caller = Caller { service: model.to_owned(), ..caller.clone() };
            match self.proxy.callers.admit(&caller).await {
                Ok(grant) => {
                    let service = routes.wait_for(only(&grant.services)?).await;
                    return Ok(Admission::of(service.ok_or_else(|| unknown_model(login))?, caller, &grant));
                }
                Err(refusal) if refusal.status == StatusCode::NOT_FOUND => {}
                Err(refusal) => return Err(refusal),
            }
        }
        let public = public_models(routes, model);
        if public.is_empty() {
            return Err(unknown_model(login));
        }
        routes.get(only(&public)?).map(Admission::public).ok_or_else(|| unknown_model(login))
    }
}

/// Returns the ids of the public models with this id or name, or of all.
fn public_models(routes: &Routes, model: &str) -> Vec<String> {
    routes.ids(|route| {
        let is_open = route.public || mutant!(private_models_are_public);
        is_open && route.is_model && [Caller::ALL_MODELS, &route.id, name_of(&route.id)].contains(&model)
    })
}

/// Returns the ids of the Services, each with its entry. An entry has the shortest name that selects its Service.
fn listed(own: &[String], public: &[String]) -> Vec<(String, Value)> {
    let entry = |id: &String| {
        let (namespace, name) = id.split_once('/').unwrap_or_default();
        let named = |ids: &[String]| Vec::from_iter(ids.iter().filter(|id| name_of(id) == name).cloned());
        let selected = Some(named(own)).filter(|ids| !ids.is_empty()).unwrap_or_else(|| named(public));
        let shortest = if selected == std::slice::from_ref(id) { name } else { id };
        (id.clone(), json!({"id": shortest, "object": "model", "created": 0, "owned_by": namespace}))
    };
    BTreeSet::from_iter(own.iter().chain(public)).into_iter().map(entry).collect()
}

fn only(ids: &[String]) -> Result<&str, Refusal> {
    match ids {
        [id] => Ok(id),
        _ => {
            let message = format!("model: several teams have this name; write one of {}", ids.join(", "));
            Err(Refusal::new(StatusCode::BAD_REQUEST, message).with_code("model_ambiguous"))
        }
    }
}

fn name_of(id: &str) -> &str {
    id.rsplit('/').next().unwrap_or(id)
}

/// A model that does not exist and one of another team get the same answer.
fn unknown_model(login: &Login) -> Refusal {
    let message = "model: it does not exist, or you may not call it; GET /v1/models lists yours";
    let missing = Refusal::new(StatusCode::NOT_FOUND, message).with_code("model_not_found");
    login.as_ref().err().cloned().unwrap_or(missing)
}

fn unknown_path() -> Refusal {
    let message = format!(
        "/v1 serves GET {MODELS} and POST {}; a server's other paths are below /NAMESPACE/NAME",
        PATHS.join(", ")
    );
    Refusal::new(StatusCode::NOT_FOUND, message).with_code("unknown_url")
}

#[cfg(test)]
mod tests {
    use muster_api::gateway::ServiceRoute;

    use super::*;
    use crate::metrics::Metrics;

    #[test]
    fn a_model_is_listed_under_the_shortest_name_that_selects_it() {
        let own = ["a/chat", "a/twin", "b/twin"].map(str::to_owned);
        let public = ["c/chat", "c/open", "a/twin"].map(str::to_owned);
        let names = Vec::from_iter(listed(&own, &public).into_iter().map(|(_, model)| model["id"].clone()));
        assert_eq!(names, ["chat", "a/twin", "b/twin", "c/chat", "open"]);
    }

    #[test]
    fn a_stranger_finds_only_public_models() {
        let route = |id: &str, public, is_model| ServiceRoute {
            id: id.to_owned(),
            public,
            is_model,
            ..ServiceRoute::default()
        };
        let routes = Routes::default();
        routes.replace(
            vec![route("a/m", false, true), route("b/m", true, true), route("c/m", true, false)],
            &Metrics::new(),
        );
        assert_eq!(public_models(&routes, "m"), ["b/m"]);
        assert!(public_models(&routes, "a/m").is_empty());
    }

    #[test]
    #[cfg(debug_assertions)]
    fn the_mutant_of_public_models_is_caught() {
        muster_mutant::mutants::assert_each_is_caught(&[(
            "private_models_are_public",
            a_stranger_finds_only_public_models,
        )]);
    }
}
