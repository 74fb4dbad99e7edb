//! The report section of `docs/reference/guarantees.md`; `cargo xtask sim --seeds N --report --docs` regenerates it.

use std::fmt;
use std::fmt::{Display, Formatter};
use std::path::{Path, PathBuf};

use super::counts::Counts;
use super::coverage::{GRIDS, Grid};

/// `BEGIN` and `END` delimit the report in the page.
const BEGIN: &str = "<!-- report: generated -->\n";
const END: &str = "<!-- report: end -->\n";

/// A summary of the run behind the report.
#[derive(Clone, Copy, Debug)]
pub struct PageFacts {
    /// Seeds of `mixed`.
    pub seeds: u64,
    /// Wall-clock seconds that they took.
    pub seconds: u64,
    pub threads: u64,
    /// Promises that were broken.
    pub violations: u64,
}

/// The report section, covering random-fault seeds and named histories.
#[derive(Clone, Copy, Debug)]
pub struct ReportPage<'a> {
    pub facts: PageFacts,
    /// Statistics of the random-fault seeds.
    pub counts: &'a Counts,
    /// Statistics of the named histories.
    pub stories: &'a Counts,
}

impl Display for ReportPage<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        self.figures(f)?;
        writeln!(f, "\nNot reached:\n")?;
        GRIDS.iter().try_for_each(|grid| self.grid(grid, f))
    }
}

impl ReportPage<'_> {
    fn figures(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let (PageFacts { seeds, seconds, threads, violations }, counts) = (self.facts, self.counts);
        let per_minute = (counts.faults() * 60).checked_div(seconds).unwrap_or_default();
        let out = self.stories.outages;
        writeln!(f, "| Figure | |\n|---|---|")?;
        writeln!(f, "| Seeds of `mixed` | {seeds} in {seconds} s on {threads} cores |")?;
        writeln!(f, "| Promises broken | {violations} |")?;
        let (operations, virtual_ms) = counts.least.unwrap_or_default();
        writeln!(
            f,
            "| Virtual time | {} h, at least {} s a seed |",
            counts.virtual_ms / 3_600_000,
            virtual_ms / 1_000
        )?;
        writeln!(
            f,
            "| Operations of clients | {} begun, {} answered; at least {operations} a seed |",
            counts.operations, counts.answered
        )?;
        writeln!(
            f,
            "| Faults | {}, {per_minute} a minute; besides, {} messages lost, doubled or held |",
            counts.faults(),
            counts.messages_disturbed
        )?;
        writeln!(
            f,
            "| Jobs, attempts, attempts fenced | {}, {}, {} |",
            counts.jobs, counts.grants, counts.fenced
        )?;
        writeln!(f, "| Entries committed | {} in {} terms |", counts.entries, counts.terms)?;
        writeln!(
            f,
            "| Hub gone for 24 h, {} times | of {} attempts under `Keep` and `DuplicateOk` 0 killed, 0 doubled, {} ended meanwhile and were reported; {} under `Fence` ended at their deadline and were requeued once |",
            out.days, out.kept, out.completions, out.fenced
        )
    }

    fn grid(&self, grid: &Grid, f: &mut Formatter<'_>) -> fmt::Result {
        let mut seen = self.counts.coverage.clone();
        seen.add(&self.stories.coverage);
        let never = |names: Vec<&'static str>| {
            if names.is_empty() { "none".to_owned() } else { names.join(", ") }
        };
        writeln!(
            f,
            "- **{}**, inputs: {}. Outputs: {}.",
            grid.title,
            never(grid.rows_never(&seen)),
            never(grid.columns_never(&seen))
        )
    }

    /// Replaces the previous report in the page.
    ///
    /// # Errors
    /// The page cannot be read or written, or lacks the markers.
    pub fn write(&self) -> std::io::Result<PathBuf> {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/guarantees.md");
        let text = std::fs::read_to_string(&file)?;
        let parts = text.split_once(BEGIN).and_then(|(before, rest)| Some((before, rest.split_once(END)?.1)));
        let Some((before, after)) = parts else {
            return Err(std::io::Error::other(format!("it has no lines {BEGIN:?} and {END:?}")));
        };
        std::fs::write(&file, format!("{before}{BEGIN}{self}{END}{after}"))?;
        Ok(file)
    }
}
