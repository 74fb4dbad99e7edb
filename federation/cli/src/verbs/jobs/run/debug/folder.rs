//! Builds the working folder of `muster debug`: the code, and over it the files that the earlier pod has stored.
//!
//! It is stored before the job exists. No GPU waits for the transfer, and the image needs no program for it.

use std::path::Path;

use indicatif::HumanBytes;
use muster_api::files::{PodOutput, PodPart, UploadRequest};
use muster_files::{Client, Manifest, Rules, Scan, download_exactly};
use muster_model::annotation;
use muster_pod::Template;
use serde_json::{Value, json};

use crate::exit::Failure;
use crate::verbs::data::files::Bar;
use crate::verbs::follow::tracked_job::outcome;
use crate::verbs::jobs::run::outputs::Outputs;
use crate::verbs::jobs::run::repeat::origin::Origin;
use crate::verbs::jobs::run::repeat::tree::{annotated, annotations};
use crate::verbs::print::screen::warn;

/// The place of the earlier outputs. In `$MUSTER_OUTPUT`, they would count as results of the new job.
const OUTPUTS: &str = ".muster/outputs";

/// A stored tree, and its place in the folder.
struct Layer {
    tree: String,
    manifest: Manifest,
    place: &'static str,
}

pub async fn add_stored_files(origin: &Origin, mut outputs: Outputs, job: &mut Value) -> Result<(), Failure> {
    if let Some(index) = origin.run.index {
        outputs.select(&[index].into_iter().collect());
    }
    outputs.print_warnings(&origin.api, &origin.run.job, &origin.job).await;
    let mut layers = Vec::new();
    if let Some(code) = annotated(job, annotation::WORKDIR) {
        layers.push(Layer::read(&outputs.client, code, "").await?);
    }
    let code_layers = layers.len();
    // Without a folder of its own, a program starts in that of its image, and so must the shell.
    let takes_folder = code_layers > 0 || !Template::new(&job["spec"]["template"]).names_its_image();
    for item in stored_trees(origin, &outputs) {
        // A batch script's outputs are its changes to the folder.
        let place = if item.part.is_some() || origin.is_batch_script() { "" } else { OUTPUTS };
        let layer = Layer::read(&outputs.client, &item.tree.name, place).await?;
        if layer.manifest.entries().iter().all(|entry| entry.name == Path::new(&item.log)) {
            continue;
        }
        let obstacle = if takes_folder || item.part.is_some() {
            layer.excess(&layers)
        } else {
            Some("the job has no working folder")
        };
        announce(origin, &layer, obstacle);
        layers.extend(obstacle.is_none().then_some(layer));
    }
    if layers.len() > code_layers {
        annotations(job)[annotation::WORKDIR] = json!(Box::pin(combine(&outputs.client, layers)).await?);
        if annotated(job, annotation::GIT_COMMIT).is_some() {
            annotations(job)[annotation::GIT_DIRTY] = json!("true");
        }
    }
    Ok(())
}

/// Returns the trees of one pod, the most wanted first. Of several pods without an index, a failed one counts.
fn stored_trees<'a>(origin: &Origin, outputs: &'a Outputs) -> Vec<&'a PodOutput> {
    let mut trees = Vec::from_iter(outputs.kept.extras.iter().chain(&outputs.items));
    let Some(chosen) = trees.iter().copied().max_by_key(|item| item.exit_code != Some(0)) else {
        let reason = if outcome(&origin.job).is_some() { ", or they have expired" } else { " yet" };
        warn(&format!("muster: warning: {} has stored no files{reason}", origin.run));
        return trees;
    };
    trees.retain(|item| item.slot == chosen.slot && item.part != Some(PodPart::Log));
    trees
}

fn announce(origin: &Origin, layer: &Layer, obstacle: Option<&str>) {
    let size = HumanBytes(layer.manifest.bytes());
    let (noun, place) =
        if layer.place.is_empty() { ("kept files", "the working folder") } else { ("outputs", layer.place) };
    match obstacle {
        None => warn(&format!("its {noun} ({size}) are in {place}")),
        Some(reason) => warn(&format!(
            "muster: warning: its {noun} ({size}) are left out, because {reason}; `muster outputs {}` fetches them",
            origin.run.job.arguments()
        )),
    }
}

impl Layer {
    async fn read(client: &Client, tree: &str, place: &'static str) -> Result<Layer, Failure> {
        let manifest = client.tree(tree).await?.manifest().await?;
        Ok(Layer { tree: tree.to_owned(), manifest, place })
    }

    /// Returns a reason if it does not fit on top of the others.
    fn excess(&self, others: &[Layer]) -> Option<&'static str> {
        let all = others.iter().chain([self]).map(|layer| &layer.manifest);
        let bytes: u64 = all.clone().map(Manifest::bytes).sum();
        let entries: usize = all.map(|manifest| manifest.entries().len()).sum();
        let is_too_large = bytes > Rules::WORKDIR.bytes_max || entries > Rules::WORKDIR.entries_max;
        is_too_large.then_some("a working folder holds at most 1 GiB and 100,000 files")
    }
}

/// Stores the layers as one tree, and returns its digest.
async fn combine(client: &Client, layers: Vec<Layer>) -> Result<String, Failure> {
    let scratch = tempfile::tempdir().map_err(|error| {
        Failure::state(format!("a temporary folder for the job's files: {error}; set TMPDIR"))
    })?;
    let bar = Bar::new("files");
    let report = |progress| bar.show(progress);
    for layer in layers {
        let tree = client.tree(&layer.tree).await?;
        download_exactly(&tree, layer.manifest, &scratch.path().join(layer.place), &report).await?;
    }
    let scan = Scan::of(scratch.path(), Rules::EVERYTHING)?;
    Ok(client.upload(scan, UploadRequest::default(), &report).await?.name)
}
