//! A report as a table, as sentences, and as CSV.

use csv::{QuoteStyle, WriterBuilder};
use muster_model::DurationMs;

use super::report::{Accuracy, Figures, Payoff, Report, Scenario, Skipped};
use crate::verbs::fleet::cost::as_text;
use crate::verbs::print::count::counted;
use crate::verbs::print::grid::grid;
use crate::verbs::print::money::dollars;
use crate::verbs::print::screen::harmless;

pub const HEADER: [&str; 10] = [
    "TEAM",
    "SCENARIO",
    "JOBS",
    "SKIPPED",
    "MEAN WAIT",
    "P95 WAIT",
    "GPU-HOURS",
    "USE",
    "PREEMPTIONS",
    "COST",
];
/// The most teams in a table or plot.
const TEAMS_MAX: usize = 40;

/// One team in one scenario.
pub struct Line<'a> {
    pub team: &'a str,
    /// The scenario's position and name.
    pub number: usize,
    pub scenario: &'a str,
    pub figures: &'a Figures,
}

impl Line<'_> {
    /// Returns the cells below [`HEADER`].
    pub fn cells(&self) -> Vec<String> {
        let figures = self.figures;
        vec![
            if self.number == 0 { harmless(self.team) } else { String::new() },
            self.scenario.to_owned(),
            figures.jobs.to_string(),
            figures.skipped.to_string(),
            duration(figures.mean_wait_seconds),
            duration(figures.p95_wait_seconds),
            format!("{:.1}", figures.gpu_hours),
            format!("{:.1}%", figures.use_percent),
            figures.preemptions.to_string(),
            dollars(&figures.cost),
        ]
    }
}

/// Returns the lines of the largest teams, and then those of all teams together.
pub fn lines(report: &Report) -> Vec<Line<'_>> {
    let mut teams = Vec::from_iter(&report.scenarios[0].teams);
    teams.sort_by(|one, other| other.1.gpu_hours.total_cmp(&one.1.gpu_hours));
    let total = (teams.len() > 1).then_some(None);
    let mut lines = Vec::new();
    for team in teams.into_iter().take(TEAMS_MAX).map(|(team, _)| Some(team.as_str())).chain(total) {
        for (number, scenario) in report.scenarios.iter().enumerate() {
            let figures = team.map_or(&scenario.total, |team| &scenario.teams[team]);
            lines.push(Line { team: team.unwrap_or("all teams"), number, scenario: scenario.name, figures });
        }
    }
    lines
}

pub fn table(report: &Report) -> String {
    let rows: Vec<_> = lines(report).iter().map(Line::cells).collect();
    let text = format!("{}\n\n{}\n{}", headline(report), grid(&HEADER, &rows), findings(report).join("\n"));
    format!("{}\n", text.trim_end())
}

pub fn headline(report: &Report) -> String {
    let total = &report.scenarios[0].total;
    let mut sizes: Vec<_> = report.scenarios.iter().map(|scenario| scenario.gpus.to_string()).collect();
    sizes.dedup();
    let jobs = counted(total.jobs + total.skipped, "job");
    format!("{jobs} from {} to {}, on {} GPUs", report.since, report.until, sizes.join(" and then "))
}

/// Returns the sentences that accompany the figures.
pub fn findings(report: &Report) -> Vec<String> {
    let first = &report.scenarios[0];
    let mut all = Vec::from_iter(report.accuracy.as_ref().map(|real| accuracy(real, first)));
    all.extend(report.payoff.iter().flat_map(payoff));
    all.extend(report.skipped.iter().map(skipped));
    for scenario in &report.scenarios {
        let line = |jobs: &Skipped| {
            format!("Skipped {} ({}): {}", counted(jobs.count, "job"), scenario.name, jobs.reason)
        };
        all.extend(scenario.skipped.iter().map(line));
    }
    all.extend(report.notes.iter().cloned());
    if first.teams.len() > TEAMS_MAX {
        all.push(format!(
            "Tables show the {TEAMS_MAX} largest of {} teams; CSV and JSON have all.",
            first.teams.len()
        ));
    }
    all.iter().map(|line| harmless(line)).collect()
}

pub fn skipped(skipped: &Skipped) -> String {
    match skipped.first_line {
        Some(line) => {
            format!("Skipped {} (first in line {line}): {}", counted(skipped.count, "row"), skipped.reason)
        }
        None => format!("Skipped {}: {}", counted(skipped.count, "job"), skipped.reason),
    }
}

fn accuracy(real: &Accuracy, unchanged: &Scenario) -> String {
    let error = |percent: Option<f64>| percent.map(|percent| format!(", {percent:+.1}%")).unwrap_or_default();
    format!(
        "The unchanged replay has a mean wait of {} (really {}{}) and costs {} (really {}{}).",
        duration(unchanged.total.mean_wait_seconds),
        duration(real.real_mean_wait_seconds),
        error(real.wait_error_percent),
        dollars(&unchanged.total.cost),
        dollars(&real.real_cost),
        error(real.cost_error_percent),
    )
}

fn payoff(payoff: &Payoff) -> [String; 2] {
    let verdict = match dollars(&payoff.break_even_per_gpu_hour).as_str() {
        "$0.00" => "pay off at no price; check that quotas and selectors let jobs use them".to_owned(),
        price => format!("pay off below {price} per GPU-hour, paid around the clock"),
    };
    let savings = format!(
        "They save {} on other clusters, and {} of waiting, which the teams value at {}.",
        dollars(&payoff.saved_elsewhere),
        duration(payoff.saved_wait_seconds),
        dollars(&payoff.value_of_wait),
    );
    [format!("The {} added GPUs {verdict}.", payoff.gpus), savings]
}

/// Formats each team's figures in each scenario, without totals.
pub fn csv(report: &Report) -> anyhow::Result<String> {
    let mut writer =
        WriterBuilder::new().quote_style(QuoteStyle::NonNumeric).has_headers(false).from_writer(Vec::new());
    writer.write_record(
        "team scenario jobs skipped meanWaitSeconds p95WaitSeconds gpuHours usePercent preemptions cost"
            .split(' '),
    )?;
    for scenario in &report.scenarios {
        for (team, figures) in &scenario.teams {
            writer.serialize((as_text(harmless(team)), scenario.name, figures))?;
        }
    }
    Ok(String::from_utf8(writer.into_inner()?)?)
}

pub fn duration(seconds: f64) -> String {
    if seconds > 0.0 && seconds < 10.0 {
        format!("{seconds:.2}s")
    } else {
        DurationMs::from_secs(seconds.round() as u64).short()
    }
}
