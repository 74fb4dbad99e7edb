//! Helm installs, upgrades and rolls back a chart with a job, and the kinds of that chart work.

use muster_e2e::local::{Federation, Options, muster_exe, until};
use muster_e2e::tools::{self, Tool};
use serde_json::json;
use tokio::process::Command;

use crate::kubectl::run::Kubectl;

const CHART: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/chart");

#[tokio::test(flavor = "multi_thread")]
async fn charts_work() {
    let Some([helm, kubectl]) = tools::or_skip([Tool::Helm, Tool::Kubectl134]) else { return };
    let federation = Federation::start(&Options::steady());
    let (kubectl, home) =
        (Kubectl::new(kubectl, &federation, "default"), tempfile::tempdir().expect("a folder"));
    let run = async |exe: &std::path::Path, line: &str| {
        let mut command = Command::new(exe);
        command.args(line.split_whitespace().map(|word| word.replace("CHART", CHART)));
        command.env("KUBECONFIG", federation.dir.join("kubeconfig")).env("HOME", home.path());
        let output = command.output().await.expect("it starts");
        (
            output.status.success(),
            String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned(),
        )
    };
    let release = async {
        for (line, word) in [
            ("install demo CHART", "first"),
            ("upgrade demo CHART --set word=second", "second"),
            ("rollback demo 1", "first"),
        ] {
            let (is_done, said) = run(&helm, &format!("{line} --wait --wait-for-jobs --timeout 90s")).await;
            assert!(is_done, "{line}: {said}");
            assert_eq!(kubectl.ok(&format!("logs job/demo-{word}")).await, format!("{word}\n"), "{line}");
        }
        kubectl.ok("run selected --image=busybox --labels=app=demo --command -- sleep 600").await;
        until("a warning of the member", || async {
            kubectl
                .ok("events --for pod/selected")
                .await
                .contains("NetworkPolicy demo has no effect")
                .then_some(())
        })
        .await;
        assert!(run(&helm, "test demo --logs").await.1.contains("tested first"));
        assert!(run(&helm, "uninstall demo --wait").await.0);
        let file = home.path().join("release.yaml");
        for (value, reason) in
            [("definition", "its kinds are built in"), ("daemon", "the hub has no daemonsets")]
        {
            let (is_done, said) = run(&helm, &format!("install demo CHART --set {value}=true")).await;
            assert!(!is_done && said.contains(reason), "{said}");
            let rendered =
                run(&helm, &format!("template demo CHART --skip-tests --set {value}=true")).await.1;
            std::fs::write(&file, rendered).expect("written");
            let (is_done, said) = run(&muster_exe(), &format!("apply -f {}", file.display())).await;
            assert!(!is_done && said.contains("nothing was applied"), "{said}");
        }
        assert_eq!(kubectl.ok("get configmaps,services,jobs -l app=demo -o name").await, "");
        kubectl.ok("create configmap demo").await;
        let said = run(&muster_exe(), &format!("delete -f {}", file.display())).await.1;
        assert!(said.contains("configmap/demo deleted"), "{said}");
    };
    tokio::join!(Box::pin(release), a_cron_job_runs(&kubectl), a_lease_has_one_holder(&kubectl));
}

async fn a_cron_job_runs(kubectl: &Kubectl) {
    let create =
        ["create", "cronjob", "tick", "--image=busybox", "--schedule=@every 2s", "--", "echo", "tock"];
    assert_eq!(kubectl.run(&create, "").await.code, Some(0));
    kubectl.ok("wait --for=jsonpath={.status.lastSuccessfulTime} cronjob/tick --timeout=60s").await;
    kubectl.ok(r#"patch cronjob tick -p {"spec":{"suspend":true}}"#).await;
    let jobs = kubectl.ok("get jobs -o name").await;
    let job = jobs.lines().find(|job| job.contains("tick-")).expect("its Job");
    assert_eq!(kubectl.ok(&format!("logs {job}")).await, "tock\n");
    kubectl.ok("create job tick-by-hand --from=cronjob/tick").await;
    kubectl.ok("delete cronjob tick").await;
    until("its Jobs to go", || async {
        (!kubectl.ok("get jobs -o name").await.contains("tick-")).then_some(())
    })
    .await;
}

async fn a_lease_has_one_holder(kubectl: &Kubectl) {
    let spec = json!({"leaseDurationSeconds": 15, "renewTime": "2026-11-20T10:44:05.123456Z"});
    let lease = json!({"apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": "lock"}, "spec": spec});
    kubectl.ok_with("create -f -", lease).await;
    let mut seen = kubectl.get("lease lock").await;
    assert_eq!(seen["spec"], spec);
    seen["spec"]["holderIdentity"] = json!("one");
    kubectl.ok_with("replace -f -", &seen).await;
    seen["spec"]["holderIdentity"] = json!("two");
    assert!(kubectl.refused("replace -f -", &seen).await.contains("Conflict"));
    assert!(kubectl.ok("get leases").await.contains("one"));
}
