//! The placement report for one job: where it could run, at what price, and why not elsewhere. Used by `muster plan`
//! and `muster why`.

use std::fmt;
use std::sync::Arc;

use muster_model::{GpuModel, GrantPolicy, Key, MemberName, PendingReason, Revision, TimeMs};

use crate::offer::cost::Quote;
use crate::queue::hold::Hold;
use crate::reason::deadline::DeadlineOutlook;
use crate::reason::other_job::{MayName, OtherJob};
use crate::reason::queue::QueueReport;
use crate::reason::rejected::{Rejected, Terms};
use crate::reason::smaller::SmallerRequest;
use crate::reason::split::Split;
use crate::reason::text::{Human, count};
use crate::request::demand::Demand;

/// Whether a job can be placed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Verdict {
    /// The job can be placed now.
    Now,
    /// Some cluster could hold it, later.
    Wait,
    /// No cluster ever could, as things stand.
    Never,
}

impl Verdict {
    /// Returns the name used in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            Verdict::Now => "now",
            Verdict::Wait => "wait",
            Verdict::Never => "never",
        }
    }
}

/// Message suffix for a job with `partitionPolicy: Fence` that no cluster can fence.
const UNFENCED: &str = "; under partitionPolicy Keep, since no cluster that may run it can fence";

/// The explanation of one job's placement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlacementReport {
    pub job: Key,
    /// Whether it can be placed.
    pub verdict: Verdict,
    /// The member that the job would get now.
    pub chosen: Option<MemberName>,
    /// The state revision that the report is based on.
    pub revision: Revision,
    /// An obstacle that applies to all clusters, such as a missing `Placement`.
    pub obstacle: Option<Rejected>,
    /// The part of the job's own spec that keeps it out of the queue.
    pub hold: Option<Hold>,
    /// Whether the job requests `Fence` but cannot get it, and so runs under `Keep`.
    pub unfenced: bool,
    /// The Nodes reserved for the job after a long wait.
    pub reserved: Option<Reserved>,
    /// The prospects of meeting the deadline, if the job has one and an expected duration.
    pub deadline: Option<DeadlineOutlook>,
    /// The division among clusters, if the pods are independent.
    pub split: Option<Split>,
    /// A smaller request that would start now, if the job lacks only room.
    pub smaller: Option<SmallerRequest>,
    /// The job's standing in its queue, if it has one.
    pub queue: Option<QueueReport>,
    /// The member that a long transfer must reach before the job leaves the queue.
    pub awaits_data_on: Option<MemberName>,
    /// A burst pool whose members would hold the job, if no present member does.
    pub pool: Option<Key>,
    /// The clusters: those that can take it now, best first, then the others by name.
    pub clusters: Vec<ClusterReport>,
}

/// Nodes that are reserved for a job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Reserved {
    pub member: MemberName,
    /// The number of reserved Nodes.
    pub nodes: usize,
    /// When the reservation was made.
    pub since: TimeMs,
    /// The jobs that still run on them.
    pub waits_for: Vec<OtherJob>,
    /// The latest end time of those jobs, if known.
    pub ends: Option<TimeMs>,
}

/// The evaluation of one job at one cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterReport {
    pub name: MemberName,
    /// The GPU model it would use.
    pub gpu_model: Option<GpuModel>,
    /// The job's cost; absent if the cluster was rejected before pricing.
    pub quote: Option<Quote>,
    /// The partition policy that the job would get; absent together with the price.
    pub policy: Option<GrantPolicy>,
    /// The reason for rejection; `None` if the cluster can take the job now.
    pub rejected: Option<Rejected>,
    /// Remarks on its Nodes: how many the job gets, which are excluded, and how faults rank them.
    pub notes: Vec<String>,
    /// How it treats the job's image; absent together with the price.
    pub image: Option<muster_model::ImageSupport>,
}

impl ClusterReport {
    /// Whether it can take the job now.
    pub fn is_feasible(&self) -> bool {
        self.rejected.is_none()
    }

    /// Returns the notes as further clauses of a sentence.
    pub fn remarks(&self) -> String {
        self.notes.iter().flat_map(|note| ["; ", note]).collect()
    }
}

