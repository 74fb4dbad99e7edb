//! Renews the certificate of a gateway (decision 0145).
//!
//! A gateway keeps nothing on disk, so after a restart it has only the certificate of its kubeconfig, which may have
//! expired long ago. All its certificates therefore share one record, and a renewal moves the end of that record. While
//! the record lasts, an expired certificate may ask for a renewal, and for nothing else. Revoking the record ends them all.
//! The installed gateway's first certificate has no record, so until its date only `muster user disable` stops it.

use muster_api::routes;
use muster_api::users::{Login, RenewRequest};
use muster_kubeapi::access::{AUTHENTICATED, Action, Credential, CredentialForm, INSTALLED_GATEWAY};
use muster_kubeapi::status::Status;
use muster_model::{DocumentHash, PutMode, kinds, level};

use super::endpoints::{decoded, described};
use super::issue;
use crate::api::access::{authn, authz};
use crate::api::http::call::{Call, check_level, parsed};
use crate::api::http::refusal;
use crate::api::http::respond::{self, Answered};
use crate::clock::now;
use crate::hub::precondition;
use crate::identity::peer::UserCertificate;
use crate::identity::pki::USER_LIFETIME;
use crate::identity::validity::Validity;
use crate::random::random_uid;

/// Issues a certificate with the user, the groups and the lifetime of the one that asks.
///
/// # Errors
/// 403 for a credential that is not renewed in this way.
pub async fn renew(call: &Call, body: &[u8]) -> Answered {
    let request = decoded(&parsed::<RenewRequest>(body)?.request)?;
    let shown = renewable(call)?;
    let state = call.newest().await?;
    check_level(level::ACCESS, state.feature_level())?;
    let id = authn::renewal_record(shown);
    let hash = u128::from_str_radix(&id, 16).map_err(|_| Status::unauthorized())?;
    let now = now();
    let (mode, lifetime) = match state.get(&authn::record_key(&id)) {
        Some(record) => {
            let validity = Credential::read(record).and_then(|old| Validity::of_record(record, &old));
            (PutMode::Replace(precondition(record)), validity.ok_or_else(Status::unauthorized)?.lifetime())
        }
        None if shown.record.is_none() && now < shown.not_after => {
            (PutMode::Create { uid: random_uid() }, USER_LIFETIME)
        }
        // The record was revoked after this request's login.
        None => return Err(refusal::outdated()),
    };

    let mut identity = call.user.identity.clone();
    identity.groups.retain(|group| group != AUTHENTICATED);
    let renewed = UserCertificate { identity, record: Some(id), not_after: now.plus(lifetime) };
    let certificate = Some(issue::sign(call, &request, &renewed)?);
    let credential = Credential {
        identity: renewed.identity,
        form: CredentialForm::Certificate,
        expires_ms: Some(renewed.not_after.0),
        renewed_ms: Some(now.0),
        ..Credential::default()
    };
    issue::write_record(call, DocumentHash(hash), &credential, mode).await?;
    respond::answer(&routes::RENEW_GATEWAY, &Login { certificate, ..described(call, &credential.identity) })
}

/// An administrator may serve too, but a certificate with all rights must end on time.
fn renewable(call: &Call) -> Result<&UserCertificate, Status> {
    let identity = &call.user.identity;
    let is_ordinary = identity.check().is_ok() && !authz::has(call, &Action::everything());
    let may_renew = call.user.impersonator.is_none() && (is_ordinary || identity.name == INSTALLED_GATEWAY);
    authn::user_certificate(&call.parts).filter(|_| may_renew).ok_or_else(|| {
        let reason = "tokens and administrators' certificates are not renewed; give the gateway its own with `muster user add`";
        authz::deny(call, &Action::new("renew", kinds::CREDENTIAL), reason)
    })
}
