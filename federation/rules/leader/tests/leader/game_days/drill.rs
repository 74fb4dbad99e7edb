//! A hub whose two members obey their grants and faults, second by second. All jobs start on `a`.

use std::collections::BTreeMap;
use std::sync::Arc;

use muster_leader::{ChaosFacts, DayPlan, Input, Reading};
use muster_model::*;

use crate::hub::*;

pub struct Drill {
    pub hub: Hub,
    pub facts: ChaosFacts,
    /// The readings of the edge's probes that do not simply hold.
    pub readings: BTreeMap<ProbeKind, Reading>,
    /// How hosts confirm a revert: the delay in ms, and whether the fault missed. With `None` they never do.
    pub reverts: Option<(u64, bool)>,
    /// The attempts as their members know them.
    pub running: BTreeMap<Epoch, (MemberName, AttemptReport)>,
    pub seq: u64,
}

/// A game day with one fault on `a`, and the default probes.
pub fn day(kind: FaultKind, seconds: u64) -> GameDaySpec {
    let targets = TargetChoice::Members { selector: Selector::default(), names: vec![MemberName::new("a")] };
    GameDaySpec {
        faults: vec![GameDayFault::new(kind, DurationMs::from_secs(seconds), targets)],
        probes: ProbeKind::LISTED.to_vec(),
        limits: GameDayLimits {
            members: 1,
            replicas: 1,
            duration: DurationMs::HOUR,
            ..GameDayLimits::default()
        },
        ..GameDaySpec::default()
    }
}

pub fn plain() -> JobSpec {
    JobSpec { active_deadline: None, ..job_spec(PartitionPolicy::Keep) }
}

/// A spread Job with four indexes, two at a time.
pub fn array(policy: PartitionPolicy) -> JobSpec {
    let mut spec = job_spec(policy).with_pods(2);
    spec.completion = Completion { parallelism: 2, completions: Some(4), indexed: true };
    spec.constraints.independent = true;
    spec
}

impl Drill {
    /// Runs these jobs for ten seconds. A name is `NAME` or `NAMESPACE/NAME`.
    pub fn new(jobs: &[(&str, JobSpec)]) -> Drill {
        Drill::of_level(level::FEATURE_LEVEL, jobs)
    }

    pub fn of_level(level: u32, jobs: &[(&str, JobSpec)]) -> Drill {
        let replicas = ["c1", "c2", "c3"].map(Arc::from).to_vec();
        let facts = ChaosFacts { answering: replicas.clone(), replicas, ..ChaosFacts::default() };
        let hub = Hub::of_level(level, &["a", "b"]);
        let mut drill = Drill {
            hub,
            facts,
            readings: BTreeMap::new(),
            reverts: Some((0, false)),
            running: BTreeMap::new(),
            seq: 0,
        };
        let cluster = ClusterSpec {
            backend: Backend::Kubernetes,
            ..ClusterSpec::new(Location::region("onprem", "berlin"))
        };
        drill.put(Key::cluster("a"), Spec::Cluster(cluster));
        drill.close_b(true);
        for (name, spec) in jobs {
            let (namespace, name) = name.split_once('/').unwrap_or(("default", name));
            drill.put(Key::namespace(namespace), Spec::Namespace(NamespaceSpec::default()));
            drill.put(Key::job(namespace, name), Spec::Job(Arc::new(spec.clone())));
        }
        drill.seconds(10);
        drill.close_b(false);
        drill
    }

    /// Creates or replaces an object.
    pub fn put(&mut self, key: Key, spec: Spec) {
        let exists = self.hub.state.get(&key).is_some();
        let Command::Put(mut put) = create(key, spec) else { unreachable!() };
        if exists {
            put.mode = PutMode::Replace(Precondition::default());
        }
        self.apply(Command::Put(put));
    }

    pub fn delete(&mut self, key: Key) {
        let precondition = Precondition::default();
        self.apply(Command::Delete(Delete {
            key,
            precondition,
            propagation: Propagation::Background,
            grace_s: None,
            principal: Principal::new("petra"),
        }));
    }

