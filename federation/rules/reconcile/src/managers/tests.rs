//! The dispatcher on a real state, with a manager whose writes pass admission, and a planner whose answer the test sets.

use std::collections::VecDeque;
use std::sync::Arc;

use muster_admission::{Author, Base, Tracking, User, Write, admit};
use muster_core::State;
use muster_kubeapi::access::Identity;
use muster_kubeapi::kinds::dispatch::{self, MANAGERS, ORIGIN, STOP_REQUEST, Stage};
use muster_kubeapi::kinds::render;
use muster_model::{
    Answer, Assignment, Attempt, Command, DurationMs, Entry, Epoch, GrantPolicy, Job, Key, MemberName,
    MicroUsd, Object, Principal, Status, TimeMs, kinds, level,
};
use serde_json::{Value, json};

use super::dispatcher::{HEAD_START, PAUSE_AFTER_REFUSAL};
use super::facts::{EVICTED_BY_MANAGER, Facts};
use super::jobs::{HAND_BACK_AFTER, Next, SHORTEST_RUN, follow};
use super::lines::TURN;
use super::{Dispatcher, Input, Outlook, Output, leave, with_stop_request, withdraw};
use crate::samples::NOW;
use crate::writes::{self, Uids, stored_kind};

const SECOND: DurationMs = DurationMs::from_secs(1);

struct World {
    state: State,
    dispatcher: Dispatcher,
    now: TimeMs,
    uids: Uids,
    outlook: fn(String) -> Outlook,
}

fn workload_key(job: &str) -> Key {
    Key::new(kinds::WORKLOAD, "a", &format!("job-{job}-0a1b2"))
}

fn template() -> Value {
    json!({"spec": {"restartPolicy": "Never", "containers": [{"name": "m", "image": "i", "command": ["c"]}]}})
}

impl World {
    fn new() -> World {
        let dispatcher = Dispatcher::default();
        let mut world = World {
            state: State::new(1),
            dispatcher,
            now: NOW,
            uids: Uids::new(1),
            outlook: Outlook::Starts,
        };
        world.apply(Command::RaiseFeatureLevel { level: level::MANAGERS });
        world.create("admin", Key::namespace("a"), json!({})).unwrap();
        world
    }

    fn apply(&mut self, command: Command) -> Answer {
        self.state.apply(&Entry { time: self.now, command }).answer
    }

    fn create(&mut self, name: &str, key: Key, mut object: Value) -> Result<(), String> {
        object["metadata"]["name"] = json!(&*key.name);
        if !key.namespace.is_empty() {
            object["metadata"]["namespace"] = json!(&*key.namespace);
        }
        let identity = Identity { name: name.to_owned(), groups: vec![MANAGERS.to_owned()] };
        let user = User {
            identity: &identity,
            principal: Principal::new(name),
            policies: None,
            is_administrator: false,
            is_dry_run: false,
            object_max_bytes: usize::MAX,
        };
        let base = Base::New { uid: self.uids.generate(), idempotency: None };
        let write = Write { kind: stored_kind(&key), key, object, base, tracking: Tracking::None };
        let accepted =
            admit(&self.state, &Author::User(user), write).result.map_err(|refusal| refusal.reason())?;
        match self.apply(Command::Put(Box::new(accepted.put))) {
            Answer::Rejected(rejection) => Err(rejection.to_string()),
            _ => Ok(()),
        }
    }

    fn offer_as(&mut self, manager: &str, key: Key, priority: i32, annotations: &Value) {
        let spec =
            json!({"priority": priority, "podSets": [{"name": "main", "count": 1, "template": template()}]});
        let metadata = json!({"labels": {ORIGIN: "multikueue"}, "annotations": annotations});
        self.create(manager, key, json!({"metadata": metadata, "spec": spec, "status": {}})).unwrap();
    }

    fn offer(&mut self, job: &str) {
        self.offer_as("vision", workload_key(job), 0, &json!({}));
    }

    /// Creates the job as a manager does. With no completions, it finishes at once.
    fn send(&mut self, job: &str, completions: u32) -> Result<(), String> {
        let labels =
            json!({ORIGIN: "multikueue", "kueue.x-k8s.io/prebuilt-workload-name": &*workload_key(job).name});
        let spec = json!({"suspend": true, "completions": completions, "ttlSecondsAfterFinished": 0, "template": template()});
        self.create("vision", Key::job("a", job), json!({"metadata": {"labels": labels}, "spec": spec}))
    }

