//! Burst pools: decides when another member is worth its price, and when to remove one.
//!
//! ```text
//!  queue (jobs that found no place) --pool_demand--> worth its price, for a while --> Request
//!  Requested -> Applying      Joining -> Ready | too late      Ready, idle -> Draining -> Destroying
//! ```
//!
//! Every decision is a proposal that apply checks again. The leader's edge runs and completes the Terraform phases
//! (`Applying`, `Destroying`). Each pool has at most one proposal in flight. Timers restart with each leader.

mod autoscaled;
mod host;
mod lessons;
mod outlook;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use muster_core::State;
use muster_model::{
    Answer, BurstCommand, BurstPool, ClusterStatus, Command, DurationMs, Intent, IntentId, IntentPhase,
    IntentStep, Key, MemberName, MicroUsd, NodeShape, Object, PoolConditionKind, Readiness, TimeMs,
};
use muster_placement::{PoolDemand, Rejected, View};

use self::outlook::price_news;
pub(crate) use self::outlook::would_grow;
use crate::config::Config;
use crate::input::Outcome;
use crate::outbox::{Outbox, Purpose};
use crate::planner::Planner;

/// The reason of the condition `Price` while a member costs more than the cap.
const OVER_CAP: &str = "OverCap";
/// An order may wait for days in GKE's queue, which is free. Its Nodes cost money.
const QUEUED_BOOT_MAX: DurationMs = DurationMs::from_secs(1800);

/// The leader's tracking state for all burst pools.
#[derive(Clone, Debug, Default)]
pub struct BurstTracker {
    pools: BTreeMap<Key, PoolTracker>,
    looked_at: Option<TimeMs>,
    /// Members of pools that had a job under this leader.
    used: BTreeSet<MemberName>,
}

/// The leader's tracking state for one burst pool.
#[derive(Clone, Debug, Default)]
struct PoolTracker {
    under_way: bool,
    retry_at: Option<TimeMs>,
    /// Time since which the queue has continuously justified another member.
    justified_since: Option<TimeMs>,
    /// Time at which each intent began joining or became idle, by this leader's clock.
    clocks: BTreeMap<(IntentId, Watched), TimeMs>,
    /// Intents that this leader has watched from their request on and has never seen busy.
    fresh: BTreeSet<IntentId>,
    /// Intents that an earlier leader started, and whose members may have run jobs unseen. Set at the first look.
    inherited: Option<BTreeSet<IntentId>>,
}

/// The intent state that a timer measures.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Watched {
    Joining,
    Idle,
    /// Idle or just joined, and without a Node that could run jobs.
    Lost,
}

/// A pool's current price, demand and scale-up decision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PoolOutlook {
    /// Hourly price of a member, or the reason why there is none.
    pub hourly: Result<MicroUsd, Rejected>,
    /// The queue's benefit from another member.
    pub demand: PoolDemand,
    /// Whether another member is wanted, and why.
    pub verdict: Verdict,
}

/// Whether one more member is wanted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// Another member is wanted, for this reason.
    Wanted(Arc<str>),
    /// No further member is wanted.
    NotWanted {
        reason: String,
        /// Suggested next step for the user.
        fix: Option<String>,
    },
}

impl BurstTracker {
    /// Handles a created, updated or deleted pool.
    pub fn pool_changed(&mut self, key: &Key, is_there: bool) {
        if is_there {
            self.pools.entry(key.clone()).or_default();
        } else {
            self.pools.remove(key);
        }
    }

    /// Records that a job was placed on this member.
    pub fn job_placed(&mut self, member: &MemberName) {
        if !self.pools.is_empty() {
            self.used.insert(member.clone());
        }
    }

    /// Handles the outcome of a pool's proposal; a failure delays the next one.
    pub fn done(&mut self, pool: &Key, outcome: &Outcome, now: TimeMs, config: &Config) {
        let Some(tracker) = self.pools.get_mut(pool) else { return };
        tracker.under_way = false;
        let is_in_vain =
            !matches!(outcome, Outcome::Answered(answer) if !matches!(answer, Answer::Rejected(_)));
        tracker.retry_at = is_in_vain.then(|| now.plus(config.retry));
    }

