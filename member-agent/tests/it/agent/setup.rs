//! Agents and jobs for these tests.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use muster_backend_process::ShimCommand;
use muster_member_agent::BackendSettings;
use muster_member_agent::{AgentConfig, GuardCommand, JoinInfo, MemberEntry, run};
use muster_model::*;
use nix::fcntl::{Flock, FlockArg};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use super::hub::{TOKEN, TestHub};

pub const HUB: &str = "spiffe://muster/hub/controller-1";

pub fn config(state: &Path, hub: &TestHub, backend: Backend) -> AgentConfig {
    let spec = ClusterSpec { backend, ..ClusterSpec::new(Location::region("onprem", "here")) };
    let allocatable = Resources { gpu_milli: 2000, cpu_milli: 8000, memory_bytes: 1 << 34 };
    let nodes = vec![NodeShape {
        gpu_model: Some(GpuModel::new("G")),
        allocatable,
        nodes: 1,
        pods: muster_model::PodRoom::default(),
    }];
    AgentConfig {
        spot_notices: None,
        contact_file: None,
        metrics_address: None,
        gpu_sample_interval: Duration::from_secs(1),
        replica: None,
        settings: BackendSettings::default(),
        uid_range: None,
        access: muster_backend_kubernetes::Access::default(),
        on_shutdown: muster_member_agent::OnShutdown::StopPods,
        restart: tokio_util::sync::CancellationToken::new(),
        name: "m".to_owned(),
        state: state.to_owned(),
        entry: Some(MemberEntry {
            spec,
            asks_nodes: false,
            nodes,
            cache_bytes: None,
            shared_disk: None,
            pins_cpus: false,
        }),
        join: Some(JoinInfo {
            url: format!("https://{}", hub.address),
            token: TOKEN.to_owned(),
            ca_pin: hub.shared.authority.pin(),
            patience: Duration::ZERO,
        }),
        hub_addresses: vec![],
        nvml: None,
        shim: ShimCommand { program: env!("CARGO_BIN_EXE_muster-shim").into(), args: vec![] },
        // Nothing is paused in these tests.
        guard: GuardCommand { program: "/bin/false".into(), args: vec![] },
    }
}

/// An agent in the background.
pub struct Agent {
    shutdown: CancellationToken,
    task: JoinHandle<anyhow::Result<()>>,
    lock: PathBuf,
}

impl Agent {
    pub fn start(config: AgentConfig) -> Agent {
        let shutdown = CancellationToken::new();
        let lock = config.state.join("lock");
        let task = tokio::spawn(run(config, shutdown.clone()));
        Agent { shutdown, task, lock }
    }

    /// Shuts the agent down gracefully.
    pub async fn stop(self) {
        self.shutdown.cancel();
        self.task.await.unwrap().unwrap();
    }

    /// Aborts the agent as if it were killed.
    pub async fn kill(self) {
        self.task.abort();
        let _ = self.task.await;
        wait_for_lock(&self.lock).await;
    }
}

/// Waits until the lock is free. A child forked by another test shares this process's locks until its exec.
async fn wait_for_lock(path: &Path) {
    let start = Instant::now();
    while let Ok(file) = File::open(path)
        && let Err((_, error)) = Flock::lock(file, FlockArg::LockExclusiveNonblock)
    {
        assert!(start.elapsed() < Duration::from_secs(10), "{}: {error}", path.display());
        tokio::task::yield_now().await;
    }
}

/// A job of one pod with this pod template.
pub fn job(epoch: u64, template: &str) -> DesiredAttempt {
    let request = Resources { gpu_milli: 1000, ..Resources::default() };
    DesiredAttempt {
        job: Key::job("default", "train"),
        uid: Uid(0xfeed << 112),
        epoch: Epoch(epoch),
        spec: Arc::new(JobSpec {
            pod_sets: vec![PodSet { name: "main".into(), count: 1, request }],
            backoff_limit: 0,
            grace: DurationMs(5_000),
            ..JobSpec::default()
        }),
        body: format!("\"spec\":{{\"template\":{template}}}").into(),
        claims: vec![PodClaim { pod_set: 0, node: 0, pods: 1 }],
        gpu_model: Some(GpuModel::new("G")),
        requests: vec![request],
        policy: GrantPolicy::default(),
        stop: None,
        is_overdue: false,
        is_stopped_by_queue: false,
        grace: DurationMs(5_000),
        before: PodCounts::default(),
        completed_indexes: "".into(),
        index_failures: IndexFailures::default(),
        children: ChildProgress::default(),
        active_deadline_left: None,
        checkpoint: None,
        data: vec![],
        direct_data: Vec::new(),
        faults: muster_model::FaultCounts::default(),
        quarantined: Vec::new(),
    }
}

/// A pod template of a shell command.
pub fn shell(script: &str) -> String {
    let container = serde_json::json!({"name": "main", "image": "any", "command": ["/bin/sh", "-c", script]});
    serde_json::json!({"spec": {"restartPolicy": "Never", "terminationGracePeriodSeconds": 5, "containers": [container]}}).to_string()
}

/// How an attempt was reported to have ended, if it was.
pub fn outcome(report: Option<&AttemptReport>) -> Option<AttemptOutcome> {
    match &report?.state {
        ReportedState::Ended { outcome, .. } => Some(outcome.clone()),
        ReportedState::Accepted | ReportedState::Running { .. } => None,
    }
}
