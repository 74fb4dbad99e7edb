//! The tables of `muster model`.

use indicatif::HumanBytes;
use muster_api::models::{AliasMove, ModelLineage, ModelSummary, ModelVersion};

use crate::verbs::follow::provenance;
use crate::verbs::print::grid::{grid, pairs};
use crate::verbs::print::screen::harmless;

pub fn models(models: &[ModelSummary]) -> String {
    if models.is_empty() {
        return "There are no models; `muster model register` creates one.\n".to_owned();
    }
    let row = |model: &ModelSummary| {
        let aliases = model.aliases.iter().map(|alias| format!("{}={}", alias.name, alias.version));
        vec![
            model.namespace.clone(),
            model.name.clone(),
            cell(model.latest),
            cell(aliases),
            cell(&model.registered),
        ]
    };
    grid(&["NAMESPACE", "NAME", "LATEST", "ALIASES", "REGISTERED"], &Vec::from_iter(models.iter().map(row)))
}

pub fn versions(versions: &[ModelVersion]) -> String {
    let row = |version: &ModelVersion| {
        vec![
            version.version.to_string(),
            cell(&version.aliases),
            HumanBytes(version.bytes).to_string(),
            source(version),
            version.registered.clone(),
            metrics(version),
        ]
    };
    grid(
        &["VERSION", "ALIASES", "SIZE", "FROM", "REGISTERED", "METRICS"],
        &Vec::from_iter(versions.iter().map(row)),
    )
}

pub fn history(moves: &[AliasMove]) -> String {
    if moves.is_empty() {
        return "The model has had no alias; `muster model promote` sets one.\n".to_owned();
    }
    let row = |one: &AliasMove| {
        vec![
            one.time.clone(),
            one.alias.clone(),
            one.action.to_string(),
            cell(one.from),
            cell(one.to),
            harmless(&one.user),
        ]
    };
    grid(&["TIME", "ALIAS", "ACTION", "FROM", "TO", "USER"], &Vec::from_iter(moves.iter().map(row)))
}

pub fn lineage(name: &str, version: &ModelVersion) -> String {
    let mut lines = vec![
        ("Version", format!("{name}@{}", version.version)),
        ("Aliases", cell(&version.aliases)),
        ("Digest", version.digest.clone()),
        ("Metrics", metrics(version)),
        ("Registered", format!("{} by {}", version.registered, harmless(&version.registered_by))),
        ("From", source(version)),
    ];
    lines.extend(version.pipeline_run.as_ref().map(|run| ("Pipeline run", format!("pipelinerun/{run}"))));
    if let Some(lineage) = &version.lineage {
        lines.push(("Attempt", format!("run/{} on {}", lineage.run, lineage.cluster)));
        lines.push(("User", cell(&lineage.user)));
        lines.extend(lineage.provenance.as_ref().map_or_else(|| older_rows(lineage), provenance::rows));
    }
    lines.push(("Used by", cell(&version.used_by)));
    pairs(&lines)
}

/// Describes a version that an older hub has registered.
fn older_rows(lineage: &ModelLineage) -> Vec<(&'static str, String)> {
    let datasets =
        lineage.datasets.iter().map(|data| format!("{} {} ({})", data.name, data.version, data.digest));
    vec![
        ("Images", cell(&lineage.images)),
        ("Working folder", cell(&lineage.workdir)),
        ("Datasets", cell(datasets)),
    ]
}

fn source(version: &ModelVersion) -> String {
    match (&version.lineage, &version.pipeline_run) {
        (Some(lineage), _) => format!("{}/{}", lineage.kind.to_lowercase(), lineage.job),
        (None, Some(run)) => format!("pipelinerun/{run}"),
        (None, None) => harmless(version.url.as_deref().unwrap_or("a folder")),
    }
}

fn metrics(version: &ModelVersion) -> String {
    cell(version.metrics.iter().map(|(name, value)| format!("{name}={value}")))
}

fn cell(items: impl IntoIterator<Item = impl ToString>) -> String {
    let texts: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    if texts.is_empty() { "<none>".to_owned() } else { harmless(&texts.join(", ")) }
}
