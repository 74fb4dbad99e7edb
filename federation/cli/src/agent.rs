//! `muster agent` and `muster shim`: the member's side.

use std::net::SocketAddr;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::ExitCode;
use std::time::Duration;

use anyhow::Context;
use clap::{Args, Subcommand};
use muster_backend::{BackendError, PodId};
use muster_backend_kubernetes::fence::{self, PodKey, Sidecar};
use muster_backend_kubernetes::{Access, ConnectError};
use muster_backend_process::ShimCommand;
use muster_member_agent::{
    AgentConfig, BadFlag, Cloud, GuardCommand, JoinInfo, LeaseLost, MetadataConfig, OnShutdown, Refused,
    UnusableFolder,
};
use muster_model::{UseReport, variable};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;
use tracing::Instrument;

use crate::exit::{Exit, Failure};
use crate::notices::{self, NoticesArgs};
use crate::up::MemberEntry;
use crate::verbs::print::screen;
use crate::verbs::{parse_duration, typed_yaml};
use crate::{installation, logging, parent};

#[derive(Args)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub struct AgentCommand {
    #[command(subcommand)]
    part: Option<Part>,
    #[command(flatten)]
    agent: Option<AgentArgs>,
}

#[derive(Subcommand)]
enum Part {
    /// Taint this machine's Node when its cloud announces the end of the spot machine
    Notices(NoticesArgs),
    /// Make this executable's folder a service, as standard input describes it
    #[command(hide = true)]
    Install,
    /// Stop the service of this executable's folder, and delete both
    #[command(hide = true)]
    Uninstall,
}

/// Run the agent of one member cluster
#[derive(Args, Clone)]
pub struct AgentArgs {
    /// Name of the member in the federation
    #[arg(long)]
    name: String,
    /// Hub URL to join on the first start: https://HOST:PORT; separate several with commas
    #[arg(long, value_name = "URL")]
    join: Option<String>,
    /// One-time join token; prefer the environment variable, which other users cannot see
    #[arg(long, env = variable::JOIN_TOKEN, hide_env_values = true)]
    token: Option<String>,
    /// How long to try to join while no hub answers
    #[arg(long, value_name = "DURATION", value_parser = parse_duration)]
    join_patience: Option<Duration>,
    /// Fingerprint of the hub's certificate authority: sha256:HEX
    #[arg(long, value_name = "PIN")]
    ca_pin: Option<String>,
    /// State folder [default: ~/.local/share/muster/agent/NAME]
    #[arg(long, value_name = "DIR")]
    state: Option<PathBuf>,
    /// Description of the member and its resources: one entry of a members file, as YAML or JSON
    #[arg(long, value_name = "FILE")]
    members_entry: Option<PathBuf>,
    /// Run pods in their images, as `images: true` in the entry does
    #[arg(long)]
    images: bool,
    /// Run pods through the Slurm of this login node, as `backend: slurm` in the entry does
    #[arg(long, conflicts_with = "images")]
    slurm: bool,
    /// Kubeconfig for the cluster of a kubernetes member [default: KUBECONFIG, ~/.kube/config, or the cluster it runs
    /// in]
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// Namespaces that jobs may use on a Slurm site, or on a cluster with no rights in the others; separate several with
    /// commas
    #[arg(long, value_name = "NAMESPACE", value_delimiter = ',')]
    namespaces: Vec<String>,
    /// Agent ports of the hub, HOST:PORT; those learned at the join if not given
    #[arg(long, value_name = "HOST:PORT", value_delimiter = ',')]
    hub: Vec<String>,
    /// Name of this agent's Pod, if several agents share the state folder; a Lease in their namespace elects the active
    /// one
    #[arg(long, value_name = "POD", conflicts_with = "detach")]
    replica: Option<String>,
    /// Read this machine's spot notices from its cloud: aws, gcp or azure
    #[arg(long, value_name = "CLOUD")]
    spot_notices: Option<Cloud>,
    /// Address of the metadata service that has the notices [default: the cloud's]
    #[arg(long, value_name = "URL", env = variable::METADATA_URL)]
    metadata_url: Option<reqwest::Url>,
    /// Preemption notice that the machine has requested from Google Cloud, such as 120s [default: 30s]
    #[arg(long, value_name = "DURATION", value_parser = parse_duration, requires = "spot_notices")]
    notice_period: Option<Duration>,
    /// Time between two samples of GPU use, at most 10m
    #[arg(long, value_name = "DURATION", value_parser = sample_interval)]
    #[arg(env = variable::GPU_SAMPLE_INTERVAL, default_value = "30s")]
    gpu_sample_interval: Duration,
    /// Address at which to serve /metrics for Prometheus, without authentication: IP:PORT
    #[arg(long, value_name = "IP:PORT", conflicts_with = "group")]
    metrics_address: Option<SocketAddr>,
    /// File that gets the Unix time whenever the hub acknowledges a heartbeat, for watchdogs
    #[arg(long, value_name = "FILE")]
    contact_file: Option<PathBuf>,
    /// File with the current join token; the agent exits when that changes, so that its next start joins again
    #[arg(long, value_name = "FILE", env = variable::JOIN_TOKEN_FILE)]
    token_file: Option<PathBuf>,
    /// Docker configuration that pulls the helpers' image; it is copied into the namespaces of jobs
    #[arg(long, value_name = "FILE")]
    pull_secret: Option<PathBuf>,
    /// Run in the background
    #[arg(long)]
    detach: bool,
    /// File to write the process id to
    #[arg(long, value_name = "FILE")]
    pid_file: Option<PathBuf>,
    /// Exit when standard input closes
    #[arg(long, hide = true)]
    with_parent: bool,
    /// Stop the pods that an earlier agent of this folder left running, then exit
    #[arg(long, hide = true)]
    farewell: bool,
    /// Run the agents of these members in one process. Each has the folder NAME and the entry NAME.json below --state
    #[arg(long, hide = true, value_delimiter = ',', requires = "state")]
    group: Vec<String>,
}

