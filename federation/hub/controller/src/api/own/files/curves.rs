//! Collects a job's curves: those of running pods from their members, and the others from the store.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{FutureExt, StreamExt, stream};
use muster_api::curves::{CurvesQuery, JobCurves, PodCurves, Selection};
use muster_api::routes;
use muster_api::run_history::{ComparedJob, Comparison, ComparisonQuery};
use muster_core::State;
use muster_files::PackKey;
use muster_kubeapi::status::Status;
use muster_model::{Key, Rejection, Uid};
use muster_proto::federation::pb::outputs_request::{Curves, Part};
use muster_views::curves::{Origin, Page, Place, joined, origins};
use muster_views::run_history::{id_of, keys_of};
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};

use super::{live, outputs};
use crate::api::access::authz;
use crate::api::http::call::Call;
use crate::api::http::respond::{self, Answered};
use crate::api::http::{proxy_out, query, refusal};
use crate::api::pods::lookup;
use crate::members::MirroredPod;

/// Stored outputs that take longer are reported as pending.
const STORE_PATIENCE: Duration = Duration::from_secs(2);
const MEMBER_PATIENCE: Duration = Duration::from_secs(20);
const PARALLEL: usize = 8;

/// One request's way to the pods' series.
struct Reader<'a> {
    call: &'a Call,
    state: State,
    tags: Vec<String>,
    began: Instant,
    /// Limits the questions to members across all jobs of the request.
    questions: Semaphore,
}

pub async fn answer(call: &Call, namespace: &str, name: &str) -> Answered {
    if let Some(answered) = proxy_out::at_leader(call, &Bytes::new()).await {
        return answered;
    }
    let CurvesQuery { tags, offset, .. } = query::of(call)?;
    let reader = Reader::new(call, tags).await?;
    let (job, uid) = outputs::newest_job(call, &reader.state, namespace, name)?;
    let curves = reader.fill(Page::one_of(1), &job, uid, offset.unwrap_or(0) as usize).await;
    respond::answer(&routes::CURVES, &curves)
}

/// Answers with the first page of each of several jobs.
pub async fn compare(call: &Call) -> Answered {
    if let Some(answered) = proxy_out::at_leader(call, &Bytes::new()).await {
        return answered;
    }
    let ComparisonQuery { ids, tags } = query::of(call)?;
    let jobs = keys_of(&ids.unwrap_or_default(), ComparisonQuery::IDS_MAX)?;
    for job in &jobs {
        authz::require(call, &outputs::right(&job.namespace))?;
    }
    let reader = Reader::new(call, tags).await?;
    let mut pages = Vec::new();
    for job in &jobs {
        let unknown = || refusal::of_apply(&Rejection::NotFound(job.clone()));
        let uid = outputs::newest_uid(&reader.state, job).ok_or_else(unknown)?;
        pages.push(reader.fill(Page::one_of(jobs.len()), job, uid, 0).boxed());
    }
    let pages = futures::future::join_all(pages).await;
    let jobs = jobs.iter().zip(pages).map(|(job, curves)| ComparedJob { id: id_of(job), curves }).collect();
    respond::answer(&routes::COMPARISON, &Comparison { jobs })
}

impl Reader<'_> {
    async fn new(call: &Call, tags: Option<String>) -> Result<Reader<'_>, Status> {
        let tags: Vec<String> = tags.unwrap_or_default().lines().map(str::to_owned).collect();
        if tags.len() > CurvesQuery::TAGS_MAX {
            return Err(Status::bad_request(format!("tags: name at most {}", CurvesQuery::TAGS_MAX)));
        }
        lookup::settled(call).await?;
        let state = call.newest().await?;
        Ok(Reader { call, state, tags, began: Instant::now(), questions: Semaphore::new(PARALLEL) })
    }

    async fn fill(&self, mut page: Page, job: &Key, uid: Uid, offset: usize) -> JobCurves {
        let mirrors = self.call.api.mirrors.of_job(job, uid);
        let reports: Vec<_> = mirrors.iter().map(|mirror| (&mirror.member, &mirror.pod)).collect();
        let origins = origins(&self.state, job, uid, &reports);
        let pods = origins.len();
        let mut reads = stream::iter(origins)
            .skip(offset)
            .map(|origin| self.read(&job.namespace, &mirrors, origin).boxed())
            .buffered(PARALLEL)
            .boxed();
        while !page.is_full()
            && let Some((pod, read)) = reads.next().await
        {
            page.add(pod, read);
        }
        page.finish(offset, pods)
    }

    async fn read(
        &self,
        namespace: &str,
        mirrors: &[Arc<MirroredPod>],
        origin: Origin,
    ) -> (PodCurves, Result<Selection, String>) {
        let read = match origin.place {
            Place::Stored(roots) => {
                let reads = roots.into_iter().map(|root| self.stored(PackKey::new(namespace, root)));
                futures::future::try_join_all(reads).await.map(joined)
            }
            Place::Running(position) => self.running(&mirrors[position]).await,
        };
        (origin.pod, read)
    }

    async fn stored(&self, root: PackKey) -> Result<Selection, String> {
        let cache = &self.call.api.uploads.curves;
        if let Some(curves) = cache.known(&root) {
            return Ok(curves.select(&self.tags));
        }
        let read = Arc::clone(cache).read(root);
        match timeout_at(self.began + STORE_PATIENCE, read).await {
            Ok(read) => Ok(read.map_err(|error| error.to_string())?.select(&self.tags)),
            Err(_) => Ok(Selection { is_partial: true, ..Selection::default() }),
        }
    }

    async fn running(&self, pod: &MirroredPod) -> Result<Selection, String> {
        let _turn = self.questions.acquire().await;
        let part = Part::Curves(Curves { tags: self.tags.clone() });
        let Ok(answer) =
            timeout_at(self.began + MEMBER_PATIENCE, live::ask(self.call, pod, Some(part))).await
        else {
            return Ok(Selection { is_partial: true, ..Selection::default() });
        };
        serde_json::from_slice(&answer.map_err(|status| status.to_string())?)
            .map_err(|error| error.to_string())
    }
}
