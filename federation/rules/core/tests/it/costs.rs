//! Costs follow the price: in bookings, Runs, budgets, spread jobs and burst pools.

use std::sync::Arc;

use muster_core::{State, booking_link, check_invariants};
use muster_model::*;

use crate::burst::{pool_key, pool_spec};
use crate::world::*;

fn hour(number: u64) -> TimeMs {
    TimeMs(number * DurationMs::HOUR.0)
}

fn usd(dollars: i64) -> MicroUsd {
    MicroUsd(dollars * 1_000_000)
}

fn total(lines: &[CostLine]) -> MicroUsd {
    lines.iter().map(|line| line.amount).sum()
}

/// A hub at the level of live costs. Assignments cost $8 an hour.
struct Hub(World);

impl Hub {
    fn new() -> Hub {
        let mut world = World::new();
        world.ok(Command::RaiseFeatureLevel { level: level::LIVE_COSTS });
        Hub(world)
    }

    /// Returns the world, whose next entry has this hour.
    fn at(&mut self, number: u64) -> &mut World {
        assert_eq!(check_invariants(&self.0.state), []);
        self.0.now = hour(number).0 - 10;
        &mut self.0
    }

    fn place(&mut self, name: &str, uid: u128, pods: u32, member: &str) {
        self.0.ok(create_job(name, uid, pods, 4));
        assert_eq!(self.0.plan(name, member).placed, 1);
    }

    /// Reports on the attempt of a job or share at an hour.
    fn report(&mut self, at: u64, holder: &Key, state: ReportedState, closed: Vec<PodClaim>) {
        let object = self.0.state.get(holder).cloned().unwrap();
        let attempt = object.attempt().unwrap();
        let report = AttemptReport {
            job: object.job_key(),
            uid: object.meta.uid,
            epoch: attempt.epoch,
            state,
            pods: object.job().unwrap().pods,
            completed_indexes: "".into(),
            index_failures: IndexFailures::default(),
            children: ChildProgress::default(),
            waiting: None,
            closed,
            gpu_use: None,
            faults: None,
            freed_at: None,
        };
        let member = attempt.assignment.member.clone();
        self.at(at).ok(Command::ReportAttempts {
            member,
            incarnation: incarnation(1),
            reports: vec![report],
        });
    }

    fn start(&mut self, at: u64, holder: &Key) {
        self.report(at, holder, ReportedState::Running { since: hour(at) }, Vec::new());
    }

    fn end(&mut self, at: u64, holder: &Key) {
        self.report(at, holder, stopped(at), Vec::new());
    }

    fn epoch(&self, holder: &Key) -> Epoch {
        self.0.state.get(holder).unwrap().attempt().unwrap().epoch
    }

    fn reprice(&mut self, at: u64, holder: &Key, dollars: i64) {
        let price = AttemptPrice { job: holder.clone(), epoch: self.epoch(holder), hourly: usd(dollars) };
        self.at(at).ok(Command::Reprice(Reprice { attempts: vec![price], intents: Vec::new() }));
    }

    fn run(&self, holder: &Key) -> Run {
        let object = self.0.state.get(&Key::run(holder, self.epoch(holder))).unwrap();
        let Status::Run(run) = &object.status else { panic!("{object:?}") };
        Run::clone(run)
    }

    /// Lists the costs that are not booked at an hour, as `NAME DOLLARS`.
    fn open(&self, at: u64) -> Vec<String> {
        self.0.state.open_costs(hour(at)).map(|cost| line(&cost.run)).collect()
    }

    fn bookings(&self) -> Vec<Run> {
        self.ledger().into_iter().map(|booking| booking.run).collect()
    }

    fn ledger(&self) -> Vec<Booking> {
        let mut state = State::new(1);
        let events = self.0.log.iter().flat_map(|entry| state.apply(entry).events);
        events
            .filter_map(|event| if let Event::Booked(booking) = event { Some(*booking) } else { None })
            .collect()
    }

    fn booked(&self) -> Vec<String> {
        self.bookings().iter().map(line).collect()
    }

    fn add_budget(&mut self, name: &str, uid: u128) {
        let spec = BudgetSpec::new(usd(1_000), 80);
        self.0.ok(create(Key::new(kinds::BUDGET, "default", name), uid, Spec::Budget(spec)));
    }

    fn budget(&self, name: &str, at: u64) -> Budget {
        self.0
            .state
            .get(&Key::new(kinds::BUDGET, "default", name))
            .unwrap()
            .budget()
            .unwrap()
            .advanced(hour(at))
    }

