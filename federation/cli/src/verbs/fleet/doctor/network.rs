//! `muster doctor --nodes N`: runs a gang on a member, and reports the network between its pods.

use std::collections::BTreeMap;

use http::Method;
use indicatif::HumanBytes;
use muster_backend_kubernetes::GangNetwork;
use muster_launcher::{Link, Measurement, Network};
use muster_model::quantity::units;
use muster_model::{GPU_RESOURCES, label};
use serde_json::Value;

use super::Finding;
use crate::client::Api;
use crate::exit::Failure;
use crate::verbs::jobs::run::trial;
use crate::verbs::print::screen::harmless;
use crate::verbs::requests::hub::HubArgs;

/// NCCL registers buffers of several GiB with an RDMA device.
const LOCKABLE_BYTES_MIN: u64 = 1 << 30;
const MEASURE: &str = r#"exec "$MUSTER_BIN/muster" launcher measure"#;

/// The gang to run.
pub(super) struct Check<'a> {
    pub(super) nodes: u32,
    pub(super) member: Option<&'a str>,
    pub(super) gpus: Option<u32>,
    pub(super) image: Option<&'a str>,
    pub(super) hub: HubArgs,
}

/// A member, with the allocatable resources of each of its Nodes.
struct Member {
    name: String,
    nodes: Vec<BTreeMap<String, u64>>,
}

impl Check<'_> {
    pub(super) async fn run(&self) -> anyhow::Result<Vec<Finding>> {
        let api = self.hub.api()?;
        let member = self.choose(members(&api).await?)?;
        let gpus = self.gpus.map_or_else(|| member.whole_node(self.nodes), u64::from);
        let name = format!("doctor-{:08x}", crate::system::random_id() as u32);
        let flags = format!(
            "--name {name} --nodes {} --gpus {gpus} --cpus 0.1 --time 10m --launcher --no-cache",
            self.nodes
        );
        let mut words: Vec<String> = flags.split(' ').map(str::to_owned).collect();
        words.extend(self.image.map(|image| format!("--image={image}")));
        words.extend(["--keep=none", "--", "/bin/sh", "-c", MEASURE].map(str::to_owned));

        let log = Box::pin(trial::log_of(&words, &member.name, &self.hub)).await?;
        let Some(measurement) = log.lines().rev().find_map(|line| serde_json::from_str(line).ok()) else {
            let name = harmless(&member.name);
            return Err(Failure::negative(format!(
                "the gang has measured nothing; {name} must run real programs"
            ))
            .into());
        };
        let text = format!("{} pods with {gpus} GPUs each ran on {}", self.nodes, member.name);
        let mut findings = vec![Finding { subject: "Gang".to_owned(), ok: true, text }];
        findings.extend(judge(&measurement, member.proposal().as_deref()));
        Ok(findings)
    }

    fn choose(&self, mut members: Vec<Member>) -> Result<Member, Failure> {
        if let Some(name) = self.member {
            let found = members.into_iter().find(|member| member.name == name);
            return found.ok_or_else(|| {
                Failure::negative(format!(
                    "--member: {name:?} is no member, or has no Nodes; `muster get clusters` lists the members"
                ))
            });
        }
        members.retain(|member| member.nodes.len() >= self.nodes as usize);
        if members.len() == 1 {
            return Ok(members.remove(0));
        }
        let names: Vec<String> = members.iter().map(|member| harmless(&member.name)).collect();
        Err(Failure::usage(match names.is_empty() {
            true => format!(
                "--nodes: no member has {} Nodes; name one with --member, and lower --gpus",
                self.nodes
            ),
            false => format!("--member: name one of {}", names.join(", ")),
        }))
    }
}

impl Member {
    /// Returns the GPUs of the largest Nodes of which there are enough. Pods of that size cannot share a Node.
    fn whole_node(&self, count: u32) -> u64 {
        let mut sizes: Vec<u64> =
            self.nodes.iter().map(|node| node.get(GPU_RESOURCES[0]).copied().unwrap_or(0)).collect();
        sizes.sort_unstable_by(|one, other| other.cmp(one));
        sizes.get(count as usize - 1).copied().unwrap_or(0)
    }

    fn proposal(&self) -> Option<String> {
        GangNetwork::proposal(self.nodes.iter().flatten().map(|(name, count)| (name.as_str(), *count)))
    }
}

async fn members(api: &Api) -> Result<Vec<Member>, Failure> {
    let list: Value = api.request(Method::GET, "/api/v1/nodes", None).await?.json()?;
    let mut by_member = BTreeMap::<String, Vec<_>>::new();
    for node in list["items"].as_array().into_iter().flatten() {
        let member = node["metadata"]["labels"][label::CLUSTER].as_str().unwrap_or_default();
        let resources = node["status"]["allocatable"].as_object().into_iter().flatten();
        let counts =
            resources.filter_map(|(name, amount)| Some((name.clone(), units(amount.as_str()?).ok()?)));
        by_member.entry(member.to_owned()).or_default().push(counts.collect());
    }
    Ok(by_member.into_iter().map(|(name, nodes)| Member { name, nodes }).collect())
}

