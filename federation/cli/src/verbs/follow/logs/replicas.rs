//! The logs of the replicas of a Deployment or an InferenceService.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use muster_model::mutant;
use serde_json::Value;
use tokio::task::JoinSet;

use super::follow::copy;
use super::streams::LogStreams;
use super::{LogPart, has_started};
use crate::client::Api;
use crate::exit::{Exit, Failure};
use crate::verbs::data::servers::{Server, name_of};
use crate::verbs::print::screen::warn;

/// Poll interval for new replicas.
const LOOK: Duration = Duration::from_secs(1);

/// Prints the logs of the replicas that have started: in turn, or side by side while it follows them.
pub async fn print(api: &Api, part: &LogPart, server: &Server<'_>, prefix: bool) -> anyhow::Result<Exit> {
    let mut pods = server.replicas(api).await?;
    if pods.is_empty() {
        return Err(Failure::negative(server.why_none(api).await?).into());
    }
    let mut logs = ReplicaLogs { api, part, has_prefix: prefix, slots: Arc::default() };
    let any_has_started = pods.iter().any(|pod| has_started(&pod["status"]));
    if part.follow {
        if !any_has_started {
            warn("no replica has started; waiting (`muster why` gives the reason)");
        }
        return logs.follow(server, pods).await;
    }
    // Without any log, the hub's error says why.
    if any_has_started {
        pods.retain(|pod| has_started(&pod["status"]));
    }
    logs.has_prefix |= pods.len() > 1;
    for pod in &pods {
        logs.copy_of(pod).await?;
    }
    Ok(Exit::Done)
}

/// The options and the limit on open streams, which apply to every replica's log.
struct ReplicaLogs<'a> {
    api: &'a Api,
    part: &'a LogPart,
    has_prefix: bool,
    slots: Arc<LogStreams>,
}

/// The stream that was last opened for a replica.
struct Followed {
    /// The replica's count of restarts at that time.
    restarts: Option<u64>,
    is_open: bool,
}

impl Followed {
    /// Whether the replica has a run that this stream does not bring.
    ///
    /// On a Kubernetes member a restart ends the stream, and the next stream has only the new run. On other members all
    /// runs share one log, whose stream lasts until the pod ends, and a second stream would repeat every line.
    fn misses_a_run_of(&self, pod: &Value) -> bool {
        let has_restarted = restarts_of(pod) != self.restarts;
        if mutant!(every_restart_opens_a_log) {
            return has_restarted;
        }
        let is_deleted = !pod["metadata"]["deletionTimestamp"].is_null();
        let goes_on = pod["status"]["phase"] == "Running" && !is_deleted;
        has_restarted && goes_on && !self.is_open
    }
}

fn restarts_of(pod: &Value) -> Option<u64> {
    pod["status"]["containerStatuses"][0]["restartCount"].as_u64()
}

impl ReplicaLogs<'_> {
    /// Follows the present and the later replicas, until none is left. A log that fails ends the command at once if it
    /// was the only one open. Otherwise the others go on, and the command fails at their end.
    async fn follow(mut self, server: &Server<'_>, mut pods: Vec<Value>) -> anyhow::Result<Exit> {
        let mut followed: BTreeMap<String, Followed> = BTreeMap::new();
        let mut streams = JoinSet::new();
        let mut has_failed = false;
        // The strategy `Recreate` leaves a moment without pods, so one empty list is not the end.
        let mut had_pods = true;
        while had_pods || !pods.is_empty() || !streams.is_empty() {
            had_pods = !pods.is_empty();
            let count_before = followed.len();
            followed.retain(|name, _| pods.iter().any(|pod| name_of(pod) == name));
            self.has_prefix |= pods.len() > 1 || followed.len() < count_before;
            for pod in pods.iter().filter(|pod| has_started(&pod["status"])) {
                let name = name_of(pod).to_owned();
                if followed.get(&name).is_none_or(|stream| stream.misses_a_run_of(pod)) {
                    followed.insert(name.clone(), Followed { restarts: restarts_of(pod), is_open: true });
                    let copy = self.copy_of(pod);
                    streams.spawn(async move { (name, copy.await) });
                }
            }
            while let Some(ended) = streams.try_join_next() {
                let (name, outcome) = ended?;
                followed.entry(name).and_modify(|stream| stream.is_open = false);
                let Err(failure) = outcome else { continue };
                if streams.is_empty() {
                    return Err(failure.into());
                }
                warn(&format!("muster: {failure}"));
                has_failed = true;
            }
            // A log ends before the hub learns that its pod has ended, so the wait lies between the two.
            tokio::time::sleep(LOOK).await;
            match server.replicas(self.api).await {
                Ok(listed) => pods = listed,
                // A failed list is tried again while logs are open, because they fail if the hub stays away.
                Err(failure) if failure.is_unreachable() && !streams.is_empty() => {}
                Err(failure) => return Err(failure.into()),
            }
        }
        if has_failed {
            return Err(Failure::negative("the logs of some replicas are incomplete").into());
        }
        Ok(Exit::Done)
    }

    /// Returns the task that prints one replica's log.
    fn copy_of(&self, pod: &Value) -> impl Future<Output = Result<(), Failure>> + use<> {
        // The first container is the server, and a transformer may follow it.
        let server = || pod["spec"]["containers"][0]["name"].as_str().map(str::to_owned);
        let part = LogPart { container: self.part.container.clone().or_else(server), ..self.part.clone() };
        let name = name_of(pod).to_owned();
        let prefix = self.has_prefix.then(|| format!("[{name}] "));
        let api = self.api.clone();
        let slots = Arc::clone(&self.slots);
        async move { copy(&api, &slots, &part, &name, prefix.as_deref()).await }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_restart_that_ended_the_stream_of_a_running_pod_opens_another() {
        let pod = |phase, restarts| json!({"status": {"phase": phase, "containerStatuses": [{"restartCount": restarts}]}});
        let mut deleted = pod("Running", 1);
        deleted["metadata"] = json!({"deletionTimestamp": "2027-01-01T00:00:00Z"});
        let open = Followed { restarts: Some(0), is_open: true };
        let ended = Followed { restarts: Some(0), is_open: false };

        assert!(ended.misses_a_run_of(&pod("Running", 1)));
        assert!(!ended.misses_a_run_of(&pod("Running", 0)), "the container waits for its restart");
        assert!(!open.misses_a_run_of(&pod("Running", 1)), "the open stream brings the new run");
        assert!(!ended.misses_a_run_of(&pod("Failed", 1)), "the stream has ended with the pod");
        assert!(!ended.misses_a_run_of(&deleted), "the hub has not heard of the pod's end yet");
    }
}
