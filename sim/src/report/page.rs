//! The report section of `docs/reference/guarantees.md`; `cargo xtask sim --seeds N --report --docs` regenerates it.
//!
//! Figures from a run may become outdated. The lists of faults and branches may not: a test compares them with the
//! page.

use std::collections::BTreeSet;
use std::fmt;
use std::fmt::{Display, Formatter};
use std::path::{Path, PathBuf};

use super::counts::Counts;
use super::coverage::{GRIDS, Grid};
use crate::plan::FaultKind;

/// Maximum number of never-overlapping fault pairs to list.
const NAMED_PAIRS: usize = 40;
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
        self.faults(f)?;
        self.pairs(f)?;
        writeln!(f, "\nBranches that were never taken:\n")?;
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
            "| Hub gone for 24 h, {} times | of {} attempts under `Keep` and `DuplicateOk` 0 killed, 0 doubled, {} ended meanwhile and all told; {} under `Fence` ended at their deadline and were requeued once |",
            out.days, out.kept, out.completions, out.fenced
        )
    }

    fn faults(&self, f: &mut Formatter<'_>) -> fmt::Result {
        writeln!(f, "\n| Fault | Theme | Times | Beside so many kinds |\n|---|---|---|---|")?;
        FaultKind::ALL.iter().try_for_each(|kind| {
            let times = self.counts.faults.get(kind).copied().unwrap_or_default();
            let theme = format!("{:?}", kind.theme()).to_lowercase();
            let beside = FaultKind::ALL.iter().filter(|other| self.overlapped(*kind, **other)).count();
            writeln!(f, "| {} | {theme} | {times} | {beside} |", kind.name())
        })
    }

    fn overlapped(&self, one: FaultKind, other: FaultKind) -> bool {
        self.counts.pairs.contains_key(&(one.min(other), one.max(other)))
    }

    fn pairs(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let kinds = FaultKind::ALL;
        let all: Vec<(FaultKind, FaultKind)> = kinds
            .iter()
            .enumerate()
            .flat_map(|(at, one)| kinds[at..].iter().map(move |other| (*one, *other)))
            .collect();
        let never: Vec<String> = all
            .iter()
            .filter(|(one, other)| !self.overlapped(*one, *other))
            .map(|(one, other)| format!("{} + {}", one.name(), other.name()))
            .collect();
        writeln!(f, "\nPairs of kinds that overlapped: {} of {}.", all.len() - never.len(), all.len())?;
        if never.is_empty() {
            return Ok(());
        }
        let more = never.len().saturating_sub(NAMED_PAIRS);
        let more = if more > 0 { format!(", and {more} more") } else { String::new() };
        let named = &never[..never.len().min(NAMED_PAIRS)];
        writeln!(f, "Never together: {}{more}.", named.join(", "))
    }

    fn grid(&self, grid: &Grid, f: &mut Formatter<'_>) -> fmt::Result {
        let mut seen = self.counts.coverage.clone();
        seen.add(&self.stories.coverage);
        let taken = (grid.cells)(&seen).len();
        let never = |names: Vec<&'static str>| {
            if names.is_empty() { "none".to_owned() } else { names.join(", ") }
        };
        writeln!(
            f,
            "- **{}**: {taken} pairs of what came and what followed. Never came, of {}: {}. Never followed, of {}: {}.",
            grid.title,
            grid.rows.len(),
            never(grid.rows_never(&seen)),
            grid.columns.len(),
            never(grid.columns_never(&seen))
        )
    }
}

/// Returns the parts of the page that the code determines: each fault kind, and each table with its row and column
/// counts.
pub fn static_parts() -> BTreeSet<String> {
    let kinds = FaultKind::ALL
        .iter()
        .map(|kind| format!("| {} | {} |", kind.name(), format!("{:?}", kind.theme()).to_lowercase()));
    let grids = GRIDS.iter().flat_map(|grid| {
        let (rows, columns) = (grid.rows.len(), grid.columns.len());
        [format!("**{}**", grid.title), format!("came, of {rows}:"), format!("followed, of {columns}:")]
    });
    kinds.chain(grids).collect()
}

impl ReportPage<'_> {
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
