//! The list of histories.

use super::script::Stage;
use super::{
    certificate_expires, cloned_member, delete_and_recreate, deposed_leader_side, evict_and_assign,
    frozen_start, hub_gone_a_day, late_ack_retry, leader_dies_mid_apply, lost_member, node_cut_off,
    older_backup, revoked_member, thaw_before_timer, thousand_changes, two_game_days, wiped_folder,
};

macro_rules! stories {
    ($($(#[doc = $doc:literal])* $story:ident = $name:literal from $module:ident,)*) => {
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

            pub(super) fn stages(self) -> &'static [Stage] {
                match self { $(Story::$story => $module::STAGES,)* }
            }
        }
    };
}

stories! {
    /// A thawed agent hears the answer to a heartbeat from before its freeze before its own timer runs.
    ThawBeforeTimer = "thaw-before-timer" from thaw_before_timer,
    /// The word that a pod may start waits in the kernel of a frozen agent until its time has passed.
    FrozenStart = "frozen-start" from frozen_start,
    /// An acknowledgement comes after the fence deadline, while a local retry is pending.
    LateAckRetry = "late-ack-retry" from late_ack_retry,
    /// A clone of a member's machine says hello with an empty observation while the original runs, cut off.
    ClonedMember = "cloned-member" from cloned_member,
    /// A member's data folder is gone while its pods run.
    WipedFolder = "wiped-folder" from wiped_folder,
    /// A deposed leader sits on the member's side of a partition and takes its heartbeats.
    DeposedLeaderSide = "deposed-leader-side" from deposed_leader_side,
    /// One plan evicts an attempt and assigns its place, or its job, anew.
    EvictAndAssign = "evict-and-assign" from evict_and_assign,
    /// A job is deleted and made again under its name while its attempt runs out of reach.
    DeleteAndRecreate = "delete-and-recreate" from delete_and_recreate,
    /// One entry changes a thousand watched objects, and a watcher is cut off in the middle of it.
    ThousandChanges = "thousand-changes" from thousand_changes,
    /// All replicas are down for a day.
    HubGoneADay = "hub-gone-a-day" from hub_gone_a_day,
    /// A member falls silent for good while the hub and the other member are well.
    LostMember = "lost-member" from lost_member,
    /// A member's certificate is revoked while its agent is in session and a job runs there.
    RevokedMember = "revoked-member" from revoked_member,
    /// A member's certificate expires in the middle of a session, and the hub's clocks are behind.
    CertificateExpires = "certificate-expires" from certificate_expires,
    /// A game day kills the leader that runs it; another one waits for its end, and is aborted.
    TwoGameDays = "two-game-days" from two_game_days,
    /// A Node is cut off from its API server, and the cluster says that the pod on it is being deleted, or has failed.
    NodeCutOff = "node-cut-off" from node_cut_off,
    /// The leader is gone while its Terraform makes a member of a burst pool; the next one finishes, with one machine only.
    LeaderDiesMidApply = "leader-dies-mid-apply" from leader_dies_mid_apply,
    /// The hub is restored from a backup that is older than an attempt that runs.
    OlderBackup = "older-backup" from older_backup,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{RunSpec, Scenario, Show, run};

    #[test]
    fn every_history_comes_about_and_breaks_nothing() {
        for story in Story::ALL {
            let scenario = Scenario::Story(*story);
            let report = run(&RunSpec { seed: 3, scenario, plan: None, until: None, show: Show::Nothing });
            assert_eq!(report.violation, None, "{}", story.name());
            assert_eq!(report.counts.stories.get(story.name()), Some(&1), "{}", story.name());
        }
    }
}