impl PlacementReport {
    /// Forgets the names of other jobs that the reader may not learn. No text of the report has them afterwards.
    pub fn hide_jobs(&mut self, may_name: MayName<'_>) {
        if let Some(queue) = &mut self.queue {
            queue.hide_jobs(may_name);
        }
        for job in self.reserved.iter_mut().flat_map(|reserved| &mut reserved.waits_for) {
            job.hide_unless(may_name);
        }
        for rejected in self.clusters.iter_mut().filter_map(|cluster| cluster.rejected.as_mut()) {
            if let Rejected::Reserved { job, .. } = rejected {
                job.hide_unless(may_name);
            }
        }
    }

    /// Records the division of independent pods, and lists its clusters first.
    pub(crate) fn set_split(&mut self, split: Option<Split>) {
        let Some(split) = split else { return };
        let order = |name: &MemberName| {
            split.parts.iter().position(|part| part.member == *name).unwrap_or(usize::MAX)
        };
        self.clusters.sort_by_cached_key(|cluster| order(&cluster.name));
        self.chosen = split.parts.first().map(|part| part.member.clone());
        if self.chosen.is_none() {
            self.verdict = self.verdict.max(Verdict::Wait);
        }
        self.split = Some(split);
    }

    /// Replaces the refusals of clusters that take the job in another flavor.
    pub(crate) fn add_feasible(&mut self, others: Vec<ClusterReport>) {
        for other in others.into_iter().filter(ClusterReport::is_feasible) {
            let own = self.clusters.iter_mut().find(|own| own.name == other.name);
            if let Some(own) = own.filter(|own| !own.is_feasible()) {
                *own = other;
            }
        }
    }

    /// Lets the queue's decision override that of the clusters alone.
    pub(crate) fn with_queue(mut self, queue: Option<QueueReport>) -> PlacementReport {
        let Some(queue) = queue else { return self };
        self.chosen = self.chosen.and(queue.member.clone()).filter(|_| queue.obstacle.is_none());
        self.verdict = self.verdict.max(match queue.obstacle.as_ref().map(|obstacle| obstacle.reason) {
            None => Verdict::Now,
            Some(
                PendingReason::ExceedsMaxQuota
                | PendingReason::NoMatchingFlavor
                | PendingReason::Misconfigured,
            ) => Verdict::Never,
            Some(
                PendingReason::TopologyPlacementFailed
                | PendingReason::WaitingForQuota
                | PendingReason::WaitingForPreemptedWorkloads
                | PendingReason::WaitingForPodsReady
                | PendingReason::PendingEvaluation
                | PendingReason::Suspended,
            ) => Verdict::Wait,
        });
        PlacementReport { queue: Some(queue), ..self }
    }

    /// Returns the queue's report if the queue holds the job back, rather than the clusters.
    pub fn holding_queue(&self) -> Option<&QueueReport> {
        let queue = self.queue.as_ref().filter(|_| self.obstacle.is_none())?;
        let lacks_room = queue.obstacle.as_ref()?.reason == PendingReason::TopologyPlacementFailed;
        (!lacks_room || queue.yields_to_others || self.clusters.iter().any(ClusterReport::is_feasible))
            .then_some(queue)
    }

    /// Returns one sentence with the chosen member or the reason for waiting.
    pub fn summary(&self) -> String {
        match &self.hold {
            Some(hold) if self.verdict == Verdict::Never => format!("{hold}; also, {}", self.outlook()),
            Some(hold) => hold.to_string(),
            None => self.outlook(),
        }
    }

