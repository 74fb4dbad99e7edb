//! Tests of the sources that a Pod gets for named volumes.

use muster_model::Volume;

use super::*;
use crate::fake_cluster;

/// Returns the spec of a pod with this volume, on a member that offers `corpus` to one namespace.
fn attached(namespace: &str, mut entry: Value) -> Result<Value, BackendError> {
    let offer = Volume {
        name: "corpus".into(),
        is_read_only: true,
        namespaces: vec!["vision".into()],
        ..Volume::default()
    };
    let source = json!({"nfs": {"server": "filer", "path": "/exports/corpus"}});
    entry["name"] = json!("data");
    let container = json!({"name": "main", "volumeMounts": [{"name": "data", "mountPath": "/data"}]});
    let mut pod = fake_cluster::pod();
    pod.template = json!({"spec": {"volumes": [entry], "containers": [container]}});
    pod.identity.namespace = namespace.to_owned();
    pod.volumes.of_member = [SiteVolume { offer, source }].into();
    attach(&mut pod).map(|()| pod.template["spec"].take())
}

#[test]
fn only_its_namespaces_get_a_volume_for_their_claim() {
    let claim = json!({"persistentVolumeClaim": {"claimName": "corpus"}});
    let own = attached("vision", claim.clone()).unwrap();
    assert_eq!(
        own["volumes"],
        json!([{"name": "data", "nfs": {"server": "filer", "path": "/exports/corpus", "readOnly": true}}])
    );
    assert_eq!(own["containers"][0]["volumeMounts"][0]["readOnly"], true);
    let other = attached("speech", claim.clone()).unwrap();
    assert_eq!(other["volumes"][0]["persistentVolumeClaim"], claim["persistentVolumeClaim"]);
}

#[test]
fn a_template_cannot_name_the_storage_itself() {
    let nfs = |path: &str| json!({"nfs": {"server": "filer", "path": path}});
    for namespace in ["vision", "speech"] {
        assert!(attached(namespace, nfs("/exports")).is_err());
        assert!(attached(namespace, nfs("/exports/corpus/part")).is_err());
        assert!(attached(namespace, nfs("/exports/other")).is_ok());
    }
}

#[cfg(debug_assertions)]
#[test]
fn mutants_are_caught() {
    let test = only_its_namespaces_get_a_volume_for_their_claim as fn();
    muster_model::mutants::assert_each_is_caught(&[("volumes_serve_all_teams", test)]);
}
