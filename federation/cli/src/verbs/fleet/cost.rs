//! `muster cost`: sums the cost of attempts. Finished attempts come from the ledger, each once; live ones count with
//! their cost so far.

mod period;
pub mod sheet;
mod tokens;

use clap::{Args, ValueEnum};
use muster_api::cost::{CostQuery, CostReport, CostRow};
use muster_api::tokens::{TokenQuery, TokenReport};
use muster_api::{Verbatim, routes};
use muster_model::CostKind;

use self::period::PeriodArgs;

pub use self::period::{time_of, time_since};
pub use self::sheet::as_text;
use crate::exit::{Exit, Failure};
use crate::verbs::data::files;
use crate::verbs::print::grid::grid;
use crate::verbs::print::money::dollars;
use crate::verbs::print::output::DataFormat;
use crate::verbs::print::screen::{self, Paint, Tone, harmless};
use crate::verbs::requests::hub::HubArgs;

/// The cost lines of `-o wide`, with their titles.
const LINES: [(CostKind, &str); CostKind::ALL.len()] = [
    (CostKind::Compute, "COMPUTE"),
    (CostKind::Egress, "EGRESS"),
    (CostKind::Waste, "WASTE"),
    (CostKind::TransferWait, "TRANSFER"),
    (CostKind::QueueWait, "QUEUE"),
];

/// Arguments of `muster cost`.
#[derive(Args)]
pub struct CostArgs {
    /// Group by namespace, cluster, job, run, user, queue, day, label or label=KEY; tokens by namespace, model or caller
    #[arg(long, value_name = "WHAT", default_value = "namespace")]
    by: String,
    /// Show only the tokens of language models, and their cost per million
    #[arg(long)]
    tokens: bool,
    /// Count all namespaces that you may see, which is the default
    #[arg(short = 'A', long = "all-namespaces", conflicts_with = "namespace")]
    _all_namespaces: bool,
    #[command(flatten)]
    period: PeriodArgs,
    /// Output format; tables show cents, the others exact amounts
    #[arg(short, long, value_enum)]
    output: Option<CostFormat>,
    #[command(flatten)]
    hub: HubArgs,
}

/// The output formats of `muster cost`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum CostFormat {
    /// The hub's answer, as JSON
    Json,
    /// The hub's answer, as YAML
    Yaml,
    /// A table with all columns
    Wide,
    /// All columns, for a spreadsheet
    Csv,
}

/// Fetches and prints the cost report.
pub async fn run(args: CostArgs) -> anyhow::Result<Exit> {
    let (since, until) = args.period.resolve(crate::system::now())?;
    let query = CostQuery {
        by: Some(args.by.replacen('=', ":", 1)),
        since: Some(since.to_string()),
        until: until.map(|until| until.to_string()),
        // The context's namespace does not narrow the report.
        namespace: args.hub.namespace.clone(),
        time_zone: Some(args.period.time_zone.clone()),
        ..CostQuery::default()
    };
    let api = args.hub.api()?;
    let of_tokens = TokenQuery {
        by: query.by.clone(),
        since: query.since.clone(),
        until: query.until.clone(),
        namespace: query.namespace.clone(),
    };
    if args.tokens || ["model", "caller"].contains(&args.by.as_str()) {
        files::require_route(&api, routes::TOKENS.path, "tokens").await?;
        return print_tokens(&api.call(&routes::TOKENS).query(of_tokens).ask().await?, args.output);
    }
    let is_narrowed = query.until.is_some() || query.namespace.is_some();
    let answer = api.call(&routes::COST).query(query).ask().await?;
    if is_narrowed && answer.time_zone.is_empty() {
        let problem = "this hub ignores --until and --namespace: upgrade it, or leave them out";
        return Err(Failure::negative(problem).into());
    }
    let text = match args.output {
        Some(CostFormat::Json) => DataFormat::Json.render(answer.json())?,
        Some(CostFormat::Yaml) => DataFormat::Yaml.render(answer.json())?,
        Some(CostFormat::Csv) => {
            gap_warnings(&answer).for_each(|warning| screen::warn(&format!("warning: {warning}")));
            sheet::csv(&answer)?
        }
        Some(CostFormat::Wide) => table(&answer, true, Paint::stdout()),
        None => table(&answer, false, Paint::stdout()),
    };
    screen::print(&text)?;
    if args.by == "namespace" && matches!(args.output, None | Some(CostFormat::Wide)) {
        let response = api.call(&routes::TOKENS).query(of_tokens).send().await?;
        // An older hub has no such route, and has counted nothing.
        if let Some(report) = response.answer().ok().filter(|report| !report.rows.is_empty()) {
            screen::print(&format!("\n{}", tokens::table(&report)))?;
        }
    }
    Ok(Exit::Done)
}

fn print_tokens(report: &Verbatim<TokenReport>, format: Option<CostFormat>) -> anyhow::Result<Exit> {
    let text = match format {
        Some(CostFormat::Json) => DataFormat::Json.render(report.json())?,
        Some(CostFormat::Yaml) => DataFormat::Yaml.render(report.json())?,
        Some(CostFormat::Csv) => tokens::csv(report)?,
        Some(CostFormat::Wide) | None => tokens::table(report),
    };
    screen::print(&text)?;
    Ok(Exit::Done)
}

/// Returns the name of a row as one line.
fn name_of(row: &CostRow) -> String {
    if row.name.is_empty() { "<none>".to_owned() } else { harmless(&row.name.replace(['\n', '\t'], " ")) }
}

/// Returns the title of the first column: the grouping, or the key of its label.
fn title(answer: &CostReport) -> String {
    harmless(answer.by.split_once(':').map_or(&answer.by, |(_, key)| key))
}

