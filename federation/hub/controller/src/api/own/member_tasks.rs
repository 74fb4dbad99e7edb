//! The routes that give a member's agent a task. The leader answers them, because it has the sessions.

use bytes::Bytes;
use muster_api::nodes::CleanedMember;
use muster_api::routes;
use muster_core::State;
use muster_kubeapi::status::{Reason, Status};
use muster_model::{Capability, Cluster, Key, Kind, MemberName, Rejection, kinds};
use muster_proto::federation::pb::member_task::Task;
use muster_proto::federation::pb::{CleanUp, TaskResult};

use crate::api::http::call::Call;
use crate::api::http::respond::{self, Answered};
use crate::api::http::{proxy_out, refusal};

pub(super) async fn discover(call: &Call, member: MemberName, body: &Bytes) -> Answered {
    if let Some(answered) = proxy_out::at_leader(call, body).await {
        return answered;
    }
    let state = call.newest().await?;
    let cluster = find(&state, &member)?;
    let mut found = Vec::new();
    if cluster.has(Capability::NodeControl) {
        found =
            run(call, &member, cluster.has(Capability::NodeOrders), Task::NodePools(true)).await?.node_pools;
    }
    respond::answer(
        &routes::DISCOVER_POOLS,
        &muster_views::node_pools::as_burst_pools(&member, &cluster.spec, &found),
    )
}

pub(super) async fn clean(call: &Call, member: MemberName, body: &Bytes) -> Answered {
    if let Some(response) = proxy_out::write_at_leader(call, body).await? {
        return Ok(response);
    }
    let state = call.newest().await?;
    let cluster = find(&state, &member)?;
    if !cluster.is_draining() || state.jobs_on(&member).next().is_some() {
        return Err(Status::new(Reason::Conflict, format!("{member} must be drained and empty first")));
    }
    // Simulated pods leave nothing behind.
    if !cluster.has(Capability::Programs) {
        return respond::answer(
            &routes::CLEAN_MEMBER,
            &CleanedMember { leftovers: vec!["the agent".to_owned()] },
        );
    }
    let namespaces =
        state.list(&Kind::new(kinds::NAMESPACE), None, None).map(|it| it.key.name.to_string()).collect();
    let result =
        run(call, &member, cluster.has(Capability::CleanUp), Task::CleanUp(CleanUp { namespaces })).await?;
    respond::answer(&routes::CLEAN_MEMBER, &CleanedMember { leftovers: result.leftovers })
}

fn find<'a>(state: &'a State, member: &MemberName) -> Result<&'a Cluster, Status> {
    let key = Key::cluster(member.as_str());
    state
        .get(&key)
        .and_then(|object| object.cluster())
        .ok_or_else(|| refusal::of_apply(&Rejection::NotFound(key)))
}

async fn run(call: &Call, member: &MemberName, is_capable: bool, task: Task) -> Result<TaskResult, Status> {
    if !is_capable {
        return Err(Status::new(
            Reason::Conflict,
            format!("{member} has no agent that can do this; upgrade or start it"),
        ));
    }
    let result = call.api.streams.task(&call.api.sessions, member, task).await;
    result.map_err(|error| Status::new(Reason::Conflict, format!("{member}: {error:#}")))
}
