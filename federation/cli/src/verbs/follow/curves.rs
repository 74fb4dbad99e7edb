//! `muster curves`: plots the scalars that jobs have logged, or prints them as CSV.

pub mod plot;

use std::collections::BTreeSet;
use std::io::IsTerminal;
use std::time::Duration;

use clap::{Args, ValueEnum};
use futures::future::try_join_all;
use muster_api::curves::JobCurves;
use muster_api::run_history::{ComparedJob, Comparison, ComparisonQuery};
use muster_api::{routes, to_json};
use muster_kubeapi::manifests::indexes::Indexes;

use self::plot::{number, plot};
use super::ranking::Ranking;
use super::series::{self, Line, listed};
use super::terminal;
use super::tracked_job::outcome;
use crate::client::Api;
use crate::exit::{Exit, Failure};
use crate::verbs::data::files;
use crate::verbs::fleet::cost::sheet::as_text;
use crate::verbs::input::run_name::RunName;
use crate::verbs::jobs::run::outputs::read_job;
use crate::verbs::print::grid::grid;
use crate::verbs::print::output::DataFormat;
use crate::verbs::print::screen::{self, Paint, Tone, harmless, warn};
use crate::verbs::requests::hub::HubArgs;

/// The plots that are drawn without `--tag`.
const PLOTS: usize = 2;
const JOBS_AT_ONCE: usize = 8;
const REDRAW: Duration = Duration::from_secs(2);
const NONE_YET: &str =
    "no curves yet; let the program write TensorBoard's event files or metrics.jsonl into $MUSTER_OUTPUT";

/// Arguments of `muster curves`.
#[derive(Args)]
pub struct CurvesArgs {
    /// JOB, job/JOB, jobset/JOB, or NAMESPACE/JOB; JOB:INDEX is one index of a sweep. Several share each plot
    #[arg(value_name = "JOB", required = true, num_args = 1..=ComparisonQuery::IDS_MAX)]
    jobs: Vec<String>,
    /// Tag to show, such as train/loss; may be repeated [default: the first two, or all with -o]
    #[arg(short, long, value_name = "NAME")]
    tag: Vec<String>,
    /// Show this tag, and order the lines by its last value, such as loss or max:accuracy
    #[arg(long, value_name = "METRIC", conflicts_with_all = ["tag", "output"])]
    sort: Option<Ranking>,
    /// Draw again until all jobs have ended
    #[arg(short, long, conflicts_with = "output")]
    follow: bool,
    /// Print the points instead of plots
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
}

/// The curves of the chosen tags at one moment.
struct Reading {
    tags: Vec<String>,
    /// The tags of all jobs.
    known: Vec<String>,
    runs: Vec<RunCurves>,
}

struct RunCurves {
    name: RunName,
    curves: JobCurves,
    indexes: Indexes,
    has_ended: bool,
}

/// Runs `muster curves`.
pub async fn run(mut args: CurvesArgs) -> anyhow::Result<Exit> {
    let api = args.hub.api()?;
    let names: Vec<RunName> =
        args.jobs.iter().map(|word| RunName::parse(word, &api.namespace)).collect::<Result<_, _>>()?;
    args.tag.extend(args.sort.iter().map(|ranking| ranking.metric.clone()));
    files::require_route(&api, routes::CURVES.path, "curves").await?;
    let reading = if args.follow {
        Box::pin(args.follow(&api, &names)).await?
    } else {
        Box::pin(args.read(&api, &names)).await?
    };
    for warning in reading.warnings() {
        warn(&format!("muster: warning: {}", harmless(&warning)));
    }
    reading.check(&args.tag).map_err(|reason| match names.as_slice() {
        [name] => Failure::negative(format!("{name} has {reason}")),
        _ => Failure::negative(format!("these jobs have {reason}")),
    })?;
    match args.output {
        None if args.follow => {}
        None => screen::print(&reading.page(args.sort.as_ref()))?,
        Some(Format::Csv) => screen::print_bytes(&reading.csv()?)?,
        Some(Format::Json) => screen::print(&DataFormat::Json.render(&reading.json())?)?,
        Some(Format::Yaml) => screen::print(&DataFormat::Yaml.render(&reading.json())?)?,
    }
    Ok(if reading.runs.iter().all(|run| run.curves.unread == 0) { Exit::Done } else { Exit::No })
}

