//! Authentication by user certificate, stored token, OIDC ID token, session cookie or a job's token.
//!
//! A certificate that names a replica or a member is never a user, whatever else the request carries.

use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use http::header::AUTHORIZATION;
use http::request::Parts;
use muster_api::sessions::BROWSER_HEADER;
use muster_api::supplies::OWN_EXPIRY;
use muster_core::State;
use muster_kubeapi::access::{
    AUDIENCES, BoundObject, Credential, CredentialForm, Identity, JobScope, MODELS_AUDIENCE, OidcProvider,
    disabled_key,
};
use muster_kubeapi::kinds::render;
use muster_kubeapi::status::{Reason, Status};
use muster_model::{Decision, Delegation, Key, TimeMs, kinds, mutant};

use super::logouts::Logouts;
use super::session::{self, Proof, Session};
use crate::api::http::call::header;
use crate::api::http::state::Api;
use crate::clock::now;
use crate::identity::listen::Connection;
use crate::identity::oidc::IdToken;
use crate::identity::peer::{Peer, UserCertificate};
use crate::random::token_hash;
use crate::secrets::job_token;
use crate::supplies::{RECOVERY, reissue_command};
use crate::terraform::PREFIX;

/// A proven identity, and the objects that the proof depends on.
pub struct Login {
    pub identity: Identity,
    pub decision: Decision,
}

/// The reason why a request has no user.
pub enum LoginError {
    /// A newer state would not help: there is no credential, or the provider does not vouch for it.
    Final(Status),
    /// The state does not know the token.
    Unknown,
    /// The credential is genuine, but not valid in this state.
    Ended { user: String, reason: String },
}

impl LoginError {
    pub fn status(self) -> Status {
        match self {
            LoginError::Final(status) => status,
            LoginError::Unknown => Status::unauthorized(),
            LoginError::Ended { reason, .. } => Status::new(Reason::Unauthorized, reason),
        }
    }
}

/// Authenticates a request that a client sent to this replica.
pub async fn authenticate(api: &Api, state: &State, parts: &Parts) -> Result<Login, LoginError> {
    let anonymous = || LoginError::Final(Status::unauthorized());
    match peer(parts) {
        Some(Peer::User(certificate)) if is_gateway_renewal(parts) => for_renewal(state, certificate),
        Some(Peer::User(certificate)) => by_certificate(state, certificate),
        Some(Peer::Member(_) | Peer::Replica(_)) => Err(anonymous()),
        None => {
            let Some(value) = header(&parts.headers, &AUTHORIZATION) else {
                return Box::pin(by_cookie(api, state, parts)).await;
            };
            if let Some(scope) = bearer(value).and_then(|token| job_token::open(&api.vault, token)) {
                return by_attempt(state, &scope);
            }
            let password = basic(value).filter(|_| parts.uri.path().starts_with(PREFIX));
            by_token(api, state, password.as_deref().or(bearer(value)).ok_or_else(anonymous)?, &AUDIENCES)
                .await
        }
    }
}

/// Whether an authenticated request comes from a console session, at a replica or through `muster console`.
pub fn is_from_console(api: &Api, parts: &Parts) -> bool {
    let has_own_credential = peer(parts).is_some() || header(&parts.headers, &AUTHORIZATION).is_some();
    let has_cookie = session::cookie(api, parts).is_some();
    (has_cookie && !has_own_credential) || parts.headers.contains_key(BROWSER_HEADER)
}

/// Describes the credential of a request that has been authenticated.
pub fn session_of(api: &Api, state: &State, parts: &Parts) -> Option<Session> {
    if let Some(Peer::User(certificate)) = peer(parts) {
        let Identity { name: user, groups } = certificate.identity.clone();
        let authority = api.certificates.set().pins().into_iter().next()?;
        let proof = Proof::Certificate { user, groups, record: certificate.record.clone(), authority };
        return Some(Session { proof, opened_ms: 0, ends_ms: Some(certificate.not_after.0) });
    }
    let Some(value) = header(&parts.headers, &AUTHORIZATION) else {
        return Session::open(api, &session::cookie_place(api), session::cookie(api, parts)?);
    };
    let token = bearer(value).filter(|token| !token.starts_with(job_token::PREFIX))?;
    if let Some(parsed) = IdToken::parse(token) {
        let ends_ms = parsed.claims["exp"].as_u64().map(|seconds| seconds.saturating_mul(1000));
        return Some(Session { proof: Proof::IdToken(token.to_owned()), opened_ms: 0, ends_ms });
    }
    let id = token_id(token);
    let ends_ms = record(state, &id, CredentialForm::Token)?.expires_ms;
    Some(Session { proof: Proof::Token(id), opened_ms: 0, ends_ms })
}

