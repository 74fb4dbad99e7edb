//! Follows the member's pods that have a checkpoint folder, and runs one saver for each slot.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use muster_backend::{Backend, Capability};
use muster_member_machine::{Observation, PodId, PodView};
use muster_model::{DurationMs, Epoch};
use muster_shim::file_tree;
use tokio::sync::{Semaphore, watch};
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;
use tracing::Instrument;

use super::restore::restore;
use super::roster::{Life, Roster, Writer};
use super::saver::Saver;
use super::slot::{Shared, Slot};
use crate::config::AgentConfig;
use crate::data::{Trees, User};
use crate::events::Events;
use crate::outputs::Keeper;
use crate::pods::{Restoring, backend_id};
use crate::store::Store;

/// The transfers at a time that the agent makes itself, and those that Pods make.
const OWN_TRANSFERS_MAX: usize = 4;
const POD_TRANSFERS_MAX: usize = 16;

/// An attempt, a slot, and the number of the gang's restarts.
type GroupId = (Epoch, u32, u32);

/// The checkpoint folders on this member.
pub(crate) struct Checkpoints {
    shared: Arc<Shared>,
    groups: BTreeMap<GroupId, Group>,
    pods: BTreeMap<PodId, GroupId>,
}

/// The pods that write one checkpoint together.
struct Group {
    slot: Slot,
    roster: watch::Sender<Roster>,
    _saver: AbortOnDropHandle<()>,
}

impl Checkpoints {
    pub fn new(
        config: &AgentConfig,
        backend: Arc<dyn Backend>,
        store: Store,
        trees: Trees,
        keeper: Keeper,
        events: Events,
    ) -> Checkpoints {
        let is_direct = backend.capabilities().has(Capability::DirectFiles);
        let turns = Semaphore::new(if is_direct { POD_TRANSFERS_MAX } else { OWN_TRANSFERS_MAX });
        let state = std::path::absolute(&config.state).unwrap_or_else(|_| config.state.clone());
        let folder = state.join("checkpoints");
        let has_dataset_volume = config.settings.kubernetes.dataset_volume.is_some();
        let shared =
            Arc::new(Shared { backend, store, trees, has_dataset_volume, keeper, events, folder, turns });
        Checkpoints { shared, groups: BTreeMap::new(), pods: BTreeMap::new() }
    }

