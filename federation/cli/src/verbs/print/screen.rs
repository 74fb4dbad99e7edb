//! Text output, with colours on a terminal.

use std::io::{ErrorKind, IsTerminal, Write};
use std::sync::atomic::{AtomicBool, Ordering};

static IS_STDOUT_RESERVED: AtomicBool = AtomicBool::new(false);

/// Begins the line with an answer over ssh, because a host's login scripts may print too.
pub const ANSWER: &str = "muster-answer ";

/// Prints text. Exits quietly if the pipe is closed (`| head`).
pub fn print(text: &str) -> std::io::Result<()> {
    print_bytes(text.as_bytes())
}

/// Prints a line and ignores write errors, for commands that must outlive their reader.
pub fn say(line: &str) {
    if IS_STDOUT_RESERVED.load(Ordering::Relaxed) {
        return warn(line);
    }
    // Neither a closed pipe nor a full disk is a reason to exit.
    let _ = writeln!(std::io::stdout(), "{line}");
}

/// Prints a line to standard error and ignores write errors. Messages quote files and other users, so control characters are
/// escaped here, for all of them.
pub fn warn(line: &str) {
    let _ = writeln!(std::io::stderr(), "{}", harmless_lines(line));
}

/// Prints bytes as they are, at once.
pub fn print_bytes(bytes: &[u8]) -> std::io::Result<()> {
    if IS_STDOUT_RESERVED.load(Ordering::Relaxed) {
        return std::io::stderr().write_all(bytes);
    }
    print_answer(bytes)
}

/// Keeps standard output for [`print_answer`], so that a script can parse it. All other text then goes to standard error.
pub fn reserve_stdout() {
    IS_STDOUT_RESERVED.store(true, Ordering::Relaxed);
}

/// Prints to standard output, even if that is reserved.
pub fn print_answer(bytes: &[u8]) -> std::io::Result<()> {
    let mut out = std::io::stdout().lock();
    match out.write_all(bytes).and_then(|()| out.flush()) {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => std::process::exit(0),
        written => written,
    }
}

/// Escapes control characters in untrusted text (as `^[`), so that a terminal does not interpret them and the text
/// cannot forge a line. Keeps tabs, and drops newlines at the end.
pub fn harmless(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for c in text.trim_end_matches('\n').chars() {
        match c {
            '\t' => out.push(c),
            '\0'..='\u{1f}' => out.extend(['^', char::from(c as u8 + b'@')]),
            '\u{7f}'..='\u{9f}' => out.push('\u{fffd}'),
            _ => out.push(c),
        }
    }
    out
}

/// Like [`harmless`], for a message that has several lines by design.
pub fn harmless_lines(text: &str) -> String {
    text.split('\n').map(harmless).collect::<Vec<_>>().join("\n")
}

/// Like [`harmless`], but keeps the colour codes that [`Paint`] writes.
pub fn harmless_but_painted(text: &str) -> String {
    let mut parts = text.split('\x1b');
    let mut out = harmless(parts.next().unwrap_or_default());
    for part in parts {
        let is_paint = ["[0m", "[1m", "[31m", "[32m", "[33m"].iter().any(|code| part.starts_with(code));
        out.push_str(if is_paint { "\x1b" } else { "^[" });
        out.push_str(&harmless(part));
    }
    out
}

/// Semantic style of a piece of text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tone {
    /// A result or headline, shown in bold.
    Strong,
    /// Success, shown in green.
    Good,
    /// A warning, shown in yellow.
    Warn,
    /// A failure, shown in red.
    Bad,
}

/// Whether and how text is coloured.
#[derive(Clone, Copy, Debug, Default)]
pub struct Paint {
    on: bool,
}

impl Paint {
    /// For standard output: colours only on a terminal, and not where `NO_COLOR` is set (no-color.org).
    pub fn stdout() -> Paint {
        let set = |name: &str| std::env::var_os(name).filter(|value| !value.is_empty());
        let dumb = set("TERM").is_none_or(|term| term == "dumb");
        Paint { on: std::io::stdout().is_terminal() && set("NO_COLOR").is_none() && !dumb }
    }

    /// Whether there are colours.
    pub fn is_on(self) -> bool {
        self.on
    }

    /// Wraps the text in the escape codes of a tone, if colours are on.
    pub fn tone(self, tone: Tone, text: &str) -> String {
        if !self.on || text.is_empty() {
            return text.to_owned();
        }
        let code = match tone {
            Tone::Strong => 1,
            Tone::Good => 32,
            Tone::Warn => 33,
            Tone::Bad => 31,
        };
        format!("\x1b[{code}m{text}\x1b[0m")
    }

    /// Colours a phase, status or role by its meaning.
    pub fn word(self, word: &str) -> String {
        match word {
            "Complete" | "Running" | "Succeeded" | "Cached" | "Ready" | "leader" | "now" => {
                self.tone(Tone::Good, word)
            }
            "Failed" | "NotReady" | "Unreachable" | "Unknown" | "Lost" | "Stopped" | "Terminated"
            | "never" => self.tone(Tone::Bad, word),
            "Waiting" | "Queued" | "Reserved" | "Starting" | "Stopping" | "Terminating" | "Suspended"
            | "Pending" | "Cordoned" | "Drained" | "wait" => self.tone(Tone::Warn, word),
            _ => word.to_owned(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_of_others_command_no_terminal() {
        assert_eq!(harmless("a\u{1b}[31mb\rc\u{9b}d\te\nü"), "a^[[31mb^Mc\u{fffd}d\te^Jü");
        assert_eq!(harmless("a\n"), "a");
        assert_eq!(harmless_lines("a\r\nb\n"), "a^M\nb\n");
    }

    #[test]
    fn without_colours_words_stay_as_they_are() {
        assert_eq!(Paint::default().word("Failed"), "Failed");
        assert_eq!(Paint { on: true }.word("Failed"), "\u{1b}[31mFailed\u{1b}[0m");
        assert_eq!(Paint { on: true }.word("other"), "other");
    }
}
