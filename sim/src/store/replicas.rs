//! The replicas of the store's world: their disks, their background work, their faults, and changes of their set.

use std::collections::{BTreeMap, BTreeSet};

use muster_leader::replica_change::{Backlog, Change, Obstacle, Step, Survey};
use muster_model::{Key, PackKey, StoredPack, TimeMs};
use muster_store::{Copies, Finding, Listing, Needs, Offers, OpenUpload, Removal, Sweeper, roots};

use super::{PACK_BYTES, World};

const REPLICAS_MAX: usize = 5;

#[derive(Default)]
pub struct Replica {
    pub is_up: bool,
    is_voter: bool,
    disk: BTreeMap<PackKey, File>,
    memory: Memory,
}

/// A pack on a disk. Damage keeps its size.
struct File {
    is_intact: bool,
    written: TimeMs,
}

/// The part of a replica that a crash loses.
#[derive(Default)]
struct Memory {
    copies: Copies,
    sweeper: Sweeper,
    suspects: BTreeSet<PackKey>,
    offers: Offers,
}

impl Replica {
    pub fn voter() -> Replica {
        Replica { is_up: true, is_voter: true, ..Replica::default() }
    }

    pub fn has_intact(&self, pack: &PackKey) -> bool {
        self.disk.get(pack).is_some_and(|file| file.is_intact)
    }

    /// Checks a pack's hash, and deletes it if that is wrong.
    pub fn verify(&mut self, pack: &PackKey) -> bool {
        if self.disk.get(pack).is_some_and(|file| !file.is_intact) {
            self.disk.remove(pack);
            self.memory.suspects.insert(pack.clone());
        }
        self.disk.contains_key(pack)
    }

    pub fn write(&mut self, pack: &PackKey, now: TimeMs) {
        self.disk.insert(pack.clone(), File { is_intact: true, written: now });
    }

    /// Keeps a pack from the sweep while its upload is open.
    pub fn protect(&mut self, upload: &Key, pack: &PackKey, now: TimeMs) {
        self.memory.offers.note(pack.clone(), Some(upload), now);
    }
}

impl World {
    pub(super) fn replica(&mut self, id: u64) -> &mut Replica {
        self.replicas.get_mut(&id).expect("the replica exists")
    }

    /// Returns the replicas that vote both before and after the present change.
    pub(super) fn settled(&self) -> Vec<u64> {
        let is_changing = |id: u64| [Some(Change::Join(id)), Some(Change::Leave(id))].contains(&self.change);
        self.replicas.keys().copied().filter(|id| !is_changing(*id)).collect()
    }

    /// Brings the packs of a tree to a replica.
    pub(super) fn fetch_tree(&mut self, id: u64, root: &PackKey) -> Finding {
        let now = self.now;
        let mut outcome = Finding::Complete;
        for pack in self.lists[root].clone() {
            let replica = self.replica(id);
            let needs_hash = replica.memory.copies.needs_hash(&pack);
            if !needs_hash && replica.disk.contains_key(&pack) {
                continue;
            }
            match self.find(id, &pack) {
                Finding::Complete => {
                    let replica = self.replica(id);
                    if !replica.disk.contains_key(&pack) {
                        replica.write(&pack, now);
                    }
                    replica.memory.copies.note_intact(&pack);
                }
                Finding::Lost => outcome = Finding::Lost,
                failure => return failure,
            }
        }
        outcome
    }

    /// Looks for an intact copy of a pack, first on the asking replica's own disk.
    fn find(&mut self, id: u64, pack: &PackKey) -> Finding {
        if self.replica(id).verify(pack) {
            return Finding::Complete;
        }
        let mut outcome = Finding::Lost;
        for (other, replica) in &mut self.replicas {
            if replica.is_up && replica.verify(pack) {
                return Finding::Complete;
            }
            if !replica.is_up && self.change != Some(Change::Join(*other)) {
                outcome = Finding::Unreachable;
            }
        }
        outcome
    }

    /// Runs a part of a round, so that other steps fall into the middle of rounds.
    pub(super) fn fetch_round(&mut self, id: u64) {
        let trees = self.random.between(1, 12) as usize;
        if self.replicas[&id].is_up {
            self.fetch_trees(id, trees);
        }
    }

    pub(super) fn fetch_trees(&mut self, id: u64, limit: usize) {
        let roots = roots(&self.state);
        let removal = self.removal();
        let memory = &mut self.replicas.get_mut(&id).expect("the replica exists").memory;
        let suspects = std::mem::take(&mut memory.suspects);
        for root in roots.iter().filter(|root| self.lists[*root].iter().any(|pack| suspects.contains(pack))) {
            memory.copies.doubt(root);
        }
        for root in memory.copies.due(&roots, removal).into_iter().take(limit) {
            let finding = self.fetch_tree(id, &root);
            self.replica(id).memory.copies.record(&root, finding);
            if finding == Finding::Unreachable {
                self.seen.insert("a silent replica may have the only copy");
            }
        }
    }

