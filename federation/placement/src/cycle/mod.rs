//! The planning cycle, which gives each waiting job in order its best placement, and explains single jobs by the same
//! rules.

mod exchange;
mod relocate;
mod reserve;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use muster_model::{
    Assignment, JobSpec, Key, MemberName, Nodes, Plan, PodClaim, PriceClass, Resources, TimeMs, Uid,
};

use self::reserve::{ActiveReservations, Outcome};
use crate::known::view::{Member, View};
use crate::offer::feasible::{Offer, could_ever_fit, gang, offers, room, soft_taints, takes_jobs, usage};
use crate::offer::score::{Rank, Score};
use crate::packing::fit::Fit;
use crate::packing::packer::{Packer, Share};
use crate::packing::typical::Typical;
use crate::packing::usage::Usage;
use crate::queue::hold::Hold;
use crate::queue::order::{ClassId, Lane, Position};
use crate::queue::turns::{Head, Scope, Turns};
use crate::reason::rejected::Rejected;
use crate::report::{ClusterReport, PlacementReport, Reserved, Verdict, because};
use crate::request::demand::Demand;

/// Maximum number of jobs tried per cycle; the next cycle continues from there.
const MAX_JOBS: usize = 1_000;
/// A cycle stops placing jobs after examining this many Nodes, so that it never blocks the leader for long.
const MAX_NODES_SEEN: usize = 2_000_000;
/// Claims that one cycle makes at most, which bounds the log entry.
const MAX_CLAIMS: usize = 10_000;

/// The result of a planning cycle.
#[derive(Clone, Debug, Default)]
pub struct PlacementPlan {
    /// To be committed. Empty if no job found a place.
    pub plan: Plan,
    /// Unplaced jobs, one per class; [`explain`] gives the reason. A placed job's reason is in its assignment.
    pub unplaced: Vec<(Key, Arc<JobSpec>)>,
    /// Classes that found no place.
    pub(crate) settled: Vec<ClassId>,
    /// Classes that no member could ever hold.
    pub(crate) unplaceable: Vec<ClassId>,
    /// The cycle's changes to reservations.
    pub(crate) reserved: Outcome,
    /// Jobs that were examined for replacing claims on closed Nodes.
    pub(crate) exchanged: Vec<Key>,
    /// The time of the cycle. `stuck` lists the stuck jobs examined then, each with the member it leaves, if any.
    pub(crate) at: TimeMs,
    pub(crate) stuck: Vec<(Key, Option<MemberName>)>,
    /// The position at which the next cycle continues, if this one reached a limit.
    pub(crate) resume: Option<Position>,
}

/// Places waiting jobs. Pass the result to [`View::note`]. O((open classes + classes that a gain may help) x members +
/// jobs placed x places examined).
pub fn plan(view: &View, now: TimeMs) -> PlacementPlan {
    let mut cycle = Cycle::new(view, now);
    cycle.kept.refresh();
    cycle.exchange_closed();
    cycle.move_stuck();
    let mut turns = Turns::new(view.queue(), view.candidates(now));
    let (mut looked_at, mut claims) = (0, 0);
    while let Some(head) = turns.next(view.queue(), |lane, position| cycle.may_still_hold(lane, position)) {
        if looked_at == MAX_JOBS || claims >= MAX_CLAIMS || cycle.nodes_seen >= MAX_NODES_SEEN {
            cycle.out.resume = Some(head.position);
            break;
        }
        looked_at += 1;
        match cycle.place(&head) {
            Some(assigned) => {
                claims += assigned;
                turns.placed(cycle.next_of_class(&head));
            }
            None => cycle.give_up(&head),
        }
    }
    cycle.finish()
}

/// Says where a job could run, at what price, and why not elsewhere, as if it were next. The job need not be stored.
pub fn explain(view: &View, job: &Key, spec: &Arc<JobSpec>, now: TimeMs) -> PlacementReport {
    Cycle::new(view, now).explain(job, spec)
}

/// A cycle in progress: the view, minus the room assigned so far.
struct Cycle<'a> {
    view: &'a View,
    now: TimeMs,
    typical: Typical,
    /// The Nodes of each examined member, minus this cycle's assignments.
    packers: BTreeMap<MemberName, Packer>,
    nodes_seen: usize,
    priced: BTreeMap<(ClassId, Scope), Option<Arc<Priced>>>,
    kept: ActiveReservations<'a>,
    out: PlacementPlan,
}

/// A job's position and lane, which determine the reserved Nodes it may use.
struct Stand<'a> {
    position: &'a Position,
    lane: &'a Lane,
}

/// A class's requirements and its offers from members that accept jobs now, best first.
struct Priced {
    demand: Demand,
    places: Vec<Place>,
}