/// Supervise one pod
#[derive(Args)]
pub struct ShimArgs {
    /// The pod's folder
    #[arg(long)]
    pub dir: PathBuf,
    /// Run an additional command in a running pod
    #[arg(long)]
    pub enter: bool,
    /// Become the container that this descriptor describes
    #[arg(long, value_name = "FD")]
    pub contain: Option<i32>,
    /// Play this role on a compute node of Slurm
    #[arg(long, value_name = "ROLE")]
    pub slurm: Option<String>,
}

/// Runs the shim of one pod, or an additional command in that pod.
pub fn shim(args: &ShimArgs) -> ExitCode {
    if let Some(order) = args.contain {
        return muster_shim::contain(order);
    }
    if let Some(role) = &args.slurm {
        // A keeper runs its pods' probes, whose client would panic without a provider.
        let _is_first = rustls::crypto::aws_lc_rs::default_provider().install_default();
        return muster_backend_slurm::run_on_node(role, &args.dir);
    }
    let part = if args.enter { muster_shim::enter } else { muster_shim::run };
    part(&args.dir)
}

/// Enforce the fence deadline of one Pod
#[derive(Args)]
pub struct FenceArgs {
    /// Report through the exit code whether the Pod has a deadline, then exit
    #[arg(long)]
    is_ready: bool,
    /// The Pod's id
    #[arg(long, value_parser = pod_id, required_unless_present = "is_ready")]
    pod: Option<PodId>,
    /// Address of the agent, IP:PORT
    #[arg(long, required_unless_present = "is_ready")]
    agent: Option<SocketAddr>,
    /// Milliseconds between SIGTERM and SIGKILL
    #[arg(long, default_value_t = 0)]
    grace_ms: u64,
    /// Fence key of this Pod
    #[arg(long, env = variable::FENCE_KEY, hide_env_values = true, required_unless_present = "is_ready")]
    key: Option<String>,
}

