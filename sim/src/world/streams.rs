//! Opens and closes the streams between agents and replicas, and delivers their messages.

use muster_member_machine::Input as AgentInput;
use muster_model::{Key, MemberName, TimeMs, ToHub, ToMember};

use super::World;
use super::event::Event;
use super::sign::Sign;
use crate::base::{MEMBER_NAMES, REPLICA_NAMES, member_host};
use crate::members::Certificate;
use crate::network::{Down, End, Pipe, Stream, Up};
use crate::replicas::TaskInput;

/// Timeout for a member's connection attempt.
const DIAL_TIMEOUT_MS: u64 = 3_000;

impl World {
    /// A member without a stream opens one, to the replica that is said to lead or to the next in turn.
    pub(crate) fn dial(&mut self, member: usize) {
        let is_shut = self.is_gate_closed(member_host(member));
        if self.members[member].stream.is_some() || self.members[member].agent.is_none() || is_shut {
            return;
        }
        let replica = self.members[member].next_replica(&mut self.random);
        self.next_stream += 1;
        let stream = self.next_stream;
        let opened = Stream {
            member,
            replica,
            certificate: self.members[member].certificate,
            agent_life: self.members[member].life,
            hub_life: 0,
            agent: End::Dialling,
            hub: End::Dialling,
            up: Pipe::new(),
            down: Pipe::new(),
        };
        self.streams.insert(stream, opened);
        self.members[member].stream = Some(stream);
        let delay = self.network.stream_delay();
        self.queue.push(self.now + delay, Event::Dial { stream });
        self.queue.push(self.now + DIAL_TIMEOUT_MS, Event::DialTimeout { stream });
    }

    pub(crate) fn dial_arrived(&mut self, stream: u64) {
        let Some(open) = self.streams.get_mut(&stream) else { return };
        let (member, replica) = (open.member, open.replica);
        if self.replicas[replica].process.is_none() {
            return self.send_down(stream, Down::Refused { hint: None });
        }
        let certificate = open.certificate;
        let name = self.members[member].name.clone();
        if let Some(answer) = self.renewal(replica, &name, certificate) {
            return self.send_down(stream, answer);
        }
        let Some(open) = self.streams.get_mut(&stream) else { return };
        open.hub_life = self.replicas[replica].life;
        open.hub = End::Open;
        let certificate_from = certificate.from;
        self.tell_task(replica, TaskInput::Open { stream, member: name, certificate_from });
    }

    /// Returns a replica's answer to a certificate that has expired by its clock: a renewal, or a refusal if it was
    /// revoked. Returns `None` if the certificate has not expired.
    fn renewal(&self, replica: usize, member: &MemberName, shown: Certificate) -> Option<Down> {
        let now = TimeMs(self.hosts[replica].clock.real(self.now));
        if now <= shown.until {
            return None;
        }
        let process = self.replicas[replica].process.as_ref()?;
        let state = process.driver.machine().view().0;
        let cluster = state.get(&Key::cluster(member.as_str())).and_then(|found| found.cluster());
        let status =
            cluster.map(|cluster| &cluster.status).filter(|status| status.admits_certificate(shown.from));
        Some(
            status.map_or(Down::Refused { hint: None }, |status| Down::Renewed {
                from: status.renewed_from(now),
            }),
        )
    }

    pub(crate) fn dial_timed_out(&mut self, stream: u64) {
        let Some(open) = self.streams.get(&stream) else { return };
        if open.agent == End::Dialling {
            let member = open.member;
            self.close_at_agent(stream);
            self.redial(member);
        }
    }

    /// A replica writes.
    pub(crate) fn send_down(&mut self, stream: u64, item: Down) {
        let delay = self.network.stream_delay();
        let now = self.now;
        let Some(open) = self.streams.get_mut(&stream) else { return };
        if let Some(at) = open.down.write(now, delay, item) {
            self.queue.push(at, Event::StreamDown { stream });
        }
    }

    /// A member writes.
    pub(crate) fn send_up(&mut self, stream: u64, message: ToHub) {
        let is_open = self.streams.get(&stream).is_some_and(|open| open.agent == End::Open);
        if is_open {
            self.write_up(stream, Up::Message(Box::new(message)));
        }
    }

    fn write_up(&mut self, stream: u64, item: Up) {
        let delay = self.network.stream_delay();
        let now = self.now;
        let Some(open) = self.streams.get_mut(&stream) else { return };
        if let Some(at) = open.up.write(now, delay, item) {
            self.queue.push(at, Event::StreamUp { stream });
        }
    }

