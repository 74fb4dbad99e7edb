//! Other names in objects.

// At the hub

/// The manager of jobs that other controllers should ignore, and of a TrainJob's generated patch.
pub const HUB: &str = "muster.sh/hub";
/// The manager of the patch that holds a TrainJob's stored runtime.
pub const RUNTIME: &str = "muster.sh/runtime";
/// The resource that limits a queue's current spending.
pub const USD_PER_HOUR: &str = "muster.sh/usd-per-hour";
/// The condition of a PersistentVolumeClaim that names its member.
pub const CLUSTER: &str = "muster.sh/Cluster";

// On a member's cluster

/// The finalizer that keeps a Pod until its owner Job tracks it, or its end is on record.
pub const ATTEMPT_FINALIZER: &str = "muster.sh/attempt";
/// The scheduling gate that holds a Pod until its start is on record.
pub const START_GATE: &str = "muster.sh/start";
/// The taint of a Node with a notice: `rebalance`, or `terminate` with an optional `-UNIX_SECONDS`.
pub const SPOT_NOTICE: &str = "muster.sh/spot-notice";

// In a kubeconfig

/// The extension of a cluster that lists the hub's replicas.
pub const REPLICAS_EXTENSION: &str = "muster.sh/replicas";
