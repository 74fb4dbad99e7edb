//! The leader task's inbox, for messages from sessions, users and other components.

use std::sync::Arc;

use muster_chaos_plan::PlanError;
use muster_kubeapi::access::Visibility;
use muster_leader::{DayPlan, Leader, LeaseTimes, PoolOutlook, SessionId};
use muster_model::{JobSpec, Key, MemberName, ToHub};
use muster_placement::{Memory, PlacementReport};
use muster_views::Viewer;
use tokio::sync::{mpsc, oneshot};
use tokio_util::sync::CancellationToken;

use super::waiting::Waiting;
use crate::clock::monotonic;
use crate::identity::peer::MemberCertificate;
use crate::members::{HandshakeSlot, SessionOutbox};

/// A session that a member opened.
pub struct Opened {
    /// The certificate that identifies the member.
    pub member: MemberCertificate,
    pub outbox: SessionOutbox,
}

/// A session that the leader accepted.
#[derive(Clone)]
pub struct Taken {
    pub session: SessionId,
    /// Cancelled when the leader wants it closed.
    pub over: CancellationToken,
}

/// The job that a user asks the leader to explain.
pub enum JobQuery {
    /// A job that is stored.
    Stored(Key),
    /// A job that need not be stored, planned as if it were next. The events create the datasets of its inputs.
    Planned(Key, Arc<JobSpec>, Vec<muster_model::Event>),
    /// A job that a MultiKueue manager offers. The answer also says whether machines would be rented for it.
    Offered(Key, Arc<JobSpec>),
}

/// The leader's explanation of a job.
pub struct Explained {
    /// Where it could run, at what price, and why not elsewhere.
    pub report: PlacementReport,
    /// The 1-based queue position, if the job is waiting.
    pub position: Option<u64>,
    /// Whether a burst pool would add machines for an offered job.
    pub would_rent: bool,
}

impl JobQuery {
    /// Returns `None` for a stored job that is gone.
    pub(super) fn answer(self, leader: &Leader) -> Option<Explained> {
        match self {
            JobQuery::Stored(key) => {
                let report = leader.explain_stored(&key, monotonic())?;
                Some(Explained { report, position: leader.position(&key), would_rent: false })
            }
            JobQuery::Planned(key, spec, inputs) => {
                let report = leader.explain_with(&inputs, &key, &spec, monotonic());
                Some(Explained { report, position: None, would_rent: false })
            }
            JobQuery::Offered(key, spec) => {
                let report = leader.explain(&key, &spec, monotonic());
                let would_rent = leader.would_rent(&report, &spec);
                Some(Explained { report, position: None, would_rent })
            }
        }
    }
}

/// A message to the leader task.
pub(super) enum Message {
    Open {
        opened: Opened,
        reply: oneshot::Sender<Option<Taken>>,
    },
    From {
        session: SessionId,
        message: Box<ToHub>,
        place: Option<HandshakeSlot>,
    },
    Close {
        session: SessionId,
    },
    Explain {
        query: JobQuery,
        reply: oneshot::Sender<Option<Explained>>,
    },
    Pool {
        pool: Key,
        reply: oneshot::Sender<Option<PoolOutlook>>,
    },
    Memory(oneshot::Sender<Option<Memory>>),
    Lease {
        member: MemberName,
        reply: oneshot::Sender<Option<LeaseTimes>>,
    },
    Queue {
        limit: usize,
        explains_to: Option<Viewer>,
        visible: Visibility,
        queue: Option<String>,
        reply: oneshot::Sender<Option<Waiting>>,
    },
    DayPlan {
        day: Arc<str>,
        reply: oneshot::Sender<Option<Result<DayPlan, PlanError>>>,
    },
}

/// A handle for sending to the leader task.
#[derive(Clone)]
pub struct LeaderInbox(pub(super) mpsc::Sender<Message>);

impl LeaderInbox {
    /// Opens a session; `None` if this replica does not lead.
    pub async fn open(&self, opened: Opened) -> Option<Taken> {
        let (reply, taken) = oneshot::channel();
        self.0.send(Message::Open { opened, reply }).await.ok()?;
        taken.await.ok()?
    }

    /// Sends a session's message to the leader. A hello carries its handshake slot, released once the member has its
    /// full set.
    pub async fn message(&self, session: SessionId, message: ToHub, place: Option<HandshakeSlot>) {
        let _ = self.0.send(Message::From { session, message: Box::new(message), place }).await;
    }

    /// Reports that a session has ended.
    pub async fn close(&self, session: SessionId) {
        let _ = self.0.send(Message::Close { session }).await;
    }

    /// The planner's memory; `None` if this replica does not lead.
    pub async fn planner_memory(&self) -> Option<Memory> {
        let (reply, memory) = oneshot::channel();
        self.0.send(Message::Memory(reply)).await.ok()?;
        memory.await.ok()?
    }

    /// A member's lease; `None` if it has none, or this replica does not lead.
    pub async fn lease(&self, member: MemberName) -> Option<LeaseTimes> {
        let (reply, lease) = oneshot::channel();
        self.0.send(Message::Lease { member, reply }).await.ok()?;
        lease.await.ok()?
    }

    /// The first visible jobs that wait, in one ClusterQueue or anywhere; `None` if this replica does not lead.
    pub async fn waiting(
        &self,
        limit: usize,
        explains_to: Option<Viewer>,
        visible: Visibility,
        queue: Option<String>,
    ) -> Option<Waiting> {
        let (reply, waiting) = oneshot::channel();
        self.0.send(Message::Queue { limit, explains_to, visible, queue, reply }).await.ok()?;
        waiting.await.ok()?
    }

    /// Returns a burst pool's scaling decision, or `None` if this replica does not lead or the pool does not exist.
    pub async fn pool_outlook(&self, pool: Key) -> Option<PoolOutlook> {
        let (reply, outlook) = oneshot::channel();
        self.0.send(Message::Pool { pool, reply }).await.ok()?;
        outlook.await.ok()?
    }

    /// The plan of a game day as it is now; `None` if this replica does not lead, or there is no such game day.
    pub async fn day_plan(&self, day: Arc<str>) -> Option<Result<DayPlan, PlanError>> {
        let (reply, plan) = oneshot::channel();
        self.0.send(Message::DayPlan { day, reply }).await.ok()?;
        plan.await.ok()?
    }

    /// Explains a job; `None` if this replica does not lead, or the job is not there.
    pub async fn explain(&self, query: JobQuery, viewer: &Viewer) -> Option<Explained> {
        let (reply, explained) = oneshot::channel();
        self.0.send(Message::Explain { query, reply }).await.ok()?;
        let mut explained = explained.await.ok()??;
        explained.report.hide_jobs(&|job| viewer.may_name(job));
        Some(explained)
    }
}
