//! Models, their commands, and references to them.

use std::sync::Arc;

use muster_model::*;
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;

use super::Of;
use super::transfers::data_use;
use super::trees::digest;
use super::words::*;

fn number() -> Of<Option<u32>> {
    option::of(any::<u32>()).boxed()
}

fn content() -> Of<ModelContent> {
    let lineage = each!(Lineage {
        job: key(),
        epoch: epoch(),
        member: member(),
        user: option::of(principal()),
        images: vec(text(), 0..3),
        workdir: option::of(digest()),
        inputs: vec(data_use(), 0..3),
        provenance: option::of(text()).prop_map(Added),
    });
    let metric = each!(ModelMetric { name: text(), value: text() });
    each!(ModelContent {
        digest: digest(),
        size_bytes: any::<u64>(),
        allowed_regions: vec(text(), 0..3),
        url: option::of(text()),
        metrics: vec(metric, 0..3),
        lineage: option::of(lineage),
        pipeline_run: option::of(text()).prop_map(Added),
    })
}

pub fn command() -> Of<Command> {
    let register = each!(RegisterModel { tree: text(), content: content() });
    let change =
        each!(MoveAlias { alias: text(), expected: number(), to: number(), is_rollback: any::<bool>() });
    let steps = prop_oneof![
        register.prop_map(Box::new).prop_map(ModelStep::Register),
        change.prop_map(ModelStep::Move),
        any::<u32>().prop_map(ModelStep::DeleteVersion),
        Just(ModelStep::Delete),
    ];
    let command = each!(ModelCommand { model: key(), principal: principal(), step: steps });
    command.prop_map(Box::new).prop_map(Command::Model).boxed()
}

pub fn status() -> Of<Status> {
    let version =
        each!(ModelVersion { number: any::<u32>(), at: time(), by: principal(), content: content() });
    let alias = each!(ModelAlias { name: text(), versions: vec(any::<u32>(), 0..3) });
    let record = each!(AliasMove {
        alias: text(),
        from: number(),
        to: number(),
        is_rollback: any::<bool>(),
        by: principal(),
        at: time(),
    });
    let model = each!(Model {
        last_number: any::<u32>(),
        versions: vec(version.prop_map(Arc::new), 0..3),
        aliases: vec(alias, 0..3),
        history: vec(record, 0..3),
    });
    model.prop_map(Arc::new).prop_map(Status::Model).boxed()
}

pub fn model_use() -> Of<ModelUse> {
    each!(ModelUse { model: text(), version: text(), mount: option::of(text()) })
}