/// Authenticates the credential that a session names.
pub async fn by_session(api: &Api, state: &State, session: &Session) -> Result<Login, LoginError> {
    let ends = TimeMs(session.ends_ms.unwrap_or_default());
    if ends <= now() {
        return Err(session_ended(&format!("it expired at {ends}")));
    }
    match &session.proof {
        Proof::Token(id) => {
            by_record(state, id, record(state, id, CredentialForm::Token).ok_or(LoginError::Unknown)?)
        }
        Proof::IdToken(token) => by_token(api, state, token, &AUDIENCES).await,
        Proof::Certificate { user, groups, record, authority } => {
            if !api.certificates.set().pins().contains(authority) {
                return Err(session_ended("the hub's certificate authority was replaced"));
            }
            let identity = Identity { name: user.clone(), groups: groups.clone() };
            let record = if mutant!(session_outlives_its_credential) { None } else { record.clone() };
            by_certificate(state, &UserCertificate { identity, record, not_after: ends })
        }
    }
}

/// Authenticates a token that must be meant for one of `audiences`.
pub async fn by_token(
    api: &Api,
    state: &State,
    token: &str,
    audiences: &[&str],
) -> Result<Login, LoginError> {
    if let Some(token) = IdToken::parse(token).filter(|_| audiences.iter().any(|one| AUDIENCES.contains(one)))
    {
        return Box::pin(by_provider(api, state, &token)).await;
    }
    let id = token_id(token);
    let credential = record(state, &id, CredentialForm::Token).ok_or(LoginError::Unknown)?;
    if !audiences.iter().any(|audience| credential.is_for(audience)) {
        return Err(ended(&credential.identity, "the token is for another audience"));
    }
    by_record(state, &id, credential)
}

/// Authenticates the holder of a stored credential.
pub fn by_record(state: &State, id: &str, credential: Credential) -> Result<Login, LoginError> {
    if let Some(ends) = credential.expires_ms.map(TimeMs).filter(|ends| *ends <= now()) {
        return Err(ended(&credential.identity, &expired(&credential, ends)));
    }
    credential
        .check(now(), |key| state.get(key).map(AsRef::as_ref))
        .map_err(|reason| ended(&credential.identity, &reason))?;
    let present = credential.bound_to.iter().map(BoundObject::key).chain([record_key(id)]).collect();
    login(state, credential.identity, present)
}

/// Authenticates the pods of an attempt with hub access.
///
/// The login depends on the object that holds the attempt. Apply therefore rejects a write that was still under way when
/// the attempt ended, and no write of an old attempt follows the grant of the next one.
pub fn by_attempt(state: &State, scope: &JobScope) -> Result<Login, LoginError> {
    let over = |user: &str| LoginError::Ended {
        user: user.to_owned(),
        reason: format!(
            "the credential of job/{} has ended with its attempt; stop this program",
            scope.job.name
        ),
    };
    let job = state.get(&scope.job).filter(|job| job.meta.uid == scope.uid);
    let delegation = job.and_then(|job| job.job()?.spec.rules.delegation.as_ref());
    let (job, delegation) = job.zip(delegation).ok_or_else(|| over(&scope.group()))?;
    let live = state.attempts_of(job).find(|(_, attempt)| {
        if mutant!(tokens_outlive_their_attempt) {
            return true;
        }
        attempt.epoch == scope.epoch
    });
    let (holder, _) = live.ok_or_else(|| over(&delegation.user))?;
    // On a silent member, the attempt of a cancelled job can last for a long time.
    if job.meta.deletion.is_some() {
        return Err(over(&delegation.user));
    }
    let identity = scope.identity(delegation);
    let mut present = creators_proof(state, delegation).map_err(|reason| {
        let job = &scope.job.name;
        ended(
            &identity,
            &format!("job/{job} acts for {:?}, but {reason}; submit the job again", identity.name),
        )
    })?;
    present.push(holder.key.clone());
    login(state, identity, present)
}

