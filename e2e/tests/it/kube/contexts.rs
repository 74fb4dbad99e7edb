//! `muster up` with kubeconfig contexts that do not work.

use muster_e2e::kube::clusters;
use muster_e2e::local::{Federation, Options, condition, until_within};
use serde_json::{Value, json};

use super::{PATIENCE, TURN};

#[tokio::test(flavor = "multi_thread")]
async fn bad_contexts_are_reported_and_join_once_they_work() {
    let _alone = TURN.lock().await;
    let Some(clusters) = clusters() else { return };
    let read = |number: usize| -> Value {
        let text = std::fs::read_to_string(clusters[number].file("kubeconfig")).unwrap();
        serde_saphyr::from_str(&text).unwrap()
    };
    let (first, second) = (read(0), read(1));
    let (cluster, user) = (&first["clusters"][0]["cluster"], &first["users"][0]["user"]);
    let mut untrusted = cluster.clone();
    untrusted["server"] = second["clusters"][0]["cluster"]["server"].clone();
    let context = |name, cluster, user| json!({"name": name, "context": {"cluster": cluster, "user": user}});
    let mut config = json!({
        "clusters": [{"name": "good", "cluster": cluster}, {"name": "bad", "cluster": untrusted}],
        "users": [{"name": "good", "user": user}, {"name": "bad", "user": {"token": "expired"}}],
        "contexts": [context("works", "good", "good"), context("expired", "good", "bad"), context("untrusted", "bad", "good")],
    });
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, config.to_string()).unwrap();
    let federation = Federation::start(&Options {
        args: vec!["--kube".into(), "works,expired,untrusted,misspelt".into()],
        env: vec![("KUBECONFIG".into(), file.path().display().to_string())],
        ..Options::steady()
    });
    let said = federation.logs();
    for (member, cause) in
        [("expired", "Unauthorized"), ("untrusted", "certificate"), ("misspelt", "no context")]
    {
        let names_it = |line: &str| line.contains(&format!("member {member}:")) && line.contains(cause);
        assert!(said.lines().any(names_it), "{member}: {said}");
    }
    config["users"][1]["user"] = user.clone();
    std::fs::write(&file, config.to_string()).unwrap();
    until_within(PATIENCE, "the repaired context to join", || async {
        let cluster = federation.get("/apis/muster.sh/v1alpha1/clusters/expired").await?;
        (condition(&cluster, "Ready")?.0 == "True").then_some(())
    })
    .await;
}
