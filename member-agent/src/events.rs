//! The bounded inbox of the agent's loop.
//!
//! ```text
//!  session --Event--> [ at most EVENTS_MAX, in order ] ------------+
//!                       full: the session reads no more of the hub  +--> Agent
//!  pods, GPUs, datasets --News--> [ one place for each subject ] --+
//!                                   newer news takes the place of older
//! ```
//!
//! Hub messages are ordered and none may be dropped, so a lagging loop slows the hub through the stream's flow control.
//! Local updates describe state, so only the newest per subject is kept. Their senders never block, and the number of
//! subjects bounds the queue.

use std::collections::BTreeMap;
use std::sync::Arc;

use muster_member_machine::{Input, Observation, PodId};
use muster_model::{CapacityChange, DataReport, DesiredAttempt, Epoch, EventSeverity, Key, Uid};
use muster_proto::federation::AttemptDocuments;
use parking_lot::Mutex;
use tokio::sync::{Notify, mpsc};

use crate::execs::ExecCall;
use crate::gpu_use::{Readings, Round};
use crate::hub_calls::{EvictCall, LogCall, NodesCall, Outbox, OutputsCall};
use crate::mirror::PodDetail;
use crate::traffic::Gateways;

/// Capacity of the queue of hub messages.
const EVENTS_MAX: usize = 1_024;

/// An event from a session to the agent's loop.
#[expect(clippy::large_enum_variant, reason = "events wait only in a short queue")]
pub(crate) enum Event {
    Input(Input),
    Opened(Outbox),
    Documents(Vec<AttemptDocuments>),
    Log(Box<LogCall>),
    Nodes(Box<NodesCall>),
    Evict(Box<EvictCall>),
    Outputs(Box<OutputsCall>),
    More { session: u64, request: u64, chunks: u32 },
    Cancel { session: u64, request: u64 },
    Exec(Box<ExecCall>),
    Gateways(Gateways),
}

/// A local state update.
#[derive(Clone, Debug)]
pub(crate) enum News {
    PodChanged {
        pod: PodId,
        seen: Observation,
    },
    PodDetail {
        pod: PodId,
        detail: PodDetail,
    },
    StartWarnings {
        pod: PodId,
        warnings: Vec<String>,
    },
    StartWaits {
        pod: PodId,
        reason: &'static str,
        message: String,
    },
    /// A Pod's program has exited, and its helper keeps the files until the reply says whether the outputs are stored.
    ProgramExited {
        pod: PodId,
        code: Option<i32>,
        reply: tokio::sync::mpsc::Sender<bool>,
    },
    /// The outputs have left a Pod, and its helper keeps the working folder until the reply.
    OutputsFetched {
        pod: PodId,
        code: Option<i32>,
        reply: tokio::sync::mpsc::Sender<bool>,
    },
    /// An Event for a job.
    Note(muster_member_machine::Note),
    /// The backend can start pods for this attempt.
    MayAccept {
        epoch: Epoch,
    },
    /// The result of a move check, with a reason and a message if the move is blocked.
    MoveAnswered {
        epoch: Epoch,
        held_back: Option<(String, String)>,
    },
    /// The failed GPUs, by Node and GPU position, and the remaining capacity.
    Gpus {
        failed: std::collections::BTreeSet<(u32, u32)>,
        capacity: CapacityChange,
        /// Why GPUs of this machine are not offered, a sentence for each.
        reasons: Vec<String>,
        names: muster_gpus::GpuNames,
    },
    /// An attempt has made no progress. It has the end of each pod's log.
    Hung {
        epoch: Epoch,
        last_lines: BTreeMap<PodId, String>,
    },
    /// A sample of GPU use has finished.
    Sampled {
        round: Round,
        readings: Readings,
    },
    /// The current capacity of the cluster's Nodes.
    Capacity(CapacityChange),
    /// The spot notice about this machine, or its withdrawal.
    Notice(Option<muster_model::Notice>),
    Data(DataReport),
    /// The pod's end need not wait for its outputs any longer.
    OutputsDone {
        pod: PodId,
        /// Whether the member's copy of them may go.
        is_stored: bool,
        warning: Option<String>,
    },
    /// The certificate was renewed at the hub's request. A new session must present it.
    Renewed,
}

