//! Reads the annotations for a job's working folder, setup script, outputs and models. They mean the same on every work kind.

use std::sync::Arc;

use muster_model::{JobFiles, JobSpec, Keep, Outputs, Spec, annotation};
use muster_pod::Template;
use serde_json::Value;

use super::model_uses::model_uses;
use super::volumes;
use super::warning::Warning;
use super::{checkpoint_dir, keep};
use crate::field::FieldError;
use crate::kinds::fields::at::At;

pub(crate) const ANNOTATIONS: [&str; 10] = [
    annotation::WORKDIR,
    annotation::SETUP,
    annotation::OUTPUTS,
    annotation::MODELS,
    annotation::CHECKPOINT_DIR,
    annotation::CHECKPOINT_SETTLE,
    annotation::CHECKPOINT_MARKER,
    annotation::RESUME_FROM,
    annotation::KEEP,
    annotation::VOLUMES,
];
/// The script is one argument, which Linux limits to 128 KiB, and each attempt carries it.
const SETUP_BYTES_MAX: usize = 32 << 10;

/// Adds the annotations to the spec of a job. Other specs stay as they are.
pub(super) fn add_to(spec: &mut Spec, object: &Value, old: Option<&Value>) -> Result<(), Vec<FieldError>> {
    let Spec::Job(job) = spec else { return Ok(()) };
    let before = Arc::clone(job);
    let templates = templates(&before, object);
    if let Some(files) = admit(object, old, &templates)? {
        let job = Arc::make_mut(job);
        job.rules.files = Some(Arc::new(files));
        checkpoint_dir::fit(job, object, &templates).map_err(|error| vec![error])?;
        volumes::fit(job, object).map_err(|error| vec![error])?;
    }
    let named = At::root(object, "").metadata("annotations", annotation::MODELS);
    let models = model_uses(named.text()).unwrap_or_default();
    if models.iter().any(|model| model.mount.is_some()) {
        Arc::make_mut(job).constraints.needs_mounts.get_or_insert_with(|| annotation::MODELS.into());
    }
    // A stored job keeps the versions that it got at its creation.
    if old.is_none() && !models.is_empty() {
        Arc::make_mut(job).rules.models = models;
    }
    Ok(())
}

/// Finds annotations of a new object that stand where nothing reads them: in a job's pod template, or above a job template.
///
/// Earlier releases accepted them, so they give warnings. Only a job that would run without its volumes is refused.
pub(super) fn check_places(spec: &Spec, object: &Value) -> Result<Vec<Warning>, Vec<FieldError>> {
    check_launcher(spec, object)?;
    let (wrong, right) = match spec {
        Spec::Job(job) => (templates(job, object), ""),
        _ if object["spec"]["jobTemplate"].is_object() => (vec![""], "/spec/jobTemplate"),
        _ => return Ok(Vec::new()),
    };
    let has = |holder: &str, key: &str| {
        object.pointer(holder).is_some_and(|holder| holder["metadata"]["annotations"][key].is_string())
    };
    let path_of = |holder: &str| format!("{holder}/metadata/annotations")[1..].replace('/', ".");
    let advice = format!("has no effect there; move it to {}", path_of(right));
    let mut warnings = Vec::new();
    for key in ANNOTATIONS.into_iter().filter(|key| !has(right, key)) {
        let Some(holder) = wrong.iter().find(|holder| has(holder, key)) else { continue };
        let field = format!("{}[{key}]", path_of(holder));
        if key == annotation::VOLUMES {
            return Err(vec![FieldError::forbidden(field, advice)]);
        }
        warnings.push(Warning::about(field, advice.clone()));
    }
    Ok(warnings)
}

/// Refuses a launcher that only the job's own metadata asks for. Each pod would run its command, and succeed alone.
fn check_launcher(spec: &Spec, object: &Value) -> Result<(), Vec<FieldError>> {
    let Spec::Job(job) = spec else { return Ok(()) };
    let given = At::root(object, "").metadata("annotations", annotation::LAUNCHER);
    if given.text() != "true" || *job.constraints.demands.launcher {
        return Ok(());
    }
    let field = format!("metadata.annotations[{}]", annotation::LAUNCHER);
    Err(vec![FieldError::forbidden(field, "has no effect there; move it to the pod template")])
}

