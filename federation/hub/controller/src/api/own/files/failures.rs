//! Reads the ends of the logs of a job's failed pods: from the store, or else from their members.

use std::path::Path;
use std::time::Duration;

use bytes::Bytes;
use muster_api::browse::JobFailures;
use muster_api::routes;
use muster_kubeapi::status::Status;
use muster_proto::federation::LogRequest;
use muster_views::console::failures::{self, FailedPod, StoredLog};
use tokio::time::{Instant, timeout_at};

use super::outputs::newest_job;
use crate::api::http::call::Call;
use crate::api::http::gate::Pool;
use crate::api::http::respond::{self, Answered};
use crate::api::http::{proxy_out, refusal};
use crate::api::pods::lookup;
use crate::api::storage::caller::{Caller, StoreCall};
use crate::api::storage::manifests;
use crate::store::status_of;

const PODS_MAX: usize = 20;
const TAIL_BYTES: usize = 32 << 10;
const TAIL_LINES: u64 = 300;
/// The time for all logs of one answer.
const PATIENCE: Duration = Duration::from_secs(4);

pub async fn answer(call: &Call, namespace: &str, name: &str) -> Answered {
    if let Some(answered) = proxy_out::at_leader(call, &Bytes::new()).await {
        return answered;
    }
    lookup::settled(call).await?;
    let store_call = StoreCall::begin(&call.api.uploads, Caller::User(call), namespace).await?;
    let (job, uid) = newest_job(call, &store_call.state, namespace, name)?;
    let mirrors = call.api.mirrors.of_job(&job, uid);
    let reported = Vec::from_iter(mirrors.iter().map(|mirror| (&mirror.member, &mirror.pod)));
    let pods = failures::failed_pods(&store_call.state, &job, uid, &reported);
    let deadline = Instant::now() + PATIENCE;
    let mut answer = JobFailures { groups: Vec::new(), more: pods.len() as u64 };
    for pod in pods.iter().take(PODS_MAX) {
        answer.more -= 1;
        let Ok(log) = timeout_at(deadline, Box::pin(tail(call, &store_call, pod))).await else {
            failures::add(&mut answer.groups, pod, Err("it did not arrive in time; try again".to_owned()));
            break;
        };
        failures::add(&mut answer.groups, pod, log.map_err(|status| status.message));
    }
    respond::answer(&routes::JOB_FAILURES, &answer)
}

async fn tail(call: &Call, store_call: &StoreCall<'_>, pod: &FailedPod) -> Result<Vec<u8>, Status> {
    for log in &pod.stored {
        // The member may still have a log that the store cannot read.
        if let Ok(Some(tail)) = from_store(store_call, log).await {
            return Ok(tail);
        }
    }
    from_member(call, store_call.namespace, pod).await
}

async fn from_store(call: &StoreCall<'_>, log: &StoredLog) -> Result<Option<Vec<u8>>, Status> {
    let manifest = manifests::read(call, &log.tree).await?;
    let Some(place) = manifest.place_of(Path::new(&log.file)) else { return Ok(None) };
    let start = place.end.saturating_sub(TAIL_BYTES as u64).max(place.start);
    let packs = call.store.packs_in(call.namespace);
    let mut tail = Vec::new();
    for slice in manifest.slices(start..place.end) {
        tail.extend_from_slice(&slice.read(&packs).await.map_err(status_of)?);
    }
    Ok(Some(tail))
}

async fn from_member(call: &Call, namespace: &str, pod: &FailedPod) -> Result<Vec<u8>, Status> {
    let _slot = call.api.gate.enter(Pool::MemberLogReads(pod.member.clone()), &call.user)?;
    let request = LogRequest {
        request: 0,
        namespace: namespace.to_owned(),
        pod: pod.name.clone(),
        container: None,
        follow: false,
        previous: false,
        tail_lines: Some(TAIL_LINES),
        since: None,
        timestamps: false,
        limit_bytes: None,
    };
    let stream = call.api.streams.log(&call.api.sessions, &pod.member, request).await;
    let mut stream = stream.map_err(|error| refusal::not_asked(&pod.member, error))?;
    let mut tail = Vec::new();
    while let Some(chunk) = stream.next().await {
        tail.extend_from_slice(&chunk.map_err(|cut| refusal::of_member(&cut))?);
        tail.drain(..tail.len().saturating_sub(TAIL_BYTES));
    }
    Ok(tail)
}
