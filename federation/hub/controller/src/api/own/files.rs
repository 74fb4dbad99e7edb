//! The file store's routes. Users reach them on the API port, and members through the agents port.
//!
//! ```text
//!  answer_user, answer_member --> caller (identity, rights) --> uploads | trees | browse --> store
//!  users only: outputs, live, curves, failures, usage
//!  members only: pod_outputs
//! ```
//!
//! The leader serves uploads. Any replica serves reads, and fetches the packs that it lacks.

mod browse;
pub mod checkpoints;
pub mod curves;
mod failures;
pub mod live;
pub mod outputs;
mod pod_outputs;
mod trees;
mod uploads;
pub mod usage;

use std::sync::Arc;

use bytes::Bytes;
use http::{Method, StatusCode};
use muster_api::checkpoints::{CheckpointReport, CheckpointSlot};
use muster_api::files::UnstoredReport;
use muster_kubeapi::access::Action;
use muster_kubeapi::status::Status;
use muster_model::{MemberName, kinds};

use crate::api::http::call::Call;
use crate::api::http::gate::Ticket;
use crate::api::http::proxy_out::at_leader;
use crate::api::http::query::decoded;
use crate::api::http::respond::{self, Answered};
use crate::api::storage::caller::{self, Caller, StoreCall};
use crate::store::Uploads;

/// A request to one namespace's part of the store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FilesVerb {
    namespace: String,
    /// The name of the tree, or the id of the upload.
    name: String,
    step: Step,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Step {
    Open,
    Offer,
    Put(String),
    Commit,
    Show,
    Remove,
    Pack(String),
    Url,
    Folder,
    File,
}

/// A question about the results of one job or pod. All need the right to read logs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResultsVerb {
    pub namespace: String,
    name: String,
    subject: Subject,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Subject {
    Outputs,
    Checkpoints,
    Curves,
    Failures,
    LiveOutputs,
    LiveFile,
}

/// A pack on its way to a user. It keeps the request's slot for as long as a slow reader keeps it in memory.
struct SentPack {
    bytes: Bytes,
    _slot: Ticket,
}

impl AsRef<[u8]> for SentPack {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// The endpoint at a path below `/muster/v1`, and its method.
pub fn route(method: &Method, parts: &[&str]) -> Option<(FilesVerb, Method)> {
    let (namespace, name, step, wanted) = match parts {
        ["namespaces", namespace, "uploads", id] => (namespace, id, Step::Open, Method::PUT),
        ["namespaces", namespace, "uploads", id, "packs"] => (namespace, id, Step::Offer, Method::POST),
        ["namespaces", namespace, "uploads", id, "packs", pack] => {
            (namespace, id, Step::Put(decoded(pack)), Method::PUT)
        }
        ["namespaces", namespace, "uploads", id, "commit"] => (namespace, id, Step::Commit, Method::POST),
        ["namespaces", namespace, "trees", name] if *method == Method::DELETE => {
            (namespace, name, Step::Remove, Method::DELETE)
        }
        ["namespaces", namespace, "trees", name] => (namespace, name, Step::Show, Method::GET),
        ["namespaces", namespace, "trees", name, "packs", pack] => {
            (namespace, name, Step::Pack(decoded(pack)), Method::GET)
        }
        ["namespaces", namespace, "trees", name, "url"] => (namespace, name, Step::Url, Method::GET),
        ["namespaces", namespace, "trees", name, "folder"] => (namespace, name, Step::Folder, Method::GET),
        ["namespaces", namespace, "trees", name, "file"] => (namespace, name, Step::File, Method::GET),
        _ => return None,
    };
    Some((FilesVerb { namespace: (*namespace).to_owned(), name: decoded(name), step }, wanted))
}

impl ResultsVerb {
    /// The endpoint at a path below `/muster/v1`, and its method.
    pub fn route(parts: &[&str]) -> Option<(ResultsVerb, Method)> {
        let verb = |namespace: &str, name: &str, subject| ResultsVerb {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
            subject,
        };
        Some(match parts {
            ["namespaces", team, "jobs", name, "outputs"] => {
                (verb(team, name, Subject::Outputs), Method::GET)
            }
            ["namespaces", team, "jobs", name, "checkpoints"] => {
                (verb(team, name, Subject::Checkpoints), Method::GET)
            }
            ["namespaces", team, "jobs", name, "curves"] => (verb(team, name, Subject::Curves), Method::GET),
            ["namespaces", team, "jobs", name, "failures"] => {
                (verb(team, name, Subject::Failures), Method::GET)
            }
            ["namespaces", team, "pods", name, "outputs"] => {
                (verb(team, name, Subject::LiveOutputs), Method::GET)
            }
            ["namespaces", team, "pods", name, "outputs", "file"] => {
                (verb(team, name, Subject::LiveFile), Method::GET)
            }
            _ => return None,
        })
    }

