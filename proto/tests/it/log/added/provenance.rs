//! The digests of a job's images, the source of a tree, and the provenance of a model.

use std::sync::Arc;

use expect_test::expect;
use muster_model::*;

use super::super::samples::at;
use super::{check_command, check_status};

const DIGEST: ContentDigest = ContentDigest([2; 32]);

#[test]
fn images_of_a_job() {
    let image = ImageDigest { template: 1, container: "main".into(), digest: DIGEST };
    let job = Job { images: Added(vec![image]), ..Job::new(&Arc::default(), at(1)) };
    check_status(
        Status::Job(Box::new(job)),
        &expect![[r#"
        0a1b0a0a6a6f62732e626174636812067465616d2d611a05747261696e123b0a
        100a1b2c3d0000400080000000000000051088d2b9c49f34180220e7242a0908
        88c3bec49f34101e4210feed00000000000000000000000000021a020a002202
        0a0092014f0a140a12120408011001180630b0ea0142020a005200220038f0d9
        b9c49f348a0100922b2a080112046d61696e1a20020202020202020202020202
        0202020202020202020202020202020202020202
    "#]],
    );
}

#[test]
fn source_of_a_tree() {
    let source = Added(TreeSource { code: Some(DIGEST), held: DurationMs(3), cost: MicroUsd(4) });
    let tree = Tree {
        purpose: TreePurpose::Folder,
        root: None,
        bytes: 0,
        places: vec![],
        keep: DurationMs(0),
        expires: at(1),
        source,
    };
    check_status(
        Status::Tree(Arc::new(tree)),
        &expect![[r#"
        0a1b0a0a6a6f62732e626174636812067465616d2d611a05747261696e123b0a
        100a1b2c3d0000400080000000000000051088d2b9c49f34180220e7242a0908
        88c3bec49f34101e4210feed00000000000000000000000000021a020a002202
        0a009217330a020a0030f0d9b9c49f343a260a20020202020202020202020202
        020202020202020202020202020202020202020210031808
    "#]],
    );
}

#[test]
fn provenance_of_a_model() {
    let lineage = Lineage {
        job: Key::job("a", "train"),
        epoch: Epoch(7),
        member: MemberName::new("lab"),
        user: None,
        images: vec![],
        workdir: None,
        inputs: vec![],
        provenance: Added(Some("{}".into())),
    };
    let content = ModelContent {
        digest: DIGEST,
        size_bytes: 1,
        allowed_regions: vec![],
        url: None,
        metrics: vec![],
        lineage: Some(lineage),
        pipeline_run: Added(None),
    };
    let step = ModelStep::Register(Box::new(RegisterModel { tree: "t".into(), content }));
    let command = ModelCommand { model: Key::model("a", "iris"), principal: Principal::new("ada"), step };
    check_command(
        Command::Model(Box::new(command)),
        level::PROVENANCE,
        &expect![[r#"
        08011088d2b9c49f342045921c740a1b0a106d6f64656c732e6d75737465722e
        73681201611a046972697312036164611a500a4e0a017412490a200202020202
        020202020202020202020202020202020202020202020202020202100132230a
        160a0a6a6f62732e62617463681201611a05747261696e10071a036c61624202
        7b7d
    "#]],
    );
}
