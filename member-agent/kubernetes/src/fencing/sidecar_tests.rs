//! Tests of the fenced Pod's manifest for typical templates.

use expect_test::{Expect, expect};
use muster_backend::{Documents, PodId, PodIdentity};

use super::*;

const TERMS: Terms = Terms { after_ms: 60_000, grace_ms: 5_000 };

fn pod() -> PodSpec {
    PodSpec {
        id: PodId::parse("0d7e3c1a-7-0-0").unwrap(),
        identity: PodIdentity {
            name: "train-x7k2p".to_owned(),
            namespace: "team".to_owned(),
            job: "train".to_owned(),
            job_uid: "0d7e3c1a".to_owned(),
            epoch: "7".to_owned(),
            index: None,
            gpus: Vec::new(),
        },
        node: "n".to_owned(),
        template: Value::Null,
        gang: None,
        documents: Documents::default(),
        fence: None,
        data: Vec::new(),
        service: None,
        given_labels: Vec::new(),
        files: None,
        gpu_access: muster_backend::GpuAccess::default(),
        volumes: muster_backend::volumes::PodVolumes::default(),
    }
}

fn fenced(spec: Value) -> Result<Map<String, Value>, BackendError> {
    let Value::Object(mut spec) = spec else { panic!("an object") };
    let sidecar = Sidecar { address: "10.0.0.7:7460".parse().unwrap(), image: "muster:1".to_owned() };
    add_sidecar(&mut spec, &pod(), TERMS, &sidecar).map(|()| spec)
}

