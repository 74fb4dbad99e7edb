//! The scenario of the file store: an upload by hand, an imported bucket, a prefetch, outputs, a model and a pipeline.

use axum::Router;
use http::Method;
use muster_pipeline::samples::{Sample, SampleTask};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use tokio::net::TcpListener;

use super::recorder::Recorder;

const UPLOAD: &str = "namespaces/default/uploads/0123456789abcdef0123456789abcdef";
const LISTING: &str = "<ListBucketResult><Contents><Key>a</Key><Size>3</Size>\
    <LastModified>2026-01-01T00:00:00Z</LastModified><ETag>\"e\"</ETag></Contents></ListBucketResult>";

#[tokio::test(flavor = "multi_thread")]
async fn answers_about_the_store_keep_their_fields() {
    let endpoint = serve_listing().await;
    let settings = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(settings.path(), json!({"reserveMib": 0, "endpoints": [endpoint]}).to_string()).unwrap();
    let mut recorder = Recorder::start_with(1, vec![format!("--store-config={}", settings.path().display())]);
    upload(&mut recorder).await;
    import(&mut recorder, &endpoint).await;
    list_outputs(&mut recorder).await;
    use_model(&mut recorder).await;
    read_running_pod(&mut recorder).await;
    run_pipeline(&mut recorder).await;
    recorder.verb("volume list").await;
    recorder.finish("store");
}

/// Starts a stand-in for S3 that answers every request with one listing.
async fn serve_listing() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    let router = Router::new().fallback(|| async { LISTING });
    tokio::spawn(async move { axum::serve(listener, router).await });
    endpoint
}

async fn upload(recorder: &mut Recorder) {
    std::fs::create_dir(recorder.path("corpus")).unwrap();
    std::fs::write(recorder.path("corpus/a"), "abc").unwrap();
    recorder.run("dataset add corpus corpus").await;
    let dataset =
        recorder.federation.get("/apis/muster.sh/v1alpha1/namespaces/default/datasets/corpus").await;
    let root = dataset.unwrap()["spec"]["digest"].as_str().unwrap().to_owned();

    // The recorder sends JSON, so the pack is the text of a value.
    let pack = json!(1);
    let digest = format!("sha256:{}", hex::encode(Sha256::digest(pack.to_string())));
    put(recorder, UPLOAD, &json!({"bytes": 1 << 20})).await;
    recorder.post(&format!("{UPLOAD}/packs"), &json!({"packs": {&digest: 1}})).await;
    put(recorder, &format!("{UPLOAD}/packs/{digest}"), &pack).await;
    recorder.post(&format!("{UPLOAD}/commit"), &json!({"root": root})).await;
    recorder.get(&format!("namespaces/default/trees/{root}")).await;
    recorder.get(&format!("namespaces/default/trees/{root}/folder")).await;
    recorder.post("namespaces/default/datasets/corpus/prefetch", &json!({"cluster": "site"})).await;
}

async fn put(recorder: &mut Recorder, path: &str, body: &Value) {
    recorder.send(&Method::PUT, &format!("/muster/v1/{path}"), Some(body)).await;
}

async fn import(recorder: &mut Recorder, endpoint: &str) {
    let keys =
        json!({"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "key", "AWS_ENDPOINT_URL": endpoint});
    let secret =
        json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "keys"}, "stringData": keys});
    recorder.federation.create("/api/v1/namespaces/default/secrets", &secret).await;
    let import =
        recorder.post("namespaces/default/imports", &json!({"url": "s3://data", "secret": "keys"})).await;
    let tree = format!("namespaces/default/trees/{}", import["digest"].as_str().unwrap());
    recorder.get(&format!("{tree}/url?object=a")).await;
    recorder.send(&Method::DELETE, &format!("/muster/v1/{tree}"), None).await;
}

