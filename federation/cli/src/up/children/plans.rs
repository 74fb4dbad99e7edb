//! The command line of each child.

use std::collections::BTreeMap;
use std::path::PathBuf;

use muster_model::variable;

use super::Plan;
use crate::parent::token_variable;
use crate::up::layout::Layout;
use crate::up::ports::GatewayPorts;
use crate::up::slots::controller_name;
use crate::up::state_file::{ProcessEntry, Role};

/// Name of the process of `--simulate`. It is not a valid member name, so it is unique.
const SIMULATED: &str = "simulated_members";

/// Name of the gateway's process. No member can have it either.
const GATEWAY: &str = "local_gateway";

/// How long an agent tries to join. Without it, a busy hub ends the process of `--simulate` while its other members
/// wait for their answers, and their tokens are then spent.
const JOIN_PATIENCE: &str = "2m";

pub(super) fn all(layout: &Layout) -> Vec<Plan> {
    controllers(layout)
        .chain(agents(layout))
        .chain(simulated_agents(layout))
        .chain([gateway(layout)])
        .collect()
}

fn controllers(layout: &Layout) -> impl Iterator<Item = Plan> + '_ {
    layout.slots.started.iter().map(|slot| {
        let ports = layout.ports.replicas[*slot];
        let name = controller_name(*slot);
        let dir = layout.controller_dir(&name);
        let config = dir.join("config.json").display().to_string();
        let addresses = [
            ("api", format!("https://{}", ports.api)),
            ("agents", ports.agents.to_string()),
            ("raft", ports.raft.to_string()),
            ("ops", format!("http://{}", ports.ops)),
        ];
        Plan {
            entry: entry(
                layout,
                Role::Controller,
                &name,
                dir,
                addresses.map(|(k, v)| (k.to_owned(), v)).into(),
            ),
            args: vec!["controller".to_owned(), "--with-parent".to_owned(), "--config".to_owned(), config],
            environment: Vec::new(),
            members: BTreeMap::new(),
        }
    })
}

fn gateway(layout: &Layout) -> Plan {
    let GatewayPorts { callers, tunnels, ops } = layout.ports.gateway;
    let words = format!(
        "gateway --with-parent --name local --listen {callers} --tunnel-listen {tunnels} --metrics-address {ops}"
    );
    let mut args: Vec<String> = words.split(' ').map(str::to_owned).collect();
    args.extend(["--context=muster".to_owned(), format!("--kubeconfig={}", layout.kubeconfig().display())]);
    let addresses = [
        ("callers", format!("http://{callers}")),
        ("tunnels", tunnels.to_string()),
        ("ops", format!("http://{ops}")),
    ];
    let addresses = addresses.map(|(name, address)| (name.to_owned(), address)).into();
    let entry = entry(layout, Role::Gateway, GATEWAY, layout.dir.join(GATEWAY), addresses);
    Plan { entry, args, environment: Vec::new(), members: BTreeMap::new() }
}

fn agents(layout: &Layout) -> impl Iterator<Item = Plan> + '_ {
    layout.members.iter().filter(|member| !member.is_generated).map(|member| {
        let mut plan = agent(layout, &member.name, layout.member_dir(&member.name));
        plan.args
            .extend(["--members-entry".to_owned(), layout.member_entry(&member.name).display().to_string()]);
        plan.members.insert(member.name.clone(), variable::JOIN_TOKEN.to_owned());
        // The allocator takes 2 MiB pages before `main` begins. Only agents of clusters get this variable; the pods of
        // other agents would inherit it.
        if member.is_cluster() {
            plan.environment.push(("MIMALLOC_ALLOW_THP".to_owned(), "0".to_owned()));
        }
        plan
    })
}

/// Plans one process for all members of `--simulate`, if there are any.
fn simulated_agents(layout: &Layout) -> Option<Plan> {
    let generated = layout.members.iter().filter(|member| member.is_generated);
    let names: Vec<&str> = generated.map(|member| member.name.as_str()).collect();
    let mut plan = agent(layout, SIMULATED, layout.member_dir(""));
    plan.args.extend(["--group".to_owned(), names.join(",")]);
    plan.members.extend(names.iter().map(|name| ((*name).to_owned(), token_variable(name))));
    (!names.is_empty()).then_some(plan)
}

fn agent(layout: &Layout, name: &str, dir: PathBuf) -> Plan {
    let hubs: Vec<String> =
        layout.slots.kept.iter().map(|slot| layout.ports.replicas[*slot].agents.to_string()).collect();
    let args = [
        "agent",
        "--with-parent",
        "--name",
        name,
        "--state",
        &dir.display().to_string(),
        "--hub",
        &hubs.join(","),
        "--join",
        &format!("https://{}", hubs[0]),
        "--join-patience",
        JOIN_PATIENCE,
        "--ca-pin",
        &layout.ca_pin(),
    ];
    Plan {
        args: args.map(str::to_owned).into(),
        entry: entry(layout, Role::Agent, name, dir, BTreeMap::new()),
        environment: Vec::new(),
        members: BTreeMap::new(),
    }
}

fn entry(
    layout: &Layout,
    role: Role,
    name: &str,
    data_dir: PathBuf,
    addresses: BTreeMap<String, String>,
) -> ProcessEntry {
    let log = layout.logs().join(format!("{name}.log"));
    ProcessEntry { role, name: name.to_owned(), pid: 0, restarts: 0, data_dir, log, addresses }
}
