//! Working folders: sends the folder that a manifest names by its path, and puts its digest in that place.

use std::path::{Path, PathBuf};

use async_trait::async_trait;
use bytes::Bytes;
use indicatif::HumanBytes;
use muster_api::files::UploadRequest;
use muster_api::provenance::GitState;
use muster_api::routes;
use muster_files::{Error, Pack, Progress, Rules, Scan, WritePacks};
use muster_model::{ContentDigest, annotation};
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::client::Api;
use crate::exit::Failure;
use crate::verbs::data::files::{self, Bar};
use crate::verbs::input::pick::WORK;
use crate::verbs::print::screen::{harmless, warn};

/// Names of left-out files that a warning lists.
const NAMED_MAX: usize = 5;
const IGNORE_FILES: [&str; 2] = [".gitignore", ".musterignore"];

/// Files that a command names.
#[derive(Default)]
pub struct Names<'a> {
    /// Words of the command: a warning tells if one names a file that stays behind.
    pub needed: &'a [&'a str],
    /// Files whose values go into a Secret, and so must not reach the store.
    pub secret: &'a [PathBuf],
    /// Folders that are sent along, each as `.muster/NAME`.
    pub attached: &'a [PathBuf],
}

/// Accepts packs without storing them.
struct Nowhere;

#[async_trait]
impl WritePacks for Nowhere {
    async fn write(&self, _: &[(Pack, Bytes)]) -> Result<u64, Error> {
        Ok(0)
    }
}

/// Fails if the object depends on its files, and the hub would ignore them.
pub async fn check_hub(api: &Api, object: &Value) -> Result<(), Failure> {
    let annotations = annotations_pointer(object).and_then(|pointer| object.pointer(pointer));
    if muster_pod::Template::new(&object["spec"]["template"]).has_launcher() {
        return files::require_feature(api, "launchers", "launchers").await;
    }
    if annotations.is_some_and(|annotations| annotations[annotation::VOLUMES].is_string()) {
        return files::require_feature(api, "volumes", "named volumes").await;
    }
    if object["metadata"]["annotations"][annotation::HUB_ACCESS] == "true" {
        return files::require_feature(api, "hubAccess", "jobs with hub access").await;
    }
    if annotations.is_some_and(|annotations| annotations[annotation::CHECKPOINT_DIR].is_string()) {
        return files::require_route(api, routes::CHECKPOINTS.path, "checkpoint folders").await;
    }
    if annotations.is_some_and(|annotations| annotations[annotation::MODELS].is_string()) {
        return files::require_route(api, routes::MODELS.path, "models").await;
    }
    if needs_store(object) { files::require_store(api).await } else { Ok(()) }
}

/// Sends the object's working folder to its namespace, if it names one by a path. That path starts at `base`.
///
/// Returns the folder's git commit, for [`record_git`].
pub async fn send(
    api: &Api,
    object: &mut Value,
    base: &Path,
    names: &Names<'_>,
) -> Result<Option<GitState>, Failure> {
    let mut api = api.clone();
    if let Some(namespace) = object["metadata"]["namespace"].as_str() {
        namespace.clone_into(&mut api.namespace);
    }
    if !names.attached.is_empty() && local_path(object).is_none() {
        return Err(Failure::usage("--attach: a stored working folder cannot change; give --workdir a path"));
    }
    let Some(annotation) = local_path(object) else { return Ok(None) };
    let folder = folder_of(annotation, base);
    let mut scan = scan(&folder, names.attached).map_err(|failure| about(failure, &folder))?;
    for file in names.secret {
        scan.ignore(file);
    }
    if let Some(file) = names.needed.iter().find(|word| stays_behind(word, &folder, &scan)) {
        warn(&format!(
            "muster: warning: {} is not sent: an ignore file excludes it, or it is outside of the working folder",
            harmless(file)
        ));
    }
    let git = super::git::state(&folder, &scan);
    let digest = Box::pin(upload(&api, scan, &folder)).await.map_err(|failure| about(failure, &folder))?;
    *annotation = digest.into();
    Ok(git)
}

/// Writes the commit beside the working folder in an object or a patch of this kind. Without a commit, a patch removes it.
///
/// A patch that keeps the folder keeps its commit too, so applying the same files from a later commit changes nothing.
pub fn record_git(write: &mut Value, kind: &str, git: Option<&GitState>) {
    let annotations =
        annotations_pointer(&json!({"kind": kind})).and_then(|pointer| write.pointer_mut(pointer));
    let Some(annotations) = annotations.filter(|all| all.get(annotation::WORKDIR).is_some()) else { return };
    annotations[annotation::GIT_COMMIT] = json!(git.map(|git| &git.commit));
    annotations[annotation::GIT_DIRTY] = json!(git.map(|git| git.is_dirty.to_string()));
}

