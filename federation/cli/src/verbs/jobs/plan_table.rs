//! The price table of `muster plan`: clusters in the hub's order, the chosen one marked, each amount with its basis.

use comfy_table::{Attribute, Cell, CellAlignment, Color, ContentArrangement, Table};
use muster_api::Verbatim;
use muster_api::plan::{ClusterPlan, JobPlan, PriceLine, Split, SplitPart};
use muster_api::words::{CostKind, ImageSupport, Verdict};
use muster_model::BUILT_IN_SOURCE;

use crate::verbs::follow::{estimate, standing};
use crate::verbs::input::pick::JobName;
use crate::verbs::print::grid::{grid, pairs};
use crate::verbs::print::money::dollars;
use crate::verbs::print::screen::{Paint, Tone, harmless};

/// Columns with amounts.
const AMOUNTS: [usize; 2] = [2, 4];

/// Width and colour settings of the output.
#[derive(Clone, Copy, Debug, Default)]
pub struct Page {
    /// Columns; `None` never wraps.
    pub width: Option<u16>,
    pub paint: Paint,
}

impl Page {
    /// Returns the settings for standard output: the terminal's width, or no limit for a pipe.
    pub fn stdout() -> Page {
        Page { width: Table::new().width(), paint: Paint::stdout() }
    }
}

/// A headline and a table for each job.
pub fn render(jobs: &[Verbatim<JobPlan>], page: Page) -> String {
    let names = Vec::from_iter(jobs.iter().map(|job| JobName::answered(&job.job, &job.kind)));
    let has_one_namespace = names.iter().all(|name| name.namespace == names[0].namespace);
    let mut parts = Vec::new();
    for (job, name) in jobs.iter().zip(&names) {
        let name = if has_one_namespace { name.to_string() } else { format!("{name} in {}", name.namespace) };
        parts.push(one(job, &name, page));
    }
    let mut text = parts.join("\n");
    let clusters = jobs.iter().flat_map(|job| &job.clusters);
    let mut lines = clusters.flat_map(|cluster| cluster.lines.iter().flatten());
    if lines.any(|line| line.basis.ends_with(BUILT_IN_SOURCE)) {
        text.push_str(&format!("\n* {BUILT_IN_SOURCE}; `muster prices import` loads your own prices\n"));
    }
    text
}

fn one(job: &JobPlan, name: &str, page: Page) -> String {
    let mut out = format!("{}\n", headline(job, name, page.paint));
    if let Some(outlook) = &job.deadline {
        out.push_str(&format!("Deadline {}\n", harmless(&outlook.summary)));
    }
    let mut facts = standing::facts(job.queue.as_ref());
    facts.extend(estimate::facts(job.estimate.as_ref()));
    facts.extend(job.smallest_fix.as_deref().map(|fix| ("Smallest fix", harmless(fix))));
    if !facts.is_empty() {
        out.push_str(&format!("\n{}{}\n", pairs(&facts), standing::holders(job.queue.as_ref())));
    }
    out.push_str(&estimate::sooner(&job.sooner));
    out.push_str(&job.split.as_ref().map(split).unwrap_or_default());
    if !job.clusters.is_empty() {
        out.push_str(&table(&job.clusters, job.chosen.as_deref(), page));
    }
    out.push_str(&image(&job.clusters));
    for cluster in job.clusters.iter().filter(|cluster| !cluster.notes.is_empty()) {
        out.push_str(&format!("On {}: {}.\n", harmless(&cluster.name), harmless(&cluster.notes.join("; "))));
    }
    out
}

/// Says which clusters run the job's image. If none does, the hub's warning has said so.
fn image(clusters: &[ClusterPlan]) -> String {
    let names = |support: ImageSupport| -> Vec<String> {
        let with = clusters.iter().filter(|cluster| cluster.image.as_ref() == Some(&support));
        with.map(|cluster| harmless(&cluster.name)).collect()
    };
    let groups = [
        ("is cached on", names(ImageSupport::Cached)),
        ("runs on", names(ImageSupport::Runs)),
        ("is ignored on", names(ImageSupport::Ignored)),
    ];
    if groups[..2].iter().all(|(_, names)| names.is_empty()) {
        return String::new();
    }
    let filled = groups.iter().filter(|(_, names)| !names.is_empty());
    let parts: Vec<String> = filled.map(|(words, names)| format!("{words} {}", names.join(", "))).collect();
    format!("The image {}.\n", parts.join("; it "))
}

