//! The status and the table row of an InferenceService.

use muster_model::Object;
use serde_json::{Map, Value, json};

use crate::kinds::stored::column::{AGE, NAME, integer, or_none, text};
use crate::kinds::stored::kind::Live;
use crate::kinds::stored::render::show_field;
use crate::kinds::stored::rows::Rows;
use crate::kinds::stored::select::annotation;
use crate::resource::Column;

/// The annotation in which the reconciler stores the status. In the body, each new status would raise the generation.
pub const STATUS_ANNOTATION: &str = "muster.sh/inference-status";

pub(super) const COLUMNS: &[Column] = &[
    NAME,
    text("URL", "The address at the gateway."),
    text("Ready", "Whether the latest revision serves at that address."),
    text("Model", "The version that was last rolled out."),
    integer("Canary", "The canary's percentage of the requests."),
    AGE,
];

pub(super) fn show(object: &Object, _: &Live<'_>, out: &mut String) {
    show_field(out, "status").push_str(&status(object).to_string());
}

pub(super) fn cells(object: &Object, rows: &mut Rows) -> Vec<Value> {
    let status = status(object);
    let cell = |value: &Value| or_none(value.as_str().unwrap_or_default());
    let ready =
        status["conditions"].as_array().into_iter().flatten().find(|condition| condition["type"] == "Ready");
    vec![
        json!(&*object.key.name),
        cell(&status["url"]),
        ready.map_or_else(|| json!("Unknown"), |condition| cell(&condition["status"])),
        cell(&status["model"]),
        json!(status["canaryTrafficPercent"].as_u64().unwrap_or(0)),
        rows.age(object),
    ]
}

fn status(object: &Object) -> Value {
    let text = annotation(object, STATUS_ANNOTATION).unwrap_or_default();
    Value::Object(serde_json::from_str::<Map<String, Value>>(&text).unwrap_or_default())
}
