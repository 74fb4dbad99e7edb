//! The certificates and tokens of people, programs and gateways.

use muster_api::supplies::Supply;
use muster_api::words::SupplyKind;
use muster_core::State;
use muster_kubeapi::access::{
    AUTHENTICATED, Credential, CredentialForm, INITIAL_ADMIN, INSTALLED_GATEWAY, MODELS_AUDIENCE,
    disabled_key,
};
use muster_model::{DurationMs, Key, Kind, TimeMs, kinds};

use super::supply::{describe_end, expiring};
use crate::hub::Sightings;
use crate::identity::recovery::RECOVERY_USER;
use crate::identity::validity::{Validity, days};

/// The way back for an administrator who has no valid credential.
pub const RECOVERY: &str = "if no administrator can log in, `muster user recover --config CONFIG --out FILE` on a hub \
                            replica's machine writes a kubeconfig for that";

/// An alert that never ends would hide the next expiry.
const LISTED_AFTER_END: DurationMs = days(7);

/// Returns the stored credentials whose end somebody should know of.
pub fn of_records(state: &State, now: TimeMs) -> Vec<Supply> {
    let mut all = Vec::new();
    for record in state.list(&Kind::new(kinds::CREDENTIAL), None, None) {
        let Some(credential) = Credential::read(record) else { continue };
        let Some(validity) = Validity::of_record(record, &credential) else { continue };
        let is_past = validity.ends.plus(LISTED_AFTER_END) <= now;
        if is_past || validity.is_brief() || state.get(&disabled_key(&credential.identity.name)).is_some() {
            continue;
        }
        let mut supply = of_credential(&credential, validity, now);
        if let Some(warning) = &mut supply.warning {
            *warning += &format!("; if it is unused, run `muster user revoke {}`", record.key.name);
        }
        all.push(supply);
    }
    all
}

/// Returns the certificates that have no record, as far as this replica has seen them.
pub fn of_sightings(sightings: &Sightings, state: &State, now: TimeMs) -> Vec<Supply> {
    let mut all = Vec::new();
    for (user, certificate) in &sightings.unlisted {
        if certificate.not_after.plus(LISTED_AFTER_END) <= now || state.get(&disabled_key(user)).is_some() {
            continue;
        }
        let identity = certificate.identity.clone();
        let credential = Credential { identity, form: CredentialForm::Certificate, ..Credential::default() };
        all.push(of_credential(&credential, Validity::of_unlisted(certificate), now));
    }
    for (gateway, tls) in &sightings.gateway_tls {
        // A gateway that was deleted or restarted no longer shows this certificate.
        let stored = state.get(&Key::new(kinds::GATEWAY, "", gateway));
        if stored.is_none_or(|stored| stored.meta.revision != tls.registration) {
            continue;
        }
        let warning = tls.validity.is_overdue(now).then(|| {
            let end = describe_end(tls.validity.ends, now);
            format!("the --tls-cert of gateway {gateway} {end}; replace the file, and restart the gateway")
        });
        all.push(Supply { warning, ..expiring(SupplyKind::GatewayTls, gateway, tls.validity.ends) });
    }
    all
}

/// Returns the command that makes another credential like this one.
pub fn reissue_command(credential: &Credential) -> String {
    let identity = &credential.identity;
    let is_key = credential.is_for(MODELS_AUDIENCE);
    if let Some((namespace, name)) = identity.account() {
        let audience = if is_key { format!(" --audience {MODELS_AUDIENCE}") } else { String::new() };
        return format!("kubectl create token {name} -n {namespace}{audience} --duration DURATION");
    }
    if is_key {
        return "muster auth key".to_owned();
    }
    if identity.name == RECOVERY_USER {
        return "muster user recover".to_owned();
    }
    if identity.name == INSTALLED_GATEWAY {
        return "muster install".to_owned();
    }
    let mut command = format!("muster user add {}", quoted(&identity.name));
    for group in identity.groups.iter().filter(|group| *group != AUTHENTICATED) {
        command += &format!(" --group {}", quoted(group));
    }
    if credential.form == CredentialForm::Token {
        command += " --token";
    }
    command + " --out FILE"
}

/// Administrators paste the command into a shell, and a name may contain any character.
fn quoted(name: &str) -> String {
    let is_plain = name.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_.:@".contains(letter));
    if is_plain { name.to_owned() } else { format!("'{}'", name.replace('\'', r#"'"'"'"#)) }
}

fn of_credential(credential: &Credential, validity: Validity, now: TimeMs) -> Supply {
    let user = &credential.identity.name;
    let is_gateway = credential.renewed_ms.is_some() || user == INSTALLED_GATEWAY;
    let (kind, noun) = match credential.form {
        CredentialForm::Token if credential.is_for(MODELS_AUDIENCE) => (SupplyKind::ModelKey, "model key"),
        CredentialForm::Token => (SupplyKind::Token, "token"),
        CredentialForm::Certificate if is_gateway => (SupplyKind::GatewayCertificate, "certificate"),
        CredentialForm::Certificate if user == INITIAL_ADMIN => (SupplyKind::AdminCertificate, "certificate"),
        CredentialForm::Certificate => (SupplyKind::UserCertificate, "certificate"),
    };
    // Tokens often last only weeks, and would be low from their first day.
    let is_low = if is_gateway || credential.form == CredentialForm::Token {
        validity.is_overdue(now)
    } else {
        validity.is_announced(now)
    };
    let warning = is_low.then(|| {
        let end = describe_end(validity.ends, now);
        let cause = if is_gateway { ", and its gateway has not renewed it" } else { "" };
        format!("the {noun} of {user} {end}{cause}; `{}` makes a new one", reissue_command(credential))
    });
    Supply { warning, ..expiring(kind, user, validity.ends) }
}
