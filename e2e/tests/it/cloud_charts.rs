//! Renders the charts of hub and agent with the values for a new EKS or GKE cluster.

use std::process::Command;

use muster_e2e::local::muster_exe;
use muster_e2e::tools::{self, Tool};
use serde_json::{Value, json};

use crate::sandbox::checkout;

/// The objects of a rendered chart.
struct Objects(Vec<Value>);

impl Objects {
    /// Returns `None` if Helm is not installed.
    fn render(chart: &str, values: &Value, flags: &[&str]) -> Option<Objects> {
        let [helm] = tools::or_skip([Tool::Helm])?;
        let home = tempfile::tempdir().expect("a folder");
        let file = home.path().join("values.json");
        std::fs::write(&file, values.to_string()).expect("a file");
        let mut command = Command::new(helm);
        command.arg("template").arg(checkout().join("deploy/charts").join(chart)).arg("--values").arg(file);
        command.args(["--namespace", "muster-system", "--set", "image=ours"]).args(flags);
        let output = command.env("HOME", home.path()).output().expect("helm runs");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let text = String::from_utf8(output.stdout).expect("text");
        Some(Objects(serde_saphyr::from_multiple(&text).expect("YAML")))
    }

    fn find(&self, kind: &str, name: &str) -> Option<&Value> {
        self.0.iter().find(|object| object["kind"] == kind && object["metadata"]["name"] == name)
    }
}

fn has(list: &Value, item: &Value) -> bool {
    list.as_array().expect("a list").contains(item)
}

#[test]
fn the_hub_gets_storage_load_balancers_credentials_and_a_writable_home() {
    let annotations = json!({"example.com/key": "value"});
    let variable = json!({"name": "AWS_REGION", "value": "us-east-1"});
    let values = json!({
        "storageClass": "gp2", "membersOutside": true, "membersService": {"annotations": annotations},
        "serviceAccount": {"create": true, "annotations": annotations}, "env": [variable],
    });
    let Some(objects) = Objects::render("muster-hub", &values, &[]) else { return };
    for (kind, name) in [("ServiceAccount", "muster-hub"), ("Service", "muster-hub-2")] {
        assert_eq!(objects.find(kind, name).expect(name)["metadata"]["annotations"], annotations);
    }
    let set = &objects.find("StatefulSet", "muster-hub").expect("the replicas")["spec"];
    assert_eq!(set["volumeClaimTemplates"][0]["spec"]["storageClassName"], "gp2");
    let pod = &set["template"]["spec"];
    assert_eq!(pod["serviceAccountName"], "muster-hub");
    let container = &pod["containers"][0];
    assert!(has(&container["env"], &variable));
    assert!(has(&container["env"], &json!({"name": "HOME", "value": "/tmp"})));
    assert!(has(&container["volumeMounts"], &json!({"name": "tmp", "mountPath": "/tmp"})));
    assert!(has(&pod["volumes"], &json!({"name": "tmp", "emptyDir": {}})));
}

#[test]
fn the_hub_reads_the_stores_settings_and_restarts_when_they_change() {
    let hub = json!({"config": {"name": "hub"}, "keys": "keys", "authority": "authority"});
    let mut annotations = Vec::new();
    for max_mib in [10 << 20, 20 << 20] {
        let store = json!({"bucket": "s3://data/store", "maxMib": max_mib});
        let Some(objects) = Objects::render("muster-hub", &json!({"hub": hub, "store": store}), &[]) else {
            return;
        };
        let text =
            &objects.find("ConfigMap", "muster-hub").expect("the configuration")["data"]["config.json"];
        let config: Value = serde_json::from_str(text.as_str().expect("text")).expect("JSON");
        assert_eq!(config, json!({"name": "hub", "store": store}));
        let set = objects.find("StatefulSet", "muster-hub").expect("the replicas");
        annotations.push(set["spec"]["template"]["metadata"]["annotations"].clone());
    }
    assert_ne!(annotations[0], annotations[1]);
}

