//! The task that injects faults into its own process. It executes the actions of [`HostMachine`] and feeds the results
//! back.

use std::collections::{BTreeMap, BTreeSet};
use std::process::Child;
use std::sync::Arc;
use std::time::Duration;

use muster_model::{FaultKind, FaultNews, FaultOrder, TimeMs, Uid};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tokio::sync::{mpsc, watch};

use crate::clock::Moment;
use crate::effects::{ActiveFault, Effects};
use crate::folder::{FaultFolder, FolderError};
use crate::guard::{GuardArgs, GuardCommand};
use crate::lease::{Lease, lease};
use crate::link::FaultLink;
use crate::machine::{Action, HostMachine, Input};
use crate::process::Target;
use crate::record::FaultRecord;

/// Tick interval while the host tracks any fault.
const LOOK: Duration = Duration::from_millis(50);

/// Channels through which a host applies faults and receives orders.
pub struct Wires {
    /// True while a partition is in effect.
    pub closed: watch::Sender<bool>,
    /// True while the API server of the member's cluster is unreachable; `None` without a cluster.
    pub outage: Option<watch::Sender<bool>>,
    /// The faults on links, disks, the store, Nodes and pods.
    pub effects: Effects,
    /// The hub's latest orders.
    pub orders: watch::Receiver<Vec<FaultOrder>>,
}

/// The task that injects and reverts the faults of this process.
pub struct Host<L> {
    folder: FaultFolder,
    link: Arc<L>,
    wires: Wires,
    guard: GuardCommand,
    machine: HostMachine,
    began: Moment,
    pauses: BTreeMap<Arc<str>, Pause>,
    /// The faults that were announced to the hub, but not injected.
    announced: BTreeSet<Arc<str>>,
    active: BTreeMap<Arc<str>, Arc<ActiveFault>>,
    reverts: BTreeMap<Arc<str>, watch::Receiver<Option<FaultNews>>>,
    replies: (mpsc::UnboundedSender<Input>, mpsc::UnboundedReceiver<Input>),
}

/// A pause of this process.
struct Pause {
    guard: Child,
    _lease: Lease,
}

impl<L: FaultLink> Host<L> {
    /// Creates a host that resumes from the records in its folder.
    ///
    /// # Errors
    /// The folder cannot be read or written, or the clock cannot be read.
    pub fn recover(
        folder: FaultFolder,
        link: L,
        guard: GuardCommand,
        wires: Wires,
    ) -> Result<Host<L>, FolderError> {
        let now = Moment::now().map_err(|error| folder.error(error))?;
        let (machine, first) = HostMachine::recover(folder.all()?, &now);
        let mut host = Host {
            folder,
            link: Arc::new(link),
            wires,
            guard,
            machine,
            began: now,
            pauses: BTreeMap::new(),
            announced: BTreeSet::new(),
            active: BTreeMap::new(),
            reverts: BTreeMap::new(),
            replies: mpsc::unbounded_channel(),
        };
        for action in first {
            match action {
                // If the end were not stored, the next start would find the fault still in effect.
                Action::Note(record) => host.folder.store(&record)?,
                action => drop(host.act(action)),
            }
        }
        host.publish();
        // The effects on the earlier process are unknown.
        host.active.values().for_each(|fault| fault.touch());
        Ok(host)
    }

