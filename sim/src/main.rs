//! `cargo xtask sim`: runs seeds of the simulated federation, and reports broken promises and how to reproduce them.
//!
//! The last line of stdout is JSON. Exit code 0: nothing broke (with `--mutant`: the bug was caught). 1: a promise broke
//! (the bug was not caught). 64: usage.

use std::collections::BTreeMap;
use std::io::IsTerminal;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use clap::Parser;
use clap::error::ErrorKind;
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use muster_sim::invariants::{PROMISES, Violation};
use muster_sim::{
    Counts, Fault, LONGEST_SHRINK, MOST_TRIES, MUTANT_SEEDS, MUTANTS, Mutant, PageFacts, PlanFile, Progress,
    Report, ReportPage, RunReport, RunSpec, Scenario, Show, Story, read_plan, run, shrink,
};
use serde::Serialize;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

const USAGE: u8 = 64;
/// Failures that are printed in full.
const SHOWN_FAILURES: usize = 5;
/// Seeds per named history for the report in the documentation.
const STORY_SEEDS: u64 = 20;

/// Runs seeds of the simulated federation
#[derive(Parser)]
#[command(name = "sim")]
struct Arguments {
    /// Run only this seed
    #[arg(long, conflicts_with = "seeds")]
    seed: Option<u64>,
    /// Number of seeds to run, starting at 1
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u64).range(1..))]
    seeds: u64,
    /// One scenario by name, or all in turn; `list` names them
    #[arg(long, default_value = "mixed")]
    scenario: String,
    /// Print one line per event; one seed only
    #[arg(long)]
    trace: bool,
    /// Print run statistics and coverage gaps
    #[arg(long)]
    report: bool,
    /// With --report: write the report for these seeds and all named histories to docs/reference/guarantees.md
    #[arg(long, requires = "report", conflicts_with_all = ["seed", "mutant", "plan", "trace"])]
    docs: bool,
    /// Switch a deliberate bug on and run until it is caught; `list` names them
    #[arg(long)]
    mutant: Option<String>,
    /// Replay the fault plan in this file, which also sets the seed and scenario
    #[arg(long, conflicts_with_all = ["seed", "seeds", "scenario", "mutant"])]
    plan: Option<PathBuf>,
    /// Write the shortest schedule of the first failure, or the plan of the one seed, into this file
    #[arg(long, conflicts_with = "mutant")]
    save: Option<PathBuf>,
    /// Switch all deliberate bugs on, one after the other; each must be caught by the invariant that names it
    #[arg(long, conflicts_with_all = ["mutant", "seed", "trace"])]
    mutants: bool,
    /// Do not look for a shorter schedule of a failure
    #[arg(long)]
    no_shrink: bool,
}

/// The JSON summary on the last line of stdout.
#[derive(Serialize)]
struct Summary {
    seeds: u64,
    violations: usize,
    faults: u64,
    seconds: f64,
    trace_hash: String,
    failed: Vec<Failure>,
}

#[derive(Serialize)]
struct Failure {
    seed: u64,
    scenario: &'static str,
    invariant: String,
    command: String,
}

/// The seeds and scenarios to run.
struct Work {
    first: u64,
    seeds: u64,
    scenarios: Vec<Scenario>,
    show: Show,
    /// Stop at the first failure.
    until_caught: bool,
}

fn main() -> ExitCode {
    let arguments = match Arguments::try_parse() {
        Ok(arguments) => arguments,
        Err(error) => {
            let _ = error.print();
            let asked = matches!(error.kind(), ErrorKind::DisplayHelp | ErrorKind::DisplayVersion);
            return if asked { ExitCode::SUCCESS } else { ExitCode::from(USAGE) };
        }
    };
    // A panic of a part under test is reported as a broken promise, with its seed.
    std::panic::set_hook(Box::new(|_| {}));
    if let Some(file) = &arguments.plan {
        return play(file, &arguments);
    }
    if arguments.mutants {
        return hunt_all();
    }
    match arguments.mutant.as_deref() {
        Some("list") => {
            for Mutant { name, scenario, promise, .. } in MUTANTS {
                println!("{name:<30} {:<20} {promise}", scenario.name());
            }
            ExitCode::SUCCESS
        }
        Some(name) => hunt(name, &arguments),
        None => simulate(&arguments),
    }
}