    /// Proposes the next due command of each pool.
    pub(crate) fn run(
        &mut self,
        state: &State,
        planner: &Planner,
        now: TimeMs,
        config: &Config,
        out: &mut Outbox,
    ) {
        if self.pools.is_empty() {
            return;
        }
        let settled = planner.is_settled(now).then_some(&planner.view);
        for (pool, command) in self.due(state, settled, now, config) {
            out.propose(Purpose::Burst(pool), Command::Burst(Box::new(command)));
        }
    }

    /// Returns the next due command of each pool. `settled` is the planner's view, if it has nothing left to place.
    pub fn due(
        &mut self,
        state: &State,
        settled: Option<&View>,
        now: TimeMs,
        config: &Config,
    ) -> Vec<(Key, BurstCommand)> {
        let mut due = Vec::new();
        let too_early = self.looked_at.is_some_and(|at| now.since(at) < config.burst_look);
        if too_early {
            return due;
        }
        self.looked_at = Some(now);
        self.used.retain(|member| state.get(&Key::cluster(member.as_str())).is_some());
        let used = &self.used;
        for (key, tracker) in &mut self.pools {
            let Some(object) = state.get(key) else { continue };
            let Some(pool) = object.burst_pool() else { continue };
            let look = Look { key, object, pool, state, used, now, config };
            tracker.watch(&look);
            if tracker.under_way || tracker.retry_at.is_some_and(|at| now < at) {
                continue;
            }
            let command = settled
                .and_then(|view| tracker.learn(&look, view))
                .or_else(|| tracker.next_step(&look))
                .or_else(|| tracker.more(&look, settled?));
            if let Some(command) = command {
                tracker.under_way = true;
                due.push((key.clone(), command));
            }
        }
        due
    }

    /// Returns a pool's current price, demand and scale-up decision.
    pub fn outlook(
        &self,
        object: &Object,
        state: &State,
        view: &View,
        now: TimeMs,
        config: &Config,
    ) -> PoolOutlook {
        match object.burst_pool() {
            Some(pool) => {
                let look = Look { key: &object.key, object, pool, state, used: &self.used, now, config };
                look.outlook(view)
            }
            None => PoolOutlook {
                hourly: Ok(MicroUsd(0)),
                demand: PoolDemand::default(),
                verdict: not_wanted("it is no burst pool", None),
            },
        }
    }
}

/// Inputs for one evaluation of a pool.
struct Look<'a> {
    key: &'a Key,
    object: &'a Object,
    pool: &'a BurstPool,
    state: &'a State,
    used: &'a BTreeSet<MemberName>,
    now: TimeMs,
    config: &'a Config,
}

