//! `--against`: runs a benchmark with this build and another in turns, and names the figures that have become worse.

use std::ffi::OsString;
use std::path::Path;
use std::process::Command;

use anyhow::{Context as _, ensure};
use serde_json::Value;

use super::process::Folder;
use super::report::{Bound, Comparison, Report, Role, Sample, Summary, Target};
use crate::local::muster_exe;

/// The benchmarks that have the product's code compiled in. The others drive both builds with this program.
const COMPILED_IN: [&str; 9] =
    ["finished", "forecast", "idle", "ledger", "openb", "placement", "quota", "replan", "spot"];
/// The units in which less is better. In rates, more is better. Figures in other units get no verdict.
const COSTS: [&str; 10] = ["s", "ms", "µs", "us", "B", "kB", "MB", "MiB", "cores", "USD"];
/// A figure has become worse if every run is worse than every run of the other build, by more than this many percent.
const TOLERANCE: f64 = 5.0;

/// Measures `runs` turns of each build. `other` is the folder of the other's executables, whose figures appear as the peer's.
pub fn compare(bench: &'static str, other: &Path, runs: u32, flags: &[OsString]) -> anyhow::Result<Report> {
    let folder = Folder::new("against")?;
    let file = folder.path().join("report.json");
    let own_driver = std::env::current_exe()?;
    let other_driver = if COMPILED_IN.contains(&bench) { other.join("bench") } else { own_driver.clone() };
    let mut builds =
        [(Role::Muster, own_driver, muster_exe()), (Role::Peer, other_driver, other.join("muster"))];
    let mut samples = Vec::new();
    for _ in 0..runs {
        for (role, driver, product) in &builds {
            eprintln!("\nmeasuring {}", product.display());
            let mut command = Command::new(driver);
            command.args([bench, "--runs=1", "--json"]).arg(&file).args(flags).env("MUSTER_EXE", product);
            let status = command.status().with_context(|| format!("cannot start {}", driver.display()))?;
            ensure!(status.success(), "bench {bench} has failed with {}", product.display());
            samples.extend(samples_of(&serde_json::from_slice(&std::fs::read(&file)?)?, *role));
        }
        // Neither build always runs on the machine that the other has warmed.
        builds.reverse();
    }
    let summary = Summary::of(&samples);
    let targets = summary.0.iter().filter_map(verdict).collect();
    Ok(Report::new(bench, samples, summary, targets))
}

/// Reads Muster's figures from one report, or from a list of reports.
fn samples_of(json: &Value, role: Role) -> Vec<Sample> {
    let reports = json.as_array().map_or(std::slice::from_ref(json), Vec::as_slice);
    let runs = reports.iter().filter_map(|report| report["runs"].as_array()).flatten();
    let sample = |run: &Value| {
        let unit = run["unit"].as_str()?.to_owned().leak();
        Some(Sample::new(role, run["case"].as_str()?, run["metric"].as_str()?, unit, run["value"].as_f64()?))
    };
    runs.filter(|run| run["subject"] == "muster").filter_map(sample).collect()
}

fn verdict(line: &Comparison) -> Option<Target> {
    let (own, other) = line.muster.zip(line.peer)?;
    let loss = match line.unit {
        _ if other.min <= 0.0 => return None,
        rate if rate.ends_with("/s") => 1.0 - own.max / other.min,
        cost if COSTS.contains(&cost) => own.min / other.max - 1.0,
        _ => return None,
    };
    let name = format!("{} {}, % worse in all runs", line.case, line.metric);
    Some(Target::new(&name, Bound::AtMost(TOLERANCE), loss.max(0.0) * 100.0))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_loss_beyond_the_range_of_the_runs_is_a_regression() {
        for (unit, own, is_met) in [
            ("1/s", [80, 90], Some(false)),
            ("1/s", [70, 105], Some(true)),
            ("ms", [80, 90], Some(true)),
            ("ms", [120, 130], Some(false)),
            ("%", [120, 130], None),
        ] {
            let run = |subject, value| json!({"subject": subject, "case": "c", "metric": "m", "unit": unit, "value": value});
            let report = |values: [u32; 2]| json!({"runs": [run("muster", values[0]), run("muster", values[1]), run("peer", 1)]});
            let samples =
                [samples_of(&report(own), Role::Muster), samples_of(&report([100, 110]), Role::Peer)]
                    .concat();
            assert_eq!(
                verdict(&Summary::of(&samples).0[0]).map(|target| target.met),
                is_met,
                "{own:?} {unit}"
            );
        }
    }
}
