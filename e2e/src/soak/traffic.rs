//! A Deployment and its callers. A killed agent breaks requests, so only wrong answers and long outages fail the test.

use std::time::{Duration, Instant};

use serde_json::json;

use super::site::Site;
use crate::local::web::{self, Caller};

const ANSWER: &str = "soaked";
const PAUSE: Duration = Duration::from_millis(50);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
const OUTAGE_MAX: Duration = Duration::from_secs(30);

/// Starts two replicas, and returns a client once one answers.
pub async fn deploy(site: &Site) -> anyhow::Result<Caller> {
    let mut deployment = web::deployment(&web::pod(&std::env::current_exe()?, ANSWER));
    deployment["spec"]["replicas"] = json!(2);
    // The agent then gives each replica a port of its own.
    let container = &mut deployment["spec"]["template"]["spec"]["containers"][0];
    container["env"] = json!([{"name": "ANSWER", "value": ANSWER}]);
    container["ports"] = json!([{"name": "http", "containerPort": 8080}]);
    site.federation.create("/apis/apps/v1/namespaces/default/deployments", &deployment).await;
    site.federation.create("/api/v1/namespaces/default/services", &web::service()).await;
    let caller = Caller::admin(&site.federation, "default/web");
    caller.wait_for("200").await;
    Ok(caller)
}

pub async fn call(site: &Site, caller: &Caller) -> anyhow::Result<()> {
    let mut answered = Instant::now();
    let mut longest = Duration::ZERO;
    while site.goes_on_after(PAUSE).await {
        let answer = tokio::time::timeout(REQUEST_TIMEOUT, caller.ask("/", None)).await.unwrap_or_default();
        longest = longest.max(answered.elapsed());
        match answer.strip_prefix("200 ") {
            Some(ANSWER) => {
                site.count("answered requests");
                answered = Instant::now();
            }
            Some(other) => site.fail(&format!("the Deployment answered {other:?}")),
            None => site.count("failed requests"),
        }
    }
    let finding = format!("the longest time without an answer of the Deployment was {longest:.1?}");
    site.judge(longest <= OUTAGE_MAX, &finding);
    Ok(())
}
