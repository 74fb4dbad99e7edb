//! `cargo xtask test`: the stages of CI, or all with `--full`, and one line of totals at the very end.
//!
//! Stages run side by side, each as soon as the stages that it follows have ended. A failing stage does not stop the
//! others, so that one run shows everything that is wrong. Only a failed build does.
//!
//! The run first installs what its stages need. It skips those parts whose needs stay unmet, but fails if `CI` is set.

mod process;
mod summary;
mod totals;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::mpsc;
use std::time::{Duration, Instant};

use anyhow::Context;
use clap::builder::PossibleValuesParser;
use indicatif::{ProgressBar, ProgressStyle};

use self::summary::Outcome;
use crate::setup::{self, Missing};
use crate::stages::{self, BUILD, STAGES, Stage};
use crate::suite;
use crate::workspace::Workspace;

/// Flags of `cargo xtask test`.
#[derive(clap::Args)]
pub struct Options {
    /// Run only the stages needed during development
    #[arg(long, conflicts_with = "stage")]
    quick: bool,
    /// Also run the stages that CI leaves out: real clusters, large outside programs, and the deliberate bugs
    #[arg(long, conflicts_with_all = ["stage", "quick"])]
    full: bool,
    /// Run only this stage, after the build; may be repeated
    #[arg(long, value_name = "NAME", value_parser = stage_names())]
    stage: Vec<String>,
    /// Only install what the stages need of the machine, and list what would be skipped
    #[arg(long)]
    setup_only: bool,
    /// Keep the logs in this folder, record each stage that passes there, and leave out those that have passed
    #[arg(long, value_name = "DIR")]
    resume: Option<PathBuf>,
}

impl Options {
    fn includes(&self, stage: &str) -> bool {
        if !self.stage.is_empty() {
            return stage == BUILD || self.stage.iter().any(|name| name == stage);
        }
        if self.quick {
            return stages::QUICK.contains(&stage);
        }
        if stages::RELEASE_ONLY.contains(&stage) {
            return false;
        }
        self.full || !stages::FULL_ONLY.contains(&stage)
    }

    fn budget_minutes(&self) -> u64 {
        if stages::RELEASE_ONLY.iter().any(|stage| self.includes(stage)) {
            return stages::RELEASE_MINUTES;
        }
        if self.full { stages::FULL_MINUTES } else { stages::CI_MINUTES }
    }

    /// Returns the file that records a stage's pass. The build and the installations get no record, and so always run:
    /// the other stages need the programs that these provide.
    fn record_of(&self, stage: &str) -> Option<PathBuf> {
        let folder = self.resume.as_ref().filter(|_| !stages::PREPARATIONS.contains(&stage))?;
        Some(record_in(folder, stage))
    }

    fn has_passed_before(&self, stage: &str) -> bool {
        self.record_of(stage).is_some_and(|record| record.is_file())
    }

    /// A stage that has left out tests for an unmet need must run again.
    fn record(&self, outcome: &Outcome, missing: &Missing) -> anyhow::Result<()> {
        let Some(record) = self.record_of(outcome.stage.name) else { return Ok(()) };
        if outcome.totals.failed > 0 || missing.filter(outcome.stage.name).is_some() {
            return Ok(());
        }
        std::fs::write(&record, "").with_context(|| format!("--resume: cannot write {}", record.display()))
    }
}

/// Returns the parser of the flag `--stage`.
pub fn stage_names() -> PossibleValuesParser {
    PossibleValuesParser::new(STAGES.iter().map(|stage| stage.name))
}

/// Returns the file that exists once a stage has passed.
pub fn record_in(folder: &Path, stage: &str) -> PathBuf {
    folder.join(format!("{stage}.passed"))
}

/// Returns the file with a stage's output.
pub fn log_in(folder: &Path, stage: &str) -> PathBuf {
    folder.join(format!("{stage}.log"))
}