/// Like [`send`], but only computes the digest.
pub async fn hash(object: &mut Value, base: &Path) -> Result<(), Failure> {
    let Some(annotation) = local_path(object) else { return Ok(()) };
    let folder = folder_of(annotation, base);
    let scan = scan(&folder, &[]).map_err(|failure| about(failure, &folder))?;
    *annotation = digest_of(scan).await.map_err(|failure| about(failure, &folder))?.into();
    Ok(())
}

/// Returns the digest that a folder would have in the store.
pub async fn digest_of(scan: Scan) -> Result<String, Failure> {
    Ok(Box::pin(muster_files::upload(&Nowhere, scan, &|_| {})).await?.to_string())
}

/// Replaces a path with any digest. A plan depends only on whether there is a working folder.
pub fn assume_sent(object: &mut Value) {
    if let Some(annotation) = local_path(object) {
        *annotation = ContentDigest([0; 32]).to_string().into();
    }
}

/// Returns the JSON pointer to the annotations of the object's jobs.
fn annotations_pointer(object: &Value) -> Option<&'static str> {
    let kind = object["kind"].as_str()?;
    if kind == "CronJob" {
        return Some("/spec/jobTemplate/metadata/annotations");
    }
    if kind == "Deployment" {
        return Some("/spec/template/metadata/annotations");
    }
    let has_jobs =
        ["LeaderWorkerSet", "InferenceService"].contains(&kind) || WORK.iter().any(|work| work.kind == kind);
    has_jobs.then_some("/metadata/annotations")
}

fn needs_store(object: &Value) -> bool {
    let Some(annotations) = annotations_pointer(object).and_then(|pointer| object.pointer(pointer)) else {
        return false;
    };
    let has = |key: &str| annotations[key].as_str().is_some_and(|text| !text.is_empty());
    has(annotation::WORKDIR) || has(annotation::SETUP) || annotations[annotation::OUTPUTS] == "true"
}

/// Returns the annotation with the working folder, if it holds a path.
fn local_path(object: &mut Value) -> Option<&mut Value> {
    let annotations = annotations_pointer(object)?;
    let annotation = object.pointer_mut(annotations)?.get_mut(annotation::WORKDIR)?;
    let text = annotation.as_str()?;
    let is_path = !text.is_empty() && !text.starts_with("sha256:");
    is_path.then_some(annotation)
}

fn folder_of(annotation: &Value, base: &Path) -> PathBuf {
    base.join(annotation.as_str().unwrap_or_default())
}

fn about(failure: Failure, folder: &Path) -> Failure {
    failure.about(&format!("working folder {}", harmless(&folder.to_string_lossy())))
}

fn scan(folder: &Path, attached: &[PathBuf]) -> Result<Scan, Failure> {
    if folder.is_file() {
        return Err(Failure::input("this is a file; name the folder that contains it"));
    }
    let mut scan = Scan::of(folder, Rules::WORKDIR)?;
    for entry in scan.entries().filter(|entry| IGNORE_FILES.iter().any(|name| entry.name.ends_with(name))) {
        check_ignore_file(&folder.join(&entry.name))?;
    }
    scan.attach(attached, Rules::WORKDIR).map_err(|error| Failure::from(error).about("--attach"))?;
    for warning in &scan.warnings {
        warn(&format!("muster: warning: {warning}"));
    }
    if scan.entries().next().is_none() {
        warn("muster: warning: the working folder is empty, or ignore files exclude all of it");
    }
    if !scan.left_out.is_empty() {
        let count = scan.left_out.len();
        let names = scan.left_out[..count.min(NAMED_MAX)].join(", ");
        warn(&format!(
            "muster: warning: sockets, devices and links that leave the folder are not sent ({count}): {names}"
        ));
    }
    Ok(scan)
}

/// Refuses patterns in another encoding. The scan skips them, so the files that they name would be sent.
fn check_ignore_file(path: &Path) -> Result<(), Failure> {
    // A file that cannot be read fails the upload.
    let bytes = std::fs::read(path).unwrap_or_default();
    let text = String::from_utf8_lossy(&bytes);
    let mut lines = text.trim_start_matches('\u{feff}').lines();
    let is_garbled =
        |line: &str| !line.starts_with('#') && line.contains(['\0', char::REPLACEMENT_CHARACTER]);
    let Some(index) = lines.position(is_garbled) else { return Ok(()) };
    let path = harmless(&path.to_string_lossy());
    Err(Failure::input(format!("{path}: line {} is not UTF-8; save the file in that encoding", index + 1)))
}

