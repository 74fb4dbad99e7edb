//! The tables of `muster pipeline`, and that of `muster plan` for a pipeline.

use indicatif::HumanBytes;
use muster_api::pipelines::{
    PipelineNode, PipelineReview, PipelineRunDetail, PipelineRunList, PipelineStep, StepPlan,
};
use muster_api::words::{CostKind, StepState};
use muster_model::{DurationMs, MicroUsd};

use super::lanes;
use crate::verbs::print::grid::{grid, pairs};
use crate::verbs::print::money::dollars;
use crate::verbs::print::screen::{Paint, Tone, harmless};

const NOTE_CHARS_MAX: usize = 80;

pub fn runs(list: &PipelineRunList, paint: Paint) -> String {
    if list.items.is_empty() {
        return "There are no runs; `muster pipeline run` starts one.\n".to_owned();
    }
    let rows = list.items.iter().map(|run| {
        let [namespace, name, pipeline] =
            [&run.namespace, &run.name, &run.pipeline].map(|text| harmless(text));
        vec![
            namespace,
            name,
            pipeline,
            paint.word(run.phase.as_str()),
            run.created_at.clone(),
            harmless(&run.user),
        ]
    });
    let table = grid(&["NAMESPACE", "NAME", "PIPELINE", "STATUS", "CREATED", "USER"], &Vec::from_iter(rows));
    table + &more(list.more, "older runs; `muster get pipelineruns` lists all")
}

pub fn run(detail: &PipelineRunDetail, paint: Paint) -> String {
    let needs = detail.nodes.iter().map(|node| node.needs.iter().map(|need| *need as usize).collect());
    let drawing = lanes::draw(&Vec::from_iter(needs));
    let row = |(position, (node, lanes)): (usize, (&PipelineNode, String))| {
        let single = detail.steps.iter().find(|step| step.node as usize == position && !node.is_in_loop);
        let note = note(if is_waiting(node) { "" } else { &node.message }, node.retries, single);
        let [time, cost] = usage(&node.clusters, node.duration_ms, &node.cost);
        vec![
            lanes,
            harmless(&node.path),
            state(node, paint),
            harmless(&node.clusters.join(",")),
            time,
            cost,
            note,
        ]
    };
    let rows = Vec::from_iter(detail.nodes.iter().zip(drawing).enumerate().map(row));
    let name = paint.tone(Tone::Strong, &format!("pipelinerun/{}", detail.run.name));
    let headline = format!("{name}: {}, {}", paint.word(detail.run.phase.as_str()), dollars(&detail.cost));
    let mut results = Vec::from_iter(
        detail.outputs.iter().map(|(name, value)| ("Output", harmless(&format!("{name} = {value}")))),
    );
    results.extend(
        detail
            .outputs_tree
            .as_ref()
            .map(|_| ("Files", format!("muster outputs pipelinerun/{}", detail.run.name))),
    );
    let waiting = detail.nodes.iter().filter(|node| is_waiting(node));
    results.extend(waiting.map(|node| ("Waits", harmless(&format!("{}: {}", node.path, node.message)))));
    results.extend(detail.warnings.iter().map(|warning| ("Warning", harmless(warning))));
    results.extend(detail.models.iter().map(|version| ("Model", harmless(version))));
    format!(
        "{headline}\n{}{}",
        grid(&["", "STEP", "STATE", "CLUSTER", "TIME", "COST", "NOTE"], &rows),
        pairs(&results)
    )
}

pub fn steps(detail: &PipelineRunDetail, paint: Paint) -> String {
    let rows = detail.steps.iter().map(|step| {
        let [time, cost] = usage(step.cluster.as_slice(), step.duration_ms, &step.cost);
        let [cluster, job] = [&step.cluster, &step.job].map(|name| name.clone().unwrap_or_default());
        vec![
            harmless(&step.path),
            paint.word(step.state.as_str()),
            cluster,
            time,
            cost,
            job,
            note(&step.message, step.retries, Some(step)),
        ]
    });
    let table = grid(&["STEP", "STATE", "CLUSTER", "TIME", "COST", "JOB", "NOTE"], &Vec::from_iter(rows));
    table + &more(detail.more_steps, "more steps; name one with its index")
}

