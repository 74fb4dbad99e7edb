//! Members files with good and bad entries.

use super::*;

#[test]
fn the_default_members_are_well_formed() {
    let members = load(None, &[], 0).expect("they are our own");
    assert_eq!(members.len(), 4);
    assert_eq!(members.iter().filter(|member| member.price_class.as_deref() == Some("spot")).count(), 2);
}

#[test]
fn what_is_wrong_is_named() {
    for (text, message) in [
        ("members: []", "members: at least one is needed"),
        (
            "members: [{name: A, location: {provider: aws, region: r}, priceClass: spot}]",
            "members[0].name: must be 1 to 63 lower case letters, digits and '-'",
        ),
        (
            "members: [{name: a, location: {provider: aws, region: r}, priceClass: cheap}]",
            "members[0].priceClass: \"cheap\" must be one of onPrem, onDemand, spot",
        ),
        (
            "members: [{name: a, priceClass: spot}]",
            "members[0].location: needed, such as {provider: onprem, region: berlin}",
        ),
        ("members: [{name: a}]", "members[0].priceClass: needed: onPrem, onDemand or spot"),
    ] {
        let file: MembersFile = serde_saphyr::from_str(text).expect("YAML");
        assert_eq!(check(&file.members), Err(message.to_owned()));
    }
}

#[test]
fn a_cluster_brings_its_own_nodes() {
    let entry = |rest: &str| {
        let text = format!(
            "members: [{{name: a, location: {{provider: p, region: r}}, priceClass: onPrem, {rest}}}]"
        );
        serde_saphyr::from_str::<MembersFile>(&text).expect("YAML").members
    };
    let nodes = "nodes: [{count: 1, cpu: '1', memory: 1Gi}]";
    for (rest, message) in [
        (
            format!("backend: kubernetes, {nodes}"),
            "members[0].nodes: a kubernetes member has the Nodes of its cluster; leave it out",
        ),
        (
            "cacheSize: lots".to_owned(),
            "members[0].cacheSize: \"lots\" must be bytes as a quantity above 0, such as 500Gi",
        ),
        ("sharedDisk: ''".to_owned(), "members[0].sharedDisk: must be a name of 1 to 256 bytes"),
        ("context: c".to_owned(), "members[0].context: only a kubernetes member has one; leave it out"),
        (
            "uidRange: {first: 0, last: 9}".to_owned(),
            "members[0].uidRange: first and last must be in order, from 1000 to 2147483647",
        ),
        (
            "datasetVolume: {emptyDir: {}}".to_owned(),
            "members[0].datasetVolume: only a kubernetes member needs it; leave it out",
        ),
        (
            "backend: kubernetes, datasetVolume: /data".to_owned(),
            "members[0].datasetVolume: must be one volume in Pod syntax, without a name, such as {nfs: {server: 10.0.0.9, path: /datasets}}",
        ),
    ] {
        assert_eq!(check(&entry(&rest)), Err(message.to_owned()));
    }
    assert_eq!(check(&entry("backend: kubernetes, context: c")), Ok(()));
    let alone =
        serde_saphyr::from_str::<MembersFile>("members: [{name: a, backend: kubernetes}]").expect("YAML");
    assert_eq!(check(&alone.members), Ok(()), "its Nodes tell where it is");
    assert!(alone.members[0].to_agent().expect("sound").asks_nodes);
}

#[test]
fn contexts_are_members_by_themselves() {
    let contexts = ["gke_Proj_eu-west4_gpu".to_owned(), "arn:aws:eks:eu-1:1:cluster/b".to_owned()];
    let members = load(None, &contexts, 0).expect("two clusters");
    let names: Vec<&str> = members.iter().map(|member| &*member.name).collect();
    assert_eq!(names, ["gke-proj-eu-west4-gpu", "arn-aws-eks-eu-1-1-cluster-b"]);
    assert_eq!(members[0].to_agent().expect("sound").spec.backend, Backend::Kubernetes);
    assert!(load(None, &["a".to_owned(), "A".to_owned()], 0).is_err(), "the same name twice");
}
