//! The client verbs and their dispatch.

use clap::Subcommand;

use super::access::{audit, ca, kubeconfig, secrets};
use super::access::{auth, team, user};
use super::completion;
use super::configuration::export;
use super::data::{checkpoint, dataset, gateway, model, serve, services, store, volume};
use super::fleet::replay::whatif;
use super::fleet::{burst, chaos, cluster, cost, gameday, idle, lost, node, prices, status, top};
use super::follow::{console, curves, describe, events, exec, get, history, logs, queue, ssh, wait, why};
use super::jobs::run::outputs::command as outputs;
use super::jobs::run::{debug, rerun, retry, sbatch};
use super::jobs::{apply, cancel, delete, new, notebook, pipeline, plan};
use super::operate::{replicas, upgrade};
use crate::exit::Exit;

/// Subcommands for clients of a hub.
#[derive(Subcommand)]
pub enum Verb {
    /// Create or update objects to match a file or folder
    Apply(apply::ApplyArgs),
    /// Run a command as a job, print its output and return its exit code
    Run(Box<super::jobs::run::RunArgs>),
    /// Run a batch script of Slurm as a job, on any member
    Sbatch(sbatch::SbatchArgs),
    /// Start or resume JupyterLab as a job, and forward its port
    Notebook(notebook::NotebookArgs),
    /// Run, follow, retry and stop Kubeflow pipelines
    Pipeline(Box<pipeline::PipelineArgs>),
    /// Run the failed indexes of a job again
    Retry(retry::RetryArgs),
    /// Repeat a job with the same code, image and data
    Rerun(Box<rerun::RerunArgs>),
    /// Open a shell with a job's image, code, data and last checkpoint
    Debug(Box<debug::DebugArgs>),
    /// List runs with their cost, values and final metrics
    History(history::HistoryArgs),
    /// Fetch the files that a job's pods wrote to $MUSTER_OUTPUT
    Outputs(outputs::OutputsArgs),
    /// List templates of jobs, or print one as a manifest
    New(new::NewArgs),
    /// Show a job's progress until it ends
    Wait(wait::WaitArgs),
    /// List objects, or show some by name
    Get(get::GetArgs),
    /// Show an object's spec, status and events
    Describe(describe::DescribeArgs),
    /// Print the log of a job or pod
    Logs(logs::LogsArgs),
    /// Run a command in a pod
    Exec(exec::ExecArgs),
    /// Reach a pod with ssh, scp, rsync or an editor
    Ssh(ssh::SshArgs),
    /// Plot the loss and other scalars that jobs have logged
    Curves(curves::CurvesArgs),
    /// Stream a pod's output from now on
    Attach(exec::AttachArgs),
    /// Delete objects and wait until they are gone
    Delete(delete::DeleteArgs),
    /// Stop jobs and delete them
    Cancel(cancel::CancelArgs),
    /// Release a job, or all jobs of a silent member, that you know no longer run
    DeclareLost(lost::LostArgs),
    /// Show where a job would run and at what price, without running it
    #[command(after_help = plan::EXIT_CODES)]
    Plan(plan::PlanArgs),
    /// Explain a job's placement, or why it waits and how to fix that
    Why(why::WhyArgs),
    /// Show waiting jobs in order, with reasons; create, show and stop queues
    Queue(queue::QueueArgs),
    /// Replay the hub's past jobs with other clusters, prices or queues
    #[command(name = "whatif")]
    WhatIf(whatif::WhatIfArgs),
    /// Show members or jobs: GPUs, their use, and cost per hour
    Top(top::TopArgs),
    /// List idle jobs and what their reclaim would save; postpone it, or resume a job
    Idle(idle::IdleArgs),
    /// Show the faults of Nodes; quarantine or release one
    Node(node::NodeArgs),
    /// Serve a language model from Hugging Face or the registry, under OpenAI's API
    Serve(Box<serve::ServeArgs>),
    /// List Services with their serving replicas, traffic and cost
    Services(services::ServicesArgs),
    /// Run a gateway: one address for the Services of all members
    Gateway(gateway::GatewayArgs),
    /// Show the total cost of attempts, and the tokens of language models
    Cost(cost::CostArgs),
    /// Show events, including those of deleted objects
    Events(events::EventsArgs),
    /// Show who changed what, and check that no record is missing or changed
    Audit(audit::AuditArgs),
    /// Import prices from files into a PriceBook
    Prices(prices::PricesArgs),
    /// Add, fetch and remove datasets
    Dataset(dataset::DatasetArgs),
    /// Register, promote and roll back trained models
    Model(model::ModelArgs),
    /// Show what uses the namespace's quota for files, and remove it
    Store(store::StoreArgs),
    /// List the storage that members offer by name
    Volume(volume::VolumeArgs),
    /// Store and restore a job's checkpoints
    Checkpoint(checkpoint::CheckpointArgs),
    /// Show, add, remove or move the hub's replicas
    Replicas(replicas::ReplicasArgs),
    /// Finish an upgrade of the hub, or show its progress
    Upgrade(upgrade::UpgradeArgs),
    /// Print the hub's configuration as manifests, without status and Secrets
    Export(super::requests::hub::HubArgs),
    /// Show hub, members and queue on one screen
    Status(status::StatusArgs),
    /// Open the web console
    Console(console::ConsoleArgs),
    /// Join and manage member clusters
    Cluster(cluster::ClusterArgs),
    /// Manage members that Terraform creates when the queue justifies their price
    Burst(burst::BurstArgs),
    /// Inject faults for a limited time
    Chaos(chaos::ChaosArgs),
    /// Plan, run and evaluate game days
    #[command(name = "gameday")]
    GameDay(gameday::GameDayArgs),
    /// Manage the keys that seal Secrets
    Secrets(secrets::SecretsArgs),
    /// Manage the certificate authority
    Ca(ca::CaArgs),
    /// Print a kubeconfig with a fresh certificate of yours
    Kubeconfig(kubeconfig::KubeconfigArgs),
    /// Issue, list and revoke users' credentials
    User(user::UserArgs),
    /// Give a team a namespace and rights in it
    Team(team::TeamArgs),
    /// Check your identity and rights, or set up single sign-on
    Auth(auth::AuthArgs),
    /// Print completions for a shell
    Completion(completion::CompletionArgs),
}