    fn with_job(completions: u32) -> World {
        let mut world = World::new();
        world.offer("one");
        world.pass(HEAD_START);
        world.send("one", completions).unwrap();
        world.pass(SECOND);
        world
    }

    fn ask_for_stop(&mut self, key: &Key) {
        let workload = self.get(key);
        let sent = json!({"conditions": [{"type": STOP_REQUEST, "status": "True", "reason": "Any", "message": "Preempted"}]});
        let changed =
            with_stop_request(&render::value(stored_kind(key), &workload), &sent, self.now).unwrap();
        let put = writes::replace(&workload, changed, &self.state).unwrap();
        self.apply(Command::Put(Box::new(put)));
    }

    /// Lets time pass, and makes several passes.
    fn pass(&mut self, time: DurationMs) {
        self.now = self.now.plus(time);
        for _ in 0..3 {
            let state = self.state.clone();
            let mut outputs = VecDeque::from(self.dispatcher.step(&state, Input::Pass, self.now));
            while let Some(output) = outputs.pop_front() {
                match output {
                    Output::Ask(question) => {
                        let answer =
                            Input::Answer(question, (self.outlook)("the planner's reason".to_owned()));
                        outputs.extend(self.dispatcher.step(&state, answer, self.now));
                    }
                    Output::Write { commands, .. } => {
                        for command in commands {
                            let answer = self.apply(command);
                            assert!(!matches!(answer, Answer::Rejected(_)), "{answer:?}");
                        }
                    }
                    Output::Refused { reason, .. } => panic!("{reason}"),
                }
            }
        }
    }

    fn get(&self, key: &Key) -> Arc<Object> {
        self.state.load(key).unwrap()
    }

    fn facts(&self, job: &str) -> Facts {
        Facts::of(&self.get(&workload_key(job)))
    }

    fn stages(&self, jobs: &[&str]) -> String {
        Vec::from_iter(jobs.iter().map(|job| self.facts(job).stage.word())).join(" ")
    }

    fn job(&self, name: &str) -> Job {
        self.get(&Key::job("a", name)).job().unwrap().clone()
    }

    /// Returns the next step for the job `one` if it had this change.
    fn next_if(&self, change: impl FnOnce(&mut Job)) -> Next {
        let mut object = Object::clone(&self.get(&Key::job("a", "one")));
        let Status::Job(job) = &mut object.status else { panic!("a job") };
        change(job);
        follow(&self.facts("one"), Some(&object), &self.state, self.now).unwrap()
    }
}

fn attempt() -> Box<Attempt> {
    let assignment = Assignment {
        charge: None,
        member: MemberName::new("m"),
        claims: Vec::new(),
        gpu_model: None,
        requests: Vec::new(),
        hourly: MicroUsd(0),
        one_off: Vec::new(),
        policy: GrantPolicy::default(),
        after: Vec::new(),
        because: "".into(),
        data: Vec::new(),
    };
    Box::new(Attempt::new(Epoch(1), assignment, NOW))
}

#[test]
fn a_queue_admits_one_workload_at_a_time_by_priority() {
    let mut world = World::new();
    world.offer("old");
    world.pass(SECOND);
    assert_eq!(world.stages(&["old"]), "Pending", "other workers have a head start");
    world.offer_as("vision", workload_key("urgent"), 5, &json!({}));
    world.outlook = Outlook::Waits;
    world.pass(HEAD_START);
    assert_eq!(world.facts("old").message, "the planner's reason");
    assert_eq!(world.send("old", 1).map_err(|why| why.contains("is not admitted")), Err(true));

    world.outlook = Outlook::Starts;
    world.pass(SECOND);
    assert_eq!(world.stages(&["old", "urgent"]), "Pending Admitted");
    world.send("urgent", 0).unwrap();
    world.pass(SECOND);
    assert_eq!(world.stages(&["old", "urgent"]), "Admitted Admitted");
    assert_eq!(world.get(&workload_key("old")).meta.generation, 1, "the spec is unchanged");
}

