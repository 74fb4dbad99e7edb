//! The real state machine and planner without replicas and network, for tests and benchmarks of scheduling.
//!
//! The caller sets the time and ends jobs. Members start every grant at once.

#[cfg(test)]
mod autoscaler_tests;
pub mod bills;
#[cfg(test)]
mod change_tests;
#[cfg(test)]
mod checkpoint_tests;
#[cfg(test)]
mod data_tests;
#[cfg(test)]
mod demand_tests;
#[cfg(test)]
mod fault_tests;
pub mod faults;
#[cfg(test)]
mod growth_tests;
#[cfg(test)]
mod history_tests;
pub mod idle;
#[cfg(test)]
mod idle_tests;
#[cfg(test)]
mod kueue_tests;
#[cfg(test)]
mod pool_tests;
#[cfg(test)]
mod pull_tests;
#[cfg(test)]
mod replica_tests;
#[cfg(test)]
mod resource_quota_tests;
#[cfg(test)]
mod site_tests;
pub(crate) mod spot;
#[cfg(test)]
mod spot_tests;
#[cfg(test)]
mod stop_tests;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use muster_core::State;
use muster_forecast::next_plan;
use muster_model::*;
use muster_placement::View;
use muster_proto::log::FEATURE_LEVEL;
use serde_json::{Value, json};

use crate::base::EPOCH_MS;
use crate::clients::put;
use crate::clients::queues::{GPU, object, uid_of, validated};
use crate::invariants::{check_quotas, job_change, moves_attempts};

const AGENT: Incarnation = Incarnation { folder: 1, boot: 1 };
const NODE: Resources = Resources { gpu_milli: 8_000, cpu_milli: 96_000, memory_bytes: 1 << 40 };
/// The most cycles and victims that one change may cause.
const CYCLES_MAX: usize = 100_000;
const VICTIMS_MAX: usize = 10_000;

#[derive(Clone)]
pub struct Fleet {
    pub state: State,
    pub now: TimeMs,
    /// The jobs and shares that have started since the caller last cleared this list.
    pub started: Vec<Key>,
    /// Whether each entry is checked against S9, which takes time in proportion to all jobs.
    is_checked: bool,
    /// Whether the pods of new grants never become ready.
    are_pods_stuck: bool,
    granted: Vec<Key>,
    view: View,
}

impl Default for Fleet {
    fn default() -> Fleet {
        let mut fleet = Fleet {
            state: State::new(1),
            now: TimeMs(EPOCH_MS),
            started: Vec::new(),
            is_checked: cfg!(test),
            are_pods_stuck: false,
            granted: Vec::new(),
            view: View::new([].iter(), Revision(0)),
        };
        fleet.commit(Command::RaiseFeatureLevel { level: FEATURE_LEVEL });
        fleet.apply([object("Namespace", "default", &json!({}))]);
        fleet
    }
}

impl Fleet {
    /// Adds a ready member with Nodes of eight GPUs. Its name is also its region, and its labels `site` and `pool`.
    pub fn join(&mut self, name: &str, nodes: u32, usd_per_gpu_hour: u64) {
        self.join_at(name, Location::region("onprem", name), PriceClass::OnPrem, nodes);
        self.set_price(name, usd_per_gpu_hour);
    }

    fn join_at(&mut self, name: &str, location: Location, price_class: PriceClass, nodes: u32) {
        let (member, uid) = (MemberName::new(name), uid_of(&Key::cluster(name)));
        let token = JoinTokenSpec {
            hash: DocumentHash(uid.0),
            member: member.clone(),
            expires: self.now.plus(DurationMs::HOUR),
        };
        self.create(&Key::new(kinds::JOIN_TOKEN, "", &format!("{:032x}", uid.0)), Spec::JoinToken(token));
        let spec = ClusterSpec {
            price_class,
            backend: Backend::Simulated,
            labels: ["site", "pool"].map(|key| (key.into(), name.into())).into(),
            ..ClusterSpec::new(location)
        };
        self.commit(Command::Join(Join {
            token: DocumentHash(uid.0),
            member: member.clone(),
            certificate_from: self.now,
            uid,
            spec,
            document: Document::default(),
        }));
        self.resize(name, nodes);
        self.commit(Command::SetReady { member, ready: true });
    }