fn sample_interval(text: &str) -> Result<Duration, String> {
    let interval = parse_duration(text)?;
    if interval > Duration::from_millis(UseReport::INTERVAL_MAX.0) {
        return Err(format!("choose at most {}", UseReport::INTERVAL_MAX.short()));
    }
    Ok(interval)
}

fn pod_id(text: &str) -> Result<PodId, String> {
    PodId::parse(text).ok_or_else(|| "lower-case letters, digits and '-' are allowed".to_owned())
}

/// Runs the sidecar of a fenced Pod, without an async runtime.
pub fn fence(args: FenceArgs) -> ExitCode {
    let folder = PathBuf::from(fence::FOLDER);
    let FenceArgs { pod: Some(pod), agent: Some(agent), key: Some(key), is_ready: false, grace_ms } = args
    else {
        return if fence::is_ready(&folder) { ExitCode::SUCCESS } else { ExitCode::FAILURE };
    };
    match PodKey::parse(&key) {
        Ok(key) => {
            fence::run(Sidecar { pod, key, agent, grace_ms, folder, last_words: fence::LAST_WORDS.into() })
        }
        Err(error) => {
            screen::warn(&format!("muster fence: MUSTER_FENCE_KEY: {error}"));
            ExitCode::from(64)
        }
    }
}

/// Runs the agent, or the part that the command names, until shutdown.
pub async fn run(command: AgentCommand) -> anyhow::Result<Exit> {
    match (command.part, command.agent) {
        (Some(Part::Notices(args)), _) => notices::run(args).await,
        (Some(Part::Install), _) => installation::install().await,
        (Some(Part::Uninstall), _) => installation::uninstall().await,
        (None, Some(args)) => run_agent(args).await,
        (None, None) => Err(Failure::usage("--name is needed").into()),
    }
}

async fn run_agent(args: AgentArgs) -> anyhow::Result<Exit> {
    if args.detach {
        return detach(&args);
    }
    logging::start();
    if let Some(path) = &args.pid_file {
        std::fs::write(path, format!("{}\n", std::process::id()))
            .map_err(|error| Failure::usage(format!("--pid-file {}: {error}", path.display())))?;
    }
    let cancel = parent::shutdown_token()?;
    if args.farewell {
        cancel.cancel();
    }
    if let Some((file, token)) = args.token_file.clone().zip(args.token.clone()) {
        tokio::spawn(stop_for_new_token(file, token, cancel.clone()));
    }
    tokio::select! {
        ended = serve(&args, cancel) => ended?,
        // Drop the agent without stopping its pods: they keep running under their shims, and the next agent adopts
        // them.
        () = parent::parent_gone(args.with_parent) => {}
    }
    Ok(Exit::Done)
}

/// A changed Secret restarts no Pod.
async fn stop_for_new_token(file: PathBuf, token: String, cancel: CancellationToken) {
    loop {
        tokio::time::sleep(std::time::Duration::from_secs(2)).await;
        if tokio::fs::read_to_string(&file).await.is_ok_and(|now| now.trim() != token.trim()) {
            tracing::info!("there is a new join token; stopping, so that the next start uses it");
            return cancel.cancel();
        }
    }
}

/// Runs the member's agent, or those of a group until one fails.
async fn serve(args: &AgentArgs, cancel: CancellationToken) -> anyhow::Result<()> {
    let restart = parent::restart_token(cancel.clone())?;
    let Some(folder) = args.state.as_ref().filter(|_| !args.group.is_empty()) else {
        return match muster_member_agent::run(config(args, &restart)?, cancel.clone()).await {
            Err(error) if error.is::<LeaseLost>() && !cancel.is_cancelled() => become_standby(),
            ended => ended.map_err(with_code),
        };
    };
    let mut agents = JoinSet::new();
    for name in &args.group {
        let member = AgentArgs {
            name: name.clone(),
            state: Some(folder.join(name)),
            members_entry: Some(folder.join(format!("{name}.json"))),
            token: std::env::var(parent::token_variable(name)).ok(),
            ..args.clone()
        };
        let agent = muster_member_agent::run(config(&member, &restart)?, cancel.clone());
        agents.spawn(agent.instrument(tracing::info_span!("member", member = name)));
    }
    while let Some(ended) = agents.join_next().await {
        ended?.map_err(with_code)?;
    }
    Ok(())
}

