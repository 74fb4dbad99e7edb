//! Explains where one job could run, by the rules of the planning cycle.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use muster_model::{DurationMs, Job, JobSpec, Key, MemberName, PendingReason, PriceClass, TimeMs};
use muster_quota::Quotas;

use super::admission::Growth;
use super::spread::Spreading;
use super::{Cycle, Precedence, rank_of, score};
use crate::burst::lack_of_nodes;
use crate::known::member::{Member, takes_jobs};
use crate::known::spread_jobs::queued_spec;
use crate::known::view::View;
use crate::offer::ahead::surcharge_note;
use crate::offer::apart::Siblings;
use crate::offer::cost::Quote;
use crate::offer::deadline::Pace;
use crate::offer::feasible::{Offer, could_ever_fit, offers, room, usage};
use crate::offer::health::exclusions;
use crate::offer::network;
use crate::offer::score::{Rank, Score};
use crate::queue::hold::Hold;
use crate::queue::order::{Bucket, Class};
use crate::queue::position::Position;
use crate::queue::turns::Scope;
use crate::reason::deadline::DeadlineOutlook;
use crate::reason::nodes::{ranking, size_note};
use crate::reason::other_job::{MayName, OtherJob};
use crate::reason::queue::QueueReport;
use crate::reason::rejected::Rejected;
use crate::reason::split::Split;
use crate::report::{ClusterReport, PlacementReport, Reserved, Verdict};
use crate::request::application::within_flavors;
use crate::request::demand::{Demand, LowestPrices};

/// Says where a job could run, at what price, and why not elsewhere, as if it were next. The job need not be stored.
pub fn explain(view: &View, job: &Key, spec: &Arc<JobSpec>, now: TimeMs) -> PlacementReport {
    let stored =
        view.spread_job(job).and_then(|object| object.job()).filter(|job| Arc::ptr_eq(&job.spec, spec));
    let mut new = Job::new(spec, now);
    let refusal = view.quotas().enroll(&job.namespace, &mut new).err();
    Quotas::keep_whole(&mut new, view.options(&job.namespace, spec).and_then(|options| options.spread));
    let report = explain_job(view, job, stored.unwrap_or(&new), now);
    let Some(obstacle) = refusal.map(|refusal| Rejected::Refused(refusal.to_string().into())) else {
        return report;
    };
    PlacementReport {
        verdict: Verdict::Never,
        chosen: None,
        obstacle: Some(obstacle),
        split: None,
        smaller: None,
        clusters: Vec::new(),
        ..report
    }
}

/// Like [`explain`], for a job that already has its priority and queue.
pub fn explain_job(view: &View, key: &Key, job: &Job, now: TimeMs) -> PlacementReport {
    let mut cycle = Cycle::new(view, now);
    let mut queue = explain_queue(view, key, job, now);
    let flavors = queue.as_ref().map(|queue| queue.flavors.clone()).unwrap_or_default();
    let own_spec = queued_spec(job, view.queue().uid(key).unwrap_or_default());
    let spec = within_flavors(view, &own_spec, &flavors);
    let position = view.queue().position(key).cloned().unwrap_or_else(|| Position::of(key, job));
    let spec = cycle.as_it_would_start(spec, &position, queue.as_ref());
    let mut report = cycle.explain(&position, &spec);
    if spec.constraints.independent && report.hold.is_none() && report.obstacle.is_none() {
        let split = match &mut queue {
            None => cycle.explain_spread(key, job, &spec),
            Some(queue) => cycle.explain_growth(&mut report, queue, &position, job),
        };
        report.set_split(split);
    }
    let mut report = report.with_queue(queue);
    report.awaits_data_on = cycle.data_destination(&report, &spec);
    if report.verdict == Verdict::Never {
        report.pool = crate::burst::fitting_pool(view, &key.namespace, &spec, now);
    }
    if report.lacks_room() && !job.is_live() {
        report.smaller = cycle.smaller_request(&position, job);
    }
    report
}

