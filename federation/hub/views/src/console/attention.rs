//! Finds what needs a person, and words each finding with its next step.

use std::collections::{BTreeMap, BTreeSet};

use muster_api::overview::Attention;
use muster_api::words::Severity;
use muster_core::State;
use muster_kubeapi::access::Visibility;
use muster_model::{
    DurationMs, IdleAction, IdleWarning, Job, JobPhase, Key, MemberName, Object, SilenceCause, TimeMs, kinds,
};

use super::{fleet, rows};
use crate::{listing, names};

const FINDINGS_MAX: usize = 50;
/// The most findings with one reason, so that a thousand alike do not hide the others.
const ALIKE_MAX: usize = 10;
/// The time after which pods that have not started count as stuck.
const STUCK_AFTER: DurationMs = DurationMs::from_secs(300);

/// The kinds of findings, the most urgent first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Reason {
    MemberLost,
    BudgetExhausted,
    QueueInactive,
    PoolProblem,
    Quarantine,
    IdleJob,
    SpotNotice,
    ClockDrift,
    BudgetLow,
    NeverStarts,
    PodsStuck,
    JobFailed,
}

/// The words of one finding.
struct Wording {
    message: String,
    next_step: String,
    since: Option<TimeMs>,
}

/// The findings of one scan.
pub struct Findings {
    now: TimeMs,
    found: BTreeMap<Reason, BTreeMap<Key, Wording>>,
    /// The failed jobs among them, the oldest first.
    failed: BTreeSet<(TimeMs, Key)>,
}

impl Reason {
    fn word(self) -> &'static str {
        match self {
            Reason::MemberLost => "MemberLost",
            Reason::BudgetExhausted => "BudgetExhausted",
            Reason::QueueInactive => "QueueInactive",
            Reason::PoolProblem => "PoolProblem",
            Reason::IdleJob => "IdleJob",
            Reason::Quarantine => "Quarantine",
            Reason::SpotNotice => "SpotNotice",
            Reason::ClockDrift => "ClockDrift",
            Reason::BudgetLow => "BudgetLow",
            Reason::NeverStarts => "NeverStarts",
            Reason::PodsStuck => "PodsStuck",
            Reason::JobFailed => "JobFailed",
        }
    }

    fn severity(self) -> Severity {
        if self <= Reason::QueueInactive { Severity::Critical } else { Severity::Warning }
    }
}

impl Findings {
    pub fn new(now: TimeMs) -> Findings {
        Findings { now, found: BTreeMap::new(), failed: BTreeSet::new() }
    }

    pub fn look_at_job(&mut self, object: &Object, job: &Job) {
        let key = &object.key;
        if let JobPhase::Finished(finish) = &job.phase {
            if let Some(failure) = &finish.failure
                && self.now.since(finish.at) < DurationMs::HOUR
            {
                self.add_failure(key, finish.at, &failure.message);
            }
        } else if let Some(warning) = job.idle_warning() {
            let now = self.now;
            self.add(Reason::IdleJob, key, || idle(key, warning, now));
        } else if let Some(waiting) = job.attempt.as_ref().and_then(|attempt| attempt.waiting.as_ref())
            && self.now.since(waiting.since) >= STUCK_AFTER
        {
            self.add(Reason::PodsStuck, key, || Wording {
                message: format!("Its pods do not start: {}", waiting.message),
                next_step: format!("See the cause with `muster why {}`, or cancel the job.", arguments(key)),
                since: Some(waiting.since),
            });
        } else if let Some(obstacle) = rows::lasting_obstacle(job) {
            self.add_never_starts(key, job.queued_at, obstacle, None);
        }
    }

    pub fn add_never_starts(&mut self, job: &Key, since: TimeMs, reason: &str, fix: Option<String>) {
        let ask = || format!("See the smallest change with `muster why {}`", arguments(job));
        self.add(Reason::NeverStarts, job, || Wording {
            message: reason.to_owned(),
            next_step: fleet::sentence(&fix.unwrap_or_else(ask)),
            since: Some(since),
        });
    }

    pub fn look_at_budgets(&mut self, state: &State, visible: &Visibility) {
        for object in listing::listed(state, visible, kinds::BUDGET) {
            let Some(budget) = object.budget().map(|budget| budget.advanced(self.now)) else { continue };
            let reason = match budget {
                _ if budget.is_exhausted() => Reason::BudgetExhausted,
                _ if budget.is_low() => Reason::BudgetLow,
                _ => continue,
            };
            self.add(reason, &object.key, || Wording {
                message: budget.summary(),
                next_step: "Cancel the jobs that can wait, or have an administrator raise the limit."
                    .to_owned(),
                since: None,
            });
        }
    }

