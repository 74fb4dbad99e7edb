//! Loses the hub with all its disks and restores it from a backup, using the product's code to found the log and open
//! it with the first entry. Members are not notified.

use muster_consensus::Membership;
use muster_consensus::log_store::found;
use muster_core::State;
use muster_model::Object;
use muster_model::snapshot::Header;

use super::World;
use crate::base::REPLICAS;
use crate::replicas::{Replica, replica_id, write_state};

/// Downtime after which no messages of the lost hub remain. A restored hub is another raft group and would ignore them.
const FORGOTTEN_MS: u64 = 20_000;

/// A backup, and after which entry it was taken.
pub struct Backup {
    state: State,
    index: u64,
}

impl World {
    /// Takes a backup from the replica with the highest applied index.
    pub(crate) fn back_up(&self) -> Option<Backup> {
        let views = self.replicas.iter().filter_map(|replica| replica.process.as_ref());
        let views = views.map(|process| process.driver.machine().view());
        let (state, index) = views.max_by_key(|(_, applied)| *applied)?;
        let header = Header { restored: true, ..state.header() };
        let objects = state.objects().map(|object| Object::clone(object));
        let state = State::restore(&header, objects).expect("a state is what its header says");
        Some(Backup { state, index })
    }

    /// All replicas and their disks are gone; new ones begin with the backup a while later.
    pub(crate) fn restore_hub(&mut self, backup: &Backup) {
        (0..REPLICAS).for_each(|replica| self.stop_replica(replica, true));
        self.apply_cache = Default::default();
        self.checks.restored(&backup.state, backup.index);
        self.restored = Some(backup.state.clone());
        for replica in 0..REPLICAS {
            let fresh = Replica::new(replica);
            let voters = Membership::of_voters((0..REPLICAS).map(replica_id));
            let state = found(&mut fresh.disk.open(), voters, |out| write_state(&backup.state, out));
            state.expect("a new disk takes it");
            let node = &mut self.replicas[replica];
            (node.disk, node.care, node.older) = (fresh.disk, None, None);
            let down = FORGOTTEN_MS + self.random.below(5_000);
            self.restart_replica_in(replica, down);
        }
    }
}
