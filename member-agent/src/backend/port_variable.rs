//! The variable `PORT`, which tells a replica's server where to listen.

use serde_json::{Value, json};

const NAME: &str = "PORT";

/// Gives each container its first declared port, unless it sets the variable itself.
pub(crate) fn add_declared(template: &mut Value) {
    for container in containers(template) {
        let is_set = container["env"].as_array().into_iter().flatten().any(|entry| entry["name"] == NAME);
        if let Some(port) =
            container.pointer("/ports/0/containerPort").and_then(Value::as_u64).filter(|_| !is_set)
        {
            set(container, port);
        }
    }
}

/// Puts the variable first, so that the others can refer to it.
pub(crate) fn set(container: &mut Value, port: u64) {
    let own = json!({"name": NAME, "value": port.to_string()});
    let others = container["env"].as_array().into_iter().flatten().filter(|entry| entry["name"] != NAME);
    container["env"] = std::iter::once(own).chain(others.cloned()).collect();
}

/// Returns the main containers and the sidecars.
pub(crate) fn containers(template: &mut Value) -> Vec<&mut Value> {
    let mut found = Vec::new();
    for (field, list) in template.get_mut("spec").and_then(Value::as_object_mut).into_iter().flatten() {
        let keeps_running = |container: &&mut Value| {
            field == "containers" || (field == "initContainers" && container["restartPolicy"] == "Always")
        };
        found.extend(list.as_array_mut().into_iter().flatten().filter(keeps_running));
    }
    found
}
