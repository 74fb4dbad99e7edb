//! A pod and its shim in true time. The pod runs independently of the agent and dies by its own deadline.
//!
//! ```text
//!  start --launch--> Running --own end | demand to stop | fence deadline--> Ended
//! ```
//!
//! The shim refuses to launch after the deadline, sends SIGTERM early enough for grace and kill to fit before it, and
//! accepts no renewal once fencing has begun (architecture, section 5). Its clock checks are late, but within the kill
//! budget.

use muster_member_machine::{Clock, EndReason, KILL_BUDGET_MS, Observation, PodEnd, PodStart, PodStop};
use muster_model::{EndCause, TimeMs};
use muster_shim::clock::ClockReading;
use muster_shim::deadline::{Deadline, Due, FenceGrant};

use super::pod_life::PodLife;
use super::pod_object::PodObject;
use crate::base::HostClock;

/// A pod with its shim.
#[derive(Debug)]
pub struct Pod {
    pub(crate) start: PodStart,
    pub(crate) life: PodLife,
    /// When its command is executed.
    pub(crate) launch_at: u64,
    /// How long it runs if nothing ends it.
    pub(crate) runs_ms: u64,
    pub(crate) fails: bool,
    /// Whether the upload of its outputs has begun.
    pub(crate) has_uploaded: bool,
    /// Time to exit after SIGTERM; `None` if the pod ignores it.
    pub(crate) follows_term_ms: Option<u64>,
    /// The fence deadline as tracked by the shim.
    deadline: Option<Deadline>,
    demand: Option<Demand>,
    /// When the fence sent SIGTERM. Final.
    fenced_at: Option<u64>,
    /// The host was suspended, and the shim has not checked the clock since.
    pub(crate) is_unchecked: bool,
    /// The folder in which an agent would find it is gone.
    pub(crate) is_hidden: bool,
    /// The time of the shim's next check.
    pub(crate) next_look: u64,
    /// The pod's API object, if it runs on a cluster.
    pub(crate) object: Option<Box<PodObject>>,
}

#[derive(Clone, Copy, Debug)]
struct Demand {
    at: u64,
    kill_at: u64,
    reason: EndReason,
}

/// The randomly chosen behaviour of a pod.
#[derive(Clone, Copy, Debug)]
pub struct Behaviour {
    /// Delay before the command is executed.
    pub launch_ms: u64,
    /// How long it runs.
    pub runs_ms: u64,
    /// Whether the pod exits with a failure code.
    pub fails: bool,
    /// Time to exit after SIGTERM; `None` if the pod ignores it.
    pub follows_term_ms: Option<u64>,
}

impl Pod {
    /// Creates a pod that is recorded but not yet launched.
    pub(crate) fn new(start: PodStart, now: u64, behaviour: Behaviour) -> Pod {
        Pod {
            life: PodLife::Launching,
            launch_at: now + behaviour.launch_ms,
            runs_ms: behaviour.runs_ms,
            fails: behaviour.fails,
            follows_term_ms: behaviour.follows_term_ms,
            deadline: start.fence_base.map(|base| {
                Deadline::new(grant_from(base, fence_after_of(&start)), start.attempt.spec.grace.0)
            }),
            demand: None,
            fenced_at: None,
            has_uploaded: false,
            is_unchecked: false,
            is_hidden: false,
            next_look: 0,
            object: None,
            start,
        }
    }

    /// Whether its processes run.
    pub(crate) fn runs(&self) -> bool {
        matches!(self.life, PodLife::Running { .. })
    }

    /// Whether it was told to stop.
    pub(crate) fn is_signalled(&self) -> bool {
        self.demand.is_some()
    }

    /// Whether it takes GPUs of this Node.
    pub(crate) fn is_on(&self, node: u32) -> bool {
        self.start.node == node
    }

    /// Returns the pod's state as the backend reports it.
    pub(crate) fn observation(&self, clock: &HostClock) -> Observation {
        if let Some(object) = &self.object {
            return object.observation(clock);
        }
        match &self.life {
            PodLife::Launching => Observation::Unknown,
            PodLife::Running { since } => Observation::Running { since: TimeMs(clock.real(*since)) },
            PodLife::Ended(end) => Observation::Ended(end.clone()),
        }
    }

    /// Handles a stop request. A later request can only shorten the grace.
    pub(crate) fn stop(&mut self, now: u64, grace_ms: u64, reason: PodStop) {
        let reason = match reason {
            PodStop::Stopped | PodStop::Moved => EndReason::Stopped,
            PodStop::DeadlineExceeded => EndReason::DeadlineExceeded,
            PodStop::Fenced => EndReason::Fenced,
        };
        let kill_at = now + grace_ms.max(1);
        let demand = self.demand.get_or_insert(Demand { at: now, kill_at, reason });
        demand.kill_at = demand.kill_at.min(kill_at);
    }

    /// Renews the deadline, unless fencing has begun or the renewal is older than the current one.
    pub(crate) fn renew(&mut self, base: Clock, now: u64, clock: &HostClock) {
        let fence_after_ms = fence_after_of(&self.start);
        if let Some(deadline) = self.deadline.as_mut().filter(|_| self.fenced_at.is_none()) {
            // A late renewal is refused.
            let _ = deadline.renew(grant_from(base, fence_after_ms), reading(clock.read(now)));
        }
    }