/// The key by which updates are coalesced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Subject {
    Pod(PodId),
    Containers(PodId),
    Warnings(PodId),
    Waits(PodId),
    Outputs(PodId),
    Exit(PodId),
    Note(Epoch, &'static str),
    Accept(Epoch),
    Move(Epoch),
    Hang(Epoch),
    Gpus,
    Sample,
    Capacity,
    Notice,
    Data,
    Certificate,
}

/// The next input of the agent's loop.
pub(crate) enum Heard {
    FromHub(Event),
    Here(News),
}

/// The sending side of the inbox. Clones share it.
#[derive(Clone)]
pub(crate) struct Events {
    from_hub: mpsc::Sender<Event>,
    here: Arc<Board>,
}

/// The receiving side, read by the agent's loop.
pub(crate) struct Inbox {
    from_hub: mpsc::Receiver<Event>,
    here: Arc<Board>,
    /// Whether hub messages have priority next time. Alternating keeps either source from starving the other.
    hub_first: bool,
}

#[derive(Default)]
struct Board {
    news: Mutex<Newest>,
    changed: Notify,
}

/// The newest update of each subject, in arrival order.
#[derive(Default)]
struct Newest {
    next: u64,
    by_age: BTreeMap<u64, Subject>,
    of: BTreeMap<Subject, (u64, News)>,
}

/// Records Events of one attempt's job.
#[derive(Clone)]
pub(crate) struct JobEvents {
    pub events: Events,
    pub job: Key,
    pub uid: Uid,
    pub epoch: Epoch,
}

impl JobEvents {
    pub(crate) fn note(&self, severity: EventSeverity, reason: &'static str, message: String) {
        let note = muster_member_machine::Note {
            job: self.job.clone(),
            uid: self.uid,
            epoch: self.epoch,
            reason,
            message,
            severity,
        };
        self.events.tell(News::Note(note));
    }
}

impl Events {
    pub(crate) fn new() -> (Events, Inbox) {
        let (sender, from_hub) = mpsc::channel(EVENTS_MAX);
        let here = Arc::<Board>::default();
        (Events { from_hub: sender, here: here.clone() }, Inbox { from_hub, here, hub_first: false })
    }

    /// Queues an event from the hub. Waits while the queue is full.
    pub(crate) async fn hear(&self, event: Event) {
        // The loop ends before the sessions do.
        let _ = self.from_hub.send(event).await;
    }

    /// Returns the way to the Events of an attempt's job.
    pub(crate) fn of(&self, attempt: &DesiredAttempt) -> JobEvents {
        JobEvents { events: self.clone(), job: attempt.job.clone(), uid: attempt.uid, epoch: attempt.epoch }
    }

    /// Posts a local update. Never waits.
    pub(crate) fn tell(&self, news: News) {
        self.here.news.lock().put(news);
        self.here.changed.notify_one();
    }
}

impl Inbox {
    pub(crate) async fn next(&mut self) -> Heard {
        loop {
            if std::mem::take(&mut self.hub_first)
                && let Ok(event) = self.from_hub.try_recv()
            {
                return Heard::FromHub(event);
            }
            if let Some(news) = self.here.news.lock().take() {
                self.hub_first = true;
                return Heard::Here(news);
            }
            tokio::select! {
                Some(event) = self.from_hub.recv() => return Heard::FromHub(event),
                () = self.here.changed.notified() => {}
            }
        }
    }
}

impl Newest {
    fn put(&mut self, news: News) {
        let subject = news.subject();
        let at = self.next;
        self.next += 1;
        // The update moves to the back of the queue, as if the older one had never existed.
        if let Some((old, _)) = self.of.insert(subject, (at, news)) {
            self.by_age.remove(&old);
        }
        self.by_age.insert(at, subject);
    }

    fn take(&mut self) -> Option<News> {
        let (_, subject) = self.by_age.pop_first()?;
        self.of.remove(&subject).map(|(_, news)| news)
    }
}

