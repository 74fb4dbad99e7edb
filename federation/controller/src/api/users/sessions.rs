//! The console's login: one-time codes, and the sessions that they open.

use bytes::Bytes;
use http::Method;
use muster_kubeapi::access::Action;
use muster_kubeapi::status::Status;
use muster_model::kinds::LOGIN_CODE;

use crate::api::access::permit::Need;
use crate::api::http::call::Call;
use crate::api::http::respond::Answered;

/// One of these endpoints.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SessionVerb {
    /// Create a one-time code.
    CreateCode,
    /// Exchange a code for a cookie.
    LogIn,
    /// Remove the cookie.
    LogOut,
    /// Show the user.
    Show,
}

/// Returns the endpoint at a path below `/muster/v1`, and its method.
pub fn route(method: &Method, parts: &[&str]) -> Option<(SessionVerb, Method)> {
    Some(match parts {
        ["logincodes"] => (SessionVerb::CreateCode, Method::POST),
        ["session"] if *method == Method::POST => (SessionVerb::LogIn, Method::POST),
        ["session"] if *method == Method::DELETE => (SessionVerb::LogOut, Method::DELETE),
        ["session"] => (SessionVerb::Show, Method::GET),
        _ => return None,
    })
}

/// Returns the right that an endpoint needs.
pub fn need(verb: &SessionVerb) -> Need {
    match verb {
        SessionVerb::CreateCode => Need::Login(Action::new("create", LOGIN_CODE)),
        SessionVerb::LogIn | SessionVerb::LogOut | SessionVerb::Show => {
            Need::Login(Action::on_path("get", muster_api::routes::SESSION.path))
        }
    }
}

/// Answers an endpoint.
///
/// # Errors
/// Depends on the endpoint.
pub async fn answer(_call: &Call, _verb: SessionVerb, _body: &Bytes) -> Answered {
    Err(Status::path_not_found())
}
