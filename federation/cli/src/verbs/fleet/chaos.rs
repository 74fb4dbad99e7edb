//! `muster chaos`: injects faults, each with an owner and an expiry time.

use clap::{Args, Subcommand};
use http::StatusCode;
use muster_api::chaos::{Fault, FaultList, InjectRequest};
use muster_api::common::Empty;
use muster_api::{Verbatim, routes, to_json};
use muster_model::{Direction, FaultKind};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::exit::{Exit, Failure};
use crate::verbs::print::grid::grid;
use crate::verbs::print::output::DataFormat;
use crate::verbs::print::screen;
use crate::verbs::requests::call::Response;
use crate::verbs::requests::hub::HubArgs;

/// The printed fields of a fault, which are part of the public interface.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct PrintedFault<'a> {
    id: &'a str,
    kind: &'a str,
    target: &'a str,
    owner: &'a str,
    expires_at: &'a str,
    /// Only `list` and `abort` print the state.
    #[serde(skip_serializing_if = "Option::is_none")]
    state: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    options: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    missed: Option<bool>,
}

/// Arguments of `muster chaos`.
#[derive(Args)]
pub struct ChaosArgs {
    #[command(subcommand)]
    verb: ChaosVerb,
}

#[derive(Subcommand)]
enum ChaosVerb {
    /// Give a member no new jobs and move its running jobs, as `kubectl drain` does
    Drain(InjectArgs),
    /// Disconnect a member's agent from the hub; its jobs keep running
    Partition(InjectArgs),
    /// Kill a member's agent or a hub replica, and keep it down
    Kill(InjectArgs),
    /// Pause a member's agent or a hub replica
    Pause(InjectArgs),
    /// Disconnect the agent of a Kubernetes cluster from its API server; its jobs keep running
    Outage(InjectArgs),
    /// Give Nodes of a Kubernetes cluster no new pods and evict those there, as `kubectl drain` does
    NodeDrain(NodeArgs),
    /// Give Nodes of a Kubernetes cluster no new pods and kill those there
    NodeKill(NodeArgs),
    /// Kill a pod on a Kubernetes cluster, and another one each 10 s
    PodKill(NodeArgs),
    /// Let nothing pass between an agent or hub replica and the hub, without closing a connection
    Silence(LinkArgs),
    /// Delay the traffic between an agent or hub replica and the hub
    Delay {
        /// Added time in each direction, such as 200ms
        #[arg(long, value_name = "DURATION")]
        delay: String,
        #[command(flatten)]
        link: LinkArgs,
    },
    /// Limit the traffic between an agent or hub replica and the hub
    Bandwidth {
        /// Bytes per second in each direction, such as 64Ki
        #[arg(long, value_name = "BYTES")]
        rate: String,
        #[command(flatten)]
        link: LinkArgs,
    },
    /// Slow down the writes to an agent's journal or a hub replica's log
    SlowDisk {
        /// Added time for each write, such as 200ms
        #[arg(long, value_name = "DURATION")]
        delay: String,
        #[command(flatten)]
        fault: InjectArgs,
    },
    /// Refuse the writes to an agent's journal or a hub replica's log
    FullDisk(InjectArgs),
    /// Make one GPU of a member unhealthy, and kill the pod that uses it
    GpuFailure(NodeArgs),
    /// Kill every pod that runs on one Node, which stays open
    BadNode(NodeArgs),
    /// Stop the processes of one pod whose job has a hang timeout
    Hang(NodeArgs),
    /// Give a member's Nodes a final spot notice; no machine is terminated
    SpotNotice(NodeArgs),
    /// Close Nodes and kill their pods; without --node, the whole member also falls silent
    ZoneLoss(NodeArgs),
    /// Make the file store unreachable for an agent or hub replica
    StoreOutage(InjectArgs),
    /// Show the faults of the last day
    List(ListArgs),
    /// End a fault, or all of them and every game day
    Abort(AbortArgs),
    /// End all faults and refuse new ones
    Stop(PlainArgs),
    /// Accept faults again after a stop
    Resume(PlainArgs),
}

#[derive(Args)]
struct InjectArgs {
    /// A member or hub replica; member/NAME or replica/NAME where both have the name
    #[arg(value_name = "MEMBER|REPLICA")]
    target: String,
    /// Maximum duration of the fault, such as 60s
    #[arg(long, value_name = "DURATION")]
    r#for: String,
    #[command(flatten)]
    shown: ListArgs,
}

#[derive(Args)]
struct LinkArgs {
    /// Affected traffic, as the target sees it [default: both]
    #[arg(long, value_parser = Direction::ALL.map(Direction::word))]
    direction: Option<String>,
    #[command(flatten)]
    fault: InjectArgs,
}

