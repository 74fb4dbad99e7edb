//! Arguments and exit codes of the benchmark program.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::Context as _;
use clap::{Parser, ValueEnum};

use super::context::{Case, Context};
use super::openb::{Order, Seeds, Trace};
use super::peer::PeerMissing;
use super::report::{Report, Sample, Summary, Target};
use super::{
    admission, against, bulk, chart, checkpoint, console, console_pages, create, disk, echo, failover,
    faults, finished, idle, idle_agent, keep, kube, ledger, list, machine, memory, million, openb, pipeline,
    placement, quota, replan, restart_all, restore, scrape, serving, spot, spread, storm, submit, table,
    throughput, transfer_all,
};

/// Benchmarks Muster against comparable systems (peers).
///
/// Exit codes: 0 measured, 1 a target was missed with --gate, 64 usage, 69 a peer is missing, 70 a run failed.
#[derive(Parser)]
#[command(name = "cargo xtask bench", bin_name = "cargo xtask bench", max_term_width = 110)]
struct Arguments {
    /// Benchmark to run
    #[arg(default_value = "create")]
    name: Name,
    /// Write the figures as JSON
    #[arg(long, value_name = "FILE")]
    json: Option<PathBuf>,
    /// Draw each figure that has a peer as an SVG file in this folder
    #[arg(long, value_name = "DIR", conflicts_with = "against")]
    charts: Option<PathBuf>,
    /// Number of runs per case; the median is used
    #[arg(long, value_name = "N", default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..))]
    runs: u32,
    /// A few operations of each kind, to see that it works; without peers unless --kube-root is given
    #[arg(long)]
    smoke: bool,
    /// With `serving`: measure a member that is a real cluster
    #[arg(long)]
    kube: bool,
    /// Folder with philly.csv and openb_pod_list_default.csv (`quota`), v100_9zones_2023_avail_price.csv (`spot`),
    /// fault_trace.json (`faults`), or genai_pod_gpu_duty_cycle.tar.gz (`idle`)
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// Only this case (`kube`, `quota`, `forecast` and `serving`)
    #[arg(long)]
    case: Option<Case>,
    /// Folder with kube-apiserver, etcd and hey [default: one in the user's cache, built by e2e/kube/build with Go]
    #[arg(long, value_name = "DIR")]
    kube_root: Option<PathBuf>,
    /// The trace's Nodes (`openb` only; without files a made-up trace is replayed)
    #[arg(long, value_name = "CSV", requires = "pods")]
    nodes: Option<PathBuf>,
    /// The trace's pods (`openb` only)
    #[arg(long, value_name = "CSV", requires = "nodes")]
    pods: Option<PathBuf>,
    /// The trace's seeds, the last one included (`openb` only)
    #[arg(long, value_name = "A..B", default_value = "42..51")]
    seeds: Seeds,
    /// Place all arrived pods as one queue (`openb` only)
    #[arg(long)]
    queue_aware: bool,
    /// Run this build and that of a commit in turns; the commit's figures appear as the peer's
    // xtask builds the commit, and passes the folder of its executables.
    #[arg(long, value_name = "COMMIT", conflicts_with = "nodes")]
    against: Option<PathBuf>,
    /// Fail if a target was missed, or if a figure is worse than with --against
    #[arg(long)]
    gate: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Name {
    /// Jobs created per second and how long one takes, at 1, 32 and 256 clients
    Create,
    /// The time that a security label, a quota and ten policies add to a create
    Admission,
    /// `muster apply -f` and `delete -f` with 3,000 Jobs, beside kubectl
    Bulk,
    /// Jobs of one pod per second, from submission to completion, on 100 and 500 simulated members
    Throughput,
    /// Creates, memory, commands, a backup, a whole list and a failover with a million waiting Jobs
    Million,
    /// 10,000 members that connect at once
    Storm,
    /// A list of 30,000 Jobs, as JSON and as Table
    List,
    /// Bytes of memory per job, POSTed and applied by kubectl
    Memory,
    /// Peak disk use of a replica during an hour's worth of updates
    Disk,
    /// From SIGKILL of the leader to the next acknowledged write
    Failover,
    /// From SIGKILL of all replicas to the first acknowledged write
    RestartAll,
    /// From `muster restore` to the first new job, with 100,000 jobs and 1 GiB of files
    Restore,
    /// From POST to the job's own process
    SubmitToRun,
    /// The time that keeping changed files adds to a job that wrote none
    Keep,
    /// CPU of an agent at rest with 2,000 and 20,000 finished pods
    IdleAgent,
    /// Memory and read time of finished jobs, in memory and on disk
    Finished,
    /// Decisions per second of the placement engine alone
    Placement,
    /// A ledger of a million attempts, added up
    Ledger,
    /// GPUs allocated on Alibaba's trace of 2023, beside FGD: one line of JSON per seed
    Openb,
    /// Time to replan after a new job or freed capacity on one member, with 100,000 jobs queued
    Replan,
    /// One Job on many members: 200 pods against the ideal schedule, and 100,000 on 100 simulated members
    Spread,
    /// Pipelines: the time between two steps, loops of 1,000 and 10,000, and the bill beside greedy placement and the optimum
    Pipeline,
    /// Queues: the admission rate beside Kueue, a million waiting jobs, fairness, and traces
    Quota,
    /// The bill of a job with a deadline on spot traces, beside Uniform Progress, greedy and the optimum
    Spot,
    /// Interruptions on a trace of GPU faults, beside a hub without records; hangs and crashing jobs
    Faults,
    /// Members that are real clusters, beside MultiKueue: one Job, hundreds, and a cluster that is cut off. Not part of `all`
    Kube,
    /// Files to and from an S3 server, beside rclone, and the hub while its store is saturated. Not part of `all`
    Transfer,
    /// A checkpoint folder on both kinds of member, beside rclone. Not part of `all`
    Checkpoint,
    /// Images on a plain machine, beside Nomad, a kubelet and containerd. Not part of `all`
    Containers,
    /// A start on a Slurm site beside sbatch, and the agent at rest with 1,000 jobs. Not part of `all`
    Slurm,
    /// Uploads before and during the background verification of packs
    Verify,
    /// Idle reclaim: its delay, healthy jobs that it spares, a replay of duty cycles, and the leader's CPU at 16,000 GPUs
    Idle,
    /// Time of a scrape with 16,000 GPUs and 200,000 jobs
    Scrape,
    /// The console's routes with 200,000 jobs and 500 members, and 100 viewers
    Console,
    /// Start estimates on every trace in --data, a replay of a real run, and `why` with 100,000 waiting jobs
    Forecast,
    /// The gateway's rate and added latency, beside direct requests and HAProxy
    Serving,
    /// All benchmarks, in sequence
    All,
    /// The HTTP stack without a hub (started by `create`)
    #[value(hide = true)]
    EchoServer,
    /// A replica behind the gateway (started by `serving` and by tests)
    #[value(hide = true)]
    ReplicaServer,
}

struct Bench {
    name: &'static str,
    measure: fn(&Context) -> anyhow::Result<Vec<Sample>>,
    targets: fn(&Summary) -> Vec<Target>,
}

impl Name {
    fn benches(self) -> Vec<Bench> {
        let bench = |name, measure, targets| vec![Bench { name, measure, targets }];
        match self {
            Name::Create => bench("create", create::measure, create::targets),
            Name::Admission => bench("admission", admission::measure, admission::targets),
            Name::Bulk => bench("bulk", bulk::measure, bulk::targets),
            Name::Throughput => bench("throughput", throughput::measure, throughput::targets),
            Name::Million => bench("million", million::measure, million::targets),
            Name::Storm => bench("storm", storm::measure, storm::targets),
            Name::List => bench("list", list::measure, list::targets),
            Name::Memory => bench("memory", memory::measure, memory::targets),
            Name::Disk => bench("disk", disk::measure, disk::targets),
            Name::Failover => bench("failover", failover::measure, failover::targets),
            Name::RestartAll => bench("restart-all", restart_all::measure, restart_all::targets),
            Name::Restore => bench("restore", restore::measure, restore::targets),
            Name::Keep => bench("keep", keep::measure, keep::targets),
            Name::SubmitToRun => bench("submit-to-run", submit::measure, submit::targets),
            Name::IdleAgent => bench("idle-agent", idle_agent::measure, idle_agent::targets),
            Name::Finished => bench("finished", finished::measure, |_| Vec::new()),
            Name::Placement => bench("placement", placement::measure, placement::targets),
            Name::Ledger => bench("ledger", ledger::measure, ledger::targets),
            Name::Openb => bench("openb", openb::measure, openb::targets),
            Name::Replan => bench("replan", replan::measure, replan::targets),
            Name::Spread => bench("spread", spread::measure, spread::targets),
            Name::Pipeline => bench("pipeline", pipeline::measure, pipeline::targets),
            Name::Quota => bench("quota", quota::measure, quota::targets),
            Name::Spot => bench("spot", spot::measure, spot::targets),
            Name::Faults => bench("faults", faults::measure, faults::targets),
            Name::Kube => bench("kube", kube::measure, kube::targets),
            Name::Transfer => bench("transfer", transfer_all::measure, transfer_all::targets),
            Name::Checkpoint => bench("checkpoint", checkpoint::measure, checkpoint::targets),
            Name::Containers => bench("containers", super::containers::measure, super::containers::targets),
            Name::Slurm => bench("slurm", super::slurm::measure, super::slurm::targets),
            Name::Verify => bench("verify", super::verify::measure, super::verify::targets),
            Name::Idle => bench("idle", idle::measure, idle::targets),
            Name::Scrape => bench("scrape", scrape::measure, scrape::targets),
            Name::Forecast => bench("forecast", super::forecast::measure, super::forecast::targets),
            Name::Serving => bench("serving", serving::measure, serving::targets),
            Name::Console => {
                let mut both = bench("console", console::measure, console::targets);
                both.extend(bench("console-pages", console_pages::measure, console_pages::targets));
                both
            }
            Name::All => {
                let all = Name::value_variants().iter().filter(|name| {
                    !matches!(
                        name,
                        Name::All
                            | Name::EchoServer
                            | Name::Kube
                            | Name::Transfer
                            | Name::Checkpoint
                            | Name::Containers
                            | Name::Slurm
                    )
                });
                all.flat_map(|name| name.benches()).collect()
            }
            Name::EchoServer | Name::ReplicaServer => Vec::new(),
        }
    }
}

/// Entry point of the benchmark program.
pub fn main() -> ExitCode {
    let arguments = match Arguments::try_parse() {
        Ok(arguments) => arguments,
        Err(error) => {
            let _ = error.print();
            return ExitCode::from(if error.use_stderr() { 64 } else { 0 });
        }
    };
    if rustls::crypto::aws_lc_rs::default_provider().install_default().is_err() {
        eprintln!("error: another TLS provider was installed first");
        return ExitCode::from(70);
    }
    match run(&arguments) {
        Ok(missed) => ExitCode::from(u8::from(missed && arguments.gate)),
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::from(if error.is::<PeerMissing>() { 69 } else { 70 })
        }
    }
}

