//! Checkpoint folders and their records.

use muster_model::*;
use proptest::collection::vec;
use proptest::option;
use proptest::prelude::*;

use super::Of;
use super::trees::digest;
use super::words::*;

pub fn dir() -> Of<CheckpointDir> {
    each!(CheckpointDir {
        path: text(),
        settle: duration(),
        marker: option::of(text()),
        depends_on_image: any::<bool>(),
        source: option::of(each!(CheckpointSource {
            kind: text(),
            name: text(),
            is_optional: any::<bool>()
        })),
        original_indexes: text(),
    })
}

fn writer() -> Of<CheckpointWriter> {
    each!(CheckpointWriter {
        job: key(),
        job_uid: uid(),
        epoch: epoch(),
        member: member(),
        slot: any::<u32>()
    })
}

pub fn stored() -> Of<StoredCheckpoint> {
    each!(StoredCheckpoint {
        writer: writer(),
        written: time(),
        began: time(),
        changed_bytes: any::<u64>(),
        failed_at: option::of(time()),
        is_spare: any::<bool>(),
        final_place: option::of(each!(FinalPlace { slot: text(), path: text() })).prop_map(Added),
    })
}

pub fn record() -> Of<CheckpointRecord> {
    let last = each!(MeasuredCheckpoint {
        written: time(),
        bytes: any::<u64>(),
        changed_bytes: any::<u64>(),
        took: duration(),
        gap: duration(),
        place: option::of(location()),
    });
    each!(CheckpointRecord {
        last: option::of(last),
        problem: option::of(each!(CheckpointProblem { slot: any::<u32>(), cause: text() })),
        losses: vec(each!(LostWork { at: time(), member: member(), lost: duration() }), 0..3),
    })
}

pub fn progress() -> Of<SavedProgress> {
    each!(SavedProgress { until: time(), lost: duration() })
}

pub fn report() -> Of<ReportCheckpoints> {
    each!(ReportCheckpoints {
        writer: writer(),
        end: option::of(one_of![SlotEnd::Succeeded, SlotEnd::Failed]),
        suspect: option::of(digest()),
        problem: option::of(text()),
    })
}
