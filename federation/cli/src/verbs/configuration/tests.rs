//! The decisions of export and prune. `e2e/shell/configuration` runs both against hubs.

use muster_kubeapi::access::{Identity, role_updates};
use muster_kubeapi::kinds::STORED;
use serde_json::{Value, json};

use super::classes::{CONFIGURATION, SHARED, TRANSIENT, WORK};
use super::objects::{Id, Objects};
use super::removals::{Contents, Removals};
use super::{fields, lockout};
use crate::verbs::input::documents::documents;

/// Reads one object from each line: `KIND NAMESPACE/NAME FIELDS`.
fn list(lines: &str) -> Vec<Value> {
    let object = |line: &str| {
        let mut words = line.trim().splitn(3, ' ');
        let [kind, place, rest] = [(); 3].map(|()| words.next().unwrap_or_default());
        let (namespace, name) = place.split_once('/').unwrap_or(("", place));
        let mut object = documents(&format!("{{apiVersion: v1, kind: {kind}, {rest}}}")).unwrap().remove(0);
        object["metadata"]["name"] = json!(name);
        object["metadata"]["namespace"] = json!(namespace);
        object
    };
    lines.lines().map(object).collect()
}

/// Returns these objects beside the default roles.
fn hub(lines: &str) -> Objects {
    let mut roles = role_updates(std::iter::empty());
    for role in &mut roles {
        role["kind"] = json!("ClusterRole");
    }
    roles.into_iter().chain(list(lines)).collect()
}

fn files(lines: &str) -> Objects {
    list(lines).into_iter().collect()
}

#[test]
fn each_stored_kind_is_in_exactly_one_class() {
    let mut classified = [CONFIGURATION, WORK, TRANSIENT].concat();
    let mut stored: Vec<&str> = STORED.iter().map(|kind| kind.resource.kind).collect();
    classified.sort_unstable();
    stored.sort_unstable();
    assert_eq!(classified, stored, "add a new kind to a list in classes.rs");
    assert!(SHARED.iter().all(|kind| CONFIGURATION.contains(kind)));
}