/// Returns the summary of [`explain_job`] for one reader. For a job that waits for quota, it skips the report on each member.
pub fn summarize_job(view: &View, key: &Key, job: &Job, may_name: MayName<'_>, now: TimeMs) -> String {
    let of_whole_report = || {
        let mut report = explain_job(view, key, job, now);
        report.hide_jobs(may_name);
        report.summary()
    };
    let Some(summary) = wait_for_quota(view, key, job, may_name, now) else { return of_whole_report() };
    debug_assert_eq!(summary, of_whole_report());
    summary
}

fn wait_for_quota(view: &View, key: &Key, job: &Job, may_name: MayName<'_>, now: TimeMs) -> Option<String> {
    let mut queue = explain_queue(view, key, job, now)?;
    queue.hide_jobs(may_name);
    if queue.obstacle.as_ref()?.reason == PendingReason::TopologyPlacementFailed {
        return None;
    }
    let own_spec = queued_spec(job, view.queue().uid(key).unwrap_or_default());
    let spec = within_flavors(view, &own_spec, &queue.flavors);
    if Hold::of(&spec).is_some() || Cycle::new(view, now).demand_of(key, &spec).is_err() {
        return None;
    }
    queue.summary(None)
}

/// Explains only a job's standing in its queue. Returns `None` if it has no queue.
pub fn explain_queue(view: &View, key: &Key, job: &Job, now: TimeMs) -> Option<QueueReport> {
    job.workload.as_ref()?;
    let uid = view.queue().uid(key).unwrap_or_default();
    let class = Class::of(key, uid, job, queued_spec(job, uid));
    Cycle::new(view, now).explain_queue(&class, job)
}

