//! The rate at which a backlog of Jobs is admitted after its queues are resumed. Neither system starts pods meanwhile.
//!
//! Muster admits 10,000 Jobs on three replicas, and Kueue 500. Kueue's CPU includes kube-apiserver and etcd.

use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::ensure;
use muster_sim::fleet::job;
use nix::sys::signal::Signal;
use serde_json::json;

use crate::bench::context::Context;
use crate::bench::endpoint::Endpoint;
use crate::bench::load::{self, Bodies, Load, Until};
use crate::bench::peer::{ApiServer, Binaries};
use crate::bench::process::{Folder, cpu_ms};
use crate::bench::progress;
use crate::bench::report::{Role, Sample};
use crate::bench::subject::{front_of, replicas_of};
use crate::kube::kueue::{self, OBJECTS};
use crate::local::{Federation, Options, jobs_path, until, until_within};
use crate::tools::Tool;

pub const CASE: &str = "backlog in 10 queues";
pub const RATE: &str = "admissions";
pub const CPU: &str = "CPU per job";
const QUEUES: u64 = 10;
/// The cases, with Kueue's limit of requests per second: that of its manifests, and one that it does not reach.
const CASES: [(&str, u32); 2] = [(CASE, kueue::DEFAULT_QPS), ("the same, Kueue unthrottled", 10_000)];

/// Admissions per second, and milliseconds of CPU per job.
type Figures = (f64, f64);

pub fn measure(context: &Context) -> anyhow::Result<Vec<Sample>> {
    let (ours, peers, mut samples) =
        (of_muster(context)?, context.peers(&[Tool::KubeApiserver, Tool::Etcd])?, Vec::new());
    for (case, qps) in CASES {
        let mut add = |role, (rate, cpu)| {
            samples
                .extend([Sample::new(role, case, RATE, "1/s", rate), Sample::new(role, case, CPU, "ms", cpu)])
        };
        add(Role::Muster, ours);
        if let Some(binaries) = &peers {
            add(Role::Peer, context.wait(of_kueue(binaries, qps, context.amount(500, 20)))?);
        }
    }
    Ok(samples)
}

async fn of_kueue(binaries: &Binaries, qps: u32, jobs: u64) -> anyhow::Result<Figures> {
    let (server, folder) = (ApiServer::start(binaries).await?, Folder::new("kueue")?);
    let kueue =
        kueue::start_at(server.endpoint(), &server.kubeconfig()?, &["batch/job"], qps, folder.path()).await?;
    fill(&server.endpoint(), jobs).await?;
    Ok(admit(&server.endpoint(), &[server.processes(), vec![kueue.pid()]].concat(), jobs).await)
}

fn of_muster(context: &Context) -> anyhow::Result<Figures> {
    let hub =
        Federation::start(&Options { args: vec!["--simulate".into(), "4".into()], ..Options::default() });
    let (api, jobs) = (front_of(&hub)?, context.amount(10_000, 20));
    let signal_agents = |signal| hub.names("agent").iter().all(|agent| hub.signal(agent, signal));
    context.wait(fill(&api, jobs))?;
    signal_agents(Signal::SIGSTOP);
    let figures = context.wait(admit(&api, &replicas_of(&hub), jobs));
    signal_agents(Signal::SIGCONT);
    Ok(figures)
}

/// Creates stopped queues in one cohort, and Jobs that wait in them.
async fn fill(api: &Endpoint, jobs: u64) -> anyhow::Result<()> {
    kueue::make(api, "ResourceFlavor", None, "any", json!({})).await?;
    let flavor = json!({"name": "any", "resources": [{"name": "cpu", "nominalQuota": "1000"}]});
    for name in (0..QUEUES).map(|number| format!("q{number}")) {
        let spec = json!({
            "cohortName": "all", "stopPolicy": "Hold", "namespaceSelector": {},
            "resourceGroups": [{"coveredResources": ["cpu"], "flavors": [flavor]}],
        });
        kueue::make(api, "ClusterQueue", None, &name, spec).await?;
        kueue::make(api, "LocalQueue", Some("default"), &name, json!({"clusterQueue": name})).await?;
    }
    let bodies: Bodies = Arc::new(|number| {
        let mut job = job(&format!("j{number}"), "", 1, 0, 0);
        (job["apiVersion"], job["spec"]["suspend"]) = (json!("batch/v1"), json!(true));
        job["metadata"]["labels"] = json!({"kueue.x-k8s.io/queue-name": format!("q{}", number % QUEUES)});
        job["spec"]["template"]["spec"]["containers"][0]["resources"] = json!({"requests": {"cpu": "10m"}});
        job.to_string().into()
    });
    let answers = load::post(
        api,
        &jobs_path(),
        Load { clients: 8, until: Until::Requests(jobs) },
        &bodies,
        &progress::bar("jobs", jobs),
    )
    .await?;
    ensure!(answers.of(http::StatusCode::CREATED) == jobs, "Jobs were refused: {:?}", answers.statuses);
    count_reaches(api, "pendingWorkloads", jobs).await;
    Ok(())
}

async fn admit(api: &Endpoint, processes: &[i32], jobs: u64) -> Figures {
    let (cpu_before, start) = (cpu_ms(processes), Instant::now());
    for path in (0..QUEUES).map(|number| format!("{OBJECTS}/clusterqueues/q{number}")) {
        // The update conflicts if the queue's status changes meanwhile.
        until(&path, || async {
            let mut queue = api.get(&path).await.ok()?;
            queue["spec"]["stopPolicy"] = json!("None");
            api.put(&path, &queue).await.ok()
        })
        .await;
    }
    count_reaches(api, "admittedWorkloads", jobs).await;
    (jobs as f64 / start.elapsed().as_secs_f64(), (cpu_ms(processes) - cpu_before) / jobs as f64)
}

async fn count_reaches(api: &Endpoint, field: &str, jobs: u64) {
    until_within(Duration::from_secs(180), field, || async {
        let queues = api.get(&format!("{OBJECTS}/clusterqueues")).await.ok()?;
        let counts = queues["items"].as_array()?.iter().filter_map(|queue| queue["status"][field].as_u64());
        (counts.sum::<u64>() == jobs).then_some(())
    })
    .await;
}
