//! Passes the events of a session to the parts of the agent that answer them.

use muster_member_machine::{Input, Phase};

use super::Agent;
use crate::answers::Purpose;
use crate::events::Event;
use crate::evictions::evict;
use crate::hub_calls::{EvictCall, NodesCall};
use crate::nodes::{own_nodes, send_nodes};

impl Agent {
    pub(super) fn hear(&mut self, event: Event) -> anyhow::Result<()> {
        match event {
            Event::Opened(outbox) => {
                let session = outbox.session;
                self.files.set_leader(Some(outbox.replica.clone()));
                self.outbox = Some(outbox);
                self.step(Input::SessionOpened { session })?;
                self.send_data();
                self.show_all();
                self.measuring.metrics.session_opened();
                self.send_use();
            }
            Event::Input(input) => {
                if let Input::SessionLost { session } = &input {
                    self.outbox = self.outbox.take().filter(|outbox| outbox.session != *session);
                    self.files.set_leader(None);
                    self.answers.session_lost(*session);
                    self.execs.session_lost(*session);
                }
                self.step(input)?;
            }
            Event::Documents(attempts) => {
                self.pods.forget_documents(|epoch| {
                    self.machine.phase(epoch).is_none_or(|phase| !matches!(phase, Phase::Ended(_)))
                });
                self.pods.take_documents(attempts);
            }
            Event::Log(call) => {
                let pod = self.pod_named(&call.request.namespace, &call.request.pod);
                self.answers.log(*call, pod, self.backend.clone());
            }
            Event::Nodes(call) if call.request.task.is_some() => self.begin_task(*call)?,
            Event::Nodes(call) => {
                let own = own_nodes(self.machine.capacity(), &self.gpu_faults);
                let (NodesCall { request, outbox }, backend) = (*call, self.backend.clone());
                self.answers.begin(Purpose::Nodes, outbox, request.request, |reply| {
                    send_nodes(request, reply, backend, own)
                });
            }
            Event::Evict(call) => {
                let (EvictCall { request, outbox }, backend) = (*call, self.backend.clone());
                let pod = self.pod_named(&request.namespace, &request.pod);
                self.answers
                    .begin(Purpose::Eviction, outbox, request.request, |_reply| evict(request, pod, backend));
            }
            Event::Outputs(call) => self.read_outputs(*call),
            Event::Gateways(gateways) => self.tunnels.learn(gateways),
            Event::More { session, request, chunks } => self.answers.more(session, request, chunks),
            Event::Cancel { session, request } => {
                self.answers.cancel(session, request);
                self.execs.cancel(session, request);
            }
            Event::Exec(call) => {
                let pod = self.pod_named(&call.request.namespace, &call.request.pod);
                self.execs.begin(*call, pod, self.backend.clone());
            }
        }
        Ok(())
    }
}
