//! Reads a job's command, code, images and data from its object (decision 0162).
//!
//! The API shows the result, and a model's version stores it. Whether a part still exists is left to the reader.

use muster_api::provenance::{GitState, JobVariable, Provenance, UsedCode, UsedData, UsedImage};
use muster_core::State;
use muster_kubeapi::kinds::render;
use muster_kubeapi::manifests::indexes::Indexes;
use muster_model::{DataUse, ImageDigest, Job, JobSpec, ModelUse, Object, annotation, kinds};
use muster_pod::{Container, Template};
use serde_json::{Value, json};

/// The words of a launcher: a shell, `-c`, its script, and the script's `$0`.
const LAUNCHER_WORDS: usize = 4;
/// The first line of the launcher of a batch script.
const OWN_CODE: &str = "# muster";
/// Kubernetes demands an image, so `muster run` writes this one if the user names none.
const PLACEHOLDER_IMAGE: &str = "busybox";

/// Describes a job. With an index, the result also has the sweep's values in that pod.
pub fn of_job(state: &State, object: &Object, index: Option<u32>) -> Option<Provenance> {
    let job = object.job()?;
    let head = head_of(object);
    let marked = |name: &str| head["metadata"]["annotations"][name].as_str().map(str::to_owned);
    let body = render::body(object);
    // A Pod is its own template.
    let places = if object.key.is(kinds::POD) { vec![""] } else { job.spec.templates() };
    let templates =
        Vec::from_iter(places.into_iter().filter_map(|place| body.pointer(place)).map(Template::new));
    let program = templates.first()?.program();
    let indexes = Indexes::of(&head);
    let values = index.map(|index| indexes.values(index)).unwrap_or_default();
    let files = job.spec.rules.files.as_deref();
    let is_dirty = marked(annotation::GIT_DIRTY).is_some_and(|word| word == "true");
    Some(Provenance {
        command: command(program, &head),
        setup: files.and_then(|files| files.setup.as_deref()).map(str::to_owned),
        variables: variables(program),
        sweep: indexes.axes.iter().map(|axis| axis.text.clone()).collect(),
        values: indexes.axes.iter().map(|axis| axis.name.clone()).zip(values).collect(),
        images: images(&templates, &job.images),
        code: files
            .and_then(|files| files.workdir)
            .map(|digest| UsedCode { digest: digest.to_string(), is_gone: false }),
        git: marked(annotation::GIT_COMMIT).map(|commit| GitState { commit, is_dirty }),
        datasets: datasets(state, object, &job.spec),
        models: job.spec.rules.models.iter().map(|used| model(state, object, used)).collect(),
        inputs: inputs(&job.spec).into_iter().chain(first_checkpoint(&job.spec)).collect(),
        rerun_of: marked(annotation::RERUN_OF),
        warnings: warnings(job, &templates),
    })
}

/// Returns an object's manifest with only its labels and annotations.
pub fn head_of(object: &Object) -> Value {
    let text = object.document.metadata_text(&object.key.name, &object.meta.uid.to_string());
    json!({"metadata": render::tree(&text)})
}

/// Describes one version of a dataset.
pub fn used_data(data: &DataUse) -> UsedData {
    UsedData {
        name: data.dataset.to_string(),
        version: data.version.to_string(),
        digest: data.digest.to_string(),
        ..UsedData::default()
    }
}

fn command(program: Container<'_>, head: &Value) -> Vec<String> {
    let lists = ["command", "args"].into_iter().filter_map(|list| program.0[list].as_array());
    let mut words = Vec::from_iter(lists.flatten().filter_map(Value::as_str).map(unescaped));
    // The launcher of chosen indexes comes before that of a sweep.
    let annotations = &head["metadata"]["annotations"];
    let launchers = [
        annotations[annotation::INDEXES].as_str(),
        annotations[annotation::SWEEP].as_str().and(Some("sweep")),
    ];
    for name in launchers.into_iter().flatten() {
        if words.len() > LAUNCHER_WORDS && words[0] == "/bin/sh" && words[LAUNCHER_WORDS - 1] == name {
            words.drain(..LAUNCHER_WORDS);
        }
    }
    batch_script(&words).unwrap_or(words)
}

/// Returns a command that runs only the user's script, if `muster sbatch` has put its launcher around one.
fn batch_script(words: &[String]) -> Option<Vec<String>> {
    let [_shell, _flag, launcher, name, script, interpreter, option, arguments @ ..] = words else {
        return None;
    };
    if name != "sbatch" || !launcher.starts_with(OWN_CODE) {
        return None;
    }
    let mut command = vec![interpreter.clone()];
    command.extend(option.split_whitespace().map(str::to_owned));
    command.extend(["-c".to_owned(), script.clone(), name.clone()]);
    command.extend_from_slice(arguments);
    Some(command)
}

/// Kubernetes reads `$$` as `$`.
fn unescaped(text: &str) -> String {
    text.replace("$$", "$")
}

