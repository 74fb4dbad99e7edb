//! `cargo xtask scripts`: the linters for Python and shell files, and the type checker for Python outside tests.
//!
//! Shell files that are older than this check are listed in `scripts/exempt.txt`. That list only shrinks.

use std::path::Path;
use std::process::{Command, ExitCode};

use anyhow::{Context, bail, ensure};

use crate::steps::Steps;
use crate::tools::{self, Tool};
use crate::workspace::Workspace;

const EXEMPT: &str = include_str!("scripts/exempt.txt");
/// The package supports the oldest Python that `pyproject.toml` names.
const OLDEST_PYTHON: &str = "per-file-target-version = {'python/**' = 'py311'}";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Language {
    Python,
    Shell,
}

/// A program that checks the files of one language.
struct Linter {
    tool: Tool,
    arguments: &'static [&'static str],
    language: Language,
    checks_tests: bool,
    /// A file that the linter must refuse.
    planted: &'static str,
}

const LINTERS: [Linter; 3] = [
    Linter {
        tool: tools::SHELLCHECK,
        arguments: &[],
        language: Language::Shell,
        checks_tests: true,
        planted: "#!/bin/sh\nrm $1\n",
    },
    Linter {
        tool: tools::RUFF,
        arguments: &["check", "--no-cache", "--isolated", "--config", OLDEST_PYTHON],
        language: Language::Python,
        checks_tests: true,
        planted: "print(undefined)\n",
    },
    Linter {
        tool: tools::MYPY,
        arguments: &[
            "--strict",
            "--ignore-missing-imports",
            "--scripts-are-modules",
            "--explicit-package-bases",
            "--cache-dir=/dev/null",
        ],
        language: Language::Python,
        checks_tests: false,
        planted: "def untyped(value):\n    return value\n",
    },
];

/// Runs each linter on a planted mistake, which it must find, and then on the files of its language.
pub fn run(workspace: &Workspace) -> anyhow::Result<ExitCode> {
    let files = workspace.files()?;
    if let Some(gone) = EXEMPT.lines().find(|exempt| !files.iter().any(|file| file == exempt)) {
        bail!("{gone} does not exist: rename or remove it in xtask/src/scripts/exempt.txt");
    }
    let mut scripts = Vec::new();
    for file in files.iter().filter(|file| !EXEMPT.lines().any(|exempt| exempt == *file)) {
        let content = std::fs::read(workspace.root().join(file)).with_context(|| file.clone())?;
        scripts.extend(language(file, &content).map(|language| (file, language)));
    }

    let steps = Steps::new();
    for linter in &LINTERS {
        linter.finds_the_planted_mistake(&workspace.target()?)?;
        let own = scripts.iter().filter(|(file, language)| linter.checks(file, *language));
        let own: Vec<&String> = own.map(|(file, _)| *file).collect();
        if own.is_empty() {
            println!("{}: no files", linter.tool.name);
            continue;
        }
        let mut command = linter.command()?;
        if linter.tool.name == tools::MYPY.name {
            resolve_imports(&mut command, workspace)?;
        }
        command.args(&own).current_dir(workspace.root());
        let name = format!("{}, {} files", linter.tool.name, own.len());
        steps.command(&name, &mut command, "Fix the reported problems.")?;
    }
    Ok(ExitCode::SUCCESS)
}

impl Linter {
    fn checks(&self, file: &str, language: Language) -> bool {
        let is_test = file.split('/').any(|folder| ["e2e", "test", "tests"].contains(&folder));
        language == self.language && (self.checks_tests || !is_test)
    }

    fn command(&self) -> anyhow::Result<Command> {
        let mut command = Command::new(self.tool.path()?);
        command.args(self.arguments);
        Ok(command)
    }

    fn finds_the_planted_mistake(&self, folder: &Path) -> anyhow::Result<()> {
        let file = folder.join("planted-script");
        std::fs::write(&file, self.planted).with_context(|| format!("cannot write {}", file.display()))?;
        let output = self.command()?.arg(&file).output()?;
        // All three exit with 1 for findings, and with 2 or more if they could not check.
        ensure!(output.status.code() == Some(1), "{} misses a planted mistake: {output:?}", self.tool.name);
        Ok(())
    }
}

/// Shows mypy the package and the libraries that its plugins extend. It checks no call into a module that it cannot find.
fn resolve_imports(mypy: &mut Command, workspace: &Workspace) -> anyhow::Result<()> {
    let built = Command::new(workspace.root().join("e2e/kube/build")).args(["--cache", "pytest"]).output()?;
    ensure!(
        built.status.success(),
        "cannot install the Python libraries: {}",
        String::from_utf8_lossy(&built.stderr)
    );
    mypy.arg("--python-executable").arg(String::from_utf8(built.stdout)?.trim_end());
    mypy.env("MYPYPATH", "python");
    Ok(())
}

/// Recognises a script by its extension or its first line.
fn language(file: &str, content: &[u8]) -> Option<Language> {
    match Path::new(file).extension().and_then(|extension| extension.to_str()) {
        Some("py") => return Some(Language::Python),
        Some("sh" | "bash") => return Some(Language::Shell),
        _ => {}
    }
    let first_line = content.strip_prefix(b"#!")?.split(|byte| *byte == b'\n').next()?;
    String::from_utf8_lossy(first_line).split(['/', ' ', '\r']).find_map(|word| match word {
        "sh" | "bash" | "dash" => Some(Language::Shell),
        _ if word.starts_with("python") => Some(Language::Python),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scripts_are_recognised_without_an_extension_too() {
        for (file, content, expected) in [
            ("a/train.py", "import os", Some(Language::Python)),
            ("a/prelude.sh", "set -e", Some(Language::Shell)),
            ("a/run", "#!/bin/sh -e\n", Some(Language::Shell)),
            ("a/run", "#!/usr/bin/env bash\r\n", Some(Language::Shell)),
            ("a/run", "#!/usr/bin/env python3\n", Some(Language::Python)),
            ("a/run", "#!/usr/bin/env node\n// sh", None),
            ("a/lib.rs", "#![deny(warnings)]\n", None),
        ] {
            assert_eq!(language(file, content.as_bytes()), expected, "{file}: {content}");
        }
    }

    #[test]
    fn tests_are_linted_but_need_no_types() {
        let linters = |file| -> Vec<&str> {
            let own = LINTERS.iter().filter(|linter| linter.checks(file, Language::Python));
            own.map(|linter| linter.tool.name).collect()
        };
        assert_eq!(linters("examples/train.py"), ["ruff", "mypy"]);
        assert_eq!(linters("e2e/kube/check.py"), ["ruff"]);
    }
}
