//! The agent: wires state folder, hub, machine and backend together. It decides nothing.
//!
//! ```text
//!  sessions --Event--> +-------+ --Persist--> journal (synced before the next action)
//!  pods     --News---> | Agent | --Send-----> session
//!  ticks    ---------> +-------+ --Start...-> pods
//! ```

mod action_log;
mod clean_up;
mod crashes;
mod files;
mod found;
mod from_hub;
mod hangs;
mod measure;
mod node_faults;
mod serving;
mod shown;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow};
use futures::future::BoxFuture;
use muster_backend::{Backend, NodeControl, ObservedPod, PodState};
use muster_backend_kubernetes::LeaderElection;
use muster_member_machine::{Absent, Action, Clock, Input, Machine, Observation, PodId};
use muster_model::{CapacityChange, DataReport, HeldCopy, MemberName, Notice, ToHub, Uid};
use muster_proto::federation::{MemberMessage, PodRef, PodUpdates};
use muster_shim::clock::{Clock as _, SystemClock};
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

use self::files::Files;
use self::found::{found, placed, watch_capacity};
use self::measure::Measuring;
use self::node_faults::NodeFaults;
use crate::answers::Answers;
use crate::config::{AgentConfig, BadFlag, LeaseLost, UnusableFolder};
use crate::data::{DataFolder, Datasets};
use crate::events::{Events, Heard, Inbox, News};
use crate::execs::Execs;
use crate::faults::{self, ControlLink};
use crate::gpu_use::Source;
use crate::gpu_watch::GpuWatch;
use crate::hub_calls::Outbox;
use crate::identity::identity;
use crate::inventory::default_spec;
use crate::join::{Renewal, declare};
use crate::journal::Journal;
use crate::launcher::LauncherKeys;
use crate::metrics::Metrics;
use crate::mirror::PodDetail;
use crate::open::open_backend;
use crate::pods::{PodAccess, Pods, backend_id, machine_id, watch as watch_pods};
use crate::session::{GiveUp, Sessions};
use crate::spot::report_notices;
use crate::state_folder::StateFolder;
use crate::tls::Credentials;
use crate::traffic::Tunnels;

const NO_HUB: &str = "--hub: no address of the hub is known: give HOST:PORT of its agent ports";
const STARTING: &str = "it has not reached the hub and its cluster yet; see its log";
const TICK: Duration = Duration::from_millis(100);
/// Each tick visits all attempts. A Slurm site may hold thousands, and its login node has other users.
const GUEST_TICK: Duration = Duration::from_millis(500);
/// Nothing restarts an agent on a login node, so it outwaits a full home quota.
const GUEST_PATIENCE: Duration = Duration::from_secs(7 * 86_400);
/// Grace period for pods when the agent shuts down.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(5);
/// After the grace: time for SIGKILL to be seen.
const SHUTDOWN_KILL: Duration = Duration::from_secs(2);
/// Time for the hub to take the last reports.
const SHUTDOWN_REPORT: Duration = Duration::from_secs(2);

/// Runs the agent until `shutdown` is cancelled, then stops running attempts with at most 5 s of grace. One of several
/// replicas first waits to win the leader election. Dropping the future instead leaves attempts running under their
/// shims, for the next agent to adopt. Needs a multi-threaded runtime, because it blocks in place while it syncs its
/// journal.
pub fn run(config: AgentConfig, shutdown: CancellationToken) -> BoxFuture<'static, anyhow::Result<()>> {
    // Each calling package would compile an unboxed future again.
    Box::pin(work_when_elected(config, shutdown))
}

async fn work_when_elected(config: AgentConfig, shutdown: CancellationToken) -> anyhow::Result<()> {
    let metrics = Metrics::new(&config.name);
    let _server = match config.metrics_address {
        Some(address) => Some(metrics.serve(address).await?),
        None => None,
    };
    metrics.set_obstacle(STARTING);
    let Some(pod) = &config.replica else { return Box::pin(work(config, metrics, shutdown)).await };
    let turn = LeaderElection::open(&config.access, pod).await?;
    metrics.set_obstacle("");
    let taken = tokio::select! {
        taken = turn.wait() => taken,
        () = shutdown.cancelled() => return Ok(()),
    };
    metrics.set_obstacle(STARTING);
    let ended = tokio::select! {
        biased;
        () = turn.hold(taken) => return Err(LeaseLost.into()),
        ended = Box::pin(work(config, metrics, shutdown)) => ended,
    };
    turn.release().await;
    ended
}

