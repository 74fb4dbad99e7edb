//! The time for which a certificate or token is good, and the moments at which somebody must act on it.

use muster_kubeapi::access::Credential;
use muster_model::{DurationMs, Object, TimeMs, mutant};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;
use x509_parser::prelude::{FromDer, X509Certificate};

use super::peer::{UserCertificate, seconds};
use super::pki::{BACKDATE, USER_LIFETIME};

/// People learn of a credential's end so long before it, and the hub remembers it for as long afterwards.
pub const NOTICE: DurationMs = days(30);

/// The time from the issue of something until its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Validity {
    pub starts: TimeMs,
    pub ends: TimeMs,
}

impl Validity {
    /// Reads the first certificate of a PEM text.
    pub fn of_pem(text: &[u8]) -> Option<Validity> {
        let der = CertificateDer::from_pem_slice(text).ok()?;
        let (_, certificate) = X509Certificate::from_der(&der).ok()?;
        let starts = seconds(certificate.validity().not_before.timestamp()).plus(BACKDATE);
        Some(Validity { starts, ends: seconds(certificate.validity().not_after.timestamp()) })
    }

    /// Returns `None` for a token that does not expire.
    pub fn of_record(record: &Object, credential: &Credential) -> Option<Validity> {
        let starts = credential.renewed_ms.map_or(record.meta.created, TimeMs);
        Some(Validity { starts, ends: TimeMs(credential.expires_ms?) })
    }

    /// Certificates without a record last a year, except that of `muster user recover`.
    pub fn of_unlisted(certificate: &UserCertificate) -> Validity {
        let ends = certificate.not_after;
        Validity { starts: TimeMs(ends.0.saturating_sub(USER_LIFETIME.0)), ends }
    }

    pub fn lifetime(self) -> DurationMs {
        self.ends.since(self.starts)
    }

    /// Whether the credential was issued for a day or less. It is then meant to end, and a warning would be noise.
    pub fn is_brief(self) -> bool {
        // The start is the leader's stamp, and the end comes from the clock of any replica.
        self.lifetime().0 <= days(1).0 + BACKDATE.0
    }

    /// Whether the person who holds this credential is warned.
    pub fn is_announced(self, now: TimeMs) -> bool {
        if mutant!(expiry_is_not_announced) {
            return false;
        }
        !self.is_brief() && self.ends <= now.plus(NOTICE)
    }

    /// Whether a program should have renewed this by now: less than a quarter is left, and at most [`NOTICE`].
    pub fn is_overdue(self, now: TimeMs) -> bool {
        self.ends.since(now) <= DurationMs(self.lifetime().0 / 4).min(NOTICE)
    }
}

pub const fn days(count: u64) -> DurationMs {
    DurationMs::from_secs(count * 24 * 3600)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn warnings_begin_a_month_ahead() {
        // The lifetime and the age in days, and whether it is overdue and announced.
        for (lifetime, age, expected) in [
            (365, 183, [false, false]),
            (365, 334, [false, false]),
            (365, 335, [true, true]),
            (365, 400, [true, true]),
            (8, 0, [false, true]),
            (8, 6, [true, true]),
            (1, 0, [false, false]),
        ] {
            let validity = Validity { starts: TimeMs(0), ends: TimeMs(days(lifetime).0) };
            let now = TimeMs(days(age).0);
            let found = [validity.is_overdue(now), validity.is_announced(now)];
            assert_eq!(found, expected, "day {age} of {lifetime}");
        }
    }

    #[cfg(debug_assertions)]
    #[test]
    fn a_mutant_that_announces_no_expiry_is_caught() {
        let test: fn() = warnings_begin_a_month_ahead;
        muster_model::mutants::assert_each_is_caught(&[("expiry_is_not_announced", test)]);
    }
}
