//! The service of the agents port. Identity comes from the certificate, never from message contents.

use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt};
use muster_chaos_inject::ReportReply;
use muster_core::State;
use muster_kubeapi::kinds::{Occasion, joined_document, redeclare, render};
use muster_model::{
    Answer, ClusterSpec, ClusterStatus, Command, FaultTarget, Join, Key, Kind, MemberName, Object, Rejection,
    ReportFault, TimeMs, Uid, kinds,
};
use muster_proto::federation::{
    ExecFrame, FaultReport, FaultsRequest, FaultsResponse, HubMessage, Identity, JoinRequest,
    MAX_FRAME_BYTES, RENEWAL_GRACE, TAKES_GATEWAYS, TAKES_NODES, TAKES_REPLICAS, TAKES_USE, pb,
};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tonic::{Request, Response, Status, Streaming};
use tracing::Instrument;

use super::inbound::Session;
use super::outbound::outgoing;
use crate::chaos::{orders_of, report_fault};
use crate::clock::now;
use crate::hub::{Hub, HubError};
use crate::identity::authorities::authority_key;
use crate::identity::certificates::Certificates;
use crate::identity::listen::Connection;
use crate::identity::peer::{MemberCertificate, Peer};
use crate::identity::pki::{CERTIFICATE_LIFETIME, PkiError, key_of_request};
use crate::leading::LeaderInbox;
use crate::members::{Arrivals, Caller, Execs, Mirrors, SessionOutbox, Streams};
use crate::random::{join_uid, token_hash};

/// Timeout for a call's first frame, which identifies the request that it answers.
const FIRST_FRAME_PATIENCE: Duration = Duration::from_secs(5);
/// How long a new certificate that is not valid yet is held back.
const VALID_PATIENCE: Duration = Duration::from_secs(2);
/// How long a renewal waits for the newest authorities.
const AUTHORITIES_PATIENCE: Duration = Duration::from_secs(5);

/// Maximum tries to write a member's entry when writes conflict.
const ENTRY_TRIES: usize = 8;
/// Maximum queued frames per exec call.
const FRAMES_MAX: usize = 16;

/// The gRPC service for member agents.
pub struct AgentService {
    pub hub: Hub,
    /// Signs members' certificates.
    pub certificates: Certificates,
    /// The leader task's inbox, which receives new sessions.
    pub leader: LeaderInbox,
    /// Pod mirrors served to users.
    pub mirrors: Arc<Mirrors>,
    /// Log streams served to users.
    pub streams: Streams,
    /// Running exec and attach commands.
    pub execs: Execs,
    /// Limits concurrent handshakes.
    pub arrivals: Arrivals,
}

impl AgentService {
    pub(super) fn member<T>(request: &Request<T>) -> Result<MemberCertificate, Status> {
        match request.extensions().get::<Connection>().and_then(|connection| connection.peer.clone()) {
            Some(Peer::Member(member)) => Ok(member),
            Some(_) => Err(Status::permission_denied(
                "this port is for members: a certificate of another kind was shown",
            )),
            None => Err(Status::unauthenticated("a member's certificate is needed; join first")),
        }
    }

    fn identity(&self, member: &MemberName, csr: &[u8], from: TimeMs) -> Result<Identity, Status> {
        let signed = self.certificates.authority().sign_member(csr, member, from, CERTIFICATE_LIFETIME);
        let certificate = signed.map_err(|error| bad_request(&error))?;
        Ok(Identity {
            certificate_chain: vec![certificate.to_vec().into()],
            hub_cas: self.certificates.trusted().iter().map(|ca| ca.to_vec().into()).collect(),
            hub_addresses: self.hub.peers().agent_addresses(),
        })
    }