/// Runs a verb.
pub async fn run(verb: Verb) -> anyhow::Result<Exit> {
    match verb {
        Verb::Apply(args) => Box::pin(apply::run(args)).await,
        Verb::Run(args) => Box::pin(super::jobs::run::run(*args)).await,
        Verb::Sbatch(args) => Box::pin(sbatch::run(args)).await,
        Verb::Retry(args) => Box::pin(retry::run(args)).await,
        Verb::Rerun(args) => Box::pin(rerun::run(*args)).await,
        Verb::Debug(args) => Box::pin(debug::run(*args)).await,
        Verb::History(args) => Box::pin(history::run(args)).await,
        Verb::Outputs(args) => Box::pin(outputs::run(args)).await,
        Verb::New(args) => new::run(args).await,
        Verb::Wait(args) => Box::pin(wait::run(args)).await,
        Verb::Get(args) => get::run(args).await,
        Verb::Describe(args) => describe::run(args).await,
        Verb::Logs(args) => logs::run(args).await,
        Verb::Exec(args) => exec::exec(args).await,
        Verb::Ssh(args) => Box::pin(ssh::run(args)).await,
        Verb::Curves(args) => Box::pin(curves::run(args)).await,
        Verb::Attach(args) => exec::attach(args).await,
        Verb::Delete(args) => delete::run(args).await,
        Verb::Cancel(args) => cancel::run(args).await,
        Verb::DeclareLost(args) => lost::run(args).await,
        Verb::Plan(args) => plan::run(args).await,
        Verb::Why(args) => why::run(args).await,
        Verb::Queue(args) => queue::run(args).await,
        Verb::WhatIf(args) => Box::pin(whatif::run(args)).await,
        Verb::Top(args) => Box::pin(top::run(args)).await,
        Verb::Node(args) => Box::pin(node::run(args)).await,
        Verb::Idle(args) => Box::pin(idle::run(args)).await,
        Verb::Serve(args) => Box::pin(serve::run(*args)).await,
        Verb::Services(args) => Box::pin(services::run(args)).await,
        Verb::Gateway(args) => Box::pin(gateway::run(args)).await,
        Verb::Notebook(args) => Box::pin(notebook::run(args)).await,
        Verb::Console(args) => Box::pin(console::run(args)).await,
        Verb::Cost(args) => cost::run(args).await,
        Verb::Events(args) => events::run(args).await,
        Verb::Audit(args) => audit::run(args).await,
        Verb::Prices(args) => prices::run(args).await,
        Verb::Volume(args) => volume::run(args).await,
        Verb::Store(args) => store::run(args).await,
        Verb::Dataset(args) => dataset::run(args).await,
        Verb::Pipeline(args) => Box::pin(pipeline::run(*args)).await,
        Verb::Model(args) => model::run(args).await,
        Verb::Checkpoint(args) => checkpoint::run(args).await,
        Verb::Replicas(args) => replicas::run(args).await,
        Verb::Upgrade(args) => upgrade::run(args).await,
        Verb::Export(hub) => Box::pin(export::run(hub)).await,
        Verb::Status(args) => status::run(args).await,
        Verb::Cluster(args) => cluster::run(args).await,
        Verb::Burst(args) => burst::run(args).await,
        Verb::Chaos(args) => chaos::run(args).await,
        Verb::GameDay(args) => gameday::run(args).await,
        Verb::Secrets(args) => secrets::run(args).await,
        Verb::Ca(args) => ca::run(args).await,
        Verb::User(args) => user::run(args).await,
        Verb::Team(args) => team::run(args).await,
        Verb::Auth(args) => auth::run(args).await,
        Verb::Kubeconfig(args) => kubeconfig::run(args).await,
        Verb::Completion(args) => completion::run(&args),
    }
}
