//! Endpoints that change the replicas. They check and store a change, which `upkeep::replica_changes` then carries out.

use std::time::Duration;

use bytes::Bytes;
use http::Method;
use muster_api::replica_set::{
    MoveReplica, RemoveReplica, ReplicaAddresses, ReplicaFiles, ReplicaInvitation, ReplicaJoinRequest,
    ReplicaRecord, ReplicaSet,
};
use muster_api::routes;
use muster_consensus::ReplicaId;
use muster_core::State;
use muster_kubeapi::status::{Reason, Status};
use muster_kubeapi::validate::names;
use muster_leader::replica_change::{Change, addresses_known_at};
use muster_model::{
    Answer, DurationMs, FaultTarget, Kind, MemberName, Rejection, TimeMs, kinds, level, mutant,
};

use crate::api::http::call::{Call, check_level, parsed};
use crate::api::http::proxy_out::write_at_leader;
use crate::api::http::query::decoded;
use crate::api::http::refusal;
use crate::api::http::respond::{self, Answered};
use crate::api::http::state::Api;
use crate::clock::now;
use crate::config::{Address, ControllerConfig, ReplicaConfig};
use crate::hub::hub_principal;
use crate::random::{secret, token_hash};
use crate::upkeep::replica_changes::{backlog, stored_set, survey, write_set};

/// The limit leaves a hub of five room for new replicas before the old ones go.
const REPLICAS_MAX: usize = 7;
const TOKEN_LIFETIME: DurationMs = DurationMs::HOUR;
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(5);

/// One of these endpoints.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SetVerb {
    Show,
    Backlog,
    Join,
    /// An operation on the replica of this name.
    Named(String, Operation),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Operation {
    Add,
    Remove,
    Move,
    Lead,
}

/// A request at the leader, with the set that it edits.
struct Edit<'a> {
    call: &'a Call,
    name: String,
    state: State,
    set: ReplicaSet,
}

pub fn route(rest: &[&str]) -> Option<(SetVerb, Method)> {
    Some(match rest {
        ["replica", "set"] => (SetVerb::Show, Method::GET),
        ["replica", "backlog"] => (SetVerb::Backlog, Method::GET),
        ["replicas", "join"] => (SetVerb::Join, Method::POST),
        ["replicas", name, "add"] => (SetVerb::Named(decoded(name), Operation::Add), Method::POST),
        ["replicas", name, "remove"] => (SetVerb::Named(decoded(name), Operation::Remove), Method::POST),
        ["replicas", name, "move"] => (SetVerb::Named(decoded(name), Operation::Move), Method::POST),
        ["replicas", name, "lead"] => (SetVerb::Named(decoded(name), Operation::Lead), Method::POST),
        _ => return None,
    })
}

pub async fn answer(call: &Call, verb: SetVerb, body: &Bytes) -> Answered {
    let hub = &call.api.hub;
    let (name, operation) = match verb {
        SetVerb::Show => return respond::answer(&routes::REPLICA_SET, &hub.peers().set()),
        SetVerb::Backlog => return own_backlog(call).await,
        SetVerb::Join => return Box::pin(join(&call.api, body)).await,
        SetVerb::Named(name, operation) => (name, operation),
    };
    // Only the leader knows which agents are in contact.
    if let Some(response) = write_at_leader(call, body).await? {
        return Ok(response);
    }
    let state = call.newest().await?;
    check_level(level::REPLICA_CHANGES, state.feature_level())?;
    let set = stored_set(hub, &state).unwrap_or_else(|| ReplicaSet::clone(&hub.peers().set()));
    let edit = Edit { call, name, state, set };
    match operation {
        Operation::Add => Box::pin(edit.add(parsed(body)?)).await,
        Operation::Remove => Box::pin(edit.remove(parsed(body)?)).await,
        Operation::Move => Box::pin(edit.relocate(parsed(body)?)).await,
        Operation::Lead => Box::pin(edit.transfer_leader()).await,
    }
}

async fn own_backlog(call: &Call) -> Answered {
    // The read proves that this replica and the leader hear each other.
    let state = call.newest().await?;
    if call.api.hub.status().borrow().replica.abstains {
        return Err(refusal::unavailable("this hub replica has not caught up; try again"));
    }
    respond::answer(&routes::REPLICA_BACKLOG, &backlog(&call.api.uploads.store, &state))
}

