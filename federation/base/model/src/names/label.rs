//! Labels.

// On members and Nodes

/// The member of a Node or of a job's pod. Only the hub knows this label; the member's cluster does not.
pub const CLUSTER: &str = "muster.sh/cluster";
/// The provider of a member's location. Selectors see it, but the Cluster does not show it.
pub const PROVIDER: &str = "muster.sh/provider";
/// The price class of a member. Selectors see it, but the Cluster does not show it.
pub const PRICE_CLASS: &str = "muster.sh/price-class";
/// The site of a member that `--ssh` has joined.
pub const SITE: &str = "muster.sh/site";
/// Marks Slurm members.
pub const SLURM: &str = "muster.sh/slurm";
/// Selects the members on which batch scripts can call `module`. Agents find that out; set it only to correct them.
pub const MODULES: &str = "muster.sh/modules";
/// Marks the members whose entry has `gangNetwork`.
pub const GANG_NETWORK: &str = "muster.sh/gang-network";
/// With `true`, a member's arm64 Nodes take any image.
pub const MULTI_ARCH: &str = "muster.sh/multi-arch";
/// Has the value `simulated` on Nodes whose GPUs are only declared.
pub const GPUS: &str = "muster.sh/gpus";
/// The users as which a member runs pods.
pub const UID_RANGE: &str = "muster.sh/uid-range";
/// The pool that has made a member.
pub const BURST_POOL: &str = "muster.sh/burst-pool";
/// The group of a Node that a burst pool has added.
pub const NODE_GROUP: &str = "muster.sh/node-group";
/// The member that has made a placeholder. It also marks the Nodes that take none.
pub const ORDERED_BY: &str = "muster.sh/ordered-by";

// On jobs that a job has submitted

/// The name of the Job with hub access. If a job has submitted that one too, it is the name of the outermost.
pub const PARENT: &str = "muster.sh/parent";

// On Namespaces and ConfigMaps

/// The team for which `muster team` has made a Namespace, a Role or a binding.
pub const TEAM: &str = "muster.sh/team";
/// Any value but `false` spares a namespace in all game days.
pub const NO_GAME_DAYS: &str = "muster.sh/no-game-days";
/// With `true`, a cluster's namespace may reach all Services, as for monitoring.
pub const REACHES_SERVICES: &str = "muster.sh/reaches-services";
/// Marks a ConfigMap as a template of `muster new`.
pub const TEMPLATE: &str = "muster.sh/template";

// On jobs and pods

/// Marks the Jobs of `muster notebook`.
pub const NOTEBOOK: &str = "muster.sh/notebook";
/// The id that all Jobs of one `muster.Executor` share.
pub const EXECUTOR: &str = "muster.sh/executor";
/// The name that all Jobs of one fetch from Hugging Face share.
pub const FETCH_NAME: &str = "muster.sh/fetch-name";
/// Marks the jobs of the demonstration.
pub const SIMULATED: &str = "muster.sh/simulated";
/// The run of a step's Job and pod.
pub const PIPELINE_RUN: &str = "muster.sh/pipeline-run";
/// The Deployment of a replica.
pub const DEPLOYMENT: &str = "muster.sh/deployment";
/// Ties a replica to `spot` or `on-demand` machines.
pub const CAPACITY: &str = "muster.sh/capacity";
/// The number of a pod in a job of several pod sets, such as a JobSet.
pub const RANK: &str = "muster.sh/rank";
/// The number of a PyTorchJob's pods.
pub const NODES: &str = "muster.sh/nodes";
/// The number of a PyTorchJob's processes.
pub const WORLD_SIZE: &str = "muster.sh/world-size";
/// The first pod of a PyTorchJob.
pub const MASTER: &str = "muster.sh/master";
/// The number of processes in each pod of a PyTorchJob.
pub const NPROC_PER_NODE: &str = "muster.sh/nproc-per-node";
/// The head of a RayJob.
pub const RAY_HEAD: &str = "muster.sh/ray-head";
/// The token with which the pods of a RayJob reach each other.
pub const RAY_TOKEN: &str = "muster.sh/ray-token";

// On a member's cluster

/// The member that has made an object. Under this name, one cluster is one member of one federation.
pub const OWNER: &str = "muster.sh/owner";
/// The id of a pod.
pub const POD: &str = "muster.sh/pod";
/// The epoch of a pod's attempt, in decimal. The hub shows it as an annotation.
pub const EPOCH: &str = "muster.sh/epoch";
/// The permission under which a pod runs: its job and epoch.
pub const GRANT: &str = "muster.sh/grant";
/// Marks the active agent's Pod, for the Service that fenced Pods ask.
pub const AGENT: &str = "muster.sh/agent";