    fn outlook(&self) -> String {
        if let Some(summary) = self.holding_queue().and_then(|queue| queue.summary(None)) {
            return summary;
        }
        if let Some(obstacle) = &self.obstacle {
            return obstacle.to_string();
        }
        let data_wait = self.awaits_data_on.as_ref().map(|member| self.data_wait(member));
        if let Some(split) =
            self.split.as_ref().filter(|_| self.clusters.iter().any(ClusterReport::is_feasible))
        {
            let data_wait = data_wait.map(|wait| format!("; the first part {wait}")).unwrap_or_default();
            return format!("{split}{data_wait}{}", if self.unfenced { UNFENCED } else { "" });
        }
        if let Some(Key { name, .. }) = &self.pool {
            return format!(
                "no present cluster can take it, but it fits pool {name}; see `muster burst why {name}`"
            );
        }
        match (self.verdict, self.nearest()) {
            (Verdict::Now, _) => data_wait.unwrap_or_else(|| self.summary_now()),
            (_, None) => "no cluster has joined the federation".to_owned(),
            (Verdict::Wait, Some((cluster, reason))) => {
                let reserved = self.reserved.as_ref().map(|it| format!("; {it}")).unwrap_or_default();
                format!(
                    "no cluster can take it now; {}: {reason}{}{reserved}",
                    cluster.name,
                    cluster.remarks()
                )
            }
            (Verdict::Never, Some((cluster, reason))) => {
                format!(
                    "no cluster can ever take it as it is; {}: {reason}{}",
                    cluster.name,
                    cluster.remarks()
                )
            }
        }
    }

    /// Whether the job waits for free Nodes, or has more pods than any cluster holds.
    pub(crate) fn lacks_room(&self) -> bool {
        let is_held = self.hold.is_some() || self.obstacle.is_some() || self.holding_queue().is_some();
        let is_too_large = |reason: &Rejected| {
            matches!(
                reason,
                Rejected::Busy { .. } | Rejected::PodLimit { .. } | Rejected::GangTooLarge { .. }
            )
        };
        let is_refused_everywhere = !self.clusters.iter().any(ClusterReport::is_feasible);
        !is_held && is_refused_everywhere && self.reasons().any(|(_, reason)| is_too_large(reason))
    }

    /// The smallest change that would admit it; `None` if it can be placed now.
    pub fn smallest_fix(&self) -> Option<String> {
        self.smallest_fix_in(Terms::Fields)
    }

    /// The same in the user's own terms.
    pub fn smallest_fix_in(&self, terms: Terms) -> Option<String> {
        if let Some(obstacle) = self.holding_queue().and_then(|queue| queue.obstacle.as_ref()) {
            return Some(obstacle.fix.clone());
        }
        let no_cluster = || "join one: `muster cluster join NAME`".to_owned();
        match (&self.obstacle, self.verdict) {
            (Some(obstacle), _) => Some(obstacle.fix_in(terms)),
            (None, Verdict::Now) => None,
            (None, _) if self.split.is_some() && self.clusters.iter().any(ClusterReport::is_feasible) => None,
            (None, _) => {
                let fix = self.nearest().map_or_else(no_cluster, |(cluster, reason)| {
                    format!("{}: {}", cluster.name, reason.fix_in(terms))
                });
                Some(self.smaller.as_ref().map_or(fix.clone(), |smaller| format!("{smaller}; or on {fix}")))
            }
        }
    }

    /// Returns the cluster that takes the job now, or else the cheapest one that only makes it wait.
    pub fn expected_cluster(&self) -> Option<&ClusterReport> {
        let chosen = self.clusters.iter().find(|cluster| Some(&cluster.name) == self.chosen.as_ref());
        let possible = self
            .clusters
            .iter()
            .filter(|cluster| cluster.rejected.as_ref().is_none_or(Rejected::is_temporary));
        let priced = possible.filter_map(|cluster| Some((cluster.quote.as_ref()?, cluster)));
        let cheapest = priced.min_by_key(|(quote, _)| (quote.is_estimated(), quote.total + quote.ahead));
        chosen.or(cheapest.map(|(_, cluster)| cluster)).filter(|_| self.verdict != Verdict::Never)
    }

    /// The reason of each cluster that does not take it now.
    pub fn reasons(&self) -> impl Iterator<Item = (&MemberName, &Rejected)> {
        self.clusters.iter().filter_map(|cluster| Some((&cluster.name, cluster.rejected.as_ref()?)))
    }

    fn data_wait(&self, member: &MemberName) -> String {
        let cluster = self.clusters.iter().find(|cluster| cluster.name == *member);
        let time = cluster.and_then(|cluster| cluster.quote.as_ref()).map(|quote| quote.transfer);
        let time = time.filter(|time| time.0 > 0).map(|time| format!(", in about {}", Human(time)));
        format!("stays queued, without GPUs, until its data is on {member}{}", time.unwrap_or_default())
    }

