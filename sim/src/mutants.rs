//! The deliberate bugs that the simulator must catch: in which scenario each shows, and which promise it breaks.
//!
//! A bug that is not caught, or is caught by another check than the one that names it, fails `cargo xtask sim --mutants`: then
//! either the check or the scenario is too weak.

use Scenario::{BufferedStart, BurstPools, LeaderChurn, Mixed, Queues, SpreadJobs, ThawedAgent};

use crate::invariants::PROMISES;
use crate::plan::{Scenario, Story};

/// Number of seeds within which each mutant must be caught.
pub const MUTANT_SEEDS: u64 = 500;

/// A deliberate bug.
#[derive(Clone, Copy, Debug)]
pub struct Mutant {
    /// The name used in `mutant!(NAME)`.
    pub name: &'static str,
    /// The scenario that exposes the bug.
    pub scenario: Scenario,
    /// The promise whose check must catch the bug.
    pub promise: &'static str,
    /// Where the hunt starts.
    pub first_seed: u64,
}

impl Mutant {
    /// Starts the hunt of a rare bug at a seed that has shown it. A stale seed only costs time.
    const fn seen_at(self, first_seed: u64) -> Mutant {
        Mutant { first_seed, ..self }
    }
}

const fn mutant(name: &'static str, scenario: Scenario, promise: &'static str) -> Mutant {
    Mutant { name, scenario, promise, first_seed: 1 }
}

const fn story(name: &'static str, story: Story, promise: &'static str) -> Mutant {
    mutant(name, Scenario::Story(story), promise)
}

/// All mutants that the simulator must catch.
pub const MUTANTS: &[Mutant] = &[
    // Raft and the log.
    mutant("ack_before_fsync", LeaderChurn, "S14").seen_at(60),
    mutant("ack_without_quorum", LeaderChurn, "S14"),
    mutant("hard_state_not_in_batch", LeaderChurn, "S14"),
    mutant("stale_read_served", LeaderChurn, "S3"),
    mutant("snapshot_without_grants", Mixed, "S15"),
    story("empty_replica_votes", Story::ReplicasChange, "S14"),
    story("removal_ignores_quorum", Story::ReplicasChange, "L1"),
    story("absent_learner_promoted", Story::ReplicasChange, "L1"),
    // Objects and books.
    mutant("retry_not_idempotent", Mixed, "S2"),
    story("drains_evict_replicas_at_once", Story::DeploymentMoves, "S26"),
    story("notices_stop_replicas_at_once", Story::DeploymentMoves, "S26"),
    story("notices_start_no_replica", Story::DeploymentMoves, "S26"),
    story("last_schedule_forgotten", Story::LeaderDiesReconciling, "S2"),
    story("reconciled_before_read", Story::LeaderDiesReconciling, "S2"),
    story("revision_from_raft_index", Story::ThousandChanges, "S3"),
    mutant("watch_gap_unnoticed", LeaderChurn, "S3").seen_at(14),
    mutant("audit_outside_entry", Mixed, "S17"),
    mutant("cut_attempts_not_booked", Mixed, "ledger"),
    mutant("new_price_backdated", SpreadJobs, "ledger"),
    mutant("pools_pay_for_their_jobs", BurstPools, "ledger"),
    // Placement.
    mutant("gpu_counted_twice", Mixed, "S7"),
    mutant("partial_gang_kept", Mixed, "S8"),
    mutant("place_ignores_selector", Mixed, "S21"),
    mutant("quarantined_nodes_get_jobs", Mixed, "S21"),
    story("transfers_ignore_regions", Story::RelayedDataset, "S21"),
    story("store_ignores_regions", Story::RelayedDataset, "S21"),
    // Spot notices.
    story("notices_signal_nobody", Story::SpotNotice, "L5"),
    story("notices_reserve_nothing", Story::SpotNotice, "L5"),
    story("grace_outlasts_notice", Story::SpotNotice, "L5"),
    // Shares.
    story("index_assigned_twice", Story::LeaderDiesAssigning, "S25"),
    story("unfinished_indexes_dropped", Story::LostIndexes, "S25"),
    story("completed_indexes_return", Story::RestoredShares, "S25"),
    mutant("failures_counted_per_share", SpreadJobs, "S12"),
    // Quotas.
    mutant("borrowing_limit_ignored", Queues, "S9"),
    mutant("lending_limit_ignored", Queues, "S9"),
    mutant("silent_members_free_quota", Queues, "S9"),
    mutant("victims_free_quota_at_once", Queues, "S9"),
    mutant("running_jobs_change_queues", Queues, "S9"),
    mutant("finished_pods_hold_quota", Queues, "S9"),
    mutant("drained_queues_run_on", Queues, "S9"),
    story("adopted_jobs_are_free", Story::RestoredQuota, "S9"),
    // Prices.
    mutant("stale_price_taken", Mixed, "S22"),
    mutant("price_jump_taken", Mixed, "S22"),
    mutant("other_currency_taken", Mixed, "S22"),
    mutant("last_good_price_not_flagged", Mixed, "S22"),
    mutant("stale_price_not_said", Mixed, "S22"),
    // Chaos.
    mutant("host_waits_for_the_hub", Mixed, "S23").seen_at(12),
    mutant("faults_ignore_quorum", Mixed, "S24").seen_at(38),
    story("game_days_overlap", Story::TwoGameDays, "S24"),
    // Burst pools.
    story("burst_run_tags_anew", Story::LeaderDiesMidApply, "burst pools"),
    mutant("burst_failed_run_counts", BurstPools, "burst pools"),
    mutant("burst_removes_busy", BurstPools, "burst pools").seen_at(3),
    mutant("burst_cost_forgotten", BurstPools, "burst pools"),
    // Grants, leases, fences: on the hub.
    story("ack_without_read_index", Story::DeposedLeaderSide, "S5").seen_at(21),
    mutant("ack_names_lapsed", ThawedAgent, "S5").seen_at(121),
    mutant("epoch_check_skipped", Mixed, "S6"),
    mutant("fence_ignores_renewal", Mixed, "S5"),
    story("fence_wait_doubled", Story::LostMember, "L4"),
    story("grant_while_live", Story::EvictAndAssign, "S5"),
    mutant("timers_not_reset_on_election", LeaderChurn, "S5"),
    story("incarnation_ignored", Story::ClonedMember, "S5"),
    story("absence_is_death", Story::WipedFolder, "S5"),
    story("deleted_pod_is_dead", Story::NodeCutOff, "S5"),
    story("deleted_job_forgets_attempt", Story::DeleteAndRecreate, "S5"),
    story("outdated_decision_applied", Story::RevokedRight, "S18"),
    story("stale_rights_trusted", Story::RevokedRight, "S18"),
    story("revocation_ends_no_stream", Story::RevokedMember, "S20"),
    story("renewed_as_of_a_slow_clock", Story::CertificateExpires, "S20"),
    story("placed_before_members_told", Story::OlderBackup, "S4"),
    story("restored_hub_knows_all", Story::OlderBackup, "S4"),
    story("generation_not_raised", Story::OlderBackup, "S6"),
    // Grants, leases, fences: on the member.
    mutant("started_before_accepted", Mixed, "S5"),
    story("deadline_from_receipt", Story::ThawBeforeTimer, "S5"),
    mutant("fenced_epoch_revived", ThawedAgent, "S5"),
    mutant("grace_after_deadline", ThawedAgent, "S5"),
    story("keep_ends_without_contact", Story::HubGoneADay, "L2"),
    story("late_ack_revives", Story::LateAckRetry, "S5"),
    mutant("older_epoch_accepted", BufferedStart, "S5"),
    story("start_after_deadline", Story::FrozenStart, "S5"),
];

