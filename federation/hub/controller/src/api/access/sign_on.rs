//! Checks changes of single sign-on, which come through `/muster/v1/oidc` or as an `OidcProvider`.

use muster_kubeapi::access::{Action, OidcProvider};
use muster_kubeapi::kinds::render;
use muster_kubeapi::status::Status;
use muster_model::{Key, Put, level};

use super::authz;
use crate::api::http::call::{Call, check_level};
use crate::identity::oidc::discover_keys;

/// Whoever chooses the provider can sign in as anybody, so a role for all of `muster.sh` is not enough.
///
/// # Errors
/// 403 if the key is the provider's, and the user is no administrator.
pub fn check_right(call: &Call, key: &Key) -> Result<(), Status> {
    if key.is(OidcProvider::KIND) { authz::require(call, &Action::everything()) } else { Ok(()) }
}

/// Checks the write of an `OidcProvider`. Unchanged settings pass even while the provider is down.
///
/// # Errors
/// Those of [`check_right`] and [`check_settings`].
pub async fn check_object(call: &Call, put: &Put) -> Result<(), Status> {
    check_right(call, &put.key)?;
    let state = call.newest().await?;
    check_level(level::ACCESS, state.feature_level())?;
    let stored = state.get(&put.key);
    let uid = stored.map(|object| object.meta.uid.to_string()).unwrap_or_default();
    let body = render::tree(&put.document.body_text(&put.key.name, &uid));
    let provider: OidcProvider = serde_json::from_value(body)
        .map_err(|error| Status::bad_request(format!("the settings cannot be read: {error}")))?;
    let before: Option<OidcProvider> =
        stored.and_then(|object| serde_json::from_value(render::body(object)).ok());
    if before.as_ref() == Some(&provider) {
        return Ok(());
    }
    check_settings(call, &provider).await
}

/// Checks that all replicas can use the settings, and that the provider answers.
///
/// # Errors
/// 400 with the field, or the refusal of a hub whose upgrade is not finished.
pub async fn check_settings(call: &Call, provider: &OidcProvider) -> Result<(), Status> {
    if provider.audience.is_empty() || provider.username_claim.is_empty() {
        return Err(Status::bad_request("audience and usernameClaim: must not be empty"));
    }
    if !provider.required_claims.is_empty() {
        // An older replica could not read the settings, and would refuse every token.
        check_level(level::CLIENTS, call.newest().await?.feature_level())?;
    }
    let keys = discover_keys(provider).await;
    keys.map(drop).map_err(|error| Status::bad_request(format!("issuer: {error:#}; nothing was changed")))
}