impl Cycle<'_> {
    /// Gives a gang of variable size the size with which it would start now.
    fn as_it_would_start(
        &mut self,
        spec: Arc<JobSpec>,
        position: &Position,
        queue: Option<&QueueReport>,
    ) -> Arc<JobSpec> {
        let sized = match queue {
            Some(queue) => {
                let size = queue.assignments.first().and_then(|assignment| spec.size_in(assignment));
                size.map(|size| Arc::new(spec.sized(size)))
            }
            None => {
                let found = self.largest_place(&spec, &Precedence { position, bucket: &Bucket::of(&spec) });
                found.map(|found| found.priced.demand.spec)
            }
        };
        sized.unwrap_or(spec)
    }

    /// Replaces a reason that concerns a member's present Nodes, if its autoscaler could add others.
    fn mention_autoscaler(&self, report: &mut ClusterReport, demand: &Demand, member: &Member) {
        let Some(reason) = &report.rejected else { return };
        if reason.is_temporary() && *reason != Rejected::NodesClosed {
            return;
        }
        if let Some(better) = lack_of_nodes(self.view, demand, member, reason, self.now) {
            report.rejected = Some(better);
        }
    }

    /// Returns a job's requirements, or the obstacle that holds it back on every member.
    fn demand_of(&self, job: &Key, spec: &Arc<JobSpec>) -> Result<Demand, Rejected> {
        let held_by = self.view.queue().held_by(job);
        match held_by {
            Some(member) if self.view.is_awaited(member) => Err(Rejected::NotTold(Arc::clone(&member.0))),
            Some(member) => Err(Rejected::AttemptNotOver {
                member: member.clone(),
                is_drained: self.view.member(member).is_some_and(|it| it.cluster().is_draining()),
            }),
            None => self.resolve_within_quotas(job, spec, 1),
        }
    }

    /// Returns the split of all independent pods that could start now.
    fn explain_spread(&mut self, key: &Key, job: &Job, spec: &Arc<JobSpec>) -> Option<Split> {
        let priced = self.price(&key.namespace, spec, Scope::Everywhere).ok()?;
        let position = Position::of(key, job);
        let precedence = Precedence { position: &position, bucket: &Bucket::of(spec) };
        Some(Spreading::new(self, &priced, &precedence, job).explain())
    }

    /// Returns the split of all pods that a queue would admit now, and adds their further flavors and clusters to the reports.
    fn explain_growth(
        &mut self,
        report: &mut PlacementReport,
        queue: &mut QueueReport,
        position: &Position,
        job: &Job,
    ) -> Option<Split> {
        let key = &position.job;
        let Growth { turns, limit } = Growth::of(self.view, key, job, queue, self.now)?;
        let own_spec = queued_spec(job, self.view.queue().uid(key).unwrap_or_default());
        let first = queue.flavors.clone();
        let mut priced = BTreeMap::new();
        for flavors in std::iter::once(&first).chain(turns.iter().map(|turn| &turn.flavors)) {
            let Entry::Vacant(entry) = priced.entry(flavors) else { continue };
            let spec = within_flavors(self.view, &own_spec, flavors);
            entry.insert(self.price(&key.namespace, &spec, Scope::Everywhere).ok()?);
            if *flavors != first {
                report.add_feasible(self.explain(position, &spec).clusters);
                queue.flavors.extend(flavors.iter().cloned());
            }
        }
        let mut placed = Vec::new();
        for turn in &turns {
            for assignment in &turn.assignments {
                let place = priced[&turn.flavors].places.iter().find(|place| {
                    place.member == assignment.member && place.offer.gpus.model == assignment.gpu_model
                })?;
                placed.push((place, assignment.claims.iter().map(|claim| claim.pods).sum()));
            }
        }
        let precedence = Precedence { position, bucket: &Bucket::of(&own_spec) };
        Some(Spreading::new(self, &priced[&first], &precedence, job).explain_admitted(&placed, limit))
    }

    /// Returns the member at which a job that could start now must first have its data.
    fn data_destination(&self, report: &PlacementReport, spec: &Arc<JobSpec>) -> Option<MemberName> {
        let chosen = report.chosen.as_ref()?;
        let cluster = report.clusters.iter().find(|cluster| cluster.name == *chosen)?;
        if !self.is_far(chosen, cluster.quote.as_ref()?) {
            return None;
        }
        let priced = self.price_at(&report.job.namespace, spec, vec![chosen]).ok()?;
        let better = self.better_destination(&priced.demand, priced.places.first()?);
        Some(better.unwrap_or_else(|| chosen.clone()))
    }

    /// Prices all completions of a job with independent pods on one member.
    fn whole_quote(&self, demand: &Demand, member: &Member, offer: &Offer) -> Option<Quote> {
        let all = demand.spec.completion.completions.filter(|_| demand.spec.constraints.independent)?;
        let demand = Demand { spec: Arc::new(demand.spec.with_pods(all)), ..demand.clone() };
        Quote::new(self.view.prices(), &demand, member, &offer.gpus, self.now).ok()
    }

    fn explain(&self, position: &Position, spec: &Arc<JobSpec>) -> PlacementReport {
        let job = &position.job;
        let demand = self.demand_of(job, spec);
        let precedence = Precedence { position, bucket: &Bucket::of(spec) };
        let mut clusters: Vec<(Option<Score>, ClusterReport)> = match &demand {
            Ok(demand) => {
                let siblings = self.siblings(demand);
                let explained = |(_, member)| {
                    let (score, mut report) = self.explain_at(demand, &precedence, &siblings, member);
                    self.mention_autoscaler(&mut report, demand, member);
                    (score, report)
                };
                self.view.members().map(explained).collect()
            }
            Err(obstacle) => self.view.members().map(|(name, _)| refused(name, obstacle.clone())).collect(),
        };
        hold_for_ramp(&mut clusters);
        // A score is absent where the cluster does not take the job: those go last, by name.
        clusters.sort_by(|(a, x), (b, y)| (a.is_none(), a, &x.name).cmp(&(b.is_none(), b, &y.name)));
        let clusters: Vec<ClusterReport> = clusters.into_iter().map(|(_, report)| report).collect();
        let hold = Hold::of(spec);
        let chosen = clusters
            .first()
            .filter(|cluster| cluster.is_feasible() && hold.is_none())
            .map(|cluster| cluster.name.clone());
        let may_later = clusters.iter().any(|c| c.rejected.as_ref().is_none_or(Rejected::is_temporary));
        let verdict = match (&chosen, may_later || (demand.is_ok() && clusters.is_empty())) {
            (Some(_), _) => Verdict::Now,
            (None, true) => Verdict::Wait,
            (None, false) => Verdict::Never,
        };
        let (job, revision, reserved) = (job.clone(), self.view.revision(), self.reserved(job));
        let unfenced = demand.as_ref().is_ok_and(|demand| demand.unfenced);
        let deadline = demand.as_ref().ok().and_then(|demand| self.outlook(demand, &clusters));
        PlacementReport {
            job,
            verdict,
            chosen,
            revision,
            obstacle: demand.err(),
            hold,
            unfenced,
            reserved,
            deadline,
            split: None,
            smaller: None,
            queue: None,
            awaits_data_on: None,
            pool: None,
            clusters,
        }
    }

    /// `clusters` are sorted, best first.
    fn outlook(&self, demand: &Demand, clusters: &[ClusterReport]) -> Option<DeadlineOutlook> {
        let (pace, LowestPrices { spot, steady }) = (Pace::of(demand)?, demand.hourly);
        let quotes = clusters.iter().filter_map(|cluster| cluster.quote.as_ref());
        let transfer = quotes.map(|quote| quote.transfer).min();
        let is_late = |cluster: &ClusterReport| matches!(cluster.rejected, Some(Rejected::TooLate { .. }));
        let may_run = transfer.is_some() || (spot.or(steady).is_some() && !clusters.iter().any(is_late));
        let slack = pace.slack(transfer.unwrap_or_default(), self.now).filter(|_| may_run);
        let [on_spot, without_spot] = [spot, steady].map(|hourly| Some(hourly?.for_duration(pace.work)));
        let chosen = clusters.first().filter(|best| best.is_feasible()).and_then(|best| best.quote.as_ref());
        Some(DeadlineOutlook {
            deadline: pace.deadline,
            spare: slack.and_then(|slack| slack.0.checked_sub(pace.restart.0)).map(DurationMs),
            expected: chosen.map(|quote| quote.total).or(without_spot).or(on_spot),
            on_spot,
            without_spot,
        })
    }

    /// Returns a job's reservation and the running jobs that it waits for.
    fn reserved(&self, job: &Key) -> Option<Reserved> {
        let (member, reservation) = self.view.reservations().of_job(job)?;
        let running = self.reservations.in_the_way(member, reservation);
        Some(Reserved {
            member: member.clone(),
            nodes: reservation.nodes.len(),
            since: reservation.since,
            waits_for: running.map(|object| OtherJob::Named(object.key.clone())).collect(),
            ends: reservation.ends,
        })
    }

    /// The member's best way to run the job: of those with room now, else of those it could ever hold.
    fn explain_at(
        &self,
        demand: &Demand,
        precedence: &Precedence<'_>,
        siblings: &Siblings<'_>,
        member: &Member,
    ) -> (Option<Score>, ClusterReport) {
        let name = &member.name();
        let offers = offers(self.view.prices(), demand, member, self.now);
        let offers = match offers.and_then(|offers| siblings.keep_apart(member, offers)) {
            Ok(offers) => offers,
            // An outage closes all Nodes, so the member's own state is the cause.
            Err(Rejected::NodesClosed) => {
                return refused(name, takes_jobs(member).err().unwrap_or(Rejected::NodesClosed));
            }
            Err(reason) => return refused(name, reason),
        };
        let judged = offers.into_iter().map(|offer| self.judge(demand, precedence, siblings, member, offer));
        // Prefer the best feasible score; otherwise a temporary rejection, then the best rank.
        let Some(Judged { offer, score, rejected, mut notes, .. }) =
            judged.min_by(|a, b| a.rank().cmp(&b.rank()))
        else {
            return refused(name, Rejected::GpuModel { wanted: demand.models(), has: Vec::new() });
        };
        let excluded = exclusions(demand, member.cluster()).into_iter().map(|(_, reason)| reason);
        notes.extend(
            excluded
                .filter(|reason| rejected.as_ref() != Some(reason))
                .map(|reason| format!("{name} {reason}")),
        );
        notes.extend(surcharge_note(offer.quote.ahead));
        let quote = self.whole_quote(demand, member, &offer).unwrap_or(offer.quote);
        let report = ClusterReport {
            name: name.clone(),
            gpu_model: offer.gpus.model,
            quote: Some(quote),
            policy: Some(offer.policy),
            notes,
            image: demand.image_support(member.cluster()),
            rejected,
        };
        (score, report)
    }

    fn judge(
        &self,
        demand: &Demand,
        precedence: &Precedence<'_>,
        siblings: &Siblings<'_>,
        member: &Member,
        offer: Offer,
    ) -> Judged {
        let name = &member.name();
        let rank = rank_of(demand, member, &offer, siblings.at(member, &offer));
        let blocked = self.reservations.blocked_nodes(
            name,
            precedence.position,
            precedence.bucket,
            usage(demand, &offer),
        );
        let fit = match room(demand, &offer, member, &self.typical, &blocked) {
            Ok(fit) => takes_jobs(member).and_then(|()| self.check_ramp(name)).map(|()| fit),
            Err(busy) => could_fit_after_quarantine(demand, &offer, member)
                .and_then(|()| takes_jobs(member))
                .and(Err(busy)),
        };
        // The free room may be reserved for another job.
        let fit = fit.map_err(|reason| {
            match self.reservations.against(name, precedence.position, precedence.bucket).next() {
                Some(other)
                    if matches!(reason, Rejected::Busy { .. })
                        && room(demand, &offer, member, &self.typical, &BTreeSet::new()).is_ok() =>
                {
                    let (job, nodes) = (other.position.job.clone(), other.nodes.len());
                    Rejected::Reserved { job: OtherJob::Named(job), nodes, ends: other.ends }
                }
                _ => reason,
            }
        });
        let score = fit.as_ref().ok().map(|fit| score(rank.clone(), name, fit));
        let health = &member.cluster().status.health;
        let mut notes: Vec<String> = fit
            .iter()
            .flat_map(|fit| size_note(&demand.spec).into_iter().chain(ranking(health, &fit.claims)))
            .collect();
        if fit.as_ref().err().is_none_or(Rejected::is_temporary) {
            notes.extend(network::warnings(&demand.spec, member.cluster(), &offer, fit.as_ref().ok()));
        }
        Judged { offer, rank, score, notes, rejected: fit.err() }
    }
}