    pub fn look_at_fleet(&mut self, state: &State, visible: &Visibility) {
        for object in listing::listed(state, visible, kinds::CLUSTER) {
            self.look_at_member(object);
        }
        for object in listing::listed(state, visible, kinds::BURST_POOL) {
            let Some(problem) = fleet::pool_problem(object) else { continue };
            let next_step = format!("See the details with `muster burst why {}`.", object.key.name);
            self.add(Reason::PoolProblem, &object.key, || Wording {
                message: problem,
                next_step,
                since: None,
            });
        }
        for node in state.quotas().trees().flat_map(|tree| &tree.current.tree.nodes) {
            // A queue that somebody has stopped needs no attention.
            let is_open =
                node.queue.as_ref().is_some_and(|queue| queue.stop == muster_model::StopPolicy::None);
            if let Some(inactive) = &node.inactive
                && is_open
                && visible.shows(&node.key)
            {
                self.add(Reason::QueueInactive, &node.key, || Wording {
                    message: inactive.message.to_string(),
                    next_step: fleet::sentence(&inactive.fix),
                    since: None,
                });
            }
        }
    }

    pub fn most_urgent(self) -> Vec<Attention> {
        let all = self.found.into_iter().flat_map(|(reason, alike)| {
            alike.into_iter().map(move |(key, wording)| Attention {
                severity: reason.severity(),
                reason: reason.word().to_owned(),
                object: Some(names::object_ref(&key)),
                message: fleet::sentence(&wording.message),
                next_step: wording.next_step,
                since: wording.since.map(|since| since.to_string()),
            })
        });
        all.take(FINDINGS_MAX).collect()
    }

    fn look_at_member(&mut self, object: &Object) {
        let Some(status) = object.cluster().map(|cluster| &cluster.status) else { return };
        let name = &object.key.name;
        if let Some(silence) = status.silence() {
            let fact = silence.fact(&MemberName::new(&**name), Some(self.now));
            let subject = if silence.cause == SilenceCause::Agent { "Member " } else { "" };
            self.add(Reason::MemberLost, &object.key, || Wording {
                message: format!("{subject}{fact}"),
                next_step: match silence.game_day_advice() {
                    Some(advice) => fleet::sentence(&advice),
                    None => format!(
                        "Check its agent and network. If its jobs no longer run, release them with `muster declare-lost cluster/{name}`."
                    ),
                },
                since: Some(silence.since),
            });
        }
        if !status.notices.0.is_empty() {
            self.add(Reason::SpotNotice, &object.key, || Wording {
                message: fleet::notices(status),
                next_step: "Check that other members have room for its jobs.".to_owned(),
                since: None,
            });
        }
        if let Some(message) = fleet::quarantines(status) {
            let next_step =
                "See the evidence with `muster node health`, and release what is repaired.".to_owned();
            self.add(Reason::Quarantine, &object.key, || Wording { message, next_step, since: None });
        }
        if let Some(drift) = &status.clock_drift {
            self.add(Reason::ClockDrift, &object.key, || Wording {
                message: fleet::drift(drift),
                next_step: "Repair the time synchronization of its machine.".to_owned(),
                since: Some(drift.since),
            });
        }
    }

    /// Keeps the newest failures. They may fill the list, because they come last and the console groups equal ones.
    fn add_failure(&mut self, key: &Key, at: TimeMs, message: &str) {
        let alike = self.found.entry(Reason::JobFailed).or_default();
        self.failed.insert((at, key.clone()));
        if self.failed.len() > FINDINGS_MAX
            && let Some((_, oldest)) = self.failed.pop_first()
        {
            if oldest == *key {
                return;
            }
            alike.remove(&oldest);
        }
        let next_step = format!("Read its log with `muster logs {}`.", arguments(key));
        alike.insert(key.clone(), Wording { message: message.to_owned(), next_step, since: Some(at) });
    }

    fn add(&mut self, reason: Reason, key: &Key, wording: impl FnOnce() -> Wording) {
        let alike = self.found.entry(reason).or_default();
        if alike.len() < ALIKE_MAX {
            alike.insert(key.clone(), wording());
        }
    }
}

fn idle(key: &Key, warning: &IdleWarning, now: TimeMs) -> Wording {
    let left = warning.due.since(now).short();
    let message = match warning.action {
        IdleAction::Report => "Its GPUs are idle".to_owned(),
        IdleAction::Suspend => format!("Its GPUs are idle, so it is suspended in {left}"),
        IdleAction::Delete => format!("Its GPUs are idle, so it is deleted in {left}"),
    };
    let next_step = match warning.action {
        IdleAction::Report => "Suspend or cancel it if it no longer needs them.".to_owned(),
        IdleAction::Suspend | IdleAction::Delete => {
            format!("Use them, or gain time with `muster idle postpone {}`.", arguments(key))
        }
    };
    Wording { message, next_step, since: None }
}

/// Names a job on a command line.
fn arguments(job: &Key) -> String {
    format!("{} -n {}", names::reference(job), job.namespace)
}
