//! The scenario of jobs: plans, every lasting phase of a job, queues, prices, costs, and the objects behind them.

use std::fs;

use jiff::{SignedDuration, Timestamp};
use muster_e2e::local::{job, jobs_path};
use serde_json::{Value, json};

use super::recorder::{Recorder, any_has, items};

const SLEEP: &str = "exec sleep 600";
const REVIEWS: &str = "/apis/muster.sh/v1alpha1/namespaces/default/placementreviews";

/// The kinds for `muster get`, each with the field of an object that the hub fills in last.
const KINDS: [(&str, &str); 19] = [
    ("budgets", "/status"),
    ("clusterqueues", "/status"),
    ("clusters", "/status/lease"),
    ("cohorts", "/spec"),
    ("cronjobs", "/spec"),
    ("datasets", "/status/copies/1"),
    ("events", "/reason"),
    ("jobs", "/status/completionTime"),
    ("localqueues", "/status"),
    ("namespaces", "/metadata"),
    ("nodes", "/status"),
    ("placements", "/spec"),
    ("pods", "/status/containerStatuses/0/state/running"),
    ("pricebooks", "/status/conditions/0"),
    ("resourceflavors", "/metadata"),
    ("runs", "/status"),
    ("schedulingpolicies", "/spec"),
    ("secrets", "/data"),
    ("workloads", "/status/admission"),
];

#[tokio::test(flavor = "multi_thread")]
async fn answers_about_jobs_keep_their_fields() {
    let mut recorder = Recorder::start(1);
    recorder.verb("apply -f settings.yaml").await;
    recorder.run("queue create vision --gpus 4 --borrow").await;
    recorder.run("queue create speech --gpus 4 --borrow").await;
    plan_on_idle_members(&mut recorder).await;
    finish_jobs(&mut recorder).await;
    exceed_quota(&mut recorder).await;
    fill_members(&mut recorder).await;
    import_prices(&mut recorder).await;
    for (kind, last_field) in KINDS {
        recorder.wait_for_verb(&format!("get {kind}"), |list| any_has(&list["items"], last_field)).await;
    }
    preempt(&mut recorder).await;
    show_overviews(&mut recorder).await;
    fs::remove_file(recorder.path("hold")).unwrap();
    recorder.finish("jobs");
}

async fn plan_on_idle_members(recorder: &mut Recorder) {
    let tomorrow = Timestamp::now() + SignedDuration::from_hours(24);
    let deadline = tomorrow.strftime("%Y-%m-%dT%H:%M:%SZ").to_string();
    let in_time = json!({"deadline": deadline, "expectedDuration": "16h", "checkpoint": {"interval": "15m"}});
    let too_late = json!({"deadline": deadline, "expectedDuration": "48h"});
    let jobs = [
        placed(job("with-data", SLEEP, 8), &json!({"datasets": ["web-images"]})),
        placed(job("in-time", SLEEP, 8), &in_time),
        placed(job("too-late", SLEEP, 8), &too_late),
        job("too-large", SLEEP, 100),
        spread_job("narrow", 2),
        spread_job("wide", 10),
        queued(job("in-queue", SLEEP, 2), "vision"),
    ];
    // A busy hub leaves estimates out.
    plan(recorder, &jobs, |plans| any_has(&plans["jobs"], "/estimate/endSummary")).await;
}

async fn finish_jobs(recorder: &mut Recorder) {
    let files = recorder.federation.dir.join("members/site/datasets/default/corpus/v1");
    fs::create_dir_all(&files).unwrap();
    fs::write(files.join("part"), "words").unwrap();
    let mut spec = recorder.verb(&format!("dataset digest {}", files.display())).await;
    spec["version"] = json!("v1");
    let dataset = json!({"apiVersion": "muster.sh/v1alpha1", "kind": "Dataset", "metadata": {"name": "corpus"}, "spec": spec});
    recorder.federation.create("/apis/muster.sh/v1alpha1/namespaces/default/datasets", &dataset).await;

    // The only spot member lacks the dataset, so this job needs a transfer.
    let done = placed(job("done", "true", 1), &json!({"datasets": ["corpus"], "spot": "require"}));
    fs::write(recorder.path("done.json"), done.to_string()).unwrap();
    recorder.verb("apply -f done.json --dry-run server").await;
    submit(recorder, &done).await;
    let mut failed = job("failed", "exit 3", 1);
    failed["spec"]["backoffLimit"] = json!(0);
    submit(recorder, &failed).await;
    explain(recorder, "done", |why| why["phase"] == "Complete").await;
    explain(recorder, "failed", |why| why["phase"] == "Failed" && any_has(&why["pods"], "/pod")).await;
    // The hub may hear of the job's end before the transfer's.
    recorder.wait_for_verb("get transfers", |list| any_has(&list["items"], "/status/end")).await;
}

async fn exceed_quota(recorder: &mut Recorder) {
    // After SIGTERM the borrower runs on while this file exists, which makes its preemption a lasting state.
    let hold = recorder.path("hold");
    fs::write(&hold, "").unwrap();
    let script = format!("trap '' TERM; while [ -e {} ]; do sleep 0.5; done", hold.display());
    let mut borrower = queued(job("borrower", &script, 8), "vision");
    borrower["spec"]["template"]["spec"]["terminationGracePeriodSeconds"] = json!(600);
    submit(recorder, &borrower).await;
    explain(recorder, "borrower", |why| why["phase"] == "Running").await;

    let over_quota = queued(job("over-quota", SLEEP, 2), "vision");
    plan(recorder, &[over_quota.clone(), queued(job("owner", SLEEP, 4), "speech")], |_| true).await;
    submit(recorder, &over_quota).await;
    explain(recorder, "over-quota", |why| any_has(&why["queue"]["missing"], "/needed")).await;
}

