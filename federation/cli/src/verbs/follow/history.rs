//! `muster history`: lists runs with their values and final metrics. The hub filters and sorts them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use clap::{Args, ValueEnum, value_parser};
use muster_api::run_history::{HistoryQuery, HistoryRow, RunHistory};
use muster_api::words::JobState;
use muster_api::{Verbatim, routes};
use muster_model::DurationMs;

use super::curves::plot::number;
use super::ranking::Ranking;
use super::series;
use super::tracked_job::POLL;
use crate::client::Api;
use crate::exit::{Exit, Failure};
use crate::system::now;
use crate::verbs::fleet::cost::sheet::as_text;
use crate::verbs::input::pick::JobName;
use crate::verbs::input::run_name::RunName;
use crate::verbs::print::age::since;
use crate::verbs::print::grid::grid;
use crate::verbs::print::money::dollars;
use crate::verbs::print::output::DataFormat;
use crate::verbs::print::screen::{self, harmless, warn};
use crate::verbs::requests::hub::HubArgs;

const TABLE_ROWS: u64 = 50;
const TABLE_METRICS: usize = 3;
/// The longest wait in which the hub reads no further metrics.
const PATIENCE: Duration = Duration::from_secs(60);
/// The orders that are no metrics.
const COLUMNS: [&str; 4] = ["created", "name", "duration", "cost"];

const EXAMPLES: &str = "\
Examples:
  muster history --label study=warmup --sort loss
  muster history --sort max:accuracy --limit 1 -o name
  muster history -o csv > runs.csv";

/// Arguments of `muster history`.
#[derive(Args)]
#[command(after_help = EXAMPLES)]
pub struct HistoryArgs {
    /// Only jobs with this label, or that fit this selector; may be repeated
    #[arg(short, long, value_name = "NAME=VALUE")]
    label: Vec<String>,
    /// Only the jobs of this user
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// Order by a metric, or by created, name, duration or cost; max: before it puts the largest first [default: max:created]
    #[arg(long, value_name = "METRIC")]
    sort: Option<Ranking>,
    /// Metric that the table shows; may be repeated [default: the first three]
    #[arg(short, long, value_name = "NAME", conflicts_with = "output")]
    metric: Vec<String>,
    /// Show at most N runs [default: 50, or 10000 with -o]
    #[arg(long, value_name = "N", value_parser = value_parser!(u64).range(1..=HistoryQuery::LIMIT_MAX))]
    limit: Option<u64>,
    /// Skip the first N runs
    #[arg(long, value_name = "N")]
    offset: Option<u64>,
    /// List the runs of all namespaces that you may see
    #[arg(short = 'A', long)]
    all_namespaces: bool,
    /// Print the runs with all their metrics, or only their names
    #[arg(short, long, value_enum)]
    output: Option<Format>,
    #[command(flatten)]
    hub: HubArgs,
}

#[derive(Clone, Copy, ValueEnum)]
enum Format {
    Csv,
    Json,
    Yaml,
    Name,
}

/// Runs `muster history`.
pub async fn run(args: HistoryArgs) -> anyhow::Result<Exit> {
    let api = args.hub.api()?;
    let (history, sorted_by) = Box::pin(args.ask(&api)).await?;
    match args.output {
        None if history.rows.is_empty() => warn("no runs found"),
        None => screen::print(&args.table(&history, sorted_by)?)?,
        Some(Format::Csv) => screen::print_bytes(&csv(&history.rows)?)?,
        Some(Format::Json) => screen::print(&DataFormat::Json.render(history.json())?)?,
        Some(Format::Yaml) => screen::print(&DataFormat::Yaml.render(history.json())?)?,
        Some(Format::Name) => {
            screen::print(&String::from_iter(history.rows.iter().map(|row| reference(row, &api) + "\n")))?;
        }
    }
    for warning in &history.warnings {
        warn(&format!("muster: warning: {}", harmless(warning)));
    }
    let Some(next) = history.next.filter(|_| args.limit.is_none()) else { return Ok(Exit::Done) };
    warn(&format!("{} of {} runs; --offset {next} shows the next", history.rows.len(), history.total));
    // A script would take its file for complete.
    Ok(if args.output.is_some() { Exit::No } else { Exit::Done })
}

