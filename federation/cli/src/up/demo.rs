//! `muster up --demo`: teams and jobs on simulated members, made through the API like any others.
//!
//! The script runs once. CronJobs keep the fleet alive afterwards, also after a restart.

mod script;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use http::Method;
use muster_api::chaos::InjectRequest;
use muster_api::files::{PrefetchRequest, UploadRequest};
use muster_api::members::DrainRequest;
use muster_api::models::{AliasRequest, RegisterRequest};
use muster_api::routes;
use muster_api::users::IssueRequest;
use muster_files::dataset::Manifest;
use muster_files::{Rules, Scan};
use serde_json::{Value, json};

use self::script::{Job, Script, Team, Transfer};
use super::layout::Layout;
use super::{defaults, settle};
use crate::client::{Api, Target};
use crate::exit::Failure;
use crate::private_files::{private_dir, write_by_rename};
use crate::verbs::data::files;
use crate::verbs::{documents, typed_yaml};

/// The time limit of the script.
const TIMEOUT: Duration = Duration::from_secs(60);
const LOOK: Duration = Duration::from_millis(50);
/// The file in the state folder that says that the script has begun.
const STARTED: &str = "demo/started";

/// The clients of the teams' users, by name.
type Users = BTreeMap<String, Api>;

/// The folder with the users' kubeconfigs. Only the state of a demo has it.
pub fn folder(state: &Path) -> PathBuf {
    state.join("demo")
}

/// Marks a new state folder as a demo's. Refuses that of another federation, which must not get the demo's users and policies.
pub fn claim(state: &Path) -> anyhow::Result<()> {
    if state.join("cluster-id").exists() && !folder(state).exists() {
        let advice =
            format!("--demo: {} holds another federation; give --state a new folder", state.display());
        return Err(Failure::usage(advice).into());
    }
    private_dir(state)?;
    private_dir(&folder(state))?;
    Ok(())
}

/// Returns the members that must become Ready. After a restart, the script's partition may still last.
pub fn expected(state: &Path, members: &[String]) -> Vec<String> {
    let mut expected = members.to_vec();
    if state.join(STARTED).exists() {
        let unreachable = script().unreachable;
        expected.retain(|member| *member != unreachable);
    }
    expected
}

/// Writes the users' kubeconfigs, and runs the script unless an earlier start has.
pub async fn start(layout: &Layout) -> anyhow::Result<()> {
    let script = script();
    let admin = Api::polling(&layout.target())?;
    let users = users(layout, &admin, &script.teams).await?;
    let started = layout.dir.join(STARTED);
    if !started.exists() {
        write_by_rename(&started, b"", 0o600)?;
        let late = |_| {
            Failure::unreachable(
                "--demo: its jobs or its transfer did not start within 60 s; try again with --reset",
            )
        };
        tokio::time::timeout(TIMEOUT, play(layout, &script, &admin, &users)).await.map_err(late)??;
    }
    Ok(())
}

fn script() -> Script {
    typed_yaml(defaults::DEMO_SCRIPT).expect("the built-in file is valid")
}

async fn users(layout: &Layout, admin: &Api, teams: &[Team]) -> anyhow::Result<Users> {
    let mut users = Users::new();
    for team in teams {
        for user in Team::users(&team.name) {
            let file = folder(&layout.dir).join(format!("{user}.token"));
            if !file.exists() {
                let groups = vec![team.name.clone()];
                let body = IssueRequest { user: user.clone(), groups, ttl_seconds: None, request: None };
                let made = admin.call(&routes::ISSUE_CREDENTIAL).body(&body).ask().await?;
                let token = made.login.token.as_deref().context("the hub gave no token")?;
                write_by_rename(&file, token.as_bytes(), 0o600)?;
            }
            let token = std::fs::read_to_string(&file)?;
            let kubeconfig = layout.kubeconfig_with_token(&user, &team.name, &token).to_string();
            write_by_rename(&file.with_extension("kubeconfig"), kubeconfig.as_bytes(), 0o600)?;
            let target = Target { identity: None, token: Some(token), ..layout.target() };
            users.insert(user, Api::polling(&target)?);
        }
    }
    Ok(users)
}