/// Spends a joining replica's token, and answers with its files.
pub async fn join(api: &Api, body: &[u8]) -> Answered {
    let request: ReplicaJoinRequest = parsed(body)?;
    let refused = || {
        let why = "token: it is wrong, used, or older than an hour; get a new line with `muster replicas replace NAME`";
        Status::new(Reason::Forbidden, why)
    };
    // The local state is enough, because the write fails if it is old. A stranger thus causes no work for the leader.
    let state = api.hub.stale();
    let mut set = stored_set(&api.hub, &state).ok_or_else(refused)?;
    let is_expired =
        now().since(TimeMs(set.changed_ms)) > TOKEN_LIFETIME && !mutant!(invitations_never_expire);
    if set.token_hash.take() != Some(hash_of(&request.token)) || is_expired {
        return Err(refused());
    }
    let files = files_for(&api.config, &set)?;
    let spent = api.hub.propose(write_set(&state, &mut set, hub_principal())).await;
    match spent.map_err(|error| refusal::of_hub(&error))? {
        Answer::Stored(_) => respond::answer(&routes::JOIN_REPLICA, &files),
        _ => Err(refused()),
    }
}

fn files_for(own: &ControllerConfig, set: &ReplicaSet) -> Result<ReplicaFiles, Status> {
    let read = |path| {
        let unreadable = |error| {
            refusal::unavailable(&format!("this hub replica cannot read its keys: {error}; try again"))
        };
        std::fs::read_to_string(path).map_err(unreadable)
    };
    let config = ControllerConfig {
        name: set.changing().map(|replica| replica.name.clone()).unwrap_or_default(),
        replicas: set.replicas.iter().map(config_of).collect::<Result<_, _>>()?,
        join: true,
        ..own.clone()
    };
    Ok(ReplicaFiles {
        config: muster_api::to_json(&config),
        keys: read(own.key_file())?,
        authority: read(own.authority_file())?,
    })
}

