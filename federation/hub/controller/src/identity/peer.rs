//! Peer identity, read from the connection's certificate.
//!
//! A certificate with one SPIFFE URI identifies a replica or member, never a user. One without a URI identifies a user
//! by common name and organisations, as in Kubernetes.

use muster_kubeapi::access::Identity;
use muster_model::{MemberName, TimeMs};
use rustls_pki_types::CertificateDer;
use rustls_pki_types::pem::PemObject;
use x509_parser::extensions::{GeneralName, ParsedExtension};
use x509_parser::prelude::{
    AttributeTypeAndValue, FromDer, X509Certificate, X509CertificationRequest, X509Name,
};

/// The trust domain of every SPIFFE id.
const DOMAIN: &str = "spiffe://muster/";

/// Precedes the id of a certificate's record in its organisational unit.
pub(super) const RECORD_PREFIX: &str = "muster-credential:";

/// The identity in a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Peer {
    /// A replica of the hub.
    Replica(String),
    /// A member's agent.
    Member(MemberCertificate),
    /// A person or program that uses the API.
    User(UserCertificate),
}

/// A user's certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserCertificate {
    /// The subject's common name and organisations.
    pub identity: Identity,
    /// The id of the record without which the certificate is refused. Certificates of older versions, and those issued from
    /// the hub's folder, have none.
    pub record: Option<String>,
    pub not_after: TimeMs,
}

/// A member's certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberCertificate {
    pub name: MemberName,
    /// When it was issued.
    pub not_before: TimeMs,
    /// When it expires.
    pub not_after: TimeMs,
    /// The authority key identifier (RFC 5280, 4.2.1.1), or empty if absent.
    pub issuer_key: Vec<u8>,
}

#[cfg(test)]
impl MemberCertificate {
    /// Returns a certificate that is valid at all times.
    pub fn ageless(name: &str) -> MemberCertificate {
        let (not_before, not_after) = (TimeMs(0), TimeMs(u64::MAX));
        MemberCertificate { name: MemberName::new(name), not_before, not_after, issuer_key: Vec::new() }
    }
}

/// Error for a certificate without a usable identity.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PeerError {
    /// The certificate is not valid X.509.
    #[error("the certificate cannot be read")]
    Unreadable,
    /// More than one URI, or one of another domain.
    #[error("the certificate's URI is not one SPIFFE id of this federation")]
    ForeignUri,
    /// Neither URI nor common name.
    #[error("the certificate has neither a URI nor a common name")]
    Nameless,
}

/// The SPIFFE id of a replica.
pub fn replica_uri(name: &str) -> String {
    format!("{DOMAIN}hub/{name}")
}

/// The SPIFFE id of a member.
pub fn member_uri(name: &str) -> String {
    format!("{DOMAIN}member/{name}")
}

impl Peer {
    /// Reads an end entity certificate, in DER.
    pub fn of(certificate: &[u8]) -> Result<Peer, PeerError> {
        let (_, certificate) = X509Certificate::from_der(certificate).map_err(|_| PeerError::Unreadable)?;
        let uris = uris(&certificate)?;
        match uris.as_slice() {
            [] => user(&certificate),
            [uri] => by_uri(uri, &certificate),
            _ => Err(PeerError::ForeignUri),
        }
    }
}

fn uris(certificate: &X509Certificate<'_>) -> Result<Vec<String>, PeerError> {
    let names = certificate.subject_alternative_name().map_err(|_| PeerError::Unreadable)?;
    let names = names.map(|extension| extension.value.general_names.as_slice()).unwrap_or_default();
    let uri = |name: &GeneralName<'_>| match name {
        GeneralName::URI(uri) => Some((*uri).to_owned()),
        _ => None,
    };
    Ok(names.iter().filter_map(uri).collect())
}

fn by_uri(uri: &str, certificate: &X509Certificate<'_>) -> Result<Peer, PeerError> {
    let path = uri.strip_prefix(DOMAIN).ok_or(PeerError::ForeignUri)?;
    match path.split_once('/') {
        Some(("hub", name)) if !name.is_empty() => Ok(Peer::Replica(name.to_owned())),
        Some(("member", name)) if !name.is_empty() => {
            let validity = certificate.validity();
            Ok(Peer::Member(MemberCertificate {
                name: MemberName::new(name),
                not_before: seconds(validity.not_before.timestamp()),
                not_after: seconds(validity.not_after.timestamp()),
                issuer_key: issuer_key(certificate),
            }))
        }
        _ => Err(PeerError::ForeignUri),
    }
}

fn issuer_key(certificate: &X509Certificate<'_>) -> Vec<u8> {
    let named = certificate.extensions().iter().find_map(|extension| match extension.parsed_extension() {
        ParsedExtension::AuthorityKeyIdentifier(identifier) => identifier.key_identifier.as_ref(),
        _ => None,
    });
    named.map(|key| key.0.to_vec()).unwrap_or_default()
}

/// Returns the key identifier of an authority (PEM), as it appears in the certificates that it issues.
pub fn authority_key_id(certificate: &str) -> Vec<u8> {
    let der = CertificateDer::from_pem_slice(certificate.as_bytes()).unwrap_or_else(|_| Vec::new().into());
    let Ok((_, certificate)) = X509Certificate::from_der(&der) else { return Vec::new() };
    let named = certificate.extensions().iter().find_map(|extension| match extension.parsed_extension() {
        ParsedExtension::SubjectKeyIdentifier(key) => Some(key.0.to_vec()),
        _ => None,
    });
    named.unwrap_or_default()
}

pub(super) fn seconds(timestamp: i64) -> TimeMs {
    TimeMs(u64::try_from(timestamp).unwrap_or_default() * 1000)
}

fn user(certificate: &X509Certificate<'_>) -> Result<Peer, PeerError> {
    let mut units = certificate.subject().iter_organizational_unit();
    Ok(Peer::User(UserCertificate {
        identity: identity(certificate.subject()).ok_or(PeerError::Nameless)?,
        record: units.find_map(|unit| unit.as_str().ok()?.strip_prefix(RECORD_PREFIX)).map(str::to_owned),
        not_after: seconds(certificate.validity().not_after.timestamp()),
    }))
}

/// The user that a signing request (DER) asks for; `None` unless it has a name and is signed by its own key.
pub fn requested_user(request: &[u8]) -> Option<Identity> {
    let (_, request) = X509CertificationRequest::from_der(request).ok()?;
    request.verify_signature().ok()?;
    identity(&request.certification_request_info.subject)
}

fn identity(subject: &X509Name<'_>) -> Option<Identity> {
    let text = |attribute: &AttributeTypeAndValue<'_>| attribute.as_str().ok().map(str::to_owned);
    let name = subject.iter_common_name().find_map(text)?;
    Some(Identity { name, groups: subject.iter_organization().filter_map(text).collect() })
}
