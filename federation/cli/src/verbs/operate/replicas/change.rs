//! The subcommands of `muster replicas` that change the set or its leader.

use std::time::{Duration, Instant};

use clap::{Args, Subcommand};
use muster_api::address::Address;
use muster_api::common::Empty;
use muster_api::replica_set::{MoveReplica, RemoveReplica, ReplicaAddresses, ReplicaSet};
use muster_api::routes;

use super::join::{self, JoinArgs};
use crate::client::Api;
use crate::exit::{Exit, Failure};
use crate::verbs::print::screen::{harmless, say, warn};
use crate::verbs::requests::hub::HubArgs;

const API_PORT: u16 = 7440;
const API_PORT_MAX: u16 = 65_000;
/// The distances of a replica's other ports from its API port.
const AGENTS_OFFSET: u16 = 11;
const RAFT_OFFSET: u16 = 21;
/// This is longer than the time after which the hub gives a removal up.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(90);
/// The command waits this many timeouts, six hours, while the hub has a leader.
const REMOVAL_WAITS_MAX: u32 = 240;
const POLL_INTERVAL: Duration = Duration::from_millis(100);

#[derive(Subcommand)]
pub enum ChangeCommand {
    /// Add a hub replica, and print the line that starts it on its machine
    #[command(mut_arg("address", |arg| arg.required(true)))]
    Add(AddArgs),
    /// Remove a hub replica, or cancel its join
    Remove {
        /// Accept that agents are stranded, or history is lost
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        replica: NameArgs,
    },
    /// Remove a hub replica and add it again with a new id, by default at the same address
    Replace(AddArgs),
    /// Change the address of a hub replica that keeps its folder
    Move {
        #[command(flatten)]
        to: AddressArgs,
        /// Move it even if some agents cannot reconnect, or the hub pauses until it has restarted
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        replica: NameArgs,
    },
    /// Make a hub replica the leader
    TransferLeader(NameArgs),
    /// Fetch a new replica's keys and configuration; `muster replicas add` prints this command
    #[cfg(server)]
    Join(JoinArgs),
}

#[derive(Args)]
pub struct NameArgs {
    /// Name of the hub replica
    name: String,
    #[command(flatten)]
    hub: HubArgs,
}

#[derive(Args)]
pub struct AddArgs {
    #[command(flatten)]
    at: AddressArgs,
    /// Print the line for a machine with the Debian package or its systemd units
    #[arg(long)]
    package: bool,
    #[command(flatten)]
    replica: NameArgs,
}

#[derive(Args)]
pub struct AddressArgs {
    /// Host of the hub replica, with its API port unless that is 7440. Members use that port plus 11, and replicas plus 21
    #[arg(long, value_name = "HOST[:PORT]", value_parser = |text: &str| parse_address(text, API_PORT))]
    address: Option<Address>,
    /// Another address for members, with its port unless that is 7451
    #[arg(long, value_name = "HOST[:PORT]", value_parser = |text: &str| parse_address(text, API_PORT + AGENTS_OFFSET))]
    members_address: Option<Address>,
}

pub async fn run(command: ChangeCommand) -> anyhow::Result<Exit> {
    match command {
        ChangeCommand::Add(args) => add(&args, &args.at.resolve(&args.replica).await?).await?,
        ChangeCommand::Remove { force, replica } => {
            let left = remove(&replica, force).await?.replicas.len();
            say(&format!("{} is removed; replicas left: {left}", replica.name));
            if left.is_multiple_of(2) {
                warn(&format!(
                    "{left} replicas survive no more failures than {}; add or remove one",
                    left - 1
                ));
            }
        }
        ChangeCommand::Replace(args) => {
            let addresses = args.at.resolve(&args.replica).await?;
            remove(&args.replica, false).await?;
            let halfway = "the old replica is removed; continue with `muster replicas add`";
            add(&args, &addresses).await.map_err(|failure| failure.about(halfway))?;
        }
        ChangeCommand::Move { to, force, replica } => {
            let request = MoveReplica { to: to.resolve(&replica).await?, force };
            replica.hub.api()?.call(&routes::MOVE_REPLICA).name(&replica.name).body(&request).ask().await?;
            let addresses = muster_api::to_json(&request.to);
            say(&format!(
                "put these addresses into the configuration of {}, and restart it: {addresses}",
                replica.name
            ));
        }
        ChangeCommand::TransferLeader(NameArgs { name, hub }) => {
            hub.api()?.call(&routes::TRANSFER_LEADER).name(&name).body(&Empty::default()).ask().await?;
            say(&format!("{name} leads"));
        }
        #[cfg(server)]
        ChangeCommand::Join(args) => join::run(&args).await?,
    }
    Ok(Exit::Done)
}