    /// Follows the live pods of an earlier agent, and deletes the checkpoint downloads of all other pods.
    pub fn adopt<'a>(&mut self, live: impl Iterator<Item = PodView<'a>>) {
        live.for_each(|view| self.follow(&view));
        let needed: BTreeSet<PathBuf> = self.pods.keys().map(|pod| self.shared.folder_of(*pod)).collect();
        let found = std::fs::read_dir(&self.shared.folder).into_iter().flatten().flatten();
        found.map(|entry| entry.path()).filter(|folder| !needed.contains(folder)).for_each(delete);
    }

    /// Follows a new pod, and returns the search for its checkpoint. `None` if it has no checkpoint folder.
    pub fn start(&mut self, view: &PodView<'_>) -> Option<Restoring> {
        self.follow(view);
        let slot = self.group(view.id)?.slot.clone();
        slot.downloads.waiting.lock().insert(view.id);
        Some(restore(slot, view.id).boxed())
    }

    pub fn observe(&self, pod: PodId, seen: &Observation) {
        self.change(pod, |writer| match seen {
            Observation::Ended(end) => writer.life = Life::Ended(end.clone()),
            _ if writer.has_exited() => {}
            Observation::Running { .. } | Observation::Unready { .. } => writer.life = Life::Running,
            _ => writer.life = Life::Waiting,
        });
    }

    /// Notes that a pod's first container has exited, while others may still run.
    pub fn program_exited(&self, pod: PodId, code: Option<i32>) {
        self.change(pod, |writer| {
            if !writer.has_exited() {
                writer.life = Life::Exited(code);
            }
        });
    }

    /// Notes that all processes of a stopped pod have handled the signal.
    pub fn ended_in_order(&self, pod: PodId) {
        self.change(pod, |writer| writer.is_orderly = true);
    }

    pub fn stop(&self, pod: PodId, grace: DurationMs) {
        let end = Instant::now() + Duration::from_millis(grace.0);
        self.change(pod, |writer| {
            writer.stop_by = Some(writer.stop_by.map_or(end, |earlier| earlier.min(end)))
        });
    }

    /// Returns a wait until the folder of a program that has exited is no longer needed.
    pub fn folder_is_released(&self, pod: PodId) -> Option<BoxFuture<'static, ()>> {
        self.wait(pod, |writer| writer.is_released)
    }

    /// Returns a wait until a pod's end may be reported. After that report, its attempt can commit nothing.
    pub fn end_is_released(&self, pod: PodId) -> Option<BoxFuture<'static, ()>> {
        self.wait(pod, |_| false)
    }

    /// Whether a checkpoint of this attempt is on its way to the store.
    pub fn is_sending(&self, epoch: Epoch) -> bool {
        let mut groups = self.groups.range((epoch, 0, 0)..=(epoch, u32::MAX, u32::MAX));
        groups.any(|(_, group)| group.slot.sending.try_write().is_err())
    }

    /// Forgets a pod whose end the machine has seen.
    pub fn forget(&mut self, pod: PodId) {
        let Some(id) = self.pods.remove(&pod) else { return };
        let group = self.groups.get(&id);
        // A peer that makes a copy for the pod from now on deletes it again.
        if let Some(group) = group {
            group.slot.downloads.waiting.lock().remove(&pod);
        }
        delete(self.shared.folder_of(pod));
        let Some(group) = group else { return };
        group.roster.send_modify(|roster| drop(roster.remove(&pod)));
        if group.roster.borrow().is_empty() {
            self.shared.trees.cache.need(User::Gang(pod.epoch), BTreeSet::new());
            self.groups.remove(&id);
        }
    }

    fn follow(&mut self, view: &PodView<'_>) {
        let Some(settings) = view.attempt.spec.checkpoint_dir() else { return };
        let index = view.pod.index;
        let number = view.attempt.spec.checkpoint_slot(index);
        let id = (view.id.epoch, number, view.pod.generation);
        let group = self.groups.entry(id).or_insert_with(|| {
            let slot = Slot {
                shared: self.shared.clone(),
                attempt: view.attempt.clone(),
                settings: settings.clone(),
                sending: Arc::default(),
                downloads: Arc::default(),
                number,
                index,
            };
            let roster = watch::Sender::default();
            let span = tracing::info_span!("checkpoints", epoch = view.id.epoch.0, slot = ?number);
            let saver = tokio::spawn(Saver::new(slot.clone(), roster.clone()).run().instrument(span));
            Group { slot, roster, _saver: AbortOnDropHandle::new(saver) }
        });
        let writer = Writer {
            id: backend_id(view.attempt.uid, view.id, index),
            name: view.name(),
            index,
            life: Life::Waiting,
            stop_by: None,
            is_orderly: false,
            is_released: false,
        };
        group.roster.send_modify(|roster| drop(roster.insert(view.id, writer)));
        self.pods.insert(view.id, id);
    }

    fn group(&self, pod: PodId) -> Option<&Group> {
        self.groups.get(self.pods.get(&pod)?)
    }

    fn change(&self, pod: PodId, change: impl FnOnce(&mut Writer)) {
        if let Some(group) = self.group(pod) {
            group.roster.send_if_modified(|roster| roster.get_mut(&pod).map(change).is_some());
        }
    }

    /// The wait also ends when the pod leaves its roster.
    fn wait(&self, pod: PodId, is_over: fn(&Writer) -> bool) -> Option<BoxFuture<'static, ()>> {
        let mut roster = self.group(pod)?.roster.subscribe();
        Some(
            async move { drop(roster.wait_for(|roster| roster.get(&pod).is_none_or(is_over)).await) }.boxed(),
        )
    }
}

fn delete(folder: PathBuf) {
    tokio::task::spawn_blocking(move || {
        if let Err(error) = file_tree::remove(&folder) {
            tracing::warn!(folder = %folder.display(), %error, "cannot delete a checkpoint's download");
        }
    });
}
