//! Agents measure the use of GPUs, and Runs keep its totals.

use std::net::{SocketAddr, TcpListener};
use std::process::Command;
use std::time::Duration;

use http::{Method, StatusCode};
use muster::client::{Api, Kubeconfig};
use muster_e2e::local::{
    Federation, MemberAgent, Options, job, job_path, jobs_path, muster_exe, until_within,
};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use crate::chaos::verbs::muster;

const PATIENCE: Duration = Duration::from_secs(90);
const SPEECH_JOBS: &str = "/apis/batch/v1/namespaces/speech/jobs";

#[tokio::test(flavor = "multi_thread")]
async fn use_is_attributed_across_members_and_teams() {
    let federation = start();
    let bob = second_team(&federation).await;
    // Each member has 32 GPUs, so five pods need both.
    let mut sweep = scripted("train", 8, "80");
    sweep["spec"]["completions"] = json!(10);
    sweep["spec"]["parallelism"] = json!(5);
    federation.create(&jobs_path(), &sweep).await;
    for job in [scripted("train", 2, "0"), scripted("unseen", 1, "?")] {
        let reply = bob.request(Method::POST, SPEECH_JOBS, Some(&job)).await.expect("an answer");
        assert_eq!(reply.status, StatusCode::CREATED);
    }

    let spread = until_use(&federation, "default/train", |used| used["gpus"]["busy"] == 40.0).await;
    assert_eq!(spread["clusters"], json!(["sim-001", "sim-002"]));
    assert_eq!((&spread["gpus"]["percent"], &spread["simulated"]), (&json!(80), &json!(true)));
    let idle = until_use(&federation, "speech/train", |used| used["gpus"]["idle"] == 2.0).await;
    assert_eq!((&idle["user"], &idle["gpus"]["percent"]), (&json!("bob"), &json!(0)));
    let unseen = until_use(&federation, "speech/unseen", |used| used["devices"][0].is_object()).await;
    assert_eq!((&unseen["gpus"]["unmeasured"], &unseen["gpus"]["idle"]), (&json!(1.0), &json!(0.0)));

    let list = bob.request(Method::GET, "/muster/v1/use", None).await.expect("an answer");
    let list = list.json().expect("a list");
    let namespaces = list["jobs"].as_array().expect("jobs").iter().map(|used| &used["job"]["namespace"]);
    assert_eq!(namespaces.collect::<Vec<_>>(), ["speech", "speech"]);
    let other = bob.request(Method::GET, "/muster/v1/namespaces/default/jobs/train/use", None).await;
    assert_eq!(other.expect("an answer").status, StatusCode::FORBIDDEN);

    drained_runs_keep_their_totals(&federation).await;
}

async fn drained_runs_keep_their_totals(federation: &Federation) {
    // The first sample of a pod may cover no time.
    let has_history = |used: &Value| devices(used).iter().all(|gpu| gpu["recent"][2].is_number());
    until_use(federation, "default/train", has_history).await;
    until_use(federation, "speech/train", has_history).await;
    for member in ["sim-001", "sim-002"] {
        assert!(muster(federation, &["cluster", "drain", member]).status.success());
    }
    let busy = until_totals(federation, "default/train").await;
    assert_eq!((&busy["percent"], &busy["idleGpuSeconds"]), (&json!(80), &json!(0)));
    assert_eq!(busy["simulated"], true);
    let idle = until_totals(federation, "speech/train").await;
    assert_eq!((&idle["percent"], &idle["idleGpuSeconds"]), (&json!(0), &idle["measuredGpuSeconds"]));
    assert!(idle["idleGpuSeconds"].as_u64() > Some(0), "{idle}");
}

#[tokio::test(flavor = "multi_thread")]
async fn declared_gpus_follow_the_cpu_and_the_agent_serves_metrics() {
    let federation = start();
    let address = TcpListener::bind("127.0.0.1:0").and_then(|free| free.local_addr()).expect("a port");
    let entry = json!({
        "name": "desk", "priceClass": "onPrem", "location": {"provider": "onprem", "region": "test"},
        "nodes": [{"count": 1, "cpu": "8", "memory": "8Gi", "gpu": {"model": "NVIDIA-T4", "count": 3}}],
    });
    let flags = ["--gpu-sample-interval=1s", &format!("--metrics-address={address}")];
    let _agent = MemberAgent::join_with(&federation, &entry, &flags).await;
    for mut job in [job("rests", "sleep 600", 2), job("spins", "(while :; do :; done) & wait", 1)] {
        job["spec"]["template"]["spec"]["nodeSelector"] = json!({"muster.sh/cluster": "desk"});
        federation.create(&jobs_path(), &job).await;
    }
    let rests = until_use(&federation, "default/rests", |used| used["gpus"]["idle"] == 2.0).await;
    assert_eq!(rests["devices"][0]["source"], "simulated");
    until_use(&federation, "default/spins", |used| used["gpus"]["busy"] == 1.0).await;

    let expected = [
        r#"muster_agent_connected{member="desk"} 1"#,
        r#"muster_agent_pods{member="desk"} 2"#,
        r#"muster_agent_gpus{member="desk",state="busy"} 1.0"#,
        r#"muster_agent_gpus{member="desk",state="idle"} 2.0"#,
        r#"muster_agent_gpu_source_info{member="desk",source="simulated"} 1.0"#,
        r#"muster_agent_gpu_sample_problems_total{member="desk"} 0"#,
        "# TYPE muster_agent_sessions_total counter",
        "# TYPE muster_agent_gpu_sample_duration_seconds histogram",
    ];
    until_within(PATIENCE, &format!("{expected:#?}"), || async {
        let page = metrics(address).await.ok()?;
        expected.iter().all(|line| page.lines().any(|served| served == *line)).then_some(())
    })
    .await;
    for name in ["spins", "rests"] {
        federation.api().request(Method::DELETE, &job_path(name), None).await.expect("an answer");
    }
    // Pods outlive their agent, which ends with this test.
    until_within(PATIENCE, "the end of the pods", || async {
        let page = metrics(address).await.ok()?;
        page.contains(r#"muster_agent_pods{member="desk"} 0"#).then_some(())
    })
    .await;
}

#[test]
fn bad_flags_for_measuring_are_refused() {
    let folder = tempfile::tempdir().expect("a folder");
    let taken = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = taken.local_addr().expect("an address");
    for (flag, reason) in [
        ("--gpu-sample-interval=0s".to_owned(), "--gpu-sample-interval"),
        ("--gpu-sample-interval=11m".to_owned(), "10m"),
        (format!("--metrics-address={address}"), "choose another"),
    ] {
        let mut agent = Command::new(muster_exe());
        agent.args(["agent", "--name", "m", "--state", "state", &flag]).current_dir(folder.path());
        let output = agent.output().expect("it runs");
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && said.contains(reason), "{flag}: {said}");
    }
}

