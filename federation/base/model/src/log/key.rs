//! How objects are named.

use std::cmp::Ordering;
use std::fmt;
use std::sync::Arc;

use crate::values::ids::text_id;

text_id! {
    /// A kind, written as plural and group: `jobs.batch`, `configmaps`, `clusters.muster.sh`.
    Kind
}

/// The kinds that the core itself looks into; all others are opaque names to it.
pub mod kinds {
    /// `v1 Namespace`: a tenant.
    pub const NAMESPACE: &str = "namespaces";
    /// `v1 Secret`: its document is sealed before it is proposed.
    pub const SECRET: &str = "secrets";
    /// The kind `v1 Event`.
    pub const EVENT: &str = "events";
    /// The kind `batch/v1 Job`.
    pub const JOB: &str = "jobs.batch";
    /// `jobset.x-k8s.io JobSet`: jobs that start and end together.
    pub const JOB_SET: &str = "jobsets.jobset.x-k8s.io";
    /// `kubeflow.org PyTorchJob`: a master and workers of one training.
    pub const PYTORCH_JOB: &str = "pytorchjobs.kubeflow.org";
    /// `ray.io RayJob`: a Ray cluster and a job for it.
    pub const RAY_JOB: &str = "rayjobs.ray.io";
    /// `trainer.kubeflow.org TrainJob`: a training by a runtime.
    pub const TRAIN_JOB: &str = "trainjobs.trainer.kubeflow.org";
    /// `v1 Pod` that a user created: a job with one pod. The pods of other jobs are not stored.
    pub const POD: &str = "pods";
    /// The kinds whose objects are jobs to the hub, with their `apiVersion` and `kind`.
    pub const WORK: [(&str, &str, &str); 6] = [
        (JOB, "batch/v1", "Job"),
        (JOB_SET, "jobset.x-k8s.io/v1alpha2", "JobSet"),
        (PYTORCH_JOB, "kubeflow.org/v1", "PyTorchJob"),
        (RAY_JOB, "ray.io/v1", "RayJob"),
        (TRAIN_JOB, "trainer.kubeflow.org/v1alpha1", "TrainJob"),
        (POD, "v1", "Pod"),
    ];

    /// Whether objects of this kind are jobs to the hub.
    pub fn is_work(kind: &str) -> bool {
        WORK.iter().any(|(work, ..)| *work == kind)
    }

