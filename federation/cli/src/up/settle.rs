//! Startup steps after the processes run: wait for a leader, create the first objects, wait until members are Ready.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Context;
use http::{Method, StatusCode};
use muster_api::members::JoinTokenRequest;
use muster_api::routes;
use muster_api::users::IssueRequest;
use serde_json::Value;

use super::layout::Layout;
use super::{defaults, front};
use crate::client::Api;
use crate::private_files::write_by_rename;
use crate::verbs::documents;

/// Poll interval during startup.
const LOOK: Duration = Duration::from_millis(20);
/// How long the example jobs may take together.
const EXAMPLE_TIMEOUT: Duration = Duration::from_secs(60);

const CLUSTERS: &str = "/apis/muster.sh/v1alpha1/clusters";

/// Waits until some replica leads and takes requests.
pub async fn until_leader(layout: &Layout) -> anyhow::Result<()> {
    loop {
        for ports in &layout.ports.replicas {
            if front::get(ports.ops, "/readyz")
                .await
                .is_some_and(|(ready, text)| ready && text.contains("leader"))
            {
                return Ok(());
            }
        }
        tokio::time::sleep(LOOK).await;
    }
}

/// Creates the administrator's token and the default prices and datasets in a new federation.
pub async fn found(layout: &Layout) -> anyhow::Result<()> {
    let api = Api::new(&layout.target())?;
    if !layout.token_file().exists() {
        let groups = vec!["system:masters".to_owned()];
        let body = IssueRequest { user: "muster-admin".to_owned(), groups, ttl_seconds: None, request: None };
        let made = api.call(&routes::ISSUE_CREDENTIAL).body(&body).ask().await?;
        let token = made.login.token.as_deref().context("the hub gave no token")?;
        write_by_rename(&layout.token_file(), token.as_bytes(), 0o600)?;
        for document in documents(defaults::PRICES)?.into_iter().chain(documents(defaults::DATASETS)?) {
            create(&api, &document).await?;
        }
    }
    Ok(())
}

/// Creates an object unless it exists. One without a namespace must be of a kind that has none.
pub async fn create(api: &Api, document: &Value) -> anyhow::Result<()> {
    let path = crate::verbs::collection_path(document, "")?.replace("/namespaces//", "/");
    let reply = api.request(Method::POST, &path, Some(document)).await?;
    if reply.status == StatusCode::CONFLICT {
        return Ok(());
    }
    reply.json().with_context(|| format!("{} {}", document["kind"], document["metadata"]["name"]))?;
    Ok(())
}

/// Creates a join token for each of these members that has not joined.
pub async fn join_tokens(layout: &Layout, names: &[String]) -> anyhow::Result<BTreeMap<String, String>> {
    let api = Api::new(&layout.target())?;
    let mut tokens = BTreeMap::new();
    for member in layout.members.iter().filter(|member| names.contains(&member.name)) {
        if !muster_member_agent::needs_join(&layout.member_dir(&member.name), &layout.ca_pin()) {
            continue;
        }
        let body = JoinTokenRequest { name: member.name.clone(), ttl_seconds: Some(300) };
        let made = api.call(&routes::CREATE_JOIN_TOKEN).body(&body).ask().await?;
        tokens.insert(member.name.clone(), made.token.clone());
    }
    Ok(tokens)
}

/// Waits until these members are Ready.
pub async fn until_members_ready(layout: &Layout, names: &[String]) -> anyhow::Result<()> {
    let api = Api::new(&layout.target())?;
    while !not_ready(names, &api).await?.is_empty() {
        tokio::time::sleep(LOOK).await;
    }
    Ok(())
}

/// Whether the hub answers that all these members are Ready.
pub async fn are_ready(names: &[String], api: &Api) -> bool {
    let reply = api.request(Method::GET, CLUSTERS, None).await;
    let list = reply.and_then(|reply| reply.json());
    list.is_ok_and(|list| not_ready_in(&list, names).is_empty())
}

async fn not_ready(names: &[String], api: &Api) -> anyhow::Result<Vec<String>> {
    let reply = api.request(Method::GET, CLUSTERS, None).await?;
    if reply.status == StatusCode::SERVICE_UNAVAILABLE {
        return Ok(vec!["the hub".to_owned()]);
    }
    Ok(not_ready_in(&reply.json()?, names))
}

fn not_ready_in(list: &Value, names: &[String]) -> Vec<String> {
    let is_ready = |cluster: &Value| {
        let conditions = cluster["status"]["conditions"].as_array().map(Vec::as_slice).unwrap_or_default();
        conditions.iter().any(|condition| condition["type"] == "Ready" && condition["status"] == "True")
    };
    let items = list["items"].as_array().map(Vec::as_slice).unwrap_or_default();
    let ready: Vec<&str> = items
        .iter()
        .filter(|item| is_ready(item))
        .filter_map(|item| item["metadata"]["name"].as_str())
        .collect();
    names.iter().filter(|name| !ready.contains(&name.as_str())).cloned().collect()
}

/// Describes why the federation is not ready.
pub async fn missing(layout: &Layout, names: &[String]) -> String {
    let look = async {
        let api = Api::new(&layout.target())?;
        not_ready(names, &api).await
    };
    match tokio::time::timeout(Duration::from_secs(2), look).await {
        Ok(Ok(missing)) if !missing.is_empty() => format!("not ready: {}", missing.join(", ")),
        _ => "the hub has no leader, or does not answer".to_owned(),
    }
}

/// Runs the example jobs to completion and prints where each was placed and why.
pub async fn run_example(layout: &Layout, talk: bool) -> anyhow::Result<()> {
    let api = Api::new(&layout.target())?;
    let jobs = documents(defaults::EXAMPLE)?;
    for job in &jobs {
        create(&api, job).await?;
    }
    for job in &jobs {
        let name = job["metadata"]["name"].as_str().unwrap_or_default();
        let path = format!("/apis/batch/v1/namespaces/default/jobs/{name}");
        let done = tokio::time::timeout(EXAMPLE_TIMEOUT, finished(&api, &path)).await;
        let job =
            done.with_context(|| format!("job/{name} did not end within 60 s; see `muster why {name}`"))??;
        if talk {
            let conditions = job["status"]["conditions"].as_array().cloned().unwrap_or_default();
            let placed = conditions.iter().find(|condition| condition["type"] == "Placed");
            let how = placed.and_then(|placed| placed["message"].as_str()).unwrap_or("done");
            crate::verbs::print::screen::say(&format!("job/{name}: {how}"));
        }
    }
    Ok(())
}

async fn finished(api: &Api, path: &str) -> anyhow::Result<Value> {
    loop {
        let job = api.request(Method::GET, path, None).await?.json()?;
        let conditions = job["status"]["conditions"].as_array().map(Vec::as_slice).unwrap_or_default();
        let over = |condition: &Value| {
            condition["status"] == "True"
                && (condition["type"] == "Complete" || condition["type"] == "Failed")
        };
        if conditions.iter().any(over) {
            return Ok(job);
        }
        tokio::time::sleep(LOOK).await;
    }
}
