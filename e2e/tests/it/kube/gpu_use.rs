//! An agent finds its cluster's GPU exporters, and attributes their samples.
//!
//! The clusters' GPUs are simulated. So an exporter is a web server in a Pod, whose page the test writes.

use std::fmt::Write;

use muster_e2e::kube::device_plugin::RESOURCE;
use muster_e2e::kube::{Handle, clusters};
use muster_e2e::local::{Federation, Options, condition, until_within};
use muster_e2e::tools::{self, Tool};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::life::gone;
use super::{AtEnd, IMAGE, LASTS, PATIENCE, TURN, World};
use crate::chaos::verbs::muster;
use crate::gpu_use::{devices, until_totals, until_use};
use crate::kubectl::run::Kubectl;
use crate::manual::block;

const NAMESPACE: &str = "gpu-operator";
const DCGM: Product =
    Product { name: "dcgm-exporter", port: 9400, metric: "DCGM_FI_DEV_GPU_UTIL", gpu_label: "gpu" };
const AMD: Product =
    Product { name: "device-metrics-exporter", port: 5000, metric: "gpu_gfx_activity", gpu_label: "gpu_id" };

/// A vendor's exporter.
struct Product {
    name: &'static str,
    port: u16,
    metric: &'static str,
    gpu_label: &'static str,
}

/// An exporter on a cluster's first Node. Dropping it deletes its namespace.
struct Exporter<'a> {
    _cleanup: AtEnd<'a>,
    folder: TempDir,
    product: Product,
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_jobs_on_real_clusters_are_seen_and_suspended() {
    let Some(clusters) = clusters() else { return };
    let _alone = TURN.lock().await;
    let Some([exe]) = tools::or_skip([Tool::Kubectl134]) else { return };
    let contexts = format!("--kube={},{}", clusters[0].name, clusters[1].name);
    let args = vec!["--controllers=1".to_owned(), contexts];
    let env = vec![("MUSTER_GPU_SAMPLE_INTERVAL".to_owned(), "2s".to_owned())];
    let federation = Federation::start(&Options { args, env, ..Options::steady() });
    let kubectl = Kubectl::new(exe.clone(), &federation, "team");
    let world = World { kubectl, federation, clusters, exe };
    let (first, second) = (&world.clusters[0], &world.clusters[1]);
    submit(&world).await;
    until_problem(&world, "has no GPU exporter; install").await;

    let (dcgm, amd) =
        tokio::join!(Exporter::start(&world, first, DCGM), Exporter::start(&world, second, AMD));
    until_problem(&world, "let it get pods/proxy in gpu-operator").await;
    let grant = block("docs/run/gpu-use.md", "muster-gpu-use", &[("kubectl --context gpu-oregon ", "")]);
    for cluster in [first, second] {
        for line in grant.lines() {
            world.on(cluster, &Vec::from_iter(line.split(' '))).await;
        }
    }
    dcgm.show(&world, first, &[("team/sweep", 0), ("team/train", 1), ("speech/train", 3)]).await;
    amd.show(&world, second, &[("team/sweep", 90)]).await;
    samples_reach_their_jobs(&world).await;
    only_the_idle_job_is_suspended(&world).await;
    the_job_resumes(&world).await;

    for namespace in ["team", "speech"] {
        world.kubectl.ok(&format!("delete jobs --all -n {namespace} --timeout=60s")).await;
    }
    for job in ["sweep", "train", "unseen"] {
        gone(&world, job).await;
    }
}

/// The agent of `deploy/agent` reads the exporter at its Pod's address, and serves its own metrics.
pub(super) async fn an_agent_inside_needs_no_further_right(world: &World, cluster: &Handle, job: Value) {
    let exporter = Exporter::start(world, cluster, DCGM).await;
    run(world, "team", with_gpus(job, 1)).await;
    exporter.show(world, cluster, &[("team/near", 64)]).await;
    until_use(&world.federation, "team/near", |used| used["gpus"]["percent"] == 64).await;
    exporter.let_profiling_stick();
    let names_both = |used: &Value| used["problems"].to_string().contains("0% and DCGM_FI_DEV_GPU_UTIL 64%");
    assert_eq!(until_use(&world.federation, "team/near", names_both).await["gpus"]["percent"], 64);
    let path = "/api/v1/namespaces/muster-system/pods/muster-agent-0:9464/proxy/metrics";
    let page = world.on(cluster, &["get", "--raw", path]).await;
    assert!(page.contains("muster_agent_connected{"), "{page}");
    world.kubectl.ok("delete job near --timeout=60s").await;
    gone(world, "near").await;
}

