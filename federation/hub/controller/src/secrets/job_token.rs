//! The token of an attempt with hub access. It is the attempt's sealed name, so no record is stored or cleaned up.

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use muster_core::State;
use muster_kubeapi::access::JobScope;
use muster_model::Key;

use super::keyring::KeyId;
use super::vault::{SealError, Vault};

/// Begins each such token.
pub const PREFIX: &str = "muster-job.";

/// Makes a token.
///
/// # Errors
/// This replica lacks the current sealing key.
pub fn seal(vault: &Vault, state: &State, scope: &JobScope) -> Result<String, SealError> {
    let key = vault.current(state);
    let sealed = vault.seal_bytes(key, &place(), scope.group().as_bytes())?;
    Ok(format!("{PREFIX}{key}.{}", BASE64_URL_SAFE_NO_PAD.encode(sealed)))
}

/// Returns the attempt of a genuine token. That attempt may have ended.
pub fn open(vault: &Vault, token: &str) -> Option<JobScope> {
    let (key, sealed) = token.strip_prefix(PREFIX)?.split_once('.')?;
    let key = KeyId::try_from(key.to_owned()).ok()?;
    let sealed = BASE64_URL_SAFE_NO_PAD.decode(sealed).ok()?;
    let group = vault.open_bytes(key, &place(), &sealed).ok()?;
    JobScope::parse(std::str::from_utf8(&group).ok()?)
}

/// No object has this key, so nothing else that the hub seals can pass for a token.
fn place() -> Key {
    Key::new("jobtokens.muster.sh", "", "attempt")
}
