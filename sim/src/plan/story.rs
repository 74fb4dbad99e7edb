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
    /// A thawed agent hears the answer to a heartbeat from before its freeze before its own timer runs.
    ThawBeforeTimer = "thaw-before-timer",
    /// The word that a pod may start waits in the kernel of a frozen agent until its time has passed.
    FrozenStart = "frozen-start",
    /// An acknowledgement comes after the fence deadline, while a local retry is pending.
    LateAckRetry = "late-ack-retry",
    /// A clone of a member's machine says hello with an empty observation while the original runs, cut off.
    ClonedMember = "cloned-member",
    /// A member's data folder is gone while its pods run.
    WipedFolder = "wiped-folder",
    /// A deposed leader sits on the member's side of a partition and takes its heartbeats.
    DeposedLeaderSide = "deposed-leader-side",
    /// One plan evicts an attempt and assigns its place, or its job, anew.
    EvictAndAssign = "evict-and-assign",
    /// A job is deleted and made again under its name while its attempt runs out of reach.
    DeleteAndRecreate = "delete-and-recreate",
    /// One entry changes a thousand watched objects, and a watcher is cut off in the middle of it.
    ThousandChanges = "thousand-changes",
    /// All replicas are down for a day.
    HubGoneADay = "hub-gone-a-day",
    /// A member falls silent for good while the hub and the other member are well.
    LostMember = "lost-member",
    /// A member's certificate is revoked while its agent is in session and a job runs there.
    RevokedMember = "revoked-member",
    /// A member's certificate expires in the middle of a session, and the hub's clocks are behind.
    CertificateExpires = "certificate-expires",
    /// A game day kills the leader that runs it; another one waits for its end, and is aborted.
    TwoGameDays = "two-game-days",
    /// A Node is cut off from its API server, and the cluster says that the pod on it is being deleted, or has failed.
    NodeCutOff = "node-cut-off",
    /// The leader is gone while its Terraform makes a member of a burst pool; the next one finishes, with one machine only.
    LeaderDiesMidApply = "leader-dies-mid-apply",
    /// The hub is restored from a backup that is older than an attempt that runs.
    OlderBackup = "older-backup",
}
