//! A fault host's link to the hub, separate from sessions: reports and polls for orders.
//!
//! ```text
//!  host --FaultQuestion--> replica --to the leader, if it is a report--> log --> FaultAnswer: result and orders
//! ```

use std::sync::Arc;

use muster_chaos_inject::{Input, LinkError, ReportReply};
use muster_consensus::{Input as RaftInput, Outcome};
use muster_model::{Answer, Command, FaultNews, FaultOrder, Key, ReportFault, Uid};

use super::message::{FaultAnswer, FaultQuestion};
use super::target_of;
use crate::base::{MEMBER_NAMES, REPLICAS};
use crate::replicas::{Waiter, index_of};
use crate::world::World;
use crate::world::event::Event;

/// How long an answer to a report may take.
const PATIENCE_MS: u64 = 4_000;
/// Maximum number of times a report is forwarded to the presumed leader.
const HOPS: u32 = 3;

impl World {
    pub(super) fn report_fault(&mut self, host: usize, id: Arc<str>, uid: Uid, news: FaultNews) {
        let report = ReportFault { id: Arc::clone(&id), uid, host: target_of(host), news };
        let number = self.ask_hub(host, Some(report));
        self.chaos.hosts[host].reports.insert(number, (id, news));
        let life = self.life_of(host);
        self.queue.push(self.now + PATIENCE_MS, Event::FaultTimeout { host, life, number });
    }

    pub(super) fn ask_for_orders(&mut self, host: usize) {
        self.ask_hub(host, None);
    }

    fn ask_hub(&mut self, host: usize, report: Option<ReportFault>) -> u64 {
        let (number, life) = (self.chaos.number(), self.life_of(host));
        let here = &mut self.chaos.hosts[host];
        here.in_turn = (here.in_turn + 1) % REPLICAS;
        // A replica that runs asks itself.
        let by_guard = here.guard.is_some();
        let is_own = host < REPLICAS && here.machine.is_some() && !by_guard;
        let to = if is_own { host } else { here.in_turn };
        let question = Box::new(FaultQuestion { host, life, number, report, by_guard, hops: 0 });
        let delay = self.network.stream_delay();
        self.queue.push(self.now + delay, Event::FaultQuestion { from: host, to, question });
        number
    }

    pub(crate) fn fault_question_arrived(&mut self, to: usize, mut question: FaultQuestion) {
        let Some(process) = &self.replicas[to].process else { return };
        if !self.may_ask(to, question.host) {
            return self.answer_question(to, &question, Err(LinkError("revoked".to_owned())));
        }
        let Some(report) = question.report.clone() else {
            return self.answer_question(to, &question, Ok(None));
        };
        if !self.replicas[to].leads() {
            let leader = process.driver.position().2.map(index_of);
            question.hops += 1;
            let delay = self.network.stream_delay();
            return match leader.filter(|leader| *leader != to && question.hops <= HOPS) {
                Some(leader) => {
                    let question = Box::new(question);
                    let event = Event::FaultQuestion { from: to, to: leader, question };
                    self.queue.push(self.now + delay, event);
                }
                None => self.answer_question(to, &question, Err(LinkError("nobody leads".to_owned()))),
            };
        }
        let number = question.number;
        self.chaos.proposed.insert(number, question);
        let bytes = self.entry(to, Command::ReportFault(report));
        self.ask(to, Waiter::Fault(number), |token| RaftInput::Propose { token, bytes });
    }

    /// Whether a replica accepts requests from this host. A member needs a certificate that is not revoked.
    fn may_ask(&self, replica: usize, host: usize) -> bool {
        let Some(member) = host.checked_sub(REPLICAS) else { return true };
        let Some(process) = &self.replicas[replica].process else { return false };
        let state = process.driver.machine().view().0;
        let cluster = state.get(&Key::cluster(MEMBER_NAMES[member])).and_then(|object| object.cluster());
        let from = self.members[member].certificate.from;
        cluster.is_some_and(|cluster| cluster.status.admits_certificate(from))
    }

    /// Handles the outcome of a report that this replica proposed.
    pub(crate) fn fault_report_ended(&mut self, replica: usize, number: u64, outcome: &Outcome<Answer>) {
        let Some(question) = self.chaos.proposed.remove(&number) else { return };
        let reply = match (outcome, &question.report) {
            (Outcome::Committed { answer: Answer::Rejected(rejection), .. }, _) => {
                Ok(Some(ReportReply::Refused(rejection.to_string())))
            }
            (Outcome::Committed { .. }, Some(report)) => {
                let orders = self.orders_at(replica, question.host);
                Ok(Some(ReportReply::taken(&report.id, &orders)))
            }
            _ => Err(LinkError("the outcome is unknown".to_owned())),
        };
        self.answer_question(replica, &question, reply);
    }

    fn orders_at(&self, replica: usize, host: usize) -> Vec<FaultOrder> {
        let Some(process) = &self.replicas[replica].process else { return Vec::new() };
        let state = process.driver.machine().view().0;
        state.fault_orders(&target_of(host), self.hub_time(replica))
    }

    fn answer_question(
        &mut self,
        replica: usize,
        question: &FaultQuestion,
        reply: Result<Option<ReportReply>, LinkError>,
    ) {
        let FaultQuestion { host, life, number, by_guard, .. } = *question;
        let orders = if reply.is_ok() { self.orders_at(replica, host) } else { Vec::new() };
        let answer = Box::new(FaultAnswer { host, life, number, by_guard, reply, orders });
        let delay = self.network.stream_delay();
        self.queue.push(self.now + delay, Event::FaultAnswer { from: replica, answer });
    }

    pub(crate) fn fault_answer_arrived(&mut self, answer: FaultAnswer) {
        let FaultAnswer { host, life, number, by_guard, reply, orders } = answer;
        if self.life_of(host) != life {
            return;
        }
        let runs = self.chaos.hosts[host].machine.is_some() && !by_guard;
        match self.chaos.hosts[host].reports.remove(&number) {
            Some((id, news)) => {
                let reply = reply.and_then(|reply| reply.ok_or_else(|| LinkError("no reply".to_owned())));
                self.step_host(host, Input::Reported { id, news, reply });
            }
            None if runs => self.take_orders(host, orders),
            None => {
                let over = orders.into_iter().filter(|order| !order.wanted).map(|order| order.id);
                self.chaos.hosts[host].unwanted.extend(over);
            }
        }
    }

    pub(crate) fn fault_question_timed_out(&mut self, host: usize, number: u64) {
        if let Some((id, news)) = self.chaos.hosts[host].reports.remove(&number) {
            let reply = Err(LinkError("no answer in time".to_owned()));
            self.step_host(host, Input::Reported { id, news, reply });
        }
    }
}
