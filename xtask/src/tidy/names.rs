//! Annotations, labels and variables are declared once, in the model, and the manual's list comes from there.

use super::modules;
use super::problem::Problem;
use super::tree::Tree;
use crate::reference::names::FOLDER;

/// Texts of the same form that name nothing at run time: the API's version, a prefix, and switches of builds and tests.
const OTHERS: [&str; 4] =
    ["muster.sh/v1alpha1", "muster.sh/target-", "MUSTER_COMMIT", "MUSTER_TEST_IS_ALONE"];

/// Reports each name that the product spells out elsewhere.
pub fn check(tree: &Tree) -> Vec<Problem> {
    let mut problems = Vec::new();
    for (path, source) in &tree.sources {
        let is_product = path.starts_with("federation/") || path.starts_with("member-agent/");
        if !is_product || source.test || path.starts_with(FOLDER) {
            continue;
        }
        let mut code = tree.texts[path].clone();
        for (from, to) in modules::test_ranges(&code, &source.masked).into_iter().rev() {
            code.replace_range(from..to, "");
        }
        for name in spelled_out(&code) {
            problems
                .push(Problem::file(path, format!("spells out {name}: use or add its constant in {FOLDER}")));
        }
    }
    problems
}

fn spelled_out(code: &str) -> impl Iterator<Item = &str> {
    code.split('"').filter(|text| {
        let rest = text.strip_prefix("muster.sh/").or(text.strip_prefix("MUSTER_")).unwrap_or_default();
        let is_word = rest.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_".contains(letter));
        !rest.is_empty() && is_word && !OTHERS.contains(text)
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn whole_names_are_found_but_not_sentences() {
        let code =
            r#"f("muster.sh/new", "MUSTER_NEW", "muster.sh/v1alpha1", "MUSTER_JOB is unset", "MUSTER_")"#;
        assert!(super::spelled_out(code).eq(["muster.sh/new", "MUSTER_NEW"]));
    }
}