/// `proposal` is the line for the member's entry, if its Nodes offer network devices.
fn judge(measurement: &Measurement, proposal: Option<&str>) -> Vec<Finding> {
    let targets = measurement.links.iter().map(|link| &link.target);
    let pods: Vec<&Network> = std::iter::once(&measurement.first).chain(targets).collect();
    let mut findings = Vec::new();
    for (rank, pod) in pods.iter().enumerate() {
        findings.push(Finding { subject: format!("Pod {rank}"), ok: true, text: describe(pod) });
    }
    for (rank, link) in (1..).zip(&measurement.links) {
        findings.push(Finding { subject: format!("TCP 0 to {rank}"), ok: link.bytes > 0, text: rate(link) });
    }
    let verdict = devices(&pods, proposal);
    let ok = verdict.is_ok();
    findings.push(Finding {
        subject: "Fast network".to_owned(),
        ok,
        text: verdict.unwrap_or_else(|problem| problem),
    });
    findings
}

fn devices(pods: &[&Network], proposal: Option<&str>) -> Result<String, String> {
    let Some(rank) = pods.iter().position(|pod| pod.devices.is_empty()) else {
        return match pods.iter().filter_map(|pod| pod.lockable_bytes).min() {
            Some(bytes) if bytes < LOCKABLE_BYTES_MIN => Err(format!(
                "a process may lock only {}, too little for RDMA; set gangNetwork.lockedMemory, or raise the machines' memlock limit",
                HumanBytes(bytes)
            )),
            _ => Ok("every pod has RDMA devices; their own bandwidth was not measured".to_owned()),
        };
    };
    match proposal {
        Some(line) => {
            Err(format!("pod {rank} has none of the Nodes' devices; the member's entry needs `{line}`"))
        }
        None if !pods[rank].devices_of_node.is_empty() => Err(format!(
            "pod {rank} cannot open its Node's RDMA devices, so gangs use TCP; see \"Give gangs the fast network\" in the manual"
        )),
        None if pods.iter().all(|pod| pod.devices.is_empty()) => {
            Ok("none is offered, so gangs use TCP".to_owned())
        }
        None => {
            Err(format!("pod {rank} lacks the RDMA devices that others have; check the driver on its Node"))
        }
    }
}

fn describe(pod: &Network) -> String {
    let interface = pod.interface.as_deref().unwrap_or("an unknown interface");
    let mtu = pod.mtu.map(|mtu| format!(", MTU {mtu}")).unwrap_or_default();
    let devices = if pod.devices.is_empty() { "none".to_owned() } else { pod.devices.join(", ") };
    format!("{} on {interface}{mtu}; RDMA devices: {devices}", pod.address)
}

fn rate(link: &Link) -> String {
    let megabits = link.bytes * 8 / 1_000 / link.milliseconds.max(1);
    format!("{}.{:02} Gbit/s", megabits / 1_000, megabits % 1_000 / 10)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn pod(devices: &[&str], lockable_bytes: Option<u64>) -> Network {
        let pod = json!({"address": "10.0.0.1", "devices": devices, "lockable_bytes": lockable_bytes});
        serde_json::from_value(pod).unwrap()
    }

    #[test]
    fn unused_devices_and_a_low_limit_are_problems() {
        let (plain, fast, limited) =
            (pod(&[], None), pod(&["uverbs0"], None), pod(&["uverbs0"], Some(8 << 20)));
        assert!(devices(&[&plain, &plain], None).is_ok());
        assert!(devices(&[&fast, &fast], Some("LINE")).is_ok());
        assert!(devices(&[&plain, &plain], Some("LINE")).unwrap_err().contains("needs `LINE`"));
        assert!(devices(&[&fast, &plain], None).unwrap_err().starts_with("pod 1 lacks"));
        let shut_out = Network { devices_of_node: vec!["uverbs0".to_owned()], ..pod(&[], None) };
        assert!(devices(&[&shut_out, &plain], None).unwrap_err().contains("cannot open its Node's"));
        assert!(devices(&[&fast, &limited], None).unwrap_err().contains("only 8.00 MiB"));
    }

    #[test]
    fn the_rate_is_in_gigabits() {
        assert_eq!(
            rate(&Link { target: pod(&[], None), bytes: 2_510_000_000, milliseconds: 2_000 }),
            "10.04 Gbit/s"
        );
    }
}
