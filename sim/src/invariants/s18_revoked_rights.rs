//! S18: a revoked right permits nothing after 5 s, and no write follows its revocation in the log.

use muster_kubeapi::access::ROLE_BINDINGS;
use muster_model::Event;

use super::{Violation, note};

/// The user whose only right comes from the RoleBinding of the same name.
pub const TENANT: &str = "tenant";
const LATE_MS: u64 = 5_000;

/// The true time at which the tenant's binding was deleted.
#[derive(Debug, Default)]
pub struct RevokedRights(Option<u64>);

impl RevokedRights {
    /// Follows a committed entry.
    pub fn changed(&mut self, events: &[Event], at: u64, found: &mut Vec<Violation>) {
        for event in events {
            match event {
                Event::Changed { key, new, .. } if key.is(ROLE_BINDINGS) => {
                    self.0 = new.is_none().then_some(at)
                }
                Event::Audited(record) if self.0.is_some() && record.principal.as_str() == TENANT => {
                    note(found, "S18", format!("{} was written after the right was revoked", record.key));
                }
                Event::Changed { .. } | Event::Audited(_) | Event::Booked(_) => {}
            }
        }
    }

    /// Checks a replica's permission for the tenant.
    pub fn permitted(&self, replica: usize, at: u64, found: &mut Vec<Violation>) {
        if let Some(late_ms) = self.0.map(|since| at - since).filter(|late_ms| *late_ms > LATE_MS) {
            note(
                found,
                "S18",
                format!("replica {replica} permitted a request {late_ms} ms after the right was revoked"),
            );
        }
    }
}
