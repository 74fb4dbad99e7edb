//! `Warning` headers in the hub's responses.

use crate::client::Reply;
use crate::verbs::print::screen;

/// Prints each `Warning` header (RFC 7234: `299 - "text"`) to standard error.
pub fn print(reply: &Reply) {
    for warning in &reply.warnings {
        screen::warn(&format!("muster: warning: {}", text(warning)));
    }
}

/// The hub's warnings as the explanation of a failure; `None` without any.
pub fn joined(reply: &Reply) -> Option<String> {
    reply.warnings.iter().map(|warning| text(warning)).reduce(|all, next| format!("{all}\n{next}"))
}

/// Whether a warning concerns a field of this name. Such a warning begins with the field's path.
pub fn is_about(header: &str, field: &str) -> bool {
    let text = text(header);
    let path = text.split(' ').next().unwrap_or_default();
    path.rsplit_once('.').is_some_and(|(_, name)| name == field)
}

fn text(header: &str) -> String {
    let quoted = header.split_once('"').and_then(|(_, rest)| rest.rsplit_once('"'));
    quoted.map_or(header, |(text, _)| text).replace("\\\"", "\"")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_path_names_the_field() {
        assert!(is_about(r#"299 - "spec.containers[0].image has other words""#, "image"));
        assert!(!is_about(r#"299 - "a policy wants spec.image to have a digest""#, "image"));
    }

    #[test]
    fn the_text_is_taken_out() {
        assert_eq!(text(r#"299 - "unknown field \"spec.x\"""#), "unknown field \"spec.x\"");
        assert_eq!(text("plain"), "plain");
    }
}
