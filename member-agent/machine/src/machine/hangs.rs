//! Ends an attempt that has made no progress (decision 0129).

use std::collections::BTreeMap;

use muster_model::{
    AttemptFaults, AttemptOutcome, Epoch, FaultCounts, FinishReason, IDLE_PERCENT, PodFaultKind, RankState,
    StopCause, mutant,
};

use super::Machine;
use crate::action::Out;
use crate::attempt::Ending;
use crate::clock::Clock;
use crate::record::Record;

impl Machine {
    /// Stops a hung attempt, so that its job starts again from its checkpoint. `ranks` are its pods by serial.
    pub(super) fn end_hung(
        &mut self,
        epoch: Epoch,
        ranks: BTreeMap<u32, RankState>,
        is_injected: bool,
        now: Clock,
        out: &mut Out,
    ) {
        let Some(attempt) = self.attempts.get_mut(&epoch).filter(|attempt| attempt.is_active()) else {
            return;
        };
        // A pod that has started or ended since the last look is progress.
        let has_same_pods = attempt.live.iter().eq(ranks.keys());
        let Some(timeout) = attempt.desired.spec.rules.hang_timeout.filter(|_| has_same_pods) else { return };

        let mut message =
            format!("no pod wrote to its log, outputs or checkpoint folder for {}", timeout.short());
        let suspect = only_idle_rank(&ranks);
        if let Some((_, rank)) = suspect {
            message.push_str(&format!(", and only {} on {} was idle", rank.pod, rank.node));
        }
        let mut hang = AttemptFaults::default();
        if is_injected {
            hang.push(PodFaultKind::Injected, None);
        } else {
            hang.push(PodFaultKind::Hang, suspect.map(|(serial, _)| attempt.pods[&serial].node));
        }
        hang.ranks = ranks.into_values().collect();
        hang.ranks.sort_by_key(|rank| !is_idle(rank));
        hang.ranks.truncate(AttemptFaults::RANKS_MAX);
        out.persist(Record::Hung { epoch, hang: hang.clone() });
        attempt.faults.hang = Some(hang);

        let desired = attempt.desired.clone();
        let reason = StopCause::Hung.effects().event;
        let mut ending = Ending { grace_ms: desired.spec.grace.0, ..Ending::stopped() };
        let is_fatal = desired.faults.hangs.saturating_add(1) >= FaultCounts::FATAL_HANG && !is_injected;
        if is_fatal && !mutant!(hung_jobs_restart_for_ever) {
            message.push_str("; the job has no restart left");
            ending.outcome = AttemptOutcome::Failed(FinishReason {
                reason: reason.into(),
                message: message.as_str().into(),
            });
        } else {
            message.push_str("; the job starts again");
        }
        self.warn(&desired, reason, message, out);
        self.end(epoch, ending, now, out);
    }
}

fn is_idle(rank: &RankState) -> bool {
    rank.gpu_percent.is_some_and(|percent| percent <= u32::from(IDLE_PERCENT))
}

/// Ranks that wait for a peer spin on their GPUs. An unmeasured rank might be idle too, and then nobody is suspected.
fn only_idle_rank(ranks: &BTreeMap<u32, RankState>) -> Option<(u32, &RankState)> {
    let mut not_busy = ranks.iter().filter(|(_, rank)| rank.gpu_percent.is_none() || is_idle(rank));
    let (serial, rank) = not_busy.next()?;
    let is_alone = (ranks.len() > 1 && not_busy.next().is_none()) || mutant!(any_idle_rank_is_suspected);
    (is_alone && is_idle(rank)).then_some((*serial, rank))
}
