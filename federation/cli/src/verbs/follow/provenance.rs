//! Describes where a job or a model came from.

use muster_api::provenance::{JobVariable, Provenance, UsedData, UsedImage};

use crate::verbs::print::screen::harmless;

/// Returns a name and its lines for each part that the job has, as `grid::pairs` takes them.
pub fn rows(origin: &Provenance) -> Vec<(&'static str, String)> {
    let command = Vec::from_iter(origin.command.iter().map(|word| quoted(word))).join(" ");
    let git = origin.git.iter().map(|git| {
        format!("{} ({})", git.commit, if git.is_dirty { "with uncommitted changes" } else { "unchanged" })
    });
    let parts: [(&str, Vec<String>); 13] = [
        ("Command", command.lines().map(str::to_owned).collect()),
        ("Setup", origin.setup.iter().flat_map(|script| script.lines()).map(str::to_owned).collect()),
        ("Variables", origin.variables.iter().map(variable).collect()),
        ("Sweep", origin.sweep.clone()),
        ("Values", origin.values.iter().map(|(name, value)| format!("{name}={value}")).collect()),
        ("Image", origin.images.iter().map(image).collect()),
        ("Code", origin.code.iter().map(|code| format!("{}{}", code.digest, mark(code.is_gone))).collect()),
        ("Commit", git.collect()),
        ("Datasets", origin.datasets.iter().map(data).collect()),
        ("Models", origin.models.iter().map(data).collect()),
        ("Inputs", origin.inputs.iter().map(data).collect()),
        ("Rerun of", origin.rerun_of.iter().cloned().collect()),
        ("Notes", origin.warnings.clone()),
    ];
    let present = parts.into_iter().filter(|(_, lines)| !lines.is_empty());
    present
        .map(|(name, lines)| (name, Vec::from_iter(lines.iter().map(|line| harmless(line))).join("\n")))
        .collect()
}

fn variable(variable: &JobVariable) -> String {
    match &variable.source {
        Some(source) => format!("{} from {source}{}", variable.name, mark(variable.is_gone)),
        None => format!("{}={}", variable.name, variable.value.as_deref().unwrap_or_default()),
    }
}

fn image(image: &UsedImage) -> String {
    match image.digests.as_slice() {
        _ if image.name.contains('@') => image.name.clone(),
        [] => format!("{} (no digest was reported)", image.name),
        digests => format!("{}@{}", image.name, digests.join(", then ")),
    }
}

fn data(used: &UsedData) -> String {
    let writer = used.job.as_ref().map(|job| format!("from {job}"));
    format!("{} {}{}", used.name, writer.as_ref().unwrap_or(&used.version), mark(used.is_gone))
}

fn mark(is_gone: bool) -> &'static str {
    if is_gone { " (gone)" } else { "" }
}

/// Returns a word that can be pasted into a shell.
fn quoted(word: &str) -> String {
    let is_plain =
        !word.is_empty() && word.chars().all(|c| c.is_ascii_alphanumeric() || "-_=./:,@+%".contains(c));
    if is_plain { word.to_owned() } else { format!("'{}'", word.replace('\'', r"'\''")) }
}
