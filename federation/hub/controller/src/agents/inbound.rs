//! Reads the messages of one member's session, checks them against its certificate, and passes them on.

use std::sync::Arc;
use std::time::Duration;

use muster_core::State;
use muster_model::{Command, Key, ReportUnstored, ToHub, TreeCommand, Uid, Unstored, level};
use muster_proto::federation::{
    Assembler, CapacityStream, HubMessage, JobNote, MemberMessage, PodMirror, PodUpdates, pb,
};
use tonic::Streaming;

use super::images::ImageRecorder;
use crate::clock::{monotonic, now};
use crate::hub::Hub;
use crate::identity::peer::MemberCertificate;
use crate::leading::{LeaderInbox, Opened, Taken};
use crate::members::{Arrivals, Mirrors, SessionOutbox, Streams};

/// Interval between validity checks of a session's certificate (S20: 5 s).
const CERTIFICATE_CHECK: Duration = Duration::from_secs(3);

/// Why a message ends its session.
enum End {
    /// The message is invalid or not permitted.
    Bad(String),
    /// Too many members are connecting at once.
    Busy,
}

impl From<String> for End {
    fn from(reason: String) -> End {
        End::Bad(reason)
    }
}

/// One member's session, from its first message to its last.
pub(super) struct Session {
    pub(super) member: MemberCertificate,
    pub(super) outbox: SessionOutbox,
    pub(super) hub: Hub,
    pub(super) leader: LeaderInbox,
    pub(super) mirrors: Arc<Mirrors>,
    pub(super) streams: Streams,
    pub(super) arrivals: Arrivals,
    pub(super) images: ImageRecorder,
}

