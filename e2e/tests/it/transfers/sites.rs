//! Datasets between members without a shared disk: relayed through the store, kept in a small cache, and read from a
//! team's own bucket.

use std::fs;
use std::net::Ipv4Addr;
use std::process::Command;

use http::{Method, StatusCode};
use muster_e2e::local::{Federation, Options, Seaweed, job, jobs_path, runs_of, until};
use serde_json::{Map, Value, json};

use super::{
    Files, MIB, SOURCE, TARGET, completed, datasets_of, limit, log_of, muster, plan, reader, transfer,
};

const SECRETS: &str = "/api/v1/namespaces/default/secrets";
/// More objects than a download requests at once.
const OBJECTS: usize = 16;

#[tokio::test(flavor = "multi_thread")]
async fn datasets_reach_members_without_a_shared_disk() {
    let bucket = Seaweed::start(Ipv4Addr::LOCALHOST.into()).expect("SeaweedFS");
    let settings = tempfile::tempdir().expect("a folder");
    let member = |name: &str, provider: &str, region: &str| {
        json!({
            "name": name, "location": {"provider": provider, "region": region}, "priceClass": "onPrem",
            "sharedDisk": name, "cacheSize": "5Mi", "nodes": [{"count": 1, "cpu": "1", "memory": "8Gi"}],
        })
    };
    let members =
        json!({"members": [member(SOURCE, "aws", "us-east-1"), member(TARGET, "onprem", "berlin")]});
    let store = json!({"reserveMib": 0, "regions": ["gcp/us-central1"], "endpoints": [bucket.endpoint()]});
    let mut args = Vec::new();
    for (flag, content) in [("members", members), ("store-config", store)] {
        let file = settings.path().join(flag);
        fs::write(&file, content.to_string()).expect("a file");
        args.push(format!("--{flag}={}", file.display()));
    }
    let federation = Federation::start(&Options { args, ..Options::steady() });

    a_job_stays_queued_during_a_relay_and_pays_both_legs(&federation).await;
    allowed_regions_bind_the_store(&federation);
    the_least_recently_used_copy_makes_room(&federation).await;
    a_queued_job_does_not_displace_its_own_dataset(&federation).await;
    a_job_reads_a_teams_bucket(&federation, &bucket).await;
    an_inference_service_reads_a_teams_bucket(&federation).await;
    a_changed_object_fails_the_transfer(&federation, &bucket).await;
    expired_credentials_are_named(&federation, &bucket).await;
}

#[track_caller]
fn says(federation: &Federation, line: &str, words: &str) {
    let output = muster(federation, &Vec::from_iter(line.split(' ')));
    assert!(output.contains(words), "muster {line}: {output}");
}

/// Waits for the end of a dataset's transfer to [`TARGET`], and returns its status.
async fn ended(federation: &Federation, dataset: &str, phase: &str) -> Value {
    let status = until(&format!("the end of the transfer of {dataset}"), || async {
        let status = transfer(federation, &format!("{dataset}:{TARGET}")).await?["status"].take();
        matches!(status["phase"].as_str()?, "Complete" | "Failed").then_some(status)
    })
    .await;
    assert_eq!(status["phase"], phase, "{status}");
    status
}

async fn fails_with(federation: &Federation, dataset: &str, words: &str) {
    let status = ended(federation, dataset, "Failed").await;
    assert!(status["reason"].as_str().is_some_and(|reason| reason.contains(words)), "{status}");
}

fn prefetch(federation: &Federation, dataset: &str) {
    says(federation, &format!("dataset prefetch {dataset} --to {TARGET}"), "on its way");
}

/// Writes a folder of this size, and returns its path.
fn folder(federation: &Federation, name: &str, mib: usize) -> String {
    let folder = federation.dir.join(name);
    fs::create_dir(&folder).expect("a folder");
    fs::write(folder.join("part"), vec![0; mib * MIB]).expect("a file");
    fs::write(folder.join(name), "").expect("a file");
    folder.display().to_string()
}

fn add(federation: &Federation, name: &str, mib: usize) {
    says(federation, &format!("dataset add {name} {}", folder(federation, name, mib)), "v1 added");
}

fn in_berlin(name: &str, script: &str, datasets: &[&str]) -> Value {
    let region = json!({"topology.kubernetes.io/region": "berlin"});
    let options = json!({"datasets": datasets, "clusterSelector": {"matchLabels": region}});
    let mut job = job(name, script, 0);
    job["metadata"]["annotations"] = json!({"muster.sh/placement-spec": options.to_string()});
    job
}

