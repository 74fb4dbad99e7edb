//! Passes each member's activity and certificate to the S20 check.

use bytes::Bytes;
use muster_leader::SessionId;
use muster_model::{Command, MemberName};

use super::World;
use crate::invariants::Speaker;

impl World {
    /// A leader acknowledged a heartbeat.
    pub(crate) fn check_acknowledged(&mut self, replica: usize, session: SessionId) {
        let Some(stream) = self.stream_of(replica, session) else { return };
        let Some(open) = self.streams.get(&stream) else { return };
        let member = &self.members[open.member].name;
        let speaker = Speaker { member, issued: open.certificate().from, at: self.now };
        self.checks.revoked.acknowledged(speaker, &mut self.checks.found);
    }

    /// Records an entry that a leader proposed for a member, assuming the member's newest certificate.
    pub(crate) fn check_proposed(&mut self, member: &MemberName, entry: &Bytes) {
        let Some(here) = self.members.iter().find(|here| here.name == *member) else { return };
        let speaker = Speaker { member, issued: here.certificate.from, at: self.now };
        self.checks.revoked.proposed(speaker, entry);
    }
}

/// Returns the member on whose behalf a leader proposes this command, if any.
pub(crate) fn in_the_name_of(command: &Command) -> Option<&MemberName> {
    match command {
        Command::ReportAttempts { member, .. } | Command::SetReady { member, ready: true, .. } => {
            Some(member)
        }
        Command::ChangeCapacity(change) => Some(&change.member),
        Command::ChangeNodes(change) => Some(&change.member),
        Command::ReportData(report) => Some(&report.member),
        _ => None,
    }
}