/// Runs the agent after any leader election is won.
async fn work(config: AgentConfig, metrics: Metrics, shutdown: CancellationToken) -> anyhow::Result<()> {
    let unusable = || UnusableFolder(config.state.clone());
    let (folder, _lock) = StateFolder::open(&config.state).with_context(unusable)?;
    let member = MemberName::new(config.name.as_str());
    let spec = config.entry.as_ref().map_or_else(|| default_spec(&config.name), |entry| entry.spec.clone());
    let (backend, source) = open_backend(&spec, &folder, &config).await?;
    let (events, inbox) = Events::new();
    let store = files::connect(&*backend, &events);
    let spec = placed(spec, &*backend, &folder, &config).await?;
    let identity = identity(&folder, config.join.as_ref(), &member, &spec).await?;
    let credentials = Credentials::new(&folder.key_pem()?, &identity)?;
    let tls = credentials.config()?;
    let addresses = faults::addresses(&config.hub_addresses, &identity, &folder);
    anyhow::ensure!(!addresses.all().is_empty(), BadFlag(NO_HUB.to_owned()));
    let link = ControlLink::new(addresses.clone(), tls.clone());
    let outage = backend.node_control().map(NodeControl::outage);
    let (mut tasks, faults) = faults::host(folder.path(), link, &config.guard, outage, &shutdown).await?;
    let data_folder = DataFolder::of_state(folder.path()).with_context(unusable)?;
    let (capacity, gpus) = tokio::select! {
        biased;
        found = found(&*backend, &folder, &data_folder, &member, &addresses, &config) => found.with_context(unusable)?,
        // If the member is still unreachable after the grace period, exit without touching it.
        () = after(&shutdown, SHUTDOWN_GRACE) => return Err(anyhow!("stopped before the member's cluster answered")),
    };
    let (mut journal, records) = Journal::open(folder.path()).with_context(unusable)?;
    journal.syncs = spec.backend != muster_model::Backend::Simulated;
    if spec.backend == muster_model::Backend::Slurm {
        journal.patience = GUEST_PATIENCE;
    }
    journal.effects = faults.effects.clone();
    let (give_up, given_up) = watch::channel(GiveUp::default());
    let (look, renew) = (Arc::new(Notify::new()), Arc::new(Notify::new()));
    let files = Files::new(&config, data_folder, backend.clone(), store, &events);
    let trees = files.trees.clone();
    let (dataset_task, datasets) = Datasets::new(trees.clone(), member.clone(), events.clone());
    let names = gpus.names();
    let access = PodAccess { hub: addresses.clone(), launcher_keys: LauncherKeys::new(&folder.key_pem()?) };
    let pods = Pods::new(backend.clone(), trees, &config, access, names, events.clone(), look.clone());
    let mut gpus = GpuWatch::new(capacity.clone(), gpus, folder.path());
    let source = source.unwrap_or_else(|| Source::of_machine(capacity.gpu_source, gpus.gpus(), &config));
    let measuring = Measuring::start(source, &config, metrics, events.clone());
    let machine = Machine::recover(capacity.clone(), records);
    let mut agent = Agent::new(machine, journal, pods, files, measuring, folder.clone(), give_up);
    agent.begin(&mut gpus).await?;
    tasks.spawn(watch_pods(backend.clone(), look, events.clone()));
    tasks.spawn(dataset_task.run());
    tasks.spawn(gpus.run(events.clone()));
    tasks.spawn(watch_capacity(backend, capacity, events.clone()));
    if let Some(service) = &config.spot_notices {
        tasks.spawn(report_notices(service, events.clone())?);
    }
    let seed = folder.id();
    tasks.spawn({
        let (addresses, tls, events, renew) = (addresses.clone(), tls.clone(), events.clone(), renew.clone());
        let faults = faults.clone();
        let contact_file = config.contact_file.clone();
        Sessions { addresses, tls, events, give_up: given_up, renew, seed, faults, datasets, contact_file }
            .run()
    });
    tasks.extend(config.entry.clone().map(|entry| declare(entry, addresses.all(), tls.clone(), seed)));
    let renewal = Renewal { folder, name: member, credentials, tls, addresses, faults, asked: renew, events };
    tasks.spawn(renewal.run(identity));
    let result = agent.run_until_shutdown(inbox, shutdown, &config).await;
    tasks.shutdown().await;
    result
}

