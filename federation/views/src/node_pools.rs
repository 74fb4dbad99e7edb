//! Describes Karpenter's NodePools as burst pools: one for each type of GPU machine.

use muster_api::burst::DiscoveredPools;
use muster_model::{
    AUTOSCALER_MODULE, ClusterSpec, GPU_RESOURCES, Location, MemberName, PriceClass, instances,
};
use serde_json::{Value, json};

const INSTANCE_TYPE: &str = "node.kubernetes.io/instance-type";
const CAPACITY_TYPE: &str = "karpenter.sh/capacity-type";
const FAMILIES: [&str; 2] = ["karpenter.k8s.aws/instance-family", "eks.amazonaws.com/instance-family"];
/// The sizes that are tried for a family of AWS.
const SIZES: [&str; 4] = ["4xlarge", "12xlarge", "24xlarge", "48xlarge"];
/// The most Nodes of a NodePool that has no limit on GPUs.
const DEFAULT_MAX: u64 = 4;
/// The most that a pool's `max` may be.
const NODES_MAX: u64 = 100;

/// Converts NodePools, each given as JSON.
pub fn as_burst_pools(member: &MemberName, spec: &ClusterSpec, node_pools: &[String]) -> DiscoveredPools {
    let mut found = DiscoveredPools::default();
    for node_pool in node_pools.iter().filter_map(|text| serde_json::from_str::<Value>(text).ok()) {
        let name = node_pool["metadata"]["name"].as_str().unwrap_or_default();
        let pools: Vec<Value> =
            machine_types(&node_pool).iter().filter_map(|it| pool(member, spec, &node_pool, it)).collect();
        let capacity = capacity_type(spec);
        if values(&node_pool, CAPACITY_TYPE).is_some_and(|allowed| !allowed.contains(&capacity)) {
            found
                .skipped
                .push(format!("{name} has no {capacity} machines, as the member's priceClass demands"));
        } else if pools.is_empty() {
            found.skipped.push(format!("{name} names no known instance type or family with GPUs"));
        } else {
            found.pools.extend(pools.iter().filter_map(Value::as_object).cloned());
        }
    }
    found
}

fn capacity_type(spec: &ClusterSpec) -> &'static str {
    if spec.price_class == PriceClass::Spot { "spot" } else { "on-demand" }
}

/// Returns the values that a NodePool lists for a label.
fn values<'a>(node_pool: &'a Value, key: &str) -> Option<Vec<&'a str>> {
    let mut requirements = node_pool["spec"]["template"]["spec"]["requirements"].as_array()?.iter();
    let found = requirements.find(|it| it["key"] == key && it["operator"] == "In")?;
    Some(found["values"].as_array()?.iter().filter_map(Value::as_str).collect())
}

fn machine_types(node_pool: &Value) -> Vec<String> {
    if let Some(listed) = values(node_pool, INSTANCE_TYPE) {
        return listed.into_iter().map(str::to_owned).collect();
    }
    let sizes = values(node_pool, "karpenter.k8s.aws/instance-size").unwrap_or(SIZES.into());
    let families = FAMILIES.iter().filter_map(|key| values(node_pool, key)).flatten();
    families.flat_map(|family| sizes.iter().map(move |size| format!("{family}.{size}"))).collect()
}

/// Returns the pool for one type of machine, if that is known to have GPUs.
fn pool(member: &MemberName, spec: &ClusterSpec, node_pool: &Value, machine_type: &str) -> Option<Value> {
    let machine = instances::find(machine_type)?;
    let name = node_pool["metadata"]["name"].as_str()?;
    let template = &node_pool["spec"]["template"];
    let mut labels = json!(template["metadata"]["labels"].as_object().cloned().unwrap_or_default());
    labels["karpenter.sh/nodepool"] = json!(name);
    labels[INSTANCE_TYPE] = json!(machine_type);
    labels[CAPACITY_TYPE] = json!(capacity_type(spec));
    let cpus = usable_cpus(machine_type, machine.gpus);
    // No family of GPU machines has less.
    let gib_per_cpu = if machine_type.starts_with("g5g.") { 2 } else { 4 };
    let node = json!({
        "count": 1,
        "cpu": cpus.to_string(),
        "memory": format!("{}Gi", gib_per_cpu * cpus),
        "gpu": {"model": machine.model, "count": machine.gpus},
    });
    let pool_name = format!("{member}-{name}-{machine_type}").to_lowercase().replace(['.', '_'], "-");
    Some(json!({
        "apiVersion": "muster.sh/v1alpha1",
        "kind": "BurstPool",
        "metadata": {"name": pool_name},
        "spec": {
            "module": AUTOSCALER_MODULE,
            "cluster": member.as_str(),
            "location": location(&spec.location),
            "priceClass": spec.price_class.word(),
            "labels": labels,
            "taints": template["spec"]["taints"].as_array().cloned().unwrap_or_default(),
            "nodes": [node],
            "max": most_nodes(node_pool, machine.gpus),
        },
    }))
}

/// A NodePool states neither CPU nor memory. Each `xlarge` of AWS has four CPUs, of which daemons take some.
fn usable_cpus(machine_type: &str, gpus: u32) -> u32 {
    let size = machine_type.split_once('.').map(|(_, size)| size);
    let multiple = match size.and_then(|size| size.strip_suffix("xlarge")) {
        Some(number) => number.parse().unwrap_or(1),
        None => gpus,
    };
    let all = 4 * multiple;
    all * 9 / 10
}

fn most_nodes(node_pool: &Value, gpus_per_node: u32) -> u64 {
    let limit = &node_pool["spec"]["limits"][GPU_RESOURCES[0]];
    let Some(gpus) = limit.as_u64().or_else(|| limit.as_str()?.parse().ok()) else { return DEFAULT_MAX };
    (gpus / u64::from(gpus_per_node)).clamp(1, NODES_MAX)
}

fn location(location: &Location) -> Value {
    let mut fields = json!({"provider": &*location.provider, "region": &*location.region});
    if let Some(zone) = &location.zone {
        fields["zone"] = json!(&**zone);
    }
    fields
}
