//! Carries each client's operations to a replica, and checks the answers.

use std::sync::Arc;

use muster_consensus::{Input as RaftInput, Outcome, ReadOutcome};
use muster_model::{
    Answer, Command, DocumentHash, JobSpec, Key, Object, PutMode, Rejection, Revision, Spec, Uid,
};

use super::World;
use super::event::Event;
use super::pools::for_the_pool;
use crate::base::{REPLICA_NAMES, REPLICAS};
use crate::clients::queue_actions::{relabelled, stop_queue};
use crate::clients::queues::in_random_queue;
use crate::clients::{
    Ask, CHAOS, Client, FOUNDER, IMPORTER, Op, OwnJob, Reply, Request, Response, TryId, book_key, delete,
    edit_job, job_spec, put, random_spread, resized,
};
use crate::invariants::check_read;
use crate::plan::Scenario;
use crate::replicas::{Waiter, index_of};

/// Share of jobs restricted to the burst pool, if there is one.
const POOL_JOBS_PERMILLE: u64 = 100;
/// Share of jobs with independent pods in the scenario `spread-jobs`.
const SPREAD_JOBS_PERMILLE: u64 = 350;
/// Share of the ops on existing jobs that are actions of queue users in the scenario `queues`.
const QUEUE_ACTIONS_PERMILLE: u64 = 400;

impl World {
    /// Starts a client's next op, or retries the unanswered one.
    pub(crate) fn client_turn(&mut self, client: usize, turn: u64) {
        if self.clients[client].turn != turn {
            return;
        }
        if self.clients[client].op.is_none() {
            match self.next_op(client) {
                Some(ask) => self.begin(client, ask),
                None => return self.wake_client(client, 1_000),
            }
        } else {
            let here = &mut self.clients[client];
            if !std::mem::take(&mut here.knows_leader) {
                // No answer came: perhaps another replica leads by now.
                here.leader = here.random.index(REPLICAS);
            }
        }
        self.send_try(client);
    }

    fn next_op(&mut self, client: usize) -> Option<Ask> {
        if client == FOUNDER {
            let commands = &mut self.clients[client].founding;
            let next = (!commands.is_empty()).then(|| commands.remove(0));
            return next.map(|command| Ask::Admin { command });
        }
        if client == CHAOS {
            return self.clients[client].asks.pop_front();
        }
        // A pool whose members were too expensive needs updated prices.
        if client == IMPORTER && (self.clients_work || self.pools.is_some()) {
            return self.next_import();
        }
        if !self.clients_work {
            return None;
        }
        let here = &mut self.clients[client];
        if let Some(resume) = here.resume.take() {
            return Some(resume);
        }
        let usable: Vec<(Key, OwnJob)> = here
            .jobs
            .iter()
            .filter(|(_, job)| job.uid.is_some())
            .map(|(key, job)| (key.clone(), *job))
            .collect();
        let roll = here.random.below(100);
        if usable.is_empty() || roll < 36 {
            return Some(self.new_job(client));
        }
        let newest = usable.len().min(4);
        let (key, job) = here.random.pick(&usable[usable.len() - newest..]).clone();
        if self.scenario == Scenario::Queues && here.random.chance(QUEUE_ACTIONS_PERMILLE) {
            return Some(here.queue_action(key));
        }
        Some(match roll {
            36..49 => Ask::Suspend { key, suspend: true },
            49..67 => Ask::Suspend { key, suspend: false },
            67..77 if !job.uncertain => Ask::Delete { key, uid: job.uid? },
            77..95 if job.is_spread => Ask::Resize { key, parallelism: *here.random.pick(&[1, 2, 5, 60]) },
            _ => Ask::Read { key, known: here.known },
        })
    }

    fn new_job(&mut self, client: usize) -> Ask {
        self.next_serial += 1;
        let serial = self.next_serial;
        let key = Key::job("default", &format!("job-{serial:04}"));
        let submit = DocumentHash(u128::from(serial));
        let mut spec = job_spec(&mut self.clients[client].random, self.scenario);
        if self.pools.is_some() && self.clients[client].random.chance(POOL_JOBS_PERMILLE) {
            spec = for_the_pool(spec);
        }
        if self.scenario == Scenario::SpreadJobs && self.clients[client].random.chance(SPREAD_JOBS_PERMILLE) {
            spec = random_spread(&mut self.clients[client].random, spec);
        }
        if self.scenario == Scenario::Queues {
            spec = in_random_queue(&mut self.clients[client].random, spec);
        }
        self.checks.submits.submitted(submit);
        Ask::Create { key, submit, spec: Arc::new(spec) }
    }