async fn add(args: &AddArgs, addresses: &ReplicaAddresses) -> Result<(), Failure> {
    let NameArgs { name, hub } = &args.replica;
    let invitation = hub.api()?.call(&routes::ADD_REPLICA).name(name).body(addresses).ask().await?;
    warn(&format!(
        "Run this on the machine of {name} within an hour. Keep it secret: it fetches the hub's keys."
    ));
    say(&join::line(&invitation, name, args.package));
    Ok(())
}

/// Removes a replica, and returns the set without it.
async fn remove(replica: &NameArgs, force: bool) -> Result<ReplicaSet, Failure> {
    let NameArgs { name, hub } = replica;
    let api = hub.api()?;
    let begun = api.call(&routes::REMOVE_REPLICA).name(name).body(&RemoveReplica { force }).ask().await?;
    match wait_for_removal(&api, &begun).await {
        Some(set) if begun.leaving.and_then(|id| set.get(id)).is_none() => Ok(set),
        Some(_) => Err(Failure::negative(format!(
            "replica {name}: the removal was given up, because the others could not take over; see `muster replicas`"
        ))),
        None => Err(Failure::unreachable(format!(
            "replica {name}: the removal has not ended yet; see `muster replicas`"
        ))),
    }
}

async fn wait_for_removal(api: &Api, begun: &ReplicaSet) -> Option<ReplicaSet> {
    for _ in 0..REMOVAL_WAITS_MAX {
        if let Some(set) = wait_for_new_set(api, begun).await {
            return Some(set);
        }
        // A leader gives up a removal that is stuck. This one waits for the verification of a large store.
        let replicas = api.call(&routes::REPLICAS).ask().await.ok()?;
        replicas.leader.as_ref()?;
        if let Some(change) = &replicas.change {
            warn(&harmless(change));
        }
    }
    None
}

async fn wait_for_new_set(api: &Api, begun: &ReplicaSet) -> Option<ReplicaSet> {
    let deadline = Instant::now() + REMOVAL_TIMEOUT;
    while Instant::now() < deadline {
        if let Ok(set) = api.call(&routes::REPLICA_SET).ask().await
            && set.version > begun.version
            && set.leaving != begun.leaving
        {
            return Some(ReplicaSet::clone(&set));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    None
}

impl AddressArgs {
    /// Returns the addresses of the flags. Without `--address`, the replica's present ones fill the rest.
    async fn resolve(&self, replica: &NameArgs) -> Result<ReplicaAddresses, Failure> {
        let mut addresses = match &self.address {
            Some(api) => {
                let plus = |offset| Address { host: api.host.clone(), port: api.port + offset }.to_string();
                ReplicaAddresses {
                    api: api.to_string(),
                    agents: plus(AGENTS_OFFSET),
                    raft: plus(RAFT_OFFSET),
                }
            }
            None => present_addresses(replica).await?,
        };
        if let Some(agents) = &self.members_address {
            addresses.agents = agents.to_string();
        }
        Ok(addresses)
    }
}

async fn present_addresses(replica: &NameArgs) -> Result<ReplicaAddresses, Failure> {
    let NameArgs { name, hub } = replica;
    let set = hub.api()?.call(&routes::REPLICA_SET).ask().await?;
    let unknown =
        || Failure::negative(format!("name: there is no replica {name:?}; `muster replicas` lists them"));
    let found = set.named(name).ok_or_else(unknown)?.clone();
    Ok(ReplicaAddresses { api: found.api, agents: found.agents, raft: found.raft })
}

fn parse_address(text: &str, default_port: u16) -> Result<Address, String> {
    let parsed = text.parse::<Address>().or_else(|_| format!("{text}:{default_port}").parse());
    match parsed {
        Ok(address)
            if address.port <= API_PORT_MAX && !address.ip().is_some_and(|ip| ip.is_unspecified()) =>
        {
            Ok(address)
        }
        _ => Err(format!(
            "give a reachable host, such as hub-4.example.com or 10.0.0.5:7440, with a port up to {API_PORT_MAX}"
        )),
    }
}
