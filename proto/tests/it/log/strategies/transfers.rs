//! Carried datasets and transfers.

use std::sync::Arc;

use muster_model::*;
use proptest::collection::{btree_map, vec};
use proptest::option;
use proptest::prelude::*;

use super::Of;
use super::data::dataset;
use super::words::*;

pub fn digest() -> Of<ContentDigest> {
    any::<[u8; 32]>().prop_map(ContentDigest).boxed()
}

fn copy() -> Of<DataCopy> {
    each!(DataCopy {
        version: text(),
        digest: digest(),
        size_bytes: any::<u64>(),
        missing_bytes: any::<u64>(),
        folder: text(),
    })
}

pub fn data_use() -> Of<DataUse> {
    each!(DataUse { dataset: text(), version: text(), digest: digest() })
}

pub fn data_need() -> Of<DataNeed> {
    let fetch = each!(DataFetch {
        source: member(),
        bytes: any::<u64>(),
        egress: money(),
        upload: option::of(money())
    });
    each!(DataNeed {
        data: data_use(),
        fetch: option::of(fetch),
        direct_bytes: option::of(any::<u64>()).prop_map(Added)
    })
}

pub fn prefetch() -> Of<Prefetch> {
    each!(Prefetch { payer: key(), target: member(), need: data_need() })
}

pub fn with_copies() -> Of<Dataset> {
    let earlier = each!(EarlierVersion { dataset: version().prop_map(Arc::new), expires: time() });
    (version(), vec(earlier, 0..3))
        .prop_map(|(now, earlier)| Dataset { earlier: Added(earlier), ..now })
        .boxed()
}

fn version() -> Of<Dataset> {
    each!(Dataset {
        spec: dataset().prop_map(Arc::new),
        copies: btree_map(member(), copy(), 0..3),
        earlier: Just(Added::default()),
    })
}

fn progress() -> Of<TransferProgress> {
    each!(TransferProgress {
        missing_bytes: any::<u64>(),
        fetched_bytes: any::<u64>(),
        refetched_chunks: any::<u32>(),
    })
}

pub fn transfer() -> Of<Transfer> {
    let phase = prop_oneof![
        Just(TransferPhase::Open),
        time().prop_map(|at| TransferPhase::Complete { at }),
        (time(), text()).prop_map(|(at, reason)| TransferPhase::Failed { at, reason }),
    ];
    let moved = (data_use(), member(), member(), text(), any::<u64>(), money(), key());
    (moved, money(), epoch(), time(), progress(), phase)
        .prop_map(|(moved, upload, epoch, started, progress, phase)| {
            let (data, source, target, folder, bytes, egress, job) = moved;
            Transfer {
                data,
                source,
                target,
                folder,
                bytes,
                egress,
                upload,
                job,
                epoch,
                started,
                progress,
                phase,
            }
        })
        .boxed()
}

pub fn report_data() -> Of<ReportData> {
    let held = each!(HeldCopy { dataset: key(), copy: copy() });
    let news =
        each!(TransferNews { transfer: key(), uid: uid(), progress: progress(), failed: option::of(text()) });
    each!(ReportData {
        member: member(),
        copies: vec(held, 0..3),
        gone: vec(key(), 0..3),
        transfers: vec(news, 0..3),
    })
}
