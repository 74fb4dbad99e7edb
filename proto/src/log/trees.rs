//! The file store's uploads and trees, and the files of jobs.

use muster_model::{
    AwaitedOutputs, BucketSource, CommitUpload, ExtraFiles, ExtraPart, Gathered, JobFiles, Keep,
    MissingOutputs, OpenUpload, Output, OutputDetails, Outputs, Relay, RemoveTree, ReportUnstored, Tree,
    TreeCommand, TreePurpose, TreeSource, Unstored, Volume, VolumeCheckpoint, VolumeUse,
};

use super::FieldError;
use super::durable::{Durable, value};
use super::pb::{self, tree_command, tree_purpose};

durable_enums! {
    Outputs { Required, IfSupported }
    ExtraPart { Log, Named, Files }
}

durable_structs! {
    Tree => Tree {
        purpose: purpose required,
        root: root,
        bytes: bytes,
        places: places,
        keep: keep_ms,
        expires: expires_ms,
        source: source,
    }
    TreeSource => TreeSource { code: code, held: held_ms, cost: cost_micro_usd }
    BucketSource => BucketSource { url: url, secret: secret, place: place, is_object: is_object }
    Relay => Relay { digest: digest, member: member }
    Output => Output {
        job: job required,
        job_uid: job_uid,
        epoch: epoch,
        member: member,
        slot: slot,
        pod: pod,
        exit_code: exit_code,
        inputs: inputs,
        details: details,
    }
    OutputDetails => OutputDetails {
        name: name,
        serial: serial,
        log: log,
        left_out: left_out,
        is_kept: is_kept,
        changed: changed added,
    }
    ExtraFiles => ExtraFiles { output: output required, part: part }
    AwaitedOutputs => AwaitedOutputs { job: job required, job_uid: job_uid, member: member, epoch: epoch }
    Gathered => Gathered { job_uid: job_uid, root: root, failure: failure, path: path added }
    Unstored => Unstored {
        member: member,
        folder: folder,
        kept: kept,
        lost: lost,
        message: message,
        retention: retention_ms added,
    }
    MissingOutputs => MissingOutputs {
        unstored: unstored required,
        since: since_ms,
        epoch: epoch,
        inputs: inputs required,
    }
    ReportUnstored => ReportUnstored {
        job: job required,
        job_uid: job_uid,
        epoch: epoch,
        unstored: unstored required,
    }
    OpenUpload => OpenUpload {
        upload: upload required,
        purpose: purpose required,
        bytes: bytes,
        places: places,
        keep: keep_ms,
        quota_bytes: quota_bytes,
        cap_bytes: cap_bytes,
    }
    CommitUpload => CommitUpload { upload: upload required, root: root, bytes: bytes }
    RemoveTree => RemoveTree { tree: tree required, principal: principal }
    JobFiles => JobFiles {
        workdir: workdir,
        setup: setup,
        outputs: outputs,
        checkpoint: checkpoint added,
        keep: keep added,
        volumes: volumes added,
        volume_checkpoint: volume_checkpoint added,
    }
    Volume => Volume { name: name, path: path, is_read_only: is_read_only, is_shared: is_shared, namespaces: namespaces }
    VolumeUse => VolumeUse { name: name, mount: mount }
    VolumeCheckpoint => VolumeCheckpoint { volume: volume, path: path }
    Keep => Keep { has_files: has_files, patterns: patterns }
}

impl Durable for TreePurpose {
    type Form = pb::TreePurpose;

    fn form(&self) -> pb::TreePurpose {
        let purpose = match self {
            TreePurpose::Folder => tree_purpose::Purpose::Folder(tree_purpose::Folder {}),
            TreePurpose::Bucket(one) => tree_purpose::Purpose::Bucket(one.form()),
            TreePurpose::Relay(one) => tree_purpose::Purpose::Relay(one.form()),
            TreePurpose::Output(one) => tree_purpose::Purpose::Output(one.form()),
            TreePurpose::Checkpoint(one) => tree_purpose::Purpose::Checkpoint(one.form()),
            TreePurpose::Extra(one) => tree_purpose::Purpose::Extra(one.form()),
            TreePurpose::Awaited(one) => tree_purpose::Purpose::Awaited(one.form()),
        };
        pb::TreePurpose { purpose: Some(purpose) }
    }

    fn read(form: pb::TreePurpose) -> Result<TreePurpose, FieldError> {
        Ok(match form.purpose.ok_or_else(|| FieldError::missing("purpose"))? {
            tree_purpose::Purpose::Folder(tree_purpose::Folder {}) => TreePurpose::Folder,
            tree_purpose::Purpose::Bucket(one) => TreePurpose::Bucket(value("bucket", one)?),
            tree_purpose::Purpose::Relay(one) => TreePurpose::Relay(value("relay", one)?),
            tree_purpose::Purpose::Output(one) => TreePurpose::Output(value("output", one)?),
            tree_purpose::Purpose::Extra(one) => TreePurpose::Extra(value("extra", one)?),
            tree_purpose::Purpose::Awaited(one) => TreePurpose::Awaited(value("awaited", one)?),
            tree_purpose::Purpose::Checkpoint(one) => TreePurpose::Checkpoint(value("checkpoint", one)?),
        })
    }
}

impl Durable for TreeCommand {
    type Form = pb::TreeCommand;

    fn form(&self) -> pb::TreeCommand {
        let command = match self {
            TreeCommand::Open(one) => tree_command::Command::Open(one.form()),
            TreeCommand::Renew(key) => tree_command::Command::Renew(key.form()),
            TreeCommand::Commit(one) => tree_command::Command::Commit(one.form()),
            TreeCommand::Remove(one) => tree_command::Command::Remove(one.form()),
            TreeCommand::Unstored(one) => tree_command::Command::Unstored(one.form()),
            TreeCommand::Checkpoints(one) => tree_command::Command::Checkpoints(one.form()),
            TreeCommand::Gathered(one) => tree_command::Command::Gathered(one.form()),
        };
        pb::TreeCommand { command: Some(command) }
    }

    fn read(form: pb::TreeCommand) -> Result<TreeCommand, FieldError> {
        Ok(match form.command.ok_or_else(|| FieldError::missing("command"))? {
            tree_command::Command::Open(one) => TreeCommand::Open(value("open", one)?),
            tree_command::Command::Renew(key) => TreeCommand::Renew(value("renew", key)?),
            tree_command::Command::Commit(one) => TreeCommand::Commit(value("commit", one)?),
            tree_command::Command::Remove(one) => TreeCommand::Remove(value("remove", one)?),
            tree_command::Command::Unstored(one) => TreeCommand::Unstored(value("unstored", one)?),
            tree_command::Command::Checkpoints(one) => TreeCommand::Checkpoints(value("checkpoints", one)?),
            tree_command::Command::Gathered(one) => TreeCommand::Gathered(value("gathered", one)?),
        })
    }
}
