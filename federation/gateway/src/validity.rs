//! The dates of a gateway's own certificates.

use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;
use x509_parser::time::ASN1Time;

/// The hub dates its certificates back by this time, which is no part of their lifetime.
const BACKDATE_MS: u64 = 60_000;

/// The validity of a certificate, in Unix milliseconds.
#[derive(Clone, Copy, Debug)]
pub struct Validity {
    pub starts_ms: u64,
    pub ends_ms: u64,
}

impl Validity {
    /// Reads the first certificate of a PEM text.
    pub fn of_pem(text: &[u8]) -> Option<Validity> {
        let der = CertificateDer::from_pem_slice(text).ok()?;
        let (_, certificate) = x509_parser::parse_x509_certificate(&der).ok()?;
        let ms = |time: ASN1Time| u64::try_from(time.timestamp()).unwrap_or_default() * 1000;
        let dates = certificate.validity();
        Some(Validity { starts_ms: ms(dates.not_before), ends_ms: ms(dates.not_after) })
    }

    /// Whether a certificate from the hub is due for renewal.
    pub fn is_half_over(self, now_ms: u64) -> bool {
        now_ms >= self.ends_ms.midpoint(self.starts_ms + BACKDATE_MS)
    }
}