/// Whether any of a row's GPUs has samples. Without them the idle money is unknown, not zero.
fn is_measured(row: &CostRow) -> bool {
    [&row.measured_gpu_hours, &row.idle]
        .iter()
        .any(|amount| amount.contains(|digit| matches!(digit, '1'..='9')))
}

fn gap_warnings(answer: &CostReport) -> impl Iterator<Item = String> {
    answer.ledger.missing.iter().map(|gap| {
        format!(
            "bookings {} to {} are not on this hub replica yet: the sum lacks them; ask again, or another hub replica",
            gap.from, gap.to
        )
    })
}

/// Returns the lines below the table.
fn totals(answer: &CostReport, paint: Paint) -> String {
    let total = paint.tone(Tone::Strong, &dollars(&harmless(&answer.total)));
    let mut out = format!("\n{total} since {} until {}\n", harmless(&answer.since), harmless(&answer.until));
    if answer.rows.iter().any(is_measured) {
        let label = if answer.simulated { " (simulated)" } else { "" };
        out.push_str(&format!("{} of it on idle GPUs{label}\n", dollars(&harmless(&answer.idle))));
    }
    let waited: f64 = answer.rows.iter().filter_map(|row| row.waited_gpu_hours.parse::<f64>().ok()).sum();
    if waited > 0.0 {
        out.push_str(&format!("{waited:.3} GPU hours waited for files to move\n"));
    }
    out
}

fn table(answer: &CostReport, wide: bool, paint: Paint) -> String {
    let row = |row: &CostRow| {
        let mut cells = vec![
            name_of(row),
            row.runs.to_string(),
            row.open.to_string(),
            harmless(&row.gpu_hours),
            dollars(&harmless(&row.total)),
        ];
        if wide {
            let line =
                |kind: &str| row.lines.get(kind).map_or_else(|| "-".to_owned(), |amount| dollars(amount));
            cells.extend(LINES.map(|(kind, _)| line(kind.word())));
            cells.extend([harmless(&row.lost_gpu_hours), dollars(&harmless(&row.open_total))]);
        }
        cells.push(if is_measured(row) { dollars(&harmless(&row.idle)) } else { "-".to_owned() });
        if wide {
            let share = row.useful_share.as_ref().and_then(|share| share.parse::<f64>().ok());
            cells.push(share.map_or_else(|| "-".to_owned(), |share| format!("{:.1}%", share * 100.0)));
            cells.push(if row.waited_gpu_hours.is_empty() {
                "-".to_owned()
            } else {
                harmless(&row.waited_gpu_hours)
            });
        }
        cells
    };
    let rows: Vec<_> = answer.rows.iter().map(row).collect();
    let title = title(answer).to_uppercase();
    let mut header = vec![title.as_str(), "RUNS", "OPEN", "GPU HOURS", "COST"];
    let more = LINES.map(|(_, title)| title).into_iter().chain(["LOST GPU H", "OF IT OPEN"]);
    header.extend(wide.then_some(more).into_iter().flatten());
    header.push("IDLE");
    header.extend(wide.then_some(["USEFUL", "WAITED GPU H"]).into_iter().flatten());
    let mut out = grid(&header, &rows);
    // A job with two labels counts under both, so a total would be meaningless.
    if answer.by != "label" {
        out.push_str(&totals(answer, paint));
    }
    for warning in gap_warnings(answer) {
        out.push_str(&format!("{}\n", paint.tone(Tone::Warn, &warning)));
    }
    out
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use serde_json::json;

    use super::*;
    use crate::verbs::requests::call::sample;

    #[test]
    fn costs_in_a_table() {
        let answer = sample(
            json!({"by": "label:team", "since": "2026-10-22T00:00:00Z", "until": "2026-11-01T00:00:00Z", "total": "15.500001", "idle": "4.20", "rows": [
            {"name": "vision", "runs": 3, "open": 1, "gpuHours": "12.500", "lostGpuHours": "0.000", "usefulShare": "1.000", "booked": "12.00", "openTotal": "3.00",
             "total": "15.00", "measuredGpuHours": "12.000", "idle": "4.20", "lines": {"compute": "14.00", "egress": "1.00"}},
            {"name": "", "runs": 1, "open": 0, "gpuHours": "0.100", "lostGpuHours": "0.100", "booked": "0.500001", "openTotal": "0.00",
             "total": "0.500001", "lines": {"compute": "0.500001"}}],
            "ledger": {"sequence": 4, "missing": [{"from": 1, "to": 2}]}}),
        );
        expect![[r#"
            TEAM     RUNS   OPEN   GPU HOURS   COST     IDLE
            vision   3      1      12.500      $15.00   $4.20
            <none>   1      0      0.100       $0.50    -

            $15.50 since 2026-10-22T00:00:00Z until 2026-11-01T00:00:00Z
            $4.20 of it on idle GPUs
            bookings 1 to 2 are not on this hub replica yet: the sum lacks them; ask again, or another hub replica
        "#]]
        .assert_eq(&table(&answer, false, Paint::default()));
        expect![[r#"
            TEAM     RUNS   OPEN   GPU HOURS   COST     COMPUTE   EGRESS   WASTE   TRANSFER   QUEUE   LOST GPU H   OF IT OPEN   IDLE    USEFUL   WAITED GPU H
            vision   3      1      12.500      $15.00   $14.00    $1.00    -       -          -       0.000        $3.00        $4.20   100.0%   -
            <none>   1      0      0.100       $0.50    $0.50     -        -       -          -       0.100        $0.00        -       -        -
        "#]]
        .assert_eq(&table(&answer, true, Paint::default()).lines().take(3).map(|l| format!("{l}\n")).collect::<String>());
    }
}