impl News {
    fn subject(&self) -> Subject {
        match self {
            News::PodChanged { pod, .. } => Subject::Pod(*pod),
            News::PodDetail { pod, .. } => Subject::Containers(*pod),
            News::StartWarnings { pod, .. } => Subject::Warnings(*pod),
            News::StartWaits { pod, .. } => Subject::Waits(*pod),
            News::MayAccept { epoch } => Subject::Accept(*epoch),
            News::MoveAnswered { epoch, .. } => Subject::Move(*epoch),
            News::Hung { epoch, .. } => Subject::Hang(*epoch),
            News::Gpus { .. } => Subject::Gpus,
            News::Sampled { .. } => Subject::Sample,
            News::Capacity(_) => Subject::Capacity,
            News::Notice(_) => Subject::Notice,
            News::Data(_) => Subject::Data,
            News::OutputsDone { pod, .. } => Subject::Outputs(*pod),
            News::ProgramExited { pod, .. } | News::OutputsFetched { pod, .. } => Subject::Exit(*pod),
            News::Note(note) => Subject::Note(note.epoch, note.reason),
            News::Renewed => Subject::Certificate,
        }
    }
}

#[cfg(test)]
mod tests {
    use muster_model::TimeMs;

    use super::*;

    fn pod(serial: u32) -> PodId {
        PodId { epoch: Epoch(1), serial }
    }

    fn changed(serial: u32, since: u64) -> News {
        News::PodChanged { pod: pod(serial), seen: Observation::Running { since: TimeMs(since) } }
    }

    async fn next(inbox: &mut Inbox) -> String {
        match inbox.next().await {
            Heard::Here(News::PodChanged { pod, seen }) => format!("{} {seen:?}", pod.serial),
            Heard::Here(news) => format!("{:?}", news.subject()),
            Heard::FromHub(Event::Cancel { request, .. }) => format!("hub {request}"),
            Heard::FromHub(_) => "hub".to_owned(),
        }
    }

    #[tokio::test]
    async fn newer_news_of_a_subject_takes_the_place_of_older_and_stands_behind_what_came_since() {
        let (events, mut inbox) = Events::new();
        events.tell(changed(1, 10));
        events.tell(changed(2, 20));
        events.tell(News::PodDetail { pod: pod(1), detail: PodDetail::default() });
        events.tell(changed(1, 11));
        let running = |since| format!("Running {{ since: TimeMs({since}) }}");
        assert_eq!(next(&mut inbox).await, format!("2 {}", running(20)));
        assert!(next(&mut inbox).await.starts_with("Containers"));
        assert_eq!(next(&mut inbox).await, format!("1 {}", running(11)));
    }

    #[tokio::test]
    async fn there_is_never_more_news_than_subjects() {
        let (events, _inbox) = Events::new();
        (0..100_000).for_each(|at| events.tell(changed(at % 7, u64::from(at))));
        let news = events.here.news.lock();
        assert_eq!((news.of.len(), news.by_age.len()), (7, 7));
    }

    #[tokio::test]
    async fn a_loop_that_is_behind_holds_the_hub_back_and_loses_nothing_of_it() {
        let (events, mut inbox) = Events::new();
        let sent = EVENTS_MAX as u64 + 100;
        let session = events.clone();
        let hub = tokio::spawn(async move {
            for request in 0..sent {
                session.hear(Event::Cancel { session: 1, request }).await;
            }
        });
        while events.from_hub.capacity() > 0 {
            tokio::task::yield_now().await;
        }
        assert!(!hub.is_finished(), "it waits");
        // A full hub queue does not block local updates, and both are delivered.
        events.tell(changed(1, 1));
        assert!(next(&mut inbox).await.starts_with('1'));
        for request in 0..sent {
            assert_eq!(next(&mut inbox).await, format!("hub {request}"));
        }
        hub.await.expect("it does not panic");
    }

    #[tokio::test]
    async fn neither_side_starves_the_other() {
        let (events, mut inbox) = Events::new();
        events.hear(Event::Cancel { session: 1, request: 7 }).await;
        events.tell(changed(1, 1));
        assert!(next(&mut inbox).await.starts_with('1'));
        events.tell(changed(1, 2));
        assert_eq!(next(&mut inbox).await, "hub 7");
    }
}