async fn fill_members(recorder: &mut Recorder) {
    let mut capped = job("capped", SLEEP, 1);
    capped["metadata"]["annotations"] = json!({"muster.sh/placement": "capped"});
    submit(recorder, &capped).await;
    explain(recorder, "capped", |why| why["phase"] == "Running").await;

    submit(recorder, &spread_job("spread", 10)).await;
    explain(recorder, "spread", |why| items(&why["clusters"]).len() == 2 && why["limit"].is_string()).await;
    submit(recorder, &job("waiting", SLEEP, 8)).await;
    explain(recorder, "waiting", |why| why["position"].is_number()).await;
    submit(recorder, &job("too-large", SLEEP, 100)).await;
    explain(recorder, "too-large", |why| why["smallestFix"].is_string()).await;
    let all_started =
        |list: &Value| items(&list["items"]).iter().all(|pod| pod["status"]["phase"] != "Pending");
    recorder.wait_for_verb("get pods", all_started).await;
}

/// The new prices make the site the cheaper member, and put `capped` above its cap.
async fn import_prices(recorder: &mut Recorder) {
    let price = |provider: &str, region: &str, on_demand: &str| {
        json!({"provider": provider, "region": region, "gpuModel": "NVIDIA-A100-SXM4-80GB", "onDemand": on_demand,
            "spot": on_demand, "source": "finance", "asOf": "2026-01-01T00:00:00Z"})
    };
    let compute = [price("onprem", "berlin", "2.50"), price("aws", "us-east-1", "2.90")];
    let book = json!({"apiVersion": "muster.sh/v1alpha1", "kind": "PriceBook", "metadata": {"name": "own"},
        "spec": {"compute": compute}});
    recorder.post("prices/review", &book).await;
    recorder.verb("prices import prices.csv --book own --dry-run").await;
    recorder.verb("prices import prices.csv --book own").await;
    recorder.verb("prices import wrong_prices.csv --book own").await;
    recorder.verb("prices import wrong_prices.csv --book own --partial").await;
    explain(recorder, "capped", |why| why["warning"].is_string()).await;
}

async fn preempt(recorder: &mut Recorder) {
    submit(recorder, &queued(job("owner", SLEEP, 4), "speech")).await;
    explain(recorder, "owner", |why| why["phase"] == "Reserved" && why["estimate"]["endSummary"].is_string())
        .await;
    explain(recorder, "borrower", |why| why["phase"] == "Stopping" && why["evicted"].is_string()).await;
    recorder.verb("get workloads").await;
    recorder.run("queue create stopped --gpus 1").await;
    recorder.run("queue stop stopped").await;
}

async fn show_overviews(recorder: &mut Recorder) {
    let has_estimates = |queue: &Value| {
        any_has(&queue["reserved"], "/estimate/endSummary") && any_has(&queue["jobs"], "/estimate/endSummary")
    };
    recorder.wait_for_route("queue", has_estimates).await;
    recorder.wait_for_verb("queue", has_estimates).await;
    for path in ["quotas", "top", "cost?by=job", "events"] {
        recorder.get(path).await;
    }
    for line in ["queue list", "queue tree", "top", "cost --by job", "events", "status"] {
        recorder.verb(line).await;
    }
}

async fn plan(recorder: &mut Recorder, jobs: &[Value], is_ready: fn(&Value) -> bool) {
    let list = json!({"apiVersion": "v1", "kind": "List", "items": jobs});
    recorder.wait_for_review(REVIEWS, &list, is_ready).await;
    fs::write(recorder.path("plan.json"), list.to_string()).unwrap();
    recorder.wait_for_verb("plan -f plan.json", is_ready).await;
}

/// Records the explanation of a job, from the route and from the verb, once it meets the condition.
pub async fn explain(recorder: &mut Recorder, name: &str, is_ready: impl Fn(&Value) -> bool) {
    recorder.wait_for_route(&format!("namespaces/default/jobs/{name}/why"), &is_ready).await;
    recorder.wait_for_verb(&format!("why {name}"), &is_ready).await;
}

pub async fn submit(recorder: &Recorder, job: &Value) {
    recorder.federation.create(&jobs_path(), job).await;
}

pub fn placed(mut job: Value, placement: &Value) -> Value {
    job["metadata"]["annotations"] = json!({"muster.sh/placement-spec": placement.to_string()});
    job
}

fn queued(mut job: Value, queue: &str) -> Value {
    job["metadata"]["labels"] = json!({"kueue.x-k8s.io/queue-name": queue});
    job
}

/// Returns a Job of independent pods with four GPUs each.
fn spread_job(name: &str, pods: u32) -> Value {
    let mut job = job(name, SLEEP, 4);
    job["metadata"]["annotations"] = json!({"muster.sh/gang": "false"});
    job["spec"]["completionMode"] = json!("Indexed");
    job["spec"]["completions"] = json!(pods);
    job["spec"]["parallelism"] = json!(pods);
    job
}
