//! The added fields of datasets and transfers.

use std::sync::Arc;

use expect_test::expect;
use muster_model::*;

use super::super::transfer_samples;
use super::{check_command, check_spec, check_status};

#[test]
fn prefetch_through_the_store() {
    let command = Command::CommitPlan(transfer_samples::prefetch());
    check_command(
        command,
        level::FILES,
        &expect![[r#"
        08011088d2b9c49f3420129a016f92176c0a240a1264617461736574732e6d75
        737465722e736812067465616d2d611a06636f727075731201621a410a330a06
        636f727075731207323032362d30351a20d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1
        d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1120a0a016110011806901704
    "#]],
    );
}

#[test]
fn upload_of_a_relay() {
    let (_, open) = transfer_samples::transfers().remove(0);
    let relay = Transfer { upload: MicroUsd(5), folder: "".into(), ..open };
    check_status(
        Status::Transfer(Arc::new(relay)),
        &expect![[r#"
        0a1b0a0a6a6f62732e626174636812067465616d2d611a05747261696e123b0a
        100a1b2c3d0000400080000000000000051088d2b9c49f34180220e7242a0908
        88c3bec49f34101e4210feed00000000000000000000000000021a020a002202
        0a00ea039b010a330a06636f727075731207323032362d30351a20d1d1d1d1d1
        d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d112086f6e70
        72656d2d611a0d6177732d757365312d73706f7428808080800c30e0fa203a1b
        0a0a6a6f62732e626174636812067465616d2d611a05747261696e40e7a48080
        808080014880a8bac49f34520e08808080800210808080800a18028201009017
        0a
    "#]],
    );
}

#[test]
fn data_versions_of_a_job() {
    let data = DataUse { dataset: "corpus".into(), version: "v1".into(), digest: ContentDigest([7; 32]) };
    let constraints = Constraints { data_versions: vec![data], ..Constraints::default() };
    let spec = JobSpec { constraints, ..JobSpec::default() };
    check_spec(
        Spec::Job(Arc::new(spec)),
        level::DATA_VERSIONS,
        &expect![[r#"
        08011088d2b9c49f3420238a019a010a1d0a0c6a6f62732e6578616d706c6512
        067465616d2d611a05747261696e1249920146120408011001180630b0ea0142
        020a005200fa0631ba1a2e0a06636f72707573120276311a2007070707070707
        07070707070707070707070707070707070707070707070707180322003a0361
        64614210feed00000000000000000000000000028201120a100a1b2c3d000040
        008000000000000005
    "#]],
    );
}

#[test]
fn earlier_versions_of_a_dataset() {
    let old = transfer_samples::dataset();
    let mut dataset = Dataset::new(&old.spec);
    dataset.earlier.push(EarlierVersion { dataset: Arc::new(old), expires: TimeMs(1) });
    check_status(
        Status::Dataset(Arc::new(dataset)),
        &expect![[r#"
        0a1b0a0a6a6f62732e626174636812067465616d2d611a05747261696e123b0a
        100a1b2c3d0000400080000000000000051088d2b9c49f34180220e7242a0908
        88c3bec49f34101e4210feed00000000000000000000000000021a020a002202
        0a00e203f7020a5c0a07323032362d303510808080800c220d6f6e7072656d2f
        6265726c696ee203180a100a066f6e7072656d12066265726c696e1080808080
        04ea0320d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1
        d1d1d1d12a96020a5c0a07323032362d303510808080800c220d6f6e7072656d
        2f6265726c696ee203180a100a066f6e7072656d12066265726c696e10808080
        8004ea0320d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1
        d1d1d1d1d112570a086f6e7072656d2d61124b0a07323032362d30351220d1d1
        d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d11880
        8080800c2a182f7661722f6c69622f6d75737465722f6461746173657473125b
        0a086f6e7072656d2d62124f0a07323032362d30351220d1d1d1d1d1d1d1d1d1
        d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d1d118808080800c208080
        402a182f7661722f6c69622f6d75737465722f64617461736574731801
    "#]],
    );
}

#[test]
fn one_object_of_a_bucket() {
    let source =
        BucketSource { url: "s3://b/o".into(), secret: "s".into(), place: None, is_object: Added(true) };
    let open = OpenUpload {
        upload: Key::upload("team-a", "1"),
        purpose: TreePurpose::Bucket(source),
        bytes: 1,
        places: Vec::new(),
        keep: DurationMs::HOUR,
        quota_bytes: 2,
        cap_bytes: 3,
    };
    check_command(
        Command::Tree(Box::new(TreeCommand::Open(open))),
        level::DATA_VERSIONS,
        &expect![[r#"
        08011088d2b9c49f3420239217450a430a230a0f74726565732e6d7573746572
        2e736812067465616d2d611a0875706c6f61643a311211120f0a0873333a2f2f
        622f6f120173300118012880dddb0130023803
    "#]],
    );
}
