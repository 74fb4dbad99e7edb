//! Adds to a RayJob the parts that KubeRay's operator would add: each pod's Ray start command, the variables that
//! locate the head, and a submitter pod. They are stored in the templates, where users can read them. Earlier generated
//! values are regenerated, so edits to an exported copy take effect.

use std::collections::BTreeMap;

use serde_json::{Map, Value, json};

use super::environment::{ADDRESS, SHELL, shell, who_is_head, write_variables};
use super::submitter::{submits_by_itself, submitter};
use crate::kinds::fields::at::{At, object_in, objects_in, set_default};
use crate::kinds::work::as_job_set::{from_field, from_label};
use crate::quantity;

pub(super) const GROUP: &str = "ray.io/group";

/// Annotation for RayJobs whose containers start Ray themselves.
const OWN_COMMAND: &str = "ray.io/overwrite-container-cmd";
/// The variable that holds Ray's start command.
const START: &str = "KUBERAY_GEN_RAY_START_CMD";
const PORT: &str = "6379";
const DASHBOARD_PORT: &str = "8265";
const DASHBOARD: &str = "include-dashboard";
/// Options of `ray start` that take `true` or `false` as their value. Other such parameters are flags.
const WITH_VALUE: [&str; 3] = [DASHBOARD, "include-log-monitor", "log-color"];
/// The volume that is mounted at `/dev/shm`, where Ray keeps its objects: containers have 64 MiB there otherwise.
const SHARED_MEMORY: &str = "ray-shared-memory";
const SHARED_MEMORY_PATH: &str = "/dev/shm";
/// Raises the open file limit to the value that Ray needs.
const FILES: &str = "ulimit -n 65536";

/// Applies defaults to a RayJob.
pub(super) fn default(object: &mut Value) {
    let own_command = {
        let annotations = At::root(object, "").down(&["metadata", "annotations"]);
        annotations.field(OWN_COMMAND).text().eq_ignore_ascii_case("true")
    };
    let Some(spec) = object.as_object_mut().and_then(|top| object_in(top, "spec")) else { return };
    set_default(spec, "submissionMode", "K8sJobMode");
    set_default(spec, "backoffLimit", 0);
    set_default(spec, "ttlSecondsAfterFinished", 0);
    let needs_dashboard = submits_by_itself(spec.get("submitterPodTemplate").unwrap_or(&Value::Null));
    let Some(cluster) = spec.get_mut("rayClusterSpec").and_then(Value::as_object_mut) else { return };
    let mode = cluster.get("authOptions").and_then(|options| options.get("mode")).and_then(Value::as_str);
    let mode = mode.unwrap_or("token").to_owned();
    let mut port = PORT.to_owned();
    let mut dashboard_port = DASHBOARD_PORT.to_owned();
    let mut image = None;
    if let Some(head) = cluster.get_mut("headGroupSpec").and_then(Value::as_object_mut) {
        port = parameters(head).remove("port").unwrap_or(port);
        dashboard_port = parameters(head).remove("dashboard-port").unwrap_or(dashboard_port);
        node(head, &Node { is_head: true, port: &port, mode: &mode, own_command, needs_dashboard });
        image = first_container(head).and_then(|container| container.get("image").cloned());
    }
    for worker in objects_in(cluster, "workerGroupSpecs") {
        set_default(worker, "numOfHosts", 1);
        node(worker, &Node { is_head: false, port: &port, mode: &mode, own_command, needs_dashboard: false });
    }
    submitter(spec, &image.unwrap_or_default(), &mode, &dashboard_port);
}

/// Settings for the pods of one group.
struct Node<'a> {
    is_head: bool,
    port: &'a str,
    mode: &'a str,
    own_command: bool,
    /// Whether the submitter waits for this node's dashboard.
    needs_dashboard: bool,
}

fn node(group: &mut Map<String, Value>, node: &Node<'_>) {
    let start = start(group, node);
    set_default(group, "rayStartParams", Map::new());
    // Failed workers restart in place. The head does not, since the Ray cluster is lost with it.
    let restarts = if node.is_head { "Never" } else { "OnFailure" };
    let pod = group.get_mut("template").and_then(|template| template.get_mut("spec"));
    if let Some(pod) = pod.and_then(Value::as_object_mut) {
        pod.insert("restartPolicy".to_owned(), json!(restarts));
        for container in objects_in(pod, "initContainers") {
            write_variables(container, who_is_head(node.mode));
        }
    }
    shared_memory(group);
    let Some(container) = first_container(group) else { return };
    let given = |field: &str| {
        let words = container.get(field).and_then(Value::as_array).into_iter().flatten();
        words.filter_map(Value::as_str).collect::<Vec<_>>().join(" ")
    };
    let own = [given("command"), given("args")].join(" ").trim().to_owned();
    let written = variable(container, START).filter(|start| !start.is_empty());
    if let Some(before) = written.and_then(|start| own.strip_prefix(SHELL)?.trim().strip_suffix(&*start)) {
        container.insert("args".to_owned(), json!([format!("{before}{start}")]));
    } else if !node.own_command && !own.contains("ray start") {
        let before = if own.is_empty() { String::new() } else { format!("{own} && ") };
        let wait = match node.is_head {
            true => String::new(),
            false => "until ray health-check --address \"$RAY_ADDRESS\" >/dev/null 2>&1; do sleep 1; done; "
                .to_owned(),
        };
        container.insert("command".to_owned(), shell());
        container.insert("args".to_owned(), json!([format!("{before}{wait}{FILES}; exec {start}")]));
    }
    let address = if node.is_head { "127.0.0.1" } else { ADDRESS };
    let mut variables = who_is_head(node.mode);
    variables.extend([
        from_field("RAY_CLUSTER_NAMESPACE", "metadata.namespace"),
        from_field("RAY_CLOUD_INSTANCE_ID", "metadata.name"),
        from_label("RAY_NODE_TYPE_NAME", GROUP),
        json!({"name": "RAY_PORT", "value": node.port}),
        json!({"name": "RAY_ADDRESS", "value": format!("{address}:{}", node.port)}),
        json!({"name": START, "value": start}),
    ]);
    write_variables(container, variables);
}

