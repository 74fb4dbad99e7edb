//! The verdicts and reports of game days, on real processes with running jobs.

pub mod bugs;
mod conditions;
pub mod operator;

use muster_e2e::local::{Federation, Options, job, muster_exe, until};
use serde_json::{Value, json};

use self::operator::{Operator, as_array, assert_verdict, entry, on_member};
use crate::kubectl::run::Kubectl;

/// The cheapest member, where the jobs start.
const SPOT: &str = "aws-use1-spot";

fn one_replica() -> Options {
    Options { args: vec!["--controllers=1".to_owned()], ..Options::steady() }
}

fn long_job(name: &str) -> Value {
    job(name, "exec sleep 600", 8)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_report_has_the_predicted_jobs_in_every_format() {
    let federation = Federation::start_in_memory(&one_replica());
    let operator = Operator::new(&federation, "default");
    let muster = &operator.muster;
    muster.ok("queue create vision --gpus 32").await;
    let mut queued = long_job("queued");
    queued["metadata"]["labels"] = json!({"kueue.x-k8s.io/queue-name": "vision"});
    operator.submit(&queued).await;
    operator.submit(&as_array(long_job("sweep"))).await;
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "shell"}, "spec": queued["spec"]["template"]["spec"]});
    muster.ok_with("apply -f -", pod).await;
    until("the Pod to run", || async {
        (muster.get("pod shell").await["status"]["phase"] == "Running").then_some(())
    })
    .await;
    let faults = json!([on_member("drain", "8s", SPOT)]);
    for (spec, refusal) in [
        (
            json!({"faults": faults, "limits": {"failedJobs": 0}}),
            "spec.limits.failedJobs: 1 would fail for good",
        ),
        (
            json!({"faults": faults, "jobs": {"spare": {"queues": ["vision"]}}}),
            "cannot spare the jobs of namespace default",
        ),
    ] {
        let hash = operator.plan("site", spec).await["planHash"].as_str().unwrap().to_owned();
        let refused = muster.run_line(&format!("gameday run site --plan-hash {hash}")).await;
        assert!(refused.err.contains(refusal), "{}", refused.err);
    }

    let report = operator.run("site", json!({"faults": faults})).await;
    assert_verdict(&report, "Failed: default/shell failed for good");
    for name in ["queued", "sweep"] {
        let job = entry(&report, name);
        assert!(job["outcome"] == "Recovered" && job["movedTo"] != SPOT, "{report:#}");
        assert!(
            ["detectMs", "placeMs", "runMs"].map(|time| job[time].as_u64().unwrap()).is_sorted(),
            "{job}"
        );
        assert!(
            job["pods"][0].as_str().unwrap().starts_with(name)
                && job["nodes"][0].as_str().unwrap().starts_with(SPOT)
        );
        assert!(
            ["lostGpuHours", "cost"]
                .iter()
                .all(|field| job[field].as_str().unwrap().parse::<f64>().unwrap() > 0.0),
            "{job}"
        );
    }
    assert!(muster.ok("why job/sweep").await.contains("game day site hit the job"));
    assert!(muster.ok("events job/sweep").await.contains("Hit by game day site, run 1: drain of"));
    let junit = muster.run_line("gameday report site -o junit").await;
    assert_eq!((junit.code, failures_in(&junit.out).as_str()), (Some(1), "2\n"));
    until("the canaries to be gone", || async {
        (!muster.ok("get jobs").await.contains("muster-")).then_some(())
    })
    .await;

    let again = operator
        .run("site", json!({"faults": [on_member("drain", "1s", SPOT)], "probes": ["noLostJob"]}))
        .await;
    assert_verdict(&again, "Inconclusive: the drain of aws-use1-spot had no effect");
    assert_eq!(again["previous"], report["totals"]);
    a_job_that_its_queue_evicts_is_excused(&operator).await;
    a_team_sees_only_the_totals(&federation, &operator).await;
}

async fn a_job_that_its_queue_evicts_is_excused(operator: &Operator<'_>) {
    let mut delay = on_member("delay", "10m", &operator.member_of("queued").await);
    delay["delay"] = json!("20ms");
    operator.start("site", json!({"faults": [delay], "probes": ["noLostJob"]})).await;
    operator.wait_for_run("site", |run| run["steps"][0]["activeAt"].is_string()).await;
    operator.muster.ok("queue stop vision --drain").await;
    operator.wait_for_run("site", |run| entry(run, "queued")["outcome"] == "Excused").await;
    operator.muster.ok("gameday abort site").await;
    assert_verdict(&operator.report("site").await, "Aborted");
}

async fn a_team_sees_only_the_totals(federation: &Federation, operator: &Operator<'_>) {
    let rights = "{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRole, metadata: {name: days},
  rules: [{apiGroups: [muster.sh], resources: [gamedays], verbs: [get]}]}
---
{apiVersion: rbac.authorization.k8s.io/v1, kind: ClusterRoleBinding, metadata: {name: days},
  roleRef: {kind: ClusterRole, name: days}, subjects: [{kind: User, name: ada}]}";
    operator.muster.ok_with("apply -f -", rights).await;
    operator.muster.ok("team add lab --namespace lab --member ada").await;
    let kubeconfig = federation.dir.join("ada");
    std::fs::write(&kubeconfig, operator.muster.ok("user add ada --namespace lab").await).unwrap();
    let ada = Kubectl::of(muster_exe(), kubeconfig, "");
    operator
        .plan("site", json!({"faults": [on_member("drain", "5s", &operator.member_of("sweep").await)]}))
        .await;
    for (verb, total) in [("gameday plan site", "jobs hit: 1"), ("gameday report site", "JOBS HIT")] {
        let text = ada.run_line(verb).await.out;
        assert!(text.contains(total) && !text.contains("default/"), "{text}");
    }
}

/// Counts the failed cases with a real XML parser.
fn failures_in(junit: &str) -> String {
    let script = "import sys, xml.etree.ElementTree as E; print(len(E.fromstring(sys.argv[1]).findall('*/testcase/failure')))";
    let output = std::process::Command::new("python3").args(["-c", script, junit]).output().unwrap();
    String::from_utf8(output.stdout).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_job_released_during_a_partition_is_found_to_run_twice() {
    let federation = Federation::start_in_memory(&one_replica());
    let operator = Operator::new(&federation, "default");
    let muster = &operator.muster;
    operator.submit(&as_array(long_job("sweep"))).await;
    operator.start("cut", json!({"faults": [on_member("silence", "10m", SPOT)]})).await;
    until("the silence", || async {
        muster.ok("why job/sweep").await.contains("out of contact").then_some(())
    })
    .await;
    for view in ["why job/sweep", "status", "events job/sweep", "get job sweep -o yaml", "get pods -o yaml"] {
        let text = muster.ok(view).await.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(text.contains("game day cut") && !text.contains("declare-lost"), "{view}: {text}");
    }
    assert!(muster.run_line("gameday report cut").await.err.contains("under way: injecting faults"));
    muster.ok("declare-lost job/sweep --yes").await;
    operator.heal_after_recovery("cut").await;
    assert_verdict(&operator.report("cut").await, "of default/sweep ran twice");
}

/// The leader's tests switch on the same bugs, and `kube::drills` does so on clusters.
#[cfg(debug_assertions)]
#[tokio::test(flavor = "multi_thread")]
async fn a_lost_job_and_a_missed_revert_fail_a_game_day() {
    for bug in &bugs::ALL[1..] {
        let federation = Federation::start_in_memory(&one_replica().with_bug(bug.name));
        bug.fails_a_game_day(&Operator::new(&federation, "default"), long_job("train")).await;
    }
}
