//! Each fault on links, disks, the store, GPUs and Nodes has its effect, and an abort heals it.

use std::time::{Duration, Instant};

use muster_e2e::local::{
    Federation, Options, condition, job, job_path, jobs_path, now_ms, runs_of, sleep_job, until, until_equal,
};
use serde_json::{Value, json};

use super::faults::is_ready;
use super::verbs::{fault, inject, ms, muster, refusal};

/// The target of 3 s applies to an idle machine. This allows for a busy one, and is far below the faults' duration.
const HEALED_WITHIN_MS: i64 = 10_000;
const CONFIG_MAPS: &str = "/api/v1/namespaces/default/configmaps";

/// Aborts these faults, and returns the IDs of those that missed.
async fn heal(federation: &Federation, ids: &[String]) -> Vec<String> {
    let asked = now_ms() as i64;
    let aborted = muster(federation, &["chaos", "abort", "--all"]);
    assert!(aborted.status.success(), "{}", String::from_utf8_lossy(&aborted.stderr));
    let mut missed = Vec::new();
    for id in ids {
        let ended =
            until(id, || async { fault(federation, id).await.filter(|it| it["confirmed"] == true) }).await;
        let took = ms(&ended["revertedAt"]) - asked;
        println!("{id}: reverted {took} ms and confirmed {} ms after the abort", now_ms() as i64 - asked);
        assert!(took < HEALED_WITHIN_MS && ended["cause"] == "Aborted", "{ended}");
        if ended["missed"] == true {
            missed.push(id.clone());
        }
    }
    missed
}

async fn heal_effective(federation: &Federation, ids: &[String]) {
    assert_eq!(heal(federation, ids).await, Vec::<String>::new(), "these had no effect");
}

async fn submit_to(federation: &Federation, member: &str, mut job: Value) {
    job["spec"]["template"]["spec"]["nodeSelector"] = json!({"muster.sh/cluster": member});
    federation.create(&jobs_path(), &job).await;
}

async fn until_count(federation: &Federation, job: &str, field: &str) -> Value {
    until(&format!("one {field} pod of {job}"), || async {
        federation.get(&job_path(job)).await.filter(|job| job["status"][field] == 1)
    })
    .await
}

async fn until_member(federation: &Federation, member: &str, what: &str, holds: impl Fn(&Value) -> bool) {
    let path = format!("/apis/muster.sh/v1alpha1/clusters/{member}");
    until(&format!("{member} {what}"), || async { federation.get(&path).await.filter(&holds) }).await;
}

async fn until_silent(federation: &Federation, member: &str) {
    let is_silent =
        |cluster: &Value| condition(cluster, "Ready").is_some_and(|(status, _)| status == "False");
    until_member(federation, member, "to be out of contact", is_silent).await;
}

async fn until_gpus(federation: &Federation, member: &str, gpus: u64) {
    let has_them = |cluster: &Value| cluster["status"]["capacity"][0]["total"] == gpus;
    until_member(federation, member, &format!("to have {gpus} GPUs"), has_them).await;
}

async fn pod_of(federation: &Federation, job: &str) -> Value {
    let path = format!("/api/v1/namespaces/default/pods?labelSelector=job-name%3D{job}");
    until("a Pod", || async { federation.get(&path).await?["items"].get(0).cloned() }).await
}