    pub async fn answer(&self, call: &Call) -> Answered {
        let ResultsVerb { namespace, name, subject } = self;
        match subject {
            Subject::Outputs => Box::pin(outputs::list(call, namespace, name)).await,
            Subject::Checkpoints => Box::pin(checkpoints::list(call, namespace, name)).await,
            Subject::Curves => Box::pin(curves::answer(call, namespace, name)).await,
            Subject::Failures => Box::pin(failures::answer(call, namespace, name)).await,
            Subject::LiveOutputs => Box::pin(live::list(call, namespace, name)).await,
            Subject::LiveFile => Box::pin(live::read(call, namespace, name)).await,
        }
    }
}

impl FilesVerb {
    /// Whether the request or its answer is a pack.
    pub fn carries_pack(&self) -> bool {
        matches!(self.step, Step::Put(_) | Step::Pack(_) | Step::File)
    }

    /// The right that a request for outputs needs. For other trees, `caller` accepts one of several rights.
    pub fn right_to_outputs(&self) -> Option<Action> {
        if self.is_upload() || self.name.starts_with("sha256:") || self.name.starts_with("upload:") {
            return None;
        }
        if self.step == Step::Remove {
            let kind = self.name.split(':').next().unwrap_or_default();
            return Some(Action::new("delete", kind).within(&self.namespace));
        }
        Some(outputs::right(&self.namespace))
    }

    /// The usual one of the rights that allow uploads.
    pub fn right_to_upload(&self) -> Action {
        Action::new("create", kinds::JOB).within(&self.namespace)
    }

    fn is_upload(&self) -> bool {
        matches!(self.step, Step::Open | Step::Offer | Step::Put(_) | Step::Commit)
    }
}

/// Answers a user.
pub async fn answer_user(call: &Call, verb: &FilesVerb, body: Bytes) -> Answered {
    if verb.right_to_outputs().is_none() {
        caller::require_uploader(call, &verb.right_to_upload())?;
    }
    if verb.is_upload()
        && let Some(answered) = at_leader(call, &body).await
    {
        return answered;
    }
    if verb.step == Step::File {
        return Box::pin(browse::file(call, &verb.namespace, &verb.name)).await;
    }
    let query = call.parts.uri.query().unwrap_or_default();
    let answer = serve(&call.api.uploads, Caller::User(call), verb, query, body).await?;
    Ok(match verb.step {
        Step::Pack(_) => {
            let pack = Bytes::from_owner(SentPack { bytes: answer, _slot: Arc::clone(&call.ticket) });
            respond::stream("application/octet-stream", pack.into())
        }
        _ => respond::json_bytes(StatusCode::OK, answer),
    })
}

/// Answers a member whose certificate was checked, at the leader.
pub async fn answer_member(
    uploads: &Arc<Uploads>,
    member: &MemberName,
    method: &str,
    uri: &str,
    body: Bytes,
) -> Result<Bytes, Status> {
    let method: Method = method.parse().map_err(|_| Status::method_not_allowed())?;
    let (path, query) = uri.split_once('?').unwrap_or((uri, ""));
    let path = path.strip_prefix("/muster/v1/").ok_or_else(Status::path_not_found)?;
    let parts: Vec<&str> = path.split('/').collect();
    if let ["namespaces", namespace, subject] = parts[..]
        && method == Method::PUT
    {
        let call = StoreCall::begin(uploads, Caller::Member(member), namespace).await?;
        return match subject {
            UnstoredReport::PATH => Box::pin(pod_outputs::count_unstored(&call, member, &body)).await,
            CheckpointSlot::PATH => Box::pin(checkpoints::list_slot(&call, member, &body)).await,
            CheckpointReport::PATH => Box::pin(checkpoints::report(&call, member, &body)).await,
            _ => Err(Status::path_not_found()),
        };
    }
    let (verb, wanted) = route(&method, &parts).ok_or_else(Status::path_not_found)?;
    if method != wanted {
        return Err(Status::method_not_allowed());
    }
    serve(uploads, Caller::Member(member), &verb, query, body).await
}

async fn serve(
    uploads: &Arc<Uploads>,
    caller: Caller<'_>,
    verb: &FilesVerb,
    query: &str,
    body: Bytes,
) -> Result<Bytes, Status> {
    let call = StoreCall::begin(uploads, caller, &verb.namespace).await?;
    let name = &verb.name;
    let answer = match &verb.step {
        Step::Open => Box::pin(uploads::open(&call, name, &body)).await,
        Step::Offer => Box::pin(uploads::offer(&call, name, &body)).await,
        Step::Put(pack) => Box::pin(uploads::put(&call, name, pack, body)).await,
        Step::Commit => Box::pin(uploads::commit(&call, name, &body)).await,
        Step::Show => Box::pin(trees::show(&call, name)).await,
        Step::Remove => Box::pin(trees::remove(&call, name)).await,
        Step::Pack(pack) => Box::pin(trees::pack(&call, name, pack, query)).await,
        Step::Url => Box::pin(trees::url(&call, name, query)).await,
        Step::Folder => Box::pin(browse::folder(&call, name, query)).await,
        // Only users get a stream. Members read packs.
        Step::File => Err(Status::path_not_found()),
    };
    answer.inspect_err(|status| uploads.store.count_refusal(status))
}