impl Edit<'_> {
    async fn add(mut self, addresses: ReplicaAddresses) -> Answered {
        if let Some(rule) = names::dns_subdomain(&self.name).first() {
            return Err(refusal::invalid("name", rule));
        }
        self.check_no_change()?;
        if self.set.named(&self.name).is_some() {
            return Err(
                self.refuse("it exists already; choose another name, or use `muster replicas replace`")
            );
        }
        if self.set.replicas.len() >= REPLICAS_MAX {
            return Err(self.refuse(&format!("a hub has at most {REPLICAS_MAX} replicas; remove one first")));
        }
        let invitation = ReplicaInvitation {
            token: secret(),
            servers: self.set.replicas.iter().map(|replica| format!("https://{}", replica.api)).collect(),
            authorities: self.call.api.certificates.set().bundle(),
        };
        self.set.last_id += 1;
        let record = self.record(self.set.last_id, addresses)?;
        self.check_unused(&record)?;
        self.set.joining = Some(record.id);
        self.set.replicas.push(record);
        self.set.token_hash = Some(hash_of(&invitation.token));
        self.commit().await?;
        respond::answer(&routes::ADD_REPLICA, &invitation)
    }

    async fn remove(mut self, request: RemoveReplica) -> Answered {
        let id = self.find()?.id;
        // A repeated removal writes nothing, because that would make the leader's last step fail with a conflict.
        if self.set.leaving == Some(id) && !mutant!(removal_is_not_repeatable) {
            return respond::answer(&routes::REMOVE_REPLICA, &self.set);
        }
        // A join can always be cancelled.
        if self.set.joining != Some(id) {
            self.check_no_change()?;
            self.check_no_chaos()?;
            let survey = survey(&self.call.api.uploads.store).await;
            survey.next_step(Change::Leave(id)).map_err(|obstacle| self.refuse(&obstacle.to_string()))?;
            if !request.force {
                self.check_agents(id, None)?;
                if survey.has_last_history(id) {
                    return Err(self.refuse("no other hub replica has the whole history; wait until one has fetched it, or give --force"));
                }
            }
        }
        self.set.joining = None;
        self.set.token_hash = None;
        self.set.leaving = Some(id);
        self.commit().await?;
        respond::answer(&routes::REMOVE_REPLICA, &self.set)
    }

    async fn relocate(mut self, request: MoveReplica) -> Answered {
        self.check_no_change()?;
        let old = self.find()?;
        let mut new = self.record(old.id, request.to)?;
        if new.agents == old.agents {
            new.since_ms = old.since_ms;
        }
        if !request.force {
            self.check_unused(&new)?;
            self.check_agents(new.id, Some(new.since_ms))?;
            if !survey(&self.call.api.uploads.store).await.can_spare(new.id) {
                return Err(self.refuse(
                    "the hub has no quorum while it restarts; start or add other hub replicas, or give --force",
                ));
            }
        }
        self.set.replicas.retain(|replica| replica.id != new.id);
        self.set.replicas.push(new);
        self.commit().await?;
        respond::answer(&routes::MOVE_REPLICA, &self.set)
    }

    async fn transfer_leader(self) -> Answered {
        let id = self.find()?.id;
        let survey = survey(&self.call.api.uploads.store).await;
        if !survey.can_lead(id) {
            return Err(self.refuse("only a voter that is up to date and has the right time can lead; `muster replicas` shows them"));
        }
        let hub = &self.call.api.hub;
        let successor = ReplicaId::new(id);
        if id != survey.leader {
            hub.consensus().transfer_leadership(successor);
        }
        let mut status = hub.status();
        let leads = status.wait_for(|status| status.replica.leader == successor);
        if !matches!(tokio::time::timeout(TRANSFER_TIMEOUT, leads).await, Ok(Ok(_))) {
            return Err(
                self.refuse("it did not take over; check its clock with `muster replicas`, and try again")
            );
        }
        respond::answer(&routes::TRANSFER_LEADER, &self.set)
    }

    fn find(&self) -> Result<&ReplicaRecord, Status> {
        let why = format!("name: there is no hub replica {:?}; `muster replicas` lists them", self.name);
        self.set.named(&self.name).ok_or_else(|| Status::new(Reason::NotFound, why))
    }

    /// Checks new addresses, and returns the replica with them.
    fn record(&self, id: u64, addresses: ReplicaAddresses) -> Result<ReplicaRecord, Status> {
        let ReplicaAddresses { api, agents, raft } = addresses;
        let record = ReplicaRecord { id, name: self.name.clone(), api, agents, raft, since_ms: now().0 };
        config_of(&record)?;
        Ok(record)
    }

    fn check_unused(&self, record: &ReplicaRecord) -> Result<(), Status> {
        let collides = |other: &&ReplicaRecord| {
            other.id != record.id && (other.raft == record.raft || other.agents == record.agents)
        };
        match self.set.replicas.iter().find(collides) {
            Some(other) => Err(refusal::invalid(
                "address",
                &format!("{} has it; choose another host or port", other.name),
            )),
            None => Ok(()),
        }
    }

    fn check_no_change(&self) -> Result<(), Status> {
        let Some(ReplicaRecord { name, .. }) = self.set.changing() else { return Ok(()) };
        let advice = match self.set.joining {
            Some(_) => format!("has joined, or cancel that with `muster replicas remove {name}`"),
            None => "has left".to_owned(),
        };
        Err(self.refuse(&format!("another change is under way; wait until {name} {advice}")))
    }

    /// Faults were admitted for the present number of voters.
    fn check_no_chaos(&self) -> Result<(), Status> {
        let mut faults = self.state.open_faults().filter_map(|object| object.fault());
        if self.state.running_day().is_some()
            || faults.any(|fault| matches!(fault.spec.target, FaultTarget::Replica(_)))
        {
            return Err(self.refuse("a game day or a fault of a hub replica relies on the present quorum; wait, or use `muster chaos abort`"));
        }
        Ok(())
    }

    /// Checks that every agent knows an address that is left once this replica's is gone, or replaced as of `moved_ms`.
    fn check_agents(&self, id: u64, moved_ms: Option<u64>) -> Result<(), Status> {
        let others = self.set.replicas.iter().filter(|replica| replica.id != id);
        let oldest_ms = others.map(|replica| replica.since_ms).chain(moved_ms).min().unwrap_or_default();
        for object in self.state.list(&Kind::new(kinds::CLUSTER), None, None) {
            let Some(cluster) = object.cluster() else { continue };
            let member = MemberName::new(&*object.key.name);
            let has_session = self.call.api.sessions.of(&member).is_some();
            if addresses_known_at(&cluster.status, has_session, now())
                .is_some_and(|known| known.0 < oldest_ms)
            {
                let cause = if has_session { "is too old to learn addresses" } else { "is out of contact" };
                return Err(self.refuse(&format!(
                    "the agent of {member} {cause}, and would know no hub replica; run a current agent there, \
                     or give --force and restart it with --hub"
                )));
            }
        }
        Ok(())
    }

    async fn commit(&mut self) -> Result<(), Status> {
        let write = write_set(&self.state, &mut self.set, self.call.user.principal());
        match self.call.propose(write, false).await? {
            Answer::Rejected(Rejection::Conflict { .. } | Rejection::AlreadyExists(_)) => {
                Err(self.refuse("another change came first; see `muster replicas`, and try again"))
            }
            Answer::Rejected(rejection) => Err(refusal::of_apply(&rejection)),
            _ => Ok(()),
        }
    }

    fn refuse(&self, why: &str) -> Status {
        Status::new(Reason::Conflict, format!("hub replica {}: {why}", self.name))
    }
}

fn config_of(replica: &ReplicaRecord) -> Result<ReplicaConfig, Status> {
    let parse = |field, text: &str| {
        text.parse::<Address>().map_err(|error| refusal::invalid(field, &error.to_string()))
    };
    Ok(ReplicaConfig {
        id: replica.id,
        name: replica.name.clone(),
        api: parse("api", &replica.api)?,
        agents: parse("agents", &replica.agents)?,
        raft: parse("raft", &replica.raft)?,
    })
}

fn hash_of(token: &str) -> String {
    format!("{:032x}", token_hash(token).0)
}
