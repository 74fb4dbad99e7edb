//! A member: the real machine of its agent, its journal, its clocks, and the pods that its shims hold.

use std::collections::BTreeMap;
use std::sync::Arc;

use muster_member_machine::{Machine, PodId, Record, capacity_without};
use muster_model::{CapacityChange, DesiredAttempt, GpuSource, Incarnation, MemberName, TimeMs};

use super::clock::EPOCH_MS;
use super::hardware::Hardware;
use super::pod::Pod;
use super::random::Random;
use crate::topology::{Life, MEMBER_NAMES, REPLICAS, SPARE};

/// Certificate lifetime in milliseconds.
pub const CERTIFICATE_MS: u64 = 48 * 3_600_000;

/// One member's host.
pub struct Member {
    pub(super) name: MemberName,
    pub(super) life: Life,
    pub(super) boot: u128,
    /// The id of its data folder.
    pub(super) folder: u128,
    pub(super) certificate: Certificate,
    /// The member is waiting for an operator to let it rejoin.
    pub(super) rejoins: bool,
    pub(super) hardware: Hardware,
    pub(super) agent: Option<Machine>,
    pub(super) journal: Vec<Record>,
    pub(super) stream: Option<u64>,
    pub(super) hint: Option<usize>,
    in_turn: usize,
    pub(super) pods: BTreeMap<PodId, Pod>,
    /// Maximum extra delay before a pod change is observed.
    pub(super) seen_late_ms: u64,
    /// Maximum extra delay before a pod starts.
    pub(super) start_late_ms: u64,
    /// Selects which of the agent's next actions it dies at.
    pub(super) dies_at_action: Option<u64>,
    /// The fault that waits for the agent's next record.
    pub(super) dies_at_record: Option<usize>,
    /// Deadline and downtime of a graceful shutdown in progress.
    pub(super) leaves: Option<(u64, u64)>,
    /// The provider has sent a termination notice.
    pub(super) has_notice: bool,
    /// The fault that waits for the agent's next heartbeat.
    pub(super) stops_at_beat: Option<usize>,
    /// Whether an operator has declared the member lost.
    pub(super) is_declared_lost: bool,
    /// Received orders, kept for the fault that replays them.
    pub(super) orders: Vec<Arc<DesiredAttempt>>,
}

/// The certificate that a member presents to the hub.
#[derive(Clone, Copy, Debug)]
pub struct Certificate {
    /// The issue time.
    pub(super) from: TimeMs,
    /// The expiry time.
    pub(super) until: TimeMs,
}

impl Certificate {
    pub(super) fn issued(from: TimeMs) -> Certificate {
        Certificate { from, until: TimeMs(from.0 + CERTIFICATE_MS) }
    }
}

impl Member {
    pub(super) fn new(index: usize) -> Member {
        Member {
            name: MemberName::new(MEMBER_NAMES[index]),
            life: 0,
            boot: 1,
            folder: index as u128 + 1,
            certificate: Certificate::issued(TimeMs(EPOCH_MS)),
            rejoins: false,
            hardware: Hardware::default(),
            agent: None,
            journal: Vec::new(),
            stream: None,
            hint: None,
            in_turn: index,
            pods: BTreeMap::new(),
            seen_late_ms: 0,
            start_late_ms: 0,
            dies_at_action: None,
            dies_at_record: None,
            leaves: None,
            has_notice: false,
            stops_at_beat: None,
            is_declared_lost: false,
            orders: Vec::new(),
        }
    }

    /// An agent of the same folder on another machine, where nothing runs.
    pub(super) fn copy_of(original: &Member, life: Life, boot: u128) -> Member {
        Member {
            name: original.name.clone(),
            life: life + 1,
            boot,
            folder: original.folder,
            certificate: original.certificate,
            journal: original.journal.clone(),
            ..Member::new(SPARE)
        }
    }

    /// Creates a freshly imaged burst pool machine, identified by `number`.
    pub(super) fn new_machine(index: usize, name: MemberName, life: Life, number: u128) -> Member {
        let number = (1 << 100) + number;
        Member { name, life: life + 1, boot: number, folder: number, ..Member::new(index) }
    }

    /// Replaces the folder with an empty one. The pods keep running.
    pub(super) fn wipe(&mut self, folder: u128) {
        self.folder = folder;
        self.journal.clear();
        self.orders.clear();
        self.pods.values_mut().for_each(|pod| pod.is_hidden = true);
    }

    /// Picks the replica to dial next.
    pub(super) fn next_replica(&mut self, random: &mut Random) -> usize {
        self.in_turn = (self.in_turn + 1) % REPLICAS;
        self.hint.take().filter(|_| random.chance(900)).unwrap_or(self.in_turn)
    }

    pub(super) fn incarnation(&self) -> Incarnation {
        Incarnation { folder: self.folder, boot: self.boot }
    }

    /// Returns the capacity that the agent finds at startup, before it learns of failed GPUs.
    pub(super) fn whole_capacity(&self) -> CapacityChange {
        CapacityChange {
            member: self.name.clone(),
            incarnation: self.incarnation(),
            shapes: self.hardware.shapes(),
            agent_version: "0.1.0".into(),
            gpu_source: GpuSource::Simulated,
            can_fence: true,
            fence_refusal: "".into(),
            node_labels: muster_model::NodeLabels::default(),
            trouble: "".into(),
            data_refusal: "".into(),
        }
    }

    pub(super) fn capacity(&self) -> CapacityChange {
        capacity_without(&self.whole_capacity(), &self.hardware.failed_gpus())
    }
}
