//! Everything that the hub sends over a member's stream.

use std::sync::Arc;

use bytes::Bytes;
use muster_model::{DesiredAttempt, Epoch, FaultOrder, Revision, TimeMs, ToMember, Uid};

use super::documents::AttemptDocuments;
use super::exec::ExecRequest;
use super::field::{FieldError, convert_all, id_bytes, log_forms, nonempty, required, uid};
use super::pb;
use super::pb::hub_message::Body;
use crate::log::forms;

/// The request header by which an agent announces that it knows [`HubMessage::Replicas`]. An older one would end the session.
pub const TAKES_REPLICAS: &str = "muster-takes-replicas";
/// The request header by which an agent announces that it knows [`HubMessage::Gateways`].
pub const TAKES_GATEWAYS: &str = "muster-takes-gateways";

/// Hub to member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HubMessage {
    /// A message from the leader's state machine to the member's.
    ToMember(ToMember),
    /// Requests a pod's log, as chunks tagged with the request number.
    Log(LogRequest),
    /// Flow control: the reader consumed some chunks, so the member may send as many more.
    More {
        request: u64,
        /// Number of additional chunks allowed.
        chunks: u32,
    },
    /// Cancels a request whose response is no longer needed.
    Cancel {
        /// Number of the cancelled request.
        request: u64,
    },
    /// The hub no longer has these jobs, so their pods and logs may be deleted. Sent on deletion, and again whenever a
    /// mirrored pod belongs to an unknown job, so that a lost message does not matter.
    ForgetJobs {
        /// UIDs of the deleted jobs.
        uids: Vec<Uid>,
    },
    /// Faults to inject or revert on the member itself. Faults that are not listed are unchanged.
    Faults(Vec<FaultOrder>),
    /// This replica does not lead: dial one of these instead, best first.
    LeaderHint {
        /// `HOST:PORT` of agent ports.
        addresses: Vec<String>,
    },
    /// Requests the member's Nodes, as chunks tagged with the request number.
    Nodes(NodesRequest),
    /// Evicts a pod, unless its cluster refuses the eviction.
    Evict(EvictRequest),
    /// Reads the outputs of a running pod, as chunks tagged with the request number.
    Outputs(pb::OutputsRequest),
    /// Run a command in a pod: dial an exec call for it.
    Exec(ExecRequest),
    /// The documents that these attempts' templates reference. Sent before the attempts, and again on every change.
    Documents(Vec<AttemptDocuments>),
    /// The hub's authorities changed: renew the certificate now and open a new session with it. Repeated until a
    /// session presents a renewed certificate.
    RenewNow,
    /// `HOST:PORT` of all agent ports. Only for an agent that announces [`TAKES_REPLICAS`].
    Replicas(Vec<String>),
    /// All gateways. Only for an agent that announces [`TAKES_GATEWAYS`].
    Gateways(Vec<pb::gateways::Gateway>),
}

/// A request for a pod's log, modeled on Kubernetes' `PodLogOptions`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LogRequest {
    /// Chosen by the hub, unique in a session.
    pub request: u64,
    /// Namespace of the pod.
    pub namespace: String,
    /// Name of the pod.
    pub pod: String,
    /// Name of the container; `None` selects the only one.
    pub container: Option<String>,
    /// Whether to keep streaming until the pod has ended.
    pub follow: bool,
    /// Selects the run before the container's last restart. Older agents ignore it.
    pub previous: bool,
    /// Number of lines to return from the end of the log.
    pub tail_lines: Option<u64>,
    /// Omits lines older than this. The hub converts `sinceSeconds` to a time.
    pub since: Option<TimeMs>,
    /// Whether each line begins with its time.
    pub timestamps: bool,
    /// The most bytes to return.
    pub limit_bytes: Option<u64>,
}

/// A request for a member's Nodes, answered with one `v1 Node` as JSON per line.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodesRequest {
    /// Chosen by the hub, unique in a session.
    pub request: u64,
    /// Restricts the request to this Node.
    pub name: Option<String>,
    /// Cordons or uncordons the Node first.
    pub unschedulable: Option<bool>,
    /// Marks the Node first as one whose machine the cloud has terminated. Older agents ignore it.
    pub terminated: bool,
    /// Other work for the agent. The answer is then a [`pb::TaskResult`].
    pub task: Option<pb::MemberTask>,
}

impl Eq for pb::MemberTask {}