impl HistoryArgs {
    /// Returns the runs, and the full name of the metric that orders them.
    async fn ask(&self, api: &Api) -> Result<(Verbatim<RunHistory>, Option<String>), Failure> {
        let word = self.sort.as_ref().map(|ranking| ranking.metric.as_str());
        let history = wait_for_metrics(api, self.query(api, word)).await?;
        let Some(word) = word.filter(|word| !COLUMNS.contains(word) && history.total > 0) else {
            return Ok((history, None));
        };
        let word = word.strip_prefix("metrics.").unwrap_or(word);
        let metric = full_name(&history, word).map_err(|failure| failure.about("--sort"))?;
        if metric == word {
            let others = series::listed(history.metrics.iter().filter(|name| is_other_name(name, word)));
            if !others.is_empty() {
                warn(&format!(
                    "muster: warning: --sort: runs without {word:?} come last, even if they have {others}"
                ));
            }
            return Ok((history, Some(metric)));
        }
        let query = self.query(api, Some(&format!("metrics.{metric}")));
        Ok((wait_for_metrics(api, query).await?, Some(metric)))
    }

    fn query(&self, api: &Api, order: Option<&str>) -> HistoryQuery {
        let sign = if self.sort.as_ref().is_some_and(|ranking| ranking.is_largest_first) { "-" } else { "" };
        let default_limit = if self.output.is_some() { HistoryQuery::LIMIT_MAX } else { TABLE_ROWS };
        HistoryQuery {
            namespace: (!self.all_namespaces).then(|| api.namespace.clone()),
            labels: (!self.label.is_empty()).then(|| self.label.join(",")),
            user: self.user.clone(),
            sort: order.map(|order| format!("{sign}{order}")),
            offset: self.offset,
            limit: Some(self.limit.unwrap_or(default_limit)),
            ..HistoryQuery::default()
        }
    }

    fn table(&self, history: &RunHistory, sorted_by: Option<String>) -> Result<String, Failure> {
        let mut metrics = Vec::from_iter(sorted_by);
        for word in &self.metric {
            metrics.push(full_name(history, word).map_err(|failure| failure.about("--metric"))?);
        }
        if self.metric.is_empty() {
            metrics.extend(history.metrics.iter().filter(|name| has_metric(history, name)).cloned());
        }
        let mut seen = BTreeSet::new();
        metrics.retain(|name| seen.insert(name.clone()));
        let shown_max = if self.metric.is_empty() { TABLE_METRICS } else { usize::MAX };
        let others = metrics.split_off(metrics.len().min(shown_max));

        let titles = Vec::from_iter(metrics.iter().map(|name| harmless(name)));
        let mut header = vec!["NAMESPACE", "RUN", "STATE", "USER", "AGE", "DURATION", "COST", "VALUES"];
        header.extend(titles.iter().map(String::as_str));
        let first = usize::from(!self.all_namespaces);
        let rows = Vec::from_iter(history.rows.iter().map(|row| cells(row, &metrics).split_off(first)));
        let mut text = grid(&header[first..], &rows);
        if !others.is_empty() {
            text.push_str(&format!("\nMore with --metric: {}\n", series::listed(others.iter())));
        }
        Ok(text)
    }
}

/// Returns the finite final metrics of one run, as the history has them.
pub async fn final_metrics(api: &Api, run: &RunName) -> Result<BTreeMap<String, f64>, Failure> {
    let query = HistoryQuery { limit: Some(HistoryQuery::LIMIT_MAX), ..query_for(&run.job) };
    let mut rows = wait_for_metrics(api, query).await?.into_typed().rows;
    rows.retain(|row| row.state == JobState::Complete && (run.index.is_none() || row.index == run.index));
    let [row] = rows.as_slice() else { return Ok(BTreeMap::new()) };
    Ok(row.metrics.iter().filter_map(|(name, value)| Some((name.clone(), (*value)?))).collect())
}

/// Returns the query for the runs of one job.
pub fn query_for(job: &JobName) -> HistoryQuery {
    let id = format!("{}/{}/{}", job.kind.kind, job.namespace, job.name);
    HistoryQuery { ids: Some(id), ..HistoryQuery::default() }
}

async fn wait_for_metrics(api: &Api, query: HistoryQuery) -> Result<Verbatim<RunHistory>, Failure> {
    let mut fewest = u64::MAX;
    let mut progressed = Instant::now();
    while progressed.elapsed() < PATIENCE {
        let history = api.call(&routes::RUN_HISTORY).query(query.clone()).ask().await?;
        if history.pending == 0 {
            return Ok(history);
        }
        if history.pending < fewest {
            fewest = history.pending;
            progressed = Instant::now();
        }
        tokio::time::sleep(POLL / 2).await;
    }
    Err(Failure::unreachable(format!(
        "the hub is still reading the metrics of {fewest} runs; try again later"
    )))
}

fn has_metric(history: &RunHistory, name: &str) -> bool {
    history.rows.iter().any(|row| row.metrics.contains_key(name))
}

