//! The words by which the API, files and messages name the variants of an enum.

use crate::{
    Backend, Capability, CostKind, Direction, Evidence, FailureAction, FairStrategy, Fate, FaultKind,
    GpuSource, IdleAction, ImageSupport, NodeRuling, NotifierFormat, NotifierTopic, PartitionPolicy,
    PendingReason, PreemptionPolicy, PriceClass, ProbeKind, RunPhase, SpotUse, SpreadOver, StopPolicy,
    UseSource, Verdict,
};

/// Implements `ALL`, `word` and `of_word`. A variant without a word does not compile.
macro_rules! words {
    ($($name:ident { $($variant:ident: $word:literal),* $(,)? })*) => {$(
        impl $name {
            /// Every variant, in the order in which messages list them.
            pub const ALL: [Self; [$($word),*].len()] = [$(Self::$variant),*];

            /// Returns the variant's name in the API.
            pub fn word(self) -> &'static str {
                match self { $(Self::$variant => $word),* }
            }

            /// Returns the variant with exactly this name.
            pub fn of_word(word: &str) -> Option<Self> {
                Self::ALL.into_iter().find(|variant| variant.word() == word)
            }
        }
    )*};
}

words! {
    ImageSupport { Cached: "cached", Runs: "runs", Ignored: "ignored" }
    Backend { Process: "process", Simulated: "simulated", Kubernetes: "kubernetes", Slurm: "slurm" }
    Capability {
        Programs: "programs", Images: "images", AllPodFields: "allPodFields", Limits: "limits", Isolation: "isolation",
        SeveralNodes: "severalNodes", NodeControl: "nodeControl", GpuVendors: "gpuVendors", Exec: "exec", Files: "files",
        DirectFiles: "directFiles",
        LiveOutputs: "liveOutputs",
        NodeOrders: "nodeOrders",
        Autoscaler: "autoscaler",
        CleanUp: "cleanUp",
        OwnQueue: "ownQueue",
        NonRoot: "nonRoot",
        Amd64: "amd64",
        Arm64: "arm64",
        SharedRoot: "sharedRoot",
        Modules: "modules",
        HubAccess: "hubAccess",
        OnlyImages: "onlyImages",
    }
    CostKind {
        Compute: "compute",
        Waste: "waste",
        Egress: "egress",
        TransferWait: "transferWait",
        QueueWait: "queueWait",
    }
    Direction { Both: "both", Inbound: "in", Outbound: "out" }
    Evidence {
        Signal: "signal", Check: "check", Administrator: "administrator", Lost: "lost", Retry: "retry", Streak: "streak",
        Hang: "hang", Injected: "injected",
    }
    FailureAction { Count: "Count", FailIndex: "FailIndex", FailJob: "FailJob", Ignore: "Ignore" }
    Fate {
        Exposed: "Exposed", Unharmed: "Unharmed", Stopped: "Stopped", Recovered: "Recovered", Failed: "Failed",
        RanTwice: "RanTwice", Excused: "Excused",
    }
    FaultKind {
        Drain: "drain",
        Partition: "partition",
        Kill: "kill",
        Pause: "pause",
        Outage: "outage",
        NodeDrain: "node-drain",
        NodeKill: "node-kill",
        PodKill: "pod-kill",
        Silence: "silence",
        Delay: "delay",
        Bandwidth: "bandwidth",
        SlowDisk: "slow-disk",
        FullDisk: "full-disk",
        GpuFailure: "gpu-failure",
        SpotNotice: "spot-notice",
        ZoneLoss: "zone-loss",
        StoreOutage: "store-outage",
        BadNode: "bad-node",
        Hang: "hang",
    }
    GpuSource { Nvml: "nvml", Simulated: "simulated", Kubernetes: "kubernetes", Slurm: "slurm" }
    IdleAction { Report: "Report", Suspend: "Suspend", Delete: "Delete" }
    NodeRuling { Quarantine: "quarantine", Check: "check", Release: "release", Forget: "forget" }
    NotifierFormat { Json: "JSON", Slack: "Slack" }
    NotifierTopic {
        JobCompleted: "JobCompleted",
        JobFailed: "JobFailed",
        Idle: "Idle",
        Budget: "Budget",
        MemberLost: "MemberLost",
        GameDay: "GameDay",
        Outputs: "Outputs",
        NodeHealth: "NodeHealth",
    }
    PartitionPolicy { Keep: "Keep", Fence: "Fence", DuplicateOk: "DuplicateOk" }
    PriceClass { OnPrem: "onPrem", OnDemand: "onDemand", Spot: "spot" }
    ProbeKind {
        NoLostJob: "noLostJob", NoDoubleRun: "noDoubleRun", SubmitWorks: "submitWorks", Canary: "canary", Http: "http",
        Prometheus: "prometheus",
    }
    RunPhase {
        Granted: "Granted", Running: "Running", Succeeded: "Succeeded", Failed: "Failed", Stopped: "Stopped",
        Fenced: "Fenced", Lost: "Lost",
    }
    SpotUse { Never: "never", Prefer: "prefer", Require: "require" }
    SpreadOver { Clusters: "Clusters", Cluster: "Cluster" }
    StopPolicy {
        None: "None",
        Hold: "Hold",
        HoldAndDrain: "HoldAndDrain",
    }
    PreemptionPolicy {
        Never: "Never",
        LowerPriority: "LowerPriority",
        LowerOrNewerEqualPriority: "LowerOrNewerEqualPriority",
        Any: "Any",
    }
    FairStrategy {
        LessThanOrEqualToFinalShare: "LessThanOrEqualToFinalShare",
        LessThanInitialShare: "LessThanInitialShare",
    }
    PendingReason {
        TopologyPlacementFailed: "TopologyPlacementFailed",
        WaitingForQuota: "WaitingForQuota",
        ExceedsMaxQuota: "ExceedsMaxQuota",
        NoMatchingFlavor: "NoMatchingFlavor",
        WaitingForPreemptedWorkloads: "WaitingForPreemptedWorkloads",
        WaitingForPodsReady: "WaitingForPodsReady",
        PendingEvaluation: "PendingEvaluation",
        Misconfigured: "Misconfigured",
        Suspended: "Suspended",
    }
    UseSource { Nvml: "nvml", Dcgm: "dcgm-exporter", Amd: "amd-exporter", Simulated: "simulated" }
    Verdict { Passed: "Passed", Failed: "Failed", Aborted: "Aborted", Inconclusive: "Inconclusive" }
}