    /// `batch/v1 CronJob`: creates Jobs on a schedule.
    pub const CRON_JOB: &str = "cronjobs.batch";
    /// `v1 PersistentVolumeClaim`: a volume that exists on one member.
    pub const VOLUME_CLAIM: &str = "persistentvolumeclaims";
    /// `leaderworkerset.x-k8s.io LeaderWorkerSet`: groups of pods that serve, each a JobSet.
    pub const LEADER_WORKER_SET: &str = "leaderworkersets.leaderworkerset.x-k8s.io";
    /// `apps/v1 Deployment`: replicas that serve, each a stored Pod.
    pub const DEPLOYMENT: &str = "deployments.apps";
    /// `apps/v1 ReplicaSet`: one revision of a Deployment.
    pub const REPLICA_SET: &str = "replicasets.apps";
    /// `muster.sh PipelineRun`: one run of a Kubeflow pipeline, whose steps are Jobs.
    pub const PIPELINE_RUN: &str = "pipelineruns.muster.sh";
    /// `muster.sh PipelineSchedule`: creates PipelineRuns on a schedule.
    pub const PIPELINE_SCHEDULE: &str = "pipelineschedules.muster.sh";
    /// The end of one step of a PipelineRun; never served as an object.
    pub const STEP_RECORD: &str = "steprecords.muster.sh";
    /// A result that later steps may reuse, or the size and time of a kind of step; never served.
    pub const STEP_CACHE: &str = "stepcaches.muster.sh";
    /// Keeps the files of one digest for the PipelineRun that owns it. Named `DIGEST:UID`; never served.
    pub const HOLD: &str = "holds.muster.sh";
    /// The kinds from whose templates the hub creates jobs.
    pub const JOB_OWNERS: [&str; 7] = [
        CRON_JOB,
        LEADER_WORKER_SET,
        DEPLOYMENT,
        REPLICA_SET,
        INFERENCE_SERVICE,
        PIPELINE_RUN,
        PIPELINE_SCHEDULE,
    ];
    /// The kinds that pipelines have brought.
    pub const PIPELINES: [&str; 4] = [PIPELINE_RUN, PIPELINE_SCHEDULE, STEP_RECORD, STEP_CACHE];
    /// `policy/v1 PodDisruptionBudget`: a limit on the pods that drains may stop.
    pub const DISRUPTION_BUDGET: &str = "poddisruptionbudgets.policy";
    /// `muster.sh Cluster`: a member.
    pub const CLUSTER: &str = "clusters.muster.sh";
    /// `muster.sh Placement`: placement options for jobs.
    pub const PLACEMENT: &str = "placements.muster.sh";
    /// `muster.sh Dataset`: data that jobs read.
    pub const DATASET: &str = "datasets.muster.sh";
    /// `muster.sh Model`: the versions and aliases of a trained model.
    pub const MODEL: &str = "models.muster.sh";
    /// `serving.kserve.io InferenceService`: a served model, which becomes Deployments and a Service.
    pub const INFERENCE_SERVICE: &str = "inferenceservices.serving.kserve.io";
    /// `serving.kserve.io ServingRuntime`: a template for the InferenceServices of one namespace.
    pub const SERVING_RUNTIME: &str = "servingruntimes.serving.kserve.io";
    /// `serving.kserve.io ClusterServingRuntime`: such a template for all namespaces.
    pub const CLUSTER_SERVING_RUNTIME: &str = "clusterservingruntimes.serving.kserve.io";
    /// The tokens of one Service on one day; never served as an object.
    pub const TOKEN_DAY: &str = "tokendays.muster.sh";
    /// The kinds that came with language models.
    pub const LANGUAGE_MODELS: [&str; 3] = [SERVING_RUNTIME, CLUSTER_SERVING_RUNTIME, TOKEN_DAY];
    /// `muster.sh PriceBook`: GPU and egress prices.
    pub const PRICE_BOOK: &str = "pricebooks.muster.sh";
    /// `muster.sh Run`: one attempt of a job.
    pub const RUN: &str = "runs.muster.sh";
    /// `muster.sh BurstPool`: members made by Terraform.
    pub const BURST_POOL: &str = "burstpools.muster.sh";
    /// A Terraform state with its lock, or a piece of one, sealed; never served as an object.
    pub const TERRAFORM_STATE: &str = "terraformstates.muster.sh";
    /// `muster.sh Fault`: one injected fault.
    pub const FAULT: &str = "faults.muster.sh";
    /// `muster.sh GameDay`: a planned series of faults.
    pub const GAME_DAY: &str = "gamedays.muster.sh";
    /// The chaos emergency stop: no fault may be injected while it exists. Never served.
    pub const CHAOS_STOP: &str = "chaosstops.muster.sh";
    /// The observed interruptions of one GPU model at one location; never served.
    pub const INTERRUPTIONS: &str = "interruptions.muster.sh";
    /// `muster.sh Transfer`: bytes of a dataset on their way to a member.
    pub const TRANSFER: &str = "transfers.muster.sh";
    /// A tree of files in the store, or its upload; never served.
    pub const TREE: &str = "trees.muster.sh";
    /// A part of a spread job, named `JOB:UID`; never served.
    pub const SHARE: &str = "shares.muster.sh";
    /// `kueue.x-k8s.io ResourceFlavor`: a set of Nodes.
    pub const FLAVOR: &str = "resourceflavors.kueue.x-k8s.io";
    /// `kueue.x-k8s.io ClusterQueue`: a team's quota.
    pub const CLUSTER_QUEUE: &str = "clusterqueues.kueue.x-k8s.io";
    /// `kueue.x-k8s.io Cohort`: queues that share quota.
    pub const COHORT: &str = "cohorts.kueue.x-k8s.io";
    /// `kueue.x-k8s.io LocalQueue`: a namespace's entry to a ClusterQueue.
    pub const LOCAL_QUEUE: &str = "localqueues.kueue.x-k8s.io";
    /// `kueue.x-k8s.io WorkloadPriorityClass`: a priority of jobs.
    pub const WORKLOAD_CLASS: &str = "workloadpriorityclasses.kueue.x-k8s.io";
    /// `kueue.x-k8s.io Workload`: a view of a job in a queue. Only those that a MultiKueue manager creates are stored.
    pub const WORKLOAD: &str = "workloads.kueue.x-k8s.io";
    /// `scheduling.k8s.io PriorityClass`: a priority of pods and their jobs.
    pub const PRIORITY_CLASS: &str = "priorityclasses.scheduling.k8s.io";
    /// `muster.sh SchedulingPolicy`: the switches for all queues.
    pub const SCHEDULING_POLICY: &str = "schedulingpolicies.muster.sh";
    /// `muster.sh Budget`: a namespace's monthly spending limit.
    pub const BUDGET: &str = "budgets.muster.sh";
    /// `muster.sh IdlePolicy`: what happens to jobs whose GPUs are idle.
    pub const IDLE_POLICY: &str = "idlepolicies.muster.sh";
    /// `muster.sh Notifier`: a webhook for Events.
    pub const NOTIFIER: &str = "notifiers.muster.sh";
    /// The addresses of a gateway.
    pub const GATEWAY: &str = "gateways.muster.sh";
    /// A one-time code for the console, named by its hash; never served.
    pub const LOGIN_CODE: &str = "logincodes.muster.sh";
    /// The console sessions that a user has ended, named by the user; never served.
    pub const LOGOUTS: &str = "logouts.muster.sh";
    /// `v1 ResourceQuota`: a namespace's limits on pods and objects.
    pub const RESOURCE_QUOTA: &str = "resourcequotas";
    /// `v1 LimitRange`: a namespace's defaults and bounds for single containers, pods and claims.
    pub const LIMIT_RANGE: &str = "limitranges";
    /// `admissionregistration.k8s.io ValidatingAdmissionPolicy`: rules for the objects that are written.
    pub const ADMISSION_POLICY: &str = "validatingadmissionpolicies.admissionregistration.k8s.io";
    /// `admissionregistration.k8s.io ValidatingAdmissionPolicyBinding`: puts such a policy into effect.
    pub const ADMISSION_BINDING: &str = "validatingadmissionpolicybindings.admissionregistration.k8s.io";
    /// A join token; never served.
    pub const JOIN_TOKEN: &str = "jointokens.muster.sh";
    /// A bearer token of a user, hashed; never served.
    pub const CREDENTIAL: &str = "credentials.muster.sh";
    /// The hub's certificate authorities, sealed; never served.
    pub const AUTHORITY: &str = "authorities.muster.sh";
    /// Which key new documents are sealed with; never served.
    pub const SEALING: &str = "sealing.muster.sh";
    /// The hub's replicas, once they have changed; never served as an object.
    pub const REPLICAS: &str = "replicas.muster.sh";
}

