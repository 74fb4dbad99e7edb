//! `cargo xtask tidy`: project rules that the compiler does not check.
//!
//! Every check is a function from the loaded `Tree` to problems; a problem names file, line, reason and the next step.
//! `--plant` tests the checks: it plants each violation in a copy and requires that it is found, since a check that
//! cannot fail protects nothing.

mod cycles;
mod dead;
mod direction;
mod functions;
mod hygiene;
mod imports;
mod layers;
mod links;
mod modules;
mod names;
mod parameters;
mod plant;
mod problem;
mod pure_reach;
mod pure_text;
mod scan;
mod supply;
mod tree;

use std::process::ExitCode;

use anyhow::bail;

pub use self::links::linked_files;
use self::problem::Problem;
use self::tree::Tree;
use crate::steps::Steps;
use crate::workspace::Workspace;
use crate::{purity, reference};

/// Flags of `cargo xtask tidy`.
#[derive(clap::Args)]
pub struct Options {
    /// Plant each kind of violation in a copy and verify that it is found
    #[arg(long, conflicts_with = "generate")]
    plant: bool,
    /// Write the generated files and nothing else
    #[arg(long)]
    generate: bool,
}

/// Runs tidy, or the planting.
pub fn run(workspace: &Workspace, options: &Options) -> anyhow::Result<ExitCode> {
    let steps = Steps::new();
    match options {
        Options { generate: true, .. } => {
            steps.step("clippy.toml files", || purity::write(workspace.root()))?;
            steps.step("reference pages", || reference::write(workspace.root()))?
        }
        Options { plant: true, .. } => steps.step("plant", || plant::run(workspace))?,
        Options { .. } => steps.step("tidy", || all(workspace))?,
    }
    Ok(ExitCode::SUCCESS)
}

/// All checks; the error lists every problem.
pub fn all(workspace: &Workspace) -> anyhow::Result<()> {
    let tree = Tree::read(workspace)?;
    let mut problems = generated_files(workspace);
    problems.extend(direction::check(&tree));
    problems.extend(layers::check(&tree));
    problems.extend(reference_pages(&tree, workspace));
    problems.extend(names::check(&tree));
    problems.extend(cycles::check(&tree));
    problems.extend(parameters::check(&tree));
    problems.extend(pure_text::check(&tree));
    problems.extend(dead::check(&tree));
    problems.extend(functions::check(&tree));
    problems.extend(hygiene::check(&tree, workspace.root()));
    problems.extend(links::check(&tree));
    problems.extend(supply::check(workspace)?);
    problems.extend(pure_reach::check(workspace)?);
    problems.sort();
    problems.dedup();
    if problems.is_empty() {
        return Ok(());
    }
    let list: Vec<String> = problems.iter().map(Problem::to_string).collect();
    bail!("{}\ntidy: {} problems", list.join("\n"), problems.len())
}

/// Checks that the clippy.toml files match the ban list.
fn generated_files(workspace: &Workspace) -> Vec<Problem> {
    purity::generated()
        .into_iter()
        .filter(|(path, content)| {
            std::fs::read_to_string(workspace.root().join(path)).ok().as_ref() != Some(content)
        })
        .map(|(path, _)| {
            Problem::file(&path, "differs from the list in xtask/src/purity.rs: run `cargo xtask fix`")
        })
        .collect()
}

/// Checks that each generated page matches its source.
fn reference_pages(tree: &Tree, workspace: &Workspace) -> Vec<Problem> {
    let mut problems = Vec::new();
    for (path, generate) in reference::PAGES {
        match generate(workspace.root()) {
            Ok(page) if tree.texts.get(path) == Some(&page) => {}
            Ok(_) => problems.push(Problem::file(path, "differs from its source: run `cargo xtask fix`")),
            Err(error) => problems.push(Problem::file(path, format!("{error:#}"))),
        }
    }
    problems
}