/// Runs the benchmarks and returns whether a target was missed.
fn run(arguments: &Arguments) -> anyhow::Result<bool> {
    if arguments.name == Name::EchoServer {
        echo::serve()?;
        return Ok(false);
    }
    if arguments.name == Name::ReplicaServer {
        return crate::local::web::serve().map(|()| false);
    }
    if let Some(missing) = arguments.data.as_ref().filter(|dir| !dir.is_dir()) {
        anyhow::bail!("--data {}: no such folder", missing.display());
    }
    if let (Name::Openb, Some(nodes), Some(pods)) = (arguments.name, &arguments.nodes, &arguments.pods) {
        return replay_trace(arguments, nodes, pods);
    }
    machine::raise_open_files()?;
    let mut context =
        Context::new(arguments.runs, arguments.smoke, arguments.case, arguments.kube_root.clone())?;
    context.data.clone_from(&arguments.data);
    context.on_cluster = arguments.kube;
    let reports = match &arguments.against {
        Some(other) => compare(arguments, other)?,
        None => {
            arguments.name.benches().iter().map(|bench| measure(bench, &context)).collect::<Result<_, _>>()?
        }
    };
    if let Some(file) = &arguments.json {
        let text = match reports.as_slice() {
            [one] => serde_json::to_string_pretty(one),
            all => serde_json::to_string_pretty(all),
        }?;
        std::fs::write(file, text + "\n").with_context(|| format!("--json {}", file.display()))?;
    }
    if let Some(folder) = &arguments.charts {
        reports.iter().try_for_each(|report| chart::write(report, folder))?;
    }
    Ok(reports.iter().flat_map(|report| &report.targets).any(|target| !target.met))
}

