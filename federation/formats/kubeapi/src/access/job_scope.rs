//! Narrows a user's rights to those that a pod with hub access gets (decision 0161).
//!
//! Such a pod has the name and the groups of its job's creator, and one more group that names its attempt. The limit
//! is thus a part of the identity: it reaches every decision, also at the replica to which a request is forwarded.

use std::sync::{Arc, LazyLock};

use muster_model::{Delegation, Epoch, Key, Uid, kinds, mutant};

use super::action::Action;
use super::grants::{Grant, Grants};
use super::identity::Identity;
use super::rule::Rule;

const GROUP_PREFIX: &str = "system:muster:attempt:";
const READ: &str = "get list watch";

/// The most that a pod may do. The rights to uploads and outputs follow from those to jobs and logs.
static ACTIONS: LazyLock<Vec<Action>> = LazyLock::new(|| {
    let mut rules = vec![
        Rule::new("cost plan why", "batch", "jobs"),
        Rule::new(READ, "", "events limitranges namespaces pods/log resourcequotas"),
        Rule::new(READ, "muster.sh", "budgets datasets models placements runs transfers"),
        Rule::new(READ, "kueue.x-k8s.io", "localqueues workloads"),
    ];
    for (kind, ..) in kinds::WORK {
        let (resource, group) = kind.split_once('.').unwrap_or((kind, ""));
        rules.push(Rule::new("get list watch create delete patch update", group, resource));
    }
    rules.iter().flat_map(Rule::actions).collect()
});

/// The attempt whose pods make a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JobScope {
    pub job: Key,
    pub uid: Uid,
    pub epoch: Epoch,
}

impl JobScope {
    /// Returns the scope of a job's token, or `None` for any other login.
    pub fn of(identity: &Identity) -> Option<JobScope> {
        identity.groups.iter().find_map(|group| JobScope::parse(group))
    }

    /// Reads the text of [`JobScope::group`].
    pub fn parse(group: &str) -> Option<JobScope> {
        let parts: Vec<&str> = group.strip_prefix(GROUP_PREFIX)?.split(':').collect();
        let [namespace, name, uid, epoch] = parts[..] else { return None };
        Some(JobScope {
            job: Key::job(namespace, name),
            uid: Uid(u128::from_str_radix(uid, 16).ok()?),
            epoch: Epoch(epoch.parse().ok()?),
        })
    }

    pub fn group(&self) -> String {
        format!("{GROUP_PREFIX}{}:{}:{:x}:{}", self.job.namespace, self.job.name, self.uid.0, self.epoch.0)
    }

    /// Returns the identity of the attempt's pods.
    pub fn identity(&self, delegation: &Delegation) -> Identity {
        let groups = delegation.groups.iter().map(ToString::to_string).chain([self.group()]);
        Identity { name: delegation.user.to_string(), groups: groups.collect() }
    }

    /// Returns the user behind a pod's identity, with all of that user's rights.
    pub fn creator(identity: &Identity) -> Identity {
        let mut creator = identity.clone();
        creator.groups.retain(|group| !group.starts_with(GROUP_PREFIX));
        creator
    }

    /// Explains the refusal of an action that no binding could allow.
    pub(super) fn advice(&self, action: &Action) -> Option<String> {
        let anywhere = action.clone().within("").named("");
        if action.namespace == *self.job.namespace && ACTIONS.contains(&anywhere) {
            return None;
        }
        Some(format!(
            "the credential of job/{} handles only jobs and their files in the namespace {}; do this outside of the job",
            self.job.name, self.job.namespace
        ))
    }

    /// Returns the part of the creator's grants that the pods get. Each keeps its binding, so that it ends with that.
    pub(super) fn narrow(&self, of_creator: &Grants) -> Vec<Grant> {
        let mut grants: Vec<Grant> = of_creator.within(&self.job.namespace).cloned().collect();
        for grant in &mut grants {
            if !mutant!(pods_get_all_kinds) {
                grant.rules = grant.rules.iter().flat_map(narrow_rule).collect();
            }
            if !mutant!(pods_get_all_namespaces) {
                grant.only_in = Some(Arc::clone(&self.job.namespace));
            }
        }
        grants
    }
}

