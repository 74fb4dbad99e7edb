//! The kinds of faults, by theme.

macro_rules! fault_kinds {
    ($($theme:ident { $($(#[doc = $doc:literal])* $kind:ident = $name:literal,)* })*) => {
        /// A kind of fault that the simulator can inject.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum FaultKind { $($($(#[doc = $doc])* $kind,)*)* }

        impl FaultKind {
            pub const ALL: &[FaultKind] = &[$($(FaultKind::$kind,)*)*];

            /// Returns the name used in plans, traces and reports.
            pub fn name(self) -> &'static str {
                match self { $($(FaultKind::$kind => $name,)*)* }
            }

            /// Returns the part of the system that this kind affects.
            pub fn theme(self) -> Theme {
                match self { $($(FaultKind::$kind => Theme::$theme,)*)* }
            }
        }
    };
}

/// The part of the system that a fault affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Theme {
    /// Processes of the hub.
    Process,
    /// Disks of replicas.
    Disk,
    /// Links and streams.
    Network,
    /// Clocks of replicas and members.
    Clock,
    /// Agents, and hosts of members.
    Member,
    /// GPUs, Nodes, machines and pods.
    Hardware,
    /// Certificates and folders.
    Identity,
    /// The price feed.
    Feed,
    /// The product's own chaos.
    Chaos,
    /// Burst pools: Terraform, the cloud and provisioned members.
    Pool,
}

impl FaultKind {
    /// Whether the fault leaves attempts in an unknown state. Under `Keep` they hold their GPUs until they are declared
    /// lost.
    pub fn leaves_unknowns(self) -> bool {
        use FaultKind::*;
        matches!(
            self,
            MemberRestarted
                | MemberLost
                | MemberWiped
                | MemberCloned
                | SpotNotice0
                | SpotNotice30
                | SpotNotice120
        )
    }

    /// Whether the fault leaves a replica with an empty or older folder.
    pub fn takes_a_folder(self) -> bool {
        use FaultKind::*;
        matches!(self, LogDamaged | SnapshotDamaged | ReplicaWiped | ReplicaOlderFolder)
    }

    /// Fails the run for a kind that its theme's file has forgotten.
    pub(crate) fn unhandled(self) -> ! {
        panic!("fault {} has no effect: add it to sim/src/world/fault, theme {:?}", self.name(), self.theme())
    }

    /// Returns the kinds that need no burst pool.
    pub fn without_pools() -> &'static [FaultKind] {
        let first = FaultKind::ALL.iter().position(|kind| kind.theme() == Theme::Pool);
        &FaultKind::ALL[..first.unwrap_or(FaultKind::ALL.len())]
    }

    /// The kind of this name.
    pub fn named(name: &str) -> Option<FaultKind> {
        FaultKind::ALL.iter().copied().find(|kind| kind.name() == name)
    }
}

fault_kinds! {
    Process {
        /// A replica's process is killed; the kernel still flushes its writes.
        ReplicaKilled = "replica-killed",
        /// The leader's process is killed.
        LeaderKilled = "leader-killed",
        /// A replica dies in the middle of a turn: before its fsync, or between its messages.
        ReplicaDiesInTurn = "replica-dies-in-turn",
        /// A replica's process is paused.
        ReplicaPaused = "replica-paused",
        /// The leader's process is paused.
        LeaderPaused = "leader-paused",
        /// The leader hands over.
        Handover = "handover",
        /// A replica may not lead for a while.
        HeldBack = "held-back",
        /// Two replicas are killed at once.
        QuorumKilled = "quorum-killed",
        /// One replica after the other is killed and comes back.
        RollingRestart = "rolling-restart",
        /// A replica's machine is suspended; its clocks keep running.
        HubSuspended = "hub-suspended",
        /// A replica dies while it writes a snapshot.
        DiesInSnapshot = "dies-in-snapshot",
    }
    Disk {
        /// A replica's machine loses power and all unsynced writes.
        ReplicaPower = "replica-power",
        /// All replicas lose power at once.
        AllPower = "all-power",
        /// A replica's disk is full.
        DiskFull = "disk-full",
        /// A replica's fsync fails.
        FsyncFails = "fsync-fails",
        /// A replica loses power between a write and its fsync: the write is torn, and gone.
        WriteTorn = "write-torn",
        /// A replica dies between a write and its fsync: the kernel writes it later, and it is there at the next start.
        WriteLate = "write-late",
        /// A replica's disk is slow.
        DiskSlow = "disk-slow",
        /// A bit of a replica's synced log flips: it must refuse to start, until an operator moves its folder away.
        LogDamaged = "log-damaged",
        /// A bit of the snapshot that a replica's log begins with flips.
        SnapshotDamaged = "snapshot-damaged",
        /// An operator moves a replica's folder away, when the others agree.
        ReplicaWiped = "replica-wiped",
        /// An operator brings an older copy of a replica's folder back, when the others agree.
        ReplicaOlderFolder = "replica-older-folder",
    }
    Network {
        /// A replica is cut off from everybody.
        ReplicaCut = "replica-cut",
        /// The leader is cut off from everybody.
        LeaderCut = "leader-cut",
        /// The leader and a member are cut off together.
        LeaderAndMemberCut = "leader-and-member-cut",
        /// Two hosts cannot reach each other.
        PairCut = "pair-cut",
        /// One direction between two hosts is cut.
        OneWayCut = "one-way-cut",
        /// A link goes on and off.
        Flapping = "flapping",
        /// A member is cut off from all replicas.
        MemberCut = "member-cut",
        /// A member can send but not receive.
        MemberDeaf = "member-deaf",
        /// A member can receive but not send.
        MemberMute = "member-mute",
        /// Messages are lost.
        Loss = "loss",
        /// Messages are late.
        Delay = "delay",
        /// Messages arrive twice.
        Doubling = "doubling",
        /// Some messages are overtaken by later ones.
        Reordering = "reordering",
        /// The leader can send to the other replicas but not receive from them.
        LeaderDeaf = "leader-deaf",
        /// The leader can receive from the other replicas but not send to them.
        LeaderMute = "leader-mute",
        /// The leader and another replica cannot reach each other; both reach the third.
        Bridge = "bridge",
        /// No replica reaches another one.
        HubShattered = "hub-shattered",
        /// A member reaches one replica only.
        MemberReachesOne = "member-reaches-one",
        /// All links of a member go on and off.
        MemberFlapping = "member-flapping",
        /// Streams of members stall; messages between replicas pass.
        StreamsStalled = "streams-stalled",
        /// Answers to clients are lost.
        AnswersLost = "answers-lost",
        /// A member's streams are reset.
        StreamReset = "stream-reset",
        /// The leader is paused while it holds a member's stream, and the member reaches no other replica.
        LeaderPausedMemberHeld = "leader-paused-member-held",
        /// A member comes back just when its fence deadlines pass, over slow links.
        CutToDeadline = "cut-to-deadline",
    }
    Clock {
        /// A member's time of day jumps ahead.
        ClockAhead = "clock-ahead",
        /// A member's time of day jumps back.
        ClockBack = "clock-back",
        /// A replica's time of day jumps.
        HubClockJumps = "hub-clock-jumps",
        /// The time of day of all replicas is set, by the same amount.
        HubClocksStep = "hub-clocks-step",
        /// A hypervisor stops a replica's machine, and its clocks with it.
        HubClockStops = "hub-clock-stops",
        /// A host's clocks run at another speed from now on, within the bound.
        DriftChanges = "drift-changes",
    }
    Member {
        /// An agent is killed.
        AgentKilled = "agent-killed",
        /// An agent dies between two of its actions, or while it writes its journal.
        AgentDiesInStep = "agent-dies-in-step",
        /// An agent is paused; its pods keep running.
        AgentPaused = "agent-paused",
        /// A member's machine is suspended with all pods.
        MemberSuspended = "member-suspended",
        /// A member is cut off and suspended at once.
        SuspendedAndCut = "suspended-and-cut",
        /// An agent is paused while its member is cut off.
        PausedAndCut = "paused-and-cut",
        /// An agent is paused right after sending a heartbeat, and its member is cut off once the answer is queued for
        /// it.
        PausedAtHeartbeat = "paused-at-heartbeat",
        /// A member's machine restarts: other boot id, no pods.
        MemberRestarted = "member-restarted",
        /// A member's machine is down until an operator declares its attempts lost.
        MemberLost = "member-lost",
        /// A member receives a stale order for an attempt that is over.
        OldOrder = "old-order",
        /// An agent cannot write its journal.
        JournalFull = "journal-full",
        /// An agent shuts down gracefully and restarts.
        AgentShutDown = "agent-shut-down",
    }
    Hardware {
        /// A GPU fails (XID, ECC, or off the bus), and so do its pods.
        GpuFails = "gpu-fails",
        /// A Node is gone with its pods.
        NodeLost = "node-lost",
        /// A machine is gone 120 s after a notice.
        SpotNotice120 = "spot-notice-120",
        /// A machine is gone 30 s after a notice.
        SpotNotice30 = "spot-notice-30",
        /// A machine is gone without advance notice.
        SpotNotice0 = "spot-notice-0",
        /// A pod is killed by its kernel.
        PodKilled = "pod-killed",
        /// A shim is killed, and its pod with it.
        ShimKilled = "shim-killed",
        /// The backend cannot tell whether a pod runs.
        PodUnknown = "pod-unknown",
        /// Pod changes are observed late.
        PodsSeenLate = "pods-seen-late",
        /// Pods take long to start.
        SlowStarts = "slow-starts",
    }
    Identity {
        /// A member's certificate expires and must be renewed before the member can connect.
        CertificateExpired = "certificate-expired",
        /// A member's certificates are revoked; it joins again with a new token.
        CertificateRevoked = "certificate-revoked",
        /// A member's folder is gone; it joins again as another incarnation.
        MemberWiped = "member-wiped",
        /// A second agent starts from a copy of a member's folder, on another machine.
        MemberCloned = "member-cloned",
    }
    Feed {
        /// The price feed keeps serving an old file.
        FeedStale = "feed-stale",
        /// The feed has no file at all.
        FeedSilent = "feed-silent",
        /// The feed has implausible prices: negative, not a number, far too large, or far from the previous value.
        FeedMad = "feed-mad",
        /// The feed's figures are in another currency.
        FeedForeign = "feed-foreign",
        /// The feed is dated in the future.
        FeedAhead = "feed-ahead",
    }
    Chaos {
        /// `muster chaos drain`: a member gets no new jobs, and its running jobs move.
        ChaosDrain = "chaos-drain",
        /// `muster chaos partition`: an agent holds no session.
        ChaosPartition = "chaos-partition",
        /// `muster chaos kill`: an agent or a replica is down.
        ChaosKill = "chaos-kill",
        /// `muster chaos pause`: a guard pauses an agent or a replica.
        ChaosPause = "chaos-pause",
        /// A random game day is run.
        ChaosGameDay = "chaos-game-day",
        /// A fault, a game day or all chaos is ended before its time.
        ChaosAbort = "chaos-abort",
        /// The guard that keeps a process paused is killed.
        GuardKilled = "guard-killed",
    }
    Pool {
        /// `terraform apply` fails before it made anything.
        ApplyFails = "apply-fails",
        /// Terraform dies between the create of a machine and the write of its state.
        ApplyDies = "apply-dies",
        /// Terraform dies before it releases the state lock.
        LockLeft = "lock-left",
        /// A Terraform run hangs.
        TerraformHangs = "terraform-hangs",
        /// `terraform destroy` fails.
        DestroyFails = "destroy-fails",
        /// The cloud has no capacity left.
        CloudFull = "cloud-full",
        /// The agent of a new machine never joins.
        NeverJoins = "never-joins",
        /// The agent of a new machine joins after its join deadline.
        JoinsLate = "joins-late",
        /// The price of a pool member doubles and exceeds the pool's cap.
        PoolPriceRises = "pool-price-rises",
        /// A provider takes a machine of the pool away, with all that runs there.
        MachineTaken = "machine-taken",
        /// A machine of the pool is cut off from all replicas.
        MachineCut = "machine-cut",
        /// An operator requests the removal of all pool members.
        MembersUnwanted = "members-unwanted",
    }
}
