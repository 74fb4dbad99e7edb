//! The uploads of the store's world. Their folders come from a small pool of packs, so that many are shared.

use std::collections::BTreeSet;

use muster_model::{
    Answer, Command, CommitUpload, ContentDigest, DatasetSpec, DurationMs, Key, OpenUpload, PackKey,
    Principal, RemoveTree, Spec, TimeMs, TreeCommand, TreePurpose, kinds,
};
use muster_store::{Arrival, Finding, PackSizes, Usage, spare_trees};

use super::{LIMITS, NAMESPACES, PACK_BYTES, World};

const POOL_PACKS: u64 = 8;
const UPLOADS_MAX: usize = 3;

pub struct Upload {
    pub key: Key,
    pub began: TimeMs,
    root: PackKey,
    /// The packs that the client has yet to offer.
    waiting: Vec<PackKey>,
    /// The packs that the client has offered, to any leader.
    offered: BTreeSet<PackKey>,
    /// The packs that the present leader has seen.
    known: BTreeSet<PackKey>,
    /// Whether the present leader has checked the tree, so that only its entry is missing.
    is_checked: bool,
}

/// The upload was refused, and its client ends it.
struct Failed;

impl Upload {
    pub fn has_offered(&self, pack: &PackKey) -> bool {
        self.offered.contains(pack)
    }
}

impl World {
    pub(super) fn open_upload(&mut self) {
        if self.uploads.len() == UPLOADS_MAX {
            return;
        }
        let namespace = *self.random.pick(&NAMESPACES);
        let first = self.random.below(POOL_PACKS) as u8;
        let second = self.random.below(POOL_PACKS) as u8;
        let mut root = ContentDigest([0xff; 32]);
        root.0[..2].copy_from_slice(&[first, second]);
        let digests = BTreeSet::from([root, ContentDigest([first; 32]), ContentDigest([second; 32])]);
        let packs: Vec<PackKey> = digests.into_iter().map(|digest| PackKey::new(namespace, digest)).collect();
        let root = PackKey::new(namespace, root);
        self.lists.insert(root.clone(), packs.clone());

        let key = Key::upload(namespace, &self.random.bits().to_string());
        if self.make_room(&key).is_err() {
            return;
        }
        self.change_trees(TreeCommand::Open(OpenUpload {
            upload: key.clone(),
            purpose: TreePurpose::Folder,
            bytes: packs.len() as u64 * PACK_BYTES,
            places: Vec::new(),
            keep: DurationMs::HOUR,
            quota_bytes: u64::MAX,
            cap_bytes: u64::MAX,
        }));
        self.uploads.push(Upload {
            key,
            began: self.now,
            root,
            waiting: packs,
            offered: BTreeSet::new(),
            known: BTreeSet::new(),
            is_checked: false,
        });
    }

    pub(super) fn continue_upload(&mut self) {
        if self.uploads.is_empty() {
            return;
        }
        let position = self.random.index(self.uploads.len());
        let mut upload = self.uploads.remove(position);
        if self.state.tree(&upload.key).is_none() {
            return;
        }
        if upload.is_checked {
            return self.commit(upload);
        }
        let result = match upload.waiting.pop() {
            Some(pack) => self.send(&mut upload, &pack),
            None => self.check_tree(&mut upload),
        };
        match result {
            Ok(()) => self.uploads.insert(position, upload),
            Err(Failed) => self.remove_tree(upload.key),
        }
    }

    /// Makes another replica the leader. It knows nothing of the open uploads but their leases.
    pub(super) fn elect(&mut self, id: u64) {
        self.leader = id;
        self.usage = Usage::default();
        self.offered.clear();
        for upload in &mut self.uploads {
            upload.known.clear();
            upload.is_checked = false;
        }
    }

    /// Offers a pack, and sends it unless the leader has an intact copy.
    fn send(&mut self, upload: &mut Upload, pack: &PackKey) -> Result<(), Failed> {
        self.take_room(&upload.key, std::slice::from_ref(pack))?;
        upload.offered.insert(pack.clone());
        upload.known.insert(pack.clone());
        let now = self.now;
        let leader = self.replica(self.leader);
        leader.protect(&upload.key, pack, now);
        if leader.verify(pack) {
            self.seen.insert("an upload skips a stored pack");
            return Ok(());
        }
        for id in self.quorum()? {
            self.replica(id).protect(&upload.key, pack, now);
            self.replica(id).write(pack, now);
        }
        Ok(())
    }