    pub fn apply(&mut self, command: Command) {
        let (answer, _) = self.hub.apply(command);
        assert!(!matches!(answer, Answer::Rejected(_)), "{answer:?}");
    }

    pub fn close_b(&mut self, on: bool) {
        let principal = Principal::new("petra");
        self.apply(Command::Drain(Drain {
            member: MemberName::new("b"),
            owner: "test".into(),
            on,
            deadline: None,
            principal,
        }));
    }

    /// Stores the game day `d`, and plans it.
    pub fn plan(&mut self, spec: &GameDaySpec) -> DayPlan {
        self.put(Key::game_day("d"), Spec::GameDay(Arc::new(spec.clone())));
        self.hub.step(Input::ChaosFacts(self.facts.clone()));
        self.hub.leader.day_plan("d").unwrap().unwrap()
    }

    pub fn start(&mut self, spec: &GameDaySpec) {
        let DayPlan { uid, plan, hash, .. } = self.plan(spec).runnable().unwrap();
        let start = StartGameDay {
            day: "d".into(),
            uid,
            plan,
            hash,
            approved: Some(hash),
            principal: Principal::new("remi"),
        };
        self.apply(Command::StartGameDay(Box::new(start)));
    }

    pub fn run(&mut self, spec: &GameDaySpec) -> String {
        self.start(spec);
        self.finish()
    }

    /// Waits for the end of the run, and returns its verdict with one line for each impact.
    pub fn finish(&mut self) -> String {
        let limit = self.hub.at + 400_000;
        while self.status().run.is_some() {
            assert!(self.hub.at < limit, "the run does not end");
            self.seconds(1);
        }
        assert_eq!(self.hub.state.open_faults().count(), 0);
        let run = self.status().last.unwrap();
        let ruling = run.ruling().unwrap();
        let mut lines = vec![format!("{}: {}", ruling.verdict.word(), ruling.reason)];
        lines.extend(run.observed.impacts.iter().map(|impact| line(impact)));
        lines.join("\n")
    }

    pub fn status(&self) -> GameDayStatus {
        self.hub.state.get(&Key::game_day("d")).unwrap().game_day().unwrap().status.clone()
    }

    pub fn elect(&mut self) {
        self.hub = Hub::elected(muster_core::State::clone(&self.hub.state), self.hub.at);
    }

    pub fn seconds(&mut self, count: u64) {
        for _ in 0..count {
            self.hub.step(Input::ChaosFacts(self.facts.clone()));
            for probe in
                self.hub.state.running_day().map(|day| day.spec.probes_of(day.run)).unwrap_or_default()
            {
                let reading = self.readings.get(&probe.kind).cloned().unwrap_or(Reading::Holds);
                self.hub.step(Input::Probed { probe, reading });
            }
            self.hub.wait(1_000);
            for member in ["a", "b"] {
                self.play_member(member);
            }
            self.hub.commit();
            self.play_hosts();
        }
    }

    fn now(&self) -> TimeMs {
        TimeMs(START + self.hub.at)
    }

    fn play_hosts(&mut self) {
        let state = Arc::clone(&self.hub.state);
        for object in state.list(&Kind::new(kinds::FAULT), None, None) {
            let fault = object.fault().unwrap();
            let is_due = fault.is_unconfirmed() || (fault.is_open() && !fault.is_wanted());
            let end = fault.aborted.unwrap_or(fault.expires);
            let news = match self.reverts {
                _ if fault.phase == FaultPhase::Pending => FaultNews::Injecting,
                Some((late_ms, missed)) if is_due && self.now().since(end).0 >= late_ms => {
                    FaultNews::Reverted { at: TimeMs(end.0 + late_ms), missed }
                }
                _ => continue,
            };
            let host = fault.spec.target.clone();
            self.apply(Command::ReportFault(ReportFault {
                id: Arc::clone(&object.key.name),
                uid: object.meta.uid,
                host,
                news,
            }));
        }
    }

