//! `muster notebook`: runs JupyterLab as a Job, and forwards its port (decision 0088).
//!
//! ```text
//!  create or resume the Job -> its pod waits -> send the last folder -> JupyterLab starts -> forward until the pod ends
//! ```

mod folder;
mod pod;

use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use clap::Args;
use http::{Method, StatusCode};
use muster_api::url::{escape, with_query};
use muster_model::{Keep, annotation, label};
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::signal::unix::{SignalKind, signal};

use self::pod::Pod;
use super::run::{JobArgs, PodArgs, Submission, wait_for_pod};
use crate::client::Api;
use crate::exit::{Exit, Failure};
use crate::verbs::fleet::idle;
use crate::verbs::follow::logs::{LogPart, parse_duration};
use crate::verbs::follow::tracked_job::{POLL, TrackedJob};
use crate::verbs::follow::{exec, forward};
use crate::verbs::input::pick::{JobName, WORK};
use crate::verbs::print::screen::{self, harmless, warn};
use crate::verbs::requests::hub::HubArgs;
use crate::verbs::requests::stream::{self, Lines};

const DEFAULT_IMAGE: &str = "jupyter/base-notebook";
const DEFAULT_PORT: u16 = 8888;
/// The time between two looks at a running notebook.
const LOOK: Duration = Duration::from_secs(2);
/// The command ends after so many connections in a row that lasted less than `SERVED_FOR`.
const RECONNECTS_MAX: u32 = 30;
const SERVED_FOR: Duration = Duration::from_secs(300);

/// Arguments of `muster notebook`.
#[derive(Args)]
#[command(mut_arg("image", |image| image.help(format!("Image with JupyterLab and tar [default: {DEFAULT_IMAGE}]"))))]
pub struct NotebookArgs {
    /// Name of the Job; an existing notebook is resumed with its old settings [default: notebook-$USER]
    #[arg(long)]
    name: Option<String>,
    /// Suspend the notebook when its GPUs have been idle for this time
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = parse_duration)]
    idle: Duration,
    /// Port on this machine [default: 8888, or a free one]
    #[arg(long)]
    port: Option<u16>,
    #[command(flatten)]
    pod: Box<PodArgs>,
    #[command(flatten)]
    hub: HubArgs,
}

/// Runs `muster notebook`.
pub async fn run(args: NotebookArgs) -> anyhow::Result<Exit> {
    let api = args.hub.api()?;
    let listener = listen(args.port).await?;
    let name = args.name.unwrap_or_else(|| default_name(&std::env::var("USER").unwrap_or_default()));
    let name = JobName { kind: WORK[0], namespace: api.namespace.clone(), name };
    let mut job = match find(&api, &name).await? {
        Some(job) => job,
        None => Box::pin(submit(api, name.name, *args.pod, args.idle)).await?,
    };
    let mut interrupts = signal(SignalKind::interrupt())?;
    tokio::select! {
        exit = Box::pin(serve_patiently(&mut job, &listener)) => return exit,
        _ = interrupts.recv() => {}
    }
    warn(&format!(
        "\nthe notebook keeps running; {}, and `muster cancel {}` stops it and keeps its folder",
        how_to_open(&job.name),
        job.name.arguments()
    ));
    Ok(Exit::Done)
}

async fn listen(port: Option<u16>) -> Result<TcpListener, Failure> {
    let wanted = port.unwrap_or(DEFAULT_PORT);
    let mut bound = TcpListener::bind((Ipv4Addr::LOCALHOST, wanted)).await;
    if bound.is_err() && port.is_none() {
        bound = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await;
    }
    bound.map_err(|error| Failure::port(format!("--port {wanted}: {error}; choose another port")))
}

/// Gives the users of one namespace notebooks of their own.
fn default_name(user: &str) -> String {
    let user: String = user.chars().filter(char::is_ascii_alphanumeric).take(32).collect();
    if user.is_empty() { "notebook".to_owned() } else { format!("notebook-{}", user.to_lowercase()) }
}