fn is_cached(federation: &Federation, name: &str) -> bool {
    datasets_of(federation, TARGET).join("default").join(name).join("v1").exists()
}

async fn a_job_stays_queued_during_a_relay_and_pays_both_legs(federation: &Federation) {
    let corpus = Files::new(federation, "corpus", 2);
    corpus.declare(federation, &[]).await;
    limit(federation, "1Ki").await;
    let far = reader("far", "corpus", &["berlin"]);
    let table = plan(federation, &far);
    for leg in [
        "2 MiB x $0.09/GiB, aws-use1-spot in aws/us-east-1 to the store in gcp/us-central1",
        "2 MiB x $0.12/GiB, the store in gcp/us-central1 to onprem/berlin",
    ] {
        assert!(table.contains(leg), "{leg} is not in:\n{table}");
    }
    federation.create(&jobs_path(), &far).await;
    until("the relay to start", || async { transfer(federation, &format!("corpus:{TARGET}")).await }).await;
    says(federation, "why far", "stays queued, without GPUs, until its data is on onprem-berlin");

    // The member has room for one job only.
    federation.create(&jobs_path(), &in_berlin("near", "true", &[])).await;
    completed(federation, "near").await;
    assert_eq!(runs_of(federation, "near").await[0].cluster, TARGET);
    assert_eq!(runs_of(federation, "far").await, []);

    limit(federation, "1Gi").await;
    assert_eq!(log_of(federation, "far").await, corpus.checksum());
    let egress = until("the booking", || async {
        let cost = federation.get("/muster/v1/cost").await?;
        cost["rows"][0]["lines"]["egress"].as_str().map(str::to_owned)
    });
    assert_eq!(egress.await, "0.00041", "2 MiB at $0.09 and at $0.12 a GiB");
}

fn allowed_regions_bind_the_store(federation: &Federation) {
    let folder = folder(federation, "scans", 1);
    says(
        federation,
        &format!("dataset add scans {folder} --allowed-regions onprem/berlin"),
        "store is in gcp/us-central1",
    );
    says(federation, "dataset get scans", "not found");
}

async fn the_least_recently_used_copy_makes_room(federation: &Federation) {
    for name in ["first", "second"] {
        add(federation, name, 2);
        prefetch(federation, name);
        ended(federation, name, "Complete").await;
    }
    assert_eq!(["corpus", "first", "second"].map(|name| is_cached(federation, name)), [false, true, true]);
    until("the hub to learn that the copy is gone", || async {
        (!muster(federation, &["dataset", "get", "corpus"]).contains(TARGET)).then_some(())
    })
    .await;
}

async fn a_queued_job_does_not_displace_its_own_dataset(federation: &Federation) {
    add(federation, "large", 4);
    limit(federation, "32Ki").await;
    federation.create(&jobs_path(), &in_berlin("both", "true", &["first", "large"])).await;
    fails_with(federation, "large", "the cache is full").await;
    assert!(is_cached(federation, "first"));
    says(federation, "why both", "raise cacheSize");
    says(federation, "delete job both", "deleted");
    limit(federation, "1Gi").await;
}

fn put_object(bucket: &Seaweed, name: &str, text: &str) {
    let keys = secret(bucket)["stringData"].take();
    let key = |name: &str| keys[name].as_str().expect("a key").to_owned();
    let mut curl = Command::new("curl");
    curl.args(["--fail-with-body", "--silent", "--noproxy", "*", "--aws-sigv4", "aws:amz:us-east-1:s3"]);
    curl.args(["--user", &format!("{}:{}", key("AWS_ACCESS_KEY_ID"), key("AWS_SECRET_ACCESS_KEY"))]);
    curl.args([
        "--header",
        "x-amz-content-sha256: UNSIGNED-PAYLOAD",
        "--request",
        "PUT",
        "--data-binary",
        text,
    ]);
    let output = curl.arg(format!("{}/muster/crawl/{name}", bucket.endpoint())).output().expect("curl");
    assert!(output.status.success(), "{output:?}");
}

fn secret(bucket: &Seaweed) -> Value {
    let keys: Map<String, Value> =
        bucket.variables().into_iter().map(|(name, value)| (name, value.into())).collect();
    json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "team"}, "stringData": keys})
}