/// Runs a job with a manifest of 20 kB to its end, and returns the time that took.
async fn time_job(federation: &Federation, member: &str) -> Duration {
    let began = Instant::now();
    submit_to(federation, member, job(member, &format!("true {}", "x".repeat(20_000)), 1)).await;
    until_count(federation, member, "succeeded").await;
    began.elapsed()
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_links_and_disks_hold_up_a_members_jobs() {
    let federation = &Federation::start_in_memory(&Options::steady());
    let ids = [
        inject(federation, "delay onprem-berlin --delay 1s").await,
        inject(federation, "bandwidth onprem-paris --rate 8k --direction in").await,
        inject(federation, "slow-disk aws-use1-spot --delay 1s").await,
        inject(federation, "full-disk gcp-usc1-spot").await,
    ];
    submit_to(federation, "gcp-usc1-spot", job("unwritten", "true", 1)).await;
    let slowed =
        ["onprem-berlin", "onprem-paris", "aws-use1-spot"].map(|member| time_job(federation, member));
    let times = futures::future::join_all(slowed).await;
    assert!(times.iter().all(|time| time.as_secs() >= 2), "{times:?}");
    until_silent(federation, "gcp-usc1-spot").await;
    assert_ne!(federation.get(&job_path("unwritten")).await.unwrap()["status"]["succeeded"], 1);
    heal_effective(federation, &ids).await;
    until_count(federation, "unwritten", "succeeded").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn gpus_nodes_and_zones_fail_on_process_and_simulated_members() {
    let folder = tempfile::tempdir().unwrap();
    let mut members = Vec::new();
    for backend in ["process", "simulated"] {
        for role in ["gpu", "spot", "node", "zone"] {
            members.push(json!({"name": format!("{backend}-{role}"), "backend": backend, "priceClass": "onPrem",
                "location": {"provider": "onprem", "region": "berlin"},
                "nodes": [{"count": 2, "cpu": "8", "memory": "8Gi", "gpu": {"model": "NVIDIA-A100-SXM4-80GB", "count": 2}}]}));
        }
    }
    let file = folder.path().join("members.json");
    std::fs::write(&file, json!({"members": members}).to_string()).unwrap();
    let args = vec!["--members".to_owned(), file.display().to_string()];
    let federation = &Federation::start_in_memory(&Options { args, ..Options::steady() });
    let names: Vec<&str> = members.iter().filter_map(|member| member["name"].as_str()).collect();
    let ids = futures::future::join_all(names.iter().map(|name| strike(federation, name))).await;
    heal_effective(federation, &ids).await;
    for (name, id) in names.into_iter().zip(&ids) {
        until_gpus(federation, name, 4).await;
        until_member(federation, name, "to have no notice", |it| it["status"]["notices"].is_null()).await;
        if name.ends_with("spot") {
            assert_eq!(
                until_count(federation, name, "ready").await["status"]["failed"].as_u64().unwrap_or(0),
                0
            );
        } else {
            let cause = format!("InjectedFault: killed by {id}");
            until(&cause, || async {
                pod_of(federation, name).await.to_string().contains(&cause).then_some(())
            })
            .await;
            // Only the rule for lost pods fails the job.
            until(&format!("{name} to fail"), || async {
                condition(&federation.get(&job_path(name)).await?, "Failed")
            })
            .await;
        }
    }
}

/// Starts a job on a member, injects the fault that the member is named after, and waits for its effect.
async fn strike(federation: &Federation, name: &str) -> String {
    let (_, role) = name.split_once('-').unwrap();
    let mut job = sleep_job(name, 1);
    job["spec"]["template"]["metadata"] = json!({"annotations": {"muster.sh/simulated-seconds": "600"}});
    if role != "spot" {
        let rule = json!({"action": "FailJob", "onPodConditions": [{"type": "DisruptionTarget"}]});
        job["spec"]["podFailurePolicy"] = json!({"rules": [rule]});
    }
    submit_to(federation, name, job).await;
    until_count(federation, name, "ready").await;
    let pod = pod_of(federation, name).await;
    let node = pod["spec"]["nodeName"].as_str().unwrap();
    let (words, gpus) = match role {
        "gpu" => (format!("gpu-failure {name}"), Some(3)),
        "spot" => (format!("spot-notice {name} --node {node}"), Some(2)),
        "node" => (format!("zone-loss {name} --node {node}"), Some(2)),
        _ => (format!("zone-loss {name}"), None),
    };
    let id = inject(federation, &words).await;
    match gpus {
        Some(gpus) => until_gpus(federation, name, gpus).await,
        None => until_silent(federation, name).await,
    }
    if role == "spot" {
        until_member(federation, name, "to have a notice", |it| it["status"]["notices"][0]["final"] == true)
            .await;
        until("a second attempt", || async { (runs_of(federation, name).await.len() == 2).then_some(()) })
            .await;
    }
    id
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_outage_holds_up_files_and_misses_a_member_that_needs_none() {
    let federation = &Federation::start_in_memory(&Options::steady());
    crate::partitions::only(federation, &["onprem-berlin".to_owned()]).await;
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("input"), "text").unwrap();
    let workdir = folder.path().to_str().unwrap();
    let ids = [
        inject(federation, "store-outage onprem-berlin").await,
        inject(federation, "store-outage onprem-paris").await,
    ];
    let sent = muster(
        federation,
        &["run", "--detach", "--name", "needy", "--workdir", workdir, "--", "cat", "input"],
    );
    assert!(sent.status.success(), "{}", String::from_utf8_lossy(&sent.stderr));
    pod_of(federation, "needy").await;
    // A later job without files overtakes it.
    time_job(federation, "onprem-berlin").await;
    assert_eq!(pod_of(federation, "needy").await["status"]["phase"], "Pending");

    let needy = federation.get(&job_path("needy")).await.unwrap();
    let digest = needy["metadata"]["annotations"]["muster.sh/workdir"].as_str().unwrap();
    let pack = format!("/muster/v1/namespaces/default/trees/{digest}/packs/{digest}");
    let api = federation.api_of(Some("muster-1"));
    let answers = async |status: u16| {
        (api.request(http::Method::GET, &pack, None).await.ok()?.status == status).then_some(())
    };
    let at_hub = inject(federation, "store-outage controller-1").await;
    until("the replica to refuse a pack", || answers(503)).await;
    assert_eq!(heal(federation, &[ids[0].clone(), ids[1].clone(), at_hub]).await, ids[1..]);
    until("the replica to serve the pack", || answers(200)).await;
    until_count(federation, "needy", "succeeded").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_is_cut_off_or_cannot_write_is_replaced_and_learns_of_the_abort() {
    let federation = &Federation::start_in_memory(&Options::default());
    let pids = || federation.names("controller").iter().map(|name| federation.pid(name)).collect::<Vec<_>>();
    let before = pids();
    let kinds = [
        "silence",
        "silence --direction in",
        "delay --delay 60s",
        "bandwidth --rate 100",
        "slow-disk --delay 60s",
        "full-disk",
    ];
    for (number, kind) in kinds.into_iter().enumerate() {
        let old = federation.leader().await;
        let id = inject(federation, &format!("{kind} {old}")).await;
        let other = federation.names("controller").into_iter().find(|name| *name != old).unwrap();
        let api = federation.api_of(Some(&other.replace("controller", "muster")));
        let object =
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": format!("m{number}")}});
        let body = Some(("application/json", object.to_string().into()));
        let reply = api.request_as(http::Method::POST, CONFIG_MAPS, "application/json", body).await;
        reply.unwrap().json().expect(kind);
        until("another leader", || async { (federation.leader().await != old).then_some(()) }).await;
        if number == 0 {
            assert!(refusal(federation, &["chaos", "full-disk", &other, "--for", "5s"]).contains("quorum"));
        }
        heal_effective(federation, &[id]).await;
        until_equal(federation).await;
        assert!(federation.get(&format!("{CONFIG_MAPS}/m{number}")).await.is_some());
    }
    assert_eq!(pids(), before, "no replica has restarted");
    until("contact", || is_ready(federation, "onprem-berlin")).await;
}