#[test]
fn generated_objects_and_data_are_no_configuration() {
    let stored = hub("ValidatingAdmissionPolicyBinding rule spec: {paramRef: {name: limits}}
        ConfigMap a/limits
        ConfigMap a/script
        BurstPool spot status: {members: [{name: spot-1}]}
        Cluster spot-1
        Dataset a/files spec: {digest: abc}
        Placement a/owned metadata: {ownerReferences: [{name: job}]}
        Namespace gone metadata: {deletionTimestamp: now}
        Budget gone/team
        ClusterServingRuntime vllm metadata: {uid: 00000000-0000-0000-0000-000000000001}
        ClusterRole view metadata: {annotations: {rbac.authorization.kubernetes.io/autoupdate: 'false'}}");
    let names: Vec<&str> = stored.configuration().map(|(id, _)| id.name.as_str()).collect();
    assert_eq!(names, ["view", "spot", "limits", "rule"]);
}

#[test]
fn a_patch_undoes_hand_edits_and_keeps_what_the_hub_maintains() {
    for (wanted, stored, patch) in [
        (
            "Budget a/b spec: {x: 1}",
            "Budget a/b spec: {x: 2, z: 3}, status: {}",
            json!({"spec": {"x": 1, "z": null}}),
        ),
        ("Role a/b rules: [{x: 1}]", "Role a/b rules: [{x: 1, z: 2}]", json!({"rules": [{"x": 1}]})),
        ("PriceBook b spec: {feed: {}}", "PriceBook b spec: {feed: {lastRead: 1}, compute: [1]}", json!({})),
        ("ClusterRole b aggregationRule: {}", "ClusterRole b aggregationRule: {}, rules: [1]", json!({})),
        (
            "Cluster b",
            "Cluster b metadata: {annotations: {muster.sh/declared: x, note: x}, finalizers: [x]}",
            json!({"metadata": {"annotations": {"note": null}}}),
        ),
    ] {
        let stored = &list(stored)[0];
        assert_eq!(fields::exact_patch(&list(wanted)[0], stored), patch, "{wanted}");
        assert_eq!(fields::exact_patch(&fields::exported(stored), stored), json!({}), "{stored}");
    }
}

#[test]
fn only_unused_settings_are_pruned() {
    let stored = hub("Namespace empty
        Namespace busy
        Budget empty/budget
        Dataset busy/declared
        Cluster planned
        Cluster joined status: {conditions: [{type: Joined, status: 'True'}]}
        BurstPool idle status: {active: 0}
        BurstPool renting status: {active: 1}
        LocalQueue busy/waiting status: {pendingWorkloads: 1}
        ClusterQueue running status: {reservingWorkloads: 1}
        ClusterQueue wanted
        ClusterQueue named
        ResourceFlavor used");
    let wanted = files(
        "ClusterQueue wanted spec: {resourceGroups: [{flavors: [{name: used}]}]}
        LocalQueue busy/entry spec: {clusterQueue: named}",
    );
    let contents = Contents::from([("busy".to_owned(), vec!["secrets".to_owned()])]);
    let removals = Removals::of(&stored, &wanted, &contents);
    let pruned: Vec<String> = removals.pruned.iter().map(|object| Id::of(object).name).collect();
    assert_eq!(pruned, ["budget", "idle", "planned", "empty"]);
    assert_eq!((removals.kept.len(), removals.obstacles.len()), (2, 6));
}

#[test]
fn only_an_empty_queue_is_replaced() {
    for (jobs, target, obstacles) in [(1, "old", 0), (0, "new", 0), (1, "new", 1)] {
        let stored =
            hub(&format!("LocalQueue a/b spec: {{clusterQueue: old}}, status: {{pendingWorkloads: {jobs}}}"));
        let wanted = files(&format!("LocalQueue a/b spec: {{clusterQueue: {target}}}"));
        assert_eq!(Removals::of(&stored, &wanted, &Contents::new()).obstacles.len(), obstacles);
    }
}

#[test]
fn nobody_prunes_their_own_access() {
    const ACCESS: &str = "ServiceAccount default/ci
        OidcProvider hub issuer: first, usernameClaim: sub, groupsClaim: groups, prefix: 'oidc:'
        ClusterRoleBinding ours roleRef: {name: cluster-admin}, subjects: [{kind: Group, name: ops}]";
    for (name, group, from, to, is_allowed) in [
        ("ada", "ops", "first", "second", true),
        ("ada", "ops", "ours", "renamed", false),
        ("ada", "ops", "name: ops", "name: dev", false),
        ("ada", "ops", "cluster-admin", "view", false),
        ("ada", "ops", "ServiceAccount default/ci", "ClusterRole cluster-admin rules: []", false),
        ("ada", "system:masters", "ours", "renamed", true),
        ("oidc:ada", "ops", "usernameClaim: sub,", "", true),
        ("oidc:ada", "ops", "first", "second", false),
        ("oidc:ada", "ops", "OidcProvider", "Cohort", false),
        ("system:serviceaccount:default:ci", "ops", "first", "second", true),
    ] {
        let user = Identity { name: name.to_owned(), groups: vec![group.to_owned()] };
        let verdict = lockout::check(&user, &hub(ACCESS), &files(&ACCESS.replace(from, to)));
        assert_eq!(verdict.is_ok(), is_allowed, "{name}, {from} -> {to}: {verdict:?}");
    }
}

#[test]
fn files_that_no_hub_can_equal_are_refused() {
    for (lines, reason) in [
        ("Job default/train\nConfigMap default/script", "no configuration"),
        ("Cohort a spec: 1\nCohort a spec: 2", "twice"),
        ("Cohort a\nSecret lab/key", "lack its Namespace lab"),
        ("Cohort a metadata: {lables: {}}", "metadata.lables"),
        ("Cohort a metadata: {annotations: text}", "must be a map"),
    ] {
        let refusal = Objects::wanted(list(lines)).unwrap_err();
        assert!(refusal.contains(reason), "{refusal}");
    }
}

#[cfg(debug_assertions)]
#[test]
fn mutants_of_pruning_are_caught() {
    muster_model::mutants::assert_each_is_caught(&[
        ("hand_edits_survive_prune", a_patch_undoes_hand_edits_and_keeps_what_the_hub_maintains),
        ("prune_takes_members_and_data", only_unused_settings_are_pruned),
        ("prune_ignores_use", only_unused_settings_are_pruned),
        ("prune_locks_out", nobody_prunes_their_own_access),
    ]);
}