/// Completes `grace` after `shutdown` is cancelled.
async fn after(shutdown: &CancellationToken, grace: Duration) {
    shutdown.cancelled().await;
    tokio::time::sleep(grace).await;
}

struct Agent {
    machine: Machine,
    journal: Journal,
    pods: Pods,
    files: Files,
    measuring: Measuring,
    backend: Arc<dyn Backend>,
    folder: StateFolder,
    member: MemberName,
    outbox: Option<Outbox>,
    give_up: watch::Sender<GiveUp>,
    answers: Answers,
    execs: Execs,
    tunnels: Tunnels,
    /// User-facing pod details that the machine does not track.
    details: BTreeMap<PodId, PodDetail>,
    /// Mirrors to send after this step.
    changed: PodUpdates,
    /// Local dataset copies and the state of transfers.
    data: DataReport,
    /// Why GPUs of this machine are not offered.
    gpu_faults: Vec<String>,
    /// The capacity without a notice about this machine, and without injected faults.
    capacity: CapacityChange,
    notice: Option<Notice>,
    node_faults: NodeFaults,
    crashes: crashes::Crashes,
    watches: hangs::Watches,
    /// The spread job whose start warnings were sent last.
    warned_job: Option<Uid>,
}

fn now() -> Clock {
    let reading = SystemClock.now();
    Clock { boot_ms: reading.boot_ms, real_ms: reading.real_ms }
}

impl Agent {
    /// Creates an agent without a session.
    fn new(
        machine: Machine,
        journal: Journal,
        pods: Pods,
        files: Files,
        measuring: Measuring,
        folder: StateFolder,
        give_up: watch::Sender<GiveUp>,
    ) -> Agent {
        Agent {
            capacity: machine.capacity().clone(),
            member: machine.capacity().member.clone(),
            notice: None,
            crashes: crashes::Crashes::default(),
            watches: hangs::Watches::default(),
            node_faults: NodeFaults::new(&journal.effects),
            machine,
            journal,
            backend: pods.backend(),
            tunnels: Tunnels::new(pods.replicas.clone(), pods.backend()),
            pods,
            files,
            measuring,
            folder,
            outbox: None,
            give_up,
            answers: Answers::default(),
            execs: Execs::default(),
            details: BTreeMap::new(),
            changed: PodUpdates::default(),
            data: DataReport::default(),
            gpu_faults: Vec::new(),
            warned_job: None,
        }
    }

    /// Prepares for the first session. The hub must never count on a GPU that is known to be broken.
    async fn begin(&mut self, gpus: &mut GpuWatch) -> anyhow::Result<()> {
        // No pod may start on a Node that a continued fault has closed.
        self.follow_faults()?;
        let links = tokio::task::block_in_place(|| gpus.gpus().lock().links());
        self.step(Input::GpusLinked(links))?;
        self.adopt().await?;
        gpus.look().map_or(Ok(()), |news| self.take(news))
    }