/// Shows the division of independent pods, unless all of them fit on one cluster.
fn split(split: &Split) -> String {
    if split.parts.is_empty() || (split.parts.len() == 1 && split.waiting == 0) {
        return String::new();
    }
    let row = |name: &str, part: &SplitPart| {
        let SplitPart { pods, completions, total, duration, .. } = part;
        vec![harmless(name), pods.to_string(), completions.to_string(), amount(total), harmless(duration)]
    };
    let mut rows: Vec<_> = split.parts.iter().map(|part| row(&part.cluster, part)).collect();
    let all = SplitPart {
        pods: split.parts.iter().map(|part| part.pods).sum(),
        completions: split.parts.iter().map(|part| part.completions).sum(),
        total: split.total.clone(),
        ..SplitPart::default()
    };
    rows.push(row("total", &all));
    rows.extend(
        split.single_cluster.as_ref().map(|single| row(&format!("or only {}", single.cluster), single)),
    );
    let table = grid(&["SPLIT", "PODS", "COMPLETIONS", "COST", "TAKES"], &rows);
    format!("\n{table}\nThe whole job on each cluster:\n")
}

fn headline(job: &JobPlan, name: &str, paint: Paint) -> String {
    let name = paint.tone(Tone::Strong, &harmless(name));
    let verdict = paint.word(&harmless(job.verdict.as_str()));
    match place(job) {
        Some(place) if job.verdict == Verdict::Now => format!("{name}: {verdict}, on {place}"),
        _ => format!("{name}: {verdict}: {}", harmless(&job.summary)),
    }
}

/// Names the clusters that would run a job, with the price.
fn place(job: &JobPlan) -> Option<String> {
    if let Some(split) = job.split.as_ref().filter(|split| !split.parts.is_empty()) {
        let clusters = match split.parts.as_slice() {
            [only] => harmless(&only.cluster),
            parts => format!("{} clusters", parts.len()),
        };
        let limit = harmless(split.limit.as_deref().unwrap_or_default());
        let rest = match split.waiting {
            0 => String::new(),
            pods => format!("; {pods} of its pods must wait: {limit}"),
        };
        return Some(format!("{clusters} for {}{rest}", amount(&split.total)));
    }
    let chosen = job.chosen.as_ref()?;
    let cluster = job.clusters.iter().find(|cluster| cluster.name == *chosen);
    let total = cluster.and_then(|cluster| cluster.total.as_deref());
    let price = total.map(|total| format!(" for {}", dollars(total))).unwrap_or_default();
    Some(format!("{chosen}{price}"))
}

fn table(clusters: &[ClusterPlan], chosen: Option<&str>, page: Page) -> String {
    let mut table = Table::new();
    // Width and colours come from the page alone, so that the text depends on nothing else.
    table.load_style(comfy_table::presets::NOTHING).force_no_tty();
    table.set_content_arrangement(ContentArrangement::Dynamic);
    if let Some(width) = page.width {
        table.set_width(width);
    }
    if page.paint.is_on() {
        table.enforce_styling();
    }
    table.set_header(["", "CLUSTER", "TOTAL", "LINE", "AMOUNT", "BASIS"]);
    for cluster in clusters {
        let is_chosen = chosen.is_some_and(|chosen| cluster.name == chosen);
        rows(cluster, is_chosen).into_iter().for_each(|row| {
            table.add_row(row);
        });
    }
    for column in table.column_iter_mut() {
        column.set_padding((0, 2));
    }
    for place in AMOUNTS {
        if let Some(column) = table.column_mut(place) {
            column.set_cell_alignment(CellAlignment::Right);
        }
    }
    table.lines().map(|line| format!("{}\n", line.trim_end())).collect()
}

