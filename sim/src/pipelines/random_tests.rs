//! Random graphs under leader kills, lost answers, preemptions and lost members, against a direct evaluation.

use muster_pipeline::StepState;
use muster_pipeline::samples::{Sample, SampleTask};

use super::*;
use crate::fleet::spot::loss;
use crate::splitmix::SplitMix64;

const SEEDS: u64 = 60;
const FAULTY_TURNS: usize = 400;
const RUN: &str = "random";

/// One task of a random graph, with the positions of earlier ones.
#[derive(Clone, Debug)]
struct Task {
    /// `None` if it fails.
    own: Option<u64>,
    kind: TaskKind,
    numbers: Vec<usize>,
    files: Vec<usize>,
    after: Vec<usize>,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum TaskKind {
    Plain,
    Handler,
    /// It runs if the number of this task is above 4.
    Conditional(usize),
    Loop {
        times: u32,
        parallelism: u32,
    },
}

/// The state and the number of each step that must have a record.
type Ends = BTreeMap<String, (StepState, Option<u64>)>;

fn graph(random: &mut SplitMix64) -> Vec<Task> {
    let mut tasks: Vec<Task> = Vec::new();
    for position in 0..2 + random.index(7) {
        let plain = Vec::from_iter((0..position).filter(|earlier| tasks[*earlier].kind == TaskKind::Plain));
        let kind = match random.below(7) {
            0 => TaskKind::Handler,
            1 if !plain.is_empty() => TaskKind::Conditional(plain[random.index(plain.len())]),
            2 => TaskKind::Loop { times: random.below(6) as u32, parallelism: 1 + random.below(2) as u32 },
            _ => TaskKind::Plain,
        };
        let readable =
            if matches!(kind, TaskKind::Plain | TaskKind::Conditional(_)) { plain } else { Vec::new() };
        let mut some = |all: &[usize]| Vec::from_iter(all.iter().copied().filter(|_| random.below(3) == 0));
        let (numbers, files, after) = (some(&readable), some(&readable), some(&Vec::from_iter(0..position)));
        let own = (random.below(12) > 0).then(|| random.below(10));
        tasks.push(Task { own, kind, numbers, files, after });
    }
    tasks
}

impl Task {
    fn needs(&self) -> impl Iterator<Item = usize> {
        let tested = if let TaskKind::Conditional(tested) = self.kind { Some(tested) } else { None };
        [&self.numbers, &self.files, &self.after].into_iter().flatten().copied().chain(tested)
    }

    fn sample(&self, position: usize) -> SampleTask {
        let program = self.own.map_or("fail".to_owned(), |own| own.to_string());
        let step = |name: &str| SampleTask::step(name, &program).with_gpus(4);
        let mut task = match self.kind {
            TaskKind::Plain => step(&name(position)),
            TaskKind::Handler => step(&name(position)).exit_handler(),
            TaskKind::Conditional(tested) => step(&name(position)).only_if(&name(tested), "> 4"),
            TaskKind::Loop { times, parallelism } => {
                SampleTask::group(&name(position), vec![step(&format!("item{position}")).with_item()])
                    .repeated(times, parallelism)
            }
        };
        task = self.numbers.iter().fold(task, |task, earlier| task.with_number_of(&name(*earlier)));
        task = self.files.iter().fold(task, |task, earlier| task.with_files_of(&name(*earlier)));
        self.after.iter().fold(task, |task, earlier| task.after(&name(*earlier)))
    }
}

fn name(position: usize) -> String {
    format!("t{position}")
}

fn evaluate(tasks: &[Task]) -> Ends {
    let mut ends = Ends::new();
    let mut has_failed: Vec<bool> = Vec::new();
    for (position, task) in tasks.iter().enumerate() {
        if task.kind != TaskKind::Handler && task.needs().any(|need| has_failed[need]) {
            has_failed.push(true);
            continue;
        }
        let number_of = |earlier: usize| ends[&name(earlier)].1.expect("it has succeeded");
        let inputs: u64 = task.numbers.iter().chain(&task.files).map(|earlier| number_of(*earlier)).sum();
        let end = |inputs: u64| {
            task.own
                .map_or((StepState::Failed, None), |own| (StepState::Succeeded, Some((own + inputs) % 10)))
        };
        let own = match task.kind {
            TaskKind::Conditional(tested) if number_of(tested) <= 4 => {
                vec![(name(position), (StepState::Skipped, None))]
            }
            TaskKind::Loop { times, .. } => (0..times)
                .map(|item| (format!("t{position}[{item}]/item{position}"), end(item.into())))
                .collect(),
            _ => vec![(name(position), end(inputs))],
        };
        has_failed.push(own.iter().any(|(_, (state, _))| *state == StepState::Failed));
        ends.extend(own);
    }
    ends
}

impl World {
    fn do_something(&mut self, random: &mut SplitMix64) {
        let running = self.running();
        let pod = (!running.is_empty()).then(|| &running[random.index(running.len())]);
        match (random.below(40), pod) {
            (0, _) => self.kill_leader(random),
            (1, _) => self.lose(MEMBERS[random.index(MEMBERS.len())]),
            (2 | 3, _) => self.restart_lost_members(),
            (4, Some(job)) => self.preempt(job),
            (5 | 6, _) => self.delete_recorded_jobs(),
            (7..=12, Some(job)) => self.end_pod(job),
            (13..=16, _) => self.pass(DurationMs(random.below(3_000))),
            _ => self.serve_badly(random),
        }
        self.tell(Input::Tick);
    }