/// Returns the objects that keep the credential of a job's creator valid, or the reason for its end.
fn creators_proof(state: &State, delegation: &Delegation) -> Result<Vec<Key>, String> {
    if mutant!(tokens_outlive_their_creator) {
        return Ok(Vec::new());
    }
    if let Some(ends) = delegation.ends.filter(|ends| *ends <= now()) {
        return Err(format!("that user's login ended at {ends}"));
    }
    let Some(source) = &delegation.source else { return Ok(Vec::new()) };
    let object = state.get(source).ok_or("that user's credential was revoked")?;
    let mut present = vec![source.clone()];
    if let Some(credential) = Credential::read(object) {
        credential.check(now(), |key| state.get(key).map(AsRef::as_ref))?;
        present.extend(credential.bound_to.iter().map(BoundObject::key));
    }
    Ok(present)
}

/// The key of a credential's record.
pub fn record_key(id: &str) -> Key {
    Key::new(kinds::CREDENTIAL, "", id)
}

/// The id of the record that a gateway's renewals prolong. A certificate without one gets it at its first renewal.
pub fn renewal_record(certificate: &UserCertificate) -> String {
    let UserCertificate { identity, record, not_after } = certificate;
    // The complement keeps this guessable text from being a token with that id.
    record
        .clone()
        .unwrap_or_else(|| format!("{:032x}", !token_hash(&format!("{} {}", identity.name, not_after.0)).0))
}

/// The user certificate of the request's connection, which may have expired.
pub fn user_certificate(parts: &Parts) -> Option<&UserCertificate> {
    match peer(parts)? {
        Peer::User(certificate) => Some(certificate),
        Peer::Member(_) | Peer::Replica(_) => None,
    }
}

/// Returns a certificate's record, which has all its groups, or else what the certificate itself says.
pub fn credential_of(state: &State, certificate: &UserCertificate) -> Credential {
    let form = CredentialForm::Certificate;
    let stored = certificate.record.as_ref().and_then(|id| record(state, id, form));
    stored.unwrap_or_else(|| Credential {
        identity: certificate.identity.clone(),
        form,
        ..Credential::default()
    })
}

/// Tells the holder of an expired credential how to get another.
pub fn expired(credential: &Credential, ends: TimeMs) -> String {
    let issuer = if credential.is_for(MODELS_AUDIENCE) { "make" } else { "an administrator makes" };
    let text =
        format!("{OWN_EXPIRY} expired at {ends}; {issuer} a new one with `{}`", reissue_command(credential));
    // Any user may be the last administrator, through a binding.
    if credential.is_for(MODELS_AUDIENCE) { text } else { format!("{text}; {RECOVERY}") }
}

/// Whether the request is the only one that an expired certificate may make.
pub fn is_gateway_renewal(parts: &Parts) -> bool {
    if mutant!(expired_gateway_may_do_anything) {
        return true;
    }
    let rest = parts.uri.path().strip_prefix("/muster/v1/gateways/");
    matches!(rest.and_then(|rest| rest.split_once('/')), Some((_, "certificate")))
}

/// Lets the record decide instead of the certificate's own date, if a gateway has prolonged the record.
fn for_renewal(state: &State, certificate: &UserCertificate) -> Result<Login, LoginError> {
    let id = renewal_record(certificate);
    match record(state, &id, CredentialForm::Certificate) {
        Some(credential) if credential.renewed_ms.is_some() => by_record(state, &id, credential),
        _ => by_certificate(state, certificate),
    }
}

fn peer(parts: &Parts) -> Option<&Peer> {
    parts.extensions.get::<Connection>()?.peer.as_ref()
}

/// The id of a token's record.
pub fn token_id(token: &str) -> String {
    format!("{:032x}", token_hash(token).0)
}

async fn by_cookie(api: &Api, state: &State, parts: &Parts) -> Result<Login, LoginError> {
    let cookie = session::cookie(api, parts).ok_or_else(|| LoginError::Final(Status::unauthorized()))?;
    session::check_browser(api, parts).map_err(LoginError::Final)?;
    let opened = Session::open(api, &session::cookie_place(api), cookie);
    let session = opened.ok_or_else(|| session_ended("its cookie cannot be read"))?;
    let mut login = by_session(api, state, &session).await?;
    let user = &login.identity.name;
    if Logouts::of(state, user).has_ended(&session) && !mutant!(cookie_works_after_logout) {
        return Err(session_ended("its user logged out"));
    }
    // A write that is under way must not be applied after the logout.
    let key = Logouts::key(user);
    if state.get(&key).is_some() {
        login.decision.present.push(key);
    } else {
        login.decision.absent.push(key);
    }
    Ok(login)
}

