//! Models and their commands.

use muster_model::{
    AliasMove, Inputs, Lineage, Model, ModelAlias, ModelCommand, ModelContent, ModelMetric, ModelStep,
    ModelUse, ModelVersion, MoveAlias, RegisterModel,
};

use super::FieldError;
use super::durable::{Durable, value};
use super::pb::{self, model_step};

durable_structs! {
    Model => Model { last_number: last_number, versions: versions, aliases: aliases, history: history }
    ModelVersion => ModelVersion { number: number, at: at_ms, by: by, content: content required }
    ModelContent => ModelContent {
        digest: digest,
        size_bytes: size_bytes,
        allowed_regions: allowed_regions,
        url: url,
        metrics: metrics,
        lineage: lineage,
        pipeline_run: pipeline_run added,
    }
    ModelMetric => ModelMetric { name: name, value: value }
    Lineage => Lineage {
        job: job required,
        epoch: epoch,
        member: member,
        user: user,
        images: images,
        workdir: workdir,
        inputs: inputs,
        provenance: provenance added,
    }
    Inputs => Inputs { data: data }
    ModelAlias => ModelAlias { name: name, versions: versions }
    AliasMove => AliasMove { alias: alias, from: from, to: to, is_rollback: is_rollback, by: by, at: at_ms }
    ModelUse => ModelUse { model: model, version: version, mount: mount }
    ModelCommand => ModelCommand { model: model required, principal: principal, step: step required }
    RegisterModel => RegisterModel { tree: tree, content: content required }
    MoveAlias => MoveAlias { alias: alias, expected: expected, to: to, is_rollback: is_rollback }
}

impl Durable for ModelStep {
    type Form = pb::ModelStep;

    fn form(&self) -> pb::ModelStep {
        let step = match self {
            ModelStep::Register(one) => model_step::Step::Register(one.form()),
            ModelStep::Move(one) => model_step::Step::MoveAlias(one.form()),
            ModelStep::DeleteVersion(number) => model_step::Step::DeleteVersion(*number),
            ModelStep::Delete => model_step::Step::Delete(model_step::Whole {}),
        };
        pb::ModelStep { step: Some(step) }
    }

    fn read(form: pb::ModelStep) -> Result<ModelStep, FieldError> {
        Ok(match form.step.ok_or_else(|| FieldError::missing("step"))? {
            model_step::Step::Register(one) => ModelStep::Register(value("register", one)?),
            model_step::Step::MoveAlias(one) => ModelStep::Move(value("move_alias", one)?),
            model_step::Step::DeleteVersion(number) => ModelStep::DeleteVersion(number),
            model_step::Step::Delete(model_step::Whole {}) => ModelStep::Delete,
        })
    }
}
