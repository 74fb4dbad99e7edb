//! The actions on the runs of pipelines, and on models.

use muster_api::actions::{ActionsQuery, OfferedAction};
use muster_api::models::AliasRequest;
use muster_api::{routes, to_json};
use muster_kubeapi::kinds::{StoredKind, render};
use muster_kubeapi::manifests::pipeline_run;
use muster_model::{Key, Model, ModelAlias, Object, kinds};

use super::offer::{Asker, offer};
use super::requests;
use crate::names;

/// The alias that a promotion suggests for a model without any.
const FIRST_ALIAS: &str = "production";

/// Offers to retry a run that has failed or was stopped.
pub fn of_pipeline_run(asker: &Asker<'_>, run: &Object) -> Option<OfferedAction> {
    let namespace = &run.key.namespace;
    let kind = StoredKind::of(&run.key.kind)?;
    let earlier = render::value(kind, run);
    let phase = earlier["status"]["phase"].as_str()?;
    let may_create = asker.may("create", &Key::new(kinds::PIPELINE_RUN, namespace, ""));
    if matches!(phase, "Running" | "Succeeded") || !may_create {
        return None;
    }
    let collection = names::collection_path(&kind.resource, namespace);
    let path = format!("{collection}?fieldManager={}", requests::MANAGER);
    let effects = vec![
        "A new run starts with the same pipeline and parameters.".to_owned(),
        "It reuses the steps that have succeeded, as long as their outputs are stored, and runs the others."
            .to_owned(),
    ];
    Some(offer("retry", "Retry", requests::post(path, pipeline_run::retry_of(&earlier, None)), effects))
}

/// Offers to give a version an alias.
pub fn of_model(asker: &Asker<'_>, object: &Object, query: &ActionsQuery) -> Option<OfferedAction> {
    let key = &object.key;
    let model = object.model().filter(|_| asker.may("promote", key))?;
    let mut numbers = model.versions.iter().map(|version| version.number);
    let version = numbers.rfind(|number| query.version.is_none_or(|wanted| wanted == u64::from(*number)))?;
    let alias = query.alias.as_deref().unwrap_or_else(|| suggested_alias(model, version));
    let present = model.alias(alias).and_then(ModelAlias::version);
    let reference = format!("`{}@{alias}`", key.name);
    let effects = match present {
        None => vec![format!("The new alias {reference} names version {version}.")],
        Some(from) if from == version => vec![format!("{reference} is version {version} already.")],
        Some(from) => vec![
            format!("{reference} moves from version {from} to version {version}."),
            "New jobs that name the alias get this version, and services that follow it roll out.".to_owned(),
            format!("`muster model rollback {} --alias {alias} -n {}` undoes this.", key.name, key.namespace),
        ],
    };
    let body = AliasRequest { version: Some(version), expected: present, rollback: false };
    let request =
        requests::post(routes::MOVE_ALIAS.uri(&[&key.namespace, &key.name, alias], &()), to_json(&body));
    let promotion = offer("promote", &format!("Promote version {version}"), request, effects);
    Some(OfferedAction { choice: Some(alias.to_owned()), ..promotion })
}

fn suggested_alias(model: &Model, version: u32) -> &str {
    let elsewhere =
        model.aliases.iter().find(|alias| alias.version().is_some_and(|present| present != version));
    elsewhere.map_or(FIRST_ALIAS, |alias| &*alias.name)
}