fn variables(program: Container<'_>) -> Vec<JobVariable> {
    let mut all = Vec::new();
    for from in program.0["envFrom"].as_array().into_iter().flatten() {
        let name = format!("{}*", from["prefix"].as_str().unwrap_or_default());
        all.push(JobVariable { name, source: source(from), ..JobVariable::default() });
    }
    for variable in program.variables() {
        let name = variable["name"].as_str().unwrap_or_default().to_owned();
        let source = source(&variable["valueFrom"]);
        let value = source.is_none().then(|| unescaped(variable["value"].as_str().unwrap_or_default()));
        all.push(JobVariable { name, value, source, is_gone: false });
    }
    all
}

fn source(from: &Value) -> Option<String> {
    let kinds = [
        ("secretRef", "name", "secret/"),
        ("secretKeyRef", "name", "secret/"),
        ("configMapRef", "name", "configmap/"),
        ("configMapKeyRef", "name", "configmap/"),
        ("fieldRef", "fieldPath", ""),
        ("resourceFieldRef", "resource", ""),
        ("fileKeyRef", "path", "file "),
    ];
    kinds.into_iter().find_map(|(reference, field, kind)| {
        let name = from[reference][field].as_str()?;
        let optional = if from[reference]["optional"] == true { "optional " } else { "" };
        Some(format!("{optional}{kind}{name}"))
    })
}

fn images(templates: &[Template<'_>], reported: &[ImageDigest]) -> Vec<UsedImage> {
    let mut containers = Vec::new();
    for (position, template) in (0..).zip(templates) {
        let named = template
            .main_containers()
            .chain(template.init_containers())
            .filter(|it| template.names_its_image() || it.image() != Some(PLACEHOLDER_IMAGE));
        containers.extend(named.map(|container| (position, container)));
    }
    let mut images: Vec<UsedImage> = Vec::new();
    for (position, container) in containers {
        let Some(name) = container.image() else { continue };
        let at = images.iter().position(|image| image.name == name).unwrap_or(images.len());
        if at == images.len() {
            images.push(UsedImage { name: name.to_owned(), digests: Vec::new() });
        }
        let own =
            reported.iter().filter(|it| it.template == position && container.name() == Some(&it.container));
        for digest in own.map(|it| it.digest.to_string()) {
            if !images[at].digests.contains(&digest) {
                images[at].digests.push(digest);
            }
        }
    }
    images
}

fn datasets(state: &State, object: &Object, spec: &JobSpec) -> Vec<UsedData> {
    let is_input = |data: &DataUse| spec.inputs().iter().any(|input| input.data == *data);
    let fixed = spec.constraints.data_versions.iter().filter(|data| !is_input(data));
    // Muster knows no version of a dataset whose files it does not carry.
    let named = state.placement_of(object).into_iter().flat_map(|options| &options.datasets);
    let others = named.filter(|name| spec.constraints.data_version(name).is_none());
    fixed
        .map(used_data)
        .chain(others.map(|name| UsedData { name: name.to_string(), ..UsedData::default() }))
        .collect()
}

fn model(state: &State, job: &Object, used: &ModelUse) -> UsedData {
    let model = state.model(&job.key.namespace, &used.model);
    let version = model.and_then(|model| model.version(used.version.parse().ok()?));
    // A model that was deleted and made again has other files under the same numbers.
    let read = version.filter(|version| version.at <= job.meta.created);
    UsedData {
        name: used.model.to_string(),
        version: used.version.to_string(),
        digest: read.map(|version| version.content.digest.to_string()).unwrap_or_default(),
        ..UsedData::default()
    }
}

fn inputs(spec: &JobSpec) -> Vec<UsedData> {
    let Some(chain) = &spec.rules.chain else { return Vec::new() };
    let mut all = Vec::new();
    for input in &chain.inputs {
        let writer = chain.after.iter().find(|dependency| dependency.input.as_ref() == Some(&input.name));
        let job = writer.map(|dependency| dependency.job_name());
        all.push(UsedData { name: input.name.to_string(), job, ..used_data(&input.data) });
    }
    for awaited in chain.unmet() {
        let Some(name) = &awaited.input else { continue };
        all.push(UsedData { name: name.to_string(), job: Some(awaited.job_name()), ..UsedData::default() });
    }
    all
}

/// Names the job from whose checkpoint this one has started. Its digest is not recorded.
fn first_checkpoint(spec: &JobSpec) -> Option<UsedData> {
    let source = spec.checkpoint_dir()?.source.as_ref()?;
    let (.., kind) = kinds::WORK.into_iter().find(|(known, ..)| **known == *source.kind)?;
    let job = format!("{}/{}", kind.to_lowercase(), source.name);
    Some(UsedData { name: "the checkpoint".to_owned(), job: Some(job), ..UsedData::default() })
}

fn warnings(job: &Job, templates: &[Template<'_>]) -> Vec<String> {
    let mut warnings = Vec::new();
    if templates.iter().flat_map(|template| template.main_containers()).count() > 1 {
        warnings.push("the command and the variables are those of the first container".to_owned());
    }
    if job.images.len() >= ImageDigest::PER_JOB_MAX {
        warnings.push(format!("only the first {} digests of images are recorded", ImageDigest::PER_JOB_MAX));
    }
    warnings
}