#[test]
fn an_absent_manager_holds_up_only_itself() {
    let mut world = World::new();
    world.offer("first");
    world.pass(HEAD_START);
    world.offer("second");
    world.offer_as("speech", workload_key("other"), 0, &json!({}));
    world.pass(HEAD_START);
    assert_eq!(world.stages(&["first", "second", "other"]), "Admitted Pending Pending");
    world.pass(TURN);
    world.pass(DurationMs::HOUR);
    assert_eq!(world.stages(&["first", "second", "other"]), "Admitted Pending Admitted");
}

#[test]
fn machines_are_rented_for_one_job_at_a_time() {
    let mut world = World::with_job(1);
    world.offer("two");
    world.outlook = Outlook::Rents;
    world.pass(TURN);
    assert!(world.facts("two").message.contains("an earlier job"));
    world.outlook = Outlook::Starts;
    world.pass(SECOND);
    assert_eq!(world.stages(&["one", "two"]), "Admitted Admitted");
}

#[test]
fn only_a_job_that_has_never_had_a_place_is_handed_back() {
    let mut world = World::with_job(1);
    assert!(!world.job("one").spec.suspend);
    world.pass(HAND_BACK_AFTER);
    assert_eq!(world.stages(&["one"]), "Admitted", "the planner is about to start it");
    assert!(matches!(world.next_if(|job| job.attempts = 1), Next::Nothing));

    world.outlook = Outlook::Waits;
    world.pass(TURN);
    assert_eq!(world.stages(&["one"]), "Evicted");
    assert!(world.job("one").spec.suspend);
}

#[test]
fn a_managers_eviction_is_reported_after_the_pods_have_ended() {
    let mut world = World::with_job(1);
    let shown = |world: &World| {
        let key = Key::job("a", "one");
        render::value(stored_kind(&key), &world.get(&key))["status"]["startTime"].clone()
    };
    assert!(shown(&world).is_string(), "a start time that came and went would be invalid at the manager");
    world.ask_for_stop(&workload_key("one"));
    let Next::Write(suspension) = world.next_if(|_| {}) else { panic!("it is suspended") };
    world.apply(*suspension);
    assert!(matches!(world.next_if(|job| job.attempt = Some(attempt())), Next::Nothing));

    world.pass(SECOND);
    let body = render::body(&world.get(&workload_key("one")));
    assert!(body["status"].to_string().contains(EVICTED_BY_MANAGER));
    assert!(shown(&world).is_null());
}

#[test]
fn only_the_first_job_of_a_workload_runs() {
    let mut world = World::with_job(1);
    world.apply(writes::delete(&world.get(&Key::job("a", "one"))));
    world.send("one", 1).unwrap();
    assert!(world.job("one").spec.suspend);
    world.pass(SECOND);
    assert_eq!(world.stages(&["one"]), "Evicted");
}

#[test]
fn a_finished_job_waits_for_its_manager_and_then_makes_room() {
    let mut world = World::with_job(0);
    assert_eq!((world.facts("one").stage, world.job("one").spec.ttl_after_finished), (Stage::Admitted, None));
    world.pass(SHORTEST_RUN);
    assert_eq!(world.stages(&["one"]), "Finished");

    let key = Key::job("a", "one");
    world.apply(Command::Put(Box::new(leave(&world.get(&key), &world.state).unwrap())));
    world.apply(writes::delete(&world.get(&workload_key("one"))));
    world.apply(Command::Collect { limit: 10 });
    assert!(!dispatch::belongs_to(&world.get(&key), &Principal::new("vision")));
    assert_eq!(world.job("one").spec.ttl_after_finished, Some(DurationMs(0)));

    world.offer("one");
    world.pass(HEAD_START);
    world.send("one", 1).unwrap();
    assert!(!world.job("one").is_finished());
}

#[test]
fn a_job_goes_with_its_workload() {
    let mut world = World::with_job(1);
    world.apply(writes::delete(&world.get(&workload_key("one"))));
    world.apply(Command::Collect { limit: 10 });
    assert!(world.state.load(&Key::job("a", "one")).is_none());
}