    fn play_member(&mut self, name: &str) {
        let member = MemberName::new(name);
        let state = Arc::clone(&self.hub.state);
        let fault =
            state.open_faults().filter_map(|it| it.fault()).find(|fault| fault.spec.target.name() == name);
        if fault.is_some_and(|fault| matches!(fault.spec.kind, FaultKind::Partition | FaultKind::ZoneLoss))
            || state.get(&Key::cluster(name)).is_none()
        {
            return;
        }
        for holder in state.jobs_on(&member).filter_map(|key| state.get(key)) {
            if holder.attempt().is_some_and(|attempt| attempt.assignment.member == member) {
                self.play_attempt(holder, fault);
            }
        }
        let own = self.running.values().filter(|(of, _)| *of == member);
        let reports: Vec<_> = own.map(|(_, report)| report.clone()).collect();
        let is_wanted = |report: &AttemptReport| {
            state
                .holder(&report.job, report.uid)
                .and_then(|it| it.attempt())
                .is_some_and(|it| it.epoch == report.epoch)
        };
        self.running.retain(|_, (of, report)| *of != member || is_wanted(report));
        self.send(name, reports);
    }

    /// A fault that kills pods does so in its first second, and they are back in the next one.
    fn play_attempt(&mut self, holder: &Object, fault: Option<&Fault>) {
        let now = self.now();
        let job = holder.job().unwrap();
        let attempt = holder.attempt().unwrap();
        let (_, report) = self
            .running
            .entry(attempt.epoch)
            .or_insert_with(|| (attempt.assignment.member.clone(), first_report(holder, now)));
        let kills = |fault: &Fault| {
            let is_new = fault.phase == FaultPhase::Active { since: TimeMs(now.0 - 1_000) };
            let is_meant =
                fault.spec.options.jobs.as_ref().is_some_and(|jobs| jobs.contains(&holder.meta.uid));
            is_new && is_meant && fault.spec.kind.stop_cause() == Some(StopCause::Lost)
        };
        let killed = u32::from(fault.is_some_and(kills));
        let alive = job.needed_pods(0) - killed;
        report.pods =
            PodCounts { active: alive, ready: alive, failed: report.pods.failed + killed, ..report.pods };
        let end = |outcome| ReportedState::Ended { outcome, exit_code: None, at: now };
        if attempt.is_stopping() {
            report.state = end(AttemptOutcome::Stopped);
        } else if report.pods.failed > job.spec.backoff_limit {
            report.state = end(AttemptOutcome::Failed(FinishReason::backoff_limit()));
        }
    }

    fn send(&mut self, name: &str, reports: Vec<AttemptReport>) {
        self.seq += 1;
        if let Some(session) = self.hub.leader.session_of(&MemberName::new(name)) {
            self.hub.beat(session.0, self.seq);
            self.hub.say(session.0, ToHub::Reports { seq: self.seq, reports });
        } else {
            let ToHub::Hello(mut hello) = hello(name, 1, reports) else { unreachable!() };
            hello.capacity.agent_level = level::FEATURE_LEVEL;
            self.hub.open_session(self.seq, name);
            self.hub.say(self.seq, ToHub::Hello(hello));
        }
        while !self.hub.rounds.is_empty() {
            self.hub.read_done();
        }
    }
}

fn first_report(holder: &Object, since: TimeMs) -> AttemptReport {
    let job = holder.job().unwrap();
    AttemptReport {
        job: holder.job_key(),
        uid: holder.meta.uid,
        epoch: holder.attempt().unwrap().epoch,
        state: ReportedState::Running { since },
        pods: job.pods,
        completed_indexes: Arc::clone(&job.completed_indexes),
        index_failures: IndexFailures::default(),
        children: ChildProgress::default(),
        waiting: None,
        closed: Vec::new(),
        gpu_use: None,
        faults: None,
        freed_at: None,
    }
}

fn line(impact: &Impact) -> String {
    let mut parts =
        vec![format!("{} on {}: {}", impact.subject(), impact.nodes.join(","), impact.fate.word())];
    for (what, time) in
        [("detected", impact.detected), ("placed", impact.placed()), ("running", impact.resumed)]
    {
        parts.extend(time.map(|time| format!("{what} {}", time.since(impact.since).short())));
    }
    parts.push(format!("lost {} GPU-s", impact.lost.gpu_ms / 1000));
    parts.join(", ")
}
