//! S20: a revoked identity cannot write after 5 s, open streams included.
//!
//! The check observes revocation entries, heartbeat acknowledgements, and proposals on behalf of members. A deposed
//! leader's proposals count only if they are committed.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use muster_model::{Event, MemberName, TimeMs};

use super::{Violation, note};

/// How long a revoked identity may remain usable.
const LATE_MS: u64 = 5_000;

/// Revoked members, and late proposals made on their behalf.
#[derive(Debug, Default)]
pub struct RevokedIdentities {
    refused: BTreeMap<MemberName, Refused>,
    late: BTreeMap<Bytes, MemberName>,
    reported: BTreeSet<MemberName>,
}

/// Certificates that are refused.
#[derive(Clone, Copy, Debug)]
struct Refused {
    /// Certificates issued before this time are refused.
    before: TimeMs,
    /// The true time of the revocation.
    since: u64,
}

/// A caller that acts as a member.
#[derive(Clone, Copy, Debug)]
pub struct Speaker<'a> {
    pub member: &'a MemberName,
    /// When the caller's certificate was issued.
    pub issued: TimeMs,
    /// The true time of the action.
    pub at: u64,
}

impl RevokedIdentities {
    /// Records the revocations in a committed entry.
    pub fn changed(&mut self, events: &[Event], at: u64) {
        for event in events {
            let Event::Changed { key, new: Some(new), .. } = event else { continue };
            let Some(cluster) = new.cluster() else { continue };
            let before = cluster.status.certificates_from;
            let member = MemberName(key.name.clone());
            if self.refused.get(&member).is_none_or(|refused| refused.before < before) {
                self.refused.insert(member, Refused { before, since: at });
            }
        }
    }

    /// Checks that a heartbeat was not acknowledged too long after revocation.
    pub fn acknowledged(&mut self, speaker: Speaker<'_>, found: &mut Vec<Violation>) {
        let Some(late_ms) = self.late_ms(speaker).filter(|_| self.reported.insert(speaker.member.clone()))
        else {
            return;
        };
        let member = speaker.member;
        note(
            found,
            "S20",
            format!("a heartbeat of {member} was acknowledged {late_ms} ms after it was revoked"),
        );
    }

    /// Records a proposal made for a member too long after revocation.
    pub fn proposed(&mut self, speaker: Speaker<'_>, entry: &Bytes) {
        if self.late_ms(speaker).is_some() {
            self.late.insert(entry.clone(), speaker.member.clone());
        }
    }

    /// Checks that a committed entry is not one of the late proposals.
    pub fn committed(&self, entry: &Bytes, found: &mut Vec<Violation>) {
        if let Some(member) = self.late.get(entry) {
            note(found, "S20", format!("{member} wrote more than {LATE_MS} ms after it was revoked"));
        }
    }

    /// For how long the speaker has been refused, if that is too long.
    fn late_ms(&self, speaker: Speaker<'_>) -> Option<u64> {
        let refused = self.refused.get(speaker.member).filter(|refused| speaker.issued < refused.before)?;
        Some(speaker.at.saturating_sub(refused.since)).filter(|late_ms| *late_ms > LATE_MS)
    }
}
