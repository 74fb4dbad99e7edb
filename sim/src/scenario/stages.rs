//! The stages of each history.

use super::{
    certificate_expires, cloned_member, delete_and_recreate, deployment_moves, deposed_leader_side,
    evict_and_assign, frozen_start, hub_gone_a_day, late_ack_retry, leader_dies_assigning,
    leader_dies_mid_apply, leader_dies_reconciling, lost_indexes, lost_member, node_cut_off, older_backup,
    relayed_dataset, replicas_change, restored_quota, restored_shares, revoked_member, revoked_right,
    spot_notice, thaw_before_timer, thousand_changes, two_game_days, wiped_folder,
};
use crate::plan::Story;
use crate::world::Stage;

pub fn stages_of(story: Story) -> &'static [Stage] {
    match story {
        Story::ThawBeforeTimer => thaw_before_timer::STAGES,
        Story::FrozenStart => frozen_start::STAGES,
        Story::LateAckRetry => late_ack_retry::STAGES,
        Story::ClonedMember => cloned_member::STAGES,
        Story::WipedFolder => wiped_folder::STAGES,
        Story::DeposedLeaderSide => deposed_leader_side::STAGES,
        Story::EvictAndAssign => evict_and_assign::STAGES,
        Story::DeleteAndRecreate => delete_and_recreate::STAGES,
        Story::ThousandChanges => thousand_changes::STAGES,
        Story::HubGoneADay => hub_gone_a_day::STAGES,
        Story::LostMember => lost_member::STAGES,
        Story::RevokedMember => revoked_member::STAGES,
        Story::CertificateExpires => certificate_expires::STAGES,
        Story::TwoGameDays => two_game_days::STAGES,
        Story::NodeCutOff => node_cut_off::STAGES,
        Story::LeaderDiesMidApply => leader_dies_mid_apply::STAGES,
        Story::RevokedRight => revoked_right::STAGES,
        Story::SpotNotice => spot_notice::STAGES,
        Story::OlderBackup => older_backup::STAGES,
        Story::LostIndexes => lost_indexes::STAGES,
        Story::LeaderDiesAssigning => leader_dies_assigning::STAGES,
        Story::RestoredQuota => restored_quota::STAGES,
        Story::RestoredShares => restored_shares::STAGES,
        Story::DeploymentMoves => deployment_moves::STAGES,
        Story::LeaderDiesReconciling => leader_dies_reconciling::STAGES,
        Story::RelayedDataset => relayed_dataset::STAGES,
        Story::ReplicasChange => replicas_change::STAGES,
    }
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
