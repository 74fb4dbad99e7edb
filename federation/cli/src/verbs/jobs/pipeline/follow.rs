//! Shows a run until it ends, across short outages of the hub.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use indicatif::{ProgressBar, ProgressStyle};
use muster_api::pipelines::PipelineRunDetail;
use muster_api::routes;
use muster_api::words::{PipelinePhase, StepState};

use super::tables;
use crate::client::Api;
use crate::exit::Failure;
use crate::verbs::follow::tracked_job::{OUTAGE_MAX, POLL, is_transient};
use crate::verbs::print::screen::{Paint, harmless, say, warn};

/// Each explanation takes some of the leader's time, at every poll.
const EXPLAINED_MAX: usize = 3;

/// Redraws the graph on a terminal, or else prints each change of a state. Fails unless the run succeeds.
pub async fn follow(api: &Api, name: &str) -> Result<(), Failure> {
    let bar = ProgressBar::no_length()
        .with_style(ProgressStyle::with_template("{msg}").expect("a constant template"));
    let mut printed = BTreeMap::new();
    let mut warned = BTreeSet::new();
    let show = |detail: &PipelineRunDetail| {
        if !bar.is_hidden() {
            return bar.set_message(tables::run(detail, Paint::stdout()));
        }
        for node in detail.nodes.iter().filter(|node| node.state != StepState::Pending) {
            let is_held_up = node.state == StepState::Running && tables::is_waiting(node);
            let seen = (node.state.clone(), is_held_up);
            if printed.insert(node.path.clone(), seen.clone()) != Some(seen) {
                warn(
                    harmless(&format!("{}: {}; {}", node.path, node.state, node.message))
                        .trim_end_matches("; "),
                );
            }
        }
        for warning in detail.warnings.iter().filter(|warning| warned.insert((*warning).clone())) {
            warn(&harmless(warning));
        }
    };
    let ended = until_end(api, name, show).await;
    bar.finish_and_clear();
    let ended = ended?;
    say(tables::run(&ended, Paint::stdout()).trim_end());
    match ended.run.phase {
        PipelinePhase::Succeeded => Ok(()),
        _ => Err(Failure::negative(format!(
            "run {name} did not succeed: {}\n{}",
            harmless(&ended.run.message),
            advice(api, &ended)
        ))),
    }
}

/// Waits for the end of a stopped run, and names the exit handlers that delay it.
pub async fn until_stopped(api: &Api, name: &str) -> Result<PipelineRunDetail, Failure> {
    let mut named = BTreeSet::new();
    let show = |detail: &PipelineRunDetail| {
        let active =
            detail.steps.iter().filter(|step| matches!(step.state, StepState::Queued | StepState::Running));
        let handlers = active
            .filter(|step| detail.nodes.get(step.node as usize).is_some_and(|node| node.is_exit_handler));
        for job in handlers.filter_map(|step| step.job.as_ref()).filter(|job| named.insert((*job).clone())) {
            let delete = format!("muster delete job/{job} -n {}", api.namespace);
            warn(&harmless(&format!("waiting for an exit handler; `{delete}` ends it")));
        }
    };
    until_end(api, name, show).await
}

/// Passes each state of a run that goes on to `show`, and returns the last one.
pub async fn until_end(
    api: &Api,
    name: &str,
    mut show: impl FnMut(&PipelineRunDetail),
) -> Result<PipelineRunDetail, Failure> {
    let mut answered = Instant::now();
    loop {
        let outage = match api.call(&routes::PIPELINE_RUN).name(&api.namespace).name(name).send().await {
            Ok(response) if is_transient(response.reply.status) => Some(response.reply.failure()),
            Err(failure) if failure.is_unreachable() => Some(failure),
            response => {
                let mut detail = response?.answer()?.into_typed();
                if detail.run.phase != PipelinePhase::Running {
                    return Ok(detail);
                }
                explain_waits(api, &mut detail).await;
                show(&detail);
                None
            }
        };
        match outage {
            Some(failure) if answered.elapsed() > OUTAGE_MAX => {
                return Err(failure.about(&format!("run {name} was not stopped")));
            }
            Some(_) => {}
            None => answered = Instant::now(),
        }
        tokio::time::sleep(POLL).await;
    }
}

/// Gives the first queued nodes the answer of `muster why` as their message, if the user may ask that.
pub async fn explain_waits(api: &Api, detail: &mut PipelineRunDetail) {
    let queued = detail.nodes.iter_mut().enumerate().filter(|(_, node)| node.state == StepState::Queued);
    for (position, node) in queued.take(EXPLAINED_MAX) {
        let step = detail
            .steps
            .iter()
            .find(|step| step.node as usize == position && step.state == StepState::Queued);
        let Some(job) = step.and_then(|step| step.job.as_deref()) else { continue };
        if let Ok(explanation) = api.call(&routes::EXPLAIN_JOB).name(&api.namespace).name(job).ask().await {
            node.message.clone_from(&explanation.summary);
        }
    }
}

fn advice(api: &Api, detail: &PipelineRunDetail) -> String {
    let run = format!("{} -n {}", detail.run.name, api.namespace);
    let retry = format!("`muster pipeline retry {run}` continues it");
    match detail.steps.iter().find(|step| step.state == StepState::Failed && step.job.is_some()) {
        Some(step) => format!(
            "`muster logs pipelinerun/{run} --step '{}'` has the log, and {retry}",
            harmless(&step.path)
        ),
        None => retry,
    }
}
