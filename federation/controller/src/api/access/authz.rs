//! Authorization. Until RBAC exists, `system:masters` may do everything, and other users may only read discovery,
//! OpenAPI and version.

use muster_kubeapi::path::{Request, Route};
use muster_kubeapi::status::{Attempt, Status};

use crate::api::http::user::User;

const ADVICE: &str = "only members of the group system:masters may do this until RBAC is served";

/// Authorizes a request. `method` and `path` are used for non-resource paths.
///
/// # Errors
/// 403, worded like kube-apiserver's.
pub fn check(user: &User, route: &Route, method: &str, path: &str) -> Result<(), Status> {
    if user.is_master() {
        return Ok(());
    }
    match route {
        Route::Discovery(_)
        | Route::OpenApiV2
        | Route::OpenApiIndex
        | Route::OpenApiDocument(_)
        | Route::Version => Ok(()),
        Route::Resource(request) => Err(forbidden(user, request)),
        Route::Other => Err(forbidden_path(user, method, path)),
    }
}

/// Whether the user may use one of our own endpoints.
///
/// # Errors
/// 403 unless the user is in `system:masters`.
pub fn check_path(user: &User, method: &str, path: &str) -> Result<(), Status> {
    if user.is_master() { Ok(()) } else { Err(forbidden_path(user, method, path)) }
}

fn forbidden_path(user: &User, method: &str, path: &str) -> Status {
    Status::forbidden_path(&user.name, &method.to_ascii_lowercase(), path)
}

fn forbidden(user: &User, request: &Request) -> Status {
    let attempt = Attempt {
        user: &user.name,
        verb: request.verb.as_str(),
        name: request.name.as_deref().unwrap_or_default(),
        namespace: request.namespace.as_deref(),
        subresource: request.subresource.map_or("", |sub| sub.name),
        advice: ADVICE,
    };
    Status::forbidden(request.resource, &attempt)
}
