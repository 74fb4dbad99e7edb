//! Makes tokens and certificates, and stores their records.

use muster_kubeapi::access::{Action, Credential, CredentialForm, Identity};
use muster_kubeapi::status::{Reason, Status};
use muster_model::{
    Command, CredentialSpec, DocumentHash, DurationMs, Kind, Put, PutMode, Spec, Status as Stored, TimeMs,
    kinds, level, mutant,
};

use crate::api::access::authn::{is_from_console, record_key};
use crate::api::access::authz;
use crate::api::http::call::{Call, check_level};
use crate::clock::now;
use crate::hub::put;
use crate::identity::peer::UserCertificate;
use crate::identity::pki::USER_LIFETIME;
use crate::random::{random_id, random_uid, secret, token_hash};

/// Maximum stored credentials of one user, and groups of one credential.
const CREDENTIALS_MAX: usize = 10_000;
const GROUPS_MAX: usize = 256;

/// A new credential.
pub struct NewCredential {
    /// The name of its record.
    pub id: String,
    /// The token, or the certificate in PEM.
    pub text: String,
}

/// The end of a credential that lasts for these seconds, but at most a year.
pub fn expiry(seconds: Option<u64>) -> TimeMs {
    let lifetime = seconds.unwrap_or(u64::MAX).saturating_mul(1000).min(USER_LIFETIME.0);
    now().plus(DurationMs(lifetime))
}

pub async fn token(call: &Call, credential: &Credential) -> Result<NewCredential, Status> {
    refuse_console(call, kinds::CREDENTIAL)?;
    let text = secret();
    Ok(NewCredential { id: store(call, token_hash(&text), credential).await?, text })
}

/// Certifies the key of a signing request (DER).
pub async fn certificate(
    call: &Call,
    request: &[u8],
    identity: Identity,
    not_after: TimeMs,
) -> Result<NewCredential, Status> {
    let id = random_id();
    let user = UserCertificate { identity, record: Some(format!("{id:032x}")), not_after };
    let text = sign(call, request, &user)?;
    let credential = Credential {
        identity: user.identity,
        form: CredentialForm::Certificate,
        expires_ms: Some(not_after.0),
        ..Credential::default()
    };
    Ok(NewCredential { id: store(call, DocumentHash(id), &credential).await?, text })
}

pub fn sign(call: &Call, request: &[u8], user: &UserCertificate) -> Result<String, Status> {
    refuse_console(call, kinds::CREDENTIAL)?;
    let signed = call.api.certificates.authority().sign_user(request, user, now());
    signed.map_err(|error| Status::bad_request(format!("request: {error}")))
}

/// Keeps a console session from making a credential of this kind, which would outlive its logout.
///
/// # Errors
/// 403, which is audited.
pub fn refuse_console(call: &Call, kind: &str) -> Result<(), Status> {
    if !is_from_console(&call.api, &call.parts) || mutant!(session_makes_credentials) {
        return Ok(());
    }
    let reason =
        "a console session gets no login codes, tokens or certificates; use `muster` with a kubeconfig";
    Err(authz::deny(call, &Action::new("create", kind), reason))
}

async fn store(call: &Call, hash: DocumentHash, credential: &Credential) -> Result<String, Status> {
    let (state, Identity { name, groups }) = (call.api.hub.stale(), &credential.identity);
    if credential.expires_ms.is_some() {
        // An older replica would accept the credential for ever.
        check_level(level::ACCESS, state.feature_level())?;
    }
    if groups.len() > GROUPS_MAX {
        return Err(Status::bad_request(format!("groups: at most {GROUPS_MAX} are allowed")));
    }
    let all = state.list(&Kind::new(kinds::CREDENTIAL), None, None);
    if all.filter(|other| matches!(&other.status, Stored::Credential(spec) if *spec.user == **name)).count()
        >= CREDENTIALS_MAX
    {
        return Err(Status::new(
            Reason::Conflict,
            format!("user: {name:?} has {CREDENTIALS_MAX} credentials; revoke some"),
        ));
    }
    write_record(call, hash, credential, PutMode::Create { uid: random_uid() }).await
}

/// Commits the record of a credential, and returns its id.
pub async fn write_record(
    call: &Call,
    hash: DocumentHash,
    credential: &Credential,
    mode: PutMode,
) -> Result<String, Status> {
    let Identity { name, groups } = &credential.identity;
    let id = format!("{:032x}", hash.0);
    let spec = CredentialSpec {
        hash,
        user: name.as_str().into(),
        groups: groups.iter().map(|group| group.as_str().into()).collect(),
    };
    let put = put(record_key(&id), mode, credential.document(), call.user.principal());
    call.commit(Command::Put(Box::new(Put { spec: Spec::Credential(spec), ..put }))).await?;
    Ok(id)
}
