//! Network faults: one-way and two-way partitions, and degraded links.

use super::links::{around, both, to_others};
use super::target::Target;
use super::undo::Undo;
use crate::base::{HOSTS, REPLICAS, member_host};
use crate::network::NetworkConditions;
use crate::plan::{Fault, FaultKind};
use crate::world::World;
use crate::world::event::Event;

impl World {
    pub(super) fn hurt_network(&mut self, fault: &Fault, mut target: Target) -> Option<Undo> {
        use FaultKind::*;
        let host = member_host(target.member);
        match fault.kind {
            Loss | Delay | Doubling | Reordering | StreamsStalled | AnswersLost => {
                Some(self.degrade_network(fault.kind, &mut target))
            }
            StreamReset => self.reset_streams(target.member).then_some(Undo::Nothing),
            LeaderPausedMemberHeld => {
                self.hold_member_at_paused_leader(target.leader?, target.member, fault.pick)
            }
            CutToDeadline => {
                let links = around(&[host]);
                self.cut_links(&links);
                self.network.set_conditions(
                    target.number,
                    NetworkConditions { late_ms: 1_200, ..NetworkConditions::default() },
                );
                Some(Undo::JoinThenClear(links))
            }
            Flapping => {
                let (a, b) = (target.random.index(HOSTS), target.random.index(HOSTS));
                self.flap_links(both(a, b))
            }
            MemberFlapping => self.flap_links(around(&[host])),
            kind => {
                let links = links_cut_by(kind, &mut target)?;
                self.cut_links(&links);
                Some(Undo::Join(links))
            }
        }
    }

    pub(crate) fn cut_links(&mut self, links: &[(usize, usize)]) {
        links.iter().for_each(|(from, to)| self.network.cut(*from, *to));
    }

    pub(crate) fn join_links(&mut self, links: &[(usize, usize)]) {
        links.iter().for_each(|(from, to)| self.network.join(*from, *to));
    }

    fn flap_links(&mut self, links: Vec<(usize, usize)>) -> Option<Undo> {
        self.cut_links(&links);
        Some(Undo::Flap(links, 7))
    }

    pub(super) fn flap(&mut self, number: usize, links: Vec<(usize, usize)>, left: u32) {
        match left % 2 {
            1 => self.join_links(&links),
            _ => self.cut_links(&links),
        }
        if left > 1 {
            self.active.insert(number, Undo::Flap(links, left - 1));
            let wait = self.random.between(30, 900);
            self.queue.push(self.now + wait, Event::Mend { number });
        }
    }

    fn degrade_network(&mut self, kind: FaultKind, target: &mut Target) -> Undo {
        let random = &mut target.random;
        let conditions = match kind {
            FaultKind::Loss => {
                NetworkConditions { lost_permille: random.between(50, 600), ..NetworkConditions::default() }
            }
            FaultKind::Delay => {
                NetworkConditions { late_ms: random.between(20, 2_000), ..NetworkConditions::default() }
            }
            FaultKind::Reordering => NetworkConditions {
                overtaken_permille: random.between(100, 700),
                ..NetworkConditions::default()
            },
            FaultKind::StreamsStalled => NetworkConditions {
                streams_late_ms: random.between(500, 8_000),
                ..NetworkConditions::default()
            },
            FaultKind::AnswersLost => NetworkConditions {
                answers_lost_permille: random.between(300, 1_000),
                ..NetworkConditions::default()
            },
            FaultKind::Doubling => NetworkConditions {
                doubled_permille: random.between(100, 900),
                ..NetworkConditions::default()
            },
            other => other.unhandled(),
        };
        self.network.set_conditions(target.number, conditions);
        Undo::Clear
    }
}

/// Links that a partition cuts, direction by direction.
fn links_cut_by(kind: FaultKind, target: &mut Target) -> Option<Vec<(usize, usize)>> {
    use FaultKind::*;
    let host = member_host(target.member);
    let hub = 0..REPLICAS;
    Some(match kind {
        ReplicaCut => around(&[target.replica]),
        LeaderCut => around(&[target.leader?]),
        LeaderAndMemberCut => around(&[target.leader?, host]),
        PairCut => both(target.random.index(HOSTS), target.random.index(HOSTS)),
        OneWayCut => vec![(target.random.index(HOSTS), target.random.index(HOSTS))],
        MemberCut => around(&[host]),
        MemberDeaf => hub.map(|replica| (replica, host)).collect(),
        MemberMute => hub.map(|replica| (host, replica)).collect(),
        LeaderDeaf => to_others(target.leader?).map(|(leader, other)| (other, leader)).collect(),
        LeaderMute => to_others(target.leader?).collect(),
        Bridge => {
            let leader = target.leader?;
            both(leader, (leader + 1 + target.random.index(REPLICAS - 1)) % REPLICAS)
        }
        HubShattered => hub.flat_map(to_others).collect(),
        MemberReachesOne => {
            let unreached = hub.filter(|replica| *replica != target.replica);
            unreached.flat_map(|replica| both(replica, host)).collect()
        }
        other => other.unhandled(),
    })
}