/// One row per line of the price, and two for a refusal; the first one names the cluster.
fn rows(cluster: &ClusterPlan, is_chosen: bool) -> Vec<Vec<Cell>> {
    let cells =
        |line: &PriceLine| [harmless(kind(&line.kind)), amount(&line.amount), basis(line)].map(Cell::new);
    let mut details: Vec<[Cell; 3]> = cluster.lines.iter().flatten().map(cells).collect();
    if let Some(policy) = policy(cluster).filter(|_| is_chosen) {
        details.push([Cell::new("outage"), Cell::new(""), Cell::new(policy)]);
    }
    if let Some(rejected) = &cluster.rejected {
        details.push([Cell::new("no").fg(Color::Red), Cell::new(""), Cell::new(harmless(&rejected.reason))]);
        details.push([Cell::new("fix").fg(Color::Yellow), Cell::new(""), Cell::new(harmless(&rejected.fix))]);
    }
    if details.is_empty() {
        details.push([Cell::new(""), Cell::new(""), Cell::new("")]);
    }
    let mark = if is_chosen { Cell::new(">").fg(Color::Green) } else { Cell::new("") };
    let name = Cell::new(harmless(&cluster.name));
    let name = if is_chosen { name.add_attribute(Attribute::Bold) } else { name };
    let total = Cell::new(cluster.total.as_deref().map_or("-".to_owned(), dollars));
    let mut first = Some([mark, name, total]);
    let mut leading = || first.take().unwrap_or_else(|| [(); 3].map(|()| Cell::new("")));
    details.into_iter().map(|detail| leading().into_iter().chain(detail).collect()).collect()
}

/// Says what the job's partition policy does when a cluster is out of contact.
fn policy(cluster: &ClusterPlan) -> Option<String> {
    let policy = cluster.partition_policy.as_deref()?;
    let meaning = match policy {
        "Fence" => {
            let after = harmless(cluster.fence_after.as_deref().unwrap_or_default());
            format!("if the cluster is out of contact for {after}, the job is stopped and placed again")
        }
        "DuplicateOk" => "if the cluster is out of contact, the job starts elsewhere at once".to_owned(),
        _ => {
            "if the cluster is out of contact, the job keeps running and is not started elsewhere".to_owned()
        }
    };
    Some(meaning)
}

/// Returns the basis of a line, with a footnote mark in place of a built-in source.
fn basis(line: &PriceLine) -> String {
    match line.basis.strip_suffix(BUILT_IN_SOURCE) {
        Some(figures) => format!("{} *", harmless(figures.trim_end_matches([',', ' ']))),
        None => harmless(&line.basis),
    }
}

/// Returns the display name of a cost line's kind.
fn kind(kind: &CostKind) -> &str {
    match kind {
        CostKind::Waste => "lost work",
        CostKind::TransferWait => "transfer wait",
        CostKind::QueueWait => "queue wait",
        other => other.as_str(),
    }
}

fn amount(amount: &str) -> String {
    dollars(&harmless(amount))
}

#[cfg(test)]
mod tests {
    use expect_test::{Expect, expect};
    use serde_json::json;

    use super::*;
    use crate::verbs::requests::call::sample;

    fn plans() -> Vec<Verbatim<JobPlan>> {
        sample(json!([
            {"job": "default/train", "verdict": "now", "chosen": "aws-use1-spot", "revision": "41", "clusters": [
                {"name": "aws-use1-spot", "feasible": true, "total": "8.656512", "lines": [
                    {"kind": "compute", "amount": "8.650504", "basis": "8 x NVIDIA-A100-SXM4-80GB x 1h at $1.081313 spot"},
                    {"kind": "waste", "amount": "0.000303", "basis": "0.00007 interruptions/h, half of 1h lost each"},
                    {"kind": "egress", "amount": "0", "basis": "all data is in aws/us-east-1"}]},
                {"name": "gcp-usc1-spot", "feasible": true, "total": "34.676368", "lines": [
                    {"kind": "compute", "amount": "22.076368", "basis": "8 x NVIDIA-A100-SXM4-80GB x 1h at $2.759546 spot"},
                    {"kind": "egress", "amount": "12.6", "basis": "140Gi from aws/us-east-1 at $0.09/GiB"},
                    {"kind": "transferWait", "amount": "0", "basis": "5m at $0/h"}]},
                {"name": "onprem-paris", "feasible": false, "rejected": {
                    "reason": "has no NVIDIA-A100-SXM4-80GB", "fix": "allow NVIDIA-L4 in gpus.anyOf"}}]},
            {"job": "default/huge", "verdict": "never", "summary": "no cluster can ever take it as it is; aws-use1-spot: 64 GPUs on one node", "clusters": [
                {"name": "aws-use1-spot", "feasible": false, "total": "69.20", "lines": [
                    {"kind": "compute", "amount": "69.20", "basis": "64 x NVIDIA-A100-SXM4-80GB x 1h"}],
                    "rejected": {"reason": "64 GPUs on one node: nodes have 8", "fix": "split it into pods of 8 GPUs"}}]},
        ]))
    }

