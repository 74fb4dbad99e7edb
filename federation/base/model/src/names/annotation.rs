//! Annotations.

// On jobs

/// The name of a Placement in the job's namespace.
pub const PLACEMENT: &str = "muster.sh/placement";
/// The spec of a Placement, as JSON.
pub const PLACEMENT_SPEC: &str = "muster.sh/placement-spec";
/// Whether the pods are placed all together (`true`) or one by one (`false`).
pub const GANG: &str = "muster.sh/gang";
/// With `true`, all pods of a gang restart when one fails, and in each new attempt.
pub const GANG_RESTART: &str = "muster.sh/gang-restart";
/// The fewest pods with which a Job starts. `completions` is the most.
pub const MIN_NODES: &str = "muster.sh/min-nodes";
/// The jobs that must complete first.
pub const AFTER: &str = "muster.sh/after";
/// The jobs that must end first, with any result.
pub const AFTER_ANY: &str = "muster.sh/after-any";
/// The jobs that must fail first.
pub const AFTER_FAILED: &str = "muster.sh/after-failed";
/// The jobs whose outputs are read: `[NAME=]job/JOB[:PATH]`, separated by commas.
pub const INPUTS: &str = "muster.sh/inputs";
/// The expected size of the outputs.
pub const OUTPUT_SIZE: &str = "muster.sh/output-size";
/// The digest of the working folder. `muster apply` also takes its path.
pub const WORKDIR: &str = "muster.sh/workdir";
/// A script that runs before the command, in the same shell.
pub const SETUP: &str = "muster.sh/setup";
/// Whether outputs are stored: `true`, `if-supported` or `false`.
pub const OUTPUTS: &str = "muster.sh/outputs";
/// The files of the working folder that are stored: `changed`, `none`, or a JSON list of patterns.
pub const KEEP: &str = "muster.sh/keep";
/// The models that the job reads, separated by commas. Keys for gateways have the same name as their
/// audience.
pub const MODELS: &str = "muster.sh/models";
/// The named volumes that the job uses, each `NAME` or `NAME:PATH`, separated by commas.
pub const VOLUMES: &str = "muster.sh/volumes";
/// The folder that Muster stores and restores.
pub const CHECKPOINT_DIR: &str = "muster.sh/checkpoint-dir";
/// The time for which a checkpoint's files must stay unchanged.
pub const CHECKPOINT_SETTLE: &str = "muster.sh/checkpoint-settle";
/// The name of the file that shows that a save is complete.
pub const CHECKPOINT_MARKER: &str = "muster.sh/checkpoint-marker";
/// Another job whose checkpoint this one starts from, such as `job/train`.
pub const RESUME_FROM: &str = "muster.sh/resume-from";
/// The longest time without progress. On a Namespace, it is the default of its jobs.
pub const HANG_TIMEOUT: &str = "muster.sh/hang-timeout";
/// The time after which an idle job is suspended.
pub const SUSPEND_WHEN_IDLE: &str = "muster.sh/suspend-when-idle";
/// With `true`, the pods of a Job get `muster` and a credential for the jobs of their namespace.
pub const HUB_ACCESS: &str = "muster.sh/hub-access";

// On pod templates

/// With `true`, the pod gets its namespace's cache, and package managers use it.
pub const CACHE: &str = "muster.sh/cache";
/// With `required`, the job runs only on members that run images. Muster writes `unnamed` if the user gave none.
pub const IMAGE: &str = "muster.sh/image";
/// With `true`, the program gets the surroundings of a machine of its own. Older agents ignore it.
pub const SURROUNDINGS: &str = "muster.sh/surroundings";
/// The inputs of which a pod gets a copy of its own: `all`, `none`, or their names with commas. Older agents ignore it.
pub const WRITABLE_INPUTS: &str = "muster.sh/writable-inputs";
/// With `true`, only the first pod of a gang runs the command. It gets a host file, and a remote shell to the others.
pub const LAUNCHER: &str = "muster.sh/launcher";
/// The signal that announces an interruption on Slurm, such as `USR1@120`.
pub const SIGNAL: &str = "muster.sh/signal";
/// The number of tasks per node, for a program that calls `srun`.
pub const SLURM_TASKS: &str = "muster.sh/slurm-tasks";
/// The options of `sbatch` for size and binding that a Slurm member passes on, such as `--ntasks=4 --exclusive`.
pub const SLURM_OPTIONS: &str = "muster.sh/slurm-options";
/// How long a simulated pod runs, in whole seconds. The default is 1.
pub const SIMULATED_SECONDS: &str = "muster.sh/simulated-seconds";
/// The exit code of a simulated pod. The default is 0.
pub const SIMULATED_EXIT_CODE: &str = "muster.sh/simulated-exit-code";
/// With `true`, only SIGKILL ends a simulated pod early.
pub const SIMULATED_IGNORES_TERM: &str = "muster.sh/simulated-ignores-term";
/// The activity of simulated GPUs in percent, or phases such as `0:2m,90:10m,?:1m,0`. The default is 90.
pub const SIMULATED_GPU_ACTIVITY: &str = "muster.sh/simulated-gpu-activity";
/// The lines that a simulated pod writes when it starts.
pub const SIMULATED_OUTPUT: &str = "muster.sh/simulated-output";

