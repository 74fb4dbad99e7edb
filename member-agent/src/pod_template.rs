//! Adds to a job's template what one of its pods needs on every backend.

use muster_backend::{Documents, Variables, port_variable};
use muster_member_machine::PodStart;
use muster_model::{DesiredAttempt, DurationMs, SpreadRule, kinds, mutant, variable};
use muster_pod::TemplateMut;
use muster_proto::federation::INDEX_FAILURE_COUNT;
use serde_json::Value;

use crate::child_pod::ChildPod;
use crate::mirror::template;
use crate::{checkpoints, gpu_count, pod_names};

pub(crate) fn of(start: &PodStart, child: Option<&ChildPod<'_>>) -> Result<Value, &'static str> {
    let mut template = template(&start.attempt, start.index)
        .ok_or("spec.template: cannot be read from the job's document")?;
    match (child, start.index) {
        (Some(child), _) => child.dress(&mut template),
        (None, Some(index)) => pod_names::dress(&start.attempt, index, &mut template),
        (None, None) if start.attempt.job.is(kinds::POD) => drop_queue_label(&mut template),
        (None, None) => {}
    }
    if let Some(model) = &start.attempt.gpu_model
        && let Some(count) = gpu_count::replaced(&start.attempt.spec, &start.attempt.requests, start.index)
    {
        gpu_count::set(&mut template, model, count);
    }
    if start.attempt.spec.rules.serving.is_some() {
        port_variable::add_declared(&mut template);
    }
    drop_hub_constraints(&mut template, start.attempt.spec.spread_rules());
    port_variable::offer_to_leader(&mut template);
    if let Some(failures) = start.index_failures {
        TemplateMut(&mut template).annotate(INDEX_FAILURE_COUNT, &failures.to_string());
    }
    if let Some(checkpoint) = &start.attempt.checkpoint {
        let folder = checkpoints::folder(&start.attempt.job, &start.attempt.spec, start.index);
        checkpoints::add_variables(&mut template, checkpoint, folder.as_ref());
    }
    if let Some(checkpoint) = start.attempt.spec.volume_checkpoint()
        && let Some(variables) = Variables::of_all(&mut template, &Documents::default()).first_mut()
    {
        variables.set_default(variable::CHECKPOINT_DIR, &checkpoint.path);
    }
    // A container that restarts in place would find a half-written save. A new pod gets a restore.
    if start.attempt.spec.checkpoint_dir().is_some() && template["spec"]["restartPolicy"] == "OnFailure" {
        template["spec"]["restartPolicy"] = "Never".into();
    }
    Ok(template)
}

/// Returns a pod's grace period, if its job has several templates. The job's own is the longest of theirs.
pub(crate) fn own_grace(attempt: &DesiredAttempt, index: Option<u32>) -> Option<DurationMs> {
    attempt.spec.child_of(index)?;
    let seconds = template(attempt, index)?["spec"]["terminationGracePeriodSeconds"].as_u64();
    Some(DurationMs(seconds.unwrap_or(30).saturating_mul(1000)))
}

/// Removes the spread constraints that the hub has applied to the whole fleet. A cluster sees only its own domains, and
/// refuses every Node that lacks the label, such as `muster.sh/cluster`. An anti-affinity stays: it passes such Nodes.
fn drop_hub_constraints(template: &mut Value, rules: &[SpreadRule]) {
    if mutant!(clusters_get_the_fleets_constraints) {
        return;
    }
    let is_applied =
        |constraint: &Value| rules.iter().any(|rule| constraint["topologyKey"] == *rule.apart.topology_key);
    if let Some(constraints) =
        template.pointer_mut("/spec/topologySpreadConstraints").and_then(Value::as_array_mut)
    {
        constraints.retain(|constraint| !is_applied(constraint));
    }
}

/// A Pod's label names its queue at the hub. A cluster's own Kueue would hold the Pod back for it.
fn drop_queue_label(template: &mut Value) {
    if let Some(labels) = template.pointer_mut("/metadata/labels").and_then(|labels| labels.as_object_mut()) {
        labels.remove("kueue.x-k8s.io/queue-name");
    }
}

#[cfg(test)]
mod tests {
    use muster_model::{ApartRule, label};
    use serde_json::json;

    use super::*;

    #[test]
    fn a_cluster_gets_only_the_constraints_that_the_hub_has_not_applied() {
        let with = |constraints: Value| json!({"spec": {"topologySpreadConstraints": constraints}});
        let mut template = with(json!([{"topologyKey": label::CLUSTER}, {"topologyKey": "rack"}]));
        let apart = ApartRule { topology_key: label::CLUSTER.into(), max_skew: Some(1), group: "".into() };
        drop_hub_constraints(&mut template, &[SpreadRule { apart, is_required: true, min_domains: 0 }]);
        assert_eq!(template, with(json!([{"topologyKey": "rack"}])));
    }

    #[test]
    #[cfg(debug_assertions)]
    fn the_mutant_that_keeps_all_constraints_is_caught() {
        let test: fn() = a_cluster_gets_only_the_constraints_that_the_hub_has_not_applied;
        muster_model::mutants::assert_each_is_caught(&[("clusters_get_the_fleets_constraints", test)]);
    }
}