/// Compares each named benchmark with the build in the folder `other`.
fn compare(arguments: &Arguments, other: &Path) -> anyhow::Result<Vec<Report>> {
    let case =
        arguments.case.and_then(|case| case.to_possible_value()).map(|case| PathBuf::from(case.get_name()));
    let mut flags: Vec<OsString> = Vec::from_iter(arguments.smoke.then(|| "--smoke".into()));
    for (flag, value) in
        [("--data", &arguments.data), ("--kube-root", &arguments.kube_root), ("--case", &case)]
    {
        flags.extend(value.iter().flat_map(|value| [flag.into(), value.into()]));
    }
    let mut reports = Vec::new();
    // A benchmark without a name of its own runs as a part of the one before it.
    for bench in arguments.name.benches().iter().filter(|bench| Name::from_str(bench.name, false).is_ok()) {
        let report = against::compare(bench.name, other, arguments.runs, &flags)?;
        eprintln!("{}peer: {}", table::render(&report), other.display());
        reports.push(report);
    }
    Ok(reports)
}

/// Prints one line as each seed finishes and returns whether a target was missed.
fn replay_trace(arguments: &Arguments, nodes: &Path, pods: &Path) -> anyhow::Result<bool> {
    let trace = Trace::read(nodes, pods)?;
    let order = if arguments.queue_aware { Order::QueueAware } else { Order::Arrival };
    let mut samples = Vec::new();
    for seed in arguments.seeds.0.clone() {
        let line = openb::run(&trace, seed, order);
        println!("{}", serde_json::to_string(&line)?);
        samples.extend(openb::samples(&line, order));
    }
    let summary = Summary::of(&samples);
    let targets = openb::published(&summary, order);
    let report = Report::new("openb", samples, summary, targets);
    eprintln!("{}", table::render(&report));
    if let Some(file) = &arguments.json {
        let text = serde_json::to_string_pretty(&report)? + "\n";
        std::fs::write(file, text).with_context(|| format!("--json {}", file.display()))?;
    }
    Ok(report.targets.iter().any(|target| !target.met))
}

fn measure(bench: &Bench, context: &Context) -> anyhow::Result<Report> {
    let samples = (bench.measure)(context).with_context(|| format!("bench {}", bench.name))?;
    let summary = Summary::of(&samples);
    // A smoke run only shows that the benchmark works, so no targets apply.
    let targets = if context.smoke { Vec::new() } else { (bench.targets)(&summary) };
    let report = Report::new(bench.name, samples, summary, targets);
    eprintln!("{}", table::render(&report));
    Ok(report)
}