#[test]
fn a_workload_that_cannot_run_says_why_and_holds_up_no_other() {
    let mut world = World::new();
    world.create("dana", Key::job("a", "taken"), json!({"spec": {"template": template()}})).unwrap();
    world.offer("taken");
    world.offer_as("vision", workload_key("group"), 0, &json!({"kueue.x-k8s.io/is-group-workload": "true"}));
    world.offer_as(
        "vision",
        workload_key("set"),
        0,
        &json!({"kueue.x-k8s.io/job-owner-gvk": "apps/v1, Kind=StatefulSet"}),
    );
    world.offer("usual");
    world.pass(HEAD_START);
    for (job, words) in [("taken", "exists at the hub"), ("group", "use a JobSet"), ("set", "this kind")] {
        assert!(world.facts(job).message.contains(words), "{}", world.facts(job).message);
    }
    assert_eq!(world.stages(&["taken", "group", "set", "usual"]), "Pending Pending Pending Admitted");
}

#[test]
fn a_refused_job_is_left_to_other_workers_for_a_while() {
    let mut world = World::new();
    world.offer("one");
    world.pass(HEAD_START);
    world.apply(withdraw(&world.get(&workload_key("one")), "forbidden", world.now));
    world.pass(TURN);
    assert_eq!(world.facts("one").message, "the hub has refused its job: forbidden");
    world.pass(PAUSE_AFTER_REFUSAL);
    assert_eq!(world.stages(&["one"]), "Admitted");
}

#[test]
fn a_leader_worker_set_has_a_group_for_each_admitted_workload() {
    let mut world = World::new();
    let owner = json!({
        "kueue.x-k8s.io/job-owner-gvk": "leaderworkerset.x-k8s.io/v1, Kind=LeaderWorkerSet",
        "kueue.x-k8s.io/job-owner-name": "serve",
        "kueue.x-k8s.io/is-group-workload": "true",
    });
    let key = Key::new(kinds::LEADER_WORKER_SET, "a", "serve");
    let groups = |world: &World| render::body(&world.get(&key))["spec"]["replicas"].clone();
    world.offer_as("vision", workload_key("first"), 0, &owner);
    world.pass(HEAD_START);
    let pod = json!({"spec": {"containers": template()["spec"]["containers"]}});
    let spec = json!({"replicas": 5, "leaderWorkerTemplate": {"workerTemplate": pod}});
    world.create("vision", key.clone(), json!({"spec": spec})).unwrap();
    assert_eq!(groups(&world), 1);

    world.offer_as("vision", workload_key("second"), 0, &owner);
    world.pass(HEAD_START);
    assert_eq!(groups(&world), 2);
    world.ask_for_stop(&workload_key("second"));
    world.pass(SECOND);
    assert_eq!((groups(&world), world.stages(&["second"])), (json!(1), "Evicted".to_owned()));
}

#[test]
fn a_train_job_whose_runtime_differs_here_is_refused() {
    let mut world = World::new();
    world.offer("tune");
    world.pass(HEAD_START);
    let metadata = json!({
        "labels": {ORIGIN: "multikueue"},
        "annotations": {"kueue.x-k8s.io/prebuilt-workload-name": &*workload_key("tune").name},
    });
    let mut job = json!({"metadata": metadata, "spec": {"runtimeRef": {"name": "torch-distributed"}}});
    let key = Key::new(kinds::TRAIN_JOB, "a", "tune");
    let refusal = world.create("vision", key.clone(), job.clone()).unwrap_err();
    assert!(refusal.contains("lacks the image i at the hub"), "{refusal}");
    job["spec"]["trainer"] = json!({"image": "i"});
    world.create("vision", key, job).unwrap();
}

#[test]
#[cfg(debug_assertions)]
fn the_mutants_of_the_dispatcher_are_caught() {
    muster_model::mutants::assert_each_is_caught(&[
        ("workloads_admitted_together", a_queue_admits_one_workload_at_a_time_by_priority),
        ("moved_jobs_are_handed_back", only_a_job_that_has_never_had_a_place_is_handed_back),
        ("evicted_before_pods_end", a_managers_eviction_is_reported_after_the_pods_have_ended),
        ("second_job_of_workload_runs", only_the_first_job_of_a_workload_runs),
    ]);
}
