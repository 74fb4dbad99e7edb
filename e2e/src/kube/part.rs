//! One process of a cluster. It is restarted when it dies, unless a test holds it down.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use anyhow::Context;

use super::namespaces::Namespaces;

/// A part of a cluster.
pub struct Part {
    /// Name of the component and of its log file.
    pub name: &'static str,
    program: PathBuf,
    arguments: Vec<String>,
    log: PathBuf,
    child: Child,
}

impl Part {
    /// Starts the process in `namespaces`, with its log in `folder`.
    pub fn start(
        namespaces: &Namespaces,
        name: &'static str,
        program: &Path,
        arguments: Vec<String>,
        folder: &Path,
    ) -> anyhow::Result<Part> {
        let log = folder.join(format!("{name}.log"));
        let child = spawn(namespaces, program, &arguments, &log)?;
        Ok(Part { name, program: program.to_owned(), arguments, log, child })
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    pub fn is_alive(&mut self) -> bool {
        matches!(self.child.try_wait(), Ok(None))
    }

    pub fn restart(&mut self, namespaces: &Namespaces) -> anyhow::Result<()> {
        self.child = spawn(namespaces, &self.program, &self.arguments, &self.log)?;
        Ok(())
    }

    /// The end of its log.
    pub fn last_words(&self) -> String {
        let text = std::fs::read_to_string(&self.log).unwrap_or_default();
        let lines: Vec<&str> = text.lines().rev().take(12).collect();
        lines.into_iter().rev().collect::<Vec<_>>().join("\n")
    }
}

/// The kernel tears down a PID namespace only after its processes have been reaped.
impl Drop for Part {
    fn drop(&mut self) {
        let _gone = self.child.kill();
        let _reaped = self.child.wait();
    }
}

fn spawn(namespaces: &Namespaces, program: &Path, arguments: &[String], log: &Path) -> anyhow::Result<Child> {
    let out = File::options().create(true).append(true).open(log)?;
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::null()).stdout(out.try_clone()?).stderr(out);
    namespaces.spawn(&mut command).with_context(|| program.display().to_string())
}
