//! Confirmation prompt for irreversible actions.

use std::io::{IsTerminal, Write};

use crate::exit::Failure;
use crate::verbs::print::screen;

/// Asks for confirmation and fails unless the answer is yes. Without a terminal, `--yes` is required.
pub fn sure(question: &str, yes: bool) -> Result<(), Failure> {
    if yes {
        return Ok(());
    }
    if !std::io::stdin().is_terminal() {
        return Err(Failure::usage(format!("{question} There is no terminal to confirm this: give --yes")));
    }
    eprint!("{} [y/N] ", screen::harmless_lines(question));
    let mut answer = String::new();
    let read = std::io::stderr().flush().and_then(|()| std::io::stdin().read_line(&mut answer));
    match read {
        Ok(_) if matches!(answer.trim(), "y" | "Y" | "yes") => Ok(()),
        _ => Err(Failure::negative("nothing was done")),
    }
}