fn session_ended(reason: &str) -> LoginError {
    let message = format!("the session has ended: {reason}; `muster console --code` prints a new code");
    LoginError::Final(Status::new(Reason::Unauthorized, message))
}

fn record(state: &State, id: &str, form: CredentialForm) -> Option<Credential> {
    Credential::read(state.get(&record_key(id))?).filter(|credential| credential.form == form)
}

fn by_certificate(state: &State, certificate: &UserCertificate) -> Result<Login, LoginError> {
    let UserCertificate { identity, record: id, not_after } = certificate;
    // The handshake lets expired certificates through, so that their holders learn the remedy.
    if *not_after <= now() {
        return Err(ended(identity, &expired(&credential_of(state, certificate), *not_after)));
    }
    let Some(id) = id else { return login(state, identity.clone(), Vec::new()) };
    let credential = record(state, id, CredentialForm::Certificate);
    by_record(state, id, credential.ok_or_else(|| ended(identity, "the certificate was revoked"))?)
}

async fn by_provider(api: &Api, state: &State, token: &IdToken<'_>) -> Result<Login, LoginError> {
    let settings = state.get(&OidcProvider::key()).ok_or(LoginError::Unknown)?;
    let provider: OidcProvider =
        serde_json::from_value(render::body(settings)).map_err(|_| LoginError::Unknown)?;
    let refused = |reason: &str| LoginError::Final(Status::new(Reason::Unauthorized, reason));
    let identity = provider.identity(&token.claims, now()).map_err(|reason| refused(&reason))?;
    token.check_algorithm().map_err(|reason| refused(&reason))?;
    if !api.provider_keys.knows(&provider, token) {
        let _slot = api.gate.login().map_err(LoginError::Final)?;
        let down = "the token cannot be verified, because the OIDC provider's keys cannot be fetched; try again later";
        if !api.provider_keys.refresh(&provider).await {
            return Err(LoginError::Final(Status::service_unavailable(down)));
        }
        if !api.provider_keys.knows(&provider, token) {
            return Err(refused("the token is not signed by a current key of the OIDC provider"));
        }
    }
    login(state, identity, vec![settings.key.clone()])
}

fn login(state: &State, identity: Identity, present: Vec<Key>) -> Result<Login, LoginError> {
    let mark = disabled_key(&identity.name);
    if state.get(&mark).is_some() {
        return Err(ended(&identity, &format!("user {:?} is disabled", identity.name)));
    }
    let decision = Decision { revision: state.revision(), present, absent: vec![mark] };
    Ok(Login { identity: identity.authenticated(), decision })
}

fn ended(identity: &Identity, reason: &str) -> LoginError {
    LoginError::Ended { user: identity.name.clone(), reason: reason.to_owned() }
}

/// The token of `Bearer TOKEN` (RFC 6750; the scheme's case does not matter).
pub fn bearer(value: &str) -> Option<&str> {
    let (scheme, token) = value.split_once(' ')?;
    let token = token.trim();
    (scheme.eq_ignore_ascii_case("bearer") && !token.is_empty()).then_some(token)
}

/// The password of `Basic BASE64` (RFC 7617), whatever the user name: Terraform's `http` backend knows no other way.
fn basic(value: &str) -> Option<String> {
    let (_, text) = value.split_once(' ').filter(|(scheme, _)| scheme.eq_ignore_ascii_case("basic"))?;
    let pair = BASE64_STANDARD.decode(text.trim()).ok()?;
    let (_, password) = std::str::from_utf8(&pair).ok()?.split_once(':')?;
    (!password.is_empty()).then(|| password.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_bearer_tokens_are_tokens() {
        for (value, want) in [
            ("Bearer abc", Some("abc")),
            ("bearer  abc ", Some("abc")),
            ("Bearer ", None),
            ("Basic abc", None),
            ("abc", None),
        ] {
            assert_eq!(bearer(value), want, "{value:?}");
        }
    }

    #[test]
    fn the_password_is_what_counts_of_a_basic_pair() {
        for (value, want) in [
            ("Basic dTpwdw==", Some("pw")),
            ("basic OnB3OngK", Some("pw:x\n")),
            ("Basic dTo=", None),
            ("Basic dQ==", None),
            ("Basic !", None),
            ("Bearer dTpwdw==", None),
        ] {
            assert_eq!(basic(value).as_deref(), want, "{value:?}");
        }
    }
}