    pub(super) fn scrub(&mut self, id: u64) {
        let replica = self.replicas.get_mut(&id).expect("the replica exists");
        for root in roots(&self.state) {
            if !replica.is_up || !replica.memory.copies.is_complete(&root) {
                continue;
            }
            for pack in &self.lists[&root] {
                if !replica.verify(pack) {
                    replica.memory.suspects.insert(pack.clone());
                    self.seen.insert("the verification finds damage");
                }
            }
        }
    }

    pub(super) fn sweep(&mut self, id: u64) {
        let mut needs = Needs::default();
        for root in roots(&self.state) {
            needs.referenced.extend(self.lists[&root].iter().cloned());
        }
        for upload in &self.uploads {
            if let Some(lease) = self.state.tree(&upload.key) {
                let open = OpenUpload { since: upload.began, bytes: lease.bytes };
                needs.uploads.insert(upload.key.clone(), open);
            }
        }
        let is_full = self.random.chance(500);
        let replica = self.replicas.get_mut(&id).expect("the replica exists");
        if !replica.is_up {
            return;
        }
        replica.memory.offers.forget_ended(&needs.uploads, self.now);
        needs.offers = replica.memory.offers.clone();
        let mut packs = Vec::new();
        for (key, file) in &replica.disk {
            packs.push(StoredPack { key: key.clone(), bytes: PACK_BYTES, written: file.written });
        }
        for pack in replica.memory.sweeper.step(Listing { packs, is_full }, &needs, self.now) {
            replica.disk.remove(&pack.key);
            self.seen.insert("a sweep deletes a pack");
        }
        replica.memory.offers.forget_absent(&replica.disk.keys().cloned().collect());
    }

    /// Damages a pack, unless that would break the condition of the promise.
    pub(super) fn damage(&mut self, id: u64) {
        let packs: Vec<PackKey> = self.replicas[&id].disk.keys().cloned().collect();
        if packs.is_empty() {
            return;
        }
        let pack = self.random.pick(&packs).clone();
        let may_be_damaged = if self.needed_packs().contains(&pack) {
            self.settled().iter().any(|other| *other != id && self.replicas[other].has_intact(&pack))
        } else {
            // Damage just after a check of the hash could hit the last copy of a tree that is about to be acknowledged.
            self.removal().is_none()
        };
        let is_in_upload = self.uploads.iter().any(|upload| upload.has_offered(&pack));
        if may_be_damaged && !is_in_upload {
            self.replica(id).disk.entry(pack).and_modify(|file| file.is_intact = false);
        }
    }

    pub(super) fn crash_or_start(&mut self, id: u64) {
        if !self.replicas[&id].is_up {
            self.replica(id).is_up = true;
            return;
        }
        // A hub without a quorum does nothing, so there is nothing to learn from it.
        let survey = self.survey();
        let Some(successor) = survey.voters.iter().find(|other| **other != id && survey.can_lead(**other))
        else {
            return;
        };
        if !survey.can_spare(id) {
            return;
        }
        let replica = self.replica(id);
        replica.is_up = false;
        replica.memory = Memory::default();
        if id == self.leader {
            self.elect(*successor);
        }
    }

    pub(super) fn begin_change(&mut self, id: u64) {
        if self.change.is_some() {
            return;
        }
        self.version += 1;
        if self.replicas.len() < REPLICAS_MAX && self.random.chance(450) {
            self.replicas.insert(self.version, Replica { is_up: true, ..Replica::default() });
            self.change = Some(Change::Join(self.version));
        } else if self.survey().next_step(Change::Leave(id)).is_ok() {
            self.change = Some(Change::Leave(id));
        }
    }

    pub(super) fn advance_change(&mut self) {
        let Some(change) = self.change else { return };
        match self.survey().next_step(change) {
            Ok(Step::Promote(id)) => self.replica(id).is_voter = true,
            Ok(Step::HandOver(id)) => self.elect(id),
            Ok(Step::Remove(id)) => {
                self.replicas.remove(&id);
                self.seen.insert("a replica is removed");
            }
            Ok(Step::AddLearner(_)) => unreachable!("a new replica starts as a learner"),
            Ok(Step::Finish) => self.change = None,
            Err(Obstacle::VerifyingTrees(_)) => {
                self.seen.insert("a removal waits for the verification");
            }
            // The leader gives a blocked removal up after a while.
            Err(_) if self.removal().is_some() && self.random.chance(100) => self.change = None,
            Err(_) => {}
        }
    }

    fn removal(&self) -> Option<Removal> {
        matches!(self.change, Some(Change::Leave(_))).then_some(Removal(self.version))
    }

    fn survey(&self) -> Survey {
        let roots = roots(&self.state);
        let mut survey = Survey { leader: self.leader, ..Survey::default() };
        for (id, replica) in &self.replicas {
            let role = if replica.is_voter { &mut survey.voters } else { &mut survey.learners };
            role.insert(*id);
            if replica.is_up {
                let trees = replica.memory.copies.backlog(&roots, self.removal());
                let backlog = Backlog {
                    trees: trees.missing,
                    unverified_trees: trees.unverified,
                    ..Backlog::default()
                };
                survey.current.insert(*id, backlog);
            }
        }
        survey
    }
}
