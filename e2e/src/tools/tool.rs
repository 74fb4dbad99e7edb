//! The list of external programs.

/// A program of another project.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tool {
    Kubectl134,
    /// kubectl 1.32, two minor versions older.
    Kubectl132,
    /// Kubernetes' own API server.
    KubeApiserver,
    /// Kubernetes' own controllers.
    KubeControllerManager,
    /// Kubernetes' own scheduler.
    KubeScheduler,
    /// The Kubernetes Node agent.
    Kubelet,
    /// A driver of Kubernetes' own tests that offers devices by ResourceSlices.
    DraDriver,
    /// The cluster DNS server.
    Coredns,
    /// Simulates Nodes and their pods.
    Kwok,
    /// A job queue for one or several clusters.
    Kueue,
    /// The plugin `kubectl kueue`.
    Kueuectl,
    /// The controller that creates Jobs from JobSets.
    JobSet,
    /// The controller that creates Pods from PyTorchJobs.
    TrainingOperator,
    /// The controller that creates JobSets from TrainJobs.
    Trainer,
    /// The controller that creates Pods from LeaderWorkerSets.
    LeaderWorkerSet,
    /// The controller that creates Pods from RayJobs.
    KubeRay,
    /// The runtime in RayJob Pods. Its Python environment is in a folder next to it.
    Ray,
    /// An S3 server, in a Python environment like Ray's.
    Moto,
    /// The API server's store.
    Etcd,
    /// Amazon's imitation of the EC2 metadata service.
    Ec2MetadataMock,
    /// Checks of the API with client-go and Flux's library.
    Clients,
    /// Python with the official Kubernetes client.
    PythonClient,
    /// Python with kr8s, lightkube and Kubeflow's SDK.
    Sdks,
    /// Python with the SDK of Kubeflow Pipelines, in an environment like Ray's.
    Kfp,
    /// Python with pytest, submitit, Hydra and Optuna.
    Pytest,
    /// Python with `openapi-python-client`.
    Generator,
    /// Follows the logs of several pods.
    Stern,
    /// A terminal interface for clusters.
    K9s,
    /// A load generator.
    Hey,
    /// The chart installer.
    Helm,
    /// An S3 server that checks signatures.
    SeaweedFs,
    /// Python with a CPU build of PyTorch, Transformers and Lightning, in an environment like Ray's.
    Training,
    /// The Python of an environment with MPICH. Those with Open MPI, Intel MPI and Ray lie beside it.
    Launchers,
    /// Such an environment with uv, rsync, TensorBoard, MLflow and JupyterLab.
    Workbench,
    /// Such an environment with `llama-server`, OpenAI's client and KServe's SDK.
    Serving,
    /// Python with OpenAI's client, its Agents SDK and Anthropic's client.
    ModelClients,
    /// SmolLM2-135M-Instruct as a GGUF file, in the folder `smollm-gguf`.
    SmolLm,
    /// Python with a CPU build of the runtime's vLLM. The folder `official` of its environment has the makers' package.
    Vllm,
    /// The peer of the transfer benchmark.
    Rclone,
}

impl Tool {
    /// Returns the executable's file name, which is also its name in `e2e/kube/build`.
    pub fn file(self) -> &'static str {
        match self {
            Tool::Kubectl134 => "kubectl-1.34",
            Tool::Kubectl132 => "kubectl-1.32",
            Tool::KubeApiserver => "kube-apiserver",
            Tool::KubeControllerManager => "kube-controller-manager",
            Tool::KubeScheduler => "kube-scheduler",
            Tool::Kubelet => "kubelet",
            Tool::DraDriver => "dra-driver",
            Tool::Coredns => "coredns",
            Tool::Kwok => "kwok",
            Tool::Kueue => "kueue",
            Tool::Kueuectl => "kubectl-kueue",
            Tool::JobSet => "jobset",
            Tool::TrainingOperator => "training-operator",
            Tool::Trainer => "trainer",
            Tool::LeaderWorkerSet => "lws",
            Tool::KubeRay => "kuberay",
            Tool::Ray => "ray",
            Tool::Moto => "moto",
            Tool::Clients => "clients",
            Tool::PythonClient => "python-client",
            Tool::Sdks => "sdks",
            Tool::Kfp => "kfp",
            Tool::Pytest => "pytest",
            Tool::Generator => "generator",
            Tool::Stern => "stern",
            Tool::K9s => "k9s",
            Tool::Etcd => "etcd",
            Tool::Ec2MetadataMock => "ec2-metadata-mock",
            Tool::Hey => "hey",
            Tool::Helm => "helm",
            Tool::SeaweedFs => "seaweedfs",
            Tool::Training => "training",
            Tool::Launchers => "launchers",
            Tool::Workbench => "workbench",
            Tool::Serving => "serving",
            Tool::ModelClients => "model-clients",
            Tool::SmolLm => "smollm",
            Tool::Vllm => "vllm",
            Tool::Rclone => "rclone",
        }
    }
}
