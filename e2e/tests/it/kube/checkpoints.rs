//! A Pod gets `muster checkpoint` from an init container, and resumes on another cluster.

use muster_e2e::kube::MUSTER;
use muster_e2e::local::{muster_exe, until_within};
use serde_json::json;

use super::{PATIENCE, World};
use crate::kubectl::run::Kubectl;

const SCRIPT: &str = r#"if [ -n "$MUSTER_CHECKPOINT_LAST" ]; then cat /tmp/state/step > /store/resumed; exit; fi
    echo 7 > /tmp/state/step; /muster/muster checkpoint put /tmp/state; sleep 600"#;

pub(super) async fn a_drained_job_resumes(world: &World) {
    let (kubectl, store) = (&world.kubectl, tempfile::tempdir().expect("a folder"));
    let mut job = world.job("saver", "");
    let options = json!({"checkpoint": {"path": "/store", "interval": "1m"}});
    job["metadata"]["annotations"] = json!({"muster.sh/placement-spec": options.to_string()});
    let pod = &mut job["spec"]["template"]["spec"];
    let mounts =
        json!([{"name": "muster", "mountPath": "/muster"}, {"name": "store", "mountPath": "/store"}]);
    pod["volumes"] =
        json!([{"name": "muster", "emptyDir": {}}, {"name": "store", "hostPath": {"path": store.path()}}]);
    let install = ["muster", "checkpoint", "install", "/muster"];
    pod["initContainers"] =
        json!([{"name": "muster", "image": MUSTER, "command": install, "volumeMounts": mounts}]);
    pod["containers"][0]["volumeMounts"] = mounts;
    pod["containers"][0]["command"] =
        json!(["/muster/muster", "checkpoint", "resume", "/tmp/state", "--", "sh", "-ec", SCRIPT]);
    kubectl.ok_with("apply -f -", job).await;
    until_within(PATIENCE, "the first checkpoint", || async {
        kubectl.run_line("logs job/saver -c main").await.out.contains("is complete").then_some(())
    })
    .await;
    let first = world.pods("saver").await.remove(0).0;
    let muster = Kubectl::new(muster_exe(), &world.federation, "");
    muster.ok(&format!("cluster drain {first}")).await;
    kubectl.ok("wait --for=condition=complete job/saver --timeout=90s").await;
    assert_eq!(std::fs::read_to_string(store.path().join("resumed")).expect("it resumed"), "7\n");
    assert!(store.path().join("team/saver/log").is_dir());
    kubectl.ok("delete job saver --timeout=60s").await;
}