    fn begin(&mut self, client: usize, ask: Ask) {
        if let Ask::Delete { key, .. } = &ask {
            self.checks.acknowledged.delete_asked(key);
        }
        if let Ask::Suspend { key, .. } = &ask {
            self.checks.acknowledged.suspended(key, None);
        }
        if client != FOUNDER {
            self.counts.operations += 1;
        }
        let here = &mut self.clients[client];
        here.next_op += 1;
        if let Some(key) = ask.key() {
            here.jobs.entry(key.clone()).or_default();
        }
        here.op = Some(Op { number: here.next_op, ask, tries: 0, resolved: 0, floors: Vec::new() });
    }

    fn send_try(&mut self, client: usize) {
        let here = &mut self.clients[client];
        let Some(op) = &mut here.op else { return };
        op.tries += 1;
        let histories = &self.checks.histories;
        op.floors.push(op.ask.key().map_or(Revision::default(), |key| histories.floor(key)));
        let id = TryId { client, op: op.number, number: op.tries };
        let request = Request { id, ask: op.ask.clone() };
        let any = matches!(op.ask, Ask::Read { .. });
        let replica = if any { here.random.index(REPLICAS) } else { here.leader };
        // The founder also probes when the hub accepts writes again, so it must retry quickly.
        let patience = if client == FOUNDER { 500 } else { here.random.between(2_500, 6_000) };
        self.trace.line(
            self.now,
            &client_name(client),
            "asks",
            format_args!("{} try {} at {}", request.ask, id.number, REPLICA_NAMES[replica]),
        );
        if let Some(delay) = self.network.datagram()[0] {
            self.queue.push(self.now + delay, Event::Request { replica, request: Box::new(request) });
        }
        self.wake_client(client, patience);
    }

    pub(crate) fn wake_client(&mut self, client: usize, ms: u64) {
        self.clients[client].turn += 1;
        let turn = self.clients[client].turn;
        self.queue.push(self.now + ms, Event::Client { client, turn });
    }

    /// Queues commands for the founder and wakes it.
    pub(crate) fn found(&mut self, commands: Vec<Command>) {
        self.clients[FOUNDER].founding.extend(commands);
        self.wake_client(FOUNDER, 1);
    }

    pub(crate) fn request_arrived(&mut self, replica: usize, request: Request) {
        let Some(process) = &self.replicas[replica].process else { return };
        let leader = process.driver.position().2.map(index_of);
        let any = matches!(request.ask, Ask::Read { .. });
        if !any && !self.replicas[replica].leads() {
            return self.respond(request.id, Reply::Elsewhere(leader));
        }
        match &request.ask {
            Ask::Create { key, submit, spec } => {
                let command = self.create(key, *submit, spec);
                self.propose_for_client(replica, request.id, command);
            }
            Ask::Delete { key, uid } => {
                let command = delete(key, *uid);
                self.propose_for_client(replica, request.id, command);
            }
            Ask::Admin { command } => self.propose_for_client(replica, request.id, command.clone()),
            Ask::RunDay { day } => {
                if !self.run_day(replica, request.id, day) {
                    self.respond(request.id, Reply::TooLate);
                }
            }
            Ask::Resize { .. }
            | Ask::Relabel { .. }
            | Ask::StopQueue { .. }
            | Ask::Suspend { .. }
            | Ask::Read { .. }
            | Ask::Prices(_) => {
                let id = request.id;
                self.requests.insert((replica, self.replicas[replica].life, id), request);
                self.ask(replica, Waiter::Read(id), |token| RaftInput::Read { token });
            }
        }
    }

    fn propose_for_client(&mut self, replica: usize, id: TryId, command: Command) {
        let bytes = self.entry(replica, command);
        self.ask(replica, Waiter::Write(id), |token| RaftInput::Propose { token, bytes });
    }

    fn create(&mut self, key: &Key, submit: DocumentHash, spec: &Arc<JobSpec>) -> Command {
        let uid = Uid(u128::from(self.random.bits()) << 64 | u128::from(self.random.bits()));
        put(key, PutMode::Create { uid }, Spec::Job(Arc::clone(spec)), Some(submit))
    }