/// Mounts shared memory in the Ray container, sized to its memory limit or request, unless the manifest mounts its own.
fn shared_memory(group: &mut Map<String, Value>) {
    let Some(container) = first_container(group) else { return };
    let resources = container.get("resources").cloned().unwrap_or_default();
    let memory = ["limits", "requests"].map(|field| resources[field]["memory"].clone());
    set_default(container, "volumeMounts", Vec::<Value>::new());
    let Some(mounts) = container.get_mut("volumeMounts").and_then(Value::as_array_mut) else { return };
    match mounts.iter().find(|mount| mount["mountPath"] == SHARED_MEMORY_PATH) {
        Some(mount) if mount["name"] != SHARED_MEMORY => return,
        Some(_) => {}
        None => mounts.push(json!({"name": SHARED_MEMORY, "mountPath": SHARED_MEMORY_PATH})),
    }
    let mut volume = json!({"name": SHARED_MEMORY, "emptyDir": {"medium": "Memory"}});
    if let Some(limit) = memory.into_iter().find(|amount| !amount.is_null()) {
        volume["emptyDir"]["sizeLimit"] = limit;
    }
    let pod = group.get_mut("template").and_then(|template| template.get_mut("spec"));
    let Some(pod) = pod.and_then(Value::as_object_mut) else { return };
    set_default(pod, "volumes", Vec::<Value>::new());
    let Some(volumes) = pod.get_mut("volumes").and_then(Value::as_array_mut) else { return };
    volumes.retain(|known| known["name"] != SHARED_MEMORY);
    volumes.push(volume);
}

fn variable(container: &Map<String, Value>, name: &str) -> Option<String> {
    let env = container.get("env")?.as_array()?;
    env.iter().find(|one| one["name"] == name)?["value"].as_str().map(str::to_owned)
}

/// Builds the `ray start` command from the group's parameters and the container's resources.
fn start(group: &Map<String, Value>, node: &Node<'_>) -> String {
    let mut all = parameters(group);
    // A worker refuses this option.
    all.retain(|name, _| node.is_head || name != DASHBOARD);
    let mut set = |name: &str, value: String| {
        all.entry(name.to_owned()).or_insert(value);
    };
    if node.needs_dashboard {
        // Without it, a head whose dashboard fails to start keeps running, and the job holds its GPUs forever.
        set(DASHBOARD, "true".to_owned());
    }
    match node.is_head {
        true => set("dashboard-host", "0.0.0.0".to_owned()),
        false => {
            set("address", "$RAY_ADDRESS".to_owned());
            // Workers of one group may share a machine, and with it their ports.
            set("dashboard-agent-listen-port", "0".to_owned());
        }
    }
    let group = Value::Object(group.clone());
    let resources = group.pointer("/template/spec/containers/0/resources").cloned().unwrap_or_default();
    let amount = |field: &str, name: &str| {
        let text = quantity::text_of(&resources[field][name])?;
        quantity::milli(&text).ok().filter(|milli| *milli > 0).map(|milli| milli.div_ceil(1000).to_string())
    };
    if let Some(cpus) = amount("limits", "cpu").or_else(|| amount("requests", "cpu")) {
        set("num-cpus", cpus);
    }
    if let Some(bytes) = amount("limits", "memory") {
        set("memory", bytes);
    }
    let limits = resources["limits"].as_object().into_iter().flatten();
    if let Some((name, _)) = limits.into_iter().find(|(name, _)| name.ends_with("gpu"))
        && let Some(gpus) = amount("limits", name)
    {
        set("num-gpus", gpus);
    }
    all.insert("block".to_owned(), "true".to_owned());
    let command = if node.is_head { "ray start --head" } else { "ray start" };
    all.iter().fold(command.to_owned(), |command, (name, value)| command + &option(name, value))
}

fn option(name: &str, value: &str) -> String {
    let may_be_flag = !WITH_VALUE.contains(&name);
    match value.to_ascii_lowercase().as_str() {
        "true" if may_be_flag => format!(" --{name}"),
        "false" if may_be_flag => String::new(),
        _ => format!(" --{name}={value}"),
    }
}

fn parameters(group: &Map<String, Value>) -> BTreeMap<String, String> {
    let given = group.get("rayStartParams").and_then(Value::as_object).into_iter().flatten();
    given.filter_map(|(name, value)| Some((name.clone(), value.as_str()?.to_owned()))).collect()
}

/// Returns the first container, which runs Ray.
fn first_container(group: &mut Map<String, Value>) -> Option<&mut Map<String, Value>> {
    let containers = group.get_mut("template")?.get_mut("spec")?.get_mut("containers")?.as_array_mut()?;
    containers.first_mut()?.as_object_mut()
}
