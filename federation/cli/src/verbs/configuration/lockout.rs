//! Keeps `--prune` from taking away the rights or the sign-on of the person who runs it.
//!
//! The hub only guards its last administrator. A user who lost access halfway could neither finish the change nor undo
//! it, so one way to all rights must hold both on the hub and in the files, and therefore at every step between them.

use muster_kubeapi::access::{Action, Identity, MASTERS, Rule};
use muster_kubeapi::kinds::StoredKind;
use muster_model::mutant;
use serde_json::Value;

use super::objects::{Id, Objects, items};

/// The settings of the provider that decide whether a token is accepted, and as whom.
const SIGN_ON: [&str; 6] = ["issuer", "audience", "usernameClaim", "groupsClaim", "prefix", "requiredClaims"];

/// Returns the reason why this user must not make the hub equal to the files.
pub fn check(user: &Identity, stored: &Objects, wanted: &Objects) -> Result<(), String> {
    if user.is_in(MASTERS) || mutant!(prune_locks_out) {
        return Ok(());
    }
    let needed = if let Some(id) = lost_login(user, stored, wanted) {
        format!("{id} to sign in")
    } else if !keeps_all_rights(user, stored, wanted) {
        "a ClusterRoleBinding with all rights".to_owned()
    } else {
        return Ok(());
    };
    Err(format!(
        "{} needs {needed}, the same on the hub and in the files; keep it, or use a credential of the group {MASTERS}",
        user.name
    ))
}

fn lost_login(user: &Identity, stored: &Objects, wanted: &Objects) -> Option<Id> {
    let (id, old) = stored.of_kind("OidcProvider").next()?;
    if user.is_system() || !user.name.starts_with(old["prefix"].as_str()?) {
        return None;
    }
    let mut new = wanted.get(id).cloned().unwrap_or_default();
    (StoredKind::named(&id.kind)?.resource.default)(&mut new);
    SIGN_ON.iter().any(|field| old[field] != new[field]).then(|| id.clone())
}

fn keeps_all_rights(user: &Identity, stored: &Objects, wanted: &Objects) -> bool {
    stored.of_kind("ClusterRoleBinding").any(|(id, old)| {
        let Some(new) = wanted.get(id) else { return false };
        let role = Id::new("ClusterRole", "", old["roleRef"]["name"].as_str().unwrap_or_default());
        let before = stored.get(&role);
        // A default role stays although the files lack it.
        let after = wanted.get(&role).or(before.filter(|object| !stored.is_configuration(&role, object)));
        new["roleRef"]["name"] == role.name
            && [old, new].iter().all(|binding| names(binding, user))
            && [before, after].iter().all(|role| role.is_some_and(allows_everything))
    })
}

fn allows_everything(role: &Value) -> bool {
    Rule::all_of(role).iter().any(|rule| rule.allows(&Action::everything()))
}

fn names(binding: &Value, user: &Identity) -> bool {
    items(&binding["subjects"]).any(|subject| {
        let [kind, namespace, name] =
            ["kind", "namespace", "name"].map(|field| subject[field].as_str().unwrap_or_default());
        match kind {
            "User" => user.name == name,
            "Group" => user.is_in(name),
            _ => user.name == format!("system:serviceaccount:{namespace}:{name}"),
        }
    })
}
