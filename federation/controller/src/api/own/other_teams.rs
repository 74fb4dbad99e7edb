//! Removes the names of other teams' jobs from the planner's explanations, such as "reserved for NAMESPACE/NAME".

use axum::body::Body;
use http::Response;
use muster_core::State;
use muster_kubeapi::access::Visibility;
use muster_model::{Key, kinds};

use crate::api::access::authz;
use crate::api::http::call::{Call, read_body};
use crate::api::http::respond::Answered;

const ANSWER_MAX_BYTES: usize = 256 << 20;

/// Replaces the name of each job that the user may not list, except in the namespace that the request is about.
pub async fn hide_others(call: &Call, own_namespace: &str, response: Response<Body>) -> Answered {
    let visible = authz::grants(call).visibility("list");
    if visible.shows_everything() {
        return Ok(response);
    }
    let (head, body) = response.into_parts();
    let body = read_body(body, ANSWER_MAX_BYTES).await?;
    let text = hidden_in(&String::from_utf8_lossy(&body), &call.api.hub.stale(), &visible, own_namespace);
    Ok(Response::from_parts(head, text.into()))
}

/// Does the same to one text.
pub fn hidden_in(text: &str, state: &State, visible: &Visibility, own_namespace: &str) -> String {
    without(text, |namespace, name| {
        let mut keys = kinds::WORK.iter().map(|(kind, ..)| Key::new(kind, namespace, name));
        namespace != own_namespace && keys.any(|key| state.get(&key).is_some() && !visible.shows(&key))
    })
}

fn without(text: &str, is_hidden: impl Fn(&str, &str) -> bool) -> String {
    let ends_name = |c: char| !c.is_ascii_alphanumeric() && !"-./".contains(c);
    let parts = text.split_inclusive(ends_name).flat_map(|part| {
        let (word, rest) = part.split_at(part.trim_end_matches(|c: char| !c.is_ascii_alphanumeric()).len());
        let hidden = word.split_once('/').is_some_and(|(namespace, name)| is_hidden(namespace, name));
        [if hidden { "another team's job" } else { word }, rest]
    });
    parts.collect()
}

#[cfg(test)]
mod tests {
    #[test]
    fn only_whole_names_of_hidden_jobs_are_replaced() {
        let text = super::without(
            "reserved for b/big, not ab/big or b/big-2; $1/h. Wait for b/big.",
            |namespace, name| (namespace, name) == ("b", "big"),
        );
        assert_eq!(
            text,
            "reserved for another team's job, not ab/big or b/big-2; $1/h. Wait for another team's job."
        );
    }
}
