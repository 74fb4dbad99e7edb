//! The optional parts of a game day's spec: its calendar, steady state, scope, limits on jobs, and finer targets.

use std::sync::Arc;

use super::{GameDaySchedule, Probe, ProbeKind};
use crate::{Charge, DurationMs, Key, Selector, TimeMs, Uid};

/// The times of a game day besides its recurring schedule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Calendar {
    /// The time of a single run.
    pub at: Option<TimeMs>,
    /// Single periods in which no run may be under way.
    pub blackouts: Vec<Blackout>,
    /// Recurring periods in which no run may be under way.
    pub recurring_blackouts: Vec<RecurringBlackout>,
}

/// A period without runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Blackout {
    /// The start.
    pub from: TimeMs,
    /// The end, which is not part of the period.
    pub to: TimeMs,
}

/// A period without runs that starts on a schedule.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct RecurringBlackout {
    /// The starts.
    pub schedule: GameDaySchedule,
    /// The length of each period.
    pub duration: DurationMs,
}

/// The conditions that must hold before, during and after the faults, besides the built-in probes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct SteadyState {
    /// How long the probes must hold before the first fault, and again after the recovery.
    pub duration: DurationMs,
    /// The canary's settings, if the spec has any.
    pub canary: Option<Canary>,
    /// The user's own probes.
    pub conditions: Vec<StopCondition>,
}

/// The small job that a run starts again and again, to see that new jobs run.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Canary {
    /// The job's namespace.
    pub namespace: Arc<str>,
    /// An image that has `sleep`. Without one, no image is pulled.
    pub image: Option<Arc<str>>,
    /// The time within which a canary must run.
    pub within: DurationMs,
}

/// A probe of an HTTP address or of a Prometheus query.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct StopCondition {
    /// The probe's name in reports.
    pub name: Arc<str>,
    /// The address to get, or the base address of Prometheus.
    pub url: Arc<str>,
    /// A text that the answer must contain. The empty text is in every answer.
    pub contains: Arc<str>,
    /// The query, if this is a Prometheus probe.
    pub query: Option<Arc<str>>,
    /// The lowest value that each series may have, as a decimal number.
    pub min: Option<Arc<str>>,
    /// The highest value that each series may have, as a decimal number.
    pub max: Option<Arc<str>>,
}

/// The jobs that a game day may hit. A queue is named by its LocalQueue or its ClusterQueue.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct JobScope {
    /// The namespaces to hit; empty allows all.
    pub namespaces: Vec<Arc<str>>,
    /// The queues to hit; empty allows all jobs.
    pub queues: Vec<Arc<str>>,
    /// The namespaces to spare.
    pub spared_namespaces: Vec<Arc<str>>,
    /// The queues to spare.
    pub spared_queues: Vec<Arc<str>>,
}

/// The limits on the harm to jobs. An absent limit allows any amount.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct JobLimits {
    /// The number of jobs that a run may hit.
    pub affected: Option<u32>,
    /// The number of jobs that may fail for good.
    pub failed: Option<u32>,
    /// The unsaved work that a run may destroy.
    pub gpu_ms: Option<u64>,
    /// The time within which a stopped job must run again.
    pub recovery: Option<DurationMs>,
}

/// The way in which a fault draws its targets among its members or replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct TargetDraw {
    /// If set, single Nodes are drawn.
    pub nodes: Option<NodeChoice>,
    /// The zones of those Nodes. Without `nodes`, whole zones are drawn.
    pub zones: Vec<Arc<str>>,
    /// Whether only the leading replica may be drawn.
    pub leader: bool,
    /// The share of the candidates to draw, rounded up. It replaces the fault's count.
    pub percent: Option<u32>,
    /// The time from one target's start to the next one's. With 0, all start together.
    pub every: DurationMs,
}

/// The Nodes that may be drawn.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct NodeChoice {
    /// A selector on Node labels.
    pub selector: Selector,
    /// The allowed Nodes; empty allows all.
    pub names: Vec<Arc<str>>,
}

impl Default for Canary {
    fn default() -> Canary {
        Canary { namespace: "default".into(), image: None, within: DurationMs::from_secs(30) }
    }
}

impl Canary {
    /// The start of each canary's name.
    pub const PREFIX: &str = "muster-canary-";
    /// The name of the suspended job with which a game day probes submissions.
    pub const SUSPENDED: &str = "muster-gameday-probe";

    /// Marks a random uid as that of [`Canary::SUSPENDED`]. Users can take the name, but cannot choose a uid.
    pub fn suspended_uid(random: Uid) -> Uid {
        Uid(random.0 & !0xffff_ffff_ffff)
    }

    /// Whether a job is a canary or the suspended probe.
    pub fn is_probe(job: &Key, uid: Uid) -> bool {
        Canary::is(job, uid) || (&*job.name == Canary::SUSPENDED && uid == Canary::suspended_uid(uid))
    }

    /// Returns a canary's name. It repeats the uid, which users cannot choose, so no job of theirs passes for a canary.
    pub fn name(uid: Uid) -> String {
        format!("{}{:012x}", Canary::PREFIX, uid.0 & 0xffff_ffff_ffff)
    }

    /// Whether a job is a canary.
    pub fn is(job: &Key, uid: Uid) -> bool {
        job.name.starts_with(Canary::PREFIX) && *job.name == Canary::name(uid)
    }
}

impl StopCondition {
    /// Returns its probe.
    pub fn probe(&self) -> Probe {
        let kind = if self.query.is_some() { ProbeKind::Prometheus } else { ProbeKind::Http };
        Probe { kind, name: Arc::clone(&self.name) }
    }
}

impl JobScope {
    /// Whether a job of this namespace, which holds this quota, may be hit.
    pub fn includes(&self, namespace: &Arc<str>, charge: Option<&Charge>) -> bool {
        let is_in = |queues: &[Arc<str>]| {
            charge.is_some_and(|it| queues.contains(&it.local_queue) || queues.contains(&it.cluster_queue))
        };
        if self.spared_namespaces.contains(namespace) || is_in(&self.spared_queues) {
            return false;
        }
        let has_namespace = self.namespaces.is_empty() || self.namespaces.contains(namespace);
        has_namespace && (self.queues.is_empty() || is_in(&self.queues))
    }
}