    /// Creates a pool, and asks for one member of $20 an hour.
    fn request(&mut self, host: Option<&str>) {
        let Spec::BurstPool(mut spec) = pool_spec(1) else { panic!("no pool") };
        Arc::make_mut(&mut spec).host = PoolHost(host.map(MemberName::new));
        self.0.ok(create(pool_key(), 50, Spec::BurstPool(spec)));
        let request = BurstCommand::Request {
            pool: pool_key(),
            uid: Uid(50),
            hourly: usd(20),
            because: "".into(),
            more: 0,
        };
        self.0.ok(Command::Burst(Box::new(request)));
    }

    /// Creates a pool with one member, which is ready at hour 1.
    fn rent(&mut self, host: Option<&str>) -> Intent {
        self.request(host);
        self.step(1, &[IntentPhase::Applying, IntentPhase::Joining, IntentPhase::Ready]);
        self.intent()
    }

    /// Lets a Kubernetes cluster join as the pool's member.
    fn join(&mut self, member: &MemberName) {
        let Command::ChangeCapacity(mut change) = capacity(member.as_str(), 2) else { panic!("no capacity") };
        change.gpu_source = GpuSource::Kubernetes;
        let ready = Command::SetReady { member: member.clone(), ready: true };
        for command in
            joining(member.as_str(), 30).into_iter().chain([Command::ChangeCapacity(change), ready])
        {
            self.0.ok(command);
        }
    }

    fn remove_member(&mut self, at: u64) {
        self.step(at, &[IntentPhase::Draining, IntentPhase::Destroying, IntentPhase::Gone]);
    }

    fn intent(&self) -> Intent {
        self.0.state.get(&pool_key()).unwrap().burst_pool().unwrap().status.intents[0].clone()
    }

    fn step(&mut self, at: u64, phases: &[IntentPhase]) {
        for to in phases {
            let Intent { id, phase, .. } = self.intent();
            let step = IntentStep { pool: pool_key(), intent: id, from: phase, to: *to, failure: None };
            self.at(at).ok(Command::Burst(Box::new(BurstCommand::Step(step))));
        }
    }

    /// Reports that these Nodes of the member `a` belong to the pool's group.
    fn label_group(&mut self, nodes: &str) {
        let Command::ChangeCapacity(mut change) = capacity("a", 2) else { panic!("no capacity") };
        let label =
            NodeLabel { key: label::NODE_GROUP.into(), value: self.intent().member.0, nodes: nodes.into() };
        change.node_labels = NodeLabels(Arc::new(vec![label]));
        self.0.ok(Command::ChangeCapacity(change));
    }
}

fn stopped(at: u64) -> ReportedState {
    ReportedState::Ended { outcome: AttemptOutcome::Stopped, exit_code: None, at: hour(at) }
}

fn line(run: &Run) -> String {
    format!("{} {}", run.job.name, total(&run.cost))
}

#[test]
fn booking_run_and_budget_follow_the_price() {
    let (mut hub, job) = (Hub::new(), job_key("j"));
    hub.add_budget("early", 60);
    hub.place("j", 100, 1, "a");
    hub.start(1, &job);
    assert_eq!(total(&hub.run(&job).cost_at(hour(2))), usd(8));
    hub.reprice(2, &job, 20);
    hub.reprice(4, &job, 1);
    hub.add_budget("late", 61);
    assert_eq!(hub.budget("late", 5).hourly, usd(1));
    assert_eq!(total(&hub.run(&job).cost_at(hour(5))), usd(49));
    assert_eq!(hub.open(5), ["j 49.00"]);
    hub.end(5, &job);
    assert_eq!(hub.booked(), ["j 49.00"]);
    assert_eq!(hub.budget("early", 9).spent, usd(49));
}

#[test]
fn a_new_budget_starts_at_its_opening_balance() {
    const FEBRUARY: u64 = 31 * 24;
    // The hours of the sum and of the entry, and the dollars one hour after the entry.
    for (summed, created, spent) in [(3, 3, 108), (2, 3, 116), (9, 3, 108), (FEBRUARY - 1, FEBRUARY + 1, 16)]
    {
        let mut hub = Hub::new();
        hub.0.ok(Command::RaiseFeatureLevel { level: level::OPENING_BALANCES });
        hub.place("j", 100, 1, "a");
        hub.start(1, &job_key("j"));
        let settings = BudgetSpec::new(usd(1_000), 80);
        let opening = Added(OpeningBalance { at: hour(summed), spent: usd(100) });
        let spec = Spec::Budget(BudgetSpec { opening, ..settings });
        hub.at(created).ok(create(Key::new(kinds::BUDGET, "default", "team"), 60, spec));
        let budget = hub.budget("team", created + 1);
        assert_eq!((budget.spent, budget.spec), (usd(spent), settings), "summed in hour {summed}");
    }
}