impl Look<'_> {
    fn outlook(&self, view: &View) -> PoolOutlook {
        if self.pool.spec.is_autoscaled() {
            autoscaled::outlook(self, view)
        } else {
            outlook::outlook(self, view)
        }
    }

    /// Returns the time in which machines that are paid for must work.
    fn boot_timeout(&self) -> DurationMs {
        let spec = &self.pool.spec;
        if spec.is_queued_at_gke() { spec.join_timeout.min(QUEUED_BOOT_MAX) } else { spec.join_timeout }
    }

    /// Whether the intent is marked unwanted or its pool is being deleted.
    fn is_unwanted(&self, intent: &Intent) -> bool {
        intent.unwanted || self.object.meta.deletion.is_some()
    }

    fn step(&self, intent: &Intent, to: IntentPhase, failure: Option<String>) -> BurstCommand {
        BurstCommand::Step(IntentStep {
            pool: self.key.clone(),
            intent: intent.id,
            from: intent.phase,
            to,
            failure: failure.map(Into::into),
        })
    }

    /// Returns the status of the intent's member, or of the member that gets its Nodes.
    fn status(&self, intent: &Intent) -> Option<&ClusterStatus> {
        let member = self.pool.spec.host.0.as_ref().unwrap_or(&intent.member);
        Some(&self.state.get(&Key::cluster(member.as_str()))?.cluster()?.status)
    }

    fn is_in_contact(&self, intent: &Intent) -> bool {
        self.status(intent).is_some_and(|status| matches!(status.ready, Readiness::Ready { .. }))
    }

    /// Counts the intent's Nodes that take pods, and have GPUs if the pool's Nodes should.
    fn working_nodes(&self, intent: &Intent) -> u32 {
        let Some(status) = self.status(intent).filter(|_| self.is_in_contact(intent)) else { return 0 };
        let gpus_needed = self.pool.spec.shapes.iter().all(|shape| shape.gpu_model.is_some());
        let works = |shape: &&NodeShape| {
            shape.takes_pods()
                && (!gpus_needed || shape.allocatable.gpu_milli > 0)
                && self.is_as_ordered(shape)
        };
        if self.pool.spec.host.0.is_none() {
            return status.nodes.shapes.iter().filter(works).map(|shape| shape.nodes).sum();
        }
        let nodes = status.group_nodes(&intent.member).into_iter();
        nodes.filter_map(|node| status.nodes.shape(node)).filter(works).count() as u32
    }

    /// A selector may let an autoscaler choose other GPUs than those that were priced.
    fn is_as_ordered(&self, shape: &NodeShape) -> bool {
        !self.pool.spec.is_autoscaled()
            || self.pool.spec.shapes.iter().any(|ordered| ordered.gpu_model == shape.gpu_model)
    }

    /// Returns the unmet condition of a joining intent, if any.
    fn missing(&self, intent: &Intent) -> Option<String> {
        let Some(host) = &self.pool.spec.host.0 else {
            if !self.is_in_contact(intent) {
                return Some("its agent did not join".to_owned());
            }
            return (self.working_nodes(intent) == 0).then(|| "none of its Nodes became ready".to_owned());
        };
        if self.pool.spec.is_autoscaled() {
            let lacking = self.pool.batch_of(intent).filter(|one| self.working_nodes(one) == 0).count();
            let model = self.pool.spec.shapes.first()?.gpu_model.as_ref()?;
            return (lacking > 0).then(|| format!("{lacking} of the delivered Nodes showed no free {model}"));
        }
        let wanted: u32 = self.pool.spec.shapes.iter().map(|shape| shape.nodes).sum();
        let lacking = wanted.saturating_sub(self.working_nodes(intent));
        (lacking > 0).then(|| format!("{lacking} of its {wanted} Nodes did not become ready in {host}"))
    }

    /// Returns the committed message that the price is above the cap.
    fn over_cap(&self) -> Option<&str> {
        let price = self.pool.condition(PoolConditionKind::Price)?;
        (&*price.reason == OVER_CAP).then_some(&*price.message)
    }

    fn is_busy(&self, intent: &Intent) -> bool {
        // Without its agent, a member's jobs can only end with its machines.
        if intent.terminated.include_agent() {
            return false;
        }
        let has_jobs = self.state.is_intent_busy(&self.pool.spec, &intent.member);
        has_jobs && !(intent.phase == IntentPhase::Draining && muster_model::mutant!(burst_removes_busy))
    }
}