/// Whether a relative path leads from the folder to a file that the scan does not have.
fn stays_behind(word: &str, folder: &Path, scan: &Scan) -> bool {
    let (Ok(file), Ok(folder)) = (folder.join(word).canonicalize(), folder.canonicalize()) else {
        return false;
    };
    let is_sent = file.strip_prefix(folder).is_ok_and(|name| scan.entries().any(|entry| entry.name == name));
    file.is_file() && !is_sent
}

async fn upload(api: &Api, scan: Scan, folder: &Path) -> Result<String, Failure> {
    let left_out = left_out(scan.ignored.clone());
    let bar = Bar::new("sending");
    let last = Mutex::new(Progress::default());
    let report = |progress: Progress| {
        bar.show(progress);
        *last.lock() = progress;
    };
    let stored = files::client(api).upload(scan, UploadRequest::default(), &report).await;
    drop(bar);
    let stored = stored?;
    let Progress { total_bytes, moved_bytes, .. } = last.into_inner();
    warn(&format!(
        "working folder {}: {}, {} sent",
        harmless(&folder.to_string_lossy()),
        HumanBytes(total_bytes),
        HumanBytes(moved_bytes)
    ));
    if !left_out.is_empty() {
        warn(&format!("left out: {left_out}"));
    }
    Ok(stored.name)
}

/// Lists ignored names. Outer ones and folders come first, and the caches of tools last.
fn left_out(mut names: Vec<String>) -> String {
    const SHOWN_MAX: usize = 10;
    names.sort_by_cached_key(|name| {
        let is_cache = name.ends_with("__pycache__/") || name.ends_with("_cache/");
        (is_cache, Path::new(name).iter().count(), !name.ends_with('/'), name.clone())
    });
    let others = names.split_off(names.len().min(SHOWN_MAX));
    if !others.is_empty() {
        names.push(format!("and {} more", others.len()));
    }
    names.join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn job(kind: &str, workdir: &str) -> Value {
        json!({"kind": kind, "metadata": {"annotations": {muster_model::annotation::WORKDIR: workdir}}})
    }

    #[test]
    fn only_paths_of_jobs_and_their_templates_are_sent() {
        let cron_job = json!({"kind": "CronJob", "spec": {"jobTemplate": job("", "src")}});
        for (mut object, is_sent) in [
            (job("Job", "."), true),
            (job("LeaderWorkerSet", "."), true),
            (cron_job, true),
            (job("Job", "sha256:00"), false),
            (job("Job", ""), false),
            (job("ConfigMap", "."), false),
            (json!({"kind": "Job"}), false),
        ] {
            assert_eq!(local_path(&mut object).is_some(), is_sent, "{object}");
        }
    }

    #[test]
    fn only_optional_outputs_do_without_the_store() {
        for (key, value, want) in [
            (muster_model::annotation::WORKDIR, ".", true),
            (muster_model::annotation::SETUP, "make", true),
            (muster_model::annotation::OUTPUTS, "true", true),
            (muster_model::annotation::OUTPUTS, "if-supported", false),
        ] {
            let object = json!({"kind": "Job", "metadata": {"annotations": {key: value}}});
            assert_eq!(needs_store(&object), want, "{object}");
        }
    }

    #[test]
    fn an_ignore_file_is_obeyed_or_refused_in_any_encoding() {
        for name in IGNORE_FILES {
            for (bytes, is_obeyed) in [
                (&b"\xef\xbb\xbf*.key\r\n"[..], true),
                (b"# caf\xe9\n*.key", true),
                (b"caf\xe9\n*.key", false),
                (b"\xff\xfe*\0.\0k\0e\0y\0", false),
            ] {
                let folder = tempfile::tempdir().unwrap();
                std::fs::write(folder.path().join(name), bytes).unwrap();
                std::fs::write(folder.path().join("a.key"), "").unwrap();
                match scan(folder.path(), &[]) {
                    Ok(scan) => {
                        assert!(is_obeyed && stays_behind("./a.key", folder.path(), &scan), "{bytes:?}");
                        assert!(!stays_behind(name, folder.path(), &scan));
                    }
                    Err(failure) => {
                        assert!(
                            !is_obeyed && failure.to_string().contains("line 1 is not UTF-8"),
                            "{failure}"
                        );
                    }
                }
            }
        }
    }

    #[tokio::test]
    async fn a_huge_file_is_refused_by_name_unless_it_is_ignored() {
        let folder = tempfile::tempdir().unwrap();
        std::fs::File::create(folder.path().join("huge.bin")).unwrap().set_len(50 << 30).unwrap();
        let mut object = job("Job", ".");
        let said = hash(&mut object, folder.path()).await.unwrap_err().to_string();
        assert!(said.contains("huge.bin") && said.contains(".musterignore"), "{said}");

        std::fs::write(folder.path().join(".musterignore"), "*.bin\n").unwrap();
        hash(&mut object, folder.path()).await.unwrap();
        assert!(local_path(&mut object).is_none());
    }
}