    async fn admit(&self, request: JoinRequest) -> Result<Identity, Status> {
        check_name(&request.name)?;
        let state = self.hub.linearizable().await.map_err(hub_status)?;
        let status = status_of(&state, &request.name);
        let from = status.joined_from(now());
        // Signed before the token is consumed, so that a bad request costs no token.
        let identity = self.identity(&request.name, &request.csr_der, from)?;
        let key = key_of_request(&request.csr_der).map_err(|error| bad_request(&error))?;
        let uid = join_uid(&request.token, &request.name, &key);
        let mut spec = request.cluster;
        muster_kubeapi::kinds::complete_labels(&mut spec);
        let join = Join {
            token: token_hash(&request.token),
            member: request.name.clone(),
            certificate_from: from,
            uid,
            document: joined_document(&spec),
            spec: spec.clone(),
        };
        match self.hub.propose(Command::Join(join)).await.map_err(hub_status)? {
            Answer::Rejected(rejection @ Rejection::TokenRefused(_)) => {
                let earlier = self.earlier_join(&request.name, uid);
                let from = earlier.ok_or_else(|| Status::permission_denied(rejection.to_string()))?;
                until_valid(from).await;
                self.identity(&request.name, &request.csr_der, from)
            }
            Answer::Rejected(rejection) => Err(Status::failed_precondition(rejection.to_string())),
            _ => {
                let occasion = if status.joined_at.is_some() { Occasion::Rejoin } else { Occasion::Start };
                // The token is spent, so the join succeeds in any case. The agent declares its entry again when it starts.
                if let Err(status) = self.apply_entry(&request.name, &spec, occasion).await {
                    tracing::warn!(member = %request.name, reason = status.message(), "entry not applied");
                }
                until_valid(from).await;
                Ok(identity)
            }
        }
    }

    /// Returns the certificate's time of issue if the same join has just spent the token, and was not revoked or replaced.
    /// The agent has missed the answer then, and gets a certificate with the same key, name and times.
    fn earlier_join(&self, member: &MemberName, uid: Uid) -> Option<TimeMs> {
        let from = self.hub.joins().certificate_from(uid, now())?;
        let status = status_of(&self.hub.stale(), member);
        (status.joined_at.is_some() && status.admits_certificate(from)).then_some(from)
    }

    /// Writes the changes of a member's entry to its `Cluster`.
    async fn apply_entry(
        &self,
        member: &MemberName,
        entry: &ClusterSpec,
        occasion: Occasion,
    ) -> Result<(), Status> {
        for _ in 0..ENTRY_TRIES {
            let state = self.hub.linearizable().await.map_err(hub_status)?;
            let cluster = state
                .get(&Key::cluster(member.as_str()))
                .ok_or_else(|| Status::not_found("no such member"))?;
            let put = redeclare(cluster, entry, occasion).map_err(|errors| {
                Status::invalid_argument(
                    errors.iter().map(ToString::to_string).collect::<Vec<_>>().join("; "),
                )
            })?;
            let Some(put) = put else { return Ok(()) };
            if let Answer::Stored(_) =
                self.hub.propose(Command::Put(Box::new(put))).await.map_err(hub_status)?
            {
                return Ok(());
            }
        }
        Err(Status::aborted("the Cluster keeps changing"))
    }

    /// Returns the addresses at which to look for the leader, most likely first.
    fn leader_hint(&self) -> HubMessage {
        let set = self.hub.peers().set();
        let leader = self.hub.leader().and_then(|id| set.get(id.get()));
        let mut addresses = self.hub.peers().agent_addresses();
        addresses.sort_by_key(|address| leader.is_none_or(|leader| leader.agents != *address));
        HubMessage::LeaderHint { addresses }
    }
}

/// Sends the replicas' addresses now and after each change. A hub that has never changed sends nothing.
async fn announce_replicas(hub: Hub, outbox: SessionOutbox) {
    let mut changes = hub.peers().subscribe();
    changes.mark_changed();
    while changes.changed().await.is_ok() {
        let set = hub.peers().set();
        if set.version > 0 {
            let addresses = set.replicas.iter().map(|replica| replica.agents.clone()).collect();
            outbox.send(HubMessage::Replicas(addresses)).await;
        }
    }
}

/// Sends the gateways now and after each change.
async fn announce_gateways(hub: Hub, outbox: SessionOutbox) {
    let kind = Kind::new(kinds::GATEWAY);
    let mut changes = hub.moved(&kind);
    changes.mark_changed();
    while changes.changed().await.is_ok() {
        let gateways = hub.stale().list(&kind, None, None).map(|object| gateway_of(object)).collect();
        outbox.send(HubMessage::Gateways(gateways)).await;
    }
}

fn gateway_of(object: &Object) -> pb::gateways::Gateway {
    let body = render::body(object);
    let text = |field: &str| body["spec"][field].as_str().unwrap_or_default().to_owned();
    pb::gateways::Gateway { address: text("tunnel"), pin: text("pin") }
}

