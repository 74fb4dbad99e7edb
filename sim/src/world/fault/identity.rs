//! Faults of member identity: certificates, data folders and their copies.

use super::target::Target;
use super::undo::Undo;
use crate::base::{SPARE, member_host};
use crate::clients::revoke;
use crate::members::Member;
use crate::plan::{Fault, FaultKind};
use crate::world::World;
use crate::world::event::Event;

impl World {
    pub(super) fn hurt_identity(&mut self, fault: &Fault, target: &Target) -> Option<Undo> {
        let member = target.member;
        if self.members[member].rejoins {
            return None;
        }
        match fault.kind {
            FaultKind::CertificateExpired => {
                self.members[member].certificate.until = muster_model::TimeMs(0);
                self.reset_streams(member);
                Some(Undo::Nothing)
            }
            FaultKind::CertificateRevoked => {
                self.members[member].rejoins = true;
                self.found(vec![revoke(member)]);
                self.queue.push(self.now + fault.lasts.min(8_000), Event::Rejoin { member });
                Some(Undo::Nothing)
            }
            FaultKind::MemberWiped => self.wipe_member(member, fault.lasts),
            FaultKind::MemberCloned => self.clone_member(member, target.number),
            other => other.unhandled(),
        }
    }

    /// Deletes a member's folder and thus its identity. Its pods keep running under their shims, unknown to the agent.
    fn wipe_member(&mut self, member: usize, down_ms: u64) -> Option<Undo> {
        self.members[member].agent.as_ref()?;
        self.stop_agent(member);
        self.next_folder += 1;
        self.members[member].wipe(self.next_folder);
        self.fault_folder_goes(member_host(member));
        self.members[member].rejoins = true;
        self.queue.push(self.now + down_ms.min(8_000), Event::Rejoin { member });
        Some(Undo::Nothing)
    }

    /// Starts an agent on another machine from a copy of the folder. It finds no pods there.
    fn clone_member(&mut self, member: usize, number: usize) -> Option<Undo> {
        let original = &self.members[member];
        if original.agent.is_none() || self.members[SPARE].agent.is_some() {
            return None;
        }
        self.members[SPARE] = Member::copy_of(original, self.members[SPARE].life, 1_000 + number as u128);
        self.start_agent(SPARE);
        Some(Undo::EndClone)
    }

    /// Shuts the clone down.
    pub(super) fn end_clone(&mut self) {
        self.power_lost(SPARE);
        self.members[SPARE].pods.clear();
    }
}
