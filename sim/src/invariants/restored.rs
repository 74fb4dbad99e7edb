//! Resets the checks after a hub restore. Writes since the backup are expected to be lost, but promises about members
//! still hold. Checks on members keep their state; checks on the hub's log restart from the backup.

use muster_core::State;

use super::{
    AcknowledgedWrites, AuditChain, ChaosLimits, Checks, GpusConserved, Ledger, Linearizable, Raft,
    SameBytes, WholeGangs,
};

/// The index of the restored state in the new hub's log.
const FIRST: u64 = 1;

impl Checks {
    /// Restarts the checks from the state that the lost hub had after the entry at `index`.
    pub fn restored(&mut self, backup: &State, index: u64) {
        if self.same_bytes.at(index) != Some(backup.digest()) {
            self.fail("S15", format!("the backup is not the state after entry {index}"));
        }
        self.same_bytes = SameBytes::default();
        self.same_bytes.applied(0, FIRST, backup.digest(), &mut self.found);
        self.acknowledged.restored(backup);
        self.indexes.restored();
        self.epochs.restored(backup);
        self.histories = Linearizable::default();
        self.histories.begins_anew();
        self.gpus = GpusConserved::of(backup);
        self.gangs = WholeGangs::default();
        self.raft = Raft::default();
        self.audit = AuditChain::from(backup.audit());
        self.chaos_limits = ChaosLimits::default();
        self.ledger = Ledger::from(backup.ledger());
    }
}

impl AcknowledgedWrites {
    fn restored(&mut self, backup: &State) {
        self.forget(|key, uid| backup.get(key).is_some_and(|object| object.meta.uid == uid));
    }
}