/// A request to evict one pod, as in the Eviction API. Answered by one final chunk.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EvictRequest {
    /// Chosen by the hub, unique in a session.
    pub request: u64,
    /// Namespace of the pod.
    pub namespace: String,
    /// Name of the pod.
    pub pod: String,
    /// Seconds between SIGTERM and SIGKILL; `None` uses the pod's own grace period.
    pub grace_seconds: Option<u32>,
    /// Deletes the pod, whatever its disruption budgets say. Older agents evict it.
    pub is_deletion: bool,
}

impl From<&HubMessage> for pb::HubMessage {
    fn from(message: &HubMessage) -> Self {
        let body = match message {
            HubMessage::ToMember(message) => to_member(message),
            HubMessage::Log(request) => Body::Log(request.into()),
            HubMessage::Nodes(nodes) => {
                let NodesRequest { request, name, unschedulable, terminated, task } = nodes.clone();
                Body::Nodes(pb::NodesRequest { request, name, unschedulable, terminated, task })
            }
            HubMessage::Evict(request) => Body::Evict(request.into()),
            HubMessage::Outputs(request) => Body::Outputs(request.clone()),
            HubMessage::More { request, chunks } => {
                Body::More(pb::MoreChunks { request: *request, chunks: *chunks })
            }
            HubMessage::Cancel { request } => Body::Cancel(pb::CancelRequest { request: *request }),
            HubMessage::ForgetJobs { uids } => {
                Body::Forget(pb::ForgetJobs { uids: uids.iter().map(|uid| id_bytes(uid.0)).collect() })
            }
            HubMessage::Faults(orders) => {
                Body::Faults(pb::FaultOrders { orders: orders.iter().map(Into::into).collect() })
            }
            HubMessage::LeaderHint { addresses } => {
                Body::Leader(pb::LeaderHint { addresses: addresses.clone() })
            }
            HubMessage::Exec(request) => Body::Exec(request.into()),
            HubMessage::Documents(attempts) => {
                Body::Documents(pb::DesiredDocuments { attempts: attempts.iter().map(Into::into).collect() })
            }
            HubMessage::Replicas(addresses) => {
                Body::Replicas(pb::ReplicaAddresses { addresses: addresses.clone() })
            }
            HubMessage::Gateways(gateways) => Body::Gateways(pb::Gateways { gateways: gateways.clone() }),
            HubMessage::RenewNow => Body::Renew(pb::RenewNow {}),
        };
        Self { body: Some(body) }
    }
}

fn to_member(message: &ToMember) -> Body {
    let attempts = |all: &[Arc<DesiredAttempt>]| all.iter().map(|attempt| (&**attempt).into()).collect();
    match message {
        ToMember::Ack { seq, epochs } => {
            Body::Ack(pb::Ack { seq: *seq, epochs: epochs.iter().map(|epoch| epoch.0).collect() })
        }
        ToMember::Full { revision, attempts: all } => {
            Body::Full(pb::Full { revision: revision.0, attempts: attempts(all) })
        }
        ToMember::Delta { revision, changed, gone } => Body::Delta(pb::Delta {
            revision: revision.0,
            changed: attempts(changed),
            gone: gone.iter().map(|epoch| epoch.0).collect(),
        }),
        ToMember::ReportsTaken { seq } => Body::ReportsTaken(pb::ReportsTaken { seq: *seq }),
        ToMember::Close { reason } => Body::Close(pb::Close { reason: reason.to_string() }),
        ToMember::Transfers { orders } => Body::Transfers(pb::TransferOrders { orders: forms(orders) }),
    }
}

impl TryFrom<pb::HubMessage> for HubMessage {
    type Error = FieldError;

