//! Variables.

// In pods

/// The job, as `NAMESPACE/NAME`.
pub const JOB: &str = "MUSTER_JOB";
/// The epoch of the attempt. A later attempt has a higher one.
pub const EPOCH: &str = "MUSTER_EPOCH";
/// The path of the working folder.
pub const WORKDIR: &str = "MUSTER_WORKDIR";
/// The path of the folder for outputs.
pub const OUTPUT: &str = "MUSTER_OUTPUT";
/// The path of the namespace's cache.
pub const CACHE: &str = "MUSTER_CACHE";
/// The path at which a setup script gets a Python environment of its own.
pub const VENV: &str = "MUSTER_VENV";
/// Begins the variable with the path of each input.
pub const INPUT_PREFIX: &str = "MUSTER_INPUT_";
/// Begins the variable with the path of each dataset.
pub const DATASET_PREFIX: &str = "MUSTER_DATASET_";
/// Begins the variable with the path of each model.
pub const MODEL_PREFIX: &str = "MUSTER_MODEL_";
/// Begins the variable with the path of each volume that the job's annotation names.
pub const VOLUME_PREFIX: &str = "MUSTER_VOLUME_";
/// If a replica sets a variable such as `MUSTER_PORT_8080`, it gets the port that stands for that one.
pub const PORT_PREFIX: &str = "MUSTER_PORT_";
/// The UUIDs of the pod's real GPUs on a process member, separated by commas.
pub const GPU_UUIDS: &str = "MUSTER_GPU_UUIDS";
/// The id of the pod's allocation on a Slurm member.
pub const SLURM_JOB_ID: &str = "MUSTER_SLURM_JOB_ID";
/// The Node that a health check examines.
pub const NODE: &str = "MUSTER_NODE";

// With hub access

/// The URLs at which the pod reaches the hub, separated by commas.
pub const HUB_URLS: &str = "MUSTER_HUB_URLS";
/// The certificates of the hub's authorities, in PEM.
pub const HUB_CA: &str = "MUSTER_HUB_CA";
/// The token of the attempt. `muster` prefers it to `KUBECONFIG`.
pub const HUB_TOKEN: &str = "MUSTER_HUB_TOKEN";
/// The folder with the command `muster`. It comes first in `PATH`.
pub const BIN: &str = "MUSTER_BIN";

// In gangs

/// The number of this pod.
pub const RANK: &str = "MUSTER_RANK";
/// The number of pods.
pub const WORLD_SIZE: &str = "MUSTER_WORLD_SIZE";
/// Always 0, because each pod counts as a machine.
pub const LOCAL_RANK: &str = "MUSTER_LOCAL_RANK";
/// Always 1, because each pod counts as a machine.
pub const LOCAL_WORLD_SIZE: &str = "MUSTER_LOCAL_WORLD_SIZE";
/// The address of rank 0.
pub const MASTER_ADDR: &str = "MUSTER_MASTER_ADDR";
/// The port of rank 0.
pub const MASTER_PORT: &str = "MUSTER_MASTER_PORT";
/// `ADDR:PORT` of up to 256 ranks, in order.
pub const PEERS: &str = "MUSTER_PEERS";
/// With `--launcher`, the path of a file that has one line `HOST slots=N` for each pod.
pub const HOSTFILE: &str = "MUSTER_HOSTFILE";
/// With `--launcher`, the path of a program that takes `HOST COMMAND` like `ssh`, and reaches only the job's pods.
pub const RSH: &str = "MUSTER_RSH";

// For checkpoints

/// The absolute path of the checkpoint folder.
pub const CHECKPOINT_DIR: &str = "MUSTER_CHECKPOINT_DIR";
/// The place where `muster checkpoint` keeps the job's checkpoints.
pub const CHECKPOINT_PATH: &str = "MUSTER_CHECKPOINT_PATH";
/// The place for a job whose usual one belongs to another kind.
pub const CHECKPOINT_KIND_PATH: &str = "MUSTER_CHECKPOINT_KIND_PATH";
/// The seconds between two checkpoints that the job has declared.
pub const CHECKPOINT_INTERVAL: &str = "MUSTER_CHECKPOINT_INTERVAL";
/// The name of the restored checkpoint, for the command of `muster checkpoint resume`.
pub const CHECKPOINT_LAST: &str = "MUSTER_CHECKPOINT_LAST";
/// How long `muster checkpoint` repeats a failed call.
pub const CHECKPOINT_RETRY_FOR: &str = "MUSTER_CHECKPOINT_RETRY_FOR";