/// One way to run a job at one member.
struct Place {
    standing: Rank,
    member: MemberName,
    offer: Offer,
}

impl<'a> Cycle<'a> {
    fn new(view: &'a View, now: TimeMs) -> Cycle<'a> {
        let plan = Plan { based_on: view.revision(), ..Plan::default() };
        let out = PlacementPlan { plan, at: now, ..PlacementPlan::default() };
        let typical = view.mix().typical();
        let (packers, priced) = (BTreeMap::new(), BTreeMap::new());
        Cycle {
            view,
            now,
            typical,
            packers,
            nodes_seen: 0,
            priced,
            kept: ActiveReservations::new(view, now),
            out,
        }
    }

    fn finish(mut self) -> PlacementPlan {
        self.out.reserved = self.kept.outcome(self.out.resume.as_ref());
        self.out
    }

    /// Tries to place a job and returns the number of claims. Members that gained room are checked first, since most
    /// jobs fail there. A job that fits is then compared across all members, as its explanation states.
    fn place(&mut self, head: &Head) -> Option<usize> {
        let class = self.view.queue().class(head.class)?;
        let stand = Stand { position: &head.position, lane: &class.lane };
        match head.scope {
            Scope::Nowhere => return None,
            Scope::Everywhere => {}
            Scope::Gained => {
                let gained = self.priced(head, Scope::Gained)?;
                self.choose(&gained, &stand)?;
            }
        }
        let uid: Uid = *class.jobs.get(&head.position)?;
        let priced = self.priced(head, Scope::Everywhere)?;
        let (index, claims) = self.choose(&priced, &stand)?;
        let count = claims.len();
        let assignment = self.assign(&priced, index, claims);
        self.out.plan.assignments.push((head.position.job.clone(), uid, assignment));
        Some(count)
    }

    fn priced(&mut self, head: &Head, scope: Scope) -> Option<Arc<Priced>> {
        let slot = (head.class, scope);
        if let Some(priced) = self.priced.get(&slot) {
            return priced.clone();
        }
        let class = self.view.queue().class(head.class)?;
        let priced = self.price(&class.namespace, &class.spec, scope).ok().map(Arc::new);
        self.priced.insert(slot, priced.clone());
        priced
    }

    fn next_of_class(&self, head: &Head) -> Option<Head> {
        use std::ops::Bound::{Excluded, Unbounded};
        let class = self.view.queue().class(head.class)?;
        let (position, _) = class.jobs.range((Excluded(&head.position), Unbounded)).next()?;
        Some(Head { position: position.clone(), ..head.clone() })
    }

    /// Whether a pod of a job in this lane, at or after `position`, may fit a member that gained room.
    fn may_still_hold(&mut self, lane: &Lane, position: &Position) -> bool {
        let view = self.view;
        view.queue().gains().keys().any(|member| {
            let closed = self.kept.closed(member, position, lane, Usage::of(&lane.least, 1));
            self.packer(member).is_some_and(|packer| packer.holds_anywhere(lane, &closed))
        })
    }

    fn give_up(&mut self, head: &Head) {
        if head.scope != Scope::Nowhere {
            self.out.settled.push(head.class);
            if let Some(class) = self.view.queue().class(head.class) {
                self.out.unplaced.push((head.position.job.clone(), Arc::clone(&class.spec)));
            }
        }
        if self.kept.may_reserve(head) && !self.reserve(head) {
            self.out.unplaceable.push(head.class);
        }
    }

    /// Reserves Nodes of the cheapest member that could hold the job and has no reservation. `false` if no member could.
    fn reserve(&mut self, head: &Head) -> bool {
        let Some(priced) = self.priced(head, Scope::Everywhere) else { return false };
        let mut is_behind = false;
        for place in &priced.places {
            if self.kept.is_reserved(&place.member) {
                is_behind = true;
                continue;
            }
            let Some(nodes) = self.nodes_left(&place.member) else { continue };
            self.nodes_seen += nodes.free.len();
            if self.kept.reserve(head, &place.member, &nodes, (&priced.demand, &place.offer)) {
                return true;
            }
        }
        is_behind
    }

    /// Returns a member's Nodes, minus this cycle's assignments.
    fn nodes_left(&mut self, member: &MemberName) -> Option<Nodes> {
        let mut nodes = self.view.member(member)?.cluster().status.nodes.clone();
        let packer = self.packer(member)?;
        for (number, node) in (0_u32..).zip(&mut nodes.free) {
            let room = packer.room(number)?;
            (node.free, node.pods) = (room.free(), room.pods);
        }
        Some(nodes)
    }

    /// Prices a job at the members in `scope`. A class that failed before can only fit where room was gained.
    fn price(&self, namespace: &str, spec: &Arc<JobSpec>, scope: Scope) -> Result<Priced, Rejected> {
        let demand = Demand::new(self.view, namespace, spec)?;
        let mut places = Vec::new();
        let members: Vec<(&MemberName, &Member)> = match scope {
            Scope::Everywhere => self.view.members().collect(),
            Scope::Gained | Scope::Nowhere => {
                let names = self.view.queue().gains().keys();
                names.filter_map(|name| Some((name, self.view.member(name)?))).collect()
            }
        };
        for (name, member) in members.into_iter().filter(|(_, member)| takes_jobs(member).is_ok()) {
            for offer in offers(self.view.prices(), &demand, member, self.now).unwrap_or_default() {
                places.push(Place {
                    standing: standing(&demand, member, &offer),
                    member: name.clone(),
                    offer,
                });
            }
        }
        places.sort_by(|a, b| (&a.standing, &a.member).cmp(&(&b.standing, &b.member)));
        Ok(Priced { demand, places })
    }

    /// Returns the best place with room. Nodes are examined only for places whose rank can still win.
    fn choose(&mut self, priced: &Priced, stand: &Stand<'_>) -> Option<(usize, Vec<PodClaim>)> {
        let mut best: Option<(Score, usize, Vec<PodClaim>)> = None;
        for (index, place) in priced.places.iter().enumerate() {
            if best.as_ref().is_some_and(|(score, ..)| place.standing > score.standing) {
                break;
            }
            let closed = self.kept.closed(
                &place.member,
                stand.position,
                stand.lane,
                usage(&priced.demand, &place.offer),
            );
            let Some(packer) = self.packer(&place.member) else { continue };
            let nodes = packer.len();
            let fit = packer.fit(gang(&priced.demand, &place.offer), &closed);
            self.nodes_seen += place.offer.nodes.as_ref().map_or(nodes, |only| only.len());
            let Some(fit) = fit else { continue };
            let score = score(place.standing.clone(), &place.member, &fit);
            if best.as_ref().is_none_or(|(least, ..)| score < *least) {
                best = Some((score, index, fit.claims));
            }
        }
        best.map(|(_, index, claims)| (index, claims))
    }

    fn assign(&mut self, priced: &Priced, index: usize, claims: Vec<PodClaim>) -> Assignment {
        let place = &priced.places[index];
        let requests = place.offer.gpus.requests.clone();
        self.take(&place.member, &claims, &requests);
        let may: BTreeSet<&MemberName> = priced.places.iter().map(|place| &place.member).collect();
        let is_cheaper = |other: &&Place| other.standing < place.standing && other.member != place.member;
        let cheaper: Vec<_> =
            priced.places[..index].iter().filter(is_cheaper).map(|other| &other.member).collect();
        Assignment {
            member: place.member.clone(),
            claims,
            gpu_model: place.offer.gpus.model.clone(),
            requests,
            hourly: place.offer.quote.hourly,
            one_off: place.offer.quote.one_off(),
            policy: place.offer.policy,
            after: Vec::new(),
            because: because(&place.offer.quote, may.len(), &cheaper, priced.demand.unfenced),
            data: place.offer.quote.data.clone(),
        }
    }

    fn packer(&mut self, member: &MemberName) -> Option<&mut Packer> {
        if !self.packers.contains_key(member) {
            let nodes = &self.view.member(member)?.cluster().status.nodes;
            self.packers.insert(member.clone(), Packer::new(nodes, &self.typical));
        }
        self.packers.get_mut(member)
    }

    fn take(&mut self, member: &MemberName, claims: &[PodClaim], requests: &[Resources]) {
        self.kept.note_placed(member, claims, requests);
        let Some(packer) = self.packer(member) else { return };
        for claim in claims {
            let share = Share { request: &requests[usize::from(claim.pod_set)], pods: claim.pods };
            assert!(packer.take(claim.node, share), "a fit claims only what is free");
        }
    }

    fn explain(&self, job: &Key, spec: &Arc<JobSpec>) -> PlacementReport {
        let held_by = self.view.queue().held_by(job);
        let demand = match held_by {
            Some(member) if self.view.is_awaited(member) => Err(Rejected::NotTold(Arc::clone(&member.0))),
            Some(member) => Err(Rejected::AttemptNotOver {
                member: member.clone(),
                is_drained: self.view.member(member).is_some_and(|it| it.cluster().is_draining()),
            }),
            None => Demand::new(self.view, &job.namespace, spec),
        };
        // A job that is not in the queue would come last.
        let last = Position { queued_at: self.now, job: job.clone() };
        let position = self.view.queue().position(job).unwrap_or(&last);
        let stand = Stand { position, lane: &Lane::of(spec) };
        let mut clusters: Vec<(Option<Score>, ClusterReport)> = match &demand {
            Ok(demand) => {
                let explained = |(name, member)| self.explain_at(demand, &stand, name, member);
                self.view.members().map(explained).collect()
            }
            Err(obstacle) => self.view.members().map(|(name, _)| refused(name, obstacle.clone())).collect(),
        };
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
        PlacementReport {
            job,
            verdict,
            chosen,
            revision,
            obstacle: demand.err(),
            hold,
            unfenced,
            reserved,
            clusters,
        }
    }

    /// Returns a job's reservation and the running jobs that it waits for.
    fn reserved(&self, job: &Key) -> Option<Reserved> {
        let (member, reservation) = self.view.reservations().of_job(job)?;
        let running = self.kept.in_the_way(member, reservation);
        Some(Reserved {
            member: member.clone(),
            nodes: reservation.nodes.len(),
            since: reservation.since,
            waits_for: running.map(|object| object.key.clone()).collect(),
            ends: reservation.ends,
        })
    }

    /// The member's best way to run the job: of those with room now, else of those it could ever hold.
    fn explain_at(
        &self,
        demand: &Demand,
        stand: &Stand<'_>,
        name: &MemberName,
        member: &Member,
    ) -> (Option<Score>, ClusterReport) {
        let offers = match offers(self.view.prices(), demand, member, self.now) {
            Ok(offers) => offers,
            Err(reason) => return refused(name, reason),
        };
        let judged = offers.into_iter().map(|offer| self.judge(demand, stand, (name, member), offer));
        // Prefer the best feasible score; otherwise a temporary rejection, then the best rank.
        let Some(Judged { offer, score, rejected, .. }) = judged.min_by(|a, b| a.rank().cmp(&b.rank()))
        else {
            return refused(name, Rejected::GpuModel { wanted: demand.models(), has: Vec::new() });
        };
        let report = ClusterReport {
            name: name.clone(),
            gpu_model: offer.gpus.model,
            quote: Some(offer.quote),
            policy: Some(offer.policy),
            rejected,
        };
        (score, report)
    }

    fn judge(
        &self,
        demand: &Demand,
        stand: &Stand<'_>,
        (name, member): (&MemberName, &Member),
        offer: Offer,
    ) -> Judged {
        let standing = standing(demand, member, &offer);
        let nodes = &member.cluster().status.nodes;
        let closed = self.kept.closed(name, stand.position, stand.lane, usage(demand, &offer));
        let fit = match room(demand, &offer, nodes, &self.typical, &closed) {
            Ok(fit) => takes_jobs(member).map(|()| fit),
            Err(busy) => {
                could_ever_fit(demand, &offer, nodes).and_then(|()| takes_jobs(member)).and(Err(busy))
            }
        };
        // The free room may be reserved for another job.
        let fit = fit.map_err(|reason| match self.kept.against(name, stand.position, stand.lane).next() {
            Some(other)
                if matches!(reason, Rejected::Busy { .. })
                    && room(demand, &offer, nodes, &self.typical, &BTreeSet::new()).is_ok() =>
            {
                let (job, nodes) = (other.position.job.clone(), other.nodes.len());
                Rejected::Reserved { job, nodes, ends: other.ends }
            }
            _ => reason,
        });
        let score = fit.as_ref().ok().map(|fit| score(standing.clone(), name, fit));
        Judged { offer, standing, score, rejected: fit.err() }
    }
}

/// An offer and whether it is feasible now.
struct Judged {
    offer: Offer,
    standing: Rank,
    score: Option<Score>,
    rejected: Option<Rejected>,
}

impl Judged {
    fn rank(&self) -> (Option<bool>, Option<&Score>, &Rank) {
        (self.rejected.as_ref().map(|reason| !reason.is_temporary()), self.score.as_ref(), &self.standing)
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
            rejected: Some(reason),
        },
    )
}

fn standing(demand: &Demand, member: &Member, offer: &Offer) -> Rank {
    Rank {
        choice: offer.gpus.rank,
        estimated: offer.quote.is_estimated(),
        total: offer.quote.total,
        soft_taints: soft_taints(demand, member),
        class: member.cluster().spec.price_class,
        apart: offer.apart,
    }
}

fn score(standing: Rank, member: &MemberName, fit: &Fit) -> Score {
    let load = if standing.class == PriceClass::OnPrem { fit.taken } else { u32::MAX - fit.taken };
    Score { standing, lost: fit.lost, left_in_pieces: fit.left_in_pieces, load, member: member.clone() }
}