    /// Adopts the pods that earlier agents started.
    async fn adopt(&mut self) -> anyhow::Result<()> {
        let observed = self.backend.observe().await.context("pods of earlier agents")?;
        self.files.checkpoints.adopt(self.machine.live_pods());
        let mut pods = self.known(&observed);
        // An unread folder proves nothing. Only a missing one proves that the pod never started.
        for view in self.machine.pods().filter(|view| view.pod.is_live()) {
            let id = backend_id(view.attempt.uid, view.id, view.pod.index);
            let spec = self.folder.path().join("pods").join(id.as_str()).join(muster_shim::spec::SPEC_FILE);
            if pods.iter().all(|(known, _)| *known != view.id) && spec.try_exists().unwrap_or(true) {
                pods.push((view.id, Observation::Unknown));
            }
        }
        self.step(Input::Adopted { pods, absent: Absent::NeverStarted })?;
        for pod in observed.iter().filter(|pod| matches!(pod.state, PodState::Ended(_))) {
            if !machine_id(&pod.id).is_some_and(|id| self.files.outputs.holds(id)) {
                self.backend.recorded(&pod.id);
            }
        }
        Ok(())
    }

    fn known(&mut self, observed: &[ObservedPod]) -> Vec<(PodId, Observation)> {
        let known = |pod: &ObservedPod| self.pods.know(pod).map(|id| (id, self.adopted(id, pod)));
        observed.iter().filter_map(known).collect()
    }

    async fn run(mut self, mut inbox: Inbox, shutdown: CancellationToken) -> anyhow::Result<()> {
        let is_guest = self.capacity.capabilities.has(muster_model::Capability::OwnQueue);
        let mut tick = tokio::time::interval(if is_guest { GUEST_TICK } else { TICK });
        tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut ending: Option<tokio::time::Instant> = None;
        loop {
            tokio::select! {
                heard = inbox.next() => match heard {
                    Heard::FromHub(event) => self.hear(event)?,
                    Heard::Here(news) => self.take(news)?,
                },
                _ = tick.tick() => {
                    self.follow_faults()?;
                    self.follow_backend()?;
                    self.step(Input::Tick)?;
                    self.measure();
                    self.release_crashes()?;
                    self.follow_progress();
                    self.offer_replicas();
                }
                () = shutdown.cancelled(), if ending.is_none() => {
                    ending = Some(tokio::time::Instant::now());
                    let grace_cap_ms = u64::try_from(SHUTDOWN_GRACE.as_millis()).unwrap_or(u64::MAX);
                    self.step(Input::Shutdown { grace_cap_ms })?;
                }
            }
            if ending.is_some_and(|since| self.may_leave(since.elapsed())) {
                return Ok(());
            }
        }
    }

    /// Returns whether the agent may exit, `waited` after shutdown began.
    fn may_leave(&self, waited: Duration) -> bool {
        let longest = SHUTDOWN_GRACE + SHUTDOWN_KILL;
        self.machine.is_settled()
            || (!self.machine.has_live_pods() && (self.outbox.is_none() || waited > SHUTDOWN_REPORT))
            || waited > longest + SHUTDOWN_REPORT
    }

    /// Handles a local change.
    fn take(&mut self, news: News) -> anyhow::Result<()> {
        match news {
            News::PodChanged { pod, seen } => self.pod_changed(pod, seen)?,
            News::OutputsDone { pod, is_stored, warning } => self.outputs_done(pod, is_stored, warning)?,
            News::ProgramExited { pod, code, reply } => self.program_exited(pod, code, reply),
            News::OutputsFetched { pod, code, reply } => self.outputs_fetched(pod, code, reply),
            News::Note(note) => self.send_note(note),
            News::PodDetail { pod, detail } => self.take_detail(pod, detail)?,
            News::StartWarnings { pod, warnings } => self.warn_of_start(pod, &warnings),
            News::StartWaits { pod, reason, message } => self.start_waits(pod, reason, message)?,
            News::MayAccept { epoch } => self.step(Input::MayAccept { epoch })?,
            News::MoveAnswered { epoch, held_back } => {
                let may_move = held_back.is_none();
                self.show_held_back(epoch, &held_back);
                if may_move {
                    self.step(Input::MayMove { epoch })?;
                }
            }
            News::Hung { epoch, last_lines } => self.take_hang(epoch, last_lines)?,
            News::Gpus { failed, capacity, reasons, names } => {
                self.pods.gpus = names;
                self.gpu_faults = reasons;
                self.node_faults.broken_gpus = failed;
                self.tell_failed_gpus()?;
                self.change_capacity(Some(capacity))?;
            }
            News::Sampled { round, readings } => {
                self.take_sample(&round, &readings);
                if self.crashes.of_exporters != readings.signals {
                    self.crashes.of_exporters = readings.signals;
                    self.change_capacity(None)?;
                }
            }
            News::Capacity(capacity) => self.change_capacity(Some(capacity))?,
            News::Notice(notice) => {
                self.notice = notice;
                self.change_capacity(None)?;
            }
            News::Data(report) => self.take_data(report),
            News::Renewed => {
                self.tunnels.renew();
                if let Some(session) = self.outbox.as_ref().map(|outbox| outbox.session) {
                    self.reconnect(GiveUp { session, same: true });
                }
            }
        }
        Ok(())
    }

