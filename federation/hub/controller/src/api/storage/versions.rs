//! Makes a stored tree a version of a model. The hub reads its size and lineage itself, and apply checks its origin.

use std::path::Path;
use std::sync::Arc;

use muster_api::models::RegisterRequest;
use muster_core::State;
use muster_files::{Content, PackKey};
use muster_kubeapi::status::{Reason, Status};
use muster_kubeapi::validate::names;
use muster_model::{
    Added, Answer, Command, Key, Lineage, Model, ModelCommand, ModelContent, ModelMetric, ModelStep, Output,
    RegisterModel, Rejection, TreePurpose, kinds, level,
};

use super::caller::{Caller, StoreCall};
use super::lineage::{lineage_of, lineage_of_tree};
use super::{manifests, results};
use crate::api::http::call::{Call, check_level};
use crate::api::http::refusal::{self, invalid};
use crate::store::status_of;

const ITEMS_MAX: usize = RegisterRequest::ITEMS_MAX;

/// Registers a version, and returns the model. Its newest version is the requested one.
pub async fn register(call: &Call, key: &Key, request: &RegisterRequest) -> Result<Model, Status> {
    check_request(key, request)?;
    let store = StoreCall::begin(&call.api.uploads, Caller::User(call), &key.namespace).await?;
    let (tree, mut digest) = store.readable(&request.tree)?;
    let mut name = request.tree.clone();
    let lineage = match &request.path {
        Some(path) => {
            let (root, lineage) = Box::pin(results::join(&store, &tree.purpose, path)).await?;
            digest = root;
            name = root.to_string();
            Some(lineage)
        }
        None => origin(&store, &tree.purpose, request)?,
    };
    let root = PackKey::new(&key.namespace, digest);
    let size_bytes = Box::pin(store.uploads.file_bytes(&root)).await.map_err(status_of)?;
    if size_bytes == 0 {
        return Err(invalid("tree", "the files are empty; name the folder that has the model"));
    }
    if let (TreePurpose::Output(output), None) = (&tree.purpose, &request.path) {
        Box::pin(check_outputs(&store, &request.tree, output)).await?;
    }
    let metrics = request
        .metrics
        .iter()
        .map(|(name, value)| ModelMetric { name: name.as_str().into(), value: value.as_str().into() });
    let content = ModelContent {
        digest,
        size_bytes,
        allowed_regions: allowed_regions(&store.state, key, request),
        url: if let TreePurpose::Bucket(bucket) = &tree.purpose {
            Some(Arc::clone(&bucket.url))
        } else {
            None
        },
        metrics: metrics.collect(),
        lineage,
        pipeline_run: Added(None),
    };
    let new = RegisterModel { tree: name.into(), content };
    change(call, key, ModelStep::Register(Box::new(new))).await
}

/// Commits a change, and returns the model afterwards. A deleted model is empty.
pub async fn change(call: &Call, key: &Key, step: ModelStep) -> Result<Model, Status> {
    check_level(level::MODELS, call.api.hub.feature_level())?;
    let command = ModelCommand { model: key.clone(), principal: call.user.principal(), step };
    match call.propose(Command::Model(Box::new(command)), false).await? {
        Answer::Rejected(Rejection::Invalid { field: "expected", reason }) => {
            Err(Status::new(Reason::Conflict, reason.to_string()))
        }
        Answer::Rejected(rejection) => Err(refusal::of_apply(&rejection)),
        Answer::Stored(object) => Ok(object.model().cloned().unwrap_or_default()),
        _ => Ok(Model::default()),
    }
}

/// Refuses outputs that lack files, or that have nothing but the pod's log.
async fn check_outputs(store: &StoreCall<'_>, tree: &str, output: &Output) -> Result<(), Status> {
    let Output { pod, details, .. } = output;
    if !details.left_out.is_empty() {
        let reason = format!(
            "the outputs of pod {pod} lack {}; let the job copy these files, or fetch the outputs and register that folder",
            details.left_out
        );
        return Err(invalid("tree", &reason));
    }
    let manifest = manifests::read(store, tree).await?;
    let mut own = manifest.entries().iter().filter(|entry| entry.name != Path::new(output.log_name()));
    if !own.any(|entry| matches!(entry.content, Content::File { bytes: 1.. })) {
        let reason = format!(
            "the outputs of pod {pod} have only its log; let the job write the model to $MUSTER_OUTPUT"
        );
        return Err(invalid("tree", &reason));
    }
    Ok(())
}

/// Checks the name, the metrics and the regions of a new version.
pub fn check_request(key: &Key, request: &RegisterRequest) -> Result<(), Status> {
    if let Some(rule) = names::dns_label(&key.name).first() {
        return Err(invalid("name", rule));
    }
    let fits = |text: &String| RegisterRequest::fits(text);
    let rule = format!("must be at most {ITEMS_MAX}, with 1 to 64 bytes in each text");
    if request.metrics.len() > ITEMS_MAX || !request.metrics.keys().chain(request.metrics.values()).all(fits)
    {
        return Err(invalid("metrics", &rule));
    }
    if request.allowed_regions.len() > ITEMS_MAX || !request.allowed_regions.iter().all(fits) {
        return Err(invalid("allowedRegions", &rule));
    }
    Ok(())
}

/// A version keeps the regions of the one before, so that a forgotten flag lifts no restriction.
fn allowed_regions(state: &State, key: &Key, request: &RegisterRequest) -> Vec<Arc<str>> {
    match state.model(&key.namespace, &key.name).and_then(|model| model.versions.last()) {
        Some(newest) if request.allowed_regions.is_empty() => newest.content.allowed_regions.clone(),
        _ => request.allowed_regions.iter().map(|region| region.as_str().into()).collect(),
    }
}

fn origin(
    store: &StoreCall<'_>,
    purpose: &TreePurpose,
    request: &RegisterRequest,
) -> Result<Option<Lineage>, Status> {
    match (purpose, &request.run) {
        (TreePurpose::Relay(_), _) => {
            Err(invalid("tree", "is a member's copy of a dataset; upload the folder"))
        }
        (TreePurpose::Checkpoint(_) | TreePurpose::Extra(_), _) => {
            Err(invalid("tree", "is a part of a job's working folder; name the model's path within that"))
        }
        (TreePurpose::Output(output), _) => lineage_of_tree(&store.state, purpose, &output.slot).map(Some),
        (_, Some(run)) => lineage_of(&store.state, &Key::new(kinds::RUN, store.namespace, run)).map(Some),
        (_, None) => Ok(None),
    }
}
