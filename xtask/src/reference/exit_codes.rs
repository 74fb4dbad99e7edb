//! The page of exit codes, from the constants of the command line.

use std::path::Path;

use anyhow::{Context, ensure};

const SOURCE: &str = "federation/cli/src/exit/codes.rs";

pub fn page(root: &Path) -> anyhow::Result<String> {
    let source = std::fs::read_to_string(root.join(SOURCE)).context(SOURCE)?;
    let mut page = format!(
        "# Exit codes\n\n<!-- `cargo xtask fix` generates this page from {SOURCE}. -->\n\n\
         Scripts can rely on these codes of `muster`. `muster run` and `muster exec` instead pass on the code of the program\n\
         that they ran, once it has started.\n\n| Code | Meaning |\n|---|---|\n"
    );
    let mut description = Vec::new();
    for line in source.lines() {
        if let Some(text) = line.strip_prefix("/// ") {
            description.push(text);
        } else if let Some((_, code)) = line.strip_suffix(';').and_then(|line| line.split_once(" = ")) {
            ensure!(!description.is_empty(), "the manual lists each exit code; describe {code} in {SOURCE}");
            page += &format!("| {code} | {} |\n", description.join(" "));
            description.clear();
        }
    }
    Ok(page)
}