    /// Whether it would be launched after its deadline.
    pub(crate) fn is_too_late(&self, now: Clock) -> bool {
        // A check calls this, so use the promise's definition rather than the shim's.
        let fence_after_ms = fence_after_of(&self.start);
        self.start.fence_base.is_some_and(|base| now.since(base) + KILL_BUDGET_MS >= fence_after_ms)
    }

    /// Runs the shim's clock check and returns whether the pod's state changed.
    pub(crate) fn look(&mut self, now: u64, clock: &HostClock) -> bool {
        self.is_unchecked = false;
        let due =
            self.deadline.as_mut().map_or(Due::Nothing, |deadline| deadline.check(reading(clock.read(now))));
        if due >= Due::Terminate {
            self.fenced_at.get_or_insert(now);
        }
        match self.life {
            PodLife::Launching if now >= self.launch_at => self.launch(now, clock),
            PodLife::Running { since } => self.run(now, since, due, clock),
            PodLife::Launching | PodLife::Ended(_) => false,
        }
    }

    fn launch(&mut self, now: u64, clock: &HostClock) -> bool {
        let refusal = match (self.fenced_at, self.demand) {
            (Some(_), _) => Some(EndReason::Fenced),
            (None, Some(demand)) => Some(demand.reason),
            (None, None) => None,
        };
        match refusal {
            Some(reason) => self.end(reason, None, now, clock),
            None => self.life = PodLife::Running { since: now },
        }
        true
    }

    fn run(&mut self, now: u64, since: u64, due: Due, clock: &HostClock) -> bool {
        let followed = |at: u64| self.follows_term_ms.is_some_and(|takes| at + takes <= now);
        let fenced = due == Due::Kill || self.fenced_at.is_some_and(followed);
        let demanded = self.demand.filter(|demand| demand.kill_at <= now || followed(demand.at));
        let reason = match demanded {
            _ if fenced => EndReason::Fenced,
            Some(demand) => demand.reason,
            None if since + self.runs_ms > now => return false,
            None if self.fails => EndReason::Error,
            None => EndReason::Completed,
        };
        self.end(reason, Some(since), now, clock);
        true
    }

    /// Ends the pod for `reason`.
    pub(crate) fn end(&mut self, reason: EndReason, since: Option<u64>, now: u64, clock: &HostClock) {
        let exit_code = match reason {
            EndReason::Completed => Some(0),
            EndReason::Error => Some(1),
            EndReason::Lost => None,
            _ => since.map(|_| 143),
        };
        self.life = PodLife::Ended(PodEnd {
            started: since.map(|since| TimeMs(clock.real(since))),
            finished: TimeMs(clock.real(now)),
            exit_code,
            exits: Vec::new(),
            signal: None,
            reason,
            cause: EndCause::Unnamed,
            stopped_peer: None,
            message: "".into(),
        });
    }

    /// Ends the pod because its machine lost power.
    pub(crate) fn power_lost(&mut self, now: u64, clock: &HostClock) {
        match self.life {
            PodLife::Launching => self.end(EndReason::NotStarted, None, now, clock),
            PodLife::Running { since } => self.end(EndReason::Lost, Some(since), now, clock),
            PodLife::Ended(_) => {}
        }
    }

    /// When the shim has something to do next, if ever.
    pub(crate) fn next_due(&self, now: u64, clock: &HostClock) -> Option<u64> {
        let by_life = match self.life {
            PodLife::Launching => self.launch_at,
            PodLife::Running { since } => since + self.runs_ms,
            PodLife::Ended(_) => return None,
        };
        // Either clock can trigger the deadline.
        let at = clock.read(now);
        let left = |next: ClockReading| {
            next.boot_ms.saturating_sub(at.boot_ms).min(next.real_ms.saturating_sub(at.real_ms)).max(1)
        };
        let next = self.deadline.as_ref().and_then(Deadline::next_check);
        let by_fence = next.map(|next| now + clock.true_ms_of(left(next)));
        let followed = |at: u64| self.follows_term_ms.map(|takes| at + takes);
        let by_signal =
            self.demand.into_iter().flat_map(|demand| [Some(demand.kill_at), followed(demand.at)]);
        let by_fenced = self.fenced_at.map(followed);
        let others = by_fence.into_iter().chain(by_signal.flatten()).chain(by_fenced.flatten());
        others.chain([by_life]).filter(|at| *at > now).min()
    }
}

fn fence_after_of(start: &PodStart) -> u64 {
    start.attempt.policy.fence_after.0
}

/// Builds the fence grant that the agent gives to the shim.
fn grant_from(base: Clock, fence_after_ms: u64) -> FenceGrant {
    FenceGrant { base: reading(base), remaining_ms: fence_after_ms, kill_budget_ms: KILL_BUDGET_MS }
}

fn reading(clock: Clock) -> ClockReading {
    ClockReading { boot_ms: clock.boot_ms, real_ms: clock.real_ms }
}
