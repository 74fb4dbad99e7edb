//! The simulated operator, who follows the operating procedures and their preconditions.
//!
//! The operator checks repeatedly, because a request may take effect late, after a newer one. Examples are a retried
//! drain that was lifted meanwhile, and a revocation.
//!
//! ```text
//!  replica refuses its folder --> the others run and agree? --yes--> folder moved away (or an older copy) --> starts
//!                                       ^---- no: looks again ----'
//! ```

use muster_consensus::{DriverError, Status};
use muster_model::{ClusterStatus, Key, NodeRuling, TimeMs};

use super::World;
use super::event::Event;
use crate::base::{Life, MEMBER_NAMES, MEMBERS, REPLICA_NAMES, REPLICAS};
use crate::clients::{FOUNDER, joining};
use crate::fleet::faults::judge;
use crate::members::Certificate;
use crate::replicas::Repair;

/// Interval between checks of the replicas.
const LOOKS_EVERY_MS: u64 = 300;
/// Interval between checks of the members.
const LOOKS_AT_MEMBERS_MS: u64 = 5_000;

impl World {
    /// Rejoins members that are locked out, releases repaired Nodes, and resumes a paused pool.
    pub(crate) fn look_after_members(&mut self) {
        self.queue.push(self.now + LOOKS_AT_MEMBERS_MS, Event::LookAfterMembers);
        // A request in flight may already be the fix.
        let Some(leader) = self.leader().filter(|_| self.clients[FOUNDER].is_idle()) else { return };
        self.resume_pool();
        for member in 0..MEMBERS {
            self.release_repaired(leader, member);
            let Some(status) = self.status_at(leader, member) else { continue };
            let here = &self.members[member];
            let is_out = !status.admits_certificate(here.certificate.from);
            let may_rejoin = !here.rejoins && here.agent.is_some();
            if is_out && may_rejoin {
                self.members[member].rejoins = true;
                self.rejoin(member);
            }
        }
    }

    fn release_repaired(&mut self, leader: usize, member: usize) {
        let Some(status) = self.status_at(leader, member) else { return };
        let signals = &self.members[member].hardware.signals;
        let repaired = status
            .health
            .quarantined()
            .into_iter()
            .filter(|node| signals.values().all(|it| it.node != *node));
        let releases: Vec<_> =
            repaired.map(|node| judge(MEMBER_NAMES[member], node, NodeRuling::Release)).collect();
        if !releases.is_empty() {
            self.found(releases);
        }
    }

    /// A member gets a new token and joins again.
    pub(crate) fn rejoin(&mut self, member: usize) {
        let Some(from) = self.issue_certificate(member) else {
            return self.queue.push(self.now + 500, Event::Rejoin { member });
        };
        self.next_token += 1;
        self.found(joining(member, self.next_token, from).into());
        self.queue.push(self.now + 500, Event::Rejoined { member, from });
    }

    /// Returns the issue time that the leader would give the certificate of a member joining now.
    fn issue_certificate(&self, member: usize) -> Option<TimeMs> {
        let leader = self.leader()?;
        let now = TimeMs(self.hosts[leader].clock.real(self.now));
        Some(self.status_at(leader, member)?.joined_from(now))
    }

    fn status_at(&self, replica: usize, member: usize) -> Option<&ClusterStatus> {
        let state = self.replicas[replica].process.as_ref()?.driver.machine().view().0;
        let key = Key::cluster(MEMBER_NAMES[member]);
        state.get(&key)?.cluster().map(|cluster| &cluster.status)
    }

    /// Restarts the member with its new certificate if that is still current; otherwise joins again.
    pub(crate) fn rejoined(&mut self, member: usize, from: TimeMs) {
        let status = self.leader().and_then(|leader| self.status_at(leader, member));
        let is_newest = status.map(|status| status.certificates_from == from);
        if !self.clients[FOUNDER].is_idle() || is_newest.is_none() {
            return self.queue.push(self.now + 500, Event::Rejoined { member, from });
        }
        if is_newest == Some(false) {
            return self.rejoin(member);
        }
        let here = &mut self.members[member];
        (here.rejoins, here.certificate) = (false, Certificate::issued(from));
        self.stop_agent(member);
        self.restart_agent_in(member, 100);
    }

    /// Handles a replica that refuses to start, which is allowed only if its folder was damaged.
    pub(crate) fn replica_refuses(&mut self, replica: usize, error: &DriverError) {
        if self.replicas[replica].care != Some(Repair::Damaged) {
            return self.checks.fail("S16", format!("replica {replica} cannot start: {error}"));
        }
        self.trace.line(self.now, REPLICA_NAMES[replica], "refuses", format_args!("{error}"));
        self.call_operator(replica);
    }

    /// Schedules the operator's repair of a replica that is down.
    pub(crate) fn call_operator(&mut self, replica: usize) {
        let life = self.replicas[replica].life;
        self.queue.push(self.now + LOOKS_EVERY_MS, Event::CareForReplica { replica, life });
    }

    pub(crate) fn care_for_replica(&mut self, replica: usize, _life: Life) {
        let node = &self.replicas[replica];
        let (Some(care), None) = (node.care, &node.process) else { return };
        if !self.others_agree(replica) {
            return self.call_operator(replica);
        }
        let node = &mut self.replicas[replica];
        match (care, node.older.take()) {
            (Repair::Older, Some(older)) => node.disk.restore(&older),
            (Repair::Older, None) | (Repair::Wipe | Repair::Damaged, _) => node.disk.wipe(),
        }
        node.care = None;
        self.fault_folder_goes(replica);
        self.trace.line(self.now, REPLICA_NAMES[replica], "folder", format_args!("{care:?}"));
        self.start_replica(replica);
    }

    /// Whether all other replicas run, share a leader and are in sync, as `muster replicas` would show.
    fn others_agree(&self, replica: usize) -> bool {
        let others = (0..REPLICAS).filter(|other| *other != replica);
        let Some(others) = others.map(|other| self.replicas[other].status()).collect::<Option<Vec<Status>>>()
        else {
            return false;
        };
        let Some(leader) = others.iter().find(|status| status.leader == Some(status.id)) else {
            return false;
        };
        let agrees = |status: &Status| {
            (status.leader, status.term) == (leader.leader, leader.term)
                && (status.applied, status.last_index) == (leader.applied, leader.last_index)
                && status.applied == status.last_index
                && !status.abstains
        };
        others.iter().all(agrees)
    }
}
