//! A table of fields, in which each field must have a description.

use anyhow::ensure;

#[derive(Default)]
pub struct Table {
    pub rows: Vec<Row>,
}

pub struct Row {
    /// The path, such as `nodes[].gpu.count`.
    pub name: String,
    pub kind: String,
    pub is_required: bool,
    pub meaning: String,
}

impl Table {
    /// Returns the table in Markdown. `source` names the definition in the error for a field without a description.
    pub fn render(&self, source: &str) -> anyhow::Result<String> {
        let bare = self.rows.iter().filter(|row| row.meaning.is_empty());
        let bare: Vec<&str> = bare.map(|row| row.name.as_str()).collect();
        ensure!(bare.is_empty(), "the manual lists each field of {source}; describe {}", bare.join(", "));
        let mut text = "| Field | Type | Meaning |\n|---|---|---|\n".to_owned();
        for Row { name, kind, is_required, meaning } in &self.rows {
            let required = if *is_required { ", required" } else { "" };
            text += &format!("| `{name}` | {kind}{required} | {} |\n", cell(meaning));
        }
        Ok(text)
    }
}

/// Escapes the characters that Markdown would read as markup, and links each path of a page.
fn cell(text: &str) -> String {
    let mut parts: Vec<String> = text.replace('|', "\\|").split('`').map(str::to_owned).collect();
    for outside in parts.iter_mut().step_by(2) {
        let escaped = outside.replace('<', "\\<").replace('*', "\\*");
        *outside = Vec::from_iter(escaped.split(' ').map(linked)).join(" ");
    }
    parts.join("`")
}

fn linked(word: &str) -> String {
    let path = word.trim_end_matches(['.', ',', ';']);
    match path.strip_prefix("docs/") {
        Some(page) => {
            format!("[{}](../{page}){}", page.split('#').next().unwrap_or(page), &word[path.len()..])
        }
        None => word.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(meaning: &str) -> Table {
        let row =
            Row { name: "size".into(), kind: "string".into(), is_required: true, meaning: meaning.into() };
        Table { rows: vec![row] }
    }

    #[test]
    fn a_field_without_a_description_fails_the_page() {
        let error = table("").render("Entry").unwrap_err();
        assert_eq!(error.to_string(), "the manual lists each field of Entry; describe size");
    }

    #[test]
    fn a_description_stays_text_and_links_its_pages() {
        let text = table("`a|<b>` or <c>; see docs/run/files.md#cache.").render("Entry").unwrap();
        let row =
            r"| `size` | string, required | `a\|<b>` or \<c>; see [run/files.md](../run/files.md#cache). |";
        assert_eq!(text.lines().last(), Some(row));
    }
}