    /// Creates or replaces objects. Panics if one is invalid.
    pub fn apply(&mut self, documents: impl IntoIterator<Item = Value>) {
        for document in documents {
            let mut put = validated(document).unwrap_or_else(|errors| panic!("{errors}"));
            if self.state.get(&put.key).is_some() {
                put.mode = PutMode::Replace(Precondition::default());
            }
            self.commit(Command::Put(Box::new(put)));
        }
    }

    /// Creates a job without validating a document.
    pub fn submit(&mut self, name: &str, spec: impl Into<Arc<JobSpec>>) {
        self.create(&Key::job("default", name), Spec::Job(spec.into()));
    }

    /// Plans until nothing is left to decide. Panics if the state machine rejects a part of a plan.
    pub fn settle(&mut self) {
        for _ in 0..CYCLES_MAX {
            self.start_granted();
            let Some(plan) = next_plan(&mut self.view, self.now) else {
                assert!(!self.view.wants_plan(self.now), "the planner repeats empty cycles");
                return;
            };
            let answer = self.commit(Command::CommitPlan(plan));
            assert!(matches!(&answer, Answer::Planned(plan) if plan.rejected.is_empty()), "{answer:?}");
        }
        panic!("the planner does not come to rest");
    }

    /// Ends the attempt of a job or share. It succeeds unless it was told to stop.
    pub fn end(&mut self, key: &Key) {
        let is_stopping = self.attempt(key).is_some_and(Attempt::is_stopping);
        let outcome = if is_stopping { AttemptOutcome::Stopped } else { AttemptOutcome::Succeeded };
        self.report(key, ReportedState::Ended { outcome, exit_code: Some(0), at: self.now });
    }

    /// Publishes the status of the queues, moves the clock and fires the timers.
    pub fn advance(&mut self, by: DurationMs) {
        let queues = self.state.quotas().published().cloned().collect();
        self.commit(Command::RefreshQueues(RefreshQueues { queues, jobs: Vec::new() }));
        self.now = self.now.plus(by);
        self.commit(Command::Expire { limit: 1_000 });
    }

    pub fn attempt(&self, key: &Key) -> Option<&Attempt> {
        self.state.get(key)?.attempt()
    }

    /// Returns the jobs and shares that their queues have told to stop.
    pub fn victims(&self) -> Vec<Key> {
        let quotas = self.state.quotas();
        let queues = quotas.published().filter(|key| key.is(kinds::CLUSTER_QUEUE) && quotas.has_handovers());
        let holders = queues.flat_map(|queue| quotas.holders(&queue.name));
        let mut all: Vec<Key> = holders
            .filter(|job| job.attempt().is_some_and(Attempt::is_stopping))
            .map(|job| job.key.clone())
            .collect();
        all.sort();
        all
    }

    /// Plans and ends victims until none is left.
    pub fn end_victims(&mut self) {
        for _ in 0..VICTIMS_MAX {
            self.settle();
            let Some(victim) = self.victims().pop() else { return };
            self.end(&victim);
        }
        panic!("the preemptions form a cycle");
    }

    fn resize(&mut self, member: &str, nodes: u32) {
        self.reshape(member, NODE, nodes);
    }

    fn reshape(&mut self, member: &str, allocatable: Resources, nodes: u32) {
        self.commit(Command::ChangeCapacity(capacity(member, allocatable, nodes)));
    }

    fn set_price(&mut self, member: &str, usd: u64) {
        let price = json!({
            "provider": "onprem", "region": member, "gpuModel": "A100",
            "onDemand": usd.to_string(), "source": "invented", "asOf": self.now.to_string(),
        });
        self.apply([object("PriceBook", member, &json!({"compute": [price]}))]);
    }

    fn create(&mut self, key: &Key, spec: Spec) {
        self.commit(put(key, PutMode::Create { uid: uid_of(key) }, spec, None));
    }

    fn start_granted(&mut self) {
        for key in std::mem::take(&mut self.granted) {
            self.report(&key, ReportedState::Accepted);
            if !self.are_pods_stuck {
                self.report(&key, ReportedState::Running { since: self.now });
            }
            self.started.push(key);
        }
    }

