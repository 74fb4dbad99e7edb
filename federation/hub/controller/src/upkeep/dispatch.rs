//! The edge of the dispatcher: makes its passes while this replica leads, asks the planner, and proposes its writes.

use std::collections::VecDeque;
use std::time::Duration;

use futures::{StreamExt, stream};
use muster_kubeapi::access::Visibility;
use muster_model::{Answer, Command, Key, Kind, Rejection, kinds};
use muster_placement::Verdict;
use muster_reconcile::managers::{Dispatcher, Input, Outlook, Output, Question, Subject};
use muster_views::Viewer;

use crate::blocking;
use crate::clock::now;
use crate::hub::Hub;
use crate::leading::{Explained, JobQuery, LeaderInbox};

/// The time between two passes.
const PAUSE: Duration = Duration::from_millis(250);
/// Maximum Workloads with a write under way.
const CONCURRENT: usize = 16;

/// Runs the dispatcher for one term.
pub async fn dispatch(hub: Hub, leader: LeaderInbox) {
    let mut dispatcher = Dispatcher::default();
    loop {
        tokio::time::sleep(PAUSE).await;
        let writes = pass(&mut dispatcher, &hub, &leader).await;
        let proposals =
            writes.into_iter().map(|(workload, commands)| propose(hub.clone(), workload, commands));
        let rejected: Vec<_> = stream::iter(proposals).buffer_unordered(CONCURRENT).collect().await;
        for workload in rejected.into_iter().flatten() {
            dispatcher.step(&hub.stale(), Input::Rejected(workload), now());
        }
    }
}

/// Returns the commands for each Workload.
async fn pass(dispatcher: &mut Dispatcher, hub: &Hub, leader: &LeaderInbox) -> Vec<(Key, Vec<Command>)> {
    let state = hub.stale();
    let count = state.count(&Kind::new(kinds::WORKLOAD));
    let mut outputs = VecDeque::from(blocking::scan(count, || dispatcher.step(&state, Input::Pass, now())));
    let mut writes = Vec::new();
    while let Some(output) = outputs.pop_front() {
        match output {
            Output::Ask(question) => {
                // Without an answer, the next pass asks again.
                if let Some(outlook) = ask(leader, &question).await {
                    outputs.extend(dispatcher.step(&state, Input::Answer(question, outlook), now()));
                }
            }
            Output::Write { workload, commands } => writes.push((workload, commands)),
            Output::Refused { workload, reason } => {
                tracing::warn!(%workload, reason, "the job of a manager's Workload cannot be changed");
            }
        }
    }
    writes
}

async fn ask(leader: &LeaderInbox, question: &Question) -> Option<Outlook> {
    let query = match question.subject.clone() {
        Subject::Probe(key, spec) => JobQuery::Offered(key, spec),
        Subject::Overdue(key) => JobQuery::Stored(key),
    };
    // The reason is stored in the Workload, so it must name no job of another namespace.
    let viewer = Viewer::new(Visibility::default(), &question.workload.namespace);
    let Explained { report, would_rent, .. } = leader.explain(query, &viewer).await?;
    let reason = report.summary();
    Some(match report.verdict {
        Verdict::Now if report.hold.is_none() => Outlook::Starts(reason),
        _ if would_rent => Outlook::Rents(format!("a burst pool would rent machines for it; {reason}")),
        Verdict::Now | Verdict::Wait => Outlook::Waits(reason),
        Verdict::Never => Outlook::Never(reason),
    })
}

/// Stops at the first command that fails. Returns the Workload if trying again at once would not help.
async fn propose(hub: Hub, workload: Key, commands: Vec<Command>) -> Option<Key> {
    for command in commands {
        match hub.propose(command).await {
            Ok(Answer::Rejected(Rejection::Conflict { .. } | Rejection::NotFound(_))) => return None,
            Ok(Answer::Rejected(rejection)) => {
                tracing::warn!(%workload, %rejection, "a write for a manager's Workload was rejected");
                return Some(workload);
            }
            Ok(_) => {}
            Err(error) => {
                tracing::warn!(%workload, %error, "a write for a manager's Workload failed; trying again");
                return None;
            }
        }
    }
    None
}