// Settings of agents and hubs

/// The level of the log, such as `debug`.
pub const LOG: &str = "MUSTER_LOG";
/// The format of the log: `text` or `json`.
pub const LOG_FORMAT: &str = "MUSTER_LOG_FORMAT";
/// A file that overrides the level of the log while the process runs.
pub const LOG_LEVEL_FILE: &str = "MUSTER_LOG_LEVEL_FILE";
/// The token with which an agent joins.
pub const JOIN_TOKEN: &str = "MUSTER_JOIN_TOKEN";
/// A file with that token.
pub const JOIN_TOKEN_FILE: &str = "MUSTER_JOIN_TOKEN_FILE";
/// The address of the cloud's metadata service.
pub const METADATA_URL: &str = "MUSTER_METADATA_URL";
/// The time between two samples of GPU use.
pub const GPU_SAMPLE_INTERVAL: &str = "MUSTER_GPU_SAMPLE_INTERVAL";
/// Set for an agent that runs on a Node of its cluster, outside a Pod. It then assumes that Pods reach the hub too.
pub const ON_NODE: &str = "MUSTER_ON_NODE";
/// The invitation with which a replica joins its hub.
pub const REPLICA_INVITATION: &str = "MUSTER_REPLICA_INVITATION";
/// The origins whose web pages may call a gateway, separated by commas.
pub const ALLOW_ORIGINS: &str = "MUSTER_ALLOW_ORIGINS";
/// The folders and addresses from which a hub may read prices.
pub const PRICE_FEEDS: &str = "MUSTER_PRICE_FEEDS";
/// The addresses that Notifiers may call.
pub const NOTIFIER_URLS: &str = "MUSTER_NOTIFIER_URLS";
/// The addresses that game days may probe.
pub const PROBE_URLS: &str = "MUSTER_PROBE_URLS";
/// A file with the token of a replica's operations port.
pub const OPS_TOKEN_FILE: &str = "MUSTER_OPS_TOKEN_FILE";
/// The settings of scheduled backups, as JSON.
pub const BACKUPS: &str = "MUSTER_BACKUPS";
/// The Terraform program.
pub const TERRAFORM: &str = "MUSTER_TERRAFORM";
/// The folder with a site's own Terraform modules.
pub const TERRAFORM_MODULES: &str = "MUSTER_TERRAFORM_MODULES";
/// The folder with a mirror of Terraform's providers.
pub const TERRAFORM_PROVIDERS: &str = "MUSTER_TERRAFORM_PROVIDERS";

// Between Muster's own processes

/// Marks every process of a pod, so that leftovers are found without a PID namespace. In an agent's Pod, it
/// is that Pod's name.
pub const POD: &str = "MUSTER_POD";
/// Marks every process of a container within its pod.
pub const CONTAINER: &str = "MUSTER_CONTAINER";
/// Marks every process of one command, so that those that left its process group are found too.
pub const EXEC: &str = "MUSTER_EXEC";
/// The key with which a fenced Pod asks for its deadline.
pub const FENCE_KEY: &str = "MUSTER_FENCE_KEY";
/// The key by which the pods of a launcher's attempt know each other.
pub const LAUNCHER_KEY: &str = "MUSTER_LAUNCHER_KEY";
/// The size of the cache's claim, for the keeper. Some storage classes do not enforce it.
pub const CACHE_BYTES: &str = "MUSTER_CACHE_BYTES";
/// The seconds until Slurm's time limit, as the batch script tells them to its tasks.
pub const SECONDS_LEFT: &str = "MUSTER_SECONDS_LEFT";
/// The job id that `muster sbatch` gives a script.
pub const BATCH_ID: &str = "MUSTER_BATCH_ID";
