//! Histories that break naive designs, one per file. Each is a short sequence of stages that wait for a condition and
//! then act. Seeds vary the timing.
//!
//! ```text
//!  signs of what happens --> Script: stage 1 --> stage 2 --> ... --> reached, counted
//!                               \-- a stage that is not passed in its time fails the run: the history did not come about
//! ```
//!
//! The checks in `crate::invariants` judge correctness; this module only ensures that each history took place.

mod certificate_expires;
mod cloned_member;
mod delete_and_recreate;
mod deployment_moves;
mod deposed_leader_side;
mod evict_and_assign;
mod frozen_start;
mod hub_gone_a_day;
mod late_ack_retry;
mod leader_dies_assigning;
mod leader_dies_mid_apply;
mod leader_dies_reconciling;
mod lost_indexes;
mod lost_member;
mod node_cut_off;
mod older_backup;
mod relayed_dataset;
mod replicas_change;
mod restored_quota;
mod restored_shares;
mod revoked_member;
mod revoked_right;
mod spot_notice;
mod stage_actions;
mod stages;
mod thaw_before_timer;
mod thousand_changes;
mod two_game_days;
mod wiped_folder;

pub use stages::stages_of;