/// Returns the notebook, unless there is none. One that has ended is deleted, and its folder stays.
async fn find(api: &Api, name: &JobName) -> Result<Option<TrackedJob>, Failure> {
    let reply = api.request(Method::GET, &name.object_path(), None).await?;
    if reply.status == StatusCode::NOT_FOUND {
        return Ok(None);
    }
    let mut job = TrackedJob { object: reply.json()?, api: api.clone(), name: name.clone() };
    if job.object["metadata"]["labels"][label::NOTEBOOK] != "true" {
        return Err(Failure::negative(format!("--name: {name} is no notebook; choose another name")));
    }
    if !job.has_ended() && job.object["metadata"]["deletionTimestamp"].is_null() {
        if is_suspended(&job) {
            wait_for_stop(&mut job).await?;
            folder::check_stored(&job)?;
            idle::resume(&job).await?;
            warn(&format!("job/{} resumed", name.name));
        }
        return Ok(Some(job));
    }
    // The member would delete the folder together with the Job.
    folder::check_stored(&job)?;
    let options = json!({"propagationPolicy": "Background", "preconditions": {"uid": job.uid()}});
    api.request(Method::DELETE, &name.object_path(), Some(&options)).await?.json()?;
    while job.get(&name.object_path()).await?.status.is_success() {
        tokio::time::sleep(POLL).await;
    }
    Ok(None)
}

async fn submit(api: Api, name: String, mut pod: PodArgs, window: Duration) -> Result<TrackedJob, Failure> {
    let has_own_image = pod.image.is_some();
    pod.image.get_or_insert_with(|| DEFAULT_IMAGE.to_owned());
    if pod.gpus.count == 0 {
        warn("muster: warning: a notebook without GPUs is never suspended");
    }
    let job = JobArgs::single(name, pod, ["/bin/sh", "-c", pod::PROGRAM].map(str::to_owned).into());
    let facts = job.pod.options.ask(&api, &job.pod.gpus).await?;
    let Submission { mut manifest, secret, .. } = job.submission(&facts, Keep::NONE)?;
    super::run::limits::add(&api, &mut manifest).await;
    let metadata = &mut manifest["metadata"];
    metadata["labels"][label::NOTEBOOK] = json!("true");
    metadata["annotations"][annotation::SUSPEND_WHEN_IDLE] = json!(format!("{}s", window.as_secs()));
    metadata["annotations"][annotation::OUTPUTS] = json!("true");
    job.send_files(&api, &mut manifest).await?;
    let job = Submission { manifest, secret, has_own_image }.create(api).await?;
    warn(&format!("job/{} created", job.name.name));
    Ok(job)
}

/// The notebook runs on while the hub is slow or this machine sleeps, so the connection is made again.
async fn serve_patiently(job: &mut TrackedJob, listener: &TcpListener) -> anyhow::Result<Exit> {
    let mut failures = 0;
    loop {
        let began = Instant::now();
        let served = Box::pin(serve(job, listener)).await;
        let failure = served.as_ref().err().and_then(|error| error.downcast_ref::<Failure>());
        failures = if began.elapsed() > SERVED_FOR { 1 } else { failures + 1 };
        match failure {
            Some(failure) if failure.is_unreachable() && !job.has_ended() && failures < RECONNECTS_MAX => {
                warn(&format!("muster: {failure}; connecting again"))
            }
            _ => return served,
        }
        tokio::time::sleep(LOOK).await;
    }
}

/// Serves one pod after the other, because a preemption or a drain replaces the pod.
async fn serve(job: &mut TrackedJob, listener: &TcpListener) -> anyhow::Result<Exit> {
    let local = listener.local_addr()?;
    let api = job.api.clone();
    let uid = job.uid().to_owned();
    loop {
        let pod = Pod { name: wait_for_active_pod(job).await?, api: api.clone() };
        let server = match Box::pin(start(job, &pod)).await {
            Ok(server) => server,
            Err(failure) => return Err(failure.about(&how_to_see_log(&job.name)).into()),
        };
        screen::print(&format!("http://{local}/lab?token={}\n", escape(&server.token)))?;
        tokio::select! {
            ended = wait_for_end(job, &pod.name) => ended?,
            () = print_idle_events(&api, &uid) => {}
            error = forward::serve(listener, &api, &pod.name, server.port) => return Err(error.into()),
        }
        if let Some(outcome) = job.refresh().await? {
            job.check(&outcome).await?;
            folder::check_stored(job)?;
            warn(&format!("the notebook was shut down; {}", how_to_open(&job.name)));
            return Ok(Exit::Done);
        }
        if is_suspended(job) {
            warn(&format!("the notebook is suspended; {}", how_to_open(&job.name)));
            return Ok(Exit::Done);
        }
        warn("the notebook's pod was stopped; the next one gets its folder, and a new address");
        wait_for_exit(job, &pod.name).await?;
    }
}