/// Fills the first cluster with one pod of a spread Job, and three small Jobs of two teams.
async fn submit(world: &World) {
    for namespace in ["team", "speech"] {
        world.kubectl.ok(&format!("create namespace {namespace}")).await;
    }
    let mut sweep = with_gpus(world.job("sweep", LASTS), 5);
    sweep["spec"]["completions"] = json!(4);
    sweep["spec"]["parallelism"] = json!(2);
    run(world, "team", sweep).await;
    for (namespace, name) in [("team", "train"), ("team", "unseen"), ("speech", "train")] {
        run(world, namespace, with_gpus(world.job_on(name, LASTS, &world.clusters[0]), 1)).await;
    }
}

async fn samples_reach_their_jobs(world: &World) {
    let federation = &world.federation;
    let is_half_busy = |used: &Value| used["gpus"]["busy"] == 5.0 && used["gpus"]["idle"] == 5.0;
    let sweep = until_use(federation, "team/sweep", is_half_busy).await;
    assert_eq!((&sweep["gpus"]["percent"], &sweep["simulated"]), (&json!(45), &json!(false)));
    for gpu in devices(&sweep) {
        let is_first = gpu["node"] == world.clusters[0].node();
        let expected = if is_first { json!(["dcgm-exporter", 0]) } else { json!(["amd-exporter", 90]) };
        assert_eq!(json!([gpu["source"], gpu["percent"]]), expected);
    }
    until_use(federation, "team/train", |used| used["gpus"]["percent"] == 1).await;
    until_use(federation, "speech/train", |used| used["gpus"]["percent"] == 3).await;
    let unseen = until_use(federation, "team/unseen", |used| used["problems"][0].is_string()).await;
    assert_eq!((&unseen["gpus"]["unmeasured"], &unseen["gpus"]["percent"]), (&json!(1.0), &Value::Null));
}

/// The others are busy on one cluster, unknown, or of a team without a policy.
async fn only_the_idle_job_is_suspended(world: &World) {
    let kubectl = &world.kubectl;
    let policy = json!({
        "apiVersion": "muster.sh/v1alpha1", "kind": "IdlePolicy", "metadata": {"name": "team"},
        "spec": {"namespaces": ["team"], "window": "6s", "warning": "2s", "startupGrace": "0s", "action": "Suspend"},
    });
    kubectl.ok_with("apply -f -", policy).await;
    kubectl.ok("wait --for=jsonpath={.spec.suspend}=true job/train --timeout=90s").await;
    gone(world, "train").await;
    let totals = until_totals(&world.federation, "team/train").await;
    assert_eq!((&totals["percent"], &totals["simulated"]), (&json!(1), &json!(false)));
    let job = kubectl.get("job train").await;
    assert_eq!(job["status"]["failed"].as_u64().unwrap_or(0), 0, "{job}");
    assert_eq!(condition(&job, "Failed"), None);

    let events = until_within(PATIENCE, "the event of the suspension", || async {
        let events = kubectl.ok("events --all-namespaces --no-headers").await;
        events.contains("IdleSuspended").then_some(events)
    })
    .await;
    let idle: Vec<&str> = events.lines().filter(|line| line.contains(" Idle")).collect();
    assert!(idle[0].contains("IdleWarning"), "{events}");
    assert!(idle.iter().all(|line| line.starts_with("team") && line.contains("Job/train")), "{events}");
    for (job, pods) in [("job sweep", 2), ("job unseen", 1), ("job train -n speech", 1)] {
        assert_eq!(kubectl.get(job).await["status"]["ready"], pods, "{job}");
    }
}

async fn the_job_resumes(world: &World) {
    let output = muster(&world.federation, &["idle", "resume", "job/train", "-n", "team"]);
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    world.kubectl.ok("wait --for=jsonpath={.status.ready}=1 job/train --timeout=90s").await;
    assert_eq!(world.pods_on(&world.clusters[0], "train").await.len(), 1);
    assert_eq!(world.runs("train").await, 2);
}

async fn until_problem(world: &World, words: &str) {
    until_use(&world.federation, "team/train", |used| used["problems"].to_string().contains(words)).await;
}