fn simulate(arguments: &Arguments) -> ExitCode {
    if arguments.scenario == "list" {
        Scenario::all().iter().for_each(|scenario| println!("{}", scenario.name()));
        return ExitCode::SUCCESS;
    }
    let scenarios = match arguments.scenario.as_str() {
        "all" => Scenario::all(),
        name => match Scenario::named(name) {
            Some(scenario) => vec![scenario],
            None => return usage(&format!("no scenario {name:?}: `--scenario list` names them")),
        },
    };
    if arguments.trace && arguments.seed.is_none() && arguments.seeds != 1 {
        return usage("--trace shows one seed: give --seed N");
    }
    let (first, seeds) = arguments.seed.map_or((1, arguments.seeds), |seed| (seed, 1));
    let show = if arguments.trace { Show::Lines } else { Show::Nothing };
    let begun = Instant::now();
    let reports = run_all(&Work { first, seeds, scenarios, show, until_caught: false });
    let failed: Vec<&RunReport> = reports.iter().filter(|report| report.violation.is_some()).collect();
    for (position, report) in failed.iter().take(SHOWN_FAILURES).enumerate() {
        // Only the first failure is shrunk; rerun another one by its seed to shrink it.
        let may_shrink = position == 0 && !arguments.no_shrink && !arguments.trace;
        let faults = tell_failure(report, may_shrink);
        if let (0, Some(file)) = (position, &arguments.save) {
            save(file, report, &faults);
        }
    }
    if let (None, Some(file), [report]) = (failed.first(), &arguments.save, &*reports) {
        save(file, report, &report.scenario.plan(report.seed));
    }
    if arguments.report {
        print!("{}", Report(&total(&reports)));
    }
    let is_written = !arguments.docs || write_page(&reports, failed.len(), begun);
    print_summary(&reports, begun);
    if failed.is_empty() && is_written { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Writes the report, including the results of the named histories, to the guarantees page. Returns false on failure.
fn write_page(reports: &[RunReport], violations: usize, begun: Instant) -> bool {
    let facts = PageFacts {
        seeds: reports.len() as u64,
        seconds: begun.elapsed().as_secs().max(1),
        threads: std::thread::available_parallelism().map_or(1, |cores| cores.get() as u64),
        violations: violations as u64,
    };
    let stories: Vec<Scenario> = Story::ALL.iter().copied().map(Scenario::Story).collect();
    let seeds = stories.len() as u64 * STORY_SEEDS;
    let stories =
        run_all(&Work { first: 1, seeds, scenarios: stories, show: Show::Nothing, until_caught: false });
    if let Some(report) = stories.iter().find(|report| report.violation.is_some()) {
        eprintln!("not written: a promise broke in a named history: {}", command(report));
        return false;
    }
    let page = ReportPage { facts, counts: &total(reports), stories: &total(&stories) };
    match page.write() {
        Ok(file) => {
            eprintln!("written into {}", file.display());
            true
        }
        Err(error) => {
            eprintln!("the report could not be written: {error}");
            false
        }
    }
}

/// Plays the plan in a file.
fn play(file: &Path, arguments: &Arguments) -> ExitCode {
    let text = match std::fs::read_to_string(file) {
        Ok(text) => text,
        Err(error) => return usage(&format!("{}: cannot be read: {error}", file.display())),
    };
    let spec = match read_plan(&text) {
        Ok(spec) => spec,
        Err(error) => return usage(&format!("{}: {error}", file.display())),
    };
    let show = if arguments.trace { Show::Lines } else { Show::Nothing };
    let begun = Instant::now();
    let report = run(&RunSpec { show, ..spec });
    if let Some(violation) = &report.violation {
        println!("seed {} ({}): {} broken", report.seed, report.scenario.name(), violation.promise);
        println!("  {}", violation.seen);
    }
    if arguments.report {
        print!("{}", Report(&report.counts));
    }
    let is_whole = report.violation.is_none();
    print_summary(&[report], begun);
    if is_whole { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Writes a plan that `--plan` plays.
fn save(file: &Path, report: &RunReport, faults: &[Fault]) {
    let text = PlanFile::new(report.seed, report.scenario, faults).to_json();
    let written = text.map_err(std::io::Error::other).and_then(|text| std::fs::write(file, text));
    match written {
        Ok(()) => eprintln!("play it again: cargo xtask sim --plan {}", file.display()),
        Err(error) => eprintln!("{}: cannot be written: {error}", file.display()),
    }
}

/// Runs a deliberate bug until an invariant catches it.
fn hunt(name: &str, arguments: &Arguments) -> ExitCode {
    let Some(mutant) = MUTANTS.iter().find(|known| known.name == name) else {
        return usage(&format!("no mutant {name:?}: `--mutant list` names them"));
    };
    if !choose_mutant(name) {
        return usage("a release build has no mutants: use `cargo xtask sim --mutant NAME`");
    }
    let asked = Scenario::named(&arguments.scenario).filter(|scenario| *scenario != Scenario::Mixed);
    let mutant = Mutant { scenario: asked.unwrap_or(mutant.scenario), ..*mutant };
    let (first, seeds) = arguments.seed.map_or((mutant.first_seed, MUTANT_SEEDS), |seed| (seed, 1));
    let show = if arguments.trace { Show::Lines } else { Show::Nothing };
    let begun = Instant::now();
    let work = Work { first, seeds, scenarios: vec![mutant.scenario], show, until_caught: true };
    let reports = run_all(&work);
    let is_caught = tell_catch(&mutant, &reports, begun);
    print_summary(&reports, begun);
    if is_caught { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Runs all mutants, one at a time because the selected mutant is global to the process.
fn hunt_all() -> ExitCode {
    let begun = Instant::now();
    let mut missed = Vec::new();
    for mutant in MUTANTS {
        if !choose_mutant(mutant.name) {
            return usage("a release build has no mutants: use `cargo xtask sim --mutants`");
        }
        let began = Instant::now();
        let (first, seeds, scenarios) = (mutant.first_seed, MUTANT_SEEDS, vec![mutant.scenario]);
        let work = Work { first, seeds, scenarios, show: Show::Nothing, until_caught: true };
        if !tell_catch(mutant, &run_all(&work), began) {
            missed.push(mutant.name);
        }
    }
    let caught = MUTANTS.len() - missed.len();
    let seconds = begun.elapsed().as_secs_f64();
    println!(
        "{caught} of {} mutants caught by the invariant that names them, in {seconds:.1} s",
        MUTANTS.len()
    );
    if !missed.is_empty() {
        println!("not so: {}", missed.join(", "));
    }
    if missed.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Prints the result for a mutant and returns whether the expected invariant caught it.
fn tell_catch(mutant: &Mutant, reports: &[RunReport], begun: Instant) -> bool {
    let Mutant { name, scenario, promise, .. } = mutant;
    let seconds = begun.elapsed().as_secs_f64();
    let caught = reports.iter().find_map(|report| Some((report.seed, report.violation.as_ref()?)));
    let Some((seed, violation)) = caught else {
        println!("{name}: NOT CAUGHT in {} seeds of {}, {seconds:.1} s", reports.len(), scenario.name());
        return false;
    };
    let is_named = violation.promise == *promise;
    let verdict = if is_named { String::new() } else { format!(", NOT by {promise}") };
    println!(
        "{name}: caught by {}{verdict} at seed {seed} of {}, {seconds:.1} s: {}",
        violation.promise,
        scenario.name(),
        violation.seen
    );
    if !is_named {
        println!(
            "  again: cargo xtask sim --mutant {name} --seed {seed} --scenario {} --trace",
            scenario.name()
        );
    }
    is_named
}

#[cfg(debug_assertions)]
fn choose_mutant(name: &str) -> bool {
    muster_model::mutants::choose(Some(name));
    true
}

#[cfg(not(debug_assertions))]
fn choose_mutant(_name: &str) -> bool {
    false
}

/// Runs seeds on as many threads as there are cores; each run has a thread to itself.
fn run_all(work: &Work) -> Vec<RunReport> {
    let runs = work.seeds;
    let bar = progress_bar(runs, "{bar:40} {pos}/{len} seeds, {eta} left");
    let next = AtomicU64::new(0);
    let stop_at = AtomicU64::new(u64::MAX);
    let reports = Mutex::new(BTreeMap::new());
    let one_thread = || {
        loop {
            let number = next.fetch_add(1, Ordering::SeqCst);
            if number >= runs || number > stop_at.load(Ordering::SeqCst) {
                return;
            }
            let scenario = work.scenarios[number as usize % work.scenarios.len()];
            let spec =
                RunSpec { seed: work.first + number, scenario, plan: None, until: None, show: work.show };
            let report = run(&spec);
            if report.violation.is_some() && work.until_caught {
                stop_at.fetch_min(number, Ordering::SeqCst);
            }
            bar.inc(1);
            if let Ok(mut reports) = reports.lock() {
                reports.insert(number, report);
            }
        }
    };
    let threads = std::thread::available_parallelism().map_or(1, |cores| cores.get() as u64).min(runs);
    std::thread::scope(|scope| (0..threads).for_each(|_| drop(scope.spawn(one_thread))));
    bar.finish_and_clear();
    let last = stop_at.into_inner();
    let reports = reports.into_inner().unwrap_or_default();
    // Drop runs after the first catch, since they depend on the number of threads.
    reports.into_iter().filter(|(number, _)| *number <= last).map(|(_, report)| report).collect()
}

fn progress_bar(runs: u64, looks: &str) -> ProgressBar {
    let bar = ProgressBar::new(runs);
    if !std::io::stderr().is_terminal() || runs < 2 {
        bar.set_draw_target(ProgressDrawTarget::hidden());
    }
    if let Ok(style) = ProgressStyle::with_template(looks) {
        bar.set_style(style);
    }
    bar
}

/// Prints a failure and returns the smallest known set of faults that causes it.
fn tell_failure(report: &RunReport, may_shrink: bool) -> Vec<Fault> {
    let planned = report.scenario.plan(report.seed);
    let Some(violation) = &report.violation else { return planned };
    println!(
        "seed {} of {}: {} is broken{}",
        report.seed,
        report.scenario.name(),
        violation.promise,
        title(violation)
    );
    println!("  seen:   {}", violation.seen);
    println!("  again:  {}", command(report));
    if !may_shrink || report.scenario.story().is_some() {
        return planned;
    }
    let (faults, shrunk) = shorten(report);
    let at_s = |ms: u64| format!("{}.{:03} s", ms / 1_000, ms % 1_000);
    println!(
        "  enough: {} of its {} faults, until {}:",
        faults.len(),
        planned.len(),
        at_s(shrunk.counts.virtual_ms)
    );
    for fault in &faults {
        println!("    {:>12}  {} for {}", at_s(fault.at), fault.kind.name(), at_s(fault.lasts));
    }
    if let Some(violation) = shrunk.violation {
        println!("  then:   {}", violation.seen);
    }
    faults
}

/// Searches for a shorter schedule. Shows a progress bar on a terminal, and one line otherwise.
fn shorten(report: &RunReport) -> (Vec<Fault>, RunReport) {
    let RunReport { seed, scenario, .. } = *report;
    let bar = progress_bar(MOST_TRIES as u64, "{bar:40} {pos}/{len} shorter schedules tried, {msg}");
    if bar.is_hidden() {
        let longest = LONGEST_SHRINK.as_secs();
        eprintln!(
            "looks for a shorter schedule of seed {seed}, {longest} s at most; --no-shrink leaves it out"
        );
    }
    let spec = RunSpec { seed, scenario, plan: None, until: None, show: Show::Nothing };
    let shrunk = shrink(&spec, report, |Progress { tries, faults }| {
        bar.set_position(tries as u64);
        bar.set_message(format!("{faults} faults are left"));
    });
    bar.finish_and_clear();
    shrunk
}

/// The promise in words, if it is a numbered one.
fn title(violation: &Violation) -> String {
    let promise = PROMISES.iter().find(|promise| promise.number == violation.promise);
    promise.map_or(String::new(), |promise| format!(": {}", promise.title))
}

fn command(report: &RunReport) -> String {
    format!("cargo xtask sim --seed {} --scenario {} --trace", report.seed, report.scenario.name())
}

fn total(reports: &[RunReport]) -> Counts {
    let mut total = Counts::default();
    reports.iter().for_each(|report| total.add(&report.counts));
    total
}

fn print_summary(reports: &[RunReport], begun: Instant) {
    let failed: Vec<Failure> = reports
        .iter()
        .filter_map(|report| {
            Some(Failure {
                seed: report.seed,
                scenario: report.scenario.name(),
                invariant: report.violation.as_ref()?.promise.clone(),
                command: command(report),
            })
        })
        .collect();
    let summary = Summary {
        seeds: reports.len() as u64,
        violations: failed.len(),
        faults: total(reports).faults(),
        seconds: (begun.elapsed().as_secs_f64() * 1_000.0).round() / 1_000.0,
        trace_hash: format!("{:016x}", combined_hash(reports)),
        failed,
    };
    match serde_json::to_string(&summary) {
        Ok(line) => println!("{line}"),
        Err(error) => eprintln!("the summary could not be written: {error}"),
    }
}

/// Combines the trace hashes in order; a single hash is returned unchanged.
fn combined_hash(reports: &[RunReport]) -> u64 {
    let fold = |hash: u64, report: &RunReport| hash.rotate_left(1) ^ report.trace_hash;
    reports.iter().fold(0, fold)
}

fn usage(message: &str) -> ExitCode {
    eprintln!("{message}");
    ExitCode::from(USAGE)
}