/// Starts this program again in the same process, where it waits for the Lease. Like an exit, that ends all threads and
/// closes all files, but Kubernetes counts no crash and adds no back-off.
fn become_standby() -> anyhow::Result<()> {
    let exe = std::env::current_exe().context("this executable's own path")?;
    let error = std::process::Command::new(exe).args(std::env::args_os().skip(1)).exec();
    Err(error).context("agent: start again as a standby")
}

/// Attaches the matching exit code to a startup error.
fn with_code(error: anyhow::Error) -> anyhow::Error {
    if error.is::<UnusableFolder>() {
        return Failure::state(format!("agent: {error:#}")).into();
    }
    if matches!(error.downcast_ref(), Some(BackendError::NoImages(_) | BackendError::NoSlurm(_))) {
        return Failure::input(format!("agent: {error:#}")).into();
    }
    if error.is::<BadFlag>() {
        return Failure::usage(format!("agent: {error:#}")).into();
    }
    if matches!(error.downcast_ref(), Some(error) if !matches!(error, ConnectError::State(_))) {
        return Failure::input(format!("agent: --kubeconfig: {error:#}")).into();
    }
    if error.is::<Refused>() {
        return Failure::credential(format!("agent: {error:#}")).into();
    }
    error.context("agent")
}

fn config(args: &AgentArgs, restart: &CancellationToken) -> anyhow::Result<AgentConfig> {
    let entry = entry(args)?;
    let state = match &args.state {
        Some(state) => state.clone(),
        None => default_state(&args.name)?,
    };
    let join = match (&args.join, &args.token, &args.ca_pin) {
        (Some(url), Some(token), Some(pin)) => Some(JoinInfo {
            url: url.clone(),
            token: token.clone(),
            ca_pin: pin.clone(),
            patience: args.join_patience.unwrap_or_default(),
        }),
        (Some(_), Some(_), None) => {
            return Err(Failure::usage("--ca-pin is needed to join; `muster cluster join` prints it").into());
        }
        // No token means a restart: the agent uses its stored identity, or reports that it has none.
        _ => None,
    };
    let exe = std::env::current_exe().context("this executable's own path")?;
    let mut guard = vec!["guard".into(), "agent".into(), "--state".into(), state.clone().into_os_string()];
    if !args.hub.is_empty() {
        guard.extend(["--hub".into(), args.hub.join(",").into()]);
    }
    let context = entry.as_ref().and_then(|entry| entry.context.clone());
    let is_cluster = entry.as_ref().is_some_and(MemberEntry::is_cluster);
    if is_cluster && args.spot_notices.is_some() {
        let advice = "a cluster has many machines; run `muster agent notices` on each of its spot Nodes";
        return Err(Failure::usage(format!("--spot-notices: {advice}")).into());
    }
    // The pods of a cluster or a Slurm site outlive its agent, which may be replaced at any time. Stopping a whole federation stops its jobs
    // too.
    let outlives_agent = is_cluster || entry.as_ref().is_some_and(MemberEntry::is_slurm_site);
    let on_shutdown =
        if outlives_agent && !args.with_parent { OnShutdown::LeavePods } else { OnShutdown::StopPods };
    let cloud =
        args.spot_notices.map(|cloud| notices::with_notice_period(cloud, args.notice_period)).transpose()?;
    let mut settings = entry.as_ref().map(MemberEntry::settings).transpose()?.unwrap_or_default();
    settings.kubernetes.namespaces = args.namespaces.clone();
    settings.kubernetes.pull_secret = args.pull_secret.clone();
    Ok(AgentConfig {
        name: args.name.clone(),
        state,
        access: Access { kubeconfig: args.kubeconfig.clone(), context },
        on_shutdown,
        restart: restart.clone(),
        replica: args.replica.clone(),
        settings,
        uid_range: entry.as_ref().and_then(|entry| entry.uid_range),
        entry: entry.map(|entry| entry.to_agent()).transpose()?,
        join,
        hub_addresses: args.hub.clone(),
        nvml: None,
        contact_file: args.contact_file.clone(),
        metrics_address: args.metrics_address,
        gpu_sample_interval: args.gpu_sample_interval,
        spot_notices: cloud.map(|cloud| MetadataConfig { cloud, url: args.metadata_url.clone() }),
        guard: GuardCommand { program: exe.clone(), args: guard },
        shim: ShimCommand { program: exe, args: vec!["shim".into()] },
    })
}

