//! Lists idle jobs, and postpones their reclaim.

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
pub enum IdleVerb {
    /// List idle jobs.
    List,
    /// Give a job more time.
    Postpone(String, String),
}

/// Returns the endpoint at a path below `/muster/v1`, and its method.
pub fn route(parts: &[&str]) -> Option<(IdleVerb, Method)> {
    let own = |text: &&str| (*text).to_owned();
    Some(match parts {
        ["idle"] => (IdleVerb::List, Method::GET),
        ["namespaces", namespace, "jobs", name, "postpone"] => {
            (IdleVerb::Postpone(own(namespace), own(name)), Method::POST)
        }
        _ => return None,
    })
}

/// Returns the right that an endpoint needs.
pub fn need(verb: &IdleVerb) -> Need {
    match verb {
        IdleVerb::List => Need::Filtered(Action::new("list", JOB)),
        // The handler requires the right for the job's kind.
        IdleVerb::Postpone(namespace, name) => {
            Need::Login(Action::new("patch", JOB).within(namespace).named(name))
        }
    }
}

/// Answers an endpoint.
///
/// # Errors
/// Depends on the endpoint.
pub async fn answer(_call: &Call, _verb: IdleVerb, _body: &Bytes) -> Answered {
    Err(Status::path_not_found())
}
