//! Members that exist only in a replay.

use std::path::Path;

use muster_forecast::Fleet;
use muster_model::{Backend, ClusterSpec, GpuModel, Location, NodeShape, PodRoom, Resources, label};
use serde_json::json;

use super::options::setting;
use crate::exit::Failure;
use crate::verbs::jobs::run::gpus::Gpus;

/// The most Nodes of one member.
const NODES_MAX: u64 = 20_000;
/// A Node of a model that the fleet does not have.
const NODE: Resources = Resources { gpu_milli: 8_000, cpu_milli: 192_000, memory_bytes: 2 << 40 };

/// Adds the members of a members file.
#[cfg(server)]
pub fn from_file(fleet: &mut Fleet, flag: &str, path: &Path) -> Result<(), Failure> {
    for entry in crate::up::read_members(flag, path)? {
        let added = entry.to_agent().and_then(|member| add(fleet, &entry.name, member.spec, member.nodes));
        added.map_err(|error| error.about(&format!("{flag} {}: {}", path.display(), entry.name)))?;
    }
    Ok(())
}

/// A members file has the settings of the agent's backends, so only the full build can read it.
#[cfg(not(server))]
pub fn from_file(_: &mut Fleet, flag: &str, path: &Path) -> Result<(), Failure> {
    Err(crate::left_out::failure(&format!("{flag} {}", path.display())))
}

/// Adds a site of the form `MODEL:GPUS[@PRICE]`. Its Nodes are like the fleet's largest of that model.
pub fn from_text(fleet: &mut Fleet, name: &str, text: &str) -> Result<(), Failure> {
    let (gpus, price) = text.split_once('@').unwrap_or((text, "0"));
    let Some(Gpus { model: Some(model), count }) =
        Gpus::parse(gpus).ok().filter(|it| gpus.ends_with(&format!(":{}", it.count)))
    else {
        return Err(Failure::usage("must be a members file, or GPUs such as A100:32 or H100:16@2.50"));
    };
    let meant = models(fleet, &model);
    let alike =
        fleet.shapes().filter(|shape| shape.gpu_model.as_ref().is_some_and(|model| meant.contains(model)));
    let largest = alike
        .filter(|shape| shape.allocatable.gpu_milli >= 1000)
        .max_by_key(|shape| shape.allocatable.gpu_milli);
    let node = largest.map_or(NODE, |shape| shape.allocatable);
    let model = largest.and_then(|shape| shape.gpu_model.clone()).unwrap_or_else(|| GpuModel::new(model));
    let per_node = u32::try_from(node.gpu_milli / 1000).unwrap_or(u32::MAX);
    let shape = |nodes: u32, gpus: u32| NodeShape {
        gpu_model: Some(model.clone()),
        allocatable: Resources { gpu_milli: u64::from(gpus) * 1000, ..node },
        nodes,
        pods: PodRoom::default(),
    };
    let mut shapes = vec![shape(count / per_node, per_node), shape(1, count % per_node)];
    shapes.retain(|shape| shape.nodes > 0 && shape.allocatable.gpu_milli > 0);
    let price = json!({"provider": "onprem", "region": name, "gpuModel": model.as_str(), "onDemand": price,
        "source": "--add-cluster", "asOf": crate::system::now().to_string()});
    let book = json!({"apiVersion": "muster.sh/v1alpha1", "kind": "PriceBook", "metadata": {"name": name}, "spec": {"compute": [price]}});
    let (key, book) = setting(&book, "")?;
    fleet.set(key, book);
    add(fleet, name, ClusterSpec::new(Location::region("onprem", name)), shapes)
}

/// Returns the fleet's models that a name such as `a100` stands for, or else that name.
pub fn models(fleet: &Fleet, name: &str) -> Vec<GpuModel> {
    let known: Vec<String> =
        fleet.shapes().filter_map(|shape| Some(shape.gpu_model.as_ref()?.to_string())).collect();
    let products = Gpus { model: Some(name.to_owned()), count: 1 }.products(&known);
    products
        .into_iter()
        .filter(|product| known.contains(product) || product == name)
        .map(GpuModel::new)
        .collect()
}

fn add(fleet: &mut Fleet, name: &str, mut spec: ClusterSpec, shapes: Vec<NodeShape>) -> Result<(), Failure> {
    if !(1..=NODES_MAX).contains(&shapes.iter().map(|shape| u64::from(shape.nodes)).sum()) {
        return Err(Failure::input(format!(
            "nodes: a replay needs 1 to {NODES_MAX}; list them, and leave out `backend`"
        )));
    }
    spec.labels.insert(label::CLUSTER.into(), name.into());
    if !fleet.add_member(name, ClusterSpec { backend: Backend::Simulated, ..spec }, shapes) {
        return Err(Failure::input(
            "name: the fleet has this member; rename it, or replace it with --remove-cluster",
        ));
    }
    Ok(())
}