/// Whether this certificate was not revoked.
pub(super) fn check_not_revoked(hub: &Hub, member: &MemberCertificate) -> Result<(), Status> {
    let view = hub.view();
    let view = view.borrow();
    let cluster =
        view.state.get(&Key::cluster(member.name.as_str())).and_then(|object| object.cluster().cloned());
    match cluster {
        Some(cluster) if cluster.status.admits_certificate(member.not_before) => Ok(()),
        Some(_) => Err(Status::unauthenticated(
            "this certificate was revoked, or replaced by a newer join; get a token with `muster cluster join NAME`",
        )),
        None => Err(Status::unauthenticated("no such member; it may have been deleted")),
    }
}

/// Waits until a new certificate is valid. One issued in the same second as a revocation is valid only from the next
/// second. The wait is capped: a longer one means that this clock is behind, and then other clocks decide validity.
async fn until_valid(from: TimeMs) {
    let wait = Duration::from_millis(from.0.saturating_sub(now().0));
    tokio::time::sleep(wait.min(VALID_PATIENCE)).await;
}

/// Returns a member's status, or the default if it has not joined.
fn status_of(state: &State, member: &MemberName) -> ClusterStatus {
    let found = state.get(&Key::cluster(member.as_str())).and_then(|object| object.cluster());
    found.map(|cluster| cluster.status.clone()).unwrap_or_default()
}

/// A member's name is an object's name: RFC 1123 subdomain, at most 63 characters.
fn check_name(name: &MemberName) -> Result<(), Status> {
    let text = name.as_str();
    let good = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-' || c == '.';
    let ends = |c: Option<char>| c.is_some_and(|c| c.is_ascii_alphanumeric());
    if text.len() <= 63 && text.chars().all(good) && ends(text.chars().next()) && ends(text.chars().last()) {
        return Ok(());
    }
    Err(Status::invalid_argument("name: must be lower case letters, digits, '-' and '.', at most 63 of them"))
}

fn bad_request(error: &PkiError) -> Status {
    Status::invalid_argument(format!("csr_der: {error}"))
}

fn hub_status(error: HubError) -> Status {
    match error {
        HubError::NoLeader | HubError::Unknown => Status::unavailable(error.to_string()),
        HubError::Busy => Status::resource_exhausted(error.to_string()),
        HubError::Refused(reason) => Status::failed_precondition(reason),
    }
}

#[tonic::async_trait]
impl pb::federation_server::Federation for AgentService {
    type ExecStream = Pin<Box<dyn Stream<Item = Result<pb::ExecFrame, Status>> + Send>>;
    type SessionStream = Pin<Box<dyn Stream<Item = Result<pb::HubMessage, Status>> + Send>>;

    async fn join(&self, request: Request<pb::JoinRequest>) -> Result<Response<pb::JoinResponse>, Status> {
        let request = JoinRequest::try_from(request.into_inner())
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        let name = request.name.clone();
        let result = self.admit(request).await;
        match &result {
            Ok(_) => tracing::info!(member = %name, "joined"),
            Err(status) => tracing::warn!(member = %name, reason = status.message(), "join refused"),
        }
        result.map(|identity| Response::new(identity.into()))
    }

    async fn renew(&self, request: Request<pb::RenewRequest>) -> Result<Response<pb::RenewResponse>, Status> {
        let member = Self::member(&request)?;
        let now = now();
        if now > member.not_after.plus(RENEWAL_GRACE) {
            return Err(Status::unauthenticated(
                "the certificate expired more than 30 days ago; join again with a new token",
            ));
        }
        // A revocation that is committed must be seen here, whichever replica was dialled.
        let state = self.hub.linearizable().await.map_err(hub_status)?;
        check_not_revoked(&self.hub, &member)?;
        // So must the newest authorities: a renewal after a rotation step must meet that step's requirements.
        if let Some(authorities) = state.get(&authority_key()) {
            let newest = self.certificates.until(authorities.meta.revision);
            let late =
                |_| Status::unavailable("this hub replica lacks the hub's newest authorities; try again");
            tokio::time::timeout(AUTHORITIES_PATIENCE, newest).await.map_err(late)?;
        }
        let from = status_of(&state, &member.name).renewed_from(now);
        let identity = self.identity(&member.name, &request.into_inner().csr_der, from)?;
        until_valid(from).await;
        Ok(Response::new(identity.into()))
    }

    async fn declare(
        &self,
        request: Request<pb::DeclareRequest>,
    ) -> Result<Response<pb::DeclareResponse>, Status> {
        let member = Self::member(&request)?;
        if now() > member.not_after {
            return Err(Status::unauthenticated("the certificate has expired; renew it"));
        }
        self.hub.linearizable().await.map_err(hub_status)?;
        check_not_revoked(&self.hub, &member)?;
        let pb::DeclareRequest { cluster, without_place } = request.into_inner();
        let entry = ClusterSpec::try_from(cluster.unwrap_or_default())
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        let occasion = if without_place { Occasion::StartWithoutPlace } else { Occasion::Start };
        self.apply_entry(&member.name, &entry, occasion).await?;
        Ok(Response::new(pb::DeclareResponse {}))
    }

