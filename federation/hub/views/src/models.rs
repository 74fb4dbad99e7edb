//! Shows models as the API's answers.

use muster_admission::TEMPLATE_MODELS;
use muster_api::models as api;
use muster_api::words::AliasAction;
use muster_core::State;
use muster_kubeapi::access::Visibility;
use muster_kubeapi::kinds::{annotation, model_uses, render};
use muster_model::{
    AliasMove, DataUse, Key, Lineage, Model, ModelAlias, ModelUse, ModelVersion, annotation, kinds,
};

use crate::names;
use crate::provenance::{self, Stock};

const USERS_MAX: usize = 20;
const CRON_JOB_MODELS: &str = "/spec/jobTemplate/metadata/annotations/muster.sh~1models";

pub fn summary(key: &Key, model: &Model) -> api::ModelSummary {
    let newest = model.versions.last();
    api::ModelSummary {
        namespace: key.namespace.to_string(),
        name: key.name.to_string(),
        versions: model.versions.len() as u32,
        latest: newest.map(|version| version.number),
        registered: newest.map(|version| version.at.to_string()),
        aliases: model.aliases.iter().filter_map(alias).collect(),
    }
}

/// `jobs` are those that the user may read.
pub fn detail(state: &State, key: &Key, model: &Model, jobs: &Visibility) -> api::ModelDetail {
    let owners = template_users(state, key);
    let stock = Stock::new(state, &key.namespace);
    let mut versions = Vec::new();
    for stored in &model.versions {
        let owners = owners.iter().filter(|(number, _)| *number == stored.number).map(|(_, owner)| owner);
        let readers = state.model_users(key, stored.number).filter(|job| !job.is(kinds::SHARE));
        let used_by = owners.chain(readers).take(USERS_MAX).map(reference).collect();
        let lineage = stored.content.lineage.as_ref().map(|made| lineage(made, &stock, jobs));
        versions.push(api::ModelVersion { lineage, ..version(key, model, stored, used_by) });
    }
    api::ModelDetail {
        namespace: key.namespace.to_string(),
        name: key.name.to_string(),
        aliases: model.aliases.iter().filter_map(alias).collect(),
        versions,
        history: model.history.iter().map(alias_move).collect(),
    }
}

/// Returns the objects whose future jobs name a version of this model by its number.
pub fn template_users(state: &State, model: &Key) -> Vec<(u32, Key)> {
    let mut users = Vec::new();
    for (kind, pointer) in [
        (kinds::DEPLOYMENT, Some(TEMPLATE_MODELS)),
        (kinds::CRON_JOB, Some(CRON_JOB_MODELS)),
        (kinds::LEADER_WORKER_SET, None),
    ] {
        for owner in state.in_namespace(kind, &model.namespace) {
            let text = match pointer {
                Some(pointer) => {
                    render::body(&owner).pointer(pointer).and_then(|text| text.as_str()).map(str::to_owned)
                }
                None => annotation(&owner, annotation::MODELS),
            };
            let uses = model_uses(&text.unwrap_or_default()).unwrap_or_default();
            let number =
                uses.iter().find(|used| used.model == model.name).and_then(|used| used.version.parse().ok());
            users.extend(number.map(|number: u32| (number, owner.key.clone())));
        }
    }
    users
}

/// Names an object as kubectl does, such as `deployment/web`.
pub fn reference(key: &Key) -> String {
    format!("{}/{}", names::object_ref(key).kind.to_lowercase(), key.name)
}

fn version(key: &Key, model: &Model, version: &ModelVersion, used_by: Vec<String>) -> api::ModelVersion {
    let content = &version.content;
    let aliases = model.aliases.iter().filter(|alias| alias.version() == Some(version.number));
    api::ModelVersion {
        version: version.number,
        aliases: aliases.map(|alias| alias.name.to_string()).collect(),
        digest: content.digest.to_string(),
        bytes: content.size_bytes,
        dataset: ModelUse::numbered(&key.name, version.number).dataset().to_string(),
        url: content.url.as_ref().map(ToString::to_string),
        metrics: content
            .metrics
            .iter()
            .map(|metric| (metric.name.to_string(), metric.value.to_string()))
            .collect(),
        registered: version.at.to_string(),
        registered_by: version.by.to_string(),
        lineage: None,
        pipeline_run: content.pipeline_run.as_ref().map(ToString::to_string),
        used_by,
    }
}

fn lineage(lineage: &Lineage, stock: &Stock<'_>, jobs: &Visibility) -> api::ModelLineage {
    let dataset = |data: &DataUse| api::LineageDataset {
        name: data.dataset.to_string(),
        version: data.version.to_string(),
        digest: data.digest.to_string(),
    };
    api::ModelLineage {
        kind: names::object_ref(&lineage.job).kind,
        job: lineage.job.name.to_string(),
        run: Key::run(&lineage.job, lineage.epoch).name.to_string(),
        cluster: lineage.member.to_string(),
        user: lineage.user.as_ref().map(ToString::to_string),
        images: lineage.images.iter().map(ToString::to_string).collect(),
        workdir: lineage.workdir.map(|digest| digest.to_string()),
        datasets: lineage.inputs.iter().map(dataset).collect(),
        provenance: provenance::of_version(lineage, stock, jobs),
    }
}

fn alias(alias: &ModelAlias) -> Option<api::ModelAlias> {
    Some(api::ModelAlias {
        name: alias.name.to_string(),
        version: alias.version()?,
        previous: alias.previous(),
    })
}

fn alias_move(record: &AliasMove) -> api::AliasMove {
    let action = match record.to {
        None => AliasAction::Delete,
        Some(_) if record.is_rollback => AliasAction::Rollback,
        Some(_) => AliasAction::Promote,
    };
    api::AliasMove {
        alias: record.alias.to_string(),
        action,
        from: record.from,
        to: record.to,
        user: record.by.to_string(),
        time: record.at.to_string(),
    }
}