#[test]
fn a_start_and_an_end_that_are_reported_late_get_the_prices_of_their_time() {
    let (mut hub, job) = (Hub::new(), job_key("j"));
    hub.place("j", 100, 1, "a");
    hub.reprice(2, &job, 20);
    hub.report(3, &job, ReportedState::Running { since: hour(1) }, Vec::new());
    assert_eq!(total(&hub.run(&job).cost_at(hour(3))), usd(28));
    hub.reprice(5, &job, 100);
    hub.reprice(6, &job, 200);
    hub.report(7, &job, stopped(4), Vec::new());
    assert_eq!(hub.booked(), ["j 48.00"]);
}

/// Returns the booking of a job that costs N dollars in hour N, from hour 2 to hour 40.
fn booking_with_rising_prices(level: u32) -> Booking {
    let (mut hub, job) = (Hub::new(), job_key("j"));
    hub.0.ok(Command::RaiseFeatureLevel { level });
    hub.place("j", 100, 1, "a");
    hub.start(1, &job);
    for number in 2..40 {
        hub.reprice(number, &job, number.cast_signed());
    }
    hub.end(40, &job);
    hub.ledger().remove(0)
}

#[test]
fn a_booking_records_its_prices_in_the_chain_from_their_level_on() {
    let older = booking_with_rising_prices(level::DETAILED_BOOKINGS - 1);
    assert_eq!(older.accrual, None);
    let mut booking = booking_with_rising_prices(level::DETAILED_BOOKINGS);
    assert_eq!(booking.run.cost, older.run.cost);
    assert_eq!(booking_link(&booking, [0; 32]), booking.chain);
    let Accrual { from, meter } = booking.accrual.as_mut().unwrap();
    assert_eq!(meter.cost(*from, hour(4)), usd(8 + 2 + 3));
    meter.rates[1].since = hour(1);
    assert_ne!(booking_link(&booking, [0; 32]), booking.chain);
}

#[test]
fn the_price_of_an_earlier_attempt_changes_nothing() {
    let (mut hub, job) = (Hub::new(), job_key("j"));
    hub.place("j", 100, 1, "a");
    let price = AttemptPrice { job: job.clone(), epoch: hub.epoch(&job), hourly: usd(99) };
    hub.end(1, &job);
    hub.0.plan("j", "b");
    let late = Command::Reprice(Reprice { attempts: vec![price], intents: Vec::new() });
    assert_eq!(hub.0.apply(late).events, []);
}

#[test]
fn shares_follow_the_price_and_name_the_submission_of_their_job() {
    let (mut hub, job) = (Hub::new(), job_key("j"));
    let mut spec = job_spec(2, 1, false);
    Arc::make_mut(&mut spec).constraints.independent = true;
    hub.at(1).ok(create(job.clone(), 100, Spec::Job(spec)));
    hub.at(2).plan("j", "a");
    let shares: Vec<Key> = hub.0.state.shares_of(&job).map(|share| share.key.clone()).collect();
    shares.iter().for_each(|share| hub.start(2, share));
    hub.reprice(3, &shares[0], 10);
    let spread = |hub: &Hub| hub.0.job("j").unwrap().spread.clone().unwrap();
    assert_eq!(spread(&hub).members[0].hourly, usd(14));
    shares.iter().for_each(|share| hub.end(4, share));
    assert_eq!(hub.booked(), ["j 14.00", "j 8.00"]);
    assert_eq!((spread(&hub).members[0].hourly, spread(&hub).cost), (usd(0), usd(22)));
    let submission = hub.bookings().remove(0).submission.unwrap();
    assert_eq!((&*submission.user, submission.at, submission.requests.gpu_milli), ("dana", hour(1), 1_000));
}

#[test]
fn only_jobs_that_the_hub_creates_belong_to_the_creator_of_their_owner() {
    let mut hub = Hub::new();
    hub.0.ok(create(Key::new(kinds::CRON_JOB, "default", "nightly"), 70, Spec::Opaque));
    let owner = Owner {
        api_version: "batch/v1".into(),
        kind: "CronJob".into(),
        name: "nightly".into(),
        uid: Uid(70),
        controller: true,
        block_deletion: true,
    };
    for (name, uid, principal, user) in [("a", 100, "system:hub", "dana"), ("b", 101, "remi", "remi")] {
        let Command::Put(put) = create_job(name, uid, 1, 1) else { panic!("no put") };
        let put = Put { owners: vec![owner.clone()], principal: Principal::new(principal), ..*put };
        hub.0.ok(Command::Put(Box::new(put)));
        hub.0.plan(name, "a");
        assert_eq!(&*hub.run(&job_key(name)).submission.unwrap().user, user);
    }
}

