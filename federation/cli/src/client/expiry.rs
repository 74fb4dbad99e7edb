//! Tells the user about the end of the kubeconfig's credential or authority.

use std::sync::Once;

use http::StatusCode;
use http::header::WARNING;
use muster_api::supplies::OWN_EXPIRY;
use reqwest::Response;
use rustls::{AlertDescription, CertificateError};

use super::login::cause;
use crate::exit::Failure;
use crate::verbs::print::screen::{harmless, warn};

/// Takes the hub's warning about the credential out of a response. Each response has it, so it is printed only once.
pub fn announce(response: &mut Response) {
    static PRINTED: Once = Once::new();
    let warnings: Vec<_> = response.headers().get_all(WARNING).iter().cloned().collect();
    response.headers_mut().remove(WARNING);
    for header in warnings {
        let text = String::from_utf8_lossy(header.as_bytes()).replace("\\\"", "\"");
        let text = text.trim_start_matches("299 - \"").trim_end_matches('"');
        if !text.starts_with(OWN_EXPIRY) {
            response.headers_mut().append(WARNING, header);
        } else if response.status() != StatusCode::UNAUTHORIZED {
            PRINTED.call_once(|| warn(&format!("muster: warning: {}", harmless(text))));
        }
    }
}

/// Explains a handshake that failed because of a certificate. The hub runs then, and has executed nothing.
pub fn refused_handshake(error: &reqwest::Error) -> Option<Failure> {
    // The I/O errors in between hide the TLS error's type.
    let cause = cause(error);
    // Earlier releases refuse an expired certificate in this way.
    if cause == rustls::Error::AlertReceived(AlertDescription::CertificateExpired).to_string() {
        return Some(Failure::credential(format!(
            "{OWN_EXPIRY} has expired by the hub's clock; an administrator makes a new one with `muster user add`, \
             if need be after `muster user recover` on a hub replica's machine"
        )));
    }
    None
}

/// Returns the next step after a failed connection.
pub fn next_step(error: &reqwest::Error) -> &'static str {
    // All authorities of hubs have one name, so another one shows as a bad signature.
    if cause(error) == rustls::Error::from(CertificateError::BadSignature).to_string() {
        return "the kubeconfig is for another hub, or older than `muster ca rotate`; get a new one from `muster user add`";
    }
    if cause(error).starts_with("invalid peer certificate") {
        return "check this machine's clock, and the kubeconfig's server and authority";
    }
    "check that its replicas, or `muster up`, are running"
}
