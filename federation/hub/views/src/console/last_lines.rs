//! Reads the end of a failed program's log as a terminal would show it, and picks the line with the error.

const LINES_MAX: usize = 12;
const LINE_CHARS_MAX: usize = 400;
/// Parts of the lines in which programs name their errors.
const ERROR_MARKS: [&str; 6] = ["Error: ", "Exception: ", "error: ", "fatal: ", "panic: ", "panicked at "];
/// Parts of the reports with which torchrun, accelerate and DeepSpeed follow the error of their program.
const LAUNCHER_MARKS: [&str; 3] = ["ChildFailedError:", "CalledProcessError: ", "exits with return code"];

pub(super) struct LastLines {
    pub lines: Vec<String>,
    pub summary: String,
}

impl LastLines {
    pub fn of(log: &[u8]) -> LastLines {
        let text = String::from_utf8_lossy(log);
        let mut lines: Vec<String> = text.lines().filter_map(shown).collect();
        let first_kept = lines.len().saturating_sub(LINES_MAX);
        // A launcher's long report is alike for all errors. In other logs, an early error was survived.
        let has_report = lines.iter().any(|line| has_any(line, &LAUNCHER_MARKS));
        let error =
            lines.iter().rposition(|line| has_any(line, &ERROR_MARKS) && !has_any(line, &LAUNCHER_MARKS));
        let error = error.filter(|at| has_report || *at >= first_kept);
        let named = error.map(|at| &lines[at]).or(lines.last());
        let summary = named.map(|line| line.trim().to_owned()).unwrap_or_default();
        if let Some(at) = error.filter(|at| *at < first_kept) {
            lines.truncate(at + 1);
        }
        LastLines { lines: lines.split_off(lines.len().saturating_sub(LINES_MAX)), summary }
    }

    /// Leaves out numbers, because times, ranks, sizes and addresses differ between equal failures.
    pub fn signature(&self, exit_code: Option<i32>) -> String {
        if self.summary.is_empty() {
            return String::new();
        }
        let words = self.summary.split(|c: char| !c.is_alphanumeric());
        let words = words.filter(|word| !word.starts_with(|c: char| c.is_ascii_digit()));
        let stems = words.map(|word| word.trim_end_matches(|c: char| c.is_ascii_digit()));
        let stems: Vec<&str> = stems.filter(|stem| !stem.is_empty()).collect();
        format!("{} {}", exit_code.unwrap_or_default(), stems.join(" "))
    }
}

fn has_any(line: &str, marks: &[&str]) -> bool {
    marks.iter().any(|mark| line.contains(mark))
}

/// Returns the last state of a line that a progress bar has rewritten, or `None` for an empty line.
fn shown(line: &str) -> Option<String> {
    let last = line.rsplit('\r').map(without_escapes).find(|state| !state.trim().is_empty())?;
    let mut chars = last.trim_end().chars();
    let mut kept: String = chars.by_ref().take(LINE_CHARS_MAX).collect();
    kept.extend(chars.next().map(|_| '…'));
    Some(kept)
}

/// Removes the sequences of ECMA-48.
fn without_escapes(text: &str) -> String {
    let mut parts = text.split('\x1b');
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let split = match part.strip_prefix('[') {
            Some(control) => control.split_once(|c| matches!(c, '@'..='~')),
            // A title or a link ends with a bell, or with the next sequence.
            None if part.starts_with(']') => part.split_once('\x07'),
            None => part.split_once(|c| matches!(c, '0'..='~')),
        };
        plain.extend(split.map(|(_, rest)| rest));
    }
    plain
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_summary_names_the_error() {
        let report = format!("KeyError: 'x'\nerrors.ChildFailedError: \n{}", "=====\n".repeat(20));
        let survived = format!("OSError: retrying\n{}Killed\n", "step\n".repeat(20));
        for (log, summary) in [
            ("", ""),
            ("one\r\ntwo\r\n\n", "two"),
            ("10%\r20%\r\x1b[K", "20%"),
            ("\x1b[1;31mValueError\x1b(B\x1b[m: bad\n 5%|#  |\n", "ValueError: bad"),
            ("\x1b]0;title\x07see \x1b]8;;file:a\x1b\\here\x1b[", "see here"),
            (report.as_str(), "KeyError: 'x'"),
            ("KeyError: 'x'\nsubprocess.CalledProcessError: Command 'a' returned 1", "KeyError: 'x'"),
            (survived.as_str(), "Killed"),
        ] {
            assert_eq!(LastLines::of(log.as_bytes()).summary, summary, "{log:?}");
        }
        assert_eq!(LastLines::of(report.as_bytes()).lines, ["KeyError: 'x'"]);
    }

    #[test]
    fn failures_are_equal_but_for_their_numbers() {
        let signature = |log: &str, code| LastLines::of(log.as_bytes()).signature(Some(code));
        assert_eq!(signature("[rank0]: no 2.5 GiB at 0x7fa", 1), signature("[rank12]: no 16 GiB at 0x1b", 1));
        assert_ne!(signature("KeyError: 'a'", 1), signature("KeyError: 'b'", 1));
        assert_ne!(signature("step 5", 1), signature("step 5", 137));
    }
}