#[test]
fn the_sidecar_comes_first_and_holds_the_gate() {
    let given = json!({
        "restartPolicy": "OnFailure",
        "initContainers": [{"name": "fetch"}],
        "containers": [{"name": "main"}],
        "volumes": [{"name": "scratch", "emptyDir": {}}],
    });
    let pod = fenced(given).unwrap();
    expect![[r#"
        {
          "args": [
            "--agent",
            "10.0.0.7:7460",
            "--grace-ms",
            "5000"
          ],
          "command": [
            "muster",
            "fence",
            "--pod",
            "0d7e3c1a-7-0-0"
          ],
          "env": [
            {
              "name": "MUSTER_FENCE_KEY",
              "valueFrom": {
                "secretKeyRef": {
                  "key": "key",
                  "name": "train-x7k2p-fence"
                }
              }
            }
          ],
          "image": "muster:1",
          "name": "muster-fence",
          "resources": {
            "limits": {
              "memory": "64Mi"
            },
            "requests": {
              "cpu": "5m",
              "memory": "16Mi"
            }
          },
          "restartPolicy": "Always",
          "securityContext": {
            "allowPrivilegeEscalation": false,
            "capabilities": {
              "add": [
                "KILL"
              ],
              "drop": [
                "ALL"
              ]
            },
            "readOnlyRootFilesystem": true,
            "runAsNonRoot": false,
            "runAsUser": 0
          },
          "startupProbe": {
            "exec": {
              "command": [
                "muster",
                "fence",
                "--is-ready"
              ]
            },
            "failureThreshold": 86400,
            "periodSeconds": 1,
            "timeoutSeconds": 5
          },
          "volumeMounts": [
            {
              "mountPath": "/muster-fence",
              "name": "muster-fence"
            }
          ]
        }"#]]
    .assert_eq(&serde_json::to_string_pretty(&pod["initContainers"][0]).unwrap());
    assert_eq!(pod["initContainers"][1], json!({"name": "fetch"}));
    assert_eq!((&pod["shareProcessNamespace"], &pod["restartPolicy"]), (&json!(true), &json!("Never")));
    assert_eq!(pod["volumes"][1]["name"], "muster-fence");
}

fn check_user(spec: Value, want: &Expect) {
    let pod = fenced(spec).unwrap();
    let context = &pod["initContainers"][0]["securityContext"];
    let values =
        ["/runAsUser", "/runAsNonRoot", "/capabilities/add", "/seccompProfile/type", "/appArmorProfile/type"];
    let word = |pointer: &str| context.pointer(pointer).map_or("-".to_owned(), Value::to_string);
    want.assert_eq(&values.map(word).join(" "));
}

#[test]
fn the_sidecar_may_signal_every_process_and_is_no_more_than_that() {
    let container = |context: Value| json!({"name": "main", "securityContext": context});
    let held = json!({"allowPrivilegeEscalation": false});
    let alone = expect![[r#"1000 true - "RuntimeDefault" -"#]];
    let root = expect![[r#"0 false ["KILL"] - -"#]];
    check_user(
        json!({"securityContext": {"runAsUser": 1000}, "containers": [container(held.clone())]}),
        &alone,
    );
    // The container could switch to another user.
    check_user(json!({"securityContext": {"runAsUser": 1000}, "containers": [container(json!({}))]}), &root);
    // The containers run as two different users.
    let other = json!({"allowPrivilegeEscalation": false, "runAsUser": 1001});
    check_user(
        json!({"securityContext": {"runAsUser": 1000}, "initContainers": [container(other)], "containers": [container(held)]}),
        &root,
    );
    check_user(
        json!({"containers": [container(json!({"privileged": true}))]}),
        &expect![[r#"0 false ["KILL"] - "Unconfined""#]],
    );
}

#[test]
fn a_pod_that_has_cpus_of_its_own_keeps_them() {
    let wants = |resources: Value| {
        let pod = fenced(json!({"containers": [{"name": "main", "resources": resources}]})).unwrap();
        pod["initContainers"][0]["resources"].clone()
    };
    let guaranteed = wants(json!({"limits": {"cpu": "8", "memory": "64Gi"}}));
    assert_eq!(guaranteed["limits"], guaranteed["requests"]);
    let burstable = wants(json!({"requests": {"cpu": "8"}, "limits": {"cpu": "16", "memory": "64Gi"}}));
    assert_ne!(burstable["limits"], burstable["requests"]);
}

#[test]
fn what_the_deadline_could_not_reach_is_refused_by_its_field() {
    let said = |spec: Value| fenced(spec).unwrap_err().to_string();
    expect![[r#"
        spec.template.spec.hostPID: a fence deadline ends all processes that the Pod sees; leave it out, or use partitionPolicy Keep
        spec.template.spec.shareProcessNamespace: a fence deadline is kept by a sidecar that sees the Pod's processes; leave it out, or use partitionPolicy Keep
        containers: muster-fence: this name is that of the fence's own sidecar"#]]
    .assert_eq(
        &[
            said(json!({"hostPID": true, "containers": []})),
            said(json!({"shareProcessNamespace": false, "containers": []})),
            said(json!({"containers": [{"name": "muster-fence"}]})),
        ]
        .join("\n"),
    );
}

#[test]
fn the_sidecar_runs_in_the_programs_image_only_if_all_containers_have_its_user() {
    let rewritten =
        |spec: &Value| super::super::with_user_of_image(&json!({"spec": fenced(spec.clone()).unwrap()}));
    let container = |name: &str| json!({"name": name, "image": "train:1", "securityContext": {"allowPrivilegeEscalation": false}});
    let spec = json!({"securityContext": {}, "initContainers": [container("fetch")], "containers": [container("main")]});
    let manifest = rewritten(&spec).unwrap();
    let describe = |init: &Value| {
        let context = &init["securityContext"];
        format!("{} {} {} {}\n", init["name"], init["image"], context["runAsUser"], init["command"][0])
    };
    let inits = manifest["spec"]["initContainers"].as_array().unwrap();
    expect![[r#"
        "muster-fence-install" "muster:1" 65532 "muster"
        "muster-fence" "train:1" null "/muster-fence-program/muster"
        "fetch" "train:1" null null
    "#]]
    .assert_eq(&inits.iter().map(describe).collect::<String>());
    assert_eq!(super::super::kept(&serde_json::from_value(manifest).unwrap()), Ok(()));

    for (place, field, value) in [
        ("/securityContext", "runAsUser", json!(1000)),
        ("/initContainers/0", "image", json!("fetch:1")),
        ("/initContainers/0/securityContext", "runAsUser", json!(1000)),
        ("/containers/0/securityContext", "allowPrivilegeEscalation", json!(true)),
    ] {
        let mut other = spec.clone();
        other.pointer_mut(place).unwrap()[field] = value;
        assert_eq!(rewritten(&other), None, "{place}/{field}");
    }
}