fn import(federation: &Federation, name: &str, words: &str) {
    let flags = "--secret team --region aws/us-east-1";
    says(federation, &format!("dataset add {name} s3://muster/crawl {flags}"), words);
}

async fn a_job_reads_a_teams_bucket(federation: &Federation, bucket: &Seaweed) {
    for number in 0..OBJECTS {
        put_object(bucket, &format!("train/{number:x}"), &format!("{number},"));
    }
    import(federation, "crawl", "team");
    federation.create(SECRETS, &secret(bucket)).await;
    import(federation, "crawl", "v1 added");
    let reads = in_berlin("reads", "cat $MUSTER_DATASET_CRAWL/train/*", &["crawl"]);
    let table = plan(federation, &reads);
    assert!(table.contains("x $0.09/GiB, its bucket in aws/us-east-1 to onprem/berlin"), "{table}");
    federation.create(&jobs_path(), &reads).await;
    let expected: String = (0..OBJECTS).map(|number| number.to_string() + ",").collect();
    assert_eq!(log_of(federation, "reads").await.trim_end(), expected);

    says(federation, "dataset add single s3://muster/crawl/train/a --secret team", "v1 added");
    let copy = federation.dir.join("single");
    says(federation, &format!("dataset get single --to {}", copy.display()), "is in");
    assert_eq!(fs::read_to_string(copy.join("a")).expect("the object"), "10,");
}

async fn an_inference_service_reads_a_teams_bucket(federation: &Federation) {
    says(
        federation,
        "model register direct --from s3://muster/crawl --secret team --region aws/us-east-1",
        "direct@1",
    );
    let server = json!({
        "name": "kserve-container",
        "image": "busybox",
        "command": ["tail", "-f", "/dev/null"],
        "readinessProbe": {"exec": {"command": ["grep", "10,", "/mnt/models/train/a"]}, "periodSeconds": 1},
    });
    let service = json!({
        "apiVersion": "serving.kserve.io/v1beta1",
        "kind": "InferenceService",
        "metadata": {"name": "served", "annotations": {"serving.kserve.io/storageSecretName": "team"}},
        "spec": {"predictor": {"storageUri": "s3://muster/crawl", "containers": [server]}},
    });
    let path = "/apis/serving.kserve.io/v1beta1/namespaces/default/inferenceservices";
    federation.create(path, &service).await;
    until("a replica with the bucket's files", || async {
        (federation.get(&format!("{path}/served")).await?["status"]["model"] == "served@1").then_some(())
    })
    .await;
    says(federation, "model lineage served", "s3://muster/crawl");
    says(federation, "delete isvc served", "deleted");
}

async fn a_changed_object_fails_the_transfer(federation: &Federation, bucket: &Seaweed) {
    // At one byte a second, the first of these objects hold up the read of the last.
    for number in 0..OBJECTS {
        put_object(bucket, &format!("train/{number:x}"), &"a".repeat(1000));
    }
    import(federation, "changing", "v1 added");
    limit(federation, "1").await;
    prefetch(federation, "changing");
    put_object(bucket, "train/f", &"b".repeat(1000));
    limit(federation, "1Gi").await;
    fails_with(federation, "changing", "the object train/f has changed").await;
    assert!(!is_cached(federation, "changing"));
    until("the hub to learn which part has arrived", || async {
        muster(federation, &["dataset", "get", "changing"]).contains("onprem-berlin (Partial)").then_some(())
    })
    .await;

    import(federation, "changing", "v2 added");
    let copy = federation.dir.join("copy");
    says(federation, &format!("dataset get changing --to {}", copy.display()), "is in");
    assert_eq!(fs::read_to_string(copy.join("train/f")).expect("the object"), "b".repeat(1000));
}

async fn expired_credentials_are_named(federation: &Federation, bucket: &Seaweed) {
    let mut expired = secret(bucket);
    expired["stringData"]["AWS_ACCESS_KEY_ID"] = json!("withdrawn");
    let reply = federation.api().request(Method::PUT, &format!("{SECRETS}/team"), Some(&expired)).await;
    assert_eq!(reply.expect("an answer").status, StatusCode::OK);
    prefetch(federation, "changing");
    fails_with(federation, "changing", "credentials may have expired").await;
    import(federation, "changing", "credentials");
}