    fn report(&mut self, key: &Key, state: ReportedState) -> Option<Answer> {
        let job = self.state.get(key)?.job()?;
        let count = self.attempt(key)?.assignment.claims.iter().map(|claim| claim.pods).sum();
        let mut pods = PodCounts { active: 0, ready: 0, ..job.pods };
        match state {
            ReportedState::Running { .. } => (pods.active, pods.ready) = (count, count),
            ReportedState::Ended { outcome: AttemptOutcome::Succeeded, .. } => pods.succeeded += count,
            _ => {}
        }
        let completed_indexes = Arc::clone(&job.completed_indexes);
        self.report_pods(key, state, pods, completed_indexes)
    }

    fn report_pods(
        &mut self,
        key: &Key,
        state: ReportedState,
        pods: PodCounts,
        completed_indexes: Arc<str>,
    ) -> Option<Answer> {
        let report = AttemptReport { pods, completed_indexes, ..self.blank_report(key, state)? };
        let member = self.attempt(key)?.assignment.member.clone();
        Some(self.commit(Command::ReportAttempts { member, incarnation: AGENT, reports: vec![report] }))
    }

    fn blank_report(&self, key: &Key, state: ReportedState) -> Option<AttemptReport> {
        let (object, attempt) = self.state.get(key).zip(self.attempt(key))?;
        Some(AttemptReport {
            job: object.job_key(),
            uid: object.meta.uid,
            epoch: attempt.epoch,
            state,
            pods: PodCounts::default(),
            completed_indexes: "".into(),
            index_failures: IndexFailures::default(),
            children: ChildProgress::default(),
            waiting: None,
            closed: Vec::new(),
            gpu_use: None,
            faults: None,
            freed_at: None,
        })
    }

    fn commit(&mut self, command: Command) -> Answer {
        let entry = Entry { time: self.now, command };
        let (applied, mut violations) = (self.state.apply(&entry), Vec::new());
        assert!(!matches!(applied.answer, Answer::Rejected(_)), "{:?}", applied.answer);
        if self.is_checked {
            check_quotas(&entry.command, &applied.events, &self.state, &mut violations);
        }
        assert_eq!(violations, []);
        applied.events.iter().for_each(|event| self.view.update(event));
        let moved = applied.events.iter().filter(|event| moves_attempts(event)).filter_map(job_change);
        self.granted.extend(moved.filter(|change| change.has_attempt()).map(|change| change.key.clone()));
        applied.answer
    }
}

fn capacity(member: &str, allocatable: Resources, nodes: u32) -> CapacityChange {
    CapacityChange {
        member: MemberName::new(member),
        incarnation: AGENT,
        shapes: vec![NodeShape {
            gpu_model: Some(GpuModel::new("A100")),
            allocatable,
            nodes,
            pods: PodRoom::default(),
        }],
        agent_version: "0.1.0".into(),
        agent_level: FEATURE_LEVEL,
        gpu_source: GpuSource::Simulated,
        can_fence: true,
        fence_refusal: "".into(),
        node_labels: NodeLabels::default(),
        trouble: "".into(),
        data_refusal: "".into(),
        capabilities: muster_model::Added::default(),
        file_support: muster_model::FileSupport::default(),
        notices: Notices::default(),
        hardware: muster_model::Added::default(),
    }
}

/// Returns a Job in a LocalQueue, with one of the priorities of [`crate::queues::settings`].
pub fn job(name: &str, queue: &str, pods: u64, gpus: u64, priority: u64) -> Value {
    let container =
        json!({"name": "main", "image": "busybox", "resources": {"limits": {GPU: gpus.to_string()}}});
    let template = json!({"spec": {"restartPolicy": "Never", "containers": [container]}});
    let mut job =
        object("Job", name, &json!({"parallelism": pods, "completions": pods, "template": template}));
    job["metadata"]["labels"] =
        json!({"kueue.x-k8s.io/queue-name": queue, "kueue.x-k8s.io/priority-class": format!("p{priority}")});
    job
}

/// Returns the spec of a valid Job.
pub fn spec_of(job: Value) -> JobSpec {
    match validated(job).map(|put| put.spec) {
        Ok(Spec::Job(spec)) => Arc::unwrap_or_clone(spec),
        other => panic!("not a valid Job: {other:?}"),
    }
}
