//! Brings a running hub to the replicas and ports of this start, one change at a time.

use std::time::{Duration, Instant};

use muster_api::replica_set::{MoveReplica, RemoveReplica, ReplicaAddresses};
use muster_api::routes;

use super::layout::Layout;
use super::slots::controller_name;
use crate::client::Api;
use crate::exit::Failure;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The time for which refusals are retried. Replicas that have just started cause some.
const REFUSAL_PATIENCE: Duration = Duration::from_secs(30);
/// The limit for all changes, which copy the file store.
const TIMEOUT: Duration = Duration::from_secs(1800);

pub async fn resize(layout: &Layout) -> Result<(), Failure> {
    let api = Api::new(&layout.target())?;
    let began = Instant::now();
    let mut last_success = began;
    while began.elapsed() < TIMEOUT {
        match Box::pin(advance(layout, &api)).await {
            Ok(true) => return Ok(()),
            Ok(false) => last_success = Instant::now(),
            Err(failure) if last_success.elapsed() > REFUSAL_PATIENCE => {
                return Err(failure.about("--controllers"));
            }
            Err(_) => {}
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Err(Failure::unreachable(format!(
        "--controllers: not done within 30 minutes; see the logs in {}",
        layout.logs().display()
    )))
}

/// Requests the next change. Returns whether none is left.
async fn advance(layout: &Layout, api: &Api) -> Result<bool, Failure> {
    let set = api.call(&routes::REPLICA_SET).ask().await?;
    let is_local = |name: &str| layout.slots.started.iter().any(|slot| controller_name(*slot) == name);
    if set.changing().is_some_and(|replica| is_local(&replica.name)) {
        return Ok(false);
    }
    for slot in &layout.slots.started {
        let name = controller_name(*slot);
        let ports = layout.ports.replicas[*slot];
        let to = ReplicaAddresses {
            api: ports.api.to_string(),
            agents: ports.agents.to_string(),
            raft: ports.raft.to_string(),
        };
        match (set.named(&name), layout.slots.kept.contains(slot)) {
            (None, true) => {
                api.call(&routes::ADD_REPLICA).name(&name).body(&to).ask().await?;
            }
            (Some(_), false) => {
                // The agents of `muster up` get their addresses by flag, but look stranded because they do not run yet.
                api.call(&routes::REMOVE_REPLICA)
                    .name(&name)
                    .body(&RemoveReplica { force: true })
                    .ask()
                    .await?;
            }
            // The replica runs at its new ports already. A join from elsewhere postpones this to the next start.
            (Some(replica), true) if replica.raft != to.raft && set.changing().is_none() => {
                api.call(&routes::MOVE_REPLICA)
                    .name(&name)
                    .body(&MoveReplica { to, force: true })
                    .ask()
                    .await?;
            }
            _ => continue,
        }
        return Ok(false);
    }
    Ok(true)
}