/// Returns one rule for each of [`ACTIONS`] that a rule allows. A limit to certain names stays.
fn narrow_rule(rule: &Rule) -> Vec<Rule> {
    let for_any_name = Rule { resource_names: Vec::new(), ..rule.clone() };
    let mut narrowed = Vec::new();
    for action in ACTIONS.iter() {
        if !for_any_name.allows(action) && !mutant!(pods_exceed_their_creator) {
            continue;
        }
        let resource = format!("{}/{}", action.resource, action.subresource);
        let single = Rule::new(&action.verb, &action.group, resource.trim_end_matches('/'));
        narrowed.push(Rule { resource_names: rule.resource_names.clone(), ..single });
    }
    narrowed
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::access::{MASTERS, Policy, ROLE_BINDINGS, ROLES};

    fn pod_of(group: &str) -> Identity {
        let scope = JobScope { job: Key::job("vision", "search"), uid: Uid(26), epoch: Epoch(7) };
        let delegation =
            Delegation { user: "ada".into(), groups: vec![group.into()], ..Delegation::default() };
        scope.identity(&delegation).authenticated()
    }

    #[test]
    fn the_pod_of_an_administrator_handles_only_the_jobs_of_its_namespace() {
        let grants = Policy::default().grants(&pod_of(MASTERS));
        for (verb, kind, subresource, namespace, is_allowed) in [
            ("create", kinds::JOB, "", "vision", true),
            ("get", kinds::POD, "log", "vision", true),
            ("create", "selfsubjectreviews.authentication.k8s.io", "", "", true),
            ("create", kinds::POD, "exec", "vision", false),
            ("create", kinds::CRON_JOB, "", "vision", false),
            ("get", kinds::SECRET, "", "vision", false),
            ("create", kinds::JOB, "", "speech", false),
            ("list", kinds::JOB, "", "", false),
            ("impersonate", "users", "", "", false),
        ] {
            let action =
                Action { subresource: subresource.to_owned(), ..Action::new(verb, kind).within(namespace) };
            assert_eq!(grants.allowing(&action).is_some(), is_allowed, "{action}");
        }
        assert_eq!(grants.visibility("cost").namespaces(kinds::JOB), ["vision"]);
    }

    #[test]
    fn a_pod_has_no_right_that_its_creator_lacks() {
        let rule = Rule { resource_names: vec!["own".to_owned()], ..Rule::new("delete", "batch", "jobs") };
        let binding = json!({"roleRef": {"kind": "Role", "name": "few"}, "subjects": [{"kind": "Group", "name": "guests"}]});
        let mut policy = Policy::default();
        policy.set(&Key::new(ROLES, "vision", "few"), Some(&json!({"rules": [rule]})));
        policy.set(&Key::new(ROLE_BINDINGS, "vision", "few"), Some(&binding));
        for (verb, name, is_allowed) in
            [("delete", "own", true), ("delete", "other", false), ("patch", "own", false)]
        {
            let action = Action::new(verb, kinds::JOB).within("vision").named(name);
            assert_eq!(policy.decide(&pod_of("guests"), &action).is_some(), is_allowed, "{verb} {name}");
        }
    }

    #[test]
    #[cfg(debug_assertions)]
    fn the_mutants_of_a_pods_rights_are_caught() {
        let of_administrator: fn() = the_pod_of_an_administrator_handles_only_the_jobs_of_its_namespace;
        muster_model::mutants::assert_each_is_caught(&[
            ("pods_get_all_kinds", of_administrator),
            ("pods_get_all_namespaces", of_administrator),
            ("pods_exceed_their_creator", a_pod_has_no_right_that_its_creator_lacks),
        ]);
    }
}