/// Whether other runs may mean the same by this name, as with `train/loss` for `loss`, or `eval/loss` for `eval_loss`.
fn is_other_name(name: &str, word: &str) -> bool {
    name != word && (name.ends_with(&format!("/{word}")) || name.replace('/', "_") == word.replace('/', "_"))
}

/// Returns the metric that a user's word means, such as `train/loss` for `loss`.
fn full_name(history: &RunHistory, word: &str) -> Result<String, Failure> {
    // The hub's list of names has a limit.
    if has_metric(history, word) {
        return Ok(word.to_owned());
    }
    let mut fitting = series::matching(&history.metrics, word);
    if fitting.is_empty() {
        // Hugging Face's Trainer prints `eval_loss`, and logs it as `eval/loss`.
        fitting = series::matching(&history.metrics, &word.replacen('_', "/", 1));
    }
    let reason = match fitting.as_slice() {
        [only] => return Ok(only.clone()),
        [] if history.metrics.is_empty() => {
            "these runs have no metrics; let the program write metrics.json or TensorBoard's event files into $MUSTER_OUTPUT".to_owned()
        }
        [] => format!("no run has {word:?}; choose one of {}", series::listed(history.metrics.iter())),
        several => format!("{word:?} fits several metrics; choose one of {}", series::listed(several.iter())),
    };
    Err(Failure::negative(reason))
}

/// Returns the name that `rerun`, `debug` and `curves` take.
fn name(row: &HistoryRow) -> String {
    let kind = if row.job.kind == "Job" { String::new() } else { row.job.kind.to_lowercase() + "/" };
    let index = row.index.map(|index| format!(":{index}")).unwrap_or_default();
    format!("{kind}{}{index}", row.job.name)
}

/// Like [`name`], but a run of another namespace cannot be taken for one of the user's own.
fn reference(row: &HistoryRow, api: &Api) -> String {
    if row.job.namespace == api.namespace {
        name(row)
    } else {
        format!("{}/{}", row.job.namespace, name(row))
    }
}

fn cells(row: &HistoryRow, metrics: &[String]) -> Vec<String> {
    let values = Vec::from_iter(row.values.iter().map(|(name, value)| format!("{name}={value}")));
    let duration = row.duration_seconds.map(|seconds| DurationMs::from_secs(seconds).short());
    let mut cells = vec![
        row.job.namespace.clone(),
        name(row),
        row.state.to_string(),
        row.user.clone(),
        since(&row.created_at, now()),
        duration.unwrap_or_default(),
        dollars(&row.cost),
        values.join(" "),
    ];
    cells.extend(metrics.iter().map(|name| metric(row, name).map(number).unwrap_or_default()));
    cells.iter().map(|cell| if cell.is_empty() { "-".to_owned() } else { harmless(cell) }).collect()
}

fn metric(row: &HistoryRow, name: &str) -> Option<f64> {
    row.metrics.get(name).map(|value| value.unwrap_or(f64::NAN))
}

fn csv(rows: &[HistoryRow]) -> anyhow::Result<Vec<u8>> {
    let values = BTreeSet::from_iter(rows.iter().flat_map(|row| row.values.keys()));
    let metrics = BTreeSet::from_iter(rows.iter().flat_map(|row| row.metrics.keys()));
    let fixed = ["namespace", "run", "state", "user", "created", "duration_seconds", "cost_usd"];
    let mut header = Vec::from(fixed.map(str::to_owned));
    header.extend(values.iter().map(|name| format!("values.{}", harmless(name))));
    header.extend(metrics.iter().map(|name| format!("metrics.{}", harmless(name))));
    let mut sheet = csv::Writer::from_writer(Vec::new());
    sheet.write_record(header)?;
    for row in rows {
        let mut record = vec![
            text_cell(&row.job.namespace),
            text_cell(&name(row)),
            row.state.to_string(),
            text_cell(&row.user),
            row.created_at.clone(),
            row.duration_seconds.map(|seconds| seconds.to_string()).unwrap_or_default(),
            row.cost.clone(),
        ];
        record.extend(values.iter().map(|name| value_cell(row.values.get(*name).map_or("", String::as_str))));
        record.extend(
            metrics.iter().map(|name| metric(row, name).map(|it| it.to_string()).unwrap_or_default()),
        );
        sheet.write_record(record)?;
    }
    Ok(sheet.into_inner()?)
}

fn text_cell(text: &str) -> String {
    if text.is_empty() { String::new() } else { as_text(harmless(text)) }
}

/// Numbers stay numbers, so that a sheet can plot them.
fn value_cell(value: &str) -> String {
    if serde_json::from_str::<f64>(value).is_ok() { value.trim().to_owned() } else { text_cell(value) }
}
