//! `muster inspect`: reads a replica's data folder offline.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use muster_controller::inspect::{
    self, EntryReport, LogReport, PositionReport, SegmentReport, SnapshotReport,
};

use crate::exit::{Exit, Failure};
use crate::verbs::print::grid::grid;
use crate::verbs::print::output::DataFormat;
use crate::verbs::print::screen;

/// Arguments of `muster inspect`.
#[derive(Args)]
pub struct InspectArgs {
    #[command(subcommand)]
    verb: InspectVerb,
}

#[derive(Subcommand)]
enum InspectVerb {
    /// Read the log of a stopped hub replica: its files, position, last entries, and any corruption
    #[command(
        after_help = "Exit code: 0 if a hub replica would start from it, 1 if it would refuse it, 73 if it cannot be read."
    )]
    Log(LogArgs),
    /// Read the newest snapshot of a hub replica, or a backup, and check its objects against its digest
    #[command(
        after_help = "Exit code: 0 if it is intact, 1 if a backup lacks files, 73 if it is damaged or cannot be read."
    )]
    Snapshot(SnapshotArgs),
}

#[derive(Args)]
struct LogArgs {
    /// The hub replica's data folder (`dataDir` in up.json)
    folder: PathBuf,
    /// Number of last entries to show
    #[arg(long, default_value_t = 10)]
    last: usize,
    /// Print as JSON or YAML
    #[arg(short, long, value_enum)]
    output: Option<DataFormat>,
}

#[derive(Args)]
struct SnapshotArgs {
    /// The hub replica's data folder (`dataDir` in up.json), or a file from `muster backup`
    folder: PathBuf,
    /// Print as JSON or YAML
    #[arg(short, long, value_enum)]
    output: Option<DataFormat>,
}

/// Reads a log or snapshot and prints a report.
pub async fn run(args: InspectArgs) -> anyhow::Result<Exit> {
    match args.verb {
        InspectVerb::Log(args) => {
            let report = inspect::log(&args.folder, args.last).map_err(|error| unreadable(&error))?;
            let text = match args.output {
                Some(format) => format.render(&serde_json::to_value(&report)?)?,
                None => log_text(&report),
            };
            screen::print(&text)?;
            Ok(if report.refusal.is_none() { Exit::Done } else { Exit::No })
        }
        InspectVerb::Snapshot(args) => {
            let report = inspect::snapshot(&args.folder).await.map_err(|error| unreadable(&error))?;
            let text = match args.output {
                Some(format) => format.render(&serde_json::to_value(&report)?)?,
                None => snapshot_text(&report),
            };
            screen::print(&text)?;
            Ok(if is_complete(&report) { Exit::Done } else { Exit::No })
        }
    }
}

fn unreadable(error: &anyhow::Error) -> Failure {
    Failure::state(format!("{error:#}"))
}

fn log_text(report: &LogReport) -> String {
    let verdict = match (&report.position, &report.refusal) {
        (Some(position), _) => position_text(position),
        (None, Some(refusal)) => format!("A hub replica would refuse it: {refusal}\n"),
        (None, None) => String::new(),
    };
    let segments: Vec<_> = report.segments.iter().map(segment_row).collect();
    let segments =
        grid(&["FILE", "BATCHES", "ENTRIES", "WRITTEN", "SIZE", "AFTER THE LAST BATCH"], &segments);
    let entries: Vec<_> = report.entries.iter().map(entry_row).collect();
    let entries = match entries.is_empty() {
        true => String::new(),
        false => format!("\n{}", grid(&["INDEX", "TERM", "BYTES", "TIME", "COMMAND"], &entries)),
    };
    format!("Log of {}\n{verdict}\n{segments}{entries}", report.owner)
}

fn position_text(position: &PositionReport) -> String {
    let PositionReport { term, committed, starts, snapshot: (index, of_term), .. } = position;
    let snapshot = match &position.snapshot_file {
        Some(file) => format!("at index {index} of term {of_term}, {file}"),
        None => "none yet".to_owned(),
    };
    format!(
        "It checks out: term {term}, committed up to {committed}, entries {}, opened {starts} times; snapshot {snapshot}\n",
        range(position.entries)
    )
}

fn segment_row(segment: &SegmentReport) -> Vec<String> {
    let batches = (segment.batches.0 <= segment.batches.1).then_some(segment.batches);
    vec![
        segment.file.clone(),
        range(batches),
        range(segment.entries),
        segment.used_bytes.to_string(),
        segment.size_bytes.to_string(),
        segment.behind.unwrap_or("-").to_owned(),
    ]
}

fn entry_row(entry: &EntryReport) -> Vec<String> {
    let time = entry.time.clone().unwrap_or_else(|| "-".to_owned());
    let (index, term) = (entry.index.to_string(), entry.term.to_string());
    vec![index, term, entry.bytes.to_string(), time, entry.command.clone()]
}

fn range(ends: Option<(u64, u64)>) -> String {
    ends.map_or_else(|| "-".to_owned(), |(first, last)| format!("{first} to {last}"))
}

fn is_complete(report: &SnapshotReport) -> bool {
    report.lacks.is_empty() && report.history_problem.is_none()
}

fn snapshot_text(report: &SnapshotReport) -> String {
    let rows: Vec<_> =
        report.objects.iter().map(|(kind, count)| vec![kind.clone(), count.to_string()]).collect();
    let verdict = if is_complete(report) { "It checks out" } else { "It is incomplete" };
    let mut gaps: String =
        report.lacks.iter().map(|name| format!("It lacks: {}\n", screen::harmless(name))).collect();
    if let Some(problem) = &report.history_problem {
        gaps += &format!("Its history is incomplete: {}\n", screen::harmless(problem));
    }
    format!(
        "{}\n{verdict}: {} bytes, revision {} of {}, generation {}, digest {}, {} audit records before it\n{gaps}\n{}",
        report.file,
        report.bytes,
        report.revision,
        report.time,
        report.generation,
        report.digest,
        report.audit_records,
        grid(&["KIND", "OBJECTS"], &rows)
    )
}
