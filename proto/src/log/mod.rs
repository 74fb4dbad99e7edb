//! The durable format `muster.log.v1`: what replicas keep in logs and snapshots.
//!
//! ```text
//!  Entry  --encode_entry-->  bytes of one log entry  --decode_entry-->  Entry
//!  Header, Objects --SnapshotWriter--> one file      --SnapshotReader--> Header, Objects
//!
//!  model type <--Durable--> form (generated from proto/log/v1)      one file per group:
//!     words  data  transfers  chaos  clusters  burst  jobs  child_jobs  attempts  objects  commands
//! ```
//!
//! Encoding cannot fail, and every value survives a round trip. Decoding rejects unknown content, because a replica
//! that dropped a field would silently diverge. The rules for changing the format are in `proto/log/v1/common.proto`;
//! golden files pin its bytes.

#[macro_use]
mod durable;

mod attempts;
mod billing;
mod burst;
mod chaos;
mod checkpoints;
mod child_jobs;
mod clusters;
mod commands;
mod data;
mod entry;
mod error;
mod field;
mod game_days;
mod gpu_use;
mod health;
mod jobs;
mod objects;
mod quota;
mod registry;
mod rules;
mod sharing;
mod snapshot;
mod spread;
mod transfers;
mod trees;
mod words;

pub use entry::{FORMAT_VERSION, decode_entry, encode_entry};
pub use error::DecodeError;
pub use field::FieldError;
pub use muster_model::level::{FEATURE_LEVEL, level_of};
pub use objects::{decode_object, encode_object};
pub use snapshot::{
    Header, LedgerHead, SNAPSHOT_VERSION, SnapshotError, SnapshotReader, SnapshotWriter, read_snapshot,
    write_snapshot,
};

/// The number of an enum's value in the durable format, for records outside the log.
pub(crate) fn enum_form<T: durable::Durable<Form = i32>>(value: &T) -> u32 {
    value.form().cast_unsigned()
}

/// Reads an enum value from its number in the durable format.
pub(crate) fn read_enum<T: durable::Durable<Form = i32>>(form: i32) -> Result<T, FieldError> {
    T::read(form)
}

/// Generated from `proto/log/v1/*.proto`.
pub mod pb {
    #![allow(clippy::all)]
    tonic::include_proto!("muster.log.v1");
}
// Generated code of other protobuf packages refers to this one as `v1`.
pub(crate) use attempts::{read_waiting, waiting_form};
pub(crate) use child_jobs::{child_progress_form, read_child_progress};
pub(crate) use durable::Durable as LogForm;
pub(crate) use pb as v1;
pub(crate) use rules::{index_failures_form, read_index_failures, read_rules, rules_form};
pub(crate) use transfers::{forms, read_forms};