fn with_gpus(mut job: Value, gpus: u32) -> Value {
    job["spec"]["backoffLimit"] = json!(0);
    job["spec"]["template"]["spec"]["containers"][0]["resources"]["limits"] =
        json!({RESOURCE: gpus.to_string()});
    job
}

/// Submits a Job, and waits until its pods are ready.
async fn run(world: &World, namespace: &str, mut job: Value) {
    job["metadata"]["namespace"] = json!(namespace);
    world.federation.create(&format!("/apis/batch/v1/namespaces/{namespace}/jobs"), &job).await;
    let name = job["metadata"]["name"].as_str().expect("a name");
    let pods = job["spec"]["parallelism"].as_u64().unwrap_or(1);
    let wait =
        format!("wait -n {namespace} --for=jsonpath={{.status.ready}}={pods} job/{name} --timeout=90s");
    world.kubectl.ok(&wait).await;
}

impl<'a> Exporter<'a> {
    async fn start(world: &'a World, cluster: &'a Handle, product: Product) -> Exporter<'a> {
        let folder = tempfile::tempdir().expect("a folder");
        world.on(cluster, &["create", "namespace", NAMESPACE]).await;
        let cleanup = world.at_end(cluster, &["delete", "namespace", NAMESPACE, "--timeout=90s"]);
        let command = json!(["busybox", "httpd", "-f", "-h", "/pages", "-p", product.port.to_string()]);
        let pod = json!({
            "metadata": {"name": product.name},
            "spec": {
                "nodeName": cluster.node(),
                "terminationGracePeriodSeconds": 0,
                "containers": [{
                    "name": product.name, "image": IMAGE, "command": command,
                    "volumeMounts": [{"name": "pages", "mountPath": "/pages"}],
                }],
                "volumes": [{"name": "pages", "hostPath": {"path": folder.path()}}],
            },
        });
        let pods = format!("/api/v1/namespaces/{NAMESPACE}/pods");
        // A new namespace takes Pods once it has its service account.
        until_within(PATIENCE, "the exporter's Pod", || async { cluster.api().post(&pods, &pod).await.ok() })
            .await;
        Exporter { _cleanup: cleanup, folder, product }
    }

    /// Writes a page that gives these activities to all GPUs of the jobs `NAMESPACE/NAME` on the cluster.
    async fn show(&self, world: &World, cluster: &Handle, jobs: &[(&str, u8)]) {
        let Product { metric, gpu_label, .. } = self.product;
        let mut page = format!("# TYPE {metric} gauge\n");
        let mut numbers = 0..;
        for (job, percent) in jobs {
            let (namespace, name) = job.split_once('/').expect("a namespace");
            let selector = format!("--selector=job-name={name}");
            let pods = world.on(cluster, &["get", "pods", "-n", namespace, &selector, "-o", "json"]).await;
            let pods: Value = serde_json::from_str(&pods).expect("a list");
            let pod = &pods["items"][0];
            let limit = pod["spec"]["containers"][0]["resources"]["limits"][RESOURCE].as_str();
            let count: usize = limit.and_then(|limit| limit.parse().ok()).expect("a Pod with GPUs");
            let labels =
                format!(r#"container="main",namespace="{namespace}",pod={}"#, pod["metadata"]["name"]);
            for number in numbers.by_ref().take(count) {
                writeln!(page, r#"{metric}{{{gpu_label}="{number}",{labels}}} {percent}"#).expect("a string");
            }
        }
        self.write(&page);
    }

    /// Gives each GPU of the page a profiling metric of 0.
    fn let_profiling_stick(&self) {
        let shown = std::fs::read_to_string(self.folder.path().join("metrics")).expect("a page");
        let mut page = shown.clone();
        for line in shown.lines().filter_map(|line| line.strip_prefix(self.product.metric)) {
            let (labels, _value) = line.rsplit_once(' ').expect("a value");
            writeln!(page, "DCGM_FI_PROF_GR_ENGINE_ACTIVE{labels} 0").expect("a string");
        }
        self.write(&page);
    }

    fn write(&self, page: &str) {
        let draft = self.folder.path().join("draft");
        std::fs::write(&draft, page).expect("written");
        std::fs::rename(draft, self.folder.path().join("metrics")).expect("renamed");
    }
}
