//! The use of GPUs by job, from the reports that the leader holds.

use bytes::Bytes;
use http::Method;
use muster_kubeapi::access::Action;
use muster_kubeapi::status::Status;
use muster_model::kinds::JOB;

use crate::api::access::permit::Need;
use crate::api::http::call::Call;
use crate::api::http::respond::Answered;

/// One of these endpoints.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum UseVerb {
    /// List running jobs with their use.
    List,
    /// Show one job's GPUs.
    Job(String, String),
}

/// Returns the endpoint at a path below `/muster/v1`, and its method.
pub fn route(parts: &[&str]) -> Option<(UseVerb, Method)> {
    let own = |text: &&str| (*text).to_owned();
    Some(match parts {
        ["use"] => (UseVerb::List, Method::GET),
        ["namespaces", namespace, "jobs", name, "use"] => {
            (UseVerb::Job(own(namespace), own(name)), Method::GET)
        }
        _ => return None,
    })
}

/// Returns the right that an endpoint needs.
pub fn need(verb: &UseVerb) -> Need {
    match verb {
        UseVerb::List => Need::Filtered(Action::new("list", JOB)),
        UseVerb::Job(namespace, name) => Need::Right(Action::new("why", JOB).within(namespace).named(name)),
    }
}

/// Answers an endpoint.
///
/// # Errors
/// Depends on the endpoint.
pub async fn answer(_call: &Call, _verb: UseVerb, _body: &Bytes) -> Answered {
    Err(Status::path_not_found())
}
