//! Turns the errors of a registry into a reason and a next step.

use anyhow::anyhow;
use oci_client::errors::{OciDistributionError, OciErrorCode};

/// A registry chooses the text of its errors.
const REASON_CHARS_MAX: usize = 300;

/// Returns the message for the job's user. An unknown error is quoted, and shortened.
pub(crate) fn explain(error: OciDistributionError) -> anyhow::Error {
    const DENIED: &str = "the registry denies access; check the name, and name a login in imagePullSecrets";
    const UNKNOWN: &str = "the registry does not have it; check the name and the tag";
    const LIMITED: &str = "the registry limits the rate of pulls (429); name a login in imagePullSecrets, or give the member a mirror";
    let code = match &error {
        OciDistributionError::RegistryError { envelope, .. } => {
            envelope.errors.first().map(|error| &error.code)
        }
        _ => None,
    };
    let status = match &error {
        OciDistributionError::ServerError { code, .. } => *code,
        OciDistributionError::UnauthorizedError { .. } | OciDistributionError::AuthenticationFailure(_) => {
            401
        }
        _ => 0,
    };
    match (code, status) {
        (Some(OciErrorCode::Unauthorized | OciErrorCode::Denied), _) | (_, 401 | 403) => anyhow!(DENIED),
        (Some(OciErrorCode::ManifestUnknown | OciErrorCode::NameUnknown | OciErrorCode::NotFound), _)
        | (_, 404) => {
            anyhow!(UNKNOWN)
        }
        (Some(OciErrorCode::Toomanyrequests), _) | (_, 429) => anyhow!(LIMITED),
        _ => {
            let reason: String =
                format!("{:#}", anyhow::Error::from(error)).chars().take(REASON_CHARS_MAX).collect();
            let advice = match &reason {
                text if text.contains("UnknownIssuer") => {
                    "; name its authority in images.certificates of the member's entry"
                }
                text if text.contains("InvalidContentType") => {
                    "; it has no TLS, so list it in images.plainHttp of the member's entry"
                }
                _ => "",
            };
            anyhow!("{reason}{advice}")
        }
    }
}
