//! Broken Nodes and crashing jobs, and the replay of a trace of faults under a daily gang.

use std::collections::BTreeMap;
use std::sync::Arc;

use muster_model::*;
use serde_json::{Value, json};

use super::{AGENT, Fleet, NODE, capacity, job, spec_of};

/// The only member.
pub const MEMBER: &str = "m";
pub const DAY_MS: u64 = 86_400_000;
const CHECKPOINT_EVERY_MS: u64 = 3_600_000;
const RESTART_MS: u64 = 600_000;

/// The start or end of a server's fault.
#[derive(Clone, Copy, Debug)]
pub struct TraceEvent {
    pub at_ms: u64,
    pub node: u32,
    pub is_start: bool,
    /// Whether the member reports a signal. Otherwise the hub learns of the fault only through a lost pod.
    pub has_signal: bool,
}

/// What the gang of one day went through.
#[derive(Clone, Copy, Debug, Default)]
pub struct Day {
    pub interruptions: u32,
    /// The time of the work that was saved, with hourly checkpoints and restarts of ten minutes.
    pub useful_ms: u64,
}

/// A member whose Nodes fail as a trace says.
pub struct Replay {
    fleet: Fleet,
    origin: TimeMs,
    nodes: u32,
    gang: Arc<JobSpec>,
    /// Whether the member reports signals and lost pods, from which the hub keeps its records.
    reports_faults: bool,
    /// The open faults of each Node that is down.
    down: BTreeMap<u32, Vec<TraceEvent>>,
}

impl Replay {
    pub fn new(nodes: u32, gang_nodes: u32, reports_faults: bool) -> Replay {
        let fleet = Fleet::of_nodes(nodes);
        let gang = Arc::new(spec_of(gang("daily", gang_nodes.into(), 8)));
        Replay { origin: fleet.now, fleet, nodes, gang, reports_faults, down: BTreeMap::new() }
    }

    /// Runs a new gang for one day of a sorted trace. Faults at the same moment are one interruption.
    pub fn day(&mut self, number: u64, trace: &[TraceEvent]) -> Day {
        let key = Key::job("default", &format!("day-{number}"));
        self.fleet.submit(&key.name, self.gang.clone());
        self.fleet.settle();
        let mut day = Day::default();
        for events in
            trace.chunk_by(|one, next| one.at_ms == next.at_ms).filter(|it| it[0].at_ms / DAY_MS == number)
        {
            self.fleet.now = self.origin.plus(DurationMs(events[0].at_ms));
            events.iter().for_each(|event| self.take(*event));
            if let Some(node) =
                self.fleet.nodes_of(&key).into_iter().find(|node| self.down.contains_key(node))
            {
                day.interruptions += 1;
                day.useful_ms += self.worked_ms(&key) / CHECKPOINT_EVERY_MS * CHECKPOINT_EVERY_MS;
                self.fleet.end_by(
                    &key,
                    PodFaultKind::Lost,
                    self.reports_faults.then_some(node),
                    AttemptOutcome::Stopped,
                );
            }
            self.fleet.settle();
        }
        self.fleet.now = self.origin.plus(DurationMs((number + 1) * DAY_MS));
        day.useful_ms += self.worked_ms(&key);
        self.fleet.end(&key);
        day
    }

    fn worked_ms(&self, key: &Key) -> u64 {
        let attempt = self.fleet.attempt(key).expect("enough Nodes are up");
        self.fleet.now.since(attempt.granted_at).0.saturating_sub(RESTART_MS)
    }