impl RunCurves {
    async fn read_all(api: &Api, names: &[RunName], tags: &[String]) -> Result<Vec<RunCurves>, Failure> {
        let mut runs = Vec::new();
        for group in names.chunks(JOBS_AT_ONCE) {
            runs.extend(try_join_all(group.iter().map(|name| RunCurves::read(api, name, tags))).await?);
        }
        Ok(runs)
    }

    async fn read(api: &Api, name: &RunName, tags: &[String]) -> Result<RunCurves, Failure> {
        let job = read_job(api, &name.job).await?;
        let indexes = Indexes::of(&job);
        let mut curves = series::fetch(api, &name.job, tags).await?;
        if let Some(wanted) = name.index {
            // The only pod of a job has no line.
            curves.pods.retain(|pod| indexes.original(pod.line.parse().unwrap_or(0)) == wanted);
            if curves.pods.is_empty() && !tags.is_empty() {
                curves.tags.clear();
            }
        }
        Ok(RunCurves {
            name: name.clone(),
            curves,
            indexes,
            has_ended: job.is_null() || outcome(&job).is_some(),
        })
    }

    fn has_series(&self) -> bool {
        self.curves.pods.iter().any(|pod| !pod.series.is_empty())
    }
}

impl CurvesArgs {
    async fn read(&self, api: &Api, names: &[RunName]) -> Result<Reading, Failure> {
        let listing = RunCurves::read_all(api, names, &[]).await?;
        let mut tags = all_tags(&listing);
        if !self.tag.is_empty() {
            tags = self.tag.iter().flat_map(|word| series::matching(&tags, word)).collect();
        } else if self.output.is_none() {
            tags.truncate(PLOTS);
        }
        let runs = RunCurves::read_all(api, names, &tags).await?;
        // A job that has ended between the two readings may have new tags, so --follow must look again.
        let runs = Vec::from_iter(
            runs.into_iter()
                .zip(listing)
                .map(|(run, before)| RunCurves { has_ended: before.has_ended, ..run }),
        );
        Ok(Reading { tags, known: all_tags(&runs), runs })
    }

    async fn follow(&self, api: &Api, names: &[RunName]) -> anyhow::Result<Reading> {
        let clear = if std::io::stdout().is_terminal() { "\x1b[H\x1b[J" } else { "" };
        let mut shown = String::new();
        loop {
            let reading = self.read(api, names).await;
            let page = match &reading {
                Ok(reading) => reading
                    .check(&self.tag)
                    .map_or_else(|reason| reason + "\n", |()| reading.page(self.sort.as_ref())),
                Err(failure) if failure.is_unreachable() => format!("{failure}\n"),
                Err(_) => return Ok(reading?),
            };
            if page != shown {
                screen::print(&format!("{clear}{page}"))?;
                shown = page;
            }
            match reading {
                Ok(reading) if reading.runs.iter().all(|run| run.has_ended) => return Ok(reading),
                _ => tokio::time::sleep(REDRAW).await,
            }
        }
    }
}

impl Reading {
    fn warnings(&self) -> Vec<String> {
        if let [only] = self.runs.as_slice() {
            return only.curves.warnings.clone();
        }
        let mut all = Vec::new();
        for run in &self.runs {
            all.extend(run.curves.warnings.iter().map(|warning| format!("{}: {warning}", run.name)));
            if !run.has_series() && !self.tags.is_empty() {
                all.push(format!("{} has none of these curves", run.name));
            }
        }
        all
    }

    /// Returns a job's name, with its namespace if the jobs come from several.
    fn label(&self, run: &RunName) -> String {
        let job = &run.job;
        if self.runs.iter().all(|other| other.name.job.namespace == job.namespace) {
            job.name.clone()
        } else {
            format!("{}/{}", job.namespace, job.name)
        }
    }

    fn json(&self) -> serde_json::Value {
        if let [only] = self.runs.as_slice() {
            return to_json(&only.curves);
        }
        let jobs = self.runs.iter().map(|run| {
            let job = &run.name.job;
            ComparedJob {
                id: format!("{}/{}/{}", job.kind.kind, job.namespace, job.name),
                curves: run.curves.clone(),
            }
        });
        to_json(&Comparison { jobs: jobs.collect() })
    }

    fn check(&self, wanted: &[String]) -> Result<(), String> {
        let known = &self.known;
        if known.is_empty() {
            return Err(NONE_YET.to_owned());
        }
        match wanted.iter().find(|word| series::matching(known, word).is_empty()) {
            Some(word) => Err(format!("no curve {word:?}; choose one of {}", listed(known.iter()))),
            None => Ok(()),
        }
    }

