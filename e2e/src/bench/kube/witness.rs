//! Records when the clusters' API servers reported Pods as running.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::Context as _;
use serde::Deserialize;
use tokio::task::JoinHandle;

use super::super::endpoint::Endpoint;
use super::super::stopwatch::Moment;
use crate::kube::Handle;

/// API path of the benchmark's Pods.
pub(super) const PODS: &str = "/api/v1/namespaces/default/pods";
/// Delay before an ended watch is restarted.
const AGAIN: Duration = Duration::from_millis(200);
/// Polling interval for the recorded events.
const LOOK: Duration = Duration::from_millis(1);

/// A Pod that ran.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ran {
    pub cluster: String,
    /// Name of the Pod on the cluster.
    pub pod: String,
    /// UID of the Pod on the cluster.
    pub uid: String,
    /// Time at which the Pod was reported as scheduled.
    pub placed: Moment,
    /// Time at which the Pod was reported as running.
    pub seen_running: Moment,
}

/// The needed fields of a Pod event. Parsing the rest would load the machine being measured.
#[derive(Deserialize)]
struct Event {
    object: Pod,
}

#[derive(Deserialize)]
struct Pod {
    metadata: Metadata,
    #[serde(default)]
    spec: Spec,
    #[serde(default)]
    status: Status,
}

#[derive(Deserialize)]
struct Metadata {
    name: String,
    uid: String,
    #[serde(default)]
    labels: Labels,
}

#[derive(Default, Deserialize)]
struct Labels {
    #[serde(rename = "job-name")]
    job: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Spec {
    #[serde(default)]
    node_name: String,
}

#[derive(Default, Deserialize)]
struct Status {
    #[serde(default)]
    phase: String,
}

/// Scheduling times of Pods, and the started Pods of each Job.
#[derive(Default)]
struct News {
    placed: BTreeMap<String, Moment>,
    ran: BTreeMap<String, Vec<Ran>>,
}

type Seen = Arc<Mutex<News>>;

/// Watches all clusters until it is dropped.
pub struct Witness {
    seen: Seen,
    watches: Vec<JoinHandle<()>>,
}

impl Witness {
    /// Starts a Pod watch on each cluster.
    pub fn of(clusters: &[Handle]) -> Witness {
        let seen = Seen::default();
        let watch = |cluster: &Handle| {
            let (api, name, seen) = (cluster.api(), cluster.name.clone(), Arc::clone(&seen));
            tokio::spawn(async move {
                loop {
                    // Each watch starts with all existing Pods, so it catches up after a partition.
                    let _ended = watch(&api, &name, &seen).await;
                    tokio::time::sleep(AGAIN).await;
                }
            })
        };
        Witness { watches: clusters.iter().map(watch).collect(), seen }
    }

    /// The Pods of a Job that ran so far.
    pub fn of_job(&self, job: &str) -> Vec<Ran> {
        self.seen.lock().unwrap_or_else(PoisonError::into_inner).ran.get(job).cloned().unwrap_or_default()
    }

    /// Waits until the first Pod of a Job ran.
    pub async fn first(&self, job: &str, patience: Duration) -> anyhow::Result<Ran> {
        let found = async {
            loop {
                if let Some(first) = self.of_job(job).into_iter().next() {
                    return first;
                }
                tokio::time::sleep(LOOK).await;
            }
        };
        tokio::time::timeout(patience, found)
            .await
            .with_context(|| format!("{job} did not run within {patience:?}"))
    }
}

impl Drop for Witness {
    fn drop(&mut self) {
        self.watches.iter().for_each(JoinHandle::abort);
    }
}

async fn watch(api: &Endpoint, cluster: &str, seen: &Seen) -> anyhow::Result<()> {
    api.watch(PODS, |event: Event| note(event.object, cluster, seen)).await
}

fn note(pod: Pod, cluster: &str, seen: &Seen) {
    let Some(job) = pod.metadata.labels.job.filter(|_| !pod.spec.node_name.is_empty()) else { return };
    let (uid, seen_running) = (pod.metadata.uid, Moment::now());
    let mut news = seen.lock().unwrap_or_else(PoisonError::into_inner);
    let placed = *news.placed.entry(uid.clone()).or_insert(seen_running);
    if !matches!(&*pod.status.phase, "Running" | "Succeeded" | "Failed") {
        return;
    }
    let ran = news.ran.entry(job).or_default();
    if ran.iter().all(|one| one.uid != uid) {
        ran.push(Ran { cluster: cluster.to_owned(), pod: pod.metadata.name, uid, placed, seen_running });
    }
}