impl Session {
    pub(super) async fn run(self, mut stream: Streaming<pb::MemberMessage>, hint: HubMessage) {
        let opened = Opened { member: self.member.clone(), outbox: self.outbox.clone() };
        let Some(Taken { session, over }) = self.leader.open(opened).await else {
            self.outbox.try_send(hint);
            return;
        };
        tracing::Span::current().record("number", session.0);
        tracing::debug!("session open");
        let (mut assembler, mut capacity) = (Assembler::default(), CapacityStream::default());
        let mut checks = tokio::time::interval(CERTIFICATE_CHECK);
        checks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            let frame = tokio::select! {
                frame = stream.message() => frame,
                () = over.cancelled() => break,
                // Check on a timer, so that idle sessions are closed too.
                _ = checks.tick() => match self.check_certificate() {
                    Ok(()) => continue,
                    Err(reason) => {
                        self.end(reason).await;
                        break;
                    }
                },
            };
            let Ok(Some(frame)) = frame else { break };
            let message = match assembler.push(frame) {
                Ok(None) => continue,
                Ok(Some(message)) => capacity.read(message).map_err(|error| error.to_string()),
                Err(error) => Err(error.to_string()),
            };
            let taken = match message {
                Ok(message) => self.take(session, message).await,
                Err(reason) => Err(End::Bad(reason)),
            };
            match taken {
                // Each message is checked, so a member that sends heartbeats needs no timer.
                Ok(()) => checks.reset(),
                Err(End::Bad(reason)) => {
                    self.end(reason).await;
                    break;
                }
                Err(End::Busy) => {
                    self.close("too many members come at once; come again in a moment".to_owned()).await;
                    break;
                }
            }
        }
        self.hub.use_table().forget(&self.member.name, session);
        self.leader.close(session).await;
        tracing::debug!("session over");
    }

    async fn end(&self, reason: String) {
        tracing::warn!(member = %self.member.name, reason, "session closed");
        self.close(reason).await;
    }

    /// Checks that the session's certificate has neither expired nor been revoked.
    fn check_certificate(&self) -> Result<(), String> {
        if now() > self.member.not_after {
            return Err("the certificate has expired; renew it".to_owned());
        }
        self.check_revocation()
    }

    async fn take(&self, session: muster_leader::SessionId, message: MemberMessage) -> Result<(), End> {
        self.check_certificate()?;
        match message {
            MemberMessage::ToHub(message) => {
                self.speaks_for_itself(&message)?;
                let place = match &message {
                    ToHub::Hello(_) => Some(self.arrivals.enter().await.ok_or(End::Busy)?),
                    _ => None,
                };
                self.leader.message(session, message, place).await;
            }
            MemberMessage::Pods(updates) => {
                self.images.take(&updates).await;
                self.show(updates);
            }
            MemberMessage::Chunk(chunk) => self.streams.deliver(chunk).await,
            MemberMessage::Note(note) => self.note(note).await,
            MemberMessage::Use(report) => {
                self.hub.use_table().put(&self.member.name, session, report, monotonic())
            }
        }
        Ok(())
    }

    fn check_revocation(&self) -> Result<(), String> {
        let view = self.hub.view();
        let view = view.borrow();
        let cluster =
            view.state.get(&Key::cluster(self.member.name.as_str())).and_then(|object| object.cluster());
        match cluster {
            Some(cluster) if cluster.status.admits_certificate(self.member.not_before) => Ok(()),
            _ => Err("this certificate was revoked, or replaced by a newer join".to_owned()),
        }
    }

    /// S19: a member reports only on itself.
    fn speaks_for_itself(&self, message: &ToHub) -> Result<(), String> {
        let named = match message {
            ToHub::Hello(hello) => &hello.capacity.member,
            ToHub::Capacity(change) => &change.member,
            ToHub::Heartbeat { .. } | ToHub::Reports { .. } | ToHub::Data(_) => return Ok(()),
        };
        if *named == self.member.name {
            return Ok(());
        }
        Err(format!("capacity.member: {named} is not {}, whom the certificate names", self.member.name))
    }

    /// Updates the pod mirrors and tells the member to forget deleted jobs and old shares.
    fn show(&self, updates: PodUpdates) {
        let state = self.hub.stale();
        let is_gone = |pod: &&PodMirror| {
            state.load(&pod.job).is_none_or(|job| pod.job_uid.number_in(job.meta.uid).is_none())
        };
        let mut gone: Vec<Uid> = updates.pods.iter().filter(is_gone).map(|pod| pod.job_uid).collect();
        gone.sort_unstable();
        gone.dedup();
        gone.extend(self.mirrors.update(&self.member.name, updates));
        if !gone.is_empty() {
            self.outbox.try_send(HubMessage::ForgetJobs { uids: gone });
        }
    }

    /// Records a note as an Event if this member holds the job's attempt.
    async fn note(&self, note: JobNote) {
        let state = self.hub.stale();
        let attempt = state.holder(&note.job, note.uid).and_then(|object| object.job()?.attempt.clone());
        if attempt.is_none_or(|attempt| {
            attempt.assignment.member != self.member.name || attempt.epoch != note.epoch
        }) {
            return;
        }
        if let Some(report) = self.unstored_of_older_agent(&state, &note) {
            // Older agents send the note once, so there is no second try.
            let _ = self.hub.propose(Command::Tree(Box::new(TreeCommand::Unstored(report)))).await;
        }
        let command = Command::Note {
            involved: note.job,
            reason: note.reason.into(),
            message: note.message.into(),
            severity: note.severity,
            source: format!("member {}", self.member.name).into(),
        };
        // Best effort: the Event is only informational.
        let _ = self.hub.propose(command).await;
    }

    /// Counts a pod whose outputs an older agent could not store. Such an agent keeps the files, but never tries again.
    fn unstored_of_older_agent(&self, state: &State, note: &JobNote) -> Option<ReportUnstored> {
        if note.reason != "OutputsMissing" || state.feature_level() < level::KEPT_OUTPUTS {
            return None;
        }
        let member = &self.member.name;
        let cluster = state.get(&Key::cluster(member.as_str()))?.cluster()?;
        if cluster.status.agent_level.0 >= level::KEPT_OUTPUTS {
            return None;
        }
        let job = state.get(&note.job)?;
        let message = note.message.chars().take(Unstored::MESSAGE_CHARS_MAX).collect::<String>().into();
        let retention = muster_model::Added::default();
        let mut unstored =
            Unstored { member: member.clone(), folder: None, kept: 1, lost: 0, message, retention };
        let mut earlier = job.job()?.missing_outputs.iter().map(|record| &record.unstored);
        if let Some(earlier) = earlier.find(|earlier| earlier.is_of_same_agent(&unstored)) {
            unstored.kept = earlier.pods().saturating_add(1);
        }
        Some(ReportUnstored {
            job: note.job.clone(),
            job_uid: job.meta.uid,
            epoch: Some(note.epoch),
            unstored,
        })
    }

    async fn close(&self, reason: String) {
        self.outbox.send(HubMessage::ToMember(muster_model::ToMember::Close { reason: reason.into() })).await;
    }
}
