//! The store's trees, the files of jobs, and members' support for files.

use muster_model::*;
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;

use super::Of;
use super::words::*;

pub fn digest() -> Of<ContentDigest> {
    any::<[u8; 32]>().prop_map(ContentDigest).boxed()
}

fn purpose() -> Of<TreePurpose> {
    let bucket = each!(BucketSource {
        url: text(),
        secret: text(),
        place: option::of(location()),
        is_object: any::<bool>().prop_map(Added)
    });
    let relay = each!(Relay { digest: digest(), member: member() });
    let output = each!(Output {
        job: key(),
        job_uid: uid(),
        epoch: epoch(),
        member: member(),
        slot: text(),
        pod: text(),
        exit_code: option::of(any::<i32>()),
        inputs: vec(super::transfers::data_use(), 0..3).prop_map(|data| Added(Inputs { data })),
        details: each!(OutputDetails {
            name: text(),
            serial: any::<u32>(),
            log: text(),
            left_out: text(),
            is_kept: any::<bool>().prop_map(Added),
            changed: option::of(text()).prop_map(Added),
        })
        .prop_map(Added),
    });
    prop_oneof![
        Just(TreePurpose::Folder),
        bucket.prop_map(TreePurpose::Bucket),
        relay.prop_map(TreePurpose::Relay),
        each!(ExtraFiles {
            output: output.clone(),
            part: one_of![ExtraPart::Log, ExtraPart::Named, ExtraPart::Files]
        })
        .prop_map(TreePurpose::Extra),
        each!(AwaitedOutputs { job: key(), job_uid: uid(), member: member(), epoch: epoch() })
            .prop_map(TreePurpose::Awaited),
        output.prop_map(TreePurpose::Output),
        super::checkpoints::stored().prop_map(TreePurpose::Checkpoint),
    ]
    .boxed()
}

pub fn tree() -> Of<Tree> {
    each!(Tree {
        purpose: purpose(),
        root: option::of(digest()),
        bytes: any::<u64>(),
        places: vec(location(), 0..3),
        keep: duration(),
        expires: time(),
        source: each!(TreeSource {
            code: option::of(digest()),
            held: duration(),
            cost: any::<i64>().prop_map(MicroUsd)
        })
        .prop_map(Added),
    })
}

pub fn image_digest() -> Of<ImageDigest> {
    each!(ImageDigest { template: any::<u32>(), container: text(), digest: digest() })
}

pub fn report_images() -> Of<ReportImages> {
    let seen = each!(SeenImage { job: key(), epoch: epoch(), image: image_digest() });
    each!(ReportImages { member: member(), seen: vec(seen, 0..3) })
}

fn unstored() -> Of<Unstored> {
    each!(Unstored {
        member: member(),
        folder: option::of(any::<u128>()),
        kept: any::<u32>(),
        lost: any::<u32>(),
        message: text(),
        retention: duration().prop_map(Added),
    })
}

pub fn missing_outputs() -> Of<MissingOutputs> {
    each!(MissingOutputs {
        unstored: unstored(),
        since: time(),
        epoch: epoch(),
        inputs: vec(super::transfers::data_use(), 0..3).prop_map(|data| Inputs { data }),
    })
}

pub fn command() -> Of<TreeCommand> {
    let open = each!(OpenUpload {
        upload: key(),
        purpose: purpose(),
        bytes: any::<u64>(),
        places: vec(location(), 0..3),
        keep: duration(),
        quota_bytes: any::<u64>(),
        cap_bytes: any::<u64>(),
    });
    let commit = each!(CommitUpload { upload: key(), root: digest(), bytes: any::<u64>() });
    let remove = each!(RemoveTree { tree: key(), principal: principal() });
    let report = each!(ReportUnstored {
        job: key(),
        job_uid: uid(),
        epoch: option::of(epoch()),
        unstored: unstored()
    });
    prop_oneof![
        each!(Gathered {
            job_uid: uid(),
            root: option::of(digest()),
            failure: text(),
            path: text().prop_map(Added)
        })
        .prop_map(TreeCommand::Gathered),
        open.prop_map(TreeCommand::Open),
        key().prop_map(TreeCommand::Renew),
        commit.prop_map(TreeCommand::Commit),
        remove.prop_map(TreeCommand::Remove),
        report.prop_map(TreeCommand::Unstored),
        super::checkpoints::report().prop_map(TreeCommand::Checkpoints),
    ]
    .boxed()
}

pub fn job_files() -> Of<JobFiles> {
    each!(JobFiles {
        workdir: option::of(digest()),
        setup: option::of(text()),
        outputs: option::of(one_of![Outputs::Required, Outputs::IfSupported]),
        checkpoint: option::of(super::checkpoints::dir()).prop_map(Added),
        keep: option::of(each!(Keep { has_files: any::<bool>(), patterns: vec(text(), 0..3) }))
            .prop_map(Added),
        volumes: vec(each!(VolumeUse { name: text(), mount: option::of(text()) }), 0..3).prop_map(Added),
        volume_checkpoint: option::of(each!(VolumeCheckpoint { volume: text(), path: text() }))
            .prop_map(Added),
    })
}

pub fn file_support() -> Of<FileSupport> {
    let volume = each!(Volume {
        name: text(),
        path: text(),
        is_read_only: any::<bool>(),
        is_shared: any::<bool>(),
        namespaces: vec(text(), 0..3)
    });
    let reported = each!(FileSupport {
        disk: text(),
        pod_copy_mib: option::of(any::<u64>()),
        refusal: text(),
        volumes: vec(volume, 0..3)
    });
    option::of(reported).prop_map(Option::unwrap_or_default).boxed()
}
