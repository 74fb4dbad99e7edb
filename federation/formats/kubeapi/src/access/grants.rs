//! The rights of one user.

use std::sync::Arc;

use muster_model::{Key, mutant};

use super::action::Action;
use super::role::Binding;
use super::rule::Rule;

/// Maximum number of combinations of verb, resource and name that an escalation check compares.
const ACTIONS_MAX: usize = 20_000;

/// The rules that a user holds through one binding.
#[derive(Clone, Debug)]
pub struct Grant {
    /// `None` for the built-in rights of `system:masters` and `system:authenticated`.
    pub binding: Option<Arc<Binding>>,
    pub rules: Arc<[Rule]>,
    /// The one namespace in which a pod may use its creator's grant.
    pub(super) only_in: Option<Arc<str>>,
}

/// All grants of a user, in all namespaces.
#[derive(Clone, Debug)]
pub struct Grants(pub(super) Vec<Grant>);

/// Selects the objects on which a user holds one verb, for reports that span namespaces.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Visibility(Vec<(String, Rule)>);

impl Grant {
    /// The objects whose change may withdraw this grant.
    pub fn basis(&self) -> impl Iterator<Item = Key> {
        self.binding.iter().flat_map(|binding| [binding.key.clone(), binding.role.clone()])
    }

    fn namespace(&self) -> &str {
        if let Some(namespace) = &self.only_in {
            return namespace;
        }
        self.binding.as_ref().map_or("", |binding| &binding.key.namespace)
    }
}

impl Grants {
    /// The grants that apply in a namespace, or at cluster scope if it is empty.
    pub fn within(&self, namespace: &str) -> impl Iterator<Item = &Grant> {
        self.0.iter().filter(move |grant| {
            if mutant!(binding_in_all_namespaces) {
                return true;
            }
            ["", namespace].contains(&grant.namespace())
        })
    }

    /// The first grant that allows the action.
    pub fn allowing(&self, action: &Action) -> Option<Grant> {
        self.within(&action.namespace)
            .find(|grant| grant.rules.iter().any(|rule| rule.allows(action)))
            .cloned()
    }

    /// Checks that the user holds all of these rules in a namespace, and returns the objects that prove it.
    ///
    /// # Errors
    /// The first right that the user lacks.
    pub fn cover(&self, namespace: &str, rules: &[Rule]) -> Result<Vec<Key>, String> {
        let mut basis = std::collections::BTreeSet::new();
        for (count, action) in rules.iter().flat_map(Rule::actions).enumerate() {
            if count == ACTIONS_MAX {
                return Err(format!(
                    "more than {ACTIONS_MAX} combinations of verb, resource and name cannot be compared"
                ));
            }
            // A rule for the name "" allows lists, but does not cover all names.
            let covers = |own: &Rule| {
                own.allows(&action) && (own.resource_names.is_empty() || !action.name.is_empty())
            };
            match self.within(namespace).find(|grant| grant.rules.iter().any(covers)) {
                Some(grant) => basis.extend(grant.basis()),
                None => return Err(action.within(namespace).to_string()),
            }
        }
        Ok(basis.into_iter().collect())
    }

    pub fn visibility(&self, verb: &str) -> Visibility {
        Visibility(
            self.with_verb(verb).map(|(namespace, rule)| (namespace.to_owned(), rule.clone())).collect(),
        )
    }

    /// Whether the user holds a verb on any object.
    pub fn may_anywhere(&self, verb: &str) -> bool {
        self.with_verb(verb).next().is_some()
    }

    fn with_verb(&self, verb: &str) -> impl Iterator<Item = (&str, &Rule)> {
        let rules = self.0.iter().flat_map(|grant| grant.rules.iter().map(|rule| (grant.namespace(), rule)));
        rules.filter(move |(_, rule)| rule.has_verb(verb) && !rule.resources.is_empty())
    }
}

impl Visibility {
    /// Whether the object is visible. An empty namespace or name stands for all.
    pub fn shows(&self, key: &Key) -> bool {
        self.0.iter().any(|(namespace, rule)| {
            (namespace.is_empty() || **namespace == *key.namespace)
                && rule.has_kind(key.kind.as_str())
                && rule.has_name(&key.name)
        })
    }

    /// Returns the namespaces in which objects of a kind may be visible, in order. An empty one stands for all, and comes alone.
    pub fn namespaces(&self, kind: &str) -> Vec<&str> {
        let rules = self.0.iter().filter(|(_, rule)| rule.has_kind(kind));
        let mut namespaces: Vec<&str> = rules.map(|(namespace, _)| namespace.as_str()).collect();
        namespaces.sort_unstable();
        namespaces.dedup();
        if namespaces.first() == Some(&"") {
            namespaces.truncate(1);
        }
        namespaces
    }

    /// Hides all objects outside a namespace, if one is given.
    pub fn within(self, namespace: Option<&str>) -> Visibility {
        let Some(only) = namespace else { return self };
        let rules = self.0.into_iter().filter(|(namespace, _)| namespace.is_empty() || namespace == only);
        Visibility(rules.map(|(_, rule)| (only.to_owned(), rule)).collect())
    }

    pub fn shows_everything(&self) -> bool {
        self.0.iter().any(|(namespace, rule)| {
            namespace.is_empty() && rule.has_kind("*.*") && rule.resource_names.is_empty()
        })
    }
}