    async fn faults(
        &self,
        request: Request<pb::FaultsRequest>,
    ) -> Result<Response<pb::FaultsResponse>, Status> {
        let member = Self::member(&request)?;
        if now() > member.not_after {
            return Err(Status::unauthenticated("the certificate has expired; renew it"));
        }
        check_not_revoked(&self.hub, &member)?;
        let request = FaultsRequest::try_from(request.into_inner())
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        let mut refused = None;
        if let Some(FaultReport { id, uid, news }) = request.report {
            let host = FaultTarget::Member(member.name.clone());
            let report = ReportFault { id: id.into(), uid, host, news };
            match report_fault(&self.hub, report).await {
                Ok(ReportReply::Taken { .. }) => {}
                Ok(ReportReply::Refused(reason)) => refused = Some(reason),
                Err(error) => return Err(Status::unavailable(error.to_string())),
            }
        }
        let orders = orders_of(&self.hub.stale(), &member.name);
        Ok(Response::new(FaultsResponse { orders, refused }.into()))
    }

    async fn session(
        &self,
        request: Request<Streaming<pb::MemberMessage>>,
    ) -> Result<Response<Self::SessionStream>, Status> {
        let member = Self::member(&request)?;
        if now() > member.not_after {
            return Err(Status::unauthenticated("the certificate has expired; renew it"));
        }
        let (outbox, messages) = SessionOutbox::new();
        let ended = CancellationToken::new();
        if self.hub.leads().is_none() {
            outbox.try_send(self.leader_hint());
        } else {
            check_not_revoked(&self.hub, &member)?;
            if request.metadata().contains_key(TAKES_REPLICAS) {
                let announcing = announce_replicas(self.hub.clone(), outbox.clone());
                tokio::spawn(ended.clone().run_until_cancelled_owned(announcing));
            }
            if request.metadata().contains_key(TAKES_GATEWAYS) {
                let announcing = announce_gateways(self.hub.clone(), outbox.clone());
                tokio::spawn(ended.clone().run_until_cancelled_owned(announcing));
            }
            let span = tracing::info_span!("session", member = %member.name, number = tracing::field::Empty);
            let session = Session {
                images: super::images::ImageRecorder::start(&self.hub, &member.name),
                member,
                outbox,
                hub: self.hub.clone(),
                leader: self.leader.clone(),
                mirrors: Arc::clone(&self.mirrors),
                streams: self.streams.clone(),
                arrivals: self.arrivals.clone(),
            };
            let (hint, ends_on_drop) = (self.leader_hint(), ended.clone().drop_guard());
            tokio::spawn(async move {
                session.run(request.into_inner(), hint).instrument(span).await;
                drop(ends_on_drop);
            });
        }
        let mut response = Response::new(outgoing(messages, ended).map(Ok).boxed());
        for feature in [TAKES_NODES, TAKES_USE] {
            response.metadata_mut().insert(feature, "1".parse().expect("ASCII"));
        }
        Ok(response)
    }

    async fn exec(
        &self,
        request: Request<Streaming<pb::ExecFrame>>,
    ) -> Result<Response<Self::ExecStream>, Status> {
        let member = Self::member(&request)?;
        check_not_revoked(&self.hub, &member)?;
        let mut incoming = request.into_inner();
        let first = tokio::time::timeout(FIRST_FRAME_PATIENCE, incoming.message()).await;
        let first = first.map_err(|_| Status::deadline_exceeded("the first frame did not come"))??;
        let Some(Ok(ExecFrame::Ticket { request, ticket })) = first.map(ExecFrame::try_from) else {
            return Err(Status::invalid_argument("the first frame must show the ticket"));
        };
        let (outgoing, frames) = mpsc::channel(FRAMES_MAX);
        if !self.execs.accept(&member.name, request, ticket, Caller { incoming, outgoing }) {
            return Err(Status::failed_precondition("the client of this call has disconnected"));
        }
        Ok(Response::new(ReceiverStream::new(frames).boxed()))
    }
}

/// The largest message of the agents port.
pub const MESSAGE_MAX: usize = MAX_FRAME_BYTES;