/// Runs the chosen stages.
pub fn run(workspace: &Workspace, options: &Options) -> anyhow::Result<ExitCode> {
    let began = Instant::now();
    if let Some(folder) = &options.resume {
        std::fs::create_dir_all(folder).context("--resume: cannot create the folder")?;
    }
    for stage in STAGES.iter().filter(|stage| options.has_passed_before(stage.name)) {
        println!("== {} passed before", stage.name);
    }
    let mut stages = chosen(options);
    let missing = setup::run(workspace, &stages);
    let skips = missing.report();
    let is_ci = std::env::var_os("CI").is_some_and(|value| !value.is_empty());
    if is_ci && !skips.is_empty() {
        println!("{}\n\nCI is set, so each unmet need is a failure.", skips.join("\n"));
        println!("0 passed, {} failed", skips.len());
        return Ok(ExitCode::FAILURE);
    }
    if options.setup_only {
        println!("{}", if skips.is_empty() { "all needs are met".to_owned() } else { skips.join("\n") });
        return Ok(ExitCode::SUCCESS);
    }

    stages.retain(|stage| !missing.skips(stage.name));
    let outcomes = run_all(workspace, stages, &missing, options)?;
    print!("{}", summary::render(&outcomes, &skips, began.elapsed(), options.budget_minutes()));
    let has_failed = outcomes.iter().any(|outcome| outcome.totals.failed > 0);
    Ok(if has_failed { ExitCode::FAILURE } else { ExitCode::SUCCESS })
}

fn chosen(options: &Options) -> Vec<&'static Stage> {
    let included = STAGES.iter().filter(|stage| options.includes(stage.name));
    included.filter(|stage| !options.has_passed_before(stage.name)).collect()
}

/// The stages that have not ended yet.
struct Schedule {
    waiting: Vec<&'static Stage>,
    running: Vec<&'static str>,
}

impl Schedule {
    /// Marks a stage as running and returns it, if one follows no unfinished stage.
    fn start_next(&mut self) -> Option<&'static Stage> {
        let position = self.waiting.iter().position(|stage| !self.must_wait(stage))?;
        let stage = self.waiting.remove(position);
        self.running.push(stage.name);
        Some(stage)
    }

    /// Whether a stage follows an unfinished one, also by way of stages that are not in this run. Otherwise a resumed
    /// run would start all its remaining stages at once, and their tests would miss their deadlines.
    fn must_wait(&self, stage: &Stage) -> bool {
        let mut earlier = STAGES.iter().filter(|other| stage.after.contains(&other.name));
        earlier.any(|other| self.is_unfinished(other.name) || self.must_wait(other))
    }

    fn is_unfinished(&self, name: &str) -> bool {
        self.running.contains(&name) || self.waiting.iter().any(|stage| stage.name == name)
    }

    fn end(&mut self, name: &str, has_failed: bool) {
        self.running.retain(|running| *running != name);
        if has_failed && name == BUILD {
            // The remaining stages would test the previous build.
            self.waiting.clear();
        }
    }
}

fn run_all(
    workspace: &Workspace,
    stages: Vec<&'static Stage>,
    missing: &Missing,
    options: &Options,
) -> anyhow::Result<Vec<Outcome>> {
    let began = Instant::now();
    let results = &match &options.resume {
        // The stages run in the root of the checkout, which need not be this command's working folder.
        Some(folder) => std::path::absolute(folder)?,
        None => suite::folder(workspace)?,
    };
    let progress = progress_bar(stages.len());
    let mut schedule = Schedule { waiting: stages, running: Vec::new() };
    let mut outcomes = Vec::new();
    let (sender, ended) = mpsc::channel();
    std::thread::scope(|scope| {
        loop {
            while let Some(stage) = schedule.start_next() {
                progress.suspend(|| println!("-- {} starts: {}", stage.name, stage.command));
                let sender = sender.clone();
                let start = began.elapsed();
                scope.spawn(move || sender.send(process::run(workspace, stage, missing, results, start)));
            }
            if schedule.running.is_empty() {
                progress.finish_and_clear();
                return Ok(outcomes);
            }
            progress.set_message(schedule.running.join(", "));
            let outcome: Outcome = ended.recv().context("a stage ended without an outcome")?;
            progress.suspend(|| print!("{}", outcome.report()));
            progress.inc(1);
            options.record(&outcome, missing)?;
            schedule.end(outcome.stage.name, outcome.totals.failed > 0);
            outcomes.push(outcome);
        }
    })
}