/// Waits until the use of the job `NAMESPACE/NAME` satisfies a condition, and returns it.
pub async fn until_use(federation: &Federation, job: &str, condition: impl Fn(&Value) -> bool) -> Value {
    let (namespace, name) = job.split_once('/').expect("a namespace");
    let path = format!("/muster/v1/namespaces/{namespace}/jobs/{name}/use");
    let found = until_within(PATIENCE * 2, job, || async { federation.get(&path).await.filter(&condition) });
    match tokio::time::timeout(PATIENCE, found).await {
        Ok(used) => used,
        Err(_) => panic!("the use of {job} stays {}", federation.get(&path).await.unwrap_or_default()),
    }
}

/// Waits until a Run of the job `NAMESPACE/NAME` has totals, and returns them.
pub async fn until_totals(federation: &Federation, job: &str) -> Value {
    let (namespace, name) = job.split_once('/').expect("a namespace");
    let path = format!("/apis/muster.sh/v1alpha1/namespaces/{namespace}/runs");
    let is_its = |run: &&Value| run["spec"]["job"].as_str().is_some_and(|job| job.ends_with(name));
    until_within(PATIENCE, &format!("a Run of {job} with totals"), || async {
        let runs = federation.get(&path).await?;
        runs["items"].as_array()?.iter().filter(is_its).find_map(|run| run["status"].get("gpuUse").cloned())
    })
    .await
}

/// Returns the GPUs in a job's use.
pub fn devices(used: &Value) -> &[Value] {
    used["devices"].as_array().expect("a list")
}

/// Starts a hub with two simulated members that take a sample each second.
fn start() -> Federation {
    let args = ["--controllers", "1", "--simulate", "2"].map(str::to_owned).into();
    let env = vec![("MUSTER_GPU_SAMPLE_INTERVAL".to_owned(), "1s".to_owned())];
    Federation::start(&Options { args, env, ..Options::steady() })
}

/// Returns a job for simulated members, whose GPUs have this activity.
fn scripted(name: &str, gpus: u32, activity: &str) -> Value {
    let mut job = job(name, "true", gpus);
    job["spec"]["template"]["metadata"]["annotations"] =
        json!({"muster.sh/simulated-seconds": "3600", "muster.sh/simulated-gpu-activity": activity});
    job
}

/// Creates the namespace `speech`, and returns a client whose rights are limited to it.
async fn second_team(federation: &Federation) -> Api {
    federation.create("/api/v1/namespaces", &json!({"metadata": {"name": "speech"}})).await;
    let group = "rbac.authorization.k8s.io";
    let binding = json!({
        "metadata": {"name": "bob"},
        "roleRef": {"apiGroup": group, "kind": "ClusterRole", "name": "muster:submit"},
        "subjects": [{"apiGroup": group, "kind": "User", "name": "bob"}],
    });
    federation.create(&format!("/apis/{group}/v1/namespaces/speech/rolebindings"), &binding).await;
    let user = json!({"user": "bob"});
    let reply = federation.api().request(Method::POST, "/muster/v1/credentials", Some(&user)).await;
    let credential = reply.expect("an answer").json().expect("a credential");
    let text = std::fs::read_to_string(federation.dir.join("kubeconfig")).expect("a kubeconfig");
    let mut target = Kubeconfig::parse(&text).expect("our own").target(None).expect("a context");
    target.identity = None;
    target.token = credential["token"].as_str().map(str::to_owned);
    Api::new(&target).expect("the target")
}

async fn metrics(address: SocketAddr) -> std::io::Result<String> {
    let mut stream = TcpStream::connect(address).await?;
    stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").await?;
    let mut page = String::new();
    stream.read_to_string(&mut page).await?;
    Ok(page)
}
