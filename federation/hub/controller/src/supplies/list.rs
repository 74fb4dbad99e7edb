//! Collects the supplies that one replica knows.

use std::sync::Arc;

use muster_api::supplies::Supply;
use muster_api::words::SupplyKind;
use muster_model::{DurationMs, Kind, MemberName, Object, Readiness, TimeMs, kinds};
use muster_proto::federation::RENEWAL_GRACE;

use super::supply::{describe_end, expiring, merged};
use super::{credentials, disk, objects};
use crate::config::ControllerConfig;
use crate::hub::Hub;
use crate::identity::certificates::Certificates;
use crate::identity::validity::{Validity, days};
use crate::members::Sessions;

/// A new authority means a new kubeconfig for everybody, which takes longer to arrange than one certificate.
const AUTHORITY_NOTICE: DurationMs = days(90);
/// The time that a scheduled backup may take.
const BACKUP_PATIENCE: DurationMs = DurationMs::HOUR;

/// The sources of a replica's supplies.
#[derive(Clone)]
pub struct Supplies {
    pub hub: Hub,
    pub config: Arc<ControllerConfig>,
    pub certificates: Certificates,
    pub sessions: Sessions,
}

impl Supplies {
    /// Returns this replica's own supplies, and on the leader also those of the whole hub.
    /// O(credentials, members, prices, quotas, budgets and models)
    pub fn list(&self, now: TimeMs) -> Vec<Supply> {
        let state = self.hub.stale();
        let sightings = self.hub.meters().sightings().clone();
        let mut all = credentials::of_sightings(&sightings, &state, now);
        all.push(self.own_certificate(now));
        all.extend(disk::of_disk(&self.config));
        if self.hub.leads().is_some() {
            all.extend(credentials::of_records(&state, now));
            let members = state.list(&Kind::new(kinds::CLUSTER), None, None);
            all.extend(members.filter_map(|member| self.member_certificate(member, now)));
            all.extend(self.authority(now));
            all.extend(self.backup(now));
            all.extend(objects::of_state(&state, now));
            all.extend(sightings.store);
        }
        merged(all)
    }

    fn own_certificate(&self, now: TimeMs) -> Supply {
        let name = &self.config.name;
        let validity = self.certificates.validity();
        let warning = validity.is_overdue(now).then(|| {
            let end = describe_end(validity.ends, now);
            format!("the certificate of hub replica {name} {end}; read its log, and restart it")
        });
        Supply { warning, ..expiring(SupplyKind::ReplicaCertificate, name, validity.ends) }
    }

    fn member_certificate(&self, member: &Object, now: TimeMs) -> Option<Supply> {
        let name = &*member.key.name;
        let session = self.sessions.of(&MemberName::new(name));
        let (validity, subject, remedy) = match (session, member.cluster()?.status.ready) {
            // Its certificate was valid at the last contact, so it can be renewed at least this long.
            (_, Readiness::Lapsed { since }) => (
                Validity { starts: since, ends: since.plus(RENEWAL_GRACE) },
                "the right to renew the certificate",
                format!("start its agent before then, or join it again with `muster cluster join {name}`"),
            ),
            (Some(session), _) => (
                Validity { starts: session.certificate.not_before, ends: session.certificate.not_after },
                "the certificate",
                "read its agent's log, and check its disk and its clock".to_owned(),
            ),
            (None, _) => return None,
        };
        let warning = validity
            .is_overdue(now)
            .then(|| format!("{subject} of member {name} {}; {remedy}", describe_end(validity.ends, now)));
        Some(Supply { warning, ..expiring(SupplyKind::MemberCertificate, name, validity.ends) })
    }

    fn authority(&self, now: TimeMs) -> Option<Supply> {
        let ends = Validity::of_pem(self.certificates.authority().certificate().as_bytes())?.ends;
        let warning = (ends <= now.plus(AUTHORITY_NOTICE)).then(|| {
            let end = describe_end(ends, now);
            format!("the hub's authority {end}; run `muster ca rotate`, and give users and gateways new kubeconfigs")
        });
        Some(Supply { warning, ..expiring(SupplyKind::Authority, "", ends) })
    }

    /// A backup lasts until the next one should be complete. Without a schedule, the supply has no end.
    fn backup(&self, now: TimeMs) -> Option<Supply> {
        let Some(config) = &self.config.backups else {
            return Some(Supply { kind: SupplyKind::Backup, ..Supply::default() });
        };
        let (ends, problem) = match self.hub.meters().backups()?.newest {
            Some(newest) => {
                let next = config.check().ok()?.next_after(newest)?;
                let age = now.since(newest).short();
                (next.plus(BACKUP_PATIENCE), format!("the last complete backup is {age} old"))
            }
            None => (now, "no complete backup is known".to_owned()),
        };
        let warning = (ends <= now).then(|| {
            format!(
                "{problem}; correct the failure that the leader reports, and run `muster backup` meanwhile"
            )
        });
        Some(Supply { warning, ..expiring(SupplyKind::Backup, "", ends) })
    }
}
