//! The routes of models. They are the only way to change one, and moving an alias has a right of its own.

use http::Method;
use muster_api::common::{NamespaceQuery, Success};
use muster_api::models::{AliasRequest, ModelList, RegisterRequest};
use muster_api::routes;
use muster_kubeapi::access::Action;
use muster_kubeapi::status::Status;
use muster_kubeapi::validate::names;
use muster_model::{Key, ModelStep, MoveAlias, Rejection, kinds};
use muster_views::models as views;

use super::console::listing;
use super::files::outputs;
use crate::api::access::authz;
use crate::api::access::permit::Need;
use crate::api::http::call::{Call, parsed};
use crate::api::http::query;
use crate::api::http::refusal::{self, invalid};
use crate::api::http::respond::{self, Answered};
use crate::api::storage::versions;

/// One of these routes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ModelVerb {
    List,
    Show(Key),
    Register(Key),
    MoveAlias(Key, String),
    /// Delete a version, or the whole model.
    Delete(Key, Option<String>),
}

pub fn route(method: &Method, path: &[&str]) -> Option<(ModelVerb, Method)> {
    Some(match *path {
        ["models"] => (ModelVerb::List, Method::GET),
        ["namespaces", namespace, "models", name] if method == Method::DELETE => {
            (ModelVerb::Delete(Key::model(namespace, name), None), Method::DELETE)
        }
        ["namespaces", namespace, "models", name] => {
            (ModelVerb::Show(Key::model(namespace, name)), Method::GET)
        }
        ["namespaces", namespace, "models", name, "versions"] => {
            (ModelVerb::Register(Key::model(namespace, name)), Method::POST)
        }
        ["namespaces", namespace, "models", name, "versions", number] => {
            (ModelVerb::Delete(Key::model(namespace, name), Some(number.to_owned())), Method::DELETE)
        }
        ["namespaces", namespace, "models", name, "aliases", alias] => {
            (ModelVerb::MoveAlias(Key::model(namespace, name), alias.to_owned()), Method::POST)
        }
        _ => return None,
    })
}

pub fn need(verb: &ModelVerb) -> Need {
    let (word, key) = match verb {
        ModelVerb::List => return Need::Filtered(Action::new("list", kinds::MODEL)),
        ModelVerb::Show(key) => ("get", key),
        ModelVerb::Register(key) => ("create", key),
        ModelVerb::MoveAlias(key, _) => ("promote", key),
        ModelVerb::Delete(key, _) => ("delete", key),
    };
    Need::Right(Action::new(word, kinds::MODEL).within(&key.namespace).named(&key.name))
}

pub async fn answer(call: &Call, verb: ModelVerb, body: &[u8]) -> Answered {
    match verb {
        ModelVerb::List => list(call).await,
        ModelVerb::Show(key) => {
            let state = call.newest().await?;
            let model = state.model(&key.namespace, &key.name);
            let model = model.ok_or_else(|| refusal::of_apply(&Rejection::NotFound(key.clone())))?;
            respond::answer(&routes::MODEL, &views::detail(&state, &key, model, &readable_jobs(call)))
        }
        ModelVerb::Register(key) => register(call, &key, &parsed(body)?).await,
        ModelVerb::MoveAlias(key, alias) => move_alias(call, &key, &alias, &parsed(body)?).await,
        ModelVerb::Delete(key, version) => delete(call, &key, version.as_deref()).await,
    }
}

fn readable_jobs(call: &Call) -> muster_kubeapi::access::Visibility {
    authz::grants(call).visibility("get")
}

async fn list(call: &Call) -> Answered {
    let query: NamespaceQuery = query::of(call)?;
    let state = call.newest().await?;
    let visible = listing::visibility(call).within(query.namespace.as_deref());
    let models = muster_views::listing::listed(&state, &visible, kinds::MODEL);
    let items = models.filter_map(|object| Some(views::summary(&object.key, object.model()?))).collect();
    respond::answer(&routes::MODELS, &ModelList { items })
}

async fn register(call: &Call, key: &Key, request: &RegisterRequest) -> Answered {
    // Only outputs have other names than their digest.
    if !request.tree.starts_with("sha256:") {
        authz::require(call, &outputs::right(&key.namespace))?;
    }
    let model = Box::pin(versions::register(call, key, request)).await?;
    let newest = views::detail(&call.api.hub.stale(), key, &model, &readable_jobs(call)).versions.pop();
    respond::answer(
        &routes::REGISTER_MODEL,
        &newest.ok_or_else(|| Status::internal("no version was stored"))?,
    )
}

async fn move_alias(call: &Call, key: &Key, alias: &str, request: &AliasRequest) -> Answered {
    // The first letter tells an alias from a version.
    if let Some(rule) = names::dns_1035_label(alias).first() {
        return Err(invalid("alias", rule));
    }
    let change = MoveAlias {
        alias: alias.into(),
        expected: request.expected,
        to: request.version,
        is_rollback: request.rollback,
    };
    let model = versions::change(call, key, ModelStep::Move(change)).await?;
    respond::answer(
        &routes::MOVE_ALIAS,
        &views::detail(&call.api.hub.stale(), key, &model, &readable_jobs(call)),
    )
}

async fn delete(call: &Call, key: &Key, version: Option<&str>) -> Answered {
    let number =
        version.map(str::parse::<u32>).transpose().map_err(|_| invalid("version", "must be a number"))?;
    // Apply checks aliases and jobs, including replicas, but cannot read templates.
    let owners = views::template_users(&call.newest().await?, key);
    if let Some((used, owner)) = owners.iter().find(|(used, _)| number.is_none_or(|number| number == *used)) {
        return Err(invalid(
            "version",
            &format!("{used} is in use by {}; change or delete that first", views::reference(owner)),
        ));
    }
    versions::change(call, key, number.map_or(ModelStep::Delete, ModelStep::DeleteVersion)).await?;
    respond::answer(&routes::DELETE_MODEL, &Success::new())
}