    pub(crate) fn stream_up(&mut self, stream: u64) {
        let Some(open) = self.streams.get_mut(&stream) else { return };
        let replica = open.replica;
        let (item, next) = open.up.read(self.now);
        if let Some(at) = next {
            self.queue.push(at, Event::StreamUp { stream });
        }
        let alive = open.hub == End::Open && open.hub_life == self.replicas[replica].life;
        match item {
            Some(Up::Message(message)) if alive => {
                self.tell_task(replica, TaskInput::From { stream, message: *message });
            }
            Some(Up::Message(_)) => self.send_down(stream, Down::Fin),
            Some(Up::Fin) if alive => {
                self.set_hub_closed(stream);
                self.tell_task(replica, TaskInput::Closed { stream });
            }
            Some(Up::Fin) => self.set_hub_closed(stream),
            None => {}
        }
        self.forget_if_over(stream);
    }

    pub(crate) fn stream_down(&mut self, stream: u64) {
        let Some(open) = self.streams.get_mut(&stream) else { return };
        let member = open.member;
        let (item, next) = open.down.read(self.now);
        if let Some(at) = next {
            self.queue.push(at, Event::StreamDown { stream });
        }
        let alive = open.agent != End::Closed && open.agent_life == self.members[member].life;
        if let Some(item) = item {
            match alive {
                true => self.member_hears(stream, member, item),
                false => self.write_up(stream, Up::Fin),
            }
        }
        self.forget_if_over(stream);
    }

    fn member_hears(&mut self, stream: u64, member: usize, item: Down) {
        match item {
            Down::Accepted => {
                if let Some(open) = self.streams.get_mut(&stream) {
                    open.agent = End::Open;
                    let hub = REPLICA_NAMES[open.replica];
                    self.trace.line(
                        self.now,
                        MEMBER_NAMES[member],
                        "session",
                        format_args!("{stream} with {hub}"),
                    );
                }
                self.agent_step(member, AgentInput::SessionOpened { session: stream });
            }
            Down::Renewed { from } => {
                self.trace.line(self.now, MEMBER_NAMES[member], "renews", format_args!("from {}", from.0));
                self.members[member].certificate = Certificate::issued(from);
                self.close_at_agent(stream);
                self.redial(member);
            }
            Down::Refused { hint } => {
                self.members[member].hint = hint;
                self.close_at_agent(stream);
                self.redial(member);
            }
            Down::Message(message) => {
                self.note_orders(member, &message);
                self.sign_message(member, &message);
                self.agent_step(member, AgentInput::FromHub { session: stream, message });
            }
            Down::Faults(orders) => self.take_orders(member_host(member), orders),
            Down::Fin => {
                self.close_at_agent(stream);
                self.agent_step(member, AgentInput::SessionLost { session: stream });
                self.redial(member);
            }
        }
    }

    fn sign_message(&mut self, member: usize, message: &ToMember) {
        self.sign(|| match message {
            ToMember::Ack { epochs, .. } => Sign::Ack { member, epochs: epochs.clone() },
            ToMember::Full { .. } | ToMember::Delta { .. } => Sign::Order { member },
            _ => Sign::Step,
        });
    }

    /// The member's end closes.
    pub(crate) fn close_at_agent(&mut self, stream: u64) {
        let Some(open) = self.streams.get_mut(&stream) else { return };
        if std::mem::replace(&mut open.agent, End::Closed) == End::Closed {
            return;
        }
        let member = open.member;
        if self.members[member].stream == Some(stream) {
            self.members[member].stream = None;
        }
        self.write_up(stream, Up::Fin);
    }

    /// The replica's end closes.
    pub(crate) fn close_at_hub(&mut self, stream: u64) {
        let Some(open) = self.streams.get_mut(&stream) else { return };
        if std::mem::replace(&mut open.hub, End::Closed) != End::Closed {
            self.send_down(stream, Down::Fin);
        }
    }

    /// Closes the streams of a dead replica, as its kernel would.
    pub(crate) fn streams_of_replica_end(&mut self, replica: usize) {
        let theirs = |open: &Stream| open.replica == replica && open.hub != End::Closed;
        let ends: Vec<u64> =
            self.streams.iter().filter(|(_, open)| theirs(open)).map(|(id, _)| *id).collect();
        ends.into_iter().for_each(|stream| self.close_at_hub(stream));
    }

    /// Resets a member's stream. Returns false if it has none.
    pub(crate) fn reset_streams(&mut self, member: usize) -> bool {
        let Some(stream) = self.members[member].stream else { return false };
        let Some(open) = self.streams.get(&stream) else { return false };
        let replica = open.replica;
        if open.hub == End::Open {
            self.set_hub_closed(stream);
            self.tell_task(replica, TaskInput::Closed { stream });
        }
        self.send_down(stream, Down::Fin);
        true
    }

    fn set_hub_closed(&mut self, stream: u64) {
        if let Some(open) = self.streams.get_mut(&stream) {
            open.hub = End::Closed;
        }
    }

    fn forget_if_over(&mut self, stream: u64) {
        let over = |open: &Stream| {
            open.agent == End::Closed
                && open.hub == End::Closed
                && open.up.queue.is_empty()
                && open.down.queue.is_empty()
        };
        if self.streams.get(&stream).is_some_and(over) {
            self.streams.remove(&stream);
        }
    }
}
