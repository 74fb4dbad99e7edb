//! The Pod API, served by the leader, which lists the stored Pods and the mirrors of the members' pods.

use bytes::Bytes;
use http::StatusCode;
use muster_kubeapi::list::ListMeta;
use muster_kubeapi::negotiate::Endpoint;
use muster_kubeapi::path::Request;
use muster_kubeapi::resource::{READ_VERBS, Resource, Verb};
use muster_kubeapi::status::Status;
use muster_model::MemberName;

use super::lookup::{find, settled};
use super::{evictions, exec, logs, writes};
use crate::api::access::managers;
use crate::api::http::call::Call;
use crate::api::http::lists::{self, Page};
use crate::api::http::respond::{self, Answered, Wanted};
use crate::api::http::{proxy_out, refusal};
use crate::api::items::item::{Item, Templates};
use crate::api::objects::lost;
use crate::api::objects::members::joined;
use crate::api::watch::source::Source;
use crate::api::watch::stream::{self, Initial, Start};

pub fn are_pods(resource: &Resource) -> bool {
    resource.group.is_empty() && resource.plural == "pods"
}

/// A request about Pods, answered by the leader.
///
/// # Errors
/// 404, 405, 503 without a leader or without contact to the member.
pub async fn answer(call: &Call, request: &Request, body: &Bytes) -> Answered {
    if exec::is_exec(request) {
        return exec::answer(call, request).await;
    }
    if request.subresource.is_none() && !READ_VERBS.contains(&request.verb) {
        return Box::pin(writes::answer(call, request, body)).await;
    }
    let forwarded = match request.verb {
        Verb::Create => Box::pin(proxy_out::write_at_leader(call, body)).await.transpose(),
        _ => proxy_out::at_leader(call, body).await,
    };
    if let Some(answered) = forwarded {
        return answered;
    }
    settled(call).await?;
    match (request.verb, request.subresource.map_or("", |sub| sub.name)) {
        (Verb::Get, "log") => logs::log(call, request).await,
        (Verb::Create, "eviction") => evictions::evict(call, request, body).await,
        (Verb::Get, _) => get(call, request),
        (Verb::List, _) => list(call, request),
        (Verb::Watch, _) => follow(call, request),
        _ => Err(Status::method_not_allowed()),
    }
}

fn get(call: &Call, request: &Request) -> Answered {
    let wanted = Wanted::of(call, Endpoint::Object, &request.query)?;
    let pod = find(call, request)?;
    respond::object(request.resource, &wanted, StatusCode::OK, &Templates::new(&call.api.hub).item(pod))
}

fn list(call: &Call, request: &Request) -> Answered {
    let wanted = Wanted::of(call, Endpoint::Collection, &request.query)?;
    let (version, items) = matching(call, request);
    let page = Page { meta: ListMeta::at(version), items };
    let response = lists::respond(request.resource, &wanted, page, &call.ticket)?;
    Ok(respond::with_warnings(response, out_of_contact(call).as_slice()))
}

/// Warnings about the members whose Pods are out of date, or missing after a change of leader.
fn out_of_contact(call: &Call) -> Vec<String> {
    let state = call.api.hub.stale();
    let warning = |(member, _): (MemberName, _)| match state.silence(&member) {
        Some(silence) => Some(silence.of_member(&member, Some(crate::clock::now()))),
        None if call.api.sessions.outbox(&member).is_some() => None,
        None => {
            Some(format!("out of contact: {member}; Pods there are shown as they last were, or not at all"))
        }
    };
    lost::bounded(joined(&state).into_iter().filter_map(warning))
}

fn matching(call: &Call, request: &Request) -> (u64, Vec<Item>) {
    let filter = managers::filter(call, request);
    let (version, pods) = call.api.mirrors.list(request.namespace.as_deref());
    let mut templates = Templates::new(&call.api.hub);
    (version, pods.map(|pod| templates.item(pod)).filter(|item| filter.matches(item)).collect())
}

fn follow(call: &Call, request: &Request) -> Answered {
    let gone = || refusal::unavailable("the leader has just changed; try again");
    let source = Source::pods(&call.api).ok_or_else(gone)?;
    let start = Start::of(&request.options);
    let initial = match start {
        Start::After(after) => Initial { items: Vec::new(), after },
        Start::Everything | Start::Now => {
            let (after, items) = matching(call, request);
            let items = if start == Start::Everything { items } else { Vec::new() };
            Initial { items, after }
        }
    };
    stream::respond(call, request, source, initial)
}
