//! The task that injects faults into its own process. It executes the actions of [`HostMachine`] and feeds the results
//! back.

use std::collections::BTreeMap;
use std::process::Child;
use std::sync::Arc;
use std::time::Duration;

use muster_model::{FaultKind, FaultOrder};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use tokio::sync::{mpsc, watch};

use crate::clock::Moment;
use crate::folder::{FaultFolder, FolderError};
use crate::guard::{GuardArgs, GuardCommand};
use crate::lease::{Lease, lease};
use crate::link::FaultLink;
use crate::machine::{Action, ClusterFaults, HostMachine, Input};
use crate::process::Target;
use crate::record::FaultRecord;

/// Tick interval while the host tracks any fault.
const LOOK: Duration = Duration::from_millis(50);

/// Channels through which a host applies faults and receives orders.
pub struct Wires {
    /// True while a partition is in effect.
    pub closed: watch::Sender<bool>,
    /// Faults to apply to the member's Kubernetes cluster; `None` without a cluster.
    pub cluster: Option<watch::Sender<ClusterFaults>>,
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
            replies: mpsc::unbounded_channel(),
        };
        for action in first {
            match action {
                // If the end were not stored, the next start would find the fault still in effect.
                Action::Note(record) => host.folder.store(&record)?,
                action => drop(host.act(action)),
            }
        }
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
            for action in self.machine.step(input, &now) {
                inputs.extend(self.act(action));
            }
        }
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
            Action::Cluster(faults) => {
                if let Some(cluster) = &self.wires.cluster {
                    cluster.send_replace(faults);
                }
                None
            }
            Action::Report { id, uid, news } => {
                let (link, replies) = (Arc::clone(&self.link), self.replies.0.clone());
                tokio::spawn(async move {
                    let reply = link.report(&id, uid, news).await;
                    // Sending fails only if the host was dropped.
                    let _ = replies.send(Input::Reported { id, news, reply });
                });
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
            Some(FaultKind::Partition) => true,
            Some(FaultKind::Outage | FaultKind::NodeDrain | FaultKind::NodeKill | FaultKind::PodKill) => {
                self.wires.cluster.is_some()
            }
            Some(FaultKind::Kill) => {
                // Killing our own process cannot fail, and nothing runs afterwards.
                let _ = kill(Pid::this(), Signal::SIGKILL);
                true
            }
            Some(FaultKind::Pause) => match self.pause(record) {
                Ok(pause) => self.pauses.insert(Arc::clone(&id), pause).is_none(),
                Err(error) => {
                    tracing::warn!(fault = %id, %error, "not paused: cannot start the guard process");
                    false
                }
            },
            Some(_) | None => false,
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