// On Services and Deployments

/// With `true`, gateways let anyone call the Service.
pub const PUBLIC: &str = "muster.sh/public";
/// The shares of a Service's requests by Deployment, as JSON.
pub const WEIGHTS: &str = "muster.sh/weights";
/// The time for which a gateway waits for the Service's answer.
pub const TIMEOUT: &str = "muster.sh/timeout";
/// With `false`, gateways do not list the Service as a model.
pub const OPENAI: &str = "muster.sh/openai";
/// The further model names of a Service, such as its LoRA adapters, separated by commas.
pub const MODEL_NAMES: &str = "muster.sh/model-names";
/// The fewest replicas of a Deployment that scales by itself. It may be 0.
pub const MIN_REPLICAS: &str = "muster.sh/min-replicas";
/// The most replicas of a Deployment that scales by itself.
pub const MAX_REPLICAS: &str = "muster.sh/max-replicas";
/// The wanted number of requests in flight per replica.
pub const TARGET_REQUESTS: &str = "muster.sh/target-requests";
/// The wanted mean activity of a replica's GPUs.
pub const TARGET_GPU_PERCENT: &str = "muster.sh/target-gpu-percent";
/// The time for which fewer replicas must have been enough.
pub const SCALE_DOWN_DELAY: &str = "muster.sh/scale-down-delay";
/// Puts a Deployment on spot machines, with this many replicas more than it needs.
pub const SPARE_SPOT_REPLICAS: &str = "muster.sh/spare-spot-replicas";
/// The mirror from which an InferenceService's `hf://` is fetched.
pub const HF_ENDPOINT: &str = "muster.sh/hf-endpoint";

// On Namespaces

/// The Secrets that all new jobs get, separated by commas.
pub const SECRETS: &str = "muster.sh/secrets";
/// With `true`, users need the verb `use` or `get` on each Secret of their jobs.
pub const RESTRICT_SECRETS: &str = "muster.sh/restrict-secrets";
/// The default of `muster run --checkpoint-path`.
pub const CHECKPOINT_PATH: &str = "muster.sh/checkpoint-path";
/// The address of the team's MLflow server.
pub const MLFLOW_URI: &str = "muster.sh/mlflow-uri";
/// The Secret with the variables of MLflow's login.
pub const MLFLOW_SECRET: &str = "muster.sh/mlflow-secret";
/// The team's cost of one hour of waiting.
pub const WAIT_COST_PER_HOUR: &str = "muster.sh/wait-cost-per-hour";
/// How long a job from the team's own cluster waits for a place before the hub hands it back.
pub const HAND_BACK_AFTER: &str = "muster.sh/hand-back-after";
/// The cache of runs from Kubeflow's client: `Digest`, `Tag` or `Never`.
pub const PIPELINE_CACHE: &str = "muster.sh/pipeline-cache";
/// The Secret with which runs from Kubeflow's client read buckets.
pub const PIPELINE_BUCKET_SECRET: &str = "muster.sh/pipeline-bucket-secret";

// On queues and priority classes

/// With `Price`, a ClusterQueue takes its cheapest flavor instead of the first. An annotation keeps the file
/// valid for Kueue.
pub const FLAVOR_ORDER: &str = "muster.sh/flavor-order";
/// The time for which each attempt of a ClusterQueue's jobs is safe from preemption.
pub const MIN_RUNTIME: &str = "muster.sh/min-runtime";
/// With `true`, only namespaces whose quotas name the priority class may use it.
pub const REQUIRES_QUOTA: &str = "muster.sh/requires-quota";

// Written by Muster at the hub

