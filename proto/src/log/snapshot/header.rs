//! The stored form of a snapshot's header.

pub use muster_model::snapshot::{Header, LedgerHead};

durable_structs! {
    LedgerHead => LedgerHead { sequence: sequence, hash: hash }
    Header => Header {
        revision: revision,
        time: time_ms,
        generation: generation,
        audit_sequence: audit_sequence,
        audit_hash: audit_hash,
        garbage_namespaces: garbage_namespaces,
        garbage_dependents: garbage_dependents,
        garbage_orphans: garbage_orphans,
        digest: digest,
        ledger: ledger,
        feature_level: feature_level,
        restored: restored,
    }
}
