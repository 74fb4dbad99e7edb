//! The runs of pipelines on the real state machine, planner and reconciler. The members and the store are simulated.
//!
//! A step's program is a word: `fail`, `silent`, or a number. It adds its own number, its parameters and those in its
//! input files, and writes the sum's last digit to both of its outputs. A number after `=` changes only its file.

mod cache_tests;
mod lifetime_tests;
mod random_tests;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use muster_core::State;
use muster_forecast::{Engine, Script};
use muster_kubeapi::kinds::{annotation, pipeline_run, render};
use muster_model::{annotation, *};
use muster_pipeline::Record;
use muster_pipeline::results::Listing;
use muster_placement::Memory;
use muster_reconcile::{Config, Done, Driver, Errand, Input, Output, Part};
use serde_json::Value;

use crate::clients::queues::{uid_of, validated};
use crate::fleet::Fleet;
use crate::fleet::spot::restoration;

const MEMBERS: [&str; 2] = ["a", "b"];
const RETENTION: DurationMs = DurationMs::from_secs(24 * 3600);
const TURNS_MAX: usize = 100_000;

type Files = BTreeMap<String, String>;

struct World {
    engine: Engine<Events>,
    driver: Driver,
    /// The driver's requests that were not served yet.
    requests: VecDeque<Output>,
    store: BTreeMap<ContentDigest, Files>,
    capabilities: Capabilities,
    /// The number of times that each step has succeeded, by the name of its Job.
    successes: BTreeMap<Arc<str>, u32>,
}

/// The events that the driver has not seen. Pods run until the world ends them.
#[derive(Default)]
struct Events(Vec<Event>);

impl Script for Events {
    fn pod_time(&mut self, _: &State, _: &Object, _: DurationMs) -> Option<DurationMs> {
        None
    }

    fn observe(&mut self, _: &State, event: &Event) {
        self.0.push(event.clone());
    }
}

impl World {
    fn new(runs_images: bool) -> World {
        let mut fleet = Fleet::default();
        MEMBERS.iter().zip(1..).for_each(|(member, usd)| fleet.join(member, 1, usd));
        let mut world = World {
            engine: Engine::new(&fleet.state, &Memory::with_store(&[]), Events::default()),
            driver: driver(&fleet.state, 0),
            requests: VecDeque::new(),
            store: BTreeMap::new(),
            capabilities: Backend::Process
                .capabilities()
                .with(Capability::Files, true)
                .with(Capability::Images, runs_images)
                .with(Capability::AllPodFields, runs_images),
            successes: BTreeMap::new(),
        };
        MEMBERS.iter().for_each(|member| world.connect(member));
        world
    }

    fn state(&self) -> &State {
        &self.engine.state
    }

    fn connect(&mut self, member: &str) {
        for mut command in restoration(self.state(), member) {
            if let Command::ChangeCapacity(change) = &mut command {
                change.capabilities = Added(self.capabilities);
            }
            self.commit(command);
        }
    }

    fn commit(&mut self, command: Command) {
        let answer = self.engine.commit(command);
        assert!(!matches!(answer, Answer::Rejected(_)), "{answer:?}");
    }

    fn create(&mut self, manifest: Value) {
        self.commit(Command::Put(Box::new(validated(manifest).unwrap_or_else(|errors| panic!("{errors}")))));
    }

    fn delete(&mut self, key: &Key) {
        let (precondition, principal) = (Precondition::default(), Principal::new("petra"));
        self.commit(Command::Delete(Delete {
            key: key.clone(),
            precondition,
            propagation: Propagation::Background,
            grace_s: None,
            principal,
        }));
    }

    /// Lets the planner and the members act, and gives the driver the new state before this input.
    fn tell(&mut self, input: Input<'_>) {
        let now = self.engine.now;
        self.engine.advance(now);
        self.engine.settle();
        let events = std::mem::take(&mut self.engine.script.0);
        let state = Arc::new(self.state().clone());
        self.requests.extend(self.driver.step(Input::StateChanged { state, events: Some(&events) }, now));
        self.requests.extend(self.driver.step(input, now));
    }