/// The table in `docs/reference/guarantees.md`.
pub fn mutant_table() -> String {
    let mut names: Vec<(&str, String)> = Vec::new();
    for Mutant { name, promise, .. } in MUTANTS {
        match names.iter_mut().find(|(known, _)| known == promise) {
            Some((_, list)) => *list += &format!(", `{name}`"),
            None => names.push((promise, format!("`{name}`"))),
        }
    }
    names.sort_by_key(|(number, _)| PROMISES.iter().take_while(|promise| promise.number != *number).count());
    let rows: String = names.iter().map(|(promise, list)| format!("| {promise} | {list} |\n")).collect();
    "| Promise | Bugs that its check catches |\n|---|---|\n".to_owned() + &rows
}

/// The table of named histories.
pub fn story_table() -> String {
    let caught = |story: &Story| {
        let here = |mutant: &&Mutant| mutant.scenario == Scenario::Story(*story);
        let names: Vec<String> =
            MUTANTS.iter().filter(here).map(|mutant| format!("`{}`", mutant.name)).collect();
        names.join(", ")
    };
    let row = |story: &Story| format!("| {} | {} | {} |\n", story.name(), story.text(), caught(story));
    let rows: String = Story::ALL.iter().map(row).collect();
    "| Scenario | History | Deliberate bugs in it |\n|---|---|---|\n".to_owned() + &rows
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn there_are_enough_and_each_history_has_one() {
        let names: BTreeSet<&str> = MUTANTS.iter().map(|mutant| mutant.name).collect();
        assert_eq!(names.len(), MUTANTS.len(), "a name is there twice");
        assert!(names.len() >= 25, "{}", names.len());
        for story in Story::ALL {
            let has_one = MUTANTS.iter().any(|mutant| mutant.scenario == Scenario::Story(*story));
            assert!(has_one, "no bug shows in {}", story.name());
        }
        let is_promise = |mutant: &Mutant| {
            ["ledger", "burst pools"].contains(&mutant.promise)
                || PROMISES.iter().any(|promise| promise.number == mutant.promise)
        };
        assert!(MUTANTS.iter().all(is_promise));
    }
}