async fn list_outputs(recorder: &mut Recorder) {
    let container = json!({"name": "main", "image": "busybox", "command": ["/bin/sh", "-c", "echo 1 > $MUSTER_OUTPUT/a"]});
    let job = json!({
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": "train", "annotations": {"muster.sh/outputs": "true"}},
        "spec": {"template": {"spec": {"restartPolicy": "Never", "containers": [container]}}},
    });
    recorder.federation.create("/apis/batch/v1/namespaces/default/jobs", &job).await;
    let has_outputs = |outputs: &Value| outputs["items"][0]["tree"]["name"].is_string();
    recorder.wait_for_route("namespaces/default/jobs/train/outputs", has_outputs).await;
    recorder.verb("wait job/train").await;
    recorder.verb("outputs job/train").await;
    recorder.get("namespaces/default/jobs/train/checkpoints").await;
    recorder.get("namespaces/default/trees").await;
    recorder.verb("store").await;
    recorder.verb("run --name failing -- false").await;
    recorder.get("namespaces/default/jobs/failing/failures").await;
    assert_eq!(recorder.verb("retry failing --detach").await["name"], "failing-retry-1");
    assert_eq!(recorder.verb("rerun failing --name again --detach").await["name"], "again");
    assert_eq!(recorder.verb("history --sort name").await["rows"][0]["name"], "again");
}

async fn read_running_pod(recorder: &mut Recorder) {
    let script = r#"echo '{"loss": 1}' > $MUSTER_OUTPUT/metrics.jsonl; exec sleep 600"#;
    let container = json!({"name": "main", "image": "busybox", "command": ["/bin/sh", "-c", script]});
    let job = json!({
        "metadata": {"name": "live", "annotations": {"muster.sh/outputs": "true"}},
        "spec": {"template": {"spec": {"restartPolicy": "Never", "containers": [container]}}},
    });
    recorder.federation.create("/apis/batch/v1/namespaces/default/jobs", &job).await;
    let path = "namespaces/default/jobs/live/curves";
    recorder.wait_for_route(path, |curves: &Value| curves["tags"][0] == "loss").await;
    let curves = recorder.get(path).await;
    recorder
        .get(&format!("namespaces/default/pods/{}/outputs", curves["pods"][0]["pod"].as_str().unwrap()))
        .await;
    recorder.verb("curves job/live").await;
    let compared = recorder.get("curves?ids=Job/default/live,Job/default/train&tags=loss").await;
    assert_eq!(compared["jobs"][0]["curves"]["pods"][0]["series"][0]["last"], 1.0);
    assert_eq!(recorder.get("run-history").await["rows"][0]["name"], "live");
    assert_eq!(recorder.get("namespaces/default/jobs/live/provenance").await["command"][2], script);
    assert_eq!(recorder.verb("curves train live").await["jobs"][1]["id"], "Job/default/live");
}

async fn use_model(recorder: &mut Recorder) {
    const MODEL: &str = "namespaces/default/models/iris";
    recorder.run("wait job/train").await;
    let outputs = recorder.get("namespaces/default/jobs/train/outputs").await;
    recorder.post(&format!("{MODEL}/versions"), &json!({"tree": outputs["items"][0]["tree"]["name"]})).await;
    recorder.post(&format!("{MODEL}/aliases/production"), &json!({"version": 1})).await;
    recorder.get("models").await;
    recorder.get(MODEL).await;
    for line in [
        "register iris --from corpus",
        "promote iris 2 --alias production",
        "rollback iris --alias production",
        "list",
        "get iris",
        "history iris",
        "lineage iris@1",
        "delete iris@production",
    ] {
        recorder.verb(&format!("model {line}")).await;
    }
    recorder.verb("serve model://iris@1 --format sklearn --gpus 0 --plan").await;
    for part in ["/versions/1", ""] {
        recorder.send(&Method::DELETE, &format!("/muster/v1/{MODEL}{part}"), None).await;
    }
}

async fn run_pipeline(recorder: &mut Recorder) {
    let run = Sample::new(vec![SampleTask::step("count", "echo 1 > $0")]).run("default", "counts");
    recorder.post("namespaces/default/pipelinereviews", &run).await;
    std::fs::write(recorder.path("run.json"), run.to_string()).unwrap();
    recorder.run("pipeline run run.json").await;
    recorder.get("pipelineruns").await;
    recorder.get("namespaces/default/pipelineruns/counts").await;
    recorder.verb("pipeline list").await;
    recorder.verb("pipeline show counts").await;
}