async fn play(layout: &Layout, script: &Script, admin: &Api, users: &Users) -> anyhow::Result<()> {
    let target = script.unreachable.clone();
    let fault = InjectRequest {
        kind: "partition".to_owned(),
        target,
        r#for: "1h".to_owned(),
        ..InjectRequest::default()
    };
    admin.call(&routes::INJECT_FAULT).body(&fault).ask().await?;
    let objects: Vec<Value> = script.teams.iter().flat_map(Team::objects).collect();
    for object in objects.iter().chain(&documents(defaults::DEMO_OBJECTS)?) {
        settle::create(admin, object).await?;
    }
    settle::create(admin, &write_dataset(layout, &script.transfer)?).await?;
    submit(users, std::slice::from_ref(&script.moved)).await?;
    let member = wait_for_member(admin, &script.moved).await?;
    let drain = DrainRequest { owner: Some("maintenance".to_owned()), deadline: None };
    admin.call(&routes::DRAIN).name(&member).body(&drain).ask().await?;
    submit(users, &script.jobs).await?;
    if let Some(last) = script.jobs.last() {
        wait_for_member(admin, last).await?;
    }
    submit(users, &script.later).await?;
    start_transfer(admin, &script.transfer).await;
    Box::pin(register_model(admin.clone(), &script.moved.team)).await
}

/// Gives a team a model with two versions, of which the first is in production.
async fn register_model(mut admin: Api, team: &str) -> anyhow::Result<()> {
    const NAME: &str = "detector";
    team.clone_into(&mut admin.namespace);
    let folder = tempfile::tempdir()?;
    for precision in ["0.571", "0.583"] {
        std::fs::write(
            folder.path().join("README"),
            format!("A simulated model with the mAP {precision}.\n"),
        )?;
        let scan = Scan::of(folder.path(), Rules::DATASET)?;
        let tree =
            Box::pin(files::client(&admin).upload(scan, UploadRequest::default(), &|_| {})).await?.name;
        let metrics = BTreeMap::from([("mAP".to_owned(), precision.to_owned())]);
        let request = RegisterRequest { tree, metrics, ..RegisterRequest::default() };
        admin.call(&routes::REGISTER_MODEL).name(team).name(NAME).body(&request).ask().await?;
    }
    let first = AliasRequest { version: Some(1), ..AliasRequest::default() };
    admin.call(&routes::MOVE_ALIAS).name(team).name(NAME).name("production").body(&first).ask().await?;
    Ok(())
}

/// Puts the files on the source member, and returns their Dataset.
fn write_dataset(layout: &Layout, transfer: &Transfer) -> anyhow::Result<Value> {
    let Transfer { team, dataset, mib, from, .. } = transfer;
    let folder = layout.member_dir(from).join(format!("datasets/{team}/{dataset}/v1"));
    std::fs::create_dir_all(&folder)?;
    std::fs::File::create(folder.join("zeros"))?.set_len(mib << 20)?;
    let manifest = Manifest::of_folder(&folder)?;
    Ok(json!({
        "apiVersion": "muster.sh/v1alpha1",
        "kind": "Dataset",
        "metadata": {"name": dataset, "namespace": team},
        "spec": {"version": "v1", "size": manifest.bytes().to_string(), "digest": manifest.digest().to_string()},
    }))
}

async fn start_transfer(admin: &Api, transfer: &Transfer) {
    let body = PrefetchRequest { cluster: transfer.to.clone() };
    let call = || admin.call(&routes::PREFETCH_DATASET).name(&transfer.team).name(&transfer.dataset);
    // The hub refuses until the source has found the files.
    while call().body(&body).ask().await.is_err() {
        tokio::time::sleep(LOOK).await;
    }
}

async fn submit(users: &Users, jobs: &[Job]) -> anyhow::Result<()> {
    for job in jobs {
        settle::create(&users[&job.user()], &job.object()).await?;
    }
    Ok(())
}

/// Waits until a job runs, and returns its member.
async fn wait_for_member(admin: &Api, job: &Job) -> anyhow::Result<String> {
    let path = format!("/apis/muster.sh/v1alpha1/namespaces/{}/runs", job.team);
    let is_running = |run: &&Value| {
        run["status"]["phase"] == "Running"
            && run["spec"]["job"].as_str().is_some_and(|name| name.ends_with(&job.name))
    };
    loop {
        let runs = admin.request(Method::GET, &path, None).await?.json()?;
        if let Some(run) = runs["items"].as_array().into_iter().flatten().find(is_running) {
            return Ok(run["spec"]["cluster"].as_str().unwrap_or_default().to_owned());
        }
        tokio::time::sleep(LOOK).await;
    }
}