    fn check(page: Page, want: &Expect) {
        want.assert_eq(&render(&plans(), page));
    }

    #[test]
    fn for_a_program() {
        check(
            Page::default(),
            &expect![[r#"
            job/train: now, on aws-use1-spot for $8.66
               CLUSTER         TOTAL  LINE           AMOUNT  BASIS
            >  aws-use1-spot   $8.66  compute         $8.65  8 x NVIDIA-A100-SXM4-80GB x 1h at $1.081313 spot
                                      lost work      <$0.01  0.00007 interruptions/h, half of 1h lost each
                                      egress          $0.00  all data is in aws/us-east-1
               gcp-usc1-spot  $34.68  compute        $22.08  8 x NVIDIA-A100-SXM4-80GB x 1h at $2.759546 spot
                                      egress         $12.60  140Gi from aws/us-east-1 at $0.09/GiB
                                      transfer wait   $0.00  5m at $0/h
               onprem-paris        -  no                     has no NVIDIA-A100-SXM4-80GB
                                      fix                    allow NVIDIA-L4 in gpus.anyOf

            job/huge: never: no cluster can ever take it as it is; aws-use1-spot: 64 GPUs on one node
               CLUSTER         TOTAL  LINE     AMOUNT  BASIS
               aws-use1-spot  $69.20  compute  $69.20  64 x NVIDIA-A100-SXM4-80GB x 1h
                                      no               64 GPUs on one node: nodes have 8
                                      fix              split it into pods of 8 GPUs
        "#]],
        );
    }

    #[test]
    fn on_a_narrow_terminal() {
        check(
            Page { width: Some(80), ..Page::default() },
            &expect![[r#"
            job/train: now, on aws-use1-spot for $8.66
               CLUSTER         TOTAL  LINE           AMOUNT  BASIS
            >  aws-use1-spot   $8.66  compute         $8.65  8 x NVIDIA-A100-SXM4-80GB x
                                                             1h at $1.081313 spot
                                      lost work      <$0.01  0.00007 interruptions/h, half
                                                             of 1h lost each
                                      egress          $0.00  all data is in aws/us-east-1
               gcp-usc1-spot  $34.68  compute        $22.08  8 x NVIDIA-A100-SXM4-80GB x
                                                             1h at $2.759546 spot
                                      egress         $12.60  140Gi from aws/us-east-1 at
                                                             $0.09/GiB
                                      transfer wait   $0.00  5m at $0/h
               onprem-paris        -  no                     has no NVIDIA-A100-SXM4-80GB
                                      fix                    allow NVIDIA-L4 in gpus.anyOf

            job/huge: never: no cluster can ever take it as it is; aws-use1-spot: 64 GPUs on one node
               CLUSTER         TOTAL  LINE     AMOUNT  BASIS
               aws-use1-spot  $69.20  compute  $69.20  64 x NVIDIA-A100-SXM4-80GB x 1h
                                      no               64 GPUs on one node: nodes have 8
                                      fix              split it into pods of 8 GPUs
        "#]],
        );
    }

    #[test]
    fn built_in_prices_are_called_estimates_once() {
        let line =
            json!({"kind": "compute", "amount": "1.081313", "basis": "1 x $1.08/h x 1h, built-in estimate"});
        let cluster = |name: &str| json!({"name": name, "total": "1.081313", "lines": [line]});
        let job = sample(
            json!({"job": "a/b", "verdict": "now", "chosen": "x", "clusters": [cluster("x"), cluster("y")]}),
        );
        expect![[r#"
            job/b: now, on x for $1.08
               CLUSTER  TOTAL  LINE     AMOUNT  BASIS
            >  x        $1.08  compute   $1.08  1 x $1.08/h x 1h *
               y        $1.08  compute   $1.08  1 x $1.08/h x 1h *

            * built-in estimate; `muster prices import` loads your own prices
        "#]]
        .assert_eq(&render(&[job], Page::default()));
    }

    #[test]
    fn a_job_that_no_cluster_was_asked_about() {
        let job = sample(
            json!({"job": "a/b", "verdict": "never", "summary": "placement \"x\" is not there", "clusters": []}),
        );
        assert_eq!(render(&[job], Page::default()), "job/b: never: placement \"x\" is not there\n");
    }
}