    /// The last proposals of the old leader may still be committed.
    fn kill_leader(&mut self, random: &mut SplitMix64) {
        let requests = std::mem::take(&mut self.requests);
        self.driver = driver(self.state(), random.bits());
        for request in requests.into_iter().filter(|_| random.below(2) == 0) {
            self.serve(request);
        }
    }

    /// Serves any request. The answer to a proposal may be lost, and the store may be away.
    fn serve_badly(&mut self, random: &mut SplitMix64) {
        let Some(request) = self.requests.remove(random.index(self.requests.len().max(1))) else { return };
        let input = match (self.serve(request), random.below(12)) {
            (Input::ProposalDone { id, .. }, 0) => Input::ProposalDone { id, answer: None },
            (Input::ErrandDone { id, .. }, 0..=2) => Input::ErrandDone { id, done: Done::Unavailable },
            (input, _) => input,
        };
        self.tell(input);
    }

    fn lose(&mut self, member: &str) {
        self.commit(loss(member));
    }

    /// The members come back without their pods.
    fn restart_lost_members(&mut self) {
        let lost = Vec::from_iter(
            self.jobs().filter(|job| job.attempt().is_some_and(|it| it.silence.is_some())).cloned(),
        );
        MEMBERS.iter().for_each(|member| self.connect(member));
        lost.iter().for_each(|job| self.report(job, AttemptOutcome::Lost));
    }

    fn preempt(&mut self, job: &Object) {
        let evictions = vec![Eviction {
            job: job.key.clone(),
            epoch: job.attempt().expect("it runs").epoch,
            message: "".into(),
        }];
        self.commit(Command::CommitPlan(Plan {
            based_on: self.state().revision(),
            evictions,
            ..Plan::default()
        }));
    }

    fn delete_recorded_jobs(&mut self) {
        let records = self.records(RUN);
        let recorded = Vec::from_iter(
            self.jobs().filter(|job| records.contains_key(&step_of(job))).map(|job| job.key.clone()),
        );
        recorded.iter().for_each(|job| self.delete(job));
    }

    /// No step has a Job before the steps that it needs have their records, and no loop has more Jobs than it may.
    fn check(&self, tasks: &[Task], expected: &Ends) {
        let records = self.records(RUN);
        let open =
            Vec::from_iter(self.jobs().map(|job| step_of(job)).filter(|step| !records.contains_key(step)));
        let is_of = |step: &str, position: usize| step.split('[').next() == Some(&name(position));
        for (position, task) in tasks.iter().enumerate() {
            let count = open.iter().filter(|step| is_of(step, position)).count();
            let awaited = expected.keys().filter(|step| task.needs().any(|need| is_of(step, need)));
            assert!(
                count == 0 || awaited.into_iter().all(|step| records.contains_key(step)),
                "t{position} is early"
            );
            let allowed =
                if let TaskKind::Loop { parallelism, .. } = task.kind { parallelism as usize } else { 1 };
            assert!(count <= allowed, "t{position} has {count} Jobs");
        }
    }
}

#[test]
fn random_graphs_end_as_without_faults() {
    let seeds = std::env::var("MUSTER_SEEDS").map_or(SEEDS, |seeds| seeds.parse().expect("a number"));
    for seed in 0..seeds {
        let mut random = SplitMix64(seed);
        let tasks = graph(&mut random);
        let expected = evaluate(&tasks);
        let mut world = World::new(true);
        world.create(
            Sample::new(tasks.iter().enumerate().map(|(at, task)| task.sample(at)).collect())
                .run("default", RUN),
        );
        for _ in 0..FAULTY_TURNS {
            world.do_something(&mut random);
            world.check(&tasks, &expected);
        }
        world.restart_lost_members();
        let message = world.finish(RUN);

        let number = |record: &Record| record.outputs.as_ref()?.parameters["number"].as_u64();
        let ends: Ends = world
            .records(RUN)
            .into_iter()
            .map(|(path, record)| (path, (record.state, number(&record))))
            .collect();
        assert_eq!(ends, expected, "seed {seed}: {tasks:?}");
        let has_failure = expected.values().any(|(state, _)| *state == StepState::Failed);
        assert_eq!(message.contains("has failed"), has_failure, "seed {seed}: {message}");
        assert!(world.successes.values().all(|count| *count == 1), "seed {seed}: {:?}", world.successes);
        assert_eq!(world.state().live_job_count(), 0, "seed {seed}");
    }
}

#[cfg(debug_assertions)]
#[test]
fn mutants_are_caught() {
    mutants::assert_each_is_caught(&[
        ("steps_run_after_failures", random_graphs_end_as_without_faults as fn()),
        ("loops_ignore_parallelism", random_graphs_end_as_without_faults),
        ("new_leaders_repeat_steps", random_graphs_end_as_without_faults),
    ]);
}
