//! The hub's OpenID Connect provider, and the checks of an ID token's claims (OpenID Connect Core 1.0, section 3.1.3.7).

use std::collections::BTreeMap;

use muster_model::{Key, TimeMs};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::identity::Identity;
use super::rule::texts;

/// Seconds by which the provider's clock may be ahead.
const SKEW_S: f64 = 60.0;

/// The group of users whose token names only an address for their groups. Refusals explain it.
pub(super) const GROUPS_OMITTED: &str = "muster:groups-omitted";

/// The settings of the provider whose ID tokens the hub accepts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct OidcProvider {
    pub issuer: String,
    /// The client id that tokens must be issued for.
    pub audience: String,
    pub username_claim: String,
    pub groups_claim: String,
    /// Precedes users and groups, so that the provider cannot name the hub's own users.
    pub prefix: String,
    /// Authorities of the provider's certificate, in PEM. `None`: those of the system.
    pub certificate_authority: Option<String>,
    /// Claims that a token must have, with exactly these values.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub required_claims: BTreeMap<String, String>,
}

impl OidcProvider {
    /// The kind of the stored settings.
    pub const KIND: &str = "oidcproviders.muster.sh";

    /// The key of the stored settings.
    pub fn key() -> Key {
        Key::new(OidcProvider::KIND, "", "hub")
    }

    /// The user that the claims of a token name. The caller verifies the signature.
    ///
    /// # Errors
    /// The claim that is not acceptable.
    pub fn identity(&self, claims: &Value, now: TimeMs) -> Result<Identity, String> {
        let now_s = now.0 as f64 / 1000.0;
        let name = claims[&self.username_claim].as_str().unwrap_or_default();
        let is_verified = matches!(claims["email_verified"], Value::Null | Value::Bool(true));
        let checks = [
            (claims["iss"] == self.issuer, "is from another issuer"),
            (one_or_many(&claims["aud"]).contains(&self.audience), "is for another audience"),
            (claims["exp"].as_f64().is_some_and(|end| now_s < end), "has expired"),
            (claims["nbf"].as_f64().is_none_or(|start| start <= now_s + SKEW_S), "is not valid yet"),
            (!name.is_empty(), "lacks the claim with the user's name"),
            (self.username_claim != "email" || is_verified, "has an unverified email address"),
        ];
        if let Some((_, reason)) = checks.iter().find(|(holds, _)| !holds) {
            return Err(format!("the token {reason}"));
        }
        if let Some((claim, _)) =
            self.required_claims.iter().find(|(claim, value)| claims[claim.as_str()] != value.as_str())
        {
            return Err(format!("the token lacks the required value of the claim {claim:?}"));
        }
        let user = Identity { name: format!("{}{name}", self.prefix), groups: Vec::new() };
        user.check()?;
        if user.is_system() {
            return Err("the token names a user that begins with system:".to_owned());
        }
        let groups = one_or_many(&claims[&self.groups_claim])
            .into_iter()
            .map(|group| format!("{}{group}", self.prefix));
        let mut groups: Vec<String> = groups.filter(|group| !group.starts_with("system:")).collect();
        if claims[&self.groups_claim].is_null() && !claims["_claim_names"][&self.groups_claim].is_null() {
            groups.push(GROUPS_OMITTED.to_owned());
        }
        Ok(Identity { groups, ..user })
    }
}

fn one_or_many(claim: &Value) -> Vec<String> {
    claim.as_str().map_or_else(|| texts(claim), |one| vec![one.to_owned()])
}
