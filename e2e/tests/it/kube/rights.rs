//! The agent has exactly the permissions in its manifest, under which all these tests run.

use expect_test::expect;

use super::World;

/// Permissions of every authenticated user.
const EVERYBODY: [&str; 2] = ["[/", "selfsubject"];

pub(super) async fn nothing_else_is_allowed(world: &World) {
    let agent = "system:serviceaccount:muster-system:muster-agent";
    let said = world
        .on(&world.clusters[0], &["auth", "can-i", "--list", "-n", "muster-system", "--as", agent])
        .await;
    let rights = said.lines().skip(1).filter(|line| EVERYBODY.iter().all(|word| !line.contains(word)));
    let mut rights: Vec<String> = rights
        .map(|line| {
            let verbs =
                line.rsplit_once('[').map(|(_, verbs)| verbs.trim_end_matches(']')).unwrap_or_default();
            // The API server lists the agent's roles in no fixed order.
            let mut verbs: Vec<&str> = verbs.split(' ').collect();
            verbs.sort_unstable();
            format!("{} {}", line.split_whitespace().next().unwrap_or_default(), verbs.join(" "))
        })
        .collect();
    rights.sort();
    expect![[r#"
        configmaps create delete get patch
        deviceclasses.resource.k8s.io list watch
        events list
        jobs.batch create delete get
        leases.coordination.k8s.io create get update
        namespaces create get
        networkpolicies.networking.k8s.io create delete get patch
        nodepools.karpenter.sh list
        nodes list patch watch
        persistentvolumeclaims create get list patch
        persistentvolumeclaims delete
        poddisruptionbudgets.policy create delete get list patch
        pods create delete get list patch watch
        pods/attach create get
        pods/eviction create
        pods/exec create get
        pods/log get
        pods/portforward create get
        podtemplates create
        provisioningrequests.autoscaling.x-k8s.io create get list
        resourceclaims.resource.k8s.io list watch
        resourceclaimtemplates.resource.k8s.io create delete get patch
        resourceslices.resource.k8s.io list watch
        secrets create delete get patch
        serviceaccounts create delete get patch
        services create delete get patch"#]]
    .assert_eq(&rights.join("\n"));
}
