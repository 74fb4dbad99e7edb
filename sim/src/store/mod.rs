//! The file store on simulated disks, for S27: an acknowledged tree can be read for as long as something refers to it and
//! one copy of each pack is intact.
//!
//! ```text
//!  seed --> steps: uploads, removals, sweeps, damage, crashes, changes of the replicas --> checks after each step
//! ```
//!
//! The state machine, the rules of `muster_store` and the steps of a change are the product's. The requests between replicas
//! are modelled after `controller::store`, and all replicas see one state, because the other worlds cover raft.

mod replicas;
mod tests;
mod uploads;

use std::collections::{BTreeMap, BTreeSet};

use muster_core::State;
use muster_leader::replica_change::Change;
use muster_model::{
    Answer, Command, DurationMs, Entry, Key, NamespaceSpec, PackKey, PutMode, Spec, TimeMs, Uid,
};
use muster_store::{Limits, PackSizes, Usage, trees};

use self::replicas::Replica;
use self::uploads::Upload;
use crate::base::Random;
use crate::clients::commands::{delete, put};

const NAMESPACES: [&str; 2] = ["speech", "vision"];
const PACK_BYTES: u64 = 100 << 10;
/// Both limits are often reached.
const LIMITS: Limits = Limits { quota_bytes: 10 * PACK_BYTES, cap_bytes: 17 * PACK_BYTES };

struct World {
    random: Random,
    now: TimeMs,
    state: State,
    replicas: BTreeMap<u64, Replica>,
    leader: u64,
    change: Option<Change>,
    /// The number of changes so far. It also gives replicas their ids.
    version: u64,
    /// The leader's measurements.
    usage: Usage,
    offered: BTreeMap<Key, PackSizes>,
    uploads: Vec<Upload>,
    /// The packs that each root names, including itself.
    lists: BTreeMap<PackKey, Vec<PackKey>>,
    /// The datasets, each with its uid and the root of its acknowledged tree.
    datasets: Vec<(Key, Uid, PackKey)>,
    /// The rare events that took place.
    seen: BTreeSet<&'static str>,
}

/// Plays one history, and returns the rare events in it.
///
/// # Errors
/// The broken promise.
fn run(seed: u64, steps: u32) -> Result<BTreeSet<&'static str>, String> {
    let mut world = World::new(seed);
    for step in 0..steps {
        world.step();
        world.check().map_err(|broken| format!("seed {seed}, step {step}: {broken}"))?;
    }
    world.heal().map_err(|broken| format!("seed {seed}, after healing: {broken}"))?;
    Ok(world.seen)
}

impl World {
    fn new(seed: u64) -> World {
        let mut world = World {
            random: Random::new(seed, 27),
            now: TimeMs(1),
            state: State::new(1),
            replicas: (1..=3).map(|id| (id, Replica::voter())).collect(),
            leader: 1,
            change: None,
            version: 3,
            usage: Usage::default(),
            offered: BTreeMap::new(),
            uploads: Vec::new(),
            lists: BTreeMap::new(),
            datasets: Vec::new(),
            seen: BTreeSet::new(),
        };
        for namespace in NAMESPACES {
            world.create(&Key::namespace(namespace), Spec::Namespace(NamespaceSpec::default()));
        }
        world
    }

    fn step(&mut self) {
        self.now = self.now.plus(DurationMs(self.random.between(1, 2_000)));
        let ids: Vec<u64> = self.replicas.keys().copied().collect();
        let id = *self.random.pick(&ids);
        match self.random.below(100) {
            0..8 => self.open_upload(),
            8..48 => self.continue_upload(),
            48..51 => self.delete_dataset(),
            51..59 => self.damage(id),
            59..62 => self.crash_or_start(id),
            62..74 => self.fetch_round(id),
            74..76 => self.scrub(id),
            76..86 => self.sweep(id),
            86..89 => self.begin_change(id),
            89..99 => self.advance_change(),
            _ => self.pass_hours(),
        }
    }

    fn apply(&mut self, command: Command) -> Answer {
        self.state.apply(&Entry { time: self.now, command }).answer
    }

    fn create(&mut self, key: &Key, spec: Spec) -> Uid {
        let uid = Uid(self.random.bits().into());
        let answer = self.apply(put(key, PutMode::Create { uid }, spec, None));
        assert!(matches!(answer, Answer::Stored(_)), "{answer:?}");
        uid
    }

    fn delete_dataset(&mut self) {
        if self.datasets.is_empty() {
            return;
        }
        let (key, uid, _) = self.datasets.swap_remove(self.random.index(self.datasets.len()));
        self.apply(delete(&key, uid));
    }

    /// Lets leases, retentions and the sweep's grace end.
    fn pass_hours(&mut self) {
        self.now = self.now.plus(DurationMs(self.random.between(1, 30) * DurationMs::HOUR.0));
        self.apply(Command::Expire { limit: 1_000 });
    }

    /// Returns the packs of the trees that something refers to.
    fn needed_packs(&self) -> BTreeSet<PackKey> {
        self.datasets.iter().flat_map(|(.., root)| &self.lists[root]).cloned().collect()
    }

    /// The injected damage always spares one copy of a needed pack, so only the store itself can have destroyed the last.
    fn check(&self) -> Result<(), String> {
        for (dataset, _, root) in &self.datasets {
            if self.state.tree(&Key::tree(&root.namespace, root.digest)).is_none() {
                return Err(format!("S27: the tree of {dataset} is gone"));
            }
            let is_lost = |pack: &&PackKey| !self.replicas.values().any(|replica| replica.has_intact(pack));
            if let Some(pack) = self.lists[root].iter().find(is_lost) {
                return Err(format!("S27: no replica has pack {} of {dataset}", pack.digest));
            }
        }
        for namespace in NAMESPACES {
            if self.stored_bytes(Some(namespace)) > LIMITS.quota_bytes {
                return Err(format!("{namespace} exceeds its quota"));
            }
        }
        if self.stored_bytes(None) > LIMITS.cap_bytes {
            return Err("the store exceeds its limit".to_owned());
        }
        Ok(())
    }

    fn stored_bytes(&self, namespace: Option<&str>) -> u64 {
        let mut packs = BTreeSet::new();
        for (key, tree) in trees(&self.state, namespace) {
            packs.extend(tree.root.iter().flat_map(|root| &self.lists[&PackKey::new(&key.namespace, *root)]));
        }
        packs.len() as u64 * PACK_BYTES
    }

    /// Ends all faults. The background work must then restore every copy.
    fn heal(&mut self) -> Result<(), String> {
        let ids: Vec<u64> = self.replicas.keys().copied().collect();
        for replica in self.replicas.values_mut() {
            replica.is_up = true;
        }
        for id in &ids {
            self.fetch_trees(*id, usize::MAX);
            self.scrub(*id);
            self.fetch_trees(*id, usize::MAX);
        }
        let needed = self.needed_packs();
        match self.replicas.iter().find(|(_, replica)| !needed.iter().all(|pack| replica.has_intact(pack))) {
            Some((id, _)) => Err(format!("S27: replica {id} was not repaired")),
            None => Ok(()),
        }
    }
}