    /// Handles a finished read: answers from the state, or continues the op with the value read.
    pub(crate) fn read_ended(&mut self, replica: usize, id: TryId, outcome: ReadOutcome) {
        let life = self.replicas[replica].life;
        let Some(request) = self.requests.remove(&(replica, life, id)) else { return };
        let ReadOutcome::Ready { .. } = outcome else { return self.respond(id, Reply::Elsewhere(None)) };
        let Some(process) = &self.replicas[replica].process else { return };
        let state = process.driver.machine().view().0;
        match request.ask {
            Ask::Read { key, known } => {
                check_read(replica, known, state.revision(), &mut self.checks.found);
                let reply = state.get(&key).map_or(Reply::Gone, |object| Reply::Stored(Arc::clone(object)));
                self.respond(id, reply);
            }
            Ask::Suspend { key, suspend } => {
                self.propose_edit(replica, id, state.get(&key).cloned(), |spec| JobSpec { suspend, ..spec });
            }
            Ask::Resize { key, parallelism } => {
                self.propose_edit(replica, id, state.get(&key).cloned(), |spec| resized(spec, parallelism));
            }
            Ask::Relabel { key, queue, priority } => {
                self.propose_edit(replica, id, state.get(&key).cloned(), |spec| {
                    relabelled(spec, queue, priority)
                });
            }
            Ask::StopQueue { queue, stop } => {
                match state.get(&queue).and_then(|queue| stop_queue(queue, stop)) {
                    Some(command) => self.propose_for_client(replica, id, command),
                    None => self.respond(id, Reply::Done),
                }
            }
            Ask::Prices(prices) => {
                let book = state.get(&book_key()).cloned();
                if let Some(command) = self.import(&prices, book.as_deref()) {
                    self.propose_for_client(replica, id, command);
                }
            }
            Ask::Create { .. } | Ask::Delete { .. } | Ask::Admin { .. } | Ask::RunDay { .. } => {}
        }
    }

    fn propose_edit(
        &mut self,
        replica: usize,
        id: TryId,
        job: Option<Arc<Object>>,
        edit: impl FnOnce(JobSpec) -> JobSpec,
    ) {
        match job.map(|job| edit_job(&job, edit)) {
            None => self.respond(id, Reply::Gone),
            Some(None) => self.respond(id, Reply::TooLate),
            Some(Some(command)) => self.propose_for_client(replica, id, command),
        }
    }

    pub(crate) fn write_ended(&mut self, _replica: usize, id: TryId, outcome: Outcome<Answer>) {
        let reply = match outcome {
            Outcome::Committed { answer, .. } => match answer {
                Answer::Stored(object) => Reply::Stored(object),
                Answer::Rejected(Rejection::NotFound(_)) => Reply::Gone,
                Answer::Rejected(Rejection::UidChanged { .. }) => Reply::TooLate,
                Answer::Rejected(rejection) => Reply::Refused(rejection),
                Answer::Done | Answer::Removed(_) | Answer::Deleting(_) | Answer::Planned(_) => Reply::Done,
            },
            Outcome::Refused(_) | Outcome::Superseded => Reply::Elsewhere(None),
            Outcome::Unknown => Reply::Unknown,
        };
        self.respond(id, reply);
    }

    fn respond(&mut self, id: TryId, reply: Reply) {
        if let Some(delay) = self.network.answer() {
            self.queue.push(self.now + delay, Event::Response { response: Box::new(Response { id, reply }) });
        }
    }

    pub(crate) fn response_arrived(&mut self, response: Response) {
        let Response { id: TryId { client, op, number }, reply } = response;
        let here = &mut self.clients[client];
        let Some(current) = here.op.as_mut().filter(|current| current.number == op) else { return };
        if !matches!(reply, Reply::Unknown) {
            current.resolved += 1;
        }
        let ask = current.ask.clone();
        let floor = current.floors.get(number as usize - 1).copied().unwrap_or_default();
        self.compare_with_log(&ask, floor, &reply);
        self.trace.line(
            self.now,
            &client_name(client),
            "hears",
            format_args!("{ask} try {number}: {}", text(&reply)),
        );
        match reply {
            Reply::Elsewhere(hint) => {
                let here = &mut self.clients[client];
                here.leader = hint.unwrap_or_else(|| here.random.index(REPLICAS));
                let wait = here.random.between(20, 300);
                self.wake_try(client, wait);
            }
            Reply::Unknown => self.wake_try(client, 50),
            Reply::Refused(Rejection::Conflict { .. }) => self.wake_try(client, 20),
            reply => self.end_op(client, &ask, &reply),
        }
    }

