//! The session handshake (open, hello, acknowledgement) and the handling of later messages.

use std::sync::Arc;

use muster_model::{
    Adopt, Answer, AttemptReport, CapacityChange, Cluster, Command, DesiredAttempt, Epoch, FileSupport,
    Hello, Incarnation, Key, MemberName, NodeLabels, Notices, Readiness, TimeMs, ToHub, ToMember,
};

use super::Leader;
use crate::capacity::{CapacityTracker, forget_pod_room};
use crate::data::DataTracker;
use crate::desired::SentAttempts;
use crate::drifts::Acks;
use crate::input::{Outcome, SessionId};
use crate::lease::Lease;
use crate::outbox::Purpose;
use crate::reports::ReportTracker;
use crate::rounds::Beat;
use crate::session::{Adoption, Greeted, Progress, Session, Stage};

/// Reports in a hello are answered under this number.
const HELLO_SEQ: u64 = 0;

impl Leader {
    /// Registers a new stream. Its certificate is already verified, but must also be newer than the member's last
    /// revocation.
    pub(crate) fn session_opened(&mut self, id: SessionId, member: MemberName, certificate_from: TimeMs) {
        match self.cluster(&member).map(|cluster| &cluster.status) {
            Some(status) if status.joined_at.is_some() && status.admits_certificate(certificate_from) => {
                let stage = Stage::Opened { at: self.now };
                self.sessions.open(id, Session { member, certificate_from, stage });
            }
            Some(status) if status.joined_at.is_some() => {
                self.out.close(id, "the certificate was revoked: join again with a new token");
            }
            _ => self.out.close(id, format!("no member {member} has joined: ask for a token for this name")),
        }
    }

    /// Ends a stream from this side.
    pub(crate) fn close(&mut self, id: SessionId, reason: impl Into<Arc<str>>) {
        self.out.close(id, reason);
        self.session_closed(id);
    }

    /// Forgets a closed stream. The lease stays valid.
    pub(crate) fn session_closed(&mut self, id: SessionId) {
        self.sessions.remove(id);
        self.rounds.forget(id);
    }

    /// Dispatches a message from a member.
    pub(crate) fn message_arrived(&mut self, id: SessionId, message: ToHub) {
        let Some(session) = self.sessions.get(id) else { return };
        let member = session.member.clone();
        match (message, matches!(session.stage, Stage::Greeted(_))) {
            (ToHub::Hello(hello), false) => self.hello(id, &member, hello),
            (ToHub::Hello(_), true) => self.close(id, "a second hello in one session"),
            (_, false) => self.close(id, "the first message must be a hello"),
            (ToHub::Heartbeat { seq, clock }, true) => {
                if let Some(clock) = clock {
                    self.compare_clock(id, &member, clock);
                }
                self.heartbeat(id, member, seq);
            }
            (ToHub::Reports { seq, reports }, true) => self.reports_arrived(id, seq, reports),
            (ToHub::Capacity(change), true) => self.capacity_arrived(id, &member, change),
            (ToHub::Data(report), true) => self.data_arrived(id, report),
        }
    }

