//! Outputs that are kept apart, and those that are not stored.

use std::sync::Arc;

use expect_test::expect;
use muster_model::*;

use super::super::samples::{at, uid};
use super::{check_command, check_spec, check_status};

fn unstored() -> Unstored {
    Unstored {
        member: MemberName::new("a"),
        folder: Some(1),
        kept: 2,
        lost: 3,
        message: "full".into(),
        retention: Default::default(),
    }
}

#[test]
fn details_of_outputs() {
    let details = OutputDetails {
        name: "own".into(),
        serial: 1,
        log: "log".into(),
        left_out: "link".into(),
        is_kept: Added(false),
        changed: Default::default(),
    };
    let output = Output {
        job: Key::job("team-a", "train"),
        job_uid: uid(5),
        epoch: Epoch(6),
        member: MemberName::new("a"),
        slot: "7".into(),
        pod: "train-7".into(),
        exit_code: None,
        inputs: Added::default(),
        details: Added(details),
    };
    let open = OpenUpload {
        upload: Key::upload("team-a", "0f"),
        purpose: TreePurpose::Output(output),
        bytes: 2,
        places: Vec::new(),
        keep: DurationMs(3),
        quota_bytes: 4,
        cap_bytes: 5,
    };
    check_command(
        Command::Tree(Box::new(TreeCommand::Open(open))),
        level::KEPT_OUTPUTS,
        &expect![[r#"
        08011088d2b9c49f34202292178a010a87010a240a0f74726565732e6d757374
        65722e736812067465616d2d611a0975706c6f61643a3066125722550a1b0a0a
        6a6f62732e626174636812067465616d2d611a05747261696e12100a1b2c3d00
        004000800000000000000518062201612a01373207747261696e2d379a1c120a
        036f776e10011a036c6f6722046c696e6b1802280330043805
    "#]],
    );
}

#[test]
fn count_of_unstored_outputs() {
    let job = Key::job("team-a", "train");
    let report = ReportUnstored { job, job_uid: uid(5), epoch: Some(Epoch(6)), unstored: unstored() };
    check_command(
        Command::Tree(Box::new(TreeCommand::Unstored(report))),
        level::KEPT_OUTPUTS,
        &expect![[r#"
            08011088d2b9c49f3420229217542a520a1b0a0a6a6f62732e62617463681206
            7465616d2d611a05747261696e12100a1b2c3d00004000800000000000000518
            06221f0a0161121000000000000000000000000000000001180220032a046675
            6c6c
        "#]],
    );
}

#[test]
fn missing_outputs_of_a_job() {
    let missing =
        MissingOutputs { unstored: unstored(), since: at(4), epoch: Epoch(6), inputs: Inputs::default() };
    let job = Job { missing_outputs: vec![missing], ..Job::new(&Arc::default(), at(1)) };
    check_status(
        Status::Job(Box::new(job)),
        &expect![[r#"
        0a1b0a0a6a6f62732e626174636812067465616d2d611a05747261696e123b0a
        100a1b2c3d0000400080000000000000051088d2b9c49f34180220e7242a0908
        88c3bec49f34101e4210feed00000000000000000000000000021a020a002202
        0a009201510a140a12120408011001180630b0ea0142020a005200220038f0d9
        b9c49f348a0100821b2c0a1f0a01611210000000000000000000000000000000
        01180220032a0466756c6c10a8f1b9c49f3418062200
    "#]],
    );
}

#[test]
fn outputs_as_a_topic() {
    let topics = vec![NotifierTopic::Outputs];
    let spec = NotifierSpec { url: None, secret: None, format: NotifierFormat::Json, topics };
    check_spec(
        Spec::Notifier(Arc::new(spec)),
        level::KEPT_OUTPUTS,
        &expect![[r#"
        08011088d2b9c49f3420228a015e0a220a116e6f746966696572732e6578616d
        706c6512067465616d2d611a05747261696e1208fa1a05180122010718032200
        3a036164614210feed00000000000000000000000000028201120a100a1b2c3d
        000040008000000000000005
    "#]],
    );
}