#[derive(Args)]
struct NodeArgs {
    /// An affected Node; may be repeated [default: one Node for node-drain, node-kill and bad-node, otherwise all]
    #[arg(long = "node", value_name = "NAME")]
    nodes: Vec<String>,
    #[command(flatten)]
    fault: InjectArgs,
}

#[derive(Args)]
struct ListArgs {
    /// Print the hub's answer
    #[arg(short, long, value_enum)]
    output: Option<DataFormat>,
    #[command(flatten)]
    hub: HubArgs,
}

#[derive(Args)]
struct AbortArgs {
    /// Id of the fault
    #[arg(value_name = "ID", required_unless_present = "all")]
    id: Option<String>,
    /// All faults, and every run of a game day
    #[arg(long, conflicts_with = "id")]
    all: bool,
    #[command(flatten)]
    shown: ListArgs,
}

#[derive(Args)]
struct PlainArgs {
    #[command(flatten)]
    hub: HubArgs,
}

/// Runs a verb about faults.
pub async fn run(args: ChaosArgs) -> anyhow::Result<Exit> {
    let plain = InjectRequest::default();
    match args.verb {
        ChaosVerb::Drain(args) => inject(FaultKind::Drain, &args, plain).await,
        ChaosVerb::Partition(args) => inject(FaultKind::Partition, &args, plain).await,
        ChaosVerb::Kill(args) => inject(FaultKind::Kill, &args, plain).await,
        ChaosVerb::Pause(args) => inject(FaultKind::Pause, &args, plain).await,
        ChaosVerb::Outage(args) => inject(FaultKind::Outage, &args, plain).await,
        ChaosVerb::NodeDrain(args) => inject_on_nodes(FaultKind::NodeDrain, args).await,
        ChaosVerb::NodeKill(args) => inject_on_nodes(FaultKind::NodeKill, args).await,
        ChaosVerb::PodKill(args) => inject_on_nodes(FaultKind::PodKill, args).await,
        ChaosVerb::BadNode(args) => inject_on_nodes(FaultKind::BadNode, args).await,
        ChaosVerb::Hang(args) => inject_on_nodes(FaultKind::Hang, args).await,
        ChaosVerb::GpuFailure(args) => inject_on_nodes(FaultKind::GpuFailure, args).await,
        ChaosVerb::SpotNotice(args) => inject_on_nodes(FaultKind::SpotNotice, args).await,
        ChaosVerb::ZoneLoss(args) => inject_on_nodes(FaultKind::ZoneLoss, args).await,
        ChaosVerb::Silence(link) => inject_on_link(FaultKind::Silence, link, plain).await,
        ChaosVerb::Delay { delay, link } => {
            inject_on_link(FaultKind::Delay, link, InjectRequest { delay: Some(delay), ..plain }).await
        }
        ChaosVerb::Bandwidth { rate, link } => {
            inject_on_link(FaultKind::Bandwidth, link, InjectRequest { rate: Some(rate), ..plain }).await
        }
        ChaosVerb::SlowDisk { delay, fault } => {
            inject(FaultKind::SlowDisk, &fault, InjectRequest { delay: Some(delay), ..plain }).await
        }
        ChaosVerb::FullDisk(args) => inject(FaultKind::FullDisk, &args, plain).await,
        ChaosVerb::StoreOutage(args) => inject(FaultKind::StoreOutage, &args, plain).await,
        ChaosVerb::List(args) => list(&args).await,
        ChaosVerb::Abort(args) => abort(&args).await,
        ChaosVerb::Stop(args) => {
            granted(&args.hub.api()?.call(&routes::STOP_CHAOS).body(&Empty {}).send().await?)?;
            screen::print("all faults end; new ones are refused until `muster chaos resume`\n")?;
            Ok(Exit::Done)
        }
        ChaosVerb::Resume(args) => {
            granted(&args.hub.api()?.call(&routes::RESUME_CHAOS).body(&Empty {}).send().await?)?;
            screen::print("new faults are accepted again\n")?;
            Ok(Exit::Done)
        }
    }
}

async fn inject_on_link(kind: FaultKind, args: LinkArgs, options: InjectRequest) -> anyhow::Result<Exit> {
    inject(kind, &args.fault, InjectRequest { direction: args.direction, ..options }).await
}

async fn inject_on_nodes(kind: FaultKind, args: NodeArgs) -> anyhow::Result<Exit> {
    inject(kind, &args.fault, InjectRequest { nodes: args.nodes, ..InjectRequest::default() }).await
}

