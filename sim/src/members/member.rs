//! A member: the real machine of its agent, its journal, its clocks, and the pods that its shims hold.

use std::collections::BTreeMap;
use std::sync::Arc;

use muster_member_machine::{Machine, PodId, Record, capacity_without};
use muster_model::{
    CapacityChange, DesiredAttempt, GpuSource, HeldCopy, Incarnation, MemberName, Notice, TimeMs,
    TransferOrder,
};

use super::hardware::Hardware;
use super::pod::Pod;
use crate::base::{EPOCH_MS, Life, MEMBER_NAMES, REPLICAS, Random, SPARE};

/// Certificate lifetime in milliseconds.
pub const CERTIFICATE_MS: u64 = 48 * 3_600_000;

/// One member's host.
pub struct Member {
    pub(crate) name: MemberName,
    pub(crate) life: Life,
    pub(crate) boot: u128,
    /// The id of its data folder.
    pub(crate) folder: u128,
    pub(crate) certificate: Certificate,
    /// The member is waiting for an operator to let it rejoin.
    pub(crate) rejoins: bool,
    pub(crate) hardware: Hardware,
    pub(crate) agent: Option<Machine>,
    pub(crate) journal: Vec<Record>,
    pub(crate) stream: Option<u64>,
    pub(crate) hint: Option<usize>,
    in_turn: usize,
    pub(crate) pods: BTreeMap<PodId, Pod>,
    /// Maximum extra delay before a pod change is observed.
    pub(crate) seen_late_ms: u64,
    /// Maximum extra delay before a pod starts.
    pub(crate) start_late_ms: u64,
    /// Selects which of the agent's next actions it dies at.
    pub(crate) dies_at_action: Option<u64>,
    /// The fault that waits for the agent's next record.
    pub(crate) dies_at_record: Option<usize>,
    /// Deadline and downtime of a graceful shutdown in progress.
    pub(crate) leaves: Option<(u64, u64)>,
    /// The cloud's notice about the member's machine.
    pub(crate) notice: Option<Notice>,
    /// The fault that waits for the agent's next heartbeat.
    pub(crate) stops_at_beat: Option<usize>,
    /// Whether an operator has declared the member lost.
    pub(crate) is_declared_lost: bool,
    /// Received orders, kept for the fault that replays them.
    pub(crate) orders: Vec<Arc<DesiredAttempt>>,
    /// The level that its agent reports. Only histories that need a newer agent raise it.
    pub(crate) agent_level: u32,
    /// The datasets on its disk.
    pub(crate) copies: Vec<HeldCopy>,
    /// The transfers that the hub last sent.
    pub(crate) transfers: Vec<TransferOrder>,
}

/// The certificate that a member presents to the hub.
#[derive(Clone, Copy, Debug)]
pub struct Certificate {
    /// The issue time.
    pub(crate) from: TimeMs,
    /// The expiry time.
    pub(crate) until: TimeMs,
}

impl Certificate {
    pub(crate) fn issued(from: TimeMs) -> Certificate {
        Certificate { from, until: TimeMs(from.0 + CERTIFICATE_MS) }
    }
}

impl Member {
    pub(crate) fn new(index: usize) -> Member {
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
            notice: None,
            stops_at_beat: None,
            is_declared_lost: false,
            orders: Vec::new(),
            agent_level: 0,
            copies: Vec::new(),
            transfers: Vec::new(),
        }
    }

    /// An agent of the same folder on another machine, where nothing runs.
    pub(crate) fn copy_of(original: &Member, life: Life, boot: u128) -> Member {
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
    pub(crate) fn new_machine(index: usize, name: MemberName, life: Life, number: u128) -> Member {
        let number = (1 << 100) + number;
        Member { name, life: life + 1, boot: number, folder: number, ..Member::new(index) }
    }

    /// Replaces the folder with an empty one. The pods keep running.
    pub(crate) fn wipe(&mut self, folder: u128) {
        self.folder = folder;
        self.journal.clear();
        self.orders.clear();
        self.pods.values_mut().for_each(|pod| pod.is_hidden = true);
    }

    /// Picks the replica to dial next.
    pub(crate) fn next_replica(&mut self, random: &mut Random) -> usize {
        self.in_turn = (self.in_turn + 1) % REPLICAS;
        self.hint.take().filter(|_| random.chance(900)).unwrap_or(self.in_turn)
    }

    pub(crate) fn incarnation(&self) -> Incarnation {
        Incarnation { folder: self.folder, boot: self.boot }
    }

    /// Returns the capacity that the agent finds at startup, before it learns of failed GPUs.
    pub(crate) fn whole_capacity(&self) -> CapacityChange {
        CapacityChange {
            member: self.name.clone(),
            incarnation: self.incarnation(),
            shapes: self.hardware.shapes(),
            agent_version: "0.1.0".into(),
            agent_level: self.agent_level,
            gpu_source: GpuSource::Simulated,
            can_fence: true,
            fence_refusal: "".into(),
            node_labels: muster_model::NodeLabels::default(),
            trouble: "".into(),
            data_refusal: "".into(),
            capabilities: muster_model::Added::default(),
            file_support: muster_model::FileSupport::default(),
            notices: muster_model::Notices::default(),
            hardware: muster_model::Added::default(),
        }
    }

    pub(crate) fn capacity(&self) -> CapacityChange {
        let mut working = capacity_without(&self.whole_capacity(), &self.hardware.failed_gpus());
        std::sync::Arc::make_mut(&mut working.hardware)
            .signals
            .extend(self.hardware.signals.values().cloned());
        self.notice.iter().fold(working, CapacityChange::under_notice)
    }
}