impl PoolTracker {
    /// Starts and stops the intents' timers.
    fn watch(&mut self, look: &Look<'_>) {
        let active: BTreeMap<IntentId, &Intent> =
            look.pool.active().map(|intent| (intent.id, intent)).collect();
        self.clocks.retain(|(id, _), _| active.contains_key(id));
        self.fresh.retain(|id| active.contains_key(id));
        let started = active.values().filter(|intent| intent.phase != IntentPhase::Requested);
        self.inherited.get_or_insert_with(|| started.map(|intent| intent.id).collect());
        for (id, intent) in active {
            let is_busy = look.is_busy(intent);
            let is_inherited = self.inherited.as_ref().is_some_and(|ids| ids.contains(&id));
            if intent.phase.is_coming() && (!is_inherited || muster_model::mutant!(inherited_member_unused)) {
                self.fresh.insert(id);
            } else if is_busy {
                self.fresh.remove(&id);
            }
            let is_joining = intent.phase == IntentPhase::Joining;
            self.time((id, Watched::Joining), is_joining, look.now);
            let is_idle = intent.phase == IntentPhase::Ready && !is_busy;
            self.time((id, Watched::Idle), is_idle, look.now);
            let has_joined = is_joining && look.pool.spec.host.0.is_none() && look.is_in_contact(intent);
            let is_lost = (is_idle || has_joined) && look.working_nodes(intent) == 0;
            self.time((id, Watched::Lost), is_lost, look.now);
        }
    }

    fn time(&mut self, what: (IntentId, Watched), goes_on: bool, now: TimeMs) {
        if goes_on {
            self.clocks.entry(what).or_insert(now);
        } else {
            self.clocks.remove(&what);
        }
    }

    fn lasted(&self, intent: &Intent, what: Watched, now: TimeMs) -> DurationMs {
        self.clocks.get(&(intent.id, what)).map_or(DurationMs(0), |since| now.since(*since))
    }

    /// Returns the first intent transition that is due.
    fn next_step(&self, look: &Look<'_>) -> Option<BurstCommand> {
        let may_buy = look.over_cap().is_none() && !look.pool.is_paused();
        look.pool.active().find_map(|intent| match intent.phase {
            IntentPhase::Requested if look.is_unwanted(intent) || !may_buy => {
                Some(look.step(intent, IntentPhase::Gone, None))
            }
            IntentPhase::Requested => {
                can_run(look.pool).then(|| look.step(intent, IntentPhase::Applying, None))
            }
            IntentPhase::Joining => self.joined_or_late(look, intent),
            IntentPhase::Ready => self.drained_why(look, intent),
            IntentPhase::Draining => {
                (!look.is_busy(intent)).then(|| look.step(intent, IntentPhase::Destroying, None))
            }
            IntentPhase::Applying | IntentPhase::Destroying | IntentPhase::Gone | IntentPhase::Failed => None,
        })
    }

    fn joined_or_late(&self, look: &Look<'_>, intent: &Intent) -> Option<BurstCommand> {
        if look.is_busy(intent) {
            return Some(look.step(intent, IntentPhase::Ready, None));
        }
        if look.is_unwanted(intent) || look.over_cap().is_some() {
            return Some(look.step(intent, IntentPhase::Destroying, look.over_cap().map(str::to_owned)));
        }
        if intent.is_damaged() {
            let why = "the cloud terminated a machine before the member was ready".to_owned();
            return Some(look.step(intent, IntentPhase::Destroying, Some(why)));
        }
        let Some(missing) = look.missing(intent) else {
            return Some(look.step(intent, IntentPhase::Ready, None));
        };
        let timeout = look.boot_timeout();
        // A module may start the agent before the Nodes, which then get the whole time again.
        let awaits_nodes = self.clocks.contains_key(&(intent.id, Watched::Lost));
        let watched = if awaits_nodes { Watched::Lost } else { Watched::Joining };
        let late = self.lasted(intent, watched, look.now) >= timeout;
        let why = || format!("{missing} within {} s (spec.joinTimeout)", timeout.0 / 1000);
        late.then(|| look.step(intent, IntentPhase::Destroying, Some(why())))
    }

