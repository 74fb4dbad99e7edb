//! Finds the files of a job that become a model: a pod's outputs, or a path in its working folder.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use muster_api::models::RegisterRequest;
use muster_model::result_path;

use crate::client::Api;
use crate::exit::Failure;
use crate::verbs::data::output_list::index_of;
use crate::verbs::follow::ranking::Ranking;
use crate::verbs::follow::tracked_job::{check_outputs, outcome};
use crate::verbs::input::pick::JobName;
use crate::verbs::input::run_name::RunName;
use crate::verbs::jobs::run::metrics;
use crate::verbs::jobs::run::outputs::{Outputs, read_job};
use crate::verbs::print::screen::{harmless, warn};

/// The stored files of a new version.
pub(super) struct ModelFiles {
    /// A tree with the files, or with `path` any tree of their pod.
    pub tree: String,
    pub path: Option<String>,
    /// The trees that may have its `metrics.json`, each with the folder in which to look.
    pub metrics_in: Vec<(String, PathBuf)>,
}

impl ModelFiles {
    pub fn whole(tree: String) -> ModelFiles {
        ModelFiles { metrics_in: vec![(tree.clone(), PathBuf::new())], tree, path: None }
    }
}

/// Returns the files of the pod with this index, or of the only one that has some.
pub(super) async fn of_pod(
    api: &Api,
    reference: &str,
    index: Option<&str>,
    path: Option<&str>,
) -> Result<ModelFiles, Failure> {
    let RunName { job, index: named } = RunName::parse(reference, &api.namespace)?;
    if named.is_some() && index.is_some() {
        return Err(Failure::usage(format!("--index: {reference} names an index already; leave one out")));
    }
    let index = named.map(|index| index.to_string()).or(index.map(str::to_owned));
    // The right to register a model does not include that to read the job.
    let object = read_job(api, &job).await.unwrap_or_default();
    let outputs = if index.is_none() {
        // The one pod with stored outputs need not be the one with the model.
        check_outputs(&job, &object)?;
        Outputs::ask(api, &job, &object).await?
    } else {
        Outputs::ask_with_inherited(api, &job, &object).await?
    };
    outputs.print_warnings(api, &job, &object).await;
    let slot = index.map(|index| slot_of(&outputs, index)).transpose();
    let files = slot.and_then(|slot| choose(&outputs, slot.as_deref(), path));
    files.map_err(|problem| Failure::negative(format!("{job} {problem}; see `muster outputs {job} --list`")))
}

/// Users name the index that the program saw, and a retry stores its files under another.
fn slot_of(outputs: &Outputs, index: String) -> Result<String, &'static str> {
    let Ok(original) = index.parse() else { return Ok(index) };
    let position = outputs.indexes.position(original).ok_or("has no such index")?;
    Ok(position.to_string())
}

