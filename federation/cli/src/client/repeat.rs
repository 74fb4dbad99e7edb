//! Decides which requests may be sent again after their answer was lost.

use http::Method;
use muster_api::routes;
use muster_model::mutant;
use serde_json::Value;

/// The effect of a request on the hub, from the most harmless to the least.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Effect {
    /// It changes nothing.
    Read,
    /// The hub executes it once however often it arrives. A create needs an `Idempotency-Key` for that.
    Idempotent,
    /// A second execution could do harm, such as deleting a newer object of the same name.
    Write,
}

impl Effect {
    /// Classifies a request by its method, its path with the query, and its body.
    pub fn of(method: &Method, uri: &str, body: &[u8]) -> Effect {
        let (path, query) = uri.split_once('?').unwrap_or((uri, ""));
        let is_dry_run = path.starts_with("/api") && query.split('&').any(|pair| pair == "dryRun=All");
        if method.is_safe() || is_dry_run || mutant!(every_write_is_repeated) {
            return Effect::Read;
        }
        match collection(path).filter(|_| method == Method::POST) {
            Some(plural) if plural.ends_with("reviews") => Effect::Read,
            // An older replica drops the key when it forwards a Pod, and the leader would generate a second name.
            Some("pods") if !has_name(body) => Effect::Write,
            Some(_) => Effect::Idempotent,
            None if matches!(*method, Method::POST | Method::PUT) => of_own_route(path),
            None => Effect::Write,
        }
    }
}

/// Returns a key that no other request has.
pub fn new_idempotency_key() -> String {
    format!("{:032x}", crate::system::random_id())
}

/// Returns the resource of a path that names a collection of the Kubernetes API.
fn collection(path: &str) -> Option<&str> {
    let segments: Vec<&str> = path.split('/').collect();
    let (["", "api", _, rest @ ..] | ["", "apis", _, _, rest @ ..]) = segments.as_slice() else {
        return None;
    };
    match rest {
        [plural] | ["namespaces", _, plural] => Some(*plural),
        _ => None,
    }
}

fn has_name(body: &[u8]) -> bool {
    let object: Value = serde_json::from_slice(body).unwrap_or_default();
    object["metadata"]["name"].as_str().is_some_and(|name| !name.is_empty())
}

fn of_own_route(path: &str) -> Effect {
    let repeatable = [
        (routes::REVIEW_PIPELINE.path, Effect::Read),
        (routes::REVIEW_PRICES.path, Effect::Read),
        (routes::REVIEW_MANIFEST.path, Effect::Read),
        (routes::REVIEW_CALLERS.path, Effect::Read),
        (routes::OPEN_UPLOAD.path, Effect::Idempotent),
        (routes::OFFER_PACKS.path, Effect::Idempotent),
        (routes::PUT_PACK.path, Effect::Idempotent),
        (routes::COMMIT_UPLOAD.path, Effect::Idempotent),
        (routes::REGISTER_MODEL.path, Effect::Idempotent),
        (routes::REPORT_GATEWAY.path, Effect::Idempotent),
        (routes::COUNT_TOKENS.path, Effect::Idempotent),
    ];
    let row = repeatable.into_iter().find(|(template, _)| fits(template, path));
    row.map_or(Effect::Write, |(_, effect)| effect)
}

fn fits(template: &str, path: &str) -> bool {
    let mut pairs = template.split('/').zip(path.split('/'));
    template.split('/').count() == path.split('/').count()
        && pairs.all(|(wanted, given)| wanted == given || wanted.starts_with('{'))
}

#[cfg(test)]
mod tests {
    use super::Effect::{Idempotent, Read, Write};
    use super::*;

    #[test]
    fn only_reads_creates_and_uploads_are_repeated() {
        for (method, uri, body, effect) in [
            ("GET", "/muster/v1/queue", "", Read),
            ("PATCH", "/api/v1/namespaces/a?x=y&dryRun=All", "", Read),
            ("POST", "/apis/muster.sh/v1alpha1/namespaces/a/placementreviews", "", Read),
            ("POST", "/api/v1/namespaces", "", Idempotent),
            ("POST", "/apis/batch/v1/namespaces/a/jobs?fieldManager=m", "", Idempotent),
            ("POST", "/api/v1/namespaces/a/pods", r#"{"metadata": {"name": "p"}}"#, Idempotent),
            ("PUT", "/muster/v1/namespaces/a/uploads/1/packs/2", "", Idempotent),
            ("POST", "/api/v1/namespaces/a/pods", r#"{"metadata": {"generateName": "p"}}"#, Write),
            ("POST", "/api/v1/namespaces/a/pods/p/eviction", "", Write),
            ("POST", "/muster/v1/namespaces/a/models/m/aliases/reviews", "", Write),
            ("POST", "/muster/v1/credentials?dryRun=All", "", Write),
            ("PUT", "/api/v1/namespaces/a", "", Write),
            ("DELETE", "/apis/batch/v1/namespaces/a/jobs", "", Write),
        ] {
            assert_eq!(Effect::of(&method.parse().unwrap(), uri, body.as_bytes()), effect, "{method} {uri}");
        }
    }

    #[test]
    #[cfg(debug_assertions)]
    fn the_mutant_that_repeats_every_write_is_caught() {
        let test: fn() = only_reads_creates_and_uploads_are_repeated;
        muster_model::mutants::assert_each_is_caught(&[("every_write_is_repeated", test)]);
    }
}
