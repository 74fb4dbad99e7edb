//! The list of histories.

macro_rules! stories {
    ($($(#[doc = $doc:literal])* $story:ident = $name:literal,)*) => {
        /// A named history.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Story { $($(#[doc = $doc])* $story,)* }

        impl Story {
            pub const ALL: &[Story] = &[$(Story::$story,)*];

            /// Returns the name used on the command line.
            pub fn name(self) -> &'static str {
                match self { $(Story::$story => $name,)* }
            }

            /// Returns the variant's doc comment, which the table in `docs/reference/guarantees.md` shows.
            pub fn text(self) -> &'static str {
                match self { $(Story::$story => concat!($($doc),*).trim_ascii(),)* }
            }
        }
    };
}

stories! {
    /// An agent thaws and handles an old heartbeat acknowledgement before its timer fires.
    ThawBeforeTimer = "thaw-before-timer",
    /// A frozen agent receives the permission to start a pod only after the fence deadline.
    FrozenStart = "frozen-start",
    /// An acknowledgement comes after the fence deadline, while a local retry is pending.
    LateAckRetry = "late-ack-retry",
    /// A clone of a member's machine connects and reports no pods, while the original is cut off and keeps running.
    ClonedMember = "cloned-member",
    /// A member's data folder is gone while its pods run.
    WipedFolder = "wiped-folder",
    /// A deposed leader sits on the member's side of a partition and takes its heartbeats.
    DeposedLeaderSide = "deposed-leader-side",
    /// One plan evicts an attempt and reassigns its Nodes or its job.
    EvictAndAssign = "evict-and-assign",
    /// A job is deleted and recreated while its attempt runs on an unreachable member.
    DeleteAndRecreate = "delete-and-recreate",
    /// One entry changes a thousand watched objects, and a watcher is cut off in the middle of it.
    ThousandChanges = "thousand-changes",
    /// All replicas are down for a day.
    HubGoneADay = "hub-gone-a-day",
    /// A member stays silent while the hub and the other member are healthy.
    LostMember = "lost-member",
    /// A member's certificate is revoked while its agent is in session and a job runs there.
    RevokedMember = "revoked-member",
    /// A member's certificate expires in the middle of a session, and the hub's clocks are behind.
    CertificateExpires = "certificate-expires",
    /// A game day kills the leader that runs it; another one waits for its end, and is aborted.
    TwoGameDays = "two-game-days",
    /// A Node is cut off from its API server, and the cluster says that the pod on it is being deleted, or has failed.
    NodeCutOff = "node-cut-off",
    /// The leader dies while Terraform creates a burst member; the next leader finishes without a second machine.
    LeaderDiesMidApply = "leader-dies-mid-apply",
    /// The hub is restored from a backup that is older than an attempt that runs.
    OlderBackup = "older-backup",
    /// A member is lost with a tenth of a spread job's indexes, and the other member completes them.
    LostIndexes = "lost-indexes",
    /// Two leaders in a row die while they assign the shares of a spread job.
    LeaderDiesAssigning = "leader-dies-assigning",
    /// The hub is restored from a backup that is older than the running shares of a spread job.
    RestoredShares = "restored-shares",
    /// The hub is restored from a backup in which a queue has free quota that a job has taken since.
    RestoredQuota = "restored-quota",
    /// A user's binding is deleted while one replica is cut off and a permitted write is on its way.
    RevokedRight = "revoked-right",
    /// A spot machine is taken back after a notice of 120 s, 30 s or 0 s, or without one.
    SpotNotice = "spot-notice",
    /// Leaders die while they start the Jobs of CronJobs, and while they create and update the groups of a LeaderWorkerSet.
    LeaderDiesReconciling = "leader-dies-reconciling",
    /// A Deployment is updated, drained and interrupted, and each time the leader dies as it starts a replica.
    DeploymentMoves = "deployment-moves",
    /// Jobs need datasets that may go anywhere, only to members, or nowhere, and an agent restarts during the transfers.
    RelayedDataset = "relayed-dataset",
    /// The hub shrinks to one replica and grows again with new ids, while clients work and leaders fail. Then a folder is lost.
    ReplicasChange = "replicas-change",
}