    /// Returns the step that drains a member if it is unwanted, its Cluster was deleted, or it was idle long enough.
    /// A member that has lost a machine works on with the others, and makes way for a whole one when they are idle.
    fn drained_why(&self, look: &Look<'_>, intent: &Intent) -> Option<BurstCommand> {
        let drain = |failure| Some(look.step(intent, IntentPhase::Draining, failure));
        if look.is_unwanted(intent) || intent.terminated.include_agent() {
            return drain(None);
        }
        // The wait lets an interrupted job start on the remaining machines.
        if intent.is_damaged() && self.lasted(intent, Watched::Idle, look.now) > look.config.burst_settle {
            return drain(None);
        }
        if look.status(intent).is_none() {
            return drain(Some("its Cluster object was deleted".to_owned()));
        }
        let has_no_node =
            look.status(intent).is_some_and(|status| status.group_nodes(&intent.member).is_empty());
        if look.pool.spec.is_autoscaled() && has_no_node && !look.is_busy(intent) {
            return drain(None);
        }
        // Otherwise interrupted machines would count towards `min` forever.
        if self.lasted(intent, Watched::Lost, look.now) >= look.boot_timeout() {
            return drain(Some("none of its Nodes works any more".to_owned()));
        }
        let whole = look.pool.active().filter(|intent| !intent.is_damaged());
        let ready = whole.filter(|intent| intent.phase == IntentPhase::Ready).count();
        let spec = &look.pool.spec;
        let is_idle = self.clocks.contains_key(&(intent.id, Watched::Idle))
            && self.lasted(intent, Watched::Idle, look.now) >= spec.idle_ttl;
        if !is_idle || ready <= spec.min as usize {
            return None;
        }
        drain(
            (self.is_unused(look, intent) && spec.min == 0)
                .then(|| "no job ran on it while it was there".to_owned()),
        )
    }

    fn is_unused(&self, look: &Look<'_>, intent: &Intent) -> bool {
        self.fresh.contains(&intent.id) && !look.used.contains(&intent.member)
    }

    /// Returns an update of the price condition, or a request for another member once demand has lasted long enough.
    fn more(&mut self, look: &Look<'_>, view: &View) -> Option<BurstCommand> {
        let outlook = look.outlook(view);
        if let Some(news) = price_news(look.pool, &outlook.hourly, look.now) {
            return Some(BurstCommand::Tell { pool: look.key.clone(), condition: news });
        }
        if let Some(intent) = autoscaled::needless_order(look, &outlook.demand) {
            return Some(look.step(intent, IntentPhase::Destroying, None));
        }
        if outlook.demand.homeless > 0
            && let Some(intent) = in_the_way(look.pool)
        {
            return Some(look.step(intent, IntentPhase::Draining, None));
        }
        let (Verdict::Wanted(because), Ok(hourly)) = (outlook.verdict, outlook.hourly) else {
            self.justified_since = None;
            return None;
        };
        let since = *self.justified_since.get_or_insert(look.now);
        if look.now.since(since) < look.config.burst_settle {
            return None;
        }
        self.justified_since = None;
        let more = if look.pool.spec.is_autoscaled() { outlook.demand.nodes.saturating_sub(1) } else { 0 };
        Some(BurstCommand::Request {
            pool: look.key.clone(),
            uid: look.object.meta.uid,
            hourly,
            because,
            more,
        })
    }
}

/// Returns a member that has lost a machine and keeps a full pool from buying a whole one. Small jobs could keep it
/// busy forever.
fn in_the_way(pool: &BurstPool) -> Option<&Intent> {
    let is_leaving =
        |intent: &&Intent| matches!(intent.phase, IntentPhase::Draining | IntentPhase::Destroying);
    let staying = pool.active().filter(|intent| !is_leaving(intent)).count();
    if staying < pool.spec.max as usize || pool.is_paused() {
        return None;
    }
    pool.active().find(|intent| intent.phase == IntentPhase::Ready && intent.is_damaged())
}

/// Whether the leader's edge reported that it can run Terraform, if the pool needs that.
fn can_run(pool: &BurstPool) -> bool {
    pool.spec.is_autoscaled()
        || pool.condition(PoolConditionKind::Terraform).is_some_and(|condition| condition.holds)
}

fn not_wanted(reason: impl Into<String>, fix: Option<&str>) -> Verdict {
    Verdict::NotWanted { reason: reason.into(), fix: fix.map(str::to_owned) }
}
