//! Warns the sender of a request whose credential ends within 30 days. kubectl and `muster` print the warning.

use http::header::AUTHORIZATION;
use http::request::Parts;
use muster_api::supplies::OWN_EXPIRY;
use muster_core::State;
use muster_kubeapi::access::{Action, Credential, CredentialForm, INITIAL_ADMIN, INSTALLED_GATEWAY};
use muster_model::{TimeMs, kinds};

use super::{authn, authz};
use crate::api::http::call::header;
use crate::api::http::state::Api;
use crate::clock::now;
use crate::identity::peer::UserCertificate;
use crate::identity::recovery::RECOVERY_USER;
use crate::identity::validity::{NOTICE, Validity};
use crate::supplies::{describe_end, reissue_command};

/// Returns the warning for a request. An expired credential gets one too, because kubectl hides the message of a 401
/// during discovery.
pub fn warning(api: &Api, parts: &Parts) -> Option<String> {
    if authn::is_gateway_renewal(parts) {
        return None;
    }
    let now = now();
    let (credential, validity) = match authn::user_certificate(parts) {
        Some(certificate) => of_certificate(api, certificate, now)?,
        None => {
            let token = authn::bearer(header(&parts.headers, &AUTHORIZATION)?)?;
            stored(&api.hub.stale(), &authn::token_id(token))?
        }
    };
    if validity.ends <= now {
        return Some(authn::expired(&credential, validity.ends));
    }
    validity
        .is_announced(now)
        .then(|| format!("{OWN_EXPIRY} {}; {}", describe_end(validity.ends, now), remedy(api, &credential)))
}

fn of_certificate(api: &Api, certificate: &UserCertificate, now: TimeMs) -> Option<(Credential, Validity)> {
    if certificate.record.is_none() {
        remember(api, certificate);
    }
    let ends = certificate.not_after;
    if now.plus(NOTICE) < ends || certificate.identity.name == RECOVERY_USER {
        return None;
    }
    let state = api.hub.stale();
    match &certificate.record {
        Some(id) if now < ends => {
            let (credential, validity) = stored(&state, id)?;
            Some((credential, Validity { ends, ..validity }))
        }
        _ => Some((authn::credential_of(&state, certificate), Validity::of_unlisted(certificate))),
    }
}

/// These two certificates are made outside the hub, which learns their dates only when they are used.
fn remember(api: &Api, certificate: &UserCertificate) {
    let users = [INITIAL_ADMIN, INSTALLED_GATEWAY];
    let Some(user) = users.into_iter().find(|user| *user == certificate.identity.name) else { return };
    let mut sightings = api.hub.meters().sightings();
    if sightings.unlisted.get(user).is_none_or(|known| known.not_after < certificate.not_after) {
        sightings.unlisted.insert(user, certificate.clone());
    }
}

fn stored(state: &State, id: &str) -> Option<(Credential, Validity)> {
    let record = state.get(&authn::record_key(id))?;
    let credential = Credential::read(record)?;
    let validity = Validity::of_record(record, &credential)?;
    Some((credential, validity))
}

fn remedy(api: &Api, credential: &Credential) -> String {
    let identity = credential.identity.clone().authenticated();
    let right = Action::new("renew", kinds::CREDENTIAL);
    let may_renew = authz::basis(api, &api.hub.stale(), &identity, &right).is_some();
    if may_renew && credential.form == CredentialForm::Certificate {
        return "get a new one before then with `muster kubeconfig --out FILE`".to_owned();
    }
    format!("an administrator makes a new one with `{}`", reissue_command(credential))
}
