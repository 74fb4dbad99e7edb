//! Sums up GPUs, jobs and spending with one scan.

use std::sync::Arc;

use muster_api::common::NamespaceQuery;
use muster_api::cost::{CostQuery, CostReport};
use muster_api::overview::Overview;
use muster_api::routes;
use muster_core::{GpuStates, State};
use muster_kubeapi::access::Visibility;
use muster_kubeapi::status::Status;
use muster_model::{FleetUse, Job, Key, MicroUsd, Object, TimeMs, kinds};
use muster_placement::Verdict;

use super::attention::Findings;
use super::rows::{self, Columns};
use super::{fleet, listing, requests};
use crate::api::access::authz;
use crate::api::http::call::Call;
use crate::api::http::query;
use crate::api::http::respond::{self, Answered};
use crate::api::own::gpu_counts::{gpu_counts, gpus};
use crate::api::own::history;
use crate::api::own::other_teams::hidden_in;
use crate::clock::now;
use crate::leading::JobQuery;

/// The number of jobs that the planner is asked about. A job that can never start becomes one of the oldest.
const EXPLAINED_MAX: usize = 3;

/// The sums over the visible jobs.
#[derive(Default)]
struct JobSums {
    running: u64,
    waiting: u64,
    waiting_gpu_milli: u64,
    hourly: MicroUsd,
    gpus: GpuStates,
    is_simulated: bool,
    /// The jobs that have waited longest, oldest first.
    oldest: Vec<(TimeMs, Key)>,
}

/// Answers with the overview.
///
/// # Errors
/// 503 without a leader.
pub async fn answer(call: &Call) -> Answered {
    let query: NamespaceQuery = query::of(call)?;
    let namespace = query.namespace.as_deref();
    let visible = listing::visibility(call);
    let scan = Box::pin(scanned(call, &visible, namespace));
    let shared = call.api.scans.overviews.get(&visible, listing::request_of(call), scan).await?;
    let overview = Overview { month: Box::pin(month(call, namespace)).await, ..Overview::clone(&shared) };
    respond::answer(&routes::OVERVIEW, &overview)
}

async fn scanned(
    call: &Call,
    visible: &Visibility,
    namespace: Option<&str>,
) -> Result<Arc<Overview>, Status> {
    let state = call.newest().await?;
    let scan = {
        let state = state.clone();
        let fleet = call.api.hub.gpu_use();
        let within = visible.clone().within(namespace);
        let visible = visible.clone();
        move || {
            let mut findings = Findings::new(now());
            let sums = JobSums::of(&state, &fleet, &within, &mut findings);
            findings.look_at_budgets(&state, &within);
            findings.look_at_fleet(&state, &visible);
            (overview(&state, &fleet, &visible, &sums), sums.oldest, findings)
        }
    };
    let (mut overview, oldest, mut findings) = call.api.scans.run(scan).await?;
    for (since, job) in oldest {
        if let Some(explained) = call.api.leader.explain(JobQuery::Stored(job.clone())).await
            && explained.report.verdict == Verdict::Never
        {
            findings.add_never_starts(
                &job,
                since,
                &explained.report.summary(),
                explained.report.smallest_fix(),
            );
        }
    }
    overview.attention = findings.most_urgent();
    for item in &mut overview.attention {
        item.message = hidden_in(&item.message, &state, visible, "");
        item.next_step = hidden_in(&item.next_step, &state, visible, "");
    }
    Ok(Arc::new(overview))
}

fn overview(state: &State, fleet: &FleetUse, visible: &Visibility, sums: &JobSums) -> Overview {
    let mut members = 0;
    let mut of_members = GpuStates::default();
    let mut simulated = sums.is_simulated;
    for member in listing::listed(state, visible, kinds::CLUSTER) {
        members += 1;
        simulated |= fleet::is_simulated(member, fleet);
        state.gpu_states(member, fleet).into_values().for_each(|states| of_members += states);
    }
    Overview {
        gpus: gpu_counts(if visible.shows(&Key::cluster("")) { &of_members } else { &sums.gpus }),
        members,
        running: sums.running,
        waiting: sums.waiting,
        waiting_gpus: gpus(sums.waiting_gpu_milli),
        longest_wait_seconds: sums.oldest.first().map(|(since, _)| now().since(*since).0 / 1000),
        hourly: sums.hourly.to_string(),
        month: None,
        attention: Vec::new(),
        simulated,
    }
}

/// Returns the total of `muster cost` for this month; `None` without the right, or while history cannot be read.
async fn month(call: &Call, namespace: Option<&str>) -> Option<String> {
    let visible = authz::grants(call).visibility("cost");
    let may_see = |namespace: &str| visible.shows(&Key::job(namespace, ""));
    if !namespace.map_or_else(|| visible.namespaces(kinds::JOB).into_iter().any(may_see), may_see) {
        return None;
    }
    let query = CostQuery {
        since: Some(now().month_start().to_string()),
        namespace: namespace.map(str::to_owned),
        ..CostQuery::default()
    };
    let request = requests::get(routes::COST.uri(&[], &query));
    let total = async {
        let call = requests::redirected(call, &request)?;
        let report: CostReport = requests::answer_of(Box::pin(history::cost(&call)).await?).await?;
        Ok::<_, Status>(Some(report.total))
    };
    call.api.scans.months.get(&visible, &request.path, total).await.ok().flatten()
}

impl JobSums {
    fn of(state: &State, fleet: &FleetUse, visible: &Visibility, findings: &mut Findings) -> JobSums {
        let columns = Columns::new(state, fleet, now());
        let mut sums = JobSums::default();
        for object in listing::jobs(state, visible) {
            let Some(job) = object.job() else { continue };
            findings.look_at_job(object, job);
            if job.is_live() {
                sums.running += 1;
                sums.hourly += columns.hourly(object);
                sums.gpus += columns.gpu_states(object);
                let member = rows::clusters(job).next().and_then(|name| state.get(&Key::cluster(name)));
                sums.is_simulated |= member.is_some_and(|member| fleet::is_simulated(member, fleet));
            } else if matches!(rows::state_of(object, job), "Queued" | "Reserved") {
                sums.add_waiting(object, job);
            }
        }
        sums
    }

    fn add_waiting(&mut self, object: &Object, job: &Job) {
        self.waiting += 1;
        self.waiting_gpu_milli = self.waiting_gpu_milli.saturating_add(job.spec.total_request().gpu_milli);
        let place = self.oldest.partition_point(|(since, _)| *since <= job.queued_at);
        if place < EXPLAINED_MAX {
            self.oldest.insert(place, (job.queued_at, object.key.clone()));
            self.oldest.truncate(EXPLAINED_MAX);
        }
    }
}
