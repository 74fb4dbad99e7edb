//! The part of a write's admission that depends on the file store.

use std::sync::Arc;

use muster_kubeapi::kinds::{Admitted, StoredKind, preview, render};
use muster_kubeapi::status::Status;
use muster_model::{Command, JobFiles, Key, Object, PutMode, Rejection, Spec, Uid, level};
use serde_json::Value;

use crate::api::http::call::{Call, check_level};
use crate::api::http::refusal;
use crate::clock::now;

/// The object that a write would store.
#[derive(Clone, Copy)]
pub struct Candidate<'a> {
    pub kind: &'a StoredKind,
    pub admitted: &'a Admitted,
    pub key: &'a Key,
    pub uid: Uid,
}

/// Refuses an object whose jobs would be refused for their files. `old` is the stored object.
///
/// # Errors
/// 503 during an upgrade, or 422 if the working folder is not stored.
pub async fn check_template(
    call: &Call,
    new: Candidate<'_>,
    old: Option<&Object>,
    dry_run: bool,
) -> Result<(), Status> {
    let Some(template) = new.kind.resource.quirks.job_template else { return Ok(()) };
    let annotations = |object: &Object| {
        let mut job = (template.manifest)(&render::value(new.kind, object));
        job["metadata"]["annotations"].take()
    };
    let after = annotations(&preview(new.admitted, new.key.clone(), None, new.uid, now()));
    let before = old.map_or(Value::Null, annotations);
    let changed = |key: &str| {
        let text = after[key].as_str().filter(|text| !text.is_empty())?;
        (before[key] != text).then_some(text)
    };
    let workdir = changed(JobFiles::WORKDIR_ANNOTATION);
    let has_outputs = changed(JobFiles::OUTPUTS_ANNOTATION).is_some_and(|text| text != "false");
    if workdir.is_some() || has_outputs || changed(JobFiles::SETUP_ANNOTATION).is_some() {
        check_level(level::FILES, call.api.hub.stale().feature_level())?;
    }
    let Some(digest) = workdir.and_then(|text| text.parse().ok()) else { return Ok(()) };
    if dry_run || call.newest().await?.tree(&Key::tree(&new.key.namespace, digest)).is_some() {
        return Ok(());
    }
    Err(refusal::of_apply(&Rejection::Invalid {
        field: template.field.unwrap_or("metadata.annotations[muster.sh/workdir]"),
        reason: "this namespace has no such working folder; send the folder with `muster apply`".into(),
    }))
}

/// Takes the working folder out of a new job's spec, because a dry run has sent none. The document keeps it.
pub fn without_workdir(command: &mut Command) {
    let Command::Put(put) = command else { return };
    if let (PutMode::Create { .. }, Spec::Job(job)) = (&put.mode, &mut put.spec)
        && let Some(files) = &mut Arc::make_mut(job).rules.files
    {
        Arc::make_mut(files).workdir = None;
    }
}
