//! `serving.kserve.io/v1beta1 InferenceService`: a predictor with its own containers and a model at `/mnt/models`.
//! `muster-reconcile` plays the part of KServe's controller (decision 0120).

mod predictor;
mod show;
mod validate;

use muster_model::{Spec, kinds};
pub use predictor::{SECRET_ANNOTATION, SERVICE_LABEL, Storage, pod_template, storage};
use serde_json::{Value, json};

use crate::kinds::fields::at::set_default;
use crate::kinds::stored::kind::{Reading, StoredKind};
use crate::kinds::stored::opaque::NAMESPACED;
use crate::quirks::{ChildJob, Quirks};
use crate::resource::{NameRule, Origin, Resource};

pub static KIND: StoredKind = StoredKind {
    resource: Resource {
        group: "serving.kserve.io",
        version: "v1beta1",
        kind: "InferenceService",
        plural: "inferenceservices",
        singular: "inferenceservice",
        short_names: &["isvc"],
        columns: show::COLUMNS,
        schema: "io.kserve.serving.v1beta1.InferenceService",
        origin: Origin::Custom,
        name_rule: NameRule::Label,
        default,
        validate: validate::validate,
        quirks: Quirks {
            stores_status: true,
            has_pod_templates: true,
            child_jobs: Some(|service| {
                vec![ChildJob { kind: kinds::POD, field: None, manifest: predictor::replica(service) }]
            }),
            ..Quirks::NONE
        },
        ..NAMESPACED
    },
    read: |_| Ok(Reading::of(Spec::Opaque)),
    show: |_, _, _| {},
    cells: show::cells,
};

/// Flux takes an object without a status for ready.
fn default(object: &mut Value) {
    let Some(top) = object.as_object_mut() else { return };
    set_default(top, "status", json!({"observedGeneration": 0}));
}