    /// Runs until it is dropped.
    pub async fn run(mut self) {
        let mut look = tokio::time::interval(LOOK);
        look.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            let busy = !self.machine.is_idle();
            let input = tokio::select! {
                changed = self.wires.orders.changed() => {
                    if changed.is_err() {
                        return;
                    }
                    Input::Orders(self.wires.orders.borrow_and_update().clone())
                }
                Some(input) = self.replies.1.recv() => input,
                _ = look.tick(), if busy => self.released().unwrap_or(Input::Tick),
            };
            self.step(input);
        }
    }

    /// Steps the machine and executes its actions until they produce no more input.
    fn step(&mut self, input: Input) {
        let mut inputs = vec![input];
        while let Some(input) = inputs.pop() {
            let now = self.began.again();
            let actions = self.machine.step(input, &now);
            // A revert must not wait for the disk, so it comes before the actions.
            self.publish();
            for action in actions {
                inputs.extend(self.act(action));
            }
        }
    }

    /// Gives the rest of the process the faults that are in effect, if they have changed.
    fn publish(&mut self) {
        self.announced.retain(|id| self.machine.tracks(id));
        self.reverts.retain(|id, _| self.machine.tracks(id));
        let ids = self.machine.in_effect().map(|record| record.id.as_str());
        if ids.eq(self.active.keys().map(|id| &**id)) {
            return;
        }
        let mut before = std::mem::take(&mut self.active);
        for record in self.machine.in_effect() {
            let Some(fault) = before.remove(record.id.as_str()).or_else(|| activate(record)) else {
                continue;
            };
            self.announced.remove(&fault.id);
            self.reverts.insert(Arc::clone(&fault.id), fault.revert());
            self.active.insert(Arc::clone(&fault.id), fault);
        }
        self.wires.effects.set(self.active.values().cloned().collect());
        if let Some(outage) = &self.wires.outage {
            let is_out = self.wires.effects.refuses(FaultKind::Outage);
            outage.send_if_modified(|was| std::mem::replace(was, is_out) != is_out);
        }
    }

    /// Sends a report. That of a revert waits until every part of the process has let go of the fault.
    fn report(&mut self, id: Arc<str>, uid: Uid, mut news: FaultNews) {
        match &mut news {
            FaultNews::Injecting => drop(self.announced.insert(Arc::clone(&id))),
            FaultNews::Reverted { missed, .. } => *missed = self.announced.contains(&id),
        }
        let revert = self.reverts.get(&id).cloned();
        let link = Arc::clone(&self.link);
        let replies = self.replies.0.clone();
        tokio::spawn(async move {
            if let Some(mut revert) = revert
                && let Ok(reverted) = revert.wait_for(Option::is_some).await
            {
                news = reverted.unwrap_or(news);
            }
            let reply = link.report(&id, uid, news).await;
            // Sending fails only if the host was dropped.
            let _ = replies.send(Input::Reported { id, news, reply });
        });
    }

    /// Finds a pause whose guard has exited, which made the kernel resume this process.
    fn released(&mut self) -> Option<Input> {
        let is_gone = |pause: &mut Pause| !matches!(pause.guard.try_wait(), Ok(None));
        let gone = self.pauses.iter_mut().find_map(|(id, pause)| is_gone(pause).then_some(id))?;
        Some(Input::LetGo { id: Arc::clone(gone) })
    }

    /// Executes one action and returns its immediate result for the machine, if any.
    fn act(&mut self, action: Action) -> Option<Input> {
        match action {
            Action::Inject(record) => Some(self.inject(&record)),
            Action::Release { id } => {
                if let Some(mut pause) = self.pauses.remove(&id) {
                    // If this guard has stopped us, the kernel resumes us when it dies.
                    let _ = pause.guard.kill();
                    let _ = pause.guard.wait();
                }
                None
            }
            Action::Note(record) => {
                tracing::warn!(fault = record.id, "fault taken back");
                if let Err(error) = self.folder.store(&record) {
                    tracing::warn!(fault = record.id, %error, "cannot save the end of a fault");
                }
                None
            }
            Action::Remove { id } => {
                let removed = self.folder.remove(&id);
                if let Err(error) = &removed {
                    tracing::warn!(fault = %id, %error, "cannot remove the record of an ended fault");
                }
                Some(Input::Removed { id, done: removed.is_ok() })
            }
            Action::Gate { closed } => {
                self.wires.closed.send_if_modified(|is| std::mem::replace(is, closed) != closed);
                None
            }
            Action::Report { id, uid, news } => {
                self.report(id, uid, news);
                None
            }
            Action::Ask => {
                let (link, replies) = (Arc::clone(&self.link), self.replies.0.clone());
                tokio::spawn(async move {
                    if let Ok(orders) = link.orders().await {
                        let _ = replies.send(Input::Orders(orders));
                    }
                });
                None
            }
        }
    }

    /// Stores a fault that the hub has approved, then injects it.
    fn inject(&mut self, record: &FaultRecord) -> Input {
        let id = Arc::<str>::from(record.id.as_str());
        let stored = tokio::task::block_in_place(|| self.folder.store(record));
        if let Err(error) = stored {
            tracing::warn!(fault = %id, %error, "fault not injected: cannot save its record");
            return Input::Injected { id, done: false };
        }
        tracing::warn!(fault = %id, kind = record.kind().map(FaultKind::word), "fault injected");
        let done = match record.kind() {
            Some(kind) if kind.needs_cluster() => self.wires.outage.is_some(),
            Some(FaultKind::Kill) => {
                let _ = kill(Pid::this(), Signal::SIGKILL);
                // The kernel shields the first process of a container from its own signals.
                std::process::exit(128 + Signal::SIGKILL as i32)
            }
            Some(FaultKind::Pause) if std::process::id() == 1 => {
                tracing::warn!(fault = %id, "not paused: process 1 cannot be stopped; set shareProcessNamespace in its Pod");
                false
            }
            Some(FaultKind::Pause) => match self.pause(record) {
                Ok(pause) => self.pauses.insert(Arc::clone(&id), pause).is_none(),
                Err(error) => {
                    tracing::warn!(fault = %id, %error, "not paused: cannot start the guard process");
                    false
                }
            },
            Some(FaultKind::Drain) | None => false,
            // The other kinds take effect when they are published.
            Some(_) => true,
        };
        Input::Injected { id, done }
    }

    fn pause(&self, record: &FaultRecord) -> std::io::Result<Pause> {
        let (kept, given) = lease()?;
        let folder = self.folder.path().to_owned();
        let args = GuardArgs { folder, id: record.id.clone(), target: Target::of_self()? };
        Ok(Pause { guard: self.guard.spawn(&args, given)?, _lease: kept })
    }
}

/// No timer is left to end the faults of a dropped host.
impl<L> Drop for Host<L> {
    fn drop(&mut self) {
        self.wires.effects.set(Vec::new());
    }
}

fn activate(record: &FaultRecord) -> Option<Arc<ActiveFault>> {
    let fault =
        ActiveFault::new(&record.id, record.kind()?, record.options()?, TimeMs(record.deadline.real_ms));
    // The host itself carries these out.
    if fault.kind.stops_process() || fault.kind == FaultKind::Partition {
        fault.touch();
    }
    Some(Arc::new(fault))
}