    /// A hello is heartbeat 0. It is refused while another incarnation holds the lease: that one may be running jobs.
    fn hello(&mut self, id: SessionId, member: &MemberName, hello: Hello) {
        if hello.capacity.member != *member {
            return self.close(
                id,
                format!("the certificate is of {member}, the hello of {}", hello.capacity.member),
            );
        }
        let lease = self.leases.get(member);
        if let Some(lease) = lease.filter(|lease| !lease.admits(&hello.incarnation, self.now, &self.config)) {
            let expires = lease.times(&self.config).expires;
            return self.close(id, format!(
                "another agent holds the lease of {member} until {expires} unless it renews it: stop that agent, or use another name"
            ));
        }
        let status = self.cluster(member).map(|cluster| &cluster.status);
        if self.is_awaited(member) && status.is_some_and(|status| !status.may_tell(&hello.incarnation)) {
            return self.close(id, format!(
                "the hub was restored, and this agent's folder is not the one that {member} had: if what ran there is over, say so with `muster cluster declare-lost {member}`"
            ));
        }
        self.days.reported(member, &hello.attempts, &self.state);
        let is_awaited = self.is_awaited(member);
        self.strays.greeted(&hello, is_awaited, &self.state, self.now);
        let adoption = match is_awaited {
            true => {
                // Omit fields that an older replica may not know; they follow as an ordinary capacity change.
                let (node_labels, trouble, data_refusal) = (NodeLabels::default(), "".into(), "".into());
                let mut capacity = CapacityChange {
                    node_labels,
                    trouble,
                    data_refusal,
                    agent_level: 0,
                    capabilities: muster_model::Added::default(),
                    file_support: FileSupport::default(),
                    notices: Notices::default(),
                    hardware: muster_model::Added::default(),
                    ..hello.capacity.clone()
                };
                forget_pod_room(&mut capacity.shapes);
                Adoption::Wanted(Box::new(Adopt { capacity, held: hello.held }))
            }
            false => Adoption::Needless,
        };
        let known = hello.attempts.iter().map(|report| report.epoch).collect();
        let mut greeted = Greeted {
            incarnation: hello.incarnation.clone(),
            reports: ReportTracker::default(),
            capacity: CapacityTracker::default(),
            data: DataTracker::default(),
            acks: Acks::default(),
            progress: Progress::Hello { known, adoption },
        };
        greeted.capacity.arrived(CapacityChange { incarnation: hello.incarnation.clone(), ..hello.capacity });
        if !hello.attempts.is_empty() {
            greeted.reports.arrived(id, HELLO_SEQ, hello.attempts);
        }
        if let Some(old) = self.sessions.greet(id, greeted) {
            self.close(old, "the agent opened a newer session");
        }
        self.leases.insert(member.clone(), Lease { incarnation: Some(hello.incarnation), heard: self.now });
        self.heartbeat(id, member.clone(), HELLO_SEQ);
    }

    fn heartbeat(&mut self, id: SessionId, member: MemberName, seq: u64) {
        self.heard(&member);
        let beat = Beat { member, session: id, seq, received: self.now };
        if muster_model::mutant!(ack_without_read_index) {
            return self.acknowledge(&beat);
        }
        self.rounds.arrived(beat);
    }

    fn reports_arrived(&mut self, id: SessionId, seq: u64, reports: Vec<AttemptReport>) {
        if let Some(session) = self.sessions.get(id) {
            self.days.reported(&session.member, &reports, &self.state);
        }
        let Some(greeted) = self.sessions.get_mut(id).and_then(Session::greeted) else { return };
        greeted.reports.arrived(id, seq, reports);
        self.propose_for(id);
    }

    fn capacity_arrived(&mut self, id: SessionId, member: &MemberName, change: CapacityChange) {
        let Some(greeted) = self.sessions.get_mut(id).and_then(Session::greeted) else { return };
        if change.member != *member || change.incarnation != greeted.incarnation {
            return self.close(id, "the capacity is of another member or incarnation than the session");
        }
        greeted.capacity.arrived(change);
        self.propose_for(id);
    }

    /// Acknowledges a heartbeat and renews its grants, after a ReadIndex round confirmed leadership.
    pub(crate) fn acknowledge(&mut self, beat: &Beat) {
        let Some(greeted) = self.sessions.get_mut(beat.session).and_then(Session::greeted) else { return };
        let incarnation = greeted.incarnation.clone();
        greeted.acks.sent(beat.seq, self.now);
        let epochs = self.grants.renew(&beat.member, &incarnation, beat.received, &self.config);
        self.out.send(beat.session, ToMember::Ack { seq: beat.seq, epochs });
        self.welcome(beat.session, &beat.member);
    }

    /// Makes a session live after its hello or a later heartbeat was acknowledged. A restored hub first adopts the
    /// member's attempts, because unknown ones would be stopped.
    fn welcome(&mut self, id: SessionId, member: &MemberName) {
        let is_awaited = self.is_awaited(member);
        let Some(greeted) = self.sessions.get_mut(id).and_then(Session::greeted) else { return };
        if let Progress::Hello { known, adoption } = &greeted.progress {
            if let (true, Adoption::Wanted(adopt)) = (is_awaited, adoption) {
                return self.out.propose(Purpose::Adopt(id), Command::Adopt(adopt.clone()));
            }
            let (known, incarnation) = (known.clone(), greeted.incarnation.clone());
            self.go_live(id, member, &incarnation, &known);
        }
        self.propose_for(id);
        self.say_ready(member);
    }

    /// Handles the outcome of an `Adopt` proposal. An unknown outcome is retried on the next heartbeat.
    pub(crate) fn adoption_done(&mut self, id: SessionId, outcome: &Outcome) {
        let Some(member) = self.sessions.get(id).map(|session| session.member.clone()) else { return };
        match outcome {
            Outcome::Answered(Answer::Rejected(why)) => self.close(id, why.to_string()),
            Outcome::Answered(_) => self.welcome(id, &member),
            _ => {}
        }
    }