    fn summary_now(&self) -> String {
        let chosen = self.clusters.iter().find(|cluster| Some(&cluster.name) == self.chosen.as_ref());
        let total = chosen
            .and_then(|c| c.quote.as_ref())
            .map(|q| format!(" for {}", q.total.dollars()))
            .unwrap_or_default();
        let name = self.chosen.as_ref().map(MemberName::as_str).unwrap_or_default();
        let unfenced = if self.unfenced { UNFENCED } else { "" };
        let wait =
            chosen.and_then(|c| c.quote.as_ref()).map(|quote| quote.queue_wait).filter(|wait| wait.0 > 0);
        let when = wait.map_or_else(
            || "now".to_owned(),
            |wait| format!("after about {} in Slurm's queue", wait.short()),
        );
        format!(
            "can start {when} on {name}{total}{unfenced}{}",
            chosen.map(ClusterReport::remarks).unwrap_or_default()
        )
    }

    /// The cluster that is closest to taking it: one where waiting is enough, else where the least would have to
    /// change; of these the cheapest.
    fn nearest(&self) -> Option<(&ClusterReport, &Rejected)> {
        let rejected = self.clusters.iter().filter_map(|c| Some((c, c.rejected.as_ref()?)));
        rejected.min_by_key(|(cluster, reason)| {
            let total = cluster.quote.as_ref().map(|quote| quote.total);
            let lacks_nodes = !reason.division().is_some_and(|division| division.fits());
            (
                !reason.is_temporary(),
                u8::MAX - reason.depth(),
                total.is_none(),
                total,
                lacks_nodes,
                cluster.name.clone(),
            )
        })
    }
}

impl fmt::Display for Reserved {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nodes = count(self.nodes as u64, "Node");
        write!(f, "{nodes} of {} reserved for it since {}", self.member, self.since)?;
        if let Some((first, rest)) = self.waits_for.split_first() {
            write!(f, ", waits there for {first}")?;
            if !rest.is_empty() {
                write!(f, " and {}", count(rest.len() as u64, "other job"))?;
            }
        }
        self.ends.map_or(Ok(()), |ends| write!(f, ", until {ends} at the latest"))
    }
}

impl fmt::Display for PlacementReport {
    /// A price table for people.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "{}/{}: {}", self.job.namespace, self.job.name, self.summary())?;
        if let Some(deadline) = &self.deadline {
            writeln!(f, "  deadline: {deadline}")?;
        }
        for cluster in &self.clusters {
            let model = cluster.gpu_model.as_ref().map(|m| format!(" on {m}")).unwrap_or_default();
            let total = cluster.quote.as_ref().map(|q| format!(" ${}{model}", q.total)).unwrap_or_default();
            writeln!(f, "  {}{total}", cluster.name)?;
            for line in cluster.quote.iter().flat_map(|quote| &quote.lines) {
                writeln!(f, "    {} ${}: {}", line.kind.word(), line.amount, line.basis)?;
            }
            if let Some(reason) = &cluster.rejected {
                writeln!(f, "    no: {reason}")?;
                writeln!(f, "    fix: {}", reason.fix())?;
            }
        }
        Ok(())
    }
}

/// Explains a placement for the job's history: `lowest total of 3 clusters: $9.60; onprem-a is cheaper and has no room
/// now`.
pub fn because(total: &Quote, considered: usize, cheaper: &[&MemberName], demand: &Demand) -> Arc<str> {
    let looks_ahead = demand.spec.has_readers();
    let mut text = match considered {
        1 => format!("the only cluster that may run it: {}", total.total.dollars()),
        n => format!("lowest total of {n} clusters that may run it: {}", total.total.dollars()),
    };
    if looks_ahead && considered > 1 {
        text.push_str(", counting the way of its outputs to the next step");
    }
    if total.is_estimated() {
        text.push_str(", an estimate, since its GPUs have no price");
    }
    if total.queue_wait.0 > 0 {
        text.push_str(&format!(", after about {} in Slurm's queue", total.queue_wait.short()));
    }
    if let Some((first, rest)) = cheaper.split_first() {
        let verb = if rest.is_empty() { "is cheaper and has" } else { "and others are cheaper and have" };
        text.push_str(&format!("; {first} {verb} no room now"));
    }
    if demand.unfenced {
        text.push_str(UNFENCED);
    }
    text.into()
}