/// An offer and whether it is feasible now.
struct Judged {
    offer: Offer,
    rank: Rank,
    score: Option<Score>,
    notes: Vec<String>,
    rejected: Option<Rejected>,
}

impl Judged {
    fn rank(&self) -> (Option<bool>, Option<&Score>, &Rank) {
        (self.rejected.as_ref().map(|reason| !reason.is_temporary()), self.score.as_ref(), &self.rank)
    }
}

/// Rejects the on-demand clusters that cost more than a spot zone which will soon take the job, as [`Cycle::choose`] does.
fn hold_for_ramp(clusters: &mut [(Option<Score>, ClusterReport)]) {
    let ramped = clusters.iter().filter(|(_, it)| matches!(it.rejected, Some(Rejected::ZoneLost { .. })));
    let ramped = ramped.filter_map(|(_, it)| Some((it.quote.as_ref()?.total, it.rejected.clone())));
    let Some((total, reason)) = ramped.min_by_key(|(total, _)| *total) else { return };
    for (score, report) in clusters {
        if score
            .take_if(|score| score.rank.class == PriceClass::OnDemand && score.rank.total > total)
            .is_some()
        {
            report.rejected.clone_from(&reason);
        }
    }
}

fn refused(name: &MemberName, reason: Rejected) -> (Option<Score>, ClusterReport) {
    (
        None,
        ClusterReport {
            name: name.clone(),
            gpu_model: None,
            quote: None,
            policy: None,
            notes: Vec::new(),
            image: None,
            rejected: Some(reason),
        },
    )
}

/// Like [`could_ever_fit`], but a gang that lacks only quarantined Nodes is told to wait for them.
fn could_fit_after_quarantine(demand: &Demand, offer: &Offer, member: &Member) -> Result<(), Rejected> {
    let status = &member.cluster().status;
    let Err(too_large) = could_ever_fit(demand, offer, &status.nodes) else { return Ok(()) };
    let quarantined = status.health.quarantined();
    let nodes = offer.nodes.as_ref().map(|open| Arc::new(&**open | &quarantined));
    match could_ever_fit(demand, &Offer { nodes, ..offer.clone() }, &status.nodes) {
        Ok(()) => Err(Rejected::Quarantined(quarantined.len())),
        Err(_) => Err(too_large),
    }
}
