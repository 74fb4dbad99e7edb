//! How faults end.

use muster_consensus::Input as RaftInput;
use muster_member_machine::PodId;

use super::links::around;
use crate::base::{MEMBERS, REPLICAS};
use crate::world::World;
use crate::world::event::Event;

/// The action to take when a fault ends.
#[derive(Clone, Debug)]
pub enum Undo {
    Nothing,
    /// Restore these directed links.
    Join(Vec<(usize, usize)>),
    /// End the network degradation.
    Clear,
    /// Resume a host.
    Resume(usize),
    /// A replica may lead again.
    Release(usize),
    /// Restore links and resume a host.
    JoinAndResume(Vec<(usize, usize)>, usize),
    /// A member is cut off.
    CutOff(usize),
    /// Resume a host; these links stay cut for a while.
    ResumeThenJoin(usize, Vec<(usize, usize)>),
    /// Restore directed links; the network degradation ends later.
    JoinThenClear(Vec<(usize, usize)>),
    /// Toggle flapping links; holds the links and the remaining count.
    Flap(Vec<(usize, usize)>, u32),
    /// Resume a host whose clocks have been stopped since this time.
    ResumeStopped(usize, u64),
    /// The next replica is killed.
    Roll(Vec<usize>),
    /// A replica's disk is as fast as before.
    Quicken(usize),
    /// Repair the member's hardware that the fault broke.
    Repair(usize),
    /// A member's backend reports pods promptly again.
    SeeInTime(usize),
    /// A member's pods start promptly again.
    StartInTime(usize),
    /// A member's backend knows a pod's state again.
    ShowPod(usize, PodId),
    /// A copied agent is switched off.
    EndClone,
    /// The feed of prices is sound again.
    Sober,
    /// The cloud has capacity again.
    MakeRoom,
}

impl World {
    /// A planned fault ends.
    pub(crate) fn mend(&mut self, number: usize) {
        let Some(undo) = self.active.remove(&number) else { return };
        self.trace.line(self.now, "fault", "ends", format_args!("#{number}"));
        match undo {
            Undo::Nothing => {}
            Undo::Join(links) => self.join_links(&links),
            Undo::Clear => self.network.clear_conditions(number),
            Undo::Resume(host) => self.resume(host),
            Undo::Release(replica) => self.give(replica, RaftInput::HoldBack { held: false }),
            // The host resumes before or after the network recovers; the former exercises it in isolation.
            Undo::JoinAndResume(links, host) => {
                if number.is_multiple_of(2) {
                    self.join_links(&links);
                    return self.resume(host);
                }
                self.resume(host);
                self.active.insert(number, Undo::Join(links));
                let alone = self.random.between(1_000, 50_000);
                self.queue.push(self.now + alone, Event::Mend { number });
            }
            Undo::CutOff(host) => {
                let links = around(&[host]);
                self.cut_links(&links);
                self.active.insert(number, Undo::ResumeThenJoin(host, links));
                self.queue.push(self.now + self.plan[number].lasts, Event::Mend { number });
            }
            Undo::ResumeThenJoin(host, links) => {
                self.resume(host);
                self.active.insert(number, Undo::Join(links));
                let alone = self.random.between(10_000, 60_000);
                self.queue.push(self.now + alone, Event::Mend { number });
            }
            Undo::JoinThenClear(links) => {
                self.join_links(&links);
                self.active.insert(number, Undo::Clear);
                self.queue.push(self.now + 6_000, Event::Mend { number });
            }
            Undo::Flap(links, left) => self.flap(number, links, left),
            Undo::ResumeStopped(host, since) => {
                self.hosts[host].clock.stood_still(self.now - since);
                self.fault_host_stood_still(host, self.now - since);
                self.resume(host);
            }
            Undo::Roll(left) => self.roll(number, left),
            Undo::Quicken(replica) => self.replicas[replica].slow_ms = 0,
            Undo::Repair(member) => {
                self.members[member].hardware.repair(number);
                self.inventory_changes(member);
            }
            Undo::SeeInTime(member) => self.members[member].seen_late_ms = 0,
            Undo::StartInTime(member) => self.members[member].start_late_ms = 0,
            Undo::ShowPod(member, pod) => self.show_pod(member, pod),
            Undo::EndClone => self.end_clone(),
            Undo::Sober => self.feed.mend(number),
            Undo::MakeRoom => drop(self.fill_cloud(number, false)),
        }
    }

    /// Ends all faults and restarts stopped processes.
    pub(crate) fn lift_all(&mut self) {
        self.trace.line(self.now, "fault", "all end", format_args!(""));
        for (number, undo) in std::mem::take(&mut self.active) {
            match undo {
                Undo::Repair(member) => {
                    self.members[member].hardware.repair(number);
                    self.inventory_changes(member);
                }
                Undo::ShowPod(member, pod) => self.show_pod(member, pod),
                Undo::EndClone => self.end_clone(),
                Undo::Sober => self.feed.mend(number),
                Undo::Release(replica) => self.give(replica, RaftInput::HoldBack { held: false }),
                Undo::ResumeStopped(host, since) => {
                    self.hosts[host].clock.stood_still(self.now - since);
                    self.fault_host_stood_still(host, self.now - since);
                }
                // The steps below lift these for all hosts.
                Undo::Nothing
                | Undo::Join(..)
                | Undo::Clear
                | Undo::Resume(..)
                | Undo::JoinAndResume(..)
                | Undo::CutOff(..)
                | Undo::ResumeThenJoin(..)
                | Undo::JoinThenClear(..)
                | Undo::Flap(..)
                | Undo::Roll(..)
                | Undo::Quicken(..)
                | Undo::SeeInTime(..)
                | Undo::StartInTime(..)
                | Undo::MakeRoom => {}
            }
        }
        self.network.mend();
        self.stop_chaos();
        self.heal_pools();
        (0..self.hosts.len()).for_each(|host| self.resume(host));
        for replica in 0..REPLICAS {
            self.replicas[replica].disk.repair();
            self.replicas[replica].slow_ms = 0;
            if let Some(process) = &mut self.replicas[replica].process {
                process.dies_in_turn = None;
                process.dies_in_snapshot = None;
            } else if self.replicas[replica].care.is_none() {
                self.restart_replica_in(replica, 20);
            }
        }
        for member in 0..MEMBERS {
            if self.members[member].notice.take().is_some() {
                self.inventory_changes(member);
            }
            let here = &mut self.members[member];
            here.dies_at_action = None;
            here.dies_at_record = None;
            here.stops_at_beat = None;
            (here.seen_late_ms, here.start_late_ms) = (0, 0);
            // An operator removes the pods that the agent does not know about.
            here.pods.retain(|_, pod| !pod.is_hidden);
            if here.agent.is_none() && !here.rejoins {
                self.restart_agent_in(member, 20);
            }
        }
    }
}
