//! A model, and the registration of its version.

use std::sync::Arc;

use muster_model::*;

pub fn command() -> Command {
    let step = ModelStep::Register(Box::new(RegisterModel { tree: "outputs".into(), content: content() }));
    Command::Model(Box::new(ModelCommand {
        model: Key::model("team-a", "iris"),
        principal: Principal::new("ada"),
        step,
    }))
}

pub fn status() -> Status {
    let by = Principal::new("ada");
    let at = TimeMs(1_000);
    Status::Model(Arc::new(Model {
        last_number: 3,
        versions: vec![Arc::new(ModelVersion { number: 2, at, by: by.clone(), content: content() })],
        aliases: vec![ModelAlias { name: "production".into(), versions: vec![1, 2] }],
        history: vec![AliasMove {
            alias: "production".into(),
            from: Some(3),
            to: Some(2),
            is_rollback: true,
            by,
            at,
        }],
    }))
}

fn content() -> ModelContent {
    let lineage = Lineage {
        job: Key::job("team-a", "train"),
        epoch: Epoch(7),
        member: MemberName::new("berlin"),
        user: Some(Principal::new("bob")),
        images: vec!["python".into()],
        workdir: Some(ContentDigest([2; 32])),
        inputs: vec![DataUse {
            dataset: "flowers".into(),
            version: "v1".into(),
            digest: ContentDigest([3; 32]),
        }],
        provenance: Added(None),
    };
    ModelContent {
        digest: ContentDigest([1; 32]),
        size_bytes: 9,
        allowed_regions: vec!["berlin".into()],
        url: Some("s3://models/iris".into()),
        metrics: vec![ModelMetric { name: "accuracy".into(), value: "0.97".into() }],
        lineage: Some(lineage),
        pipeline_run: muster_model::Added(None),
    }
}