/// Returns a bar that is drawn only on a terminal.
fn progress_bar(stages: usize) -> ProgressBar {
    let style = ProgressStyle::with_template("{bar:20} {pos}/{len} stages, {elapsed_precise}: {wide_msg}");
    let bar = ProgressBar::new(stages as u64).with_style(style.expect("a constant template"));
    bar.enable_steady_tick(Duration::from_secs(1));
    bar
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn start_all(schedule: &mut Schedule) -> Vec<&'static str> {
        std::iter::from_fn(|| schedule.start_next()).map(|stage| stage.name).collect()
    }

    fn schedule_of(names: &[&str]) -> Schedule {
        let stage = names.iter().map(ToString::to_string).collect();
        let options = Options { quick: false, full: false, stage, setup_only: false, resume: None };
        Schedule { waiting: chosen(&options), running: Vec::new() }
    }

    #[test]
    fn every_stage_runs_once_after_those_that_it_follows() {
        let mut schedule = schedule_of(&STAGES.each_ref().map(|stage| stage.name));
        let mut ended = Vec::new();
        start_all(&mut schedule);
        while let Some(name) = schedule.running.pop() {
            let stage = STAGES.iter().find(|stage| stage.name == name).unwrap();
            assert!(stage.after.iter().all(|earlier| ended.contains(earlier)), "{name} after {ended:?}");
            ended.push(name);
            start_all(&mut schedule);
        }
        assert_eq!(ended.len(), STAGES.len());
    }

    #[test]
    fn ci_and_a_full_run_leave_out_exactly_the_listed_stages() {
        let left_out = |full| -> BTreeSet<&str> {
            let options = Options { quick: false, full, stage: Vec::new(), setup_only: false, resume: None };
            STAGES.iter().map(|stage| stage.name).filter(|name| !options.includes(name)).collect()
        };
        assert_eq!(left_out(true), stages::RELEASE_ONLY.into());
        assert_eq!(&left_out(false) - &left_out(true), stages::FULL_ONLY.into());
    }

    #[test]
    fn a_resumed_run_repeats_only_the_failed_stages_and_the_preparations() {
        let folder = std::env::temp_dir().join(format!("muster-resume-{}", std::process::id()));
        std::fs::create_dir_all(&folder).unwrap();
        let stage = ["tools", "unit", "e2e"].map(str::to_owned).to_vec();
        let resume = Some(folder.clone());
        let options = Options { quick: false, full: false, stage, setup_only: false, resume };
        for stage in chosen(&options) {
            let totals = totals::Totals::of_stage("", stage.name != "e2e");
            let outcome =
                Outcome { stage, start: Duration::ZERO, took: Duration::ZERO, totals, output: String::new() };
            options.record(&outcome, &Missing::default()).unwrap();
        }
        let repeated: Vec<_> = chosen(&options).iter().map(|stage| stage.name).collect();
        std::fs::remove_dir_all(&folder).unwrap();
        assert_eq!(repeated, [BUILD, "tools", "e2e"]);
    }

    #[test]
    fn a_single_stage_waits_for_the_build() {
        assert_eq!(start_all(&mut schedule_of(&["cluster"])), [BUILD]);
    }

    #[test]
    fn stages_keep_their_order_when_those_between_them_are_left_out() {
        let mut schedule = schedule_of(&["kube-1", "kube-2", "slurm", "boot"]);
        start_all(&mut schedule);
        schedule.end(BUILD, false);
        assert_eq!(start_all(&mut schedule), ["kube-1", "kube-2"]);
        schedule.end("kube-1", false);
        assert_eq!(start_all(&mut schedule), ["boot"]);
    }

    #[test]
    fn only_a_failed_build_stops_later_stages() {
        let mut schedule = schedule_of(&["unit", "e2e"]);
        assert_eq!(start_all(&mut schedule), [BUILD]);
        schedule.end(BUILD, true);
        assert_eq!(start_all(&mut schedule), [""; 0]);

        let mut schedule = schedule_of(&["unit", "e2e"]);
        start_all(&mut schedule);
        schedule.end(BUILD, false);
        assert_eq!(start_all(&mut schedule), ["unit"]);
        schedule.end("unit", true);
        assert_eq!(start_all(&mut schedule), ["e2e"]);
    }
}