/// Reads the annotations of a new or changed object. `templates` are the JSON pointers to its pod templates.
pub(crate) fn admit(
    object: &Value,
    old: Option<&Value>,
    templates: &[&str],
) -> Result<Option<JobFiles>, Vec<FieldError>> {
    let Some(old) = old else { return read(object, templates) };
    let root = At::root(object, "");
    let changed = ANNOTATIONS.into_iter().filter_map(|key| {
        let at = root.metadata("annotations", key);
        let is_changed = *at.value != old["metadata"]["annotations"][key];
        is_changed.then(|| at.invalid("is immutable; create the object again, or under another name"))
    });
    let errors: Vec<FieldError> = changed.collect();
    if !errors.is_empty() {
        return Err(errors);
    }
    // Older versions stored any text in these annotations, and such objects must stay writable.
    if read(old, templates).is_err() {
        return Ok(None);
    }
    read(object, templates)
}

fn read(object: &Value, templates: &[&str]) -> Result<Option<JobFiles>, Vec<FieldError>> {
    let root = At::root(object, "");
    let [workdir, setup, outputs, models, ..] = ANNOTATIONS.map(|key| root.metadata("annotations", key));
    let mut errors = Vec::new();
    errors.extend(model_uses(models.text()).err().map(|rule| models.invalid(rule)));
    let mut files = JobFiles::default();
    volumes::read(&mut files, object, templates, &mut errors);
    if files.volume_checkpoint.is_none() {
        *files.checkpoint = checkpoint_dir::read(object, templates, &mut errors);
    }
    match workdir.some_text().map(str::parse) {
        None => {}
        Some(Ok(digest)) => files.workdir = Some(digest),
        Some(Err(_)) => errors.push(workdir.invalid(
            "must be the digest of a stored folder; `muster apply` sends a folder and replaces its path",
        )),
    }
    if let Some(script) = setup.some_text() {
        errors.extend(check_setup(&setup, object, templates));
        files.setup = Some(script.into());
    }
    match outputs.text() {
        "" | "false" => {}
        "true" => files.outputs = Some(Outputs::Required),
        "if-supported" => files.outputs = Some(Outputs::IfSupported),
        other => {
            errors.push(FieldError::not_supported(outputs.path, other, &["false", "if-supported", "true"]));
        }
    }
    let wish = root.metadata("annotations", annotation::KEEP);
    match wish.some_text().map(keep::read) {
        None => {}
        Some(Ok(keep)) => add_keep(&mut files, keep),
        Some(Err(rule)) => errors.push(wish.invalid(rule)),
    }
    if !errors.is_empty() {
        return Err(errors);
    }
    Ok((files != JobFiles::default()).then_some(files))
}

/// Kept files leave a pod by the way of its outputs, and named ones matter as much as those.
fn add_keep(files: &mut JobFiles, keep: Keep) {
    if keep.patterns.is_empty() {
        files.outputs.get_or_insert(Outputs::IfSupported);
    } else {
        files.outputs = Some(Outputs::Required);
    }
    *files.keep = Some(keep);
}

fn check_setup(setup: &At<'_>, object: &Value, templates: &[&str]) -> Option<FieldError> {
    if setup.text().len() > SETUP_BYTES_MAX {
        return Some(FieldError::too_long(setup.path.clone(), SETUP_BYTES_MAX));
    }
    if setup.text().contains('\0') {
        return Some(FieldError::forbidden(setup.path.clone(), "must not contain a NUL character"));
    }
    let mut pods = templates.iter().filter_map(|pointer| object.pointer(pointer)?.get("spec"));
    let lacks_command = pods.any(|spec| !Template::of_spec(spec).program().has_command());
    lacks_command.then(|| {
        FieldError::forbidden(
            setup.path.clone(),
            "cannot run before an image's own entrypoint; set the command of each pod's first container",
        )
    })
}

fn templates<'a>(job: &'a JobSpec, object: &Value) -> Vec<&'a str> {
    match &job.rules.child_jobs {
        Some(all) => all.sets.iter().map(|set| &*set.template).collect(),
        // A Pod is its own template.
        None if object["spec"]["containers"].is_array() => vec![""],
        None => vec!["/spec/template"],
    }
}