/// Marks a job that `muster run` has made from its flags.
pub const FROM_FLAGS: &str = "muster.sh/from-flags";
/// The values of `--sweep`, as a JSON list.
pub const SWEEP: &str = "muster.sh/sweep";
/// The indexes of the first Job that a retry runs, such as `1,4-6`.
pub const INDEXES: &str = "muster.sh/indexes";
/// The name of the failed Job, whose versions of datasets a retry reads.
pub const RETRY_OF: &str = "muster.sh/retry-of";
/// The name of the job that this one repeats. It reads the same versions of the datasets and inputs that both name.
pub const RERUN_OF: &str = "muster.sh/rerun-of";
/// The datasets and inputs of which a rerun reads the present versions instead, separated by commas.
pub const PRESENT_DATA: &str = "muster.sh/present-data";
/// The git commit that was checked out in the working folder.
pub const GIT_COMMIT: &str = "muster.sh/git-commit";
/// With `true`, the working folder differed from its git commit.
pub const GIT_DIRTY: &str = "muster.sh/git-dirty";
/// The name of a Job's own Secret. A retry copies it, and `muster retry` makes the new Job another owner.
pub const OWN_SECRET: &str = "muster.sh/own-secret";
/// The `requests`, `limits`, `env`, `envFrom`, `hangTimeout` and `pullSecrets` that a job got from its
/// namespace, as JSON.
pub const CONTAINER_DEFAULTS: &str = "muster.sh/container-defaults";
/// Marks a job that was created suspended, for its queue to resume.
pub const RESUMED_BY_QUEUE: &str = "muster.sh/resumed-by-queue";
/// Marks a suspended job that goes back to its MultiKueue manager.
pub const HANDED_BACK: &str = "muster.sh/handed-back";
/// Marks a finished job that its MultiKueue manager has deleted, and that the hub keeps for its logs and outputs.
pub const LEFT_BY_MANAGER: &str = "muster.sh/left-by-manager";
/// The command that created a Pod, if its labels do not show that.
pub const CREATED_BY: &str = "muster.sh/created-by";
/// The member that a health check's Job examines.
pub const CHECKS: &str = "muster.sh/checks";
/// The settings that a member's agent has declared for its Cluster.
pub const DECLARED: &str = "muster.sh/declared";
/// The host of a member that `--ssh` has joined.
pub const SSH_HOST: &str = "muster.sh/ssh-host";
/// The folder of a member that `--ssh` has joined.
pub const SSH_FOLDER: &str = "muster.sh/ssh-folder";
/// The hosts of a member that `--as-cluster` has joined, as a JSON list. The first one runs the agent.
pub const SSH_HOSTS: &str = "muster.sh/ssh-hosts";
/// Marks a group of a LeaderWorkerSet that exists only during an update.
pub const SURGE: &str = "muster.sh/surge";
/// The counts of a LeaderWorkerSet's groups, as JSON.
pub const GROUPS: &str = "muster.sh/groups";
/// The path of the step that a Job runs.
pub const PIPELINE_STEP: &str = "muster.sh/pipeline-step";
/// The time since which a replica is the next one to stop.
pub const DRAINING_SINCE: &str = "muster.sh/draining-since";
/// The time since which a replica is ready. It is set only under `minReadySeconds`.
pub const READY_SINCE: &str = "muster.sh/ready-since";
/// The replicas of a Deployment that had the fewest requests when it was last scaled down.
pub const STOP_FIRST: &str = "muster.sh/stop-first";
/// The hash of the revision that an InferenceService's Deployment runs.
pub const INFERENCE_REVISION: &str = "muster.sh/inference-revision";
/// The model that a Job fetches from Hugging Face, as JSON. Writing it needs the right to register that model.
pub const FETCH: &str = "muster.sh/fetch";
/// The reason why that fetch does not go on, as JSON.
pub const FETCH_PROBLEM: &str = "muster.sh/fetch-problem";

// Written by Muster on members

/// Marks a group's leader that is treated like a replica.
pub const SERVES: &str = "muster.sh/serves";
/// The identity of a Pod, as JSON.
pub const IDENTITY: &str = "muster.sh/identity";
/// The names of the objects that were sent with a Pod, as JSON.
pub const DOCUMENTS: &str = "muster.sh/documents";
/// When and why the agent asked for a Pod's end, as JSON.
pub const STOP: &str = "muster.sh/stop";
/// The terms of a fenced Pod, as JSON.
pub const FENCE: &str = "muster.sh/fence";
/// The member at which the hub counts a ResourceClaim's devices.
pub const COUNTED: &str = "muster.sh/counted";
/// The lifetime of an ordered Node. It outlasts the order and the agent.
pub const LIFETIME_SECONDS: &str = "muster.sh/lifetime-seconds";

// In exported audit events

/// The record's number.
pub const SEQUENCE: &str = "muster.sh/sequence";
/// The number of requests that the record stands for.
pub const REQUESTS: &str = "muster.sh/requests";
/// The hash that links the record to those before it.
pub const CHAIN: &str = "muster.sh/chain";
/// The record's description.
pub const DETAIL: &str = "muster.sh/detail";