async fn inject(kind: FaultKind, args: &InjectArgs, options: InjectRequest) -> anyhow::Result<Exit> {
    let kind = kind.word();
    let api = args.shown.hub.api()?;
    let body = InjectRequest {
        kind: kind.to_owned(),
        target: args.target.clone(),
        r#for: args.r#for.clone(),
        ..options
    };
    let fault = granted(&api.call(&routes::INJECT_FAULT).body(&body).send().await?)?;
    let text = match args.shown.output {
        Some(format) => format.render(&to_json(&printed(&fault, false)))?,
        None => {
            let Fault { id, target, expires_at, .. } = &*fault;
            let kind = kind_with_options(&fault);
            format!("{id}: {kind} of {target} until {expires_at}; `muster chaos abort {id}` ends it\n")
        }
    };
    screen::print(&text)?;
    Ok(Exit::Done)
}

async fn list(args: &ListArgs) -> anyhow::Result<Exit> {
    let answer = args.hub.api()?.call(&routes::FAULTS).ask().await?;
    let text = match args.output {
        Some(format) => {
            format.render(&answer.faults.iter().map(|fault| to_json(&printed(fault, true))).collect())?
        }
        None => table(&answer),
    };
    screen::print(&text)?;
    Ok(Exit::Done)
}

async fn abort(args: &AbortArgs) -> anyhow::Result<Exit> {
    let api = args.shown.hub.api()?;
    let Some(id) = &args.id else {
        granted(&api.call(&routes::ABORT_CHAOS).body(&Empty {}).send().await?)?;
        return list(&args.shown).await;
    };
    let fault = granted(&api.call(&routes::ABORT_FAULT).name(id).body(&Empty {}).send().await?)?;
    let text = match args.shown.output {
        Some(format) => format.render(&to_json(&printed(&fault, true)))?,
        None => format!("{id} is being ended\n"),
    };
    screen::print(&text)?;
    Ok(Exit::Done)
}

fn printed(fault: &Fault, with_state: bool) -> PrintedFault<'_> {
    let Fault { id, kind, target, owner, expires_at, state, .. } = fault;
    PrintedFault {
        id,
        kind,
        target,
        owner,
        expires_at,
        state: with_state.then_some(state),
        options: fault.options.as_deref(),
        missed: fault.missed,
    }
}

fn kind_with_options(fault: &Fault) -> String {
    match &fault.options {
        Some(options) => format!("{} ({options})", fault.kind),
        None => fault.kind.clone(),
    }
}

fn table(answer: &FaultList) -> String {
    let row = |fault: &Fault| {
        let Fault { id, target, mut state, owner, expires_at, reverted_at, .. } = fault.clone();
        let kind = kind_with_options(fault);
        if fault.missed == Some(true) {
            state.push_str(" (no effect)");
        }
        if fault.aborted_at.is_some() && reverted_at.is_none() {
            state.push_str(" (being ended)");
        }
        vec![id, kind, target, state, owner, expires_at, reverted_at.unwrap_or_else(|| "-".to_owned())]
    };
    let rows: Vec<_> = answer.faults.iter().map(row).collect();
    let head = if answer.stopped { "chaos is stopped: new faults are refused\n\n" } else { "" };
    let heads = ["ID", "KIND", "TARGET", "STATE", "OWNER", "EXPIRES", "REVERTED"];
    format!("{head}{}", grid(&heads, &rows))
}

/// Reads an answer. A 422 means that a limit forbids the request, so it is a negative answer rather than bad input.
pub fn granted<Answer: DeserializeOwned>(response: &Response<Answer>) -> Result<Verbatim<Answer>, Failure> {
    match response.reply.status {
        StatusCode::UNPROCESSABLE_ENTITY => Err(Failure::negative(response.reply.failure().to_string())),
        _ => response.answer(),
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect;
    use serde_json::json;

    use super::*;
    use crate::verbs::requests::call::sample;

    #[test]
    fn every_fault_kind_has_a_subcommand() {
        for kind in FaultKind::ALL {
            assert!(ChaosVerb::has_subcommand(kind.word()), "{kind:?}");
        }
    }

    #[test]
    fn what_is_printed_of_a_fault_is_the_interface() {
        let fault =
            sample(json!({"id": "f", "kind": "kill", "target": "a", "owner": "remi", "expiresAt": "t",
            "state": "active", "activeAt": "u"}));
        let mut want = json!({"id": "f", "kind": "kill", "target": "a", "owner": "remi", "expiresAt": "t"});
        assert_eq!(to_json(&printed(&fault, false)), want);
        want["state"] = json!("active");
        assert_eq!(to_json(&printed(&fault, true)), want);
        let aborted = Fault { aborted_at: Some("v".to_owned()), ..fault.clone() };
        expect![[r#"
            chaos is stopped: new faults are refused

            ID   KIND   TARGET   STATE                  OWNER   EXPIRES   REVERTED
            f    kill   a        active                 remi    t         -
            f    kill   a        active (being ended)   remi    t         -
        "#]]
        .assert_eq(&table(&FaultList { faults: vec![fault, aborted], stopped: true }));
    }
}
