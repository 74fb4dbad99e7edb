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
            format!("{} {verbs}", line.split_whitespace().next().unwrap_or_default())
        })
        .collect();
    rights.sort();
    expect![[r#"
        configmaps get create patch delete
        deviceclasses.resource.k8s.io list watch
        events list
        jobs.batch get create delete
        leases.coordination.k8s.io get create update
        namespaces get create
        nodes list watch patch
        poddisruptionbudgets.policy list
        pods get list watch create patch delete
        pods/attach get create
        pods/eviction create
        pods/exec get create
        pods/log get
        resourceclaims.resource.k8s.io list watch
        resourceslices.resource.k8s.io list watch
        secrets get create patch delete
        serviceaccounts get create patch delete
        services get create patch delete"#]]
    .assert_eq(&rights.join("\n"));
}