#[test]
fn a_pool_books_its_cost_beyond_its_jobs_outside_the_budgets() {
    let (mut hub, job) = (Hub::new(), job_key("j"));
    hub.add_budget("team", 60);
    let Intent { id, member, .. } = hub.rent(None);
    hub.join(&member);
    hub.place("j", 100, 1, member.as_str());
    hub.start(2, &job);
    hub.reprice(3, &job, 16);
    let price = IntentPrice { pool: pool_key(), intent: id, hourly: usd(40) };
    hub.at(3).ok(Command::Reprice(Reprice { attempts: Vec::new(), intents: vec![price] }));
    assert_eq!(hub.open(4), ["j 24.00", "spot 56.00"]);
    hub.end(4, &job);
    assert_eq!(hub.open(4), ["spot 56.00"]);
    hub.remove_member(5);
    assert_eq!(hub.booked(), ["j 24.00", "spot 96.00"]);
    assert_eq!(hub.intent().cost, usd(120));
    assert_eq!(hub.budget("team", 9).spent, usd(24));
    assert!(hub.open(6).is_empty());
}

#[test]
fn a_job_that_ends_with_its_terminated_member_is_not_booked_as_overhead_too() {
    let (mut hub, job) = (Hub::new(), job_key("j"));
    let Intent { id, member, .. } = hub.rent(None);
    hub.join(&member);
    hub.place("j", 100, 1, member.as_str());
    hub.start(2, &job);
    let machines = TerminatedMachines(vec!["agent".into()]);
    let termination = Termination { pool: pool_key(), intent: id, machines };
    hub.at(3).ok(Command::Burst(Box::new(BurstCommand::Terminated(termination))));
    assert_eq!(hub.open(3), ["j 8.00", "spot 32.00"]);
    hub.remove_member(4);
    assert_eq!(hub.booked(), ["spot 44.00", "j 16.00"]);
    assert_eq!(hub.intent().cost, usd(60));
}

#[test]
fn a_member_that_never_joins_is_booked_as_overhead() {
    let mut hub = Hub::new();
    hub.request(None);
    hub.step(1, &[IntentPhase::Applying, IntentPhase::Joining]);
    let (from, to) = (IntentPhase::Joining, IntentPhase::Destroying);
    let step =
        IntentStep { pool: pool_key(), intent: hub.intent().id, from, to, failure: Some("late".into()) };
    hub.at(2).ok(Command::Burst(Box::new(BurstCommand::Step(step))));
    hub.step(3, &[IntentPhase::Failed]);
    assert_eq!(hub.booked(), ["spot 40.00"]);
}

#[test]
fn a_node_group_is_paid_for_the_pods_on_its_nodes_even_after_it_has_lost_them() {
    let (mut hub, job) = (Hub::new(), job_key("j"));
    hub.rent(Some("a"));
    hub.label_group("1");
    // One of the two pods runs in the group.
    hub.place("j", 100, 2, "a");
    hub.start(2, &job);
    hub.label_group("");
    let claim = |node| vec![PodClaim { pod_set: 0, node, pods: 1 }];
    hub.report(4, &job, ReportedState::Running { since: hour(2) }, claim(1));
    let exchange = Exchange { job: job.clone(), epoch: hub.epoch(&job), claims: claim(0) };
    hub.at(4).ok(Command::CommitPlan(Plan { exchanges: vec![exchange], ..Plan::default() }));
    hub.remove_member(5);
    hub.end(6, &job);
    assert_eq!(hub.booked(), ["spot 72.00", "j 32.00"]);
}

#[test]
fn an_exchange_after_the_end_of_a_job_takes_nothing_from_the_overhead() {
    let (mut hub, job) = (Hub::new(), job_key("j"));
    hub.0.ok(Command::RaiseFeatureLevel { level: level::NODE_HEALTH });
    let member = hub.rent(None).member;
    hub.join(&member);
    hub.place("j", 100, 1, member.as_str());
    hub.start(2, &job);
    let claim = |node| vec![PodClaim { pod_set: 0, node, pods: 1 }];
    hub.report(3, &job, ReportedState::Running { since: hour(2) }, claim(0));
    let exchange = Exchange { job: job.clone(), epoch: hub.epoch(&job), claims: claim(1) };
    let answer = hub.at(4).ok(Command::CommitPlan(Plan { exchanges: vec![exchange], ..Plan::default() }));
    assert!(matches!(answer, Answer::Planned(planned) if planned.rejected.is_empty()));
    hub.report(5, &job, stopped(3), Vec::new());
    hub.remove_member(6);
    assert_eq!(hub.booked(), ["j 8.00", "spot 92.00"]);
}

#[cfg(debug_assertions)]
#[test]
fn mutants_of_costs_are_caught() {
    mutants::assert_each_is_caught(&[
        ("new_budgets_start_empty", a_new_budget_starts_at_its_opening_balance),
        ("new_price_backdated", booking_run_and_budget_follow_the_price),
        ("pools_pay_for_their_jobs", a_pool_books_its_cost_beyond_its_jobs_outside_the_budgets),
    ]);
}