#[test]
fn the_new_pods_of_a_resized_hub_wait_to_be_added() {
    let state = tempfile::tempdir().expect("a folder");
    let install = |flags: &[&str]| {
        let mut command = Command::new(muster_exe());
        command
            .args(["install", "ours", "--values", "--state"])
            .arg(state.path())
            .args(flags)
            .output()
            .expect("it runs")
    };
    assert!(install(&["--replicas=1"]).status.success());
    assert_eq!(install(&[]).status.code(), Some(64), "a forgotten flag resizes nothing");
    let steps = String::from_utf8(install(&["--resize"]).stderr).expect("text");
    assert!(
        steps.contains("replicas add muster-hub-2 --address muster-hub-2.muster-hub.muster-system.svc"),
        "{steps}"
    );

    let values = String::from_utf8(install(&[]).stdout).expect("text");
    let values: Value = serde_saphyr::from_str(&values).expect("YAML");
    let Some(objects) = Objects::render("muster-hub", &values, &[]) else { return };
    assert_eq!(objects.find("StatefulSet", "muster-hub").expect("the replicas")["spec"]["replicas"], 3);
    let config = &objects.find("ConfigMap", "muster-hub").expect("the configuration")["data"]["config.json"];
    assert!(config.as_str().expect("text").contains(r#""join":true"#), "{config}");
}

#[test]
fn the_agent_reads_spot_notices_on_eks_by_default() {
    let eks = ["--api-versions", "vpcresources.k8s.aws/v1beta1"];
    for (values, flags, want) in [
        (json!({}), &[][..], Value::Null),
        (json!({}), &eks[..], json!(["--cloud=aws"])),
        (json!({"notices": {"cloud": "none"}}), &eks[..], Value::Null),
        (json!({"notices": {"cloud": "gcp"}}), &[][..], json!(["--cloud=gcp"])),
    ] {
        let Some(objects) = Objects::render("muster-agent", &values, flags) else { return };
        let set = objects.find("DaemonSet", "muster-notices").cloned().unwrap_or_default();
        let pod = &set["spec"]["template"]["spec"];
        assert_eq!(pod["containers"][0]["args"], want, "{values} {flags:?}");
        assert_eq!(pod["hostNetwork"] == true, !want.is_null());
        assert_eq!(objects.find("ClusterRoleBinding", "muster-notices").is_some(), !want.is_null());
    }
}

#[test]
fn one_agent_and_several_get_the_storage_class() {
    for replicas in [1, 2] {
        let values = json!({"storageClass": "gp2", "replicas": replicas});
        let Some(objects) = Objects::render("muster-agent", &values, &[]) else { return };
        let set = objects.find("StatefulSet", "muster-agent").expect("the agent");
        let shared = objects.find("PersistentVolumeClaim", "muster-agent");
        let claim = shared.unwrap_or(&set["spec"]["volumeClaimTemplates"][0]);
        assert_eq!(claim["spec"]["storageClassName"], "gp2", "{replicas}");
    }
}

#[test]
fn the_replicas_and_their_monitor_get_the_same_ops_token() {
    let values = json!({"opsTokenSecret": "scrape", "serviceMonitor": {"enabled": true}});
    let Some(objects) = Objects::render("muster-hub", &values, &[]) else { return };
    let endpoint = &objects.find("ServiceMonitor", "muster-hub").expect("a monitor")["spec"]["endpoints"][0];
    assert_eq!(endpoint["authorization"], json!({"credentials": {"name": "scrape", "key": "token"}}));
    let pod = &objects.find("StatefulSet", "muster-hub").expect("the replicas")["spec"]["template"]["spec"];
    assert!(has(
        &pod["volumes"],
        &json!({"name": "ops-token", "secret": {"secretName": "scrape", "optional": true}})
    ));
    let container = &pod["containers"][0];
    assert!(has(
        &container["volumeMounts"],
        &json!({"name": "ops-token", "mountPath": "/ops-token", "readOnly": true})
    ));
    assert!(has(&container["env"], &json!({"name": "MUSTER_OPS_TOKEN_FILE", "value": "/ops-token/token"})));
}

#[test]
fn optional_service_monitors_reach_the_metrics_ports() {
    let labels = json!({"release": "monitoring"});
    for chart in ["muster-hub", "muster-agent"] {
        let Some(plain) = Objects::render(chart, &json!({}), &[]) else { return };
        assert!(plain.find("ServiceMonitor", chart).is_none());
        let values = json!({"serviceMonitor": {"enabled": true, "labels": labels}});
        let Some(objects) = Objects::render(chart, &values, &[]) else { return };
        let monitor = objects.find("ServiceMonitor", chart).expect("a monitor");
        let service = objects.find("Service", &format!("{chart}-metrics")).expect("a Service");
        let pod = &objects.find("StatefulSet", chart).expect("the Pods")["spec"]["template"];
        let selects = |selector: &Value, object: &Value| {
            let mut wanted = selector.as_object().expect("a selector").iter();
            wanted.all(|(key, value)| object["metadata"]["labels"][key] == *value)
        };
        assert_eq!(monitor["metadata"]["labels"], labels);
        assert!(selects(&monitor["spec"]["selector"]["matchLabels"], service));
        assert!(selects(&service["spec"]["selector"], pod));
        let job_label = monitor["spec"]["jobLabel"].as_str().expect("a label");
        assert_eq!(service["metadata"]["labels"][job_label], chart);
        let port = &service["spec"]["ports"][0];
        assert_eq!(monitor["spec"]["endpoints"][0]["port"], port["name"]);
        let target = json!({"name": port["targetPort"], "containerPort": port["port"]});
        assert!(has(&pod["spec"]["containers"][0]["ports"], &target), "{chart}");
    }
}

#[test]
fn a_chart_that_sees_no_cluster_keeps_the_released_volume_size() {
    let Some(objects) = Objects::render("muster-hub", &json!({}), &[]) else { return };
    let claim =
        &objects.find("StatefulSet", "muster-hub").expect("the replicas")["spec"]["volumeClaimTemplates"][0];
    assert_eq!(claim["spec"]["resources"]["requests"]["storage"], "10Gi");
}
