//! Draws a figure that has a peer as two bars, in SVG. The manual's headline results show these files.

use std::path::Path;

use anyhow::Context as _;

use super::report::{Comparison, Report, Spread};
use super::table::number;

const WIDTH: u32 = 640;
/// The bars begin after the systems' names, and leave room for their numbers.
const BAR_START: f64 = 170.0;
const BAR_MAX: f64 = 350.0;

/// Writes `BENCH-CASE-METRIC.svg` for each figure of a report that has a peer.
pub fn write(report: &Report, folder: &Path) -> anyhow::Result<()> {
    std::fs::create_dir_all(folder).with_context(|| format!("--charts {}", folder.display()))?;
    for line in &report.summary.0 {
        let Some(chart) = draw(report.bench, line) else { continue };
        let name = format!("{} {} {}", report.bench, line.case, line.metric).to_lowercase();
        let words =
            name.split(|letter: char| !letter.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
        let file = folder.join(format!("{}.svg", Vec::from_iter(words).join("-")));
        std::fs::write(&file, chart).with_context(|| format!("--charts {}", file.display()))?;
    }
    Ok(())
}

/// The chart has a background of its own, so that it is readable on a dark page too.
fn draw(bench: &str, line: &Comparison) -> Option<String> {
    let (ours, theirs) = line.muster.zip(line.peer)?;
    let largest = ours.max.max(theirs.max);
    let scale = if largest > 0.0 { BAR_MAX / largest } else { 0.0 };
    let title = escaped(&format!("bench {bench}: {} {}", line.case, line.metric));
    Some(format!(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" width=\"{WIDTH}\" height=\"96\" font-family=\"sans-serif\" font-size=\"14\">\n\
         <rect width=\"100%\" height=\"100%\" rx=\"6\" fill=\"#fff\" stroke=\"#d0d7de\"/>\n\
         <text x=\"12\" y=\"21\" font-size=\"12\" fill=\"#57606a\">{title}</text>\n{}{}</svg>\n",
        bar(32, "Muster", "#0969da", ours, scale, line.unit),
        bar(62, peer(bench), "#afb8c1", theirs, scale, line.unit),
    ))
}

/// The bar is the median, and the line on it the range of the runs.
fn bar(top: u32, name: &str, colour: &str, spread: Spread, scale: f64, unit: &str) -> String {
    let middle = top + 11;
    let baseline = top + 16;
    let length = (spread.median * scale).max(1.0);
    let least = BAR_START + spread.min * scale;
    let most = BAR_START + spread.max * scale;
    let after = most + 8.0;
    let value = escaped(&format!("{} {}", number(spread.median), unit.trim_start_matches('1')));
    format!(
        "<text x=\"12\" y=\"{baseline}\">{name}</text>\n\
         <rect x=\"{BAR_START}\" y=\"{top}\" width=\"{length:.1}\" height=\"22\" fill=\"{colour}\"/>\n\
         <path d=\"M{least:.1} {middle}H{most:.1}\" stroke=\"#1f2328\"/>\n\
         <text x=\"{after:.1}\" y=\"{baseline}\">{value}</text>\n"
    )
}

fn peer(bench: &str) -> &'static str {
    match bench {
        "create" | "list" | "memory" => "kube-apiserver, etcd",
        "failover" | "restart-all" => "etcd",
        "bulk" => "kubectl",
        "kube" => "MultiKueue",
        "quota" => "Kueue",
        "spot" => "Uniform Progress",
        "transfer" | "checkpoint" => "rclone",
        _ => "peer",
    }
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;")
}

#[cfg(test)]
mod tests {
    use super::super::report::{Role, Sample, Summary};
    use super::*;

    #[test]
    fn bars_start_at_zero_and_only_figures_with_a_peer_are_drawn() {
        let summary = Summary::of(&[
            Sample::new(Role::Muster, "a<b", "rate", "1/s", 400.0),
            Sample::new(Role::Peer, "a<b", "rate", "1/s", 100.0),
            Sample::new(Role::Muster, "a<b", "errors", "count", 0.0),
        ]);
        let chart = draw("create", &summary.0[0]).unwrap();
        for part in ["width=\"350.0\"", "width=\"87.5\"", ">400 /s<", "a&lt;b", "kube-apiserver"] {
            assert!(chart.contains(part), "{part} in {chart}");
        }
        assert_eq!(draw("create", &summary.0[1]), None);
    }
}