    fn check_tree(&mut self, upload: &mut Upload) -> Result<(), Failed> {
        let packs = self.lists[&upload.root].clone();
        self.take_room(&upload.key, &packs)?;
        for pack in packs.iter().filter(|pack| !upload.known.contains(pack)) {
            self.replica(self.leader).verify(pack);
        }
        let now = self.now;
        for id in self.quorum()? {
            for pack in &packs {
                self.replica(id).protect(&upload.key, pack, now);
            }
            if self.fetch_tree(id, &upload.root) != Finding::Complete {
                return Err(Failed);
            }
        }
        upload.is_checked = true;
        Ok(())
    }

    /// Returns the leader and just enough settled replicas for a majority. The others are too slow.
    fn quorum(&mut self) -> Result<Vec<u64>, Failed> {
        let settled = self.settled();
        let needed = settled.len() / 2 + 1 - usize::from(settled.contains(&self.leader));
        let mut others: Vec<u64> =
            settled.into_iter().filter(|id| *id != self.leader && self.replicas[id].is_up).collect();
        if others.len() < needed {
            return Err(Failed);
        }
        while others.len() > needed {
            others.swap_remove(self.random.index(others.len()));
        }
        others.insert(0, self.leader);
        Ok(others)
    }

    /// Commits a tree. Half of them become datasets, and the others are working folders that no job needs.
    fn commit(&mut self, upload: Upload) {
        let Upload { key, root, .. } = upload;
        let bytes = self.lists[&root].len() as u64 * PACK_BYTES;
        let answer =
            self.change_trees(TreeCommand::Commit(CommitUpload { upload: key, root: root.digest, bytes }));
        assert!(matches!(answer, Answer::Stored(_)), "{answer:?}");
        if self.random.chance(500) {
            return;
        }
        let spec = DatasetSpec {
            version: "v1".into(),
            size_bytes: bytes,
            replicas: Vec::new(),
            allowed_regions: Vec::new(),
            partial: Vec::new(),
            digest: Some(root.digest),
        };
        let dataset = Key::new(kinds::DATASET, &root.namespace, &format!("d{}", self.random.bits()));
        let uid = self.create(&dataset, Spec::Dataset(spec.into()));
        self.datasets.push((dataset, uid, root));
    }

    fn take_room(&mut self, upload: &Key, packs: &[PackKey]) -> Result<(), Failed> {
        self.offered.entry(upload.clone()).or_default().extend(sizes_of(packs));
        self.make_room(upload)
    }

    fn make_room(&mut self, upload: &Key) -> Result<(), Failed> {
        for namespace in LIMITS.namespaces_to_measure(&self.state, upload) {
            for (tree, root) in self.usage.unmeasured(&self.state, &namespace) {
                self.usage.measure(tree, root, &sizes_of(&self.lists[&PackKey::new(&namespace, root)]));
            }
        }
        let arrival = Arrival { upload, replaces: None, offered: &self.offered };
        let spare = spare_trees(&self.state, &BTreeSet::new(), &muster_model::TreePurpose::Folder);
        let Ok(removals) = self.usage.make_room(&self.state, LIMITS, &arrival, &spare) else {
            self.seen.insert("an upload is refused");
            return Err(Failed);
        };
        for tree in removals {
            self.remove_tree(tree);
            self.seen.insert("a folder gives way");
        }
        Ok(())
    }

    fn remove_tree(&mut self, tree: Key) {
        self.change_trees(TreeCommand::Remove(RemoveTree { tree, principal: Principal::new("dana") }));
    }

    fn change_trees(&mut self, command: TreeCommand) -> Answer {
        self.apply(Command::Tree(Box::new(command)))
    }
}

fn sizes_of(packs: &[PackKey]) -> PackSizes {
    packs.iter().map(|pack| (pack.digest, PACK_BYTES)).collect()
}
