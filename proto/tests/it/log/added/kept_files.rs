//! The files that are kept beside outputs, and the other fields of levels 55 to 58.

use std::sync::Arc;

use expect_test::{Expect, expect};
use muster_model::*;

use super::super::samples::{at, uid};
use super::{check_command, check_spec, check_status};

#[track_caller]
fn check_upload(purpose: TreePurpose, level: u32, bytes: &Expect) {
    let open = OpenUpload {
        upload: Key::upload("team-a", "0f"),
        purpose,
        bytes: 2,
        places: Vec::new(),
        keep: DurationMs(3),
        quota_bytes: 4,
        cap_bytes: 5,
    };
    check_command(Command::Tree(Box::new(TreeCommand::Open(open))), level, bytes);
}

#[test]
fn patterns_of_a_job() {
    let keep = Keep { has_files: true, patterns: vec!["out/".into()] };
    let files = JobFiles { keep: Added(Some(keep)), ..JobFiles::default() };
    let spec = JobSpec {
        rules: JobRules { files: Some(files.into()), ..JobRules::default() },
        ..JobSpec::default()
    };
    assert_eq!(level::agent_level_of(&spec), level::KEPT_FILES);
    check_spec(
        Spec::Job(Arc::new(spec)),
        level::KEPT_FILES,
        &expect![[r#"
        08011088d2b9c49f3420378a01760a1d0a0c6a6f62732e6578616d706c651206
        7465616d2d611a05747261696e1225920122120408011001180630b0ea014202
        0a005200f2060d92170a2a08080112046f75742f180322003a036164614210fe
        ed00000000000000000000000000028201120a100a1b2c3d0000400080000000
        00000005
    "#]],
    );
}

#[test]
fn changed_files_of_a_pod() {
    let output = Output {
        job: Key::job("team-a", "train"),
        job_uid: uid(5),
        epoch: Epoch(6),
        member: MemberName::new("a"),
        slot: "7".into(),
        pod: "train-7".into(),
        exit_code: None,
        inputs: Added::default(),
        details: Added(OutputDetails {
            changed: Added(Some("model.bin".into())),
            ..OutputDetails::default()
        }),
    };
    check_upload(
        TreePurpose::Extra(ExtraFiles { output, part: ExtraPart::Files }),
        level::KEPT_FILES,
        &expect![[r#"
            08011088d2b9c49f342037921788010a85010a240a0f74726565732e6d757374
            65722e736812067465616d2d611a0975706c6f61643a3066125532530a4f0a1b
            0a0a6a6f62732e626174636812067465616d2d611a05747261696e12100a1b2c
            3d00004000800000000000000518062201612a01373207747261696e2d379a1c
            0cba1d096d6f64656c2e62696e10031802280330043805
        "#]],
    );
}

#[test]
fn place_of_a_final_checkpoint() {
    let writer = CheckpointWriter {
        job: Key::job("team-a", "train"),
        job_uid: uid(5),
        epoch: Epoch(6),
        member: MemberName::new("a"),
        slot: 7,
    };
    let checkpoint = StoredCheckpoint {
        writer,
        written: at(1),
        began: at(2),
        changed_bytes: 8,
        failed_at: None,
        is_spare: false,
        final_place: Added(Some(FinalPlace { slot: "7".into(), path: "out".into() })),
    };
    check_upload(
        TreePurpose::Checkpoint(checkpoint),
        level::KEPT_FILES,
        &expect![[r#"
        08011088d2b9c49f342037921787010a84010a240a0f74726565732e6d757374
        65722e736812067465616d2d611a0975706c6f61643a306612542a520a360a1b
        0a0a6a6f62732e626174636812067465616d2d611a05747261696e12100a1b2c
        3d0000400080000000000000051806220161280710f0d9b9c49f3418d8e1b9c4
        9f3420083a080a013712036f75741802280330043805
    "#]],
    );
}

#[test]
fn joined_path_of_a_job() {
    let gathered =
        Gathered { job_uid: uid(5), root: None, failure: "full".into(), path: Added("out".into()) };
    check_command(
        Command::Tree(Box::new(TreeCommand::Gathered(gathered))),
        level::KEPT_FILES,
        &expect![[r#"
            08011088d2b9c49f342037921720b21d1d0a100a1b2c3d000040008000000000
            0000051a0466756c6c22036f7574
        "#]],
    );
}

#[test]
fn outputs_of_a_deleted_job() {
    let job = Key::job("team-a", "train");
    let awaited =
        AwaitedOutputs { job: job.clone(), job_uid: uid(5), member: MemberName::new("a"), epoch: Epoch(6) };
    check_upload(
        TreePurpose::Awaited(awaited),
        level::AWAITED_OUTPUTS,
        &expect![[r#"
        08011088d2b9c49f3420389217680a660a240a0f74726565732e6d7573746572
        2e736812067465616d2d611a0975706c6f61643a306612363a340a1b0a0a6a6f
        62732e626174636812067465616d2d611a05747261696e12100a1b2c3d000040
        0080000000000000051a016120061802280330043805
    "#]],
    );
    let unstored = Unstored {
        member: MemberName::new("a"),
        folder: None,
        kept: 2,
        lost: 3,
        message: "full".into(),
        retention: Added(DurationMs(9)),
    };
    let report = ReportUnstored { job, job_uid: uid(5), epoch: None, unstored };
    check_command(
        Command::Tree(Box::new(TreeCommand::Unstored(report))),
        level::AWAITED_OUTPUTS,
        &expect![[r#"
            08011088d2b9c49f3420389217422a400a1b0a0a6a6f62732e62617463681206
            7465616d2d611a05747261696e12100a1b2c3d00004000800000000000000522
            0f0a0161180220032a0466756c6c3009
        "#]],
    );
}

#[test]
fn crashes_on_a_node() {
    let crashes = Added(vec![JobCrashes { job: uid(5), count: 3, is_barred: true }]);
    let record = NodeRecord { name: "n1".into(), crashes, ..NodeRecord::default() };
    let status =
        ClusterStatus { health: Added(NodeHealth::from(vec![Arc::new(record)])), ..ClusterStatus::default() };
    let spec = ClusterSpec::new(Location::region("aws", "us-east-1"));
    check_status(
        Status::Cluster(Box::new(Cluster { spec, status })),
        &expect![[r#"
        0a1b0a0a6a6f62732e626174636812067465616d2d611a05747261696e123b0a
        100a1b2c3d0000400080000000000000051088d2b9c49f34180220e7242a0908
        88c3bec49f34101e4210feed00000000000000000000000000021a020a002202
        0a009a01430a160a100a03617773120975732d656173742d311001180112291a
        020a002a004002ea1c1e0a1c0a026e314a160a100a1b2c3d0000400080000000
        0000000510031801
    "#]],
    );
}