    /// Checks that a reply matches the log and is no older than any version a client knew when the try began.
    fn compare_with_log(&mut self, ask: &Ask, floor: Revision, reply: &Reply) {
        let Some(key) = ask.key() else { return };
        let checks = &mut self.checks;
        match reply {
            Reply::Stored(object) => checks.histories.answered(floor, object, &mut checks.found),
            Reply::Gone => checks.histories.answered_absent(key, floor, &mut checks.found),
            _ => {}
        }
        let Reply::Stored(object) = reply else { return };
        let is_as_asked = match ask {
            Ask::Create { submit, .. } => object.meta.idempotency == Some(*submit),
            Ask::Suspend { suspend, .. } => object.job().is_some_and(|job| job.spec.suspend == *suspend),
            Ask::Resize { parallelism, .. } => {
                object.job().is_some_and(|job| job.spec.completion.parallelism == *parallelism)
            }
            Ask::Relabel { queue, .. } => {
                object.job().is_some_and(|job| job.spec.constraints.queue_label() == *queue)
            }
            Ask::Delete { .. }
            | Ask::StopQueue { .. }
            | Ask::Read { .. }
            | Ask::Prices(..)
            | Ask::RunDay { .. }
            | Ask::Admin { .. } => true,
        };
        if !is_as_asked {
            checks.fail("S3", format!("`{ask}` was answered with another client's version of {key}"));
        }
    }

    /// Schedules a retry at the presumed leader.
    fn wake_try(&mut self, client: usize, ms: u64) {
        self.clients[client].knows_leader = true;
        self.wake_client(client, ms);
    }

    fn end_op(&mut self, client: usize, ask: &Ask, reply: &Reply) {
        let here = &mut self.clients[client];
        let Some(op) = here.op.take() else { return };
        let uncertain = op.resolved < op.tries;
        self.learn(client, ask, reply, uncertain);
        if client != FOUNDER {
            self.counts.answered += 1;
        }
        let think = match client {
            FOUNDER | CHAOS => 10,
            IMPORTER => self.clients[client].random.between(20_000, 40_000),
            _ => {
                let (now, here) = (self.now, &mut self.clients[client]);
                here.next_at += here.random.between(200, 24_400);
                here.next_at.saturating_sub(now).max(20)
            }
        };
        self.wake_client(client, think);
    }

    fn learn(&mut self, client: usize, ask: &Ask, reply: &Reply, uncertain: bool) {
        let Some(key) = ask.key() else { return };
        let here = &mut self.clients[client];
        let job = here.jobs.entry(key.clone()).or_default();
        job.uncertain |= uncertain && !matches!(ask, Ask::Read { .. });
        if let Reply::Stored(object) = reply {
            here.known = here.known.max(object.meta.revision);
        }
        match (ask, reply) {
            (Ask::Create { spec, .. }, Reply::Stored(object)) => {
                job.is_spread = spec.constraints.independent;
                job.uid = Some(object.meta.uid);
                self.checks.acknowledged.created(key, object.meta.uid);
            }
            (Ask::Create { .. }, Reply::Refused(Rejection::AlreadyExists(_))) => {
                self.checks.submits.refused_as_taken(key, &mut self.checks.found);
            }
            (Ask::Suspend { suspend, .. }, Reply::Stored(_)) => {
                job.suspended = *suspend;
                let acknowledged = (!job.uncertain).then_some(*suspend);
                self.checks.acknowledged.suspended(key, acknowledged);
            }
            (Ask::Delete { .. }, _) | (_, Reply::Gone | Reply::TooLate) => drop(here.jobs.remove(key)),
            _ => {}
        }
    }

    /// Whether all clients are done. A run stays open until they are.
    pub(crate) fn clients_are_idle(&self) -> bool {
        self.clients.iter().all(Client::is_idle)
    }
}

fn client_name(client: usize) -> String {
    match client {
        FOUNDER => "founder".to_owned(),
        IMPORTER => "importer".to_owned(),
        CHAOS => "chaos".to_owned(),
        _ => format!("client-{client}"),
    }
}

fn text(reply: &Reply) -> String {
    match reply {
        Reply::Stored(object) => format!("stored at {}", object.meta.revision.0),
        Reply::Gone => "gone".to_owned(),
        Reply::TooLate => "too late".to_owned(),
        Reply::Done => "done".to_owned(),
        Reply::Refused(rejection) => format!("refused: {rejection}"),
        Reply::Elsewhere(hint) => format!("elsewhere {hint:?}"),
        Reply::Unknown => "unknown".to_owned(),
    }
}