/// Returns the files of a sweep's best index, and its value.
pub(super) async fn best(
    api: &Api,
    reference: &str,
    ranking: &Ranking,
    path: Option<&str>,
) -> Result<(ModelFiles, BTreeMap<String, String>), Failure> {
    let job = JobName::parse(reference, &api.namespace);
    let object = read_job(api, &job).await?;
    if !object.is_null() && outcome(&object).is_none() {
        return Err(Failure::negative(format!(
            "--best: {reference} has not ended; run `muster wait` first, or use --index"
        )));
    }
    check_outputs(&job, &object)?;
    let mut outputs = Outputs::ask_with_inherited(api, &job, &object).await?;
    outputs.items.retain(|item| item.exit_code == Some(0));
    outputs.kept.extras.retain(|item| item.exit_code == Some(0));
    let mut found = metrics::read(&outputs, &BTreeMap::new()).await;
    let mut indexes = Vec::from_iter(outputs.items.iter().filter_map(index_of));
    indexes.extend(outputs.kept.slots().into_iter().filter_map(|slot| slot.parse::<u32>().ok()));
    ranking.complete(api, &job, &indexes, &mut found).await?;
    let scores: BTreeMap<u32, f64> =
        indexes.into_iter().filter_map(|index| Some((index, ranking.value(index, &found)?))).collect();
    let metric = &ranking.metric;
    let lacking = outputs.items.iter().filter_map(index_of).filter(|index| !scores.contains_key(index));
    if let count @ 1.. = lacking.count() {
        warn(&format!("muster: warning: --best: found no finite {metric} for {count} of the indexes"));
    }
    let Some((index, value)) =
        scores.iter().min_by(|one, other| ranking.compare(Some(*one.1), Some(*other.1)))
    else {
        return Err(Failure::negative(format!(
            "--best: no successful index of {reference} has a finite {metric}; see `muster curves {reference}`"
        )));
    };
    let slot = index.to_string();
    outputs.items.retain(|item| item.slot == slot);
    outputs.kept.extras.retain(|item| item.slot == slot);
    let pods = Vec::from_iter(outputs.items.iter().chain(&outputs.kept.extras).map(|item| item.pod.clone()));
    outputs.kept.dropped.retain(|pod, _| pods.contains(pod));
    outputs.print_warnings(api, &job, &object).await;
    let value = serde_json::json!(value).to_string();
    let label = harmless(&outputs.indexes.label(*index));
    warn(&format!("index {label} is the best of {}, with {metric} {value}", scores.len()));
    let files = choose(&outputs, Some(&slot), path)
        .map_err(|problem| Failure::negative(format!("{reference} {problem}")))?;
    Ok((files, BTreeMap::from_iter(RegisterRequest::fits(metric).then(|| (metric.clone(), value)))))
}

/// Without a path, outputs come first, and then the checkpoint folder. The error follows the job's name.
fn choose(outputs: &Outputs, index: Option<&str>, path: Option<&str>) -> Result<ModelFiles, &'static str> {
    let is_meant = |slot: &str| index.is_none_or(|index| index == slot);
    let own =
        Vec::from_iter(outputs.items.iter().filter(|item| item.exit_code == Some(0) && is_meant(&item.slot)));
    match (own.as_slice(), path) {
        ([one], None) => return Ok(ModelFiles::whole(one.tree.name.clone())),
        ([_, _, ..], None) => {
            return Err("has outputs of several pods, so choose one with --index or --best");
        }
        _ => {}
    }
    let kept = &outputs.kept;
    let places = kept.checkpoints.iter().filter_map(|item| Some((item, item.final_place.as_ref()?)));
    let mut checkpoints =
        Vec::from_iter(places.filter(|(_, place)| place.slot.is_empty() || is_meant(&place.slot)));
    let default = checkpoints.first().map_or(".", |(_, place)| &place.path);
    let path = result_path(path.unwrap_or(default))
        .map_err(|_| "has no such path; --path starts in its working folder")?;
    checkpoints.retain(|(_, place)| Path::new(&path).starts_with(&place.path));
    let mut anchors: BTreeMap<&str, &str> =
        checkpoints.iter().map(|(item, place)| (&*place.slot, &*item.tree.name)).collect();
    if anchors.is_empty() {
        let slots = kept.slots();
        let pods =
            kept.extras.iter().chain(own).filter(|item| item.exit_code == Some(0) && is_meant(&item.slot));
        let has_files = |slot: &str| slots.contains(slot) || (slots.len() == 1 && slots.contains(""));
        anchors.extend(pods.filter(|item| has_files(&item.slot)).map(|item| (&*item.slot, &*item.tree.name)));
    }
    let (slot, tree) = match anchors.pop_first() {
        None => return Err("has no such outputs of a successful pod"),
        Some(_) if !anchors.is_empty() => {
            return Err("has files of several pods, so choose one with --index or --best");
        }
        Some(only) => only,
    };
    let mut metrics_in = Vec::new();
    let folder = Path::new(if path == "." { "" } else { &path });
    for piece in kept.pieces(Some(slot)) {
        let within = folder.strip_prefix(&piece.path).ok();
        metrics_in.extend(within.map(|folder| (piece.tree.name.clone(), folder.to_owned())));
    }
    Ok(ModelFiles { tree: tree.to_owned(), path: Some(path), metrics_in })
}
