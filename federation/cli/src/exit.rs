//! How a command ends: its exit code, and the report of its error.

mod codes;

use std::process::ExitCode;

use nix::errno::Errno;

use crate::verbs::print::screen::{harmless, warn};

/// How a command ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Exit {
    /// The command succeeded.
    Done,
    /// The answer is no: not found, would wait, refused.
    No,
    /// A job can never start (`plan`).
    Never,
    /// Exit code of the remote command (`exec`, `run`).
    Code(u8),
}

impl Exit {
    /// The process's exit code.
    pub fn code(self) -> ExitCode {
        ExitCode::from(match self {
            Exit::Done => codes::DONE,
            Exit::No => codes::NEGATIVE,
            Exit::Never => codes::NEVER,
            Exit::Code(code) => code,
        })
    }
}

/// A failure with an exit code of its own. Attach it as context, or return it as an error.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{message}")]
pub struct Failure {
    code: u8,
    message: String,
}

impl Failure {
    /// Prefixes the message with its subject, which may be a name from a file.
    pub fn about(self, what: &str) -> Failure {
        Failure { message: format!("{}: {}", harmless(what), self.message), ..self }
    }

    /// Adds a next step to a negative answer. Other failures have their own.
    pub fn advised(self, step: &str) -> Failure {
        if self.code == codes::NEGATIVE { Failure::negative(format!("{self}; {step}")) } else { self }
    }

    /// Whether the hub was unreachable, in which case further requests are pointless.
    pub fn is_unreachable(&self) -> bool {
        self.code == codes::UNREACHABLE
    }
}

macro_rules! failures {
    ($($(#[$doc:meta])* $name:ident = $code:path;)*) => {
        impl Failure {
            $($(#[$doc])*
            pub fn $name(message: impl Into<String>) -> Failure {
                Failure { code: $code, message: message.into() }
            })*
        }
    };
}

failures! {
    /// The hub gave a negative answer.
    negative = codes::NEGATIVE;
    /// A flag or argument is invalid.
    usage = codes::USAGE;
    /// An input file is invalid.
    input = codes::INPUT;
    /// The hub cannot be reached.
    unreachable = codes::UNREACHABLE;
    /// The state folder cannot be used.
    state = codes::STATE;
    /// A port is taken.
    port = codes::PORT;
    /// The credential was refused.
    credential = codes::CREDENTIAL;
}

/// Prints an error with its causes and returns its exit code.
pub fn report(error: &anyhow::Error) -> ExitCode {
    let code = error
        .chain()
        .find_map(|cause| cause.downcast_ref::<Failure>())
        .map_or(codes::INTERNAL, |failure| failure.code);
    let mut causes: Vec<String> = error.chain().map(ToString::to_string).collect();
    causes.dedup();
    let text = causes.join(": ");
    warn(&format!("muster: {text}{}", advice(&text, code)));
    ExitCode::from(code)
}

/// Returns a next step for a system error that has none. It reads the text, because some causes are already strings.
fn advice(text: &str, code: u8) -> &'static str {
    let lacks_advice = |errno: Errno| {
        let cause = std::io::Error::from(errno).to_string();
        text.split_once(&cause).is_some_and(|(_, rest)| !rest.contains("; "))
    };
    match code {
        _ if lacks_advice(Errno::ENOSPC) => "; free some space and try again",
        codes::INPUT if lacks_advice(Errno::ENOENT) => "; check the path",
        codes::INPUT if lacks_advice(Errno::EISDIR) => "; name a file",
        _ => "",
    }
}

/// Prints a usage error, or the help that was asked for, and ends the process.
pub fn usage(error: &clap::Error) -> ! {
    // On a terminal, clap would quote an argument with its control characters.
    if error.use_stderr() && std::env::args_os().any(|word| word.to_string_lossy().contains(char::is_control))
    {
        warn(error.to_string().trim_end());
        std::process::exit(codes::USAGE.into());
    }
    // Nothing can be done if stderr is closed.
    let _ = error.print();
    let code = if error.use_stderr() { codes::USAGE } else { codes::DONE };
    std::process::exit(code.into());
}

#[cfg(test)]
mod tests {
    use anyhow::Context;

    use super::*;

    #[test]
    fn a_system_error_gets_one_next_step() {
        for (errno, rest, code, want) in [
            (Errno::ENOSPC, "", 70, "; free some space and try again"),
            (Errno::ENOENT, "", 65, "; check the path"),
            (Errno::EISDIR, "", 65, "; name a file"),
            (Errno::ENOENT, "; omit the flag", 65, ""),
            (Errno::ENOENT, "", 70, ""),
        ] {
            assert_eq!(advice(&format!("x: {}{rest}", std::io::Error::from(errno)), code), want);
        }
    }

    #[test]
    fn codes_are_those_of_the_interface() {
        for (failure, code) in [
            (Failure::negative("x"), 1),
            (Failure::usage("x"), 64),
            (Failure::input("x"), 65),
            (Failure::unreachable("x"), 69),
            (Failure::state("x"), 73),
            (Failure::port("x"), 75),
            (Failure::credential("x"), 77),
        ] {
            // Added context does not change the exit code.
            let about = failure.about("job train");
            assert_eq!(about.to_string(), "job train: x");
            let error = Err::<(), _>(about).context("apply").unwrap_err();
            assert_eq!(report(&error), ExitCode::from(code));
        }
        assert_eq!(report(&anyhow::anyhow!("surprise")), ExitCode::from(70));
    }

    #[test]
    fn a_subject_cannot_forge_a_line() {
        assert_eq!(Failure::input("x").about("Job a\n\x1b[2J").to_string(), "Job a^J^[[2J: x");
    }

    #[test]
    fn answers_have_codes_too() {
        let codes = [Exit::Done, Exit::No, Exit::Never].map(Exit::code);
        assert_eq!(codes, [0, 1, 2].map(ExitCode::from));
    }
}