/// The name of an object, unique for as long as the object exists.
///
/// Ordered by kind, namespace, name, so that a list of one kind, or of one kind in one namespace, is one range.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Key {
    /// The object's kind.
    pub kind: Kind,
    /// The namespace (= tenant); empty for kinds of cluster scope.
    pub namespace: Arc<str>,
    /// The object's name.
    pub name: Arc<str>,
}

impl Ord for Key {
    fn cmp(&self, other: &Key) -> Ordering {
        let by_kind = compare(&self.kind.0, &other.kind.0);
        let by_namespace = || compare(&self.namespace, &other.namespace);
        by_kind.then_with(by_namespace).then_with(|| self.name.cmp(&other.name))
    }
}

impl PartialOrd for Key {
    fn partial_cmp(&self, other: &Key) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// Kinds and namespaces are interned in the state, so that most comparisons need not read them.
fn compare(one: &Arc<str>, other: &Arc<str>) -> Ordering {
    if Arc::ptr_eq(one, other) { Ordering::Equal } else { one.cmp(other) }
}

impl Key {
    /// A key of these parts.
    pub fn new(kind: &str, namespace: &str, name: &str) -> Key {
        Key { kind: Kind::new(kind), namespace: namespace.into(), name: name.into() }
    }

    /// A job's key.
    pub fn job(namespace: &str, name: &str) -> Key {
        Key::new(kinds::JOB, namespace, name)
    }