    /// Steps the machine and runs its actions. Records are on disk before the next action, and a failed write stops the
    /// agent.
    fn step(&mut self, input: Input) -> anyhow::Result<()> {
        // Only the hub adds attempts. The next tick notices their ends.
        let may_change_needs = matches!(input, Input::Adopted { .. } | Input::FromHub { .. } | Input::Tick);
        let cause = action_log::cause_of(&input);
        let actions = self.machine.step(input, now());
        if may_change_needs {
            self.keep_needed_files();
        }
        self.pods.announce(&actions);
        for action in actions {
            action_log::log(&action, cause);
            self.act(action)?;
        }
        if self.journal.wants_compaction() {
            tokio::task::block_in_place(|| self.journal.compact(&self.machine.snapshot()))?;
        }
        self.send_mirrors();
        Ok(())
    }

    fn act(&mut self, action: Action) -> anyhow::Result<()> {
        match action {
            Action::Persist(records) if !self.journal.syncs => self.journal.append(&records)?,
            Action::Persist(records) => tokio::task::block_in_place(|| self.journal.append(&records))?,
            Action::Send { session, message } => {
                self.send(session, MemberMessage::ToHub(self.measuring.with_totals(message)));
            }
            Action::Reconnect { session } => self.reconnect(GiveUp { session, same: false }),
            Action::StartPod(start) => self.start_pod(&start),
            Action::StopPod { pod, grace, reason } => self.stop_pod(pod, grace, reason),
            Action::AskToAccept { epoch } => self.pods.ask_to_accept(epoch),
            Action::AskToMove { epoch } => self.pods.ask_to_move(epoch),
            Action::RenewDeadline { pod, base, fence_after } => self.pods.renew(pod, base, fence_after),
            Action::RemovePod { pod } => {
                self.details.remove(&pod);
                self.files.outputs.delete(pod);
                self.files.forget(pod);
                self.pods.remove(pod);
            }
            Action::ShowPod { pod } => self.show(pod),
            Action::HidePod { job_uid, name } => self.changed.removed.push(PodRef { job_uid, name }),
            Action::Warn(note) => self.send_note(note),
        }
        Ok(())
    }

    /// Handles a change of local datasets, which pods may be waiting for.
    fn take_data(&mut self, report: DataReport) {
        let whole = |report: &DataReport| -> Vec<HeldCopy> {
            report.copies.iter().filter(|held| held.copy.is_whole()).cloned().collect()
        };
        let gained = whole(&self.data) != whole(&report);
        self.data = report;
        if gained {
            self.pods.data_changed();
        }
        self.send_data();
    }

    fn send_data(&mut self) {
        self.send_now(MemberMessage::ToHub(ToHub::Data(self.data.clone())));
    }

    fn reconnect(&mut self, give_up: GiveUp) {
        self.outbox = self.outbox.take().filter(|outbox| outbox.session != give_up.session);
        self.give_up.send_replace(give_up);
    }

    /// Queues a message. Drops the session if the queue does not accept it.
    fn send(&mut self, session: u64, message: MemberMessage) {
        let Some(outbox) = self.outbox.as_ref().filter(|outbox| outbox.session == session) else { return };
        if outbox.control.try_send(message).is_err() {
            self.give_up.send_replace(GiveUp { session, same: false });
        }
    }

    fn send_now(&mut self, message: MemberMessage) {
        if let Some(session) = self.outbox.as_ref().map(|outbox| outbox.session) {
            self.send(session, message);
        }
    }
}