fn entry(args: &AgentArgs) -> Result<Option<MemberEntry>, Failure> {
    let mut entry = args.members_entry.as_deref().map(read_entry).transpose()?;
    if args.slurm {
        let entry = entry.get_or_insert_with(|| MemberEntry::of_slurm_site(&args.name));
        muster_model::Backend::Slurm.word().clone_into(&mut entry.backend);
    }
    if let Some(site) = entry.as_mut().filter(|entry| entry.is_slurm_site()) {
        site.add_namespaces(&args.namespaces);
    }
    if !args.images {
        return Ok(entry);
    }
    let mut entry = entry.unwrap_or_else(|| MemberEntry::of_machine(&args.name, &args.name));
    entry.images.get_or_insert_default();
    Ok(Some(entry))
}

/// Reads a file that holds one entry of a members file.
pub fn read_entry(path: &std::path::Path) -> Result<MemberEntry, Failure> {
    let bad = |reason: String| Failure::input(format!("--members-entry {}: {reason}", path.display()));
    let text = std::fs::read_to_string(path).map_err(|error| bad(error.to_string()))?;
    typed_yaml(&text).map_err(bad)
}

fn default_state(name: &str) -> anyhow::Result<PathBuf> {
    let home = std::env::var_os("HOME").ok_or_else(|| Failure::usage("no home folder: give --state DIR"))?;
    Ok(PathBuf::from(home).join(".local/share/muster/agent").join(name))
}

/// Starts the same command again in a session of its own, with the token in its environment and its log in the state folder.
fn detach(args: &AgentArgs) -> anyhow::Result<Exit> {
    // Report command line errors here, before output goes to the log.
    let state = config(args, &CancellationToken::new())?.state;
    let unusable = |error: std::io::Error| {
        Failure::state(format!("state folder {}: {error}; choose another with --state", state.display()))
    };
    std::fs::create_dir_all(&state).map_err(unusable)?;
    let log = std::fs::OpenOptions::new().create(true).append(true).open(state.join("agent.log"));
    let log = log.map_err(unusable)?;
    let mut command = std::process::Command::new(std::env::current_exe()?);
    let mut rest = std::env::args_os().skip(1);
    while let Some(arg) = rest.next() {
        match arg.to_str() {
            Some("--detach") => {}
            Some("--token") => drop(rest.next()),
            Some(joined) if joined.starts_with("--token=") => {}
            _ => drop(command.arg(arg)),
        }
    }
    if let Some(token) = &args.token {
        command.env(variable::JOIN_TOKEN, token);
    }
    command.stdin(std::process::Stdio::null()).stdout(log.try_clone()?).stderr(log).process_group(0);
    let child = command.spawn().context("cannot start in the background")?;
    let log = state.join("agent.log");
    let (name, pid) = (&args.name, child.id());
    screen::print(&format!(
        "agent {name} runs in the background as process {pid}; log: {}\n",
        log.display()
    ))?;
    Ok(Exit::Done)
}
