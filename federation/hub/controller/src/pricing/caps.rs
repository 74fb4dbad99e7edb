//! Warning Events for running jobs whose price has risen above their `maxHourlyCost`.

use std::time::Duration;

use muster_core::State;
use muster_model::{Command, EventSeverity, Kind, Object, kinds};
use muster_placement::{OverCap, over_cap};
use muster_views::prices::view;

use crate::hub::Hub;

/// The reason of the Events.
pub const OVER_CAP_REASON: &str = "MaxHourlyCostExceeded";
/// The time between two checks while no book and no Placement changes.
const INTERVAL: Duration = Duration::from_secs(30);
/// The least time between two checks.
const PAUSE: Duration = Duration::from_millis(500);
/// Maximum Events per check; the rest wait for the next one.
const EVENTS_MAX: usize = 1_000;

/// Runs for one term. An Event expires after an hour and is then created again.
pub async fn run(hub: Hub) {
    let [mut books, mut placements] =
        [kinds::PRICE_BOOK, kinds::PLACEMENT].map(|kind| hub.moved(&Kind::new(kind)));
    loop {
        tokio::select! {
            () = tokio::time::sleep(INTERVAL) => {}
            Ok(()) = books.changed() => {}
            Ok(()) = placements.changed() => {}
        }
        tokio::time::sleep(PAUSE).await;
        for event in missing_events(&hub.stale()) {
            if let Err(error) = hub.propose(event).await {
                tracing::warn!(%error, "a warning about maxHourlyCost was not stored; trying again later");
                break;
            }
        }
    }
}

fn missing_events(state: &State) -> Vec<Command> {
    let view = view(state);
    let jobs = state.placed_jobs(|_| true).into_iter();
    jobs.filter_map(|job| event(state, job, &over_cap(&view, job, state.attempts_of(job))?))
        .take(EVENTS_MAX)
        .collect()
}

/// Returns the command that warns about a job, unless its present attempt has a warning.
fn event(state: &State, job: &Object, over: &OverCap) -> Option<Command> {
    if has_warning(state, job) {
        return None;
    }
    Some(Command::Note {
        involved: job.key.clone(),
        reason: OVER_CAP_REASON.into(),
        message: format!("the job {over}").into(),
        severity: EventSeverity::Warning,
        source: "muster".into(),
    })
}

fn has_warning(state: &State, job: &Object) -> bool {
    let granted_at = job.attempt().map(|attempt| attempt.granted_at).unwrap_or_default();
    state.events_of(job).any(|(_, event)| &*event.reason == OVER_CAP_REASON && event.last >= granted_at)
}