    fn try_from(message: pb::HubMessage) -> Result<Self, FieldError> {
        let epochs = |epochs: Vec<u64>| epochs.into_iter().map(Epoch).collect();
        let to_member = match required(message.body, "body")? {
            Body::Fragment(_) => return Err(FieldError::new("fragment", "must be put together first")),
            Body::Log(request) => {
                return request.try_into().map(HubMessage::Log).map_err(|e: FieldError| e.inside("log"));
            }
            Body::Nodes(pb::NodesRequest { request, name, unschedulable, terminated, task }) => {
                return Ok(HubMessage::Nodes(NodesRequest {
                    request,
                    name,
                    unschedulable,
                    terminated,
                    task,
                }));
            }
            Body::Evict(request) => {
                return request.try_into().map(HubMessage::Evict).map_err(|e: FieldError| e.inside("evict"));
            }
            Body::More(pb::MoreChunks { request, chunks }) => {
                return Ok(HubMessage::More { request, chunks });
            }
            Body::Outputs(request) => return Ok(HubMessage::Outputs(request)),
            Body::Cancel(cancel) => return Ok(HubMessage::Cancel { request: cancel.request }),
            Body::Leader(hint) => return Ok(HubMessage::LeaderHint { addresses: hint.addresses }),
            Body::Faults(faults) => {
                return convert_all(faults.orders, "faults.orders").map(HubMessage::Faults);
            }
            Body::Replicas(replicas) => return Ok(HubMessage::Replicas(replicas.addresses)),
            Body::Gateways(all) => return Ok(HubMessage::Gateways(all.gateways)),
            Body::Renew(pb::RenewNow {}) => return Ok(HubMessage::RenewNow),
            Body::Forget(forget) => return forget_jobs(&forget.uids),
            Body::Exec(request) => {
                return request.try_into().map(HubMessage::Exec).map_err(|e: FieldError| e.inside("exec"));
            }
            Body::Documents(documents) => {
                return convert_all(documents.attempts, "documents.attempts").map(HubMessage::Documents);
            }
            Body::Ack(ack) => ToMember::Ack { seq: ack.seq, epochs: epochs(ack.epochs) },
            Body::Full(full) => ToMember::Full {
                revision: Revision(full.revision),
                attempts: desired(full.attempts, "full.attempts")?,
            },
            Body::Delta(delta) => ToMember::Delta {
                revision: Revision(delta.revision),
                changed: desired(delta.changed, "delta.changed")?,
                gone: epochs(delta.gone),
            },
            Body::ReportsTaken(taken) => ToMember::ReportsTaken { seq: taken.seq },
            Body::Close(close) => ToMember::Close { reason: close.reason.into() },
            Body::Transfers(all) => {
                ToMember::Transfers { orders: log_forms(all.orders, "transfers.orders")? }
            }
        };
        Ok(HubMessage::ToMember(to_member))
    }
}

fn forget_jobs(uids: &[Bytes]) -> Result<HubMessage, FieldError> {
    let read = |(i, bytes): (usize, &Bytes)| uid(bytes, &format!("forget.uids[{i}]"));
    let uids = uids.iter().enumerate().map(read).collect::<Result<_, _>>()?;
    Ok(HubMessage::ForgetJobs { uids })
}

fn desired(attempts: Vec<pb::DesiredAttempt>, field: &str) -> Result<Vec<Arc<DesiredAttempt>>, FieldError> {
    Ok(convert_all(attempts, field)?.into_iter().map(Arc::new).collect())
}

impl From<&LogRequest> for pb::LogRequest {
    fn from(request: &LogRequest) -> Self {
        Self {
            request: request.request,
            namespace: request.namespace.clone(),
            pod: request.pod.clone(),
            container: request.container.clone(),
            follow: request.follow,
            previous: request.previous,
            tail_lines: request.tail_lines,
            since_ms: request.since.map(|time| time.0),
            timestamps: request.timestamps,
            limit_bytes: request.limit_bytes,
        }
    }
}

impl TryFrom<pb::LogRequest> for LogRequest {
    type Error = FieldError;

    fn try_from(request: pb::LogRequest) -> Result<Self, FieldError> {
        Ok(Self {
            request: request.request,
            namespace: nonempty(request.namespace, "namespace")?,
            pod: nonempty(request.pod, "pod")?,
            container: request.container,
            follow: request.follow,
            previous: request.previous,
            tail_lines: request.tail_lines,
            since: request.since_ms.map(TimeMs),
            timestamps: request.timestamps,
            limit_bytes: request.limit_bytes,
        })
    }
}

impl From<&EvictRequest> for pb::EvictRequest {
    fn from(request: &EvictRequest) -> Self {
        let EvictRequest { request, namespace, pod, grace_seconds, is_deletion } = request.clone();
        Self { request, namespace, pod, grace_seconds, is_deletion }
    }
}

impl TryFrom<pb::EvictRequest> for EvictRequest {
    type Error = FieldError;

    fn try_from(request: pb::EvictRequest) -> Result<Self, FieldError> {
        let pb::EvictRequest { request, namespace, pod, grace_seconds, is_deletion } = request;
        let (namespace, pod) = (nonempty(namespace, "namespace")?, nonempty(pod, "pod")?);
        Ok(Self { request, namespace, pod, grace_seconds, is_deletion })
    }
}
