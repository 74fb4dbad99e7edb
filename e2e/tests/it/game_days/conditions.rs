//! Everything that stops a run from outside: HTTP and Prometheus probes, the hub's test jobs, and blackouts.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::routing::get;
use http::StatusCode;
use jiff::{SignedDuration, Timestamp};
use muster_e2e::local::Federation;
use serde_json::{Value, json};

use super::operator::{Operator, assert_verdict, manifest, on_member};
use super::{SPOT, one_replica};
use crate::chaos::verbs::ms;
use crate::monitoring::ops_address;
use crate::monitoring::prometheus::{self, Prometheus, free_address};

/// Serves `/health` as the flag says, never answers `/hangs`, and answers everything else with a web page.
async fn serve(is_healthy: Arc<AtomicBool>) -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let base = format!("http://{}", listener.local_addr().unwrap());
    let health = move || async move {
        if is_healthy.load(Ordering::SeqCst) { StatusCode::OK } else { StatusCode::BAD_GATEWAY }
    };
    let router = axum::Router::new()
        .route("/app/health", get(health))
        .route("/app/hangs", get(std::future::pending::<()>));
    tokio::spawn(axum::serve(listener, router.fallback(|| async { "<html>" })).into_future());
    base
}

/// A game day that only this condition can end.
fn guarded_by(kind: &str, settings: &Value) -> Value {
    let faults = [
        on_member("silence", "10m", SPOT),
        on_member("drain", "10m", SPOT),
        on_member("full-disk", "10m", "onprem-paris"),
    ];
    json!({"faults": faults, "probes": [], "limits": {"members": 2}, "stopConditions": [{"name": "mine", kind: settings}]})
}

fn all_active(run: &Value) -> bool {
    run["steps"].as_array().unwrap().iter().all(|step| step["activeAt"].is_string())
}

#[tokio::test(flavor = "multi_thread")]
async fn stop_conditions_end_a_run_and_heal_its_faults() {
    if !prometheus::is_installed() {
        return;
    }
    let is_healthy = Arc::new(AtomicBool::new(true));
    let base = serve(Arc::clone(&is_healthy)).await;
    let address = free_address();
    let mut options = one_replica();
    options.env.push(("MUSTER_PROBE_URLS".to_owned(), format!("{base}/app,http://{address}")));
    let federation = Federation::start_in_memory(&options);
    let prometheus = Prometheus::start_at(address, &[ops_address(&federation, "controller-1")], &[]);
    let operator = Operator::new(&federation, "default");
    let page = |path: &str| guarded_by("http", &json!({"url": format!("{base}{path}")}));

    let body = manifest("guarded", page("/other"));
    let refused = federation
        .api()
        .request(http::Method::POST, "/apis/muster.sh/v1alpha1/gamedays", Some(&body))
        .await
        .unwrap();
    assert!(refused.failure().to_string().contains("add it to probeUrls"), "{}", refused.failure());

    // The figure comes from many rounds.
    for _ in 0..std::env::var("MUSTER_STOPS").map_or(1, |rounds| rounds.parse().unwrap()) {
        is_healthy.store(true, Ordering::SeqCst);
        operator.start("guarded", page("/app/health")).await;
        operator.wait_for_run("guarded", all_active).await;
        is_healthy.store(false, Ordering::SeqCst);
        let broken_at = Timestamp::now().as_millisecond();
        let report = operator.report("guarded").await;
        assert_verdict(&report, "Failed: mine does not hold: the answer is 502 Bad Gateway");
        assert!(
            report["steps"].as_array().unwrap().iter().all(|step| step["confirmed"] == true),
            "{report:#}"
        );
        println!("healed after {} ms", ms(&report["endedAt"]) - broken_at);
    }

    assert_verdict(
        &operator.run("guarded", page("/app/hangs")).await,
        "Failed: mine does not hold before the first fault",
    );
    let nonsense = guarded_by("prometheus", &json!({"url": format!("{base}/app"), "query": "up", "min": 1}));
    assert_verdict(
        &operator.run("guarded", nonsense).await,
        "Inconclusive: mine had no sample for 15s: the answer (200 OK) is not from",
    );

    prometheus.wait_for("sum(muster_member_in_contact) == 4").await;
    let contact = guarded_by(
        "prometheus",
        &json!({"url": prometheus.url(), "query": "muster_member_in_contact", "min": 1}),
    );
    assert_verdict(&operator.run("guarded", contact).await, "Failed: mine does not hold: 0 is less than 1");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_ends_at_a_blackout_or_when_no_job_can_start() {
    let federation = Federation::start_in_memory(&one_replica());
    let operator = Operator::new(&federation, "default");
    let in_seconds = |seconds| (Timestamp::now() + SignedDuration::from_secs(seconds)).to_string();
    let mut spec = json!({"faults": [on_member("drain", "10m", SPOT)], "dryRun": false});
    let plan = operator.plan("once", spec.clone()).await;
    operator
        .muster
        .ok(&format!("gameday approve once --plan-hash {}", plan["planHash"].as_str().unwrap()))
        .await;
    spec["schedule"] = json!({"at": in_seconds(6)});
    operator.plan("once", spec.clone()).await;
    operator.wait_for("once", |runs| runs["run"]["steps"][0]["activeAt"].is_string()).await;
    spec["blackouts"] = json!([{"from": in_seconds(2), "to": in_seconds(600)}]);
    operator.plan("once", spec.clone()).await;
    assert_verdict(&operator.report("once").await, "Aborted: a blackout has begun");
    assert!(operator.plan("once", spec).await["refused"].as_str().unwrap().starts_with("spec.blackouts"));

    let everywhere = json!({"kind": "drain", "for": "10m", "percent": 100, "targets": {"members": {}}});
    let spec = json!({"faults": [everywhere], "limits": {"members": 4}, "canary": {"within": "8s"}});
    assert_verdict(&operator.run("all", spec).await, "Failed: canary does not hold: no job ran within 8s");

    let quota =
        "{apiVersion: v1, kind: ResourceQuota, metadata: {name: none}, spec: {hard: {count/jobs.batch: 0}}}";
    operator.muster.ok_with("apply -f -", quota).await;
    let report = operator.run("refused", json!({"faults": [on_member("drain", "5s", SPOT)]})).await;
    assert_verdict(&report, "Failed: submitWorks does not hold before the first fault: a job was refused");
}