    /// The `Run` of one attempt of a job.
    pub fn run(job: &Key, epoch: crate::Epoch) -> Key {
        Key::new(kinds::RUN, &job.namespace, &format!("{}-{:x}", job.whole().name, epoch.0))
    }

    /// The key of a job's share.
    pub fn share(job: &Key, uid: crate::Uid) -> Key {
        Key::new(kinds::SHARE, &job.namespace, &format!("{}:{:032x}", job.name, uid.0))
    }

    /// Returns the job's key if this is the key of a share, else this key.
    pub fn whole(&self) -> Key {
        let parts = self.is(kinds::SHARE).then(|| self.name.rsplit_once(':')).flatten();
        parts.map_or_else(|| self.clone(), |(job, _)| Key::job(&self.namespace, job))
    }

    /// A member's key.
    pub fn cluster(name: &MemberNameRef) -> Key {
        Key::new(kinds::CLUSTER, "", name)
    }

    /// A namespace's key.
    pub fn namespace(name: &str) -> Key {
        Key::new(kinds::NAMESPACE, "", name)
    }

    /// A ClusterQueue's key.
    pub fn cluster_queue(name: &str) -> Key {
        Key::new(kinds::CLUSTER_QUEUE, "", name)
    }

    /// A LocalQueue's key.
    pub fn local_queue(namespace: &str, name: &str) -> Key {
        Key::new(kinds::LOCAL_QUEUE, namespace, name)
    }

    /// The key of the Workload that shows this job, such as `jobset-train`.
    pub fn workload(&self) -> Key {
        let kind = self.work().map_or("", |(_, kind)| kind).to_lowercase();
        Key::new(kinds::WORKLOAD, &self.namespace, &format!("{kind}-{}", self.name))
    }

    /// The key of the job that this Workload shows.
    pub fn job_of_workload(&self) -> Option<Key> {
        let (prefix, name) = self.name.split_once('-')?;
        let (kind, ..) = kinds::WORK.iter().find(|(.., kind)| kind.to_lowercase() == prefix)?;
        Some(Key::new(kind, &self.namespace, name))
    }

    /// A fault's key.
    pub fn fault(id: &str) -> Key {
        Key::new(kinds::FAULT, "", id)
    }

    /// A game day's key.
    pub fn game_day(name: &str) -> Key {
        Key::new(kinds::GAME_DAY, "", name)
    }

    /// The key of the chaos emergency stop.
    pub fn chaos_stop() -> Key {
        Key::new(kinds::CHAOS_STOP, "", "stop")
    }

    /// The key of a transfer: there is at most one of a dataset to a member.
    pub fn transfer(namespace: &str, dataset: &str, target: &MemberNameRef) -> Key {
        Key::new(kinds::TRANSFER, namespace, &format!("{dataset}:{target}"))
    }

    /// Whether the key is of this kind.
    pub fn is(&self, kind: &str) -> bool {
        &*self.kind.0 == kind
    }

    /// `apiVersion` and `kind` of a job, whatever its kind; `None`: it is no job.
    pub fn work(&self) -> Option<(&'static str, &'static str)> {
        let known = kinds::WORK.iter().find(|(kind, ..)| self.is(kind));
        known.map(|(_, api_version, kind)| (*api_version, *kind))
    }
}

/// The text of a member's name.
pub type MemberNameRef = str;

impl fmt::Display for Key {
    /// `jobs.batch/default/train`, or `namespaces/team-a`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/", self.kind)?;
        if !self.namespace.is_empty() {
            write!(f, "{}/", self.namespace)?;
        }
        f.write_str(&self.name)
    }
}