pub fn review(review: &PipelineReview, paint: Paint) -> String {
    let name = paint.tone(Tone::Strong, &harmless(&review.pipeline));
    let mut text =
        format!("{name}: {}, for {} in all\n", paint.word(review.verdict.as_str()), dollars(&review.total));
    let header = ["STEP", "TIMES", "CLUSTER", "GPU", "FETCHES", "WRITES", "COMPUTE", "DATA", "TOTAL"];
    text.push_str(&grid(&header, &Vec::from_iter(review.steps.iter().map(planned))));
    for step in &review.steps {
        text.extend(
            step.obstacle
                .iter()
                .map(|obstacle| harmless(&format!("{} can never start: {obstacle}", step.path)) + "\n"),
        );
    }
    if review.steps.iter().any(|step| step.times.is_none() || step.is_conditional) {
        text.push_str("? An earlier step decides this. The total counts it once.\n");
    }
    if review.steps.iter().any(|step| step.cluster.is_some() && step.output_bytes.is_none()) {
        text.push_str("Sizes and times come from a step's last run, or from --step-size and --step-time.\n");
    }
    text
}

/// The columns `COMPUTE` and `DATA` are those of one step, and `TOTAL` is that of all.
fn planned(step: &StepPlan) -> Vec<String> {
    let times = match step.times {
        Some(times) if step.is_conditional => format!("{times}?"),
        Some(times) => times.to_string(),
        None => "?".to_owned(),
    };
    let Some(cluster) = &step.cluster else { return vec![harmless(&step.path), times] };
    let sum = |kinds: [CostKind; 2]| {
        let lines = step.lines.iter().filter(|line| kinds.contains(&line.kind));
        lines.filter_map(|line| line.amount.parse::<MicroUsd>().ok()).sum::<MicroUsd>().dollars()
    };
    let size = |bytes: u64| if bytes == 0 { "-".to_owned() } else { HumanBytes(bytes).to_string() };
    vec![
        harmless(&step.path),
        times,
        harmless(cluster),
        harmless(step.gpu_model.as_deref().unwrap_or("-")),
        size(step.fetched_bytes),
        step.output_bytes.map_or_else(|| "unknown".to_owned(), size),
        sum([CostKind::Compute, CostKind::Waste]),
        sum([CostKind::Egress, CostKind::TransferWait]),
        dollars(&step.total),
    ]
}

/// The reason of a wait is too long for a column.
pub fn is_waiting(node: &PipelineNode) -> bool {
    match node.state {
        StepState::Queued => !node.message.is_empty(),
        StepState::Running => node.message.len() > NOTE_CHARS_MAX,
        _ => false,
    }
}

fn state(node: &PipelineNode, paint: Paint) -> String {
    if !node.is_in_loop || node.counts.is_empty() {
        return paint.word(node.state.as_str());
    }
    let counts = StepState::KNOWN
        .iter()
        .filter_map(|state| Some(format!("{} {}", node.counts.get(*state)?, paint.word(state))));
    Vec::from_iter(counts).join(", ")
}

/// Returns the time and the cost, if a cluster has done something.
fn usage(clusters: &[String], duration_ms: u64, cost: &str) -> [String; 2] {
    if clusters.is_empty() { Default::default() } else { [DurationMs(duration_ms).short(), dollars(cost)] }
}

fn note(message: &str, retries: u32, step: Option<&PipelineStep>) -> String {
    let metrics =
        step.into_iter().flat_map(|step| &step.metrics).map(|(name, value)| format!("{name}={value}"));
    let note =
        harmless(&if message.is_empty() { Vec::from_iter(metrics).join(" ") } else { message.to_owned() });
    let separator = if note.is_empty() { "" } else { "; " };
    let note = match retries {
        0 => note,
        1 => format!("1 retry{separator}{note}"),
        _ => format!("{retries} retries{separator}{note}"),
    };
    match note.char_indices().nth(NOTE_CHARS_MAX) {
        Some((end, _)) => format!("{}...", &note[..end]),
        None => note,
    }
}

fn more(count: u64, what: &str) -> String {
    if count == 0 { String::new() } else { format!("and {count} {what}\n") }
}
