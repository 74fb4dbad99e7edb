//! The closed sets of words in answers. Each is a string in JSON, and keeps a word that only a newer hub knows.

use std::borrow::Cow;
use std::fmt;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

macro_rules! words {
    ($($(#[$doc:meta])* $name:ident { $($variant:ident: $word:literal),* $(,)? })*) => {$(
        $(#[$doc])*
        #[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(from = "String", into = "String")]
        pub enum $name {
            $($variant,)*
            /// A word of a newer hub. It is empty if an older hub has left the field out.
            Other(String),
        }

        impl $name {
            /// The words that this version knows.
            pub const KNOWN: [&str; [$($word),*].len()] = [$($word),*];

            pub fn as_str(&self) -> &str {
                match self {
                    $(Self::$variant => $word,)*
                    Self::Other(word) => word,
                }
            }
        }

        impl From<&str> for $name {
            fn from(word: &str) -> Self {
                match word {
                    $($word => Self::$variant,)*
                    other => Self::Other(other.to_owned()),
                }
            }
        }

        impl From<String> for $name {
            fn from(word: String) -> Self {
                word.as_str().into()
            }
        }

        impl From<$name> for String {
            fn from(word: $name) -> String {
                word.as_str().to_owned()
            }
        }

        impl Default for $name {
            fn default() -> Self {
                Self::Other(String::new())
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(self.as_str())
            }
        }

        impl JsonSchema for $name {
            fn schema_name() -> Cow<'static, str> {
                stringify!($name).into()
            }

            fn inline_schema() -> bool {
                true
            }

            fn json_schema(_: &mut SchemaGenerator) -> Schema {
                open_set(&Self::KNOWN)
            }
        }
    )*};
}

/// With the keyword `enum`, generated clients would refuse the words of a newer hub.
fn open_set(known: &[&str]) -> Schema {
    json_schema!({"type": "string", "x-extensible-enum": known})
}

words! {
    /// A kind of thing that expires or fills.
    SupplyKind {
        AdminCertificate: "admin-certificate", UserCertificate: "user-certificate", Token: "token", ModelKey: "model-key",
        GatewayCertificate: "gateway-certificate", GatewayTls: "gateway-tls", ReplicaCertificate: "replica-certificate",
        MemberCertificate: "member-certificate", Authority: "authority", Prices: "prices", Backup: "backup",
        Disk: "disk", Store: "store", StoreQuota: "store-quota", ResourceQuota: "resource-quota", Budget: "budget",
        ModelVersions: "model-versions", Pods: "pods",
    }
    /// When a planned job can start.
    Verdict { Now: "now", Wait: "wait", Never: "never" }
    /// The phase of a job in its explanation. It is `Unknown` while its members are out of contact.
    JobPhase {
        Queued: "Queued", Reserved: "Reserved", Granted: "Granted", Running: "Running",
        Stopping: "Stopping", Waiting: "Waiting", Suspended: "Suspended", External: "External", Unknown: "Unknown",
        Complete: "Complete", Failed: "Failed",
    }
    /// The state of a job, as kubectl shows it, the most active first.
    JobState {
        Running: "Running", Starting: "Starting", Stopping: "Stopping", Terminating: "Terminating",
        Unknown: "Unknown", Reserved: "Reserved", Queued: "Queued", Waiting: "Waiting", Suspended: "Suspended",
        External: "External", Failed: "Failed", Complete: "Complete",
    }
    /// How far a run of a pipeline is.
    PipelinePhase { Running: "Running", Succeeded: "Succeeded", Failed: "Failed", Terminated: "Terminated" }
    /// The state of a pipeline's step, the most notable first. `NotRun` follows a failure or a termination.
    StepState {
        Failed: "Failed", Running: "Running", Queued: "Queued", Stopped: "Stopped", Succeeded: "Succeeded",
        Cached: "Cached", Skipped: "Skipped", Pending: "Pending", NotRun: "NotRun",
    }
    /// The phase of one attempt.
    RunPhase {
        Granted: "Granted", Running: "Running", Succeeded: "Succeeded", Failed: "Failed",
        Stopped: "Stopped", Fenced: "Fenced", Lost: "Lost",
    }
    /// The phase of a pod.
    PodPhase {
        Pending: "Pending", Running: "Running", Succeeded: "Succeeded", Failed: "Failed",
        Unknown: "Unknown",
    }
    /// The kind of a cost.
    CostKind {
        Compute: "compute", Egress: "egress", Waste: "waste", TransferWait: "transferWait",
        QueueWait: "queueWait",
    }
    /// How a cluster treats a job's image.
    ImageSupport { Cached: "cached", Runs: "runs", Ignored: "ignored" }
    /// How capacity is paid.
    PriceClass { OnPrem: "onPrem", OnDemand: "onDemand", Spot: "spot" }
    /// The field of a PriceBook that has a price.
    PriceField { OnDemand: "onDemand", Spot: "spot", PerGib: "perGiB" }
    /// How much of a budget is left.
    BudgetState { Within: "Within", Low: "Low", Exhausted: "Exhausted" }
    /// The kind of a node in a quota tree.
    QuotaNodeKind { Cohort: "Cohort", ClusterQueue: "ClusterQueue" }
    /// The kind of a condition of a member.
    ConditionKind {
        OutOfContact: "OutOfContact", Cordoned: "Cordoned", Drained: "Drained", SpotNotice: "SpotNotice",
        Fault: "Fault", ClockDrift: "ClockDrift", NotMeasured: "NotMeasured", Quarantine: "Quarantine",
    }
    /// Whether a Node takes pods.
    NodeStatus {
        Ready: "Ready", Cordoned: "Cordoned", NotReady: "NotReady", SpotNotice: "SpotNotice", Quarantined: "Quarantined",
    }
    /// The health of a Node. A Node is suspect from a fault until it passes a check or is released.
    Health { Healthy: "Healthy", Suspect: "Suspect", Quarantined: "Quarantined" }
    /// The source of evidence against a Node.
    Evidence {
        Signal: "signal", Check: "check", Administrator: "administrator", Lost: "lost", Retry: "retry", Streak: "streak",
        Hang: "hang", Injected: "injected",
    }
    /// The use of one GPU.
    GpuState {
        Busy: "busy", Idle: "idle", Unmeasured: "unmeasured", Reserved: "reserved", Free: "free",
        Closed: "closed", Unreachable: "unreachable",
    }
    /// The source of the samples of a GPU.
    UseSource {
        Nvml: "nvml", DcgmExporter: "dcgm-exporter", AmdExporter: "amd-exporter", Simulated: "simulated",
    }
    /// The action that an idle rule takes when a job's time is up.
    IdleAction { Report: "Report", Suspend: "Suspend", Delete: "Delete" }
    /// The progress of an idle job towards the action of its rule.
    IdleState { Idle: "Idle", Warned: "Warned", Postponed: "Postponed", Due: "Due" }
    /// The phase of the transfer of a dataset.
    TransferPhase { Open: "Open", Complete: "Complete", Failed: "Failed" }
    /// The urgency of a finding.
    Severity { Critical: "critical", Warning: "warning" }
    /// The type of an Event.
    EventType { Normal: "Normal", Warning: "Warning" }
    /// Whether a game day runs.
    GameDayPhase { Idle: "Idle", Running: "Running", Stopping: "Stopping" }
    /// The result of a run of a game day.
    GameDayVerdict {
        Passed: "Passed", Failed: "Failed", Inconclusive: "Inconclusive", Aborted: "Aborted",
    }
    /// The effect of a fault on a job, as a game day's plan predicts it.
    PredictedOutcome { RunsOn: "RunsOn", Restarts: "Restarts", Fails: "Fails" }
    /// The effect of a game day on a job, as its report records it.
    Fate {
        Unharmed: "Unharmed", Recovered: "Recovered", Failed: "Failed", RanTwice: "RanTwice",
        Excused: "Excused", Exposed: "Exposed", Stopped: "Stopped",
    }
    /// The phase of a rotation of the certificate authority.
    RotationPhase { Stable: "stable", Distributing: "distributing", Issuing: "issuing" }
    /// The kind of a party that delays a rotation.
    LaggardKind { Replica: "replica", Member: "member" }
    /// The role of a hub replica.
    ReplicaRole { Leader: "leader", Follower: "follower", Learner: "learner", Unreachable: "unreachable" }
    /// The form of a credential.
    CredentialType { Token: "token", Certificate: "certificate" }
    /// Whether a credential works.
    CredentialStatus { Valid: "valid", Expired: "expired", Disabled: "disabled" }
    /// The way in which the alias of a model was moved.
    AliasAction { Promote: "promote", Rollback: "rollback", Delete: "delete" }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_word_of_a_newer_hub_is_kept() {
        let read: Vec<Verdict> = serde_json::from_value(json!(["wait", "later"])).unwrap();
        assert_eq!(read, [Verdict::Wait, Verdict::Other("later".to_owned())]);
        assert_eq!(json!(read), json!(["wait", "later"]));
    }
}