    fn take(&mut self, event: TraceEvent) {
        let open = self.down.entry(event.node).or_default();
        if event.is_start {
            open.push(event);
        } else {
            open.pop();
        }
        if open.is_empty() {
            self.down.remove(&event.node);
            self.fleet.commit(judge(MEMBER, event.node, NodeRuling::Release));
        }
        let mut change = capacity(MEMBER, NODE, 1);
        let up = change.shapes[0].clone();
        let down = NodeShape { allocatable: Resources::default(), ..up.clone() };
        change.shapes = (0..self.nodes)
            .map(|node| if self.down.contains_key(&node) { down.clone() } else { up.clone() })
            .collect();
        let signalled = self.down.values().flatten().filter(|fault| fault.has_signal && self.reports_faults);
        Arc::make_mut(&mut change.hardware).signals =
            signalled.map(|fault| signal(fault.node, TimeMs(fault.at_ms))).collect();
        self.fleet.commit(Command::ChangeCapacity(change));
    }
}

impl Fleet {
    /// Returns a fleet of one member.
    pub fn of_nodes(nodes: u32) -> Fleet {
        let mut fleet = Fleet::default();
        fleet.join(MEMBER, nodes, 1);
        fleet
    }

    pub fn health(&self) -> &NodeHealth {
        &self
            .state
            .get(&Key::cluster(MEMBER))
            .and_then(|it| it.cluster())
            .expect("it has joined")
            .status
            .health
    }

    /// Leaves a fault in the record of an open Node.
    pub fn blame(&mut self, node: u32) {
        self.now = self.now.plus(DurationMs(1));
        self.commit(judge(MEMBER, node, NodeRuling::Quarantine));
        self.commit(judge(MEMBER, node, NodeRuling::Release));
    }

    /// Runs jobs that crash wherever they start.
    pub fn run_crashing_jobs(&mut self, count: u32) {
        let spec = Arc::new(spec_of(gang("crash", 1, 1)));
        for number in 0..count {
            let key = Key::job("default", &format!("crash-{number}"));
            self.now = self.now.plus(DurationMs::from_secs(1));
            self.submit(&key.name, spec.clone());
            self.settle();
            self.end_by(&key, PodFaultKind::Crash, self.nodes_of(&key).pop(), failure());
        }
    }

    pub(super) fn nodes_of(&self, key: &Key) -> Vec<u32> {
        self.attempt(key)
            .iter()
            .flat_map(|attempt| &attempt.assignment.claims)
            .map(|claim| claim.node)
            .collect()
    }

    /// Ends an attempt after one fault.
    pub(super) fn end_by(
        &mut self,
        key: &Key,
        kind: PodFaultKind,
        node: Option<u32>,
        outcome: AttemptOutcome,
    ) {
        let state = ReportedState::Ended { outcome, exit_code: Some(1), at: self.now };
        let Some(report) = self.blank_report(key, state) else { return };
        let mut faults = AttemptFaults::default();
        faults.push(kind, node);
        let reports = vec![AttemptReport { faults: Some(Arc::new(faults)), ..report }];
        self.commit(Command::ReportAttempts { member: MemberName::new(MEMBER), incarnation: AGENT, reports });
    }
}

/// Returns a Job without a queue whose pods restart together.
pub fn gang(name: &str, pods: u64, gpus: u64) -> Value {
    let mut job = job(name, "", pods, gpus, 0);
    job["metadata"] = json!({"name": name, "annotations": {"muster.sh/gang-restart": "true"}});
    job["spec"]["completionMode"] = json!("Indexed");
    job
}

pub(crate) fn judge(member: &str, node: u32, ruling: NodeRuling) -> Command {
    Command::JudgeNode(Box::new(JudgeNode {
        member: MemberName::new(member),
        node: format!("{member}-{node}").into(),
        ruling,
        reason: "".into(),
        principal: Principal::new("admin"),
    }))
}

pub(super) fn signal(node: u32, since: TimeMs) -> NodeSignal {
    NodeSignal { node, message: "XID 79".into(), since, may_be_old: false }
}

pub(super) fn failure() -> AttemptOutcome {
    AttemptOutcome::Failed(FinishReason { reason: "BackoffLimitExceeded".into(), message: "".into() })
}
