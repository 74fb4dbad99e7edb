//! The part of a write that depends on models: a Deployment's aliases, and an InferenceService's bucket.

use muster_api::files::ImportRequest;
use muster_api::models::RegisterRequest;
use muster_core::State;
use muster_kubeapi::access::Action;
use muster_kubeapi::kinds::inference_service::{SECRET_ANNOTATION, Storage, storage};
use muster_kubeapi::kinds::{StoredKind, model_uses, render};
use muster_kubeapi::status::Status;
use muster_model::{Key, Put, PutMode, kinds};
use serde_json::{Value, json};

use crate::api::access::authz;
use crate::api::http::call::Call;
use crate::api::http::refusal::invalid;
use crate::api::storage::{imports, versions};

/// The JSON pointer to the models of a Deployment's replicas.
pub const TEMPLATE_MODELS: &str = "/spec/template/metadata/annotations/muster.sh~1models";

/// Replaces the aliases in a Deployment's template with their versions, so that all of its replicas agree.
///
/// # Errors
/// 422 for a reference that names no version.
pub async fn pin_template(
    call: &Call,
    kind: &StoredKind,
    namespace: &str,
    object: &mut Value,
) -> Result<(), Status> {
    if kind.resource.quirks.job_template.is_none() {
        return Ok(());
    }
    let Some(annotation) = object.pointer_mut(TEMPLATE_MODELS) else { return Ok(()) };
    let state = Box::pin(call.newest()).await?;
    let text = pinned(&state, namespace, annotation.as_str().unwrap_or_default());
    *annotation =
        json!(text.map_err(|why| invalid("spec.template.metadata.annotations[muster.sh/models]", &why))?);
    Ok(())
}

fn pinned(state: &State, namespace: &str, text: &str) -> Result<String, String> {
    let mut references = Vec::new();
    for used in model_uses(text)? {
        references.push(state.pinned(namespace, &used)?.to_string());
    }
    Ok(references.join(","))
}

/// Registers an InferenceService's new bucket as a version of the model with the service's name. The reconciler can
/// neither list a bucket nor use its writer's rights.
///
/// # Errors
/// 403 without the right to the model or the Secret, and the errors of the bucket.
pub async fn register_bucket(call: &Call, put: &Put) -> Result<(), Status> {
    let Key { namespace, name, .. } = &put.key;
    let wanted = storage(&render::tree(&put.document.body_text(name, "")));
    let Some(Storage::Bucket(url)) = &wanted else { return Ok(()) };
    // A create that will be refused must not give the existing service a new version.
    if let Some(old) = call.newest().await?.get(&put.key)
        && (matches!(put.mode, PutMode::Create { .. }) || storage(&render::body(old)) == wanted)
    {
        return Ok(());
    }
    authz::require(call, &Action::new("create", kinds::MODEL).within(namespace).named(name))?;
    let metadata = render::tree(&put.document.metadata_text(name, ""));
    let secret = metadata["annotations"][SECRET_ANNOTATION].as_str().unwrap_or_default().to_owned();
    let import = ImportRequest { url: url.clone(), secret, region: None };
    let tree = Box::pin(imports::record(call, namespace, &import)).await?.digest;
    let request = RegisterRequest { tree, ..RegisterRequest::default() };
    Box::pin(versions::register(call, &Key::model(namespace, name), &request)).await.map(drop)
}
