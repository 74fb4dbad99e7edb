//! The hub's file store for all verbs: its client, a progress bar, and the exit codes of its failures.

use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use http::{Method, StatusCode};
use indicatif::{ProgressBar, ProgressStyle};
use muster_api::routes;
use muster_files::{Client, Error, Hub, Progress};

use crate::client::{Api, collect};
use crate::exit::Failure;
use crate::verbs::print::screen::harmless;

/// The time for which a request may keep failing, as in `muster wait`.
const PATIENCE: Duration = Duration::from_secs(60);
/// The time for one pack. Several share the connection, which may be a slow uplink.
const PACK_TIMEOUT: Duration = Duration::from_secs(600);
const JSON: &str = "application/json";

/// Shows a transfer on standard error, if that is a terminal.
pub struct Bar(ProgressBar);

/// Returns a client for the store of `api.namespace`.
pub fn client(api: &Api) -> Client {
    Client::new(Arc::new(api.clone()), &api.namespace, PATIENCE)
}

/// Fails if the hub is older than the store. Such a hub accepts the annotations for files, and ignores them.
pub async fn require_store(api: &Api) -> Result<(), Failure> {
    require_route(api, routes::OUTPUTS.path, "working folders, setup scripts and outputs").await
}

/// Fails if the hub lacks the route that came with these features.
pub async fn require_route(api: &Api, path: &str, features: &str) -> Result<(), Failure> {
    require(api, features, |document| document["paths"].get(path).is_some()).await
}

/// Fails if the hub stores no files from a working folder.
pub async fn require_kept_files(api: &Api, features: &str) -> Result<(), Failure> {
    require(api, features, |document| document["components"]["schemas"].get("PodPart").is_some()).await
}

/// Fails if the hub does not list the key of features that have no route. It would ignore their annotations.
pub async fn require_feature(api: &Api, key: &str, features: &str) -> Result<(), Failure> {
    require(api, features, |document| {
        document["x-features"].as_array().into_iter().flatten().any(|feature| feature == key)
    })
    .await
}

async fn require(
    api: &Api,
    features: &str,
    is_there: impl FnOnce(&serde_json::Value) -> bool,
) -> Result<(), Failure> {
    let reply = api.call(&routes::OPENAPI).send().await?.reply;
    // Every user may read this document. Older hubs refuse the path, or do not know it.
    let has_document = ![StatusCode::NOT_FOUND, StatusCode::FORBIDDEN].contains(&reply.status);
    if has_document && is_there(&reply.json()?) {
        return Ok(());
    }
    Err(Failure::unreachable(format!("this hub is too old for {features}; upgrade it, or do without them")))
}

impl Bar {
    pub fn new(label: &str) -> Bar {
        let template = "{prefix} {bar:20} {bytes} of {total_bytes}, {bytes_per_sec}, {eta} left";
        let style = ProgressStyle::with_template(template).expect("a constant template");
        Bar(ProgressBar::no_length().with_style(style).with_prefix(harmless(label)))
    }

    pub fn show(&self, progress: Progress) {
        self.0.set_length(progress.total_bytes);
        self.0.set_position(progress.done_bytes);
    }
}

impl Drop for Bar {
    fn drop(&mut self) {
        self.0.finish_and_clear();
    }
}

#[async_trait]
impl Hub for Api {
    async fn send(&self, method: Method, uri: String, body: Bytes) -> Result<(StatusCode, Bytes), Error> {
        let is_pack = uri.rsplit('/').nth(1) == Some("packs");
        let content_type = if is_pack { "application/octet-stream" } else { JSON };
        let body = (!body.is_empty()).then_some((content_type, body));
        // A new connection costs two round trips and starts slowly. Reads, offers and packs can all be sent again.
        let may_repeat = method == Method::GET || is_pack || uri.ends_with("/packs");
        let api = if may_repeat { self.with_kept_connections() } else { self.clone() };
        let reply = if is_pack {
            let exchange = async { collect(Api::send(&api, method, &uri, "*/*", body).await?).await };
            let late = |_| Failure::unreachable("a pack did not arrive within 10 minutes; check the network");
            tokio::time::timeout(PACK_TIMEOUT, exchange).await.map_err(late).and_then(|reply| reply)
        } else {
            api.request_as(method, &uri, JSON, body).await
        };
        match reply {
            Ok(reply) => Ok((reply.status, reply.body)),
            Err(failure) if failure.is_unreachable() => Err(Error::Unavailable(failure.to_string())),
            // No request was sent, because the credential plugin failed.
            Err(failure) => Err(Error::Refused { status: 401, message: failure.to_string() }),
        }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        let failure: fn(String) -> Failure = match &error {
            Error::File { cause, .. } if cause.kind() == ErrorKind::NotFound => Failure::input,
            Error::File { .. } | Error::Refused { status: 507, .. } => Failure::state,
            Error::TooLarge(_)
            | Error::FileChanged(_)
            | Error::ObjectChanged(_)
            | Error::Damaged(_)
            | Error::Malformed(_)
            | Error::Refused { status: 400 | 413 | 422, .. } => Failure::input,
            Error::Refused { status: 401 | 403, .. } => Failure::credential,
            Error::NotFound(_) | Error::Refused { .. } => Failure::negative,
            Error::Unavailable(_) => Failure::unreachable,
        };
        failure(harmless(&error.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use std::process::ExitCode;

    use super::*;
    use crate::exit::report;

    #[test]
    fn failures_have_the_usual_exit_codes() {
        let refused = |status| Error::Refused { status, message: "no".to_owned() };
        let file = |kind: ErrorKind| Error::File { path: "a".into(), cause: kind.into() };
        for (error, code) in [
            (Error::NotFound("gone".to_owned()), 1),
            (Error::TooLarge("too large".to_owned()), 65),
            (Error::ObjectChanged("a".into()), 65),
            (file(ErrorKind::NotFound), 65),
            (refused(422), 65),
            (Error::Unavailable("down".to_owned()), 69),
            (file(ErrorKind::StorageFull), 73),
            (refused(507), 73),
            (refused(403), 77),
        ] {
            assert_eq!(report(&Failure::from(error).into()), ExitCode::from(code));
        }
    }
}
