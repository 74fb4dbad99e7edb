//! Authentication by user certificate, or by a bearer token whose hash is stored.
//!
//! A certificate that names a replica or a member is never a user, whatever else the request carries.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use http::header::AUTHORIZATION;
use http::request::Parts;
use muster_core::State;
use muster_kubeapi::status::{Reason, Status};
use muster_model::{Key, Status as Stored, kinds};

use crate::api::http::call::header;
use crate::api::http::user::{CheckedUser, User};
use crate::identity::listen::Connection;
use crate::identity::peer::Peer;
use crate::random::token_hash;

/// Prefix of all impersonation headers.
const IMPERSONATE: &str = "impersonate-";

/// Authenticates a request. `state` is read only for bearer tokens.
///
/// # Errors
/// 401, the same for every cause.
pub fn authenticate(parts: &Parts, state: impl FnOnce() -> State) -> Result<User, Status> {
    if let Some(CheckedUser { name, groups }) = parts.extensions.get::<CheckedUser>() {
        return Ok(User { name: name.clone(), groups: groups.clone(), passed_on: true });
    }
    let peer = parts.extensions.get::<Connection>().and_then(|connection| connection.peer.as_ref());
    match peer {
        Some(Peer::User { name, groups }) => {
            Ok(User { name: name.clone(), groups: groups.clone(), passed_on: false })
        }
        Some(Peer::Member(_) | Peer::Replica(_)) => Err(Status::unauthorized()),
        None => by_token(parts, state),
    }
}

/// Rejects impersonation (`kubectl --as`): no user has that permission yet, and the audit log records only the
/// authenticated user.
///
/// # Errors
/// 403, worded like kube-apiserver's.
pub fn refuse_impersonation(parts: &Parts, user: &User) -> Result<(), Status> {
    let wanted = parts.headers.iter().find_map(|(name, value)| {
        let what = name.as_str().strip_prefix(IMPERSONATE)?;
        Some((what, value.to_str().unwrap_or_default()))
    });
    let Some((what, value)) = wanted else { return Ok(()) };
    let (resource, group) = match what {
        "user" => ("users", ""),
        "group" => ("groups", ""),
        "uid" => ("uids", "authentication.k8s.io"),
        _ => ("userextras", "authentication.k8s.io"),
    };
    let message = format!(
        "{resource} {value:?} is forbidden: User {:?} cannot impersonate resource {resource:?} in API group {group:?} at the \
         cluster scope: --as is not supported until RBAC is served; use the credentials of that user instead",
        user.name
    );
    Err(Status::new(Reason::Forbidden, message))
}

fn by_token(parts: &Parts, state: impl FnOnce() -> State) -> Result<User, Status> {
    let value = header(&parts.headers, &AUTHORIZATION);
    let token = match parts.uri.path().starts_with(crate::terraform::PREFIX) {
        true => value.and_then(basic),
        false => None,
    };
    let token =
        token.or_else(|| value.and_then(bearer).map(str::to_owned)).ok_or_else(Status::unauthorized)?;
    let hash = token_hash(&token);
    let key = Key::new(kinds::CREDENTIAL, "", &format!("{:032x}", hash.0));
    let state = state();
    match state.get(&key).map(|object| &object.status) {
        Some(Stored::Credential(credential)) if credential.hash == hash => Ok(User {
            name: credential.user.to_string(),
            groups: credential.groups.iter().map(ToString::to_string).collect(),
            passed_on: false,
        }),
        _ => Err(Status::unauthorized()),
    }
}

/// The token of `Bearer TOKEN` (RFC 6750; the scheme's case does not matter).
fn bearer(value: &str) -> Option<&str> {
    let (scheme, token) = value.split_once(' ')?;
    let token = token.trim();
    (scheme.eq_ignore_ascii_case("bearer") && !token.is_empty()).then_some(token)
}

/// The password of `Basic BASE64` (RFC 7617), whatever the user name: Terraform's `http` backend knows no other way.
fn basic(value: &str) -> Option<String> {
    let (scheme, text) = value.split_once(' ')?;
    let pair = BASE64_STANDARD.decode(text.trim()).ok().filter(|_| scheme.eq_ignore_ascii_case("basic"))?;
    let (_, password) = std::str::from_utf8(&pair).ok()?.split_once(':')?;
    (!password.is_empty()).then(|| password.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_bearer_tokens_are_tokens() {
        for (value, want) in [
            ("Bearer abc", Some("abc")),
            ("bearer  abc ", Some("abc")),
            ("Bearer ", None),
            ("Basic abc", None),
            ("abc", None),
        ] {
            assert_eq!(bearer(value), want, "{value:?}");
        }
    }

    #[test]
    fn the_password_is_what_counts_of_a_basic_pair() {
        for (value, want) in [
            ("Basic dTpwdw==", Some("pw")),
            ("basic OnB3OngK", Some("pw:x\n")),
            ("Basic dTo=", None),
            ("Basic dQ==", None),
            ("Basic !", None),
            ("Bearer dTpwdw==", None),
        ] {
            assert_eq!(basic(value).as_deref(), want, "{value:?}");
        }
    }
}
