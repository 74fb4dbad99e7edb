//! Sums up GPUs, jobs and spending with one scan.

use std::sync::Arc;

use muster_api::common::NamespaceQuery;
use muster_api::cost::{CostQuery, CostReport};
use muster_api::overview::Overview;
use muster_api::routes;
use muster_core::{GpuStates, State};
use muster_kubeapi::access::Visibility;
use muster_kubeapi::status::Status;
use muster_model::{FleetUse, Key, MicroUsd, Object, TimeMs, kinds};
use muster_placement::Verdict;

use super::attention::Findings;
use super::rows::STATES;
use super::{fleet, listing, requests};
use crate::api::access::authz;
use crate::api::http::call::Call;
use crate::api::http::query;
use crate::api::http::respond::{self, Answered};
use crate::api::items::roster::{Brief, Roster};
use crate::api::items::shared::LIFETIME;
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
    let roster = listing::roster(call).await?;
    let scan = Box::pin(scanned(call, &roster, &visible, namespace));
    let shared = roster.overviews.get(&visible, listing::request_of(call), scan).await?;
    let overview = Overview { month: Box::pin(month(call, namespace)).await, ..Overview::clone(&shared) };
    respond::answer(&routes::OVERVIEW, &overview)
}

async fn scanned(
    call: &Call,
    roster: &Arc<Roster>,
    visible: &Visibility,
    namespace: Option<&str>,
) -> Result<Arc<Overview>, Status> {
    let scan = {
        let roster = Arc::clone(roster);
        let fleet = call.api.hub.gpu_use();
        let within = visible.clone().within(namespace);
        let visible = visible.clone();
        move || {
            let mut findings = Findings::new(now());
            let sums = JobSums::of(&roster, &fleet, &within, &mut findings);
            findings.look_at_budgets(&roster.state, &within);
            findings.look_at_fleet(&roster.state, &visible);
            (overview(&roster, &fleet, &visible, &sums), sums.oldest, findings)
        }
    };
    let (mut overview, oldest, mut findings) = call.api.scans.run(scan).await?;
    for (since, job) in oldest {
        let explained = async { Ok(never_starts(call, &job).await) };
        // A small hub is always current.
        let found = if roster.lifetime() < LIFETIME {
            explained.await?
        } else {
            call.api.scans.never_starts.get(visible, &format!("{job} {}", since.0), explained).await?
        };
        if let Some((reason, fix)) = found {
            findings.add_never_starts(&job, since, &reason, fix);
        }
    }
    overview.attention = findings.most_urgent();
    for item in &mut overview.attention {
        item.message = hidden_in(&item.message, &roster.state, visible, "");
        item.next_step = hidden_in(&item.next_step, &roster.state, visible, "");
    }
    Ok(Arc::new(overview))
}

/// Returns the reason and the fix if a job can never start.
async fn never_starts(call: &Call, job: &Key) -> Option<(String, Option<String>)> {
    let report = call.api.leader.explain(JobQuery::Stored(job.clone())).await?.report;
    (report.verdict == Verdict::Never).then(|| (report.summary(), report.smallest_fix()))
}

fn overview(roster: &Roster, fleet: &FleetUse, visible: &Visibility, sums: &JobSums) -> Overview {
    let sees_fleet = visible.shows(&Key::cluster(""));
    let members = Vec::from_iter(fleet::visible_members(roster, fleet, visible));
    let mut all_gpus = GpuStates::default();
    for member in &members {
        all_gpus += member.gpus;
    }
    // The price of other teams' idle GPUs is their money.
    all_gpus.idle_hourly = sums.gpus.idle_hourly;
    Overview {
        gpus: gpu_counts(if sees_fleet { &all_gpus } else { &sums.gpus }),
        members: members.len() as u64,
        running: sums.running,
        waiting: sums.waiting,
        waiting_gpus: gpus(sums.waiting_gpu_milli),
        longest_wait_seconds: sums.oldest.first().map(|(since, _)| now().since(*since).0 / 1000),
        hourly: sums.hourly.to_string(),
        month: None,
        attention: Vec::new(),
        simulated: sums.is_simulated || members.iter().any(|member| member.public.simulated),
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
    fn of(roster: &Roster, fleet: &FleetUse, visible: &Visibility, findings: &mut Findings) -> JobSums {
        let mut sums = JobSums::default();
        for brief in roster.jobs(visible) {
            if brief.has_trouble
                && let Some(job) = brief.object.job()
            {
                findings.look_at_job(&brief.object, job);
            }
            if brief.is_live {
                sums.add_running(&roster.state, fleet, &brief.object);
            } else if matches!(STATES[brief.rank], "Queued" | "Reserved") {
                sums.add_waiting(brief);
            }
        }
        sums
    }

    fn add_running(&mut self, state: &State, fleet: &FleetUse, object: &Object) {
        self.running += 1;
        for (_, attempt) in state.attempts_of(object) {
            self.hourly += attempt.hourly();
            self.gpus += GpuStates::of(attempt, fleet);
            if !self.is_simulated {
                let member = state.get(&Key::cluster(attempt.assignment.member.as_str()));
                self.is_simulated = member.is_some_and(|member| fleet::is_simulated(member, fleet));
            }
        }
    }

    fn add_waiting(&mut self, job: &Brief) {
        self.waiting += 1;
        self.waiting_gpu_milli = self.waiting_gpu_milli.saturating_add(job.gpu_milli);
        let place = self.oldest.partition_point(|(since, _)| *since <= job.queued_at);
        if place < EXPLAINED_MAX {
            self.oldest.insert(place, (job.queued_at, job.object.key.clone()));
            self.oldest.truncate(EXPLAINED_MAX);
        }
    }
}
