//! Users and groups, and the names that are reserved.

/// The group whose members may do everything, without a binding.
pub const MASTERS: &str = "system:masters";
/// The group of the gateway that `muster install` makes before any binding can exist.
pub const GATEWAYS: &str = "system:muster:gateways";
/// The user of that gateway.
pub const INSTALLED_GATEWAY: &str = "system:muster:gateway";
/// The group of all authenticated users.
pub const AUTHENTICATED: &str = "system:authenticated";
/// The user in the kubeconfig of a new hub.
pub const INITIAL_ADMIN: &str = "muster-admin";

const SERVICE_ACCOUNT: &str = "system:serviceaccount:";
const IMPERSONATED_BY: &str = " (impersonated by ";
const NAME_MAX_BYTES: usize = 253;

/// A user with groups. Names are compared exactly, including case and spaces.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Identity {
    pub name: String,
    pub groups: Vec<String>,
}

impl Identity {
    /// The user and groups of a ServiceAccount.
    pub fn of_account(namespace: &str, name: &str) -> Identity {
        let groups = vec!["system:serviceaccounts".to_owned(), format!("system:serviceaccounts:{namespace}")];
        Identity { name: format!("{SERVICE_ACCOUNT}{namespace}:{name}"), groups }
    }

    /// The namespace and name of the user's ServiceAccount, if it is one.
    pub fn account(&self) -> Option<(&str, &str)> {
        let parts = self.name.strip_prefix(SERVICE_ACCOUNT)?.split_once(':');
        parts.filter(|(namespace, name)| !namespace.is_empty() && !name.is_empty() && !name.contains(':'))
    }

    /// Adds the group of all authenticated users.
    pub fn authenticated(mut self) -> Identity {
        if !self.is_in(AUTHENTICATED) {
            self.groups.push(AUTHENTICATED.to_owned());
        }
        self
    }

    pub fn is_in(&self, group: &str) -> bool {
        self.groups.iter().any(|own| own == group)
    }

    /// Whether the name belongs to the hub, its tools or a ServiceAccount.
    pub fn is_system(&self) -> bool {
        self.name.starts_with("system:")
    }

    /// Checks the names of a new credential or an impersonation.
    ///
    /// # Errors
    /// The field and the rule that it breaks.
    pub fn check(&self) -> Result<(), String> {
        for (field, name) in self.groups.iter().map(|group| ("groups", group)).chain([("user", &self.name)]) {
            let is_plain =
                name.trim() == name && !name.contains(char::is_control) && !name.contains(IMPERSONATED_BY);
            if name.is_empty() || name.len() > NAME_MAX_BYTES || !is_plain {
                return Err(format!(
                    "{field}: {name:?} must have 1 to {NAME_MAX_BYTES} bytes, no spaces at its ends, no control characters \
                     and no {IMPERSONATED_BY:?}"
                ));
            }
        }
        let is_internal = ["system:member:", "system:burst:", "system:muster:"]
            .iter()
            .any(|prefix| self.name.starts_with(prefix));
        if is_internal || self.name == "system:hub" {
            return Err(format!(
                "user: {:?} is reserved for the hub and its members; choose another name",
                self.name
            ));
        }
        Ok(())
    }
}

/// The name under which a request is audited.
pub fn audit_name(user: &str, impersonator: Option<&str>) -> String {
    impersonator.map_or_else(|| user.to_owned(), |real| format!("{user}{IMPERSONATED_BY}{real})"))
}

/// The user and the impersonator in an [`audit_name`].
pub fn split_audit_name(name: &str) -> (&str, Option<&str>) {
    let parts = name.strip_suffix(')').and_then(|name| name.split_once(IMPERSONATED_BY));
    parts.map_or((name, None), |(user, real)| (user, Some(real)))
}
