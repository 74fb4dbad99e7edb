//! Refuses a script that no member can run, as `sbatch` refuses one that no node can. It would otherwise wait for ever.

use http::Method;
use muster_model::{Capability, label, level};
use serde_json::Value;

use crate::client::Api;
use crate::exit::Failure;

const NO_SLURM: &str = "the script needs a Slurm member, and the hub has none; join a site with `muster cluster join NAME \
                        --slurm`, or start the program with `muster run`, which has --nodes";
const NO_MODULES: &str = "the script calls `module`, and no member that could run it has that; provide its software with \
                          --image or --setup, and `module` is skipped, or label a member that has it muster.sh/modules=true";

/// Checks the job's selector against the members. The check is skipped if the user may not list members.
pub(super) async fn check(api: &Api, manifest: &mut Value) -> Result<(), Failure> {
    let Some(Value::Object(selector)) = manifest.pointer_mut("/spec/template/spec/nodeSelector") else {
        return Ok(());
    };
    if selector.contains_key(label::MODULES) && !knows_modules(api).await {
        selector.remove(label::MODULES);
    }
    let list = read(api, "/apis/muster.sh/v1alpha1/clusters").await;
    let Some(members) = list["items"].as_array() else { return Ok(()) };
    let mut members = Vec::from_iter(members);
    let needs =
        [(label::SLURM, Capability::OwnQueue, NO_SLURM), (label::MODULES, Capability::Modules, NO_MODULES)];
    for (label, capability, refusal) in needs.into_iter().filter(|need| selector.contains_key(need.0)) {
        members.retain(|member| has(member, label, capability));
        if members.is_empty() {
            return Err(Failure::negative(refusal));
        }
    }
    Ok(())
}

/// A label overrides the agent's report, as it does in placement.
fn has(member: &Value, label: &str, capability: Capability) -> bool {
    if let Some(value) = member["metadata"]["labels"][label].as_str() {
        return value == "true";
    }
    let mut reported = member["status"]["capabilities"].as_array().into_iter().flatten();
    reported.any(|word| word == capability.word())
}

/// An older hub would find the label on no member.
async fn knows_modules(api: &Api) -> bool {
    let replicas = read(api, "/muster/v1/replicas").await;
    replicas["featureLevel"].as_u64().is_none_or(|found| found >= u64::from(level::BATCH_SCRIPTS))
}

/// Returns null after any failure. The submission that follows reports a hub that is down.
async fn read(api: &Api, path: &str) -> Value {
    let Ok(reply) = api.request(Method::GET, path, None).await else { return Value::Null };
    reply.json().unwrap_or_default()
}
