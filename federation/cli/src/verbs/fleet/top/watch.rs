//! Shows one frame after another: in place on a terminal, and one below the other elsewhere.

use std::io::{self, IsTerminal};
use std::time::Duration;

use crate::exit::Failure;
use crate::verbs::follow::terminal;
use crate::verbs::print::output::TableFormat;
use crate::verbs::print::screen::{self, Paint, Tone, harmless};

pub const INTERVAL: Duration = Duration::from_secs(2);
/// The height of a terminal that does not tell its size.
const ROWS: usize = 24;

/// The output of a watch. It leaves no mode of the terminal changed between frames, so Ctrl-C needs no cleaning up.
pub struct Display {
    redraws: bool,
    /// The text between two frames that are not redrawn.
    separator: &'static str,
    /// The last frame, and the time at which it was shown.
    last: Option<(String, String)>,
}

impl Display {
    pub fn new(format: Option<TableFormat>) -> Display {
        let is_table = matches!(format, None | Some(TableFormat::Wide));
        let can_redraw = io::stdout().is_terminal() && std::env::var("TERM").is_ok_and(|term| term != "dumb");
        let separator = if format == Some(TableFormat::Yaml) { "---\n" } else { "\n" };
        Display { redraws: is_table && can_redraw, separator, last: None }
    }

    /// Returns the lines that a frame may have, if there is a limit. The status line and the cursor take two more.
    pub fn rows(&self) -> Option<usize> {
        let rows = terminal::size().map_or(ROWS, |(_, rows)| rows.into());
        self.redraws.then_some(rows.saturating_sub(2).max(1))
    }

    pub fn show(&mut self, frame: String) -> io::Result<()> {
        let time = jiff::ZonedDateTime::now().strftime("%H:%M:%S").to_string();
        let is_first = self.last.is_none();
        let text = match self.rows() {
            Some(rows) => {
                // Blank lines move the earlier output into the scrollback, where it stays readable.
                let room = if is_first { "\n".repeat(rows + 1) } else { String::new() };
                room + &in_place(
                    &format!("{time}, every {} s; Ctrl-C ends", INTERVAL.as_secs()),
                    &frame,
                    rows,
                )
            }
            None if is_first => frame.clone(),
            None => format!("{}{frame}", self.separator),
        };
        self.last = Some((frame, time));
        screen::print(&text)
    }

    /// Keeps the last frame, and marks it as old.
    pub fn show_failure(&self, failure: &Failure) -> io::Result<()> {
        let (frame, time) = self.last.clone().unwrap_or_default();
        let status = format!("Not updated since {time}: {}", harmless(&failure.to_string()));
        match self.rows() {
            Some(rows) => screen::print(&in_place(&Paint::stdout().tone(Tone::Bad, &status), &frame, rows)),
            None => {
                screen::warn(&status);
                Ok(())
            }
        }
    }
}

/// Overwrites the screen from its top, without wrapping long lines.
fn in_place(status: &str, frame: &str, rows: usize) -> String {
    let mut lines: Vec<String> = frame.lines().map(str::to_owned).collect();
    if lines.len() > rows {
        let hidden = lines.len() - rows + 1;
        lines.truncate(rows - 1);
        lines.push(format!("{hidden} more lines do not fit"));
    }
    lines.insert(0, status.to_owned());
    let lines: String = lines.iter().map(|line| format!("\x1b[2K{line}\n")).collect();
    format!("\x1b[H\x1b[?7l{lines}\x1b[?7h\x1b[J")
}
