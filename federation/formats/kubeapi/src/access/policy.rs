//! All roles and bindings, indexed by subject.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock};

use muster_model::{Key, Object};
use serde_json::Value;

use super::action::Action;
use super::grants::{Grant, Grants};
use super::identity::{AUTHENTICATED, GATEWAYS, Identity, MASTERS};
use super::job_scope::JobScope;
use super::oidc::GROUPS_OMITTED;
use super::role::{Binding, CLUSTER_ROLE_BINDINGS, CLUSTER_ROLES, ROLE_BINDINGS, ROLES, Subject};
use super::rule::Rule;
use crate::kinds::render;

/// Maximum number of remembered decisions, and the bytes of each action and identity.
const DECISIONS_MAX: usize = 4_096;
const DECISION_MAX_BYTES: usize = 4_096;
/// Bindings of each scope that are searched for advice, and subjects that it names.
const ADVICE_BINDINGS_MAX: usize = 200;
const GRANTORS_MAX: usize = 3;

type GroupRules = (&'static str, Arc<[Rule]>);

/// The rights that groups have without a binding.
static BUILT_IN: LazyLock<[GroupRules; 3]> = LazyLock::new(|| {
    let basic = [
        Rule::new("create", "authorization.k8s.io", "selfsubjectaccessreviews selfsubjectrulesreviews"),
        Rule::new("create", "authentication.k8s.io", "selfsubjectreviews"),
        Rule::on_paths(
            "get",
            "/api /api/* /apis /apis/* /healthz /livez /openapi /openapi/* /readyz /version /version/",
        ),
    ];
    [
        (MASTERS, Rule::everything().into()),
        (AUTHENTICATED, basic.into()),
        (GATEWAYS, [Rule::new("serve", "muster.sh", "gateways")].into()),
    ]
});

/// The roles and bindings of a hub. A decision reads only the bindings that name the user or the user's groups.
#[derive(Clone, Debug, Default)]
pub struct Policy {
    roles: BTreeMap<Key, Arc<[Rule]>>,
    bindings: BTreeMap<Key, Arc<Binding>>,
    by_subject: BTreeMap<Subject, BTreeMap<Key, Arc<Binding>>>,
    /// Decisions since the last change, for groups with thousands of bindings.
    decisions: BTreeMap<(Identity, Action), Option<Grant>>,
}

impl Policy {
    /// Follows the change or deletion of an object. Other kinds than roles and bindings are ignored.
    pub fn follow(&mut self, key: &Key, object: Option<&Object>) {
        self.set(key, object.map(render::body).as_ref());
    }

    pub(super) fn set(&mut self, key: &Key, body: Option<&Value>) {
        self.remove(key);
        match (key.kind.as_str(), body) {
            (ROLES | CLUSTER_ROLES, Some(body)) => {
                drop(self.roles.insert(key.clone(), Rule::all_of(body).into()))
            }
            (ROLE_BINDINGS | CLUSTER_ROLE_BINDINGS, Some(body)) => {
                let binding = Arc::new(Binding::read(key, body));
                for subject in &binding.subjects {
                    self.by_subject
                        .entry(subject.clone())
                        .or_default()
                        .insert(key.clone(), Arc::clone(&binding));
                }
                self.bindings.insert(key.clone(), binding);
            }
            _ => {}
        }
    }

    /// The grant that allows a user an action, if there is one.
    pub fn decide(&mut self, identity: &Identity, action: &Action) -> Option<Grant> {
        let question = (identity.clone(), action.clone());
        if let Some(known) = self.decisions.get(&question) {
            return known.clone();
        }
        let grant = self.grants(identity).allowing(action);
        if self.decisions.len() >= DECISIONS_MAX {
            self.decisions.clear();
        }
        if format!("{question:?}").len() <= DECISION_MAX_BYTES {
            self.decisions.insert(question, grant.clone());
        }
        grant
    }

    /// All grants of a user. A binding to a missing role grants nothing.
    pub fn grants(&self, identity: &Identity) -> Grants {
        let all = self.unlimited_grants(identity);
        let Some(scope) = JobScope::of(identity) else { return all };
        // A pod keeps the rights to discovery and to reviews of itself, which lie outside of its namespace.
        let basic = built_in(&Identity::default().authenticated());
        Grants([basic, scope.narrow(&all)].concat())
    }

    fn unlimited_grants(&self, identity: &Identity) -> Grants {
        let subjects: BTreeSet<Subject> = Subject::all_of(identity).collect();
        let bindings =
            subjects.iter().filter_map(|subject| self.by_subject.get(subject)).flat_map(BTreeMap::values);
        let bound = bindings.filter_map(|binding| {
            Some(Grant {
                rules: self.rules(&binding.role)?,
                binding: Some(Arc::clone(binding)),
                only_in: None,
            })
        });
        Grants(built_in(identity).into_iter().chain(bound).collect())
    }

    /// The rules of a role, if it exists.
    pub fn rules(&self, role: &Key) -> Option<Arc<[Rule]>> {
        self.roles.get(role).cloned()
    }

    /// Names the people who can grant a denied action, and a binding that was probably meant to grant it.
    pub fn advice(&self, identity: &Identity, action: &Action) -> String {
        if let Some(advice) = JobScope::of(identity).and_then(|scope| scope.advice(action)) {
            return advice;
        }
        let (kind, word) = match action.namespace.is_empty() {
            true => (CLUSTER_ROLE_BINDINGS, "ClusterRoleBinding"),
            false => (ROLE_BINDINGS, "RoleBinding"),
        };
        let bind = Action::new("create", kind);
        let able =
            self.near(action).filter(|binding| self.gives(binding, action) && self.gives(binding, &bind));
        let grantors: BTreeSet<&Subject> =
            able.flat_map(|binding| &binding.subjects).take(GRANTORS_MAX).collect();
        let grantors: String = grantors.iter().map(|subject| format!("{subject} or ")).collect();
        let mistake =
            self.near(action).find_map(|binding| self.mistake(binding, identity, action)).unwrap_or_default();
        let omitted = match identity.groups.iter().any(|group| group == GROUPS_OMITTED) {
            true => "your ID token has its groups as a distributed claim, which the hub does not fetch; ",
            false => "",
        };
        format!("{omitted}{mistake}{grantors}an administrator of the hub can grant this with a {word}")
    }

    fn mistake(&self, binding: &Binding, identity: &Identity, action: &Action) -> Option<String> {
        if !self.roles.contains_key(&binding.role) {
            let is_named = Subject::all_of(identity).any(|own| binding.subjects.contains(&own));
            return is_named
                .then(|| format!("{binding} refers to {}, which does not exist; ", binding.role_text()));
        }
        let resembles = |name: &String, own: &String| name.trim().eq_ignore_ascii_case(own);
        let similar = binding.subjects.iter().find(|subject| match subject {
            Subject::User(name) => resembles(name, &identity.name),
            Subject::Group(name) => identity.groups.iter().any(|own| resembles(name, own)),
        })?;
        self.gives(binding, action)
            .then(|| format!("{binding} names {similar}, but case and spaces must match; "))
    }

    /// The first bindings of the action's namespace and of the cluster scope.
    fn near<'a>(&'a self, action: &'a Action) -> impl Iterator<Item = &'a Arc<Binding>> {
        [(ROLE_BINDINGS, action.namespace.as_str()), (CLUSTER_ROLE_BINDINGS, "")].into_iter().flat_map(
            |(kind, namespace)| {
                let from = self.bindings.range(Key::new(kind, namespace, "")..).map(|(_, binding)| binding);
                from.take_while(move |binding| binding.key.is(kind) && *binding.key.namespace == *namespace)
                    .take(ADVICE_BINDINGS_MAX)
            },
        )
    }

    fn gives(&self, binding: &Binding, action: &Action) -> bool {
        self.roles.get(&binding.role).is_some_and(|rules| rules.iter().any(|rule| rule.allows(action)))
    }

    fn remove(&mut self, key: &Key) {
        self.decisions.clear();
        self.roles.remove(key);
        let Some(binding) = self.bindings.remove(key) else { return };
        for subject in &binding.subjects {
            let Some(bindings) = self.by_subject.get_mut(subject) else { continue };
            bindings.remove(key);
            if bindings.is_empty() {
                self.by_subject.remove(subject);
            }
        }
    }
}

fn built_in(identity: &Identity) -> Vec<Grant> {
    let held = BUILT_IN.iter().filter(|(group, _)| identity.is_in(group));
    held.map(|(_, rules)| Grant { binding: None, rules: Arc::clone(rules), only_in: None }).collect()
}