/// Waits for a pod that has not been told to stop. Only the Job's counts tell it from one in its grace period.
async fn wait_for_active_pod(job: &mut TrackedJob) -> Result<String, Failure> {
    loop {
        let pod = wait_for_pod(job).await?;
        let count = |field: &str| job.object["status"][field].as_u64().unwrap_or(0);
        if count("active") > 0 && count("terminating") == 0 {
            return Ok(pod);
        }
        tokio::time::sleep(POLL).await;
    }
}

async fn start(job: &TrackedJob, pod: &Pod) -> Result<pod::Server, Failure> {
    if !pod.has_folder().await? {
        folder::restore(job, pod).await?;
    }
    pod.wait_for_server().await
}

fn is_suspended(job: &TrackedJob) -> bool {
    job.object["spec"]["suspend"] == true
}

/// Waits for the end of a suspended notebook's pod, which stores the folder.
async fn wait_for_stop(job: &mut TrackedJob) -> Result<(), Failure> {
    let is_live =
        |job: &Value| ["active", "terminating"].iter().any(|count| job["status"][count].as_u64() > Some(0));
    while is_suspended(job) && is_live(&job.object) && job.refresh().await?.is_none() {
        tokio::time::sleep(POLL).await;
    }
    Ok(())
}

/// Waits out the grace period of a stopped pod. It is still listed as running, and would be taken for the next one.
async fn wait_for_exit(job: &TrackedJob, pod: &str) -> Result<(), Failure> {
    let path = LogPart::followed(&job.name.namespace).pods_path(job.uid());
    while exec::running(&job.get(&path).await?.json()?, job.name.kind).as_deref() == Some(pod) {
        tokio::time::sleep(POLL).await;
    }
    Ok(())
}

/// Returns when this pod is told to stop, or has ended.
async fn wait_for_end(job: &TrackedJob, pod: &str) -> Result<(), Failure> {
    let path = LogPart::followed(&job.name.namespace).pods_path(job.uid());
    loop {
        tokio::time::sleep(LOOK).await;
        let running = exec::running(&job.get(&path).await?.json()?, job.name.kind);
        let object = job.get(&job.name.object_path()).await?.json().unwrap_or_default();
        // A new leader lists no pods until their member has reconnected.
        let is_replaced = running.is_some_and(|running| running != pod);
        if is_replaced || object["status"]["active"].as_u64().unwrap_or(0) == 0 {
            return Ok(());
        }
    }
}

/// Prints the hub's warnings and decisions about the idle notebook, and never returns. Without the right to read them it is silent.
async fn print_idle_events(api: &Api, uid: &str) {
    let events = format!("/api/v1/namespaces/{}/events", escape(&api.namespace));
    let selector = ("fieldSelector", Some(format!("involvedObject.uid={uid}")));
    loop {
        let list = api.request(Method::GET, &with_query(&events, [selector.clone()]), None).await;
        let list = list.and_then(|reply| reply.json()).unwrap_or_default();
        let version = ("resourceVersion", list["metadata"]["resourceVersion"].as_str().map(str::to_owned));
        let path = with_query(&events, [selector.clone(), version, ("watch", Some("true".to_owned()))]);
        if let Ok(Ok(body)) = stream::open(api, &path, "application/json").await {
            let mut lines = Lines::new(body);
            while let Some(line) = lines.next().await {
                let change: Value = serde_json::from_slice(&line).unwrap_or_default();
                let text = |field: &str| change["object"][field].as_str().unwrap_or_default();
                if change["type"] != "DELETED" && text("reason").starts_with("Idle") {
                    warn(&harmless(text("message")));
                }
            }
        }
        tokio::time::sleep(LOOK * 15).await;
    }
}

fn how_to_open(job: &JobName) -> String {
    format!("`muster notebook --name {} -n {}` opens it again", job.name, job.namespace)
}

fn how_to_see_log(job: &JobName) -> String {
    format!("JupyterLab did not start (see `muster logs {}`)", job.arguments())
}