    /// Makes members say hello again, which shows whether their strays have ended. Their leases stay valid.
    pub(crate) fn ask_for_strays(&mut self) {
        for member in self.strays.take_due(&self.planner.view, self.now) {
            if let Some(id) = self.sessions.of_member(&member) {
                self.close(id, "the restored hub asks again which jobs still run here");
            }
        }
    }

    /// Whether a hub restored from a backup has yet to learn this member's attempts.
    pub(crate) fn is_awaited(&self, member: &MemberName) -> bool {
        let awaited = self.cluster(member).is_some_and(|cluster| cluster.status.awaited.0.is_some());
        awaited || self.state.is_just_restored()
    }

    /// Marks the session live and sends the member its full desired set.
    fn go_live(&mut self, id: SessionId, member: &MemberName, incarnation: &Incarnation, known: &[Epoch]) {
        let mut told = SentAttempts::default();
        let attempts = self.full_set(member, incarnation, &mut told);
        if let Some(greeted) = self.sessions.get_mut(id).and_then(Session::greeted) {
            greeted.progress = Progress::Live(told);
        }
        if muster_model::mutant!(absence_is_death) {
            self.bury_absent(member, known);
        }
        let revision = self.state.revision();
        self.out.send(id, ToMember::Full { revision, attempts });
        let is_gone = |epoch: &&Epoch| self.grants.get(member, **epoch).is_none();
        let gone: Vec<Epoch> = known.iter().filter(is_gone).copied().collect();
        if !gone.is_empty() {
            self.out.send(id, ToMember::Delta { revision, changed: Vec::new(), gone });
        }
        self.tell_transfers(member);
    }

    fn full_set(
        &self,
        member: &MemberName,
        incarnation: &Incarnation,
        told: &mut SentAttempts,
    ) -> Vec<Arc<DesiredAttempt>> {
        let theirs = self.grants.of(member).filter(|(_, grant)| grant.is_wanted_of(incarnation));
        let is_overdue = self.drains.is_overdue(member, self.now);
        theirs.filter_map(|(_, grant)| told.tell(self.state.get(&grant.job)?, is_overdue, self.now)).collect()
    }

    /// Proposes a live session's pending updates. Capacity comes first, so that grants name the right incarnation.
    pub(crate) fn propose_for(&mut self, id: SessionId) {
        let Some(session) = self.sessions.get_mut(id) else { return };
        let member = session.member.clone();
        let Some(greeted) = session.greeted().filter(|greeted| matches!(greeted.progress, Progress::Live(_)))
        else {
            return;
        };
        let key = Key::cluster(member.as_str());
        let committed = self.state.get(&key).and_then(|object| object.cluster());
        let level = self.state.feature_level();
        let capacity =
            committed.and_then(|c| greeted.capacity.next(&c.status, level, self.now, &self.config));
        let reports = greeted.reports.next(&self.state, self.now);
        let incarnation = greeted.incarnation.clone();
        if let Some(change) = capacity {
            self.out.propose(Purpose::Capacity(id), change);
        }
        match reports {
            None => {}
            Some(reports) if reports.is_empty() => self.reports_taken(id),
            Some(reports) => {
                self.out.propose(
                    Purpose::Reports(id),
                    Command::ReportAttempts { member: member.clone(), incarnation, reports },
                );
            }
        }
        self.propose_data(id, &member);
    }

    /// Confirms to the member that its reports are committed, or needed no commit.
    pub(crate) fn reports_taken(&mut self, id: SessionId) {
        let Some(greeted) = self.sessions.get_mut(id).and_then(Session::greeted) else { return };
        for (session, seq) in greeted.reports.taken() {
            self.out.send(session, ToMember::ReportsTaken { seq });
        }
    }

    /// Proposes that a member back in contact is ready for jobs.
    fn say_ready(&mut self, member: &MemberName) {
        let ready = self.cluster(member).map(|cluster| cluster.status.ready);
        let is_ready = matches!(ready, None | Some(Readiness::Ready { .. }));
        if !is_ready {
            self.propose_ready(member, true);
        }
    }

    /// A member as committed.
    pub(crate) fn cluster(&self, member: &MemberName) -> Option<&Cluster> {
        self.state.get(&Key::cluster(member.as_str()))?.cluster()
    }
}
