//! The page of annotations, labels and variables, from their constants in the model.

use std::path::Path;

use anyhow::{Context, ensure};

pub const FOLDER: &str = "federation/base/model/src/names";
const FILES: [&str; 4] = ["annotation.rs", "label.rs", "variable.rs", "marker.rs"];

pub fn page(root: &Path) -> anyhow::Result<String> {
    let mut page = format!(
        "# Annotations, labels and variables\n\n`cargo xtask fix` generates this page from `{FOLDER}`.\n"
    );
    for file in FILES {
        let source = std::fs::read_to_string(root.join(FOLDER).join(file)).context(file)?;
        let mut description = Vec::new();
        for line in source.lines() {
            if let Some(title) = line.strip_prefix("//! ") {
                page += &format!("\n## {}\n", title.trim_end_matches('.'));
            } else if let Some(heading) = line.strip_prefix("// ") {
                page += &format!("\n### {heading}\n\n| Name | Meaning |\n|---|---|\n");
            } else if let Some(text) = line.strip_prefix("/// ") {
                description.push(text);
            } else if let Some(name) = line.split('"').nth(1) {
                ensure!(!description.is_empty(), "the manual lists each name; describe {name} in {FOLDER}");
                page += &format!("| `{name}` | {} |\n", description.join(" "));
                description.clear();
            }
        }
    }
    Ok(page)
}
