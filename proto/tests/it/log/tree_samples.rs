//! Samples of the store's uploads and trees.

use std::sync::Arc;

use muster_model::*;

use super::samples::{at, uid};

fn places() -> Vec<Location> {
    vec![Location { provider: "onprem".into(), region: "berlin".into(), zone: None }]
}

pub fn command() -> Command {
    let relay = Relay { digest: ContentDigest([1; 32]), member: MemberName::new("onprem-a") };
    Command::Tree(Box::new(TreeCommand::Open(OpenUpload {
        upload: Key::upload("team-a", "0f"),
        purpose: TreePurpose::Relay(relay),
        bytes: 2,
        places: places(),
        keep: DurationMs(3),
        quota_bytes: 4,
        cap_bytes: 5,
    })))
}

pub fn status() -> Status {
    let output = Output {
        inputs: Added::default(),
        details: Added::default(),
        job: Key::job("team-a", "train"),
        job_uid: uid(5),
        epoch: Epoch(6),
        member: MemberName::new("onprem-a"),
        slot: "7".into(),
        pod: "train-7".into(),
        exit_code: Some(8),
    };
    Status::Tree(Arc::new(Tree {
        purpose: TreePurpose::Output(output),
        root: Some(ContentDigest([1; 32])),
        bytes: 2,
        places: places(),
        keep: DurationMs(3),
        expires: at(4),
        source: Added::default(),
    }))
}
