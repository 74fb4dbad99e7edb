//! Checkpoint folders, their trees, and the hub's record of them.

use muster_model::{
    CheckpointDir, CheckpointProblem, CheckpointRecord, CheckpointSource, CheckpointWriter, FinalPlace,
    LostWork, MeasuredCheckpoint, ReportCheckpoints, SavedProgress, SlotEnd, StoredCheckpoint,
};

durable_enums! {
    SlotEnd { Succeeded, Failed }
}

durable_structs! {
    CheckpointDir => CheckpointDir {
        path: path,
        settle: settle_ms,
        marker: marker,
        depends_on_image: depends_on_image,
        source: source,
        original_indexes: original_indexes,
    }
    CheckpointSource => CheckpointSource { kind: kind, name: name, is_optional: is_optional }
    CheckpointWriter => CheckpointWriter {
        job: job required,
        job_uid: job_uid,
        epoch: epoch,
        member: member,
        slot: slot,
    }
    StoredCheckpoint => StoredCheckpoint {
        writer: writer required,
        written: written_ms,
        began: began_ms,
        changed_bytes: changed_bytes,
        failed_at: failed_at_ms,
        is_spare: is_spare,
        final_place: final_place added,
    }
    FinalPlace => FinalPlace { slot: slot, path: path }
    CheckpointRecord => CheckpointRecord { last: last, problem: problem, losses: losses }
    MeasuredCheckpoint => MeasuredCheckpoint {
        written: written_ms,
        bytes: bytes,
        changed_bytes: changed_bytes,
        took: took_ms,
        gap: gap_ms,
        place: place,
    }
    CheckpointProblem => CheckpointProblem { slot: slot, cause: cause }
    LostWork => LostWork { at: at_ms, member: member, lost: lost_ms }
    SavedProgress => SavedProgress { until: until_ms, lost: lost_ms }
    ReportCheckpoints => ReportCheckpoints {
        writer: writer required,
        end: end,
        suspect: suspect,
        problem: problem,
    }
}