    fn serve(&mut self, request: Output) -> Input<'static> {
        match request {
            Output::Read => Input::ReadDone { is_confirmed: true },
            Output::Propose { id, command } => {
                Input::ProposalDone { id, answer: Some(self.engine.commit(*command)) }
            }
            Output::Errand { id, errand } => Input::ErrandDone { id, done: self.run_errand(errand) },
            Output::Refused { reason, .. } => panic!("{reason}"),
        }
    }

    /// Serves the driver until it asks for nothing more.
    fn settle(&mut self) {
        self.tell(Input::Tick);
        for _ in 0..TURNS_MAX {
            let Some(request) = self.requests.pop_front() else { return };
            let input = self.serve(request);
            self.tell(input);
        }
        panic!("the reconciler does not come to rest");
    }

    fn pass(&mut self, time: DurationMs) {
        self.engine.advance(self.engine.now.plus(time));
        self.tell(Input::Tick);
    }

    /// Runs all steps without faults, and returns the run's last message.
    fn finish(&mut self, run: &str) -> String {
        for _ in 0..1_000 {
            self.settle();
            if let Some(message) = pipeline_run::status(self.run(run))["conditions"][0]["message"].as_str() {
                return message.to_owned();
            }
            self.running().iter().for_each(|job| self.end_pod(job));
            self.pass(DurationMs::from_secs(10));
        }
        panic!("the run does not end: {:#?}", self.records(run));
    }

    fn run(&self, name: &str) -> &Object {
        self.state().get(&Key::new(kinds::PIPELINE_RUN, "default", name)).expect("the run exists")
    }

    fn records(&self, run: &str) -> BTreeMap<String, Record> {
        let keys = self.state().dependents(self.run(run).meta.uid).filter(|key| key.is(kinds::STEP_RECORD));
        let records = keys.filter_map(|key| Record::of(self.state().get(key)?));
        records.map(|record| (record.path.clone(), record)).collect()
    }

    fn jobs(&self) -> impl Iterator<Item = &Arc<Object>> {
        self.state().list(&Kind::new(kinds::JOB), None, None)
    }

    fn running(&self) -> Vec<Arc<Object>> {
        let runs = |attempt: &Attempt| {
            attempt.state.started().is_some() && !attempt.is_stopping() && attempt.silence.is_none()
        };
        self.jobs().filter(|job| job.attempt().is_some_and(runs)).cloned().collect()
    }

    /// Runs a step's program, stores its outputs, and reports its end, as a member does.
    fn end_pod(&mut self, job: &Object) {
        let container = render::body(job)["spec"]["template"]["spec"]["containers"][0].take();
        let program = container["command"][2].as_str().expect("a program");
        let arguments = container["args"].as_array().into_iter().flatten().skip(2);
        let inputs: u64 =
            arguments.map(|argument| self.value_of(job, argument.as_str().expect("a text"))).sum();
        if program == "fail" {
            let reason = FinishReason { reason: "BackoffLimitExceeded".into(), message: "".into() };
            return self.report(job, AttemptOutcome::Failed(reason));
        }
        let (own, in_file) = program.split_once('=').unwrap_or((program, "0"));
        if let (Ok(own), Ok(in_file)) = (own.parse::<u64>(), in_file.parse::<u64>()) {
            let number = (own + inputs) % 10;
            let files = [("number", number), ("files", number + in_file)]
                .map(|(name, value)| (name.to_owned(), value.to_string()));
            self.store_tree(files.into(), TreePurpose::Output(output_of(job)));
        }
        *self.successes.entry(Arc::clone(&job.key.name)).or_default() += 1;
        self.report(job, AttemptOutcome::Succeeded);
    }

    /// Returns a parameter, or the number in an input file, which the hub must still keep.
    fn value_of(&self, job: &Object, argument: &str) -> u64 {
        let Some((variable, path)) = argument.split_once('/') else {
            return argument.parse().expect("a number");
        };
        let inputs = job.job().expect("a job").spec.inputs();
        let input = inputs
            .iter()
            .find(|input| variable.contains(&JobInput::variable(&input.name)))
            .expect("an input");
        assert!(
            self.state().tree(&Key::tree("default", input.data.digest)).is_some(),
            "{} lacks its input",
            job.key
        );
        self.store[&input.data.digest][path].parse().expect("a number")
    }

    fn report(&mut self, job: &Object, outcome: AttemptOutcome) {
        let attempt = job.attempt().expect("an attempt");
        let report = AttemptReport {
            job: job.key.clone(),
            uid: job.meta.uid,
            epoch: attempt.epoch,
            pods: PodCounts {
                succeeded: (outcome == AttemptOutcome::Succeeded).into(),
                ..PodCounts::default()
            },
            state: ReportedState::Ended { outcome, exit_code: Some(0), at: self.engine.now },
            completed_indexes: "".into(),
            index_failures: IndexFailures::default(),
            children: ChildProgress::default(),
            waiting: None,
            closed: Vec::new(),
            gpu_use: None,
            faults: None,
            freed_at: None,
        };
        let (member, incarnation) = (attempt.assignment.member.clone(), attempt.incarnation.clone());
        let incarnation = incarnation.unwrap_or(Incarnation { folder: 1, boot: 1 });
        self.commit(Command::ReportAttempts { member, incarnation, reports: vec![report] });
    }

    fn run_errand(&mut self, errand: Errand) -> Done {
        match errand {
            Errand::Read { root, files } => {
                let tree = &self.store[&root];
                let found = files
                    .into_iter()
                    .filter_map(|name| Some((name.clone(), tree.get(&name)?.clone().into_bytes())));
                Done::Read(Listing { paths: tree.keys().cloned().collect(), files: found.collect() })
            }
            Errand::Compose { parts, .. } => {
                let entry = |part| match part {
                    Part::File { name, text } => (name, text),
                    Part::Copy { name, root, path } => {
                        (if name.is_empty() { path.clone() } else { name }, self.store[&root][&path].clone())
                    }
                };
                let files = parts.into_iter().map(entry).collect();
                Done::Stored { root: self.store_tree(files, TreePurpose::Folder), bytes: 1, file: None }
            }
            Errand::Import(_) => Done::Failed("this world has no buckets".to_owned()),
        }
    }

    fn store_tree(&mut self, files: Files, purpose: TreePurpose) -> ContentDigest {
        let hash = uid_of(&Key::job("", &format!("{files:?}"))).0.to_le_bytes();
        let root = ContentDigest(std::array::from_fn(|at| hash[at % hash.len()]));
        self.store.insert(root, files);
        let upload = Key::upload("default", &format!("{:032x}", self.state().revision().0));
        let open = OpenUpload {
            upload: upload.clone(),
            purpose,
            bytes: 1,
            places: Vec::new(),
            keep: RETENTION,
            quota_bytes: u64::MAX,
            cap_bytes: u64::MAX,
        };
        self.commit(Command::Tree(Box::new(TreeCommand::Open(open))));
        self.commit(Command::Tree(Box::new(TreeCommand::Commit(CommitUpload { upload, root, bytes: 1 }))));
        root
    }
}

fn driver(state: &State, term: u64) -> Driver {
    Driver::new(Arc::new(state.clone()), Config { seed: term.into(), level_of: level::level_of })
}

fn step_of(job: &Object) -> String {
    annotation(job, annotation::PIPELINE_STEP).expect("a step's Job")
}

fn output_of(job: &Object) -> muster_model::Output {
    let attempt = job.attempt().expect("an attempt");
    let mut output = muster_model::Output {
        job: job.key.clone(),
        job_uid: job.meta.uid,
        epoch: attempt.epoch,
        member: attempt.assignment.member.clone(),
        slot: "0".into(),
        pod: Arc::clone(&job.key.name),
        exit_code: Some(0),
        inputs: Added::default(),
        details: Added::default(),
    };
    output.details.name = output.own_name().into();
    output.details.is_kept = Added(true);
    output
}