    fn page(&self, ranking: Option<&Ranking>) -> String {
        let paint = Paint::stdout();
        let columns = terminal::size().map_or(80, |(columns, _)| usize::from(columns).clamp(40, 140));
        let mut parts = Vec::new();
        for tag in &self.tags {
            let mut named = Vec::new();
            for run in &self.runs {
                named.extend(series::lines(&run.curves, tag).into_iter().map(|line| (&run.name, line)));
            }
            if let Some(ranking) = ranking {
                named.sort_by(|one, other| ranking.compare(one.1.last(), other.1.last()));
            }
            let table = self.table(&named);
            let lines = Vec::from_iter(named.into_iter().map(|(_, line)| line));
            parts.push(format!(
                "{}\n{}{table}",
                paint.tone(Tone::Strong, &harmless(tag)),
                plot(&lines, columns)
            ));
        }
        let others = listed(self.known.iter().filter(|tag| !self.tags.contains(tag)));
        if !others.is_empty() {
            parts.push(format!("More with --tag: {others}\n"));
        }
        parts.join("\n")
    }

    fn table(&self, lines: &[(&RunName, Line<'_>)]) -> String {
        let mut header = vec!["", "POD", "STEP", "LAST", "MIN", "MAX", "NOTE"];
        let mut rows = Vec::from_iter(
            lines.iter().enumerate().map(|(position, (_, line))| Reading::row(position, line)),
        );
        if self.runs.len() > 1 {
            header.insert(1, "JOB");
            for (row, (name, _)) in rows.iter_mut().zip(lines) {
                row.insert(1, self.label(name));
            }
        }
        grid(&header, &rows)
    }

    fn row(position: usize, line: &Line<'_>) -> Vec<String> {
        let values = || line.points().filter_map(|(_, value)| value);
        let mut label = line.parts.last().map(|(pod, _)| pod.label.clone()).unwrap_or_default();
        label.extend(line.folder.as_ref().map(|folder| format!(" {folder}")));
        let stops: Vec<String> = line.interruptions().map(|step| step.to_string()).collect();
        let mut notes =
            Vec::from_iter((!stops.is_empty()).then(|| format!("interrupted at {}", stops.join(", "))));
        notes.extend(
            line.points().find(|(_, value)| value.is_none()).map(|(step, _)| format!("not finite at {step}")),
        );
        let step = line.points().last().map(|(step, _)| step.to_string()).unwrap_or_default();
        let mut row =
            vec![plot::MARKS.get(position).map(char::to_string).unwrap_or_default(), harmless(&label), step];
        row.extend(
            [line.last(), values().reduce(f64::min), values().reduce(f64::max)]
                .map(|value| number(value.unwrap_or(f64::NAN))),
        );
        row.push(notes.join("; "));
        row
    }

    fn csv(&self) -> anyhow::Result<Vec<u8>> {
        let text = |text: &str| if text.is_empty() { String::new() } else { as_text(harmless(text)) };
        let mut sheet = csv::Writer::from_writer(Vec::new());
        let has_several = self.runs.len() > 1;
        if has_several {
            sheet.write_field("job")?;
        }
        sheet.write_record(["index", "pod", "folder", "tag", "step", "value"])?;
        let mut is_thinned = false;
        for (run, pod) in self.runs.iter().flat_map(|run| run.curves.pods.iter().map(move |pod| (run, pod))) {
            let index =
                pod.line.parse().map(|index| run.indexes.original(index).to_string()).unwrap_or_default();
            for series in &pod.series {
                is_thinned |= series.count > series.steps.len() as u64;
                let mut names = Vec::from_iter(has_several.then(|| text(&self.label(&run.name))));
                names.extend([index.clone(), text(&pod.pod), text(&series.folder), text(&series.tag)]);
                for (step, value) in series.points() {
                    sheet.serialize((&names, step, value.unwrap_or(f64::NAN)))?;
                }
            }
        }
        if is_thinned {
            warn(
                "muster: long series are thinned, and keep their extremes; `muster outputs` fetches all points",
            );
        }
        Ok(sheet.into_inner()?)
    }
}

fn all_tags(runs: &[RunCurves]) -> Vec<String> {
    let mut seen = BTreeSet::new();
    runs.iter().flat_map(|run| &run.curves.tags).filter(|tag| seen.insert(*tag)).cloned().collect()
}
