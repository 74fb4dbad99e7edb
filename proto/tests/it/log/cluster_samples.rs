//! Samples of members, for the golden files.

use muster_model::*;

use super::samples::{a100, at, eight_gpus, incarnation};

pub fn cluster() -> Cluster {
    Cluster {
        spec: cluster_spec(),
        status: ClusterStatus {
            joined_at: Some(at(1)),
            certificates_from: at(1),
            ready: Readiness::Lapsed { since: at(50) },
            incarnation: Some(incarnation()),
            nodes: Nodes {
                shapes: shapes(),
                free: vec![
                    NodeFree {
                        shape: 0,
                        free: Resources { gpu_milli: 500, cpu_milli: 1, memory_bytes: 0 },
                        pods: PodRoom::default(),
                    },
                    NodeFree { shape: 1, free: Resources::default(), pods: PodRoom::default() },
                ],
            },
            overcommitted: true,
            agent_version: "0.1.0".into(),
            agent_level: AgentLevel::default(),
            gpu_source: GpuSource::Kubernetes,
            can_fence: true,
            fence_refusal: "".into(),
            draining: false,
            open_groups: muster_model::OpenGroups::default(),
            drains: Vec::new(),
            clock_drift: None,
            awaited: Awaited::default(),
            node_labels: NodeLabels::default(),
            drain_deadlines: DrainDeadlines::default(),
            trouble: Trouble::default(),
            data_refusal: DataRefusal::default(),
            capabilities: muster_model::Added::default(),
            file_support: muster_model::FileSupport::default(),
            notices: Notices::default(),
            game_day: Added::default(),
            hardware: muster_model::Added::default(),
            health: muster_model::Added::default(),
        },
    }
}

pub fn drifting() -> Cluster {
    let clock_drift = Some(ClockDrift { since: at(60), ppm: -1_250 });
    Cluster { status: ClusterStatus { clock_drift, ..cluster().status }, spec: cluster_spec() }
}

/// Returns a member that is awaited after a restore from a backup.
pub fn awaited() -> Cluster {
    let awaited = Awaited(Some(at(70)));
    Cluster { status: ClusterStatus { awaited, ..cluster().status }, spec: cluster_spec() }
}

/// Returns a member that has drain deadlines and cannot reach its cluster.
pub fn troubled() -> Cluster {
    let deadline = |owner: &str, seconds| DrainDeadline { owner: owner.into(), at: at(seconds) };
    let drain_deadlines = DrainDeadlines(vec![deadline("petra", 80), deadline("upgrade", 70)]);
    let drains = vec!["petra".into(), "upgrade".into()];
    let trouble = Trouble(Some(ToldTrouble { since: at(65), message: "Unauthorized".into() }));
    let status = ClusterStatus { drains, drain_deadlines, trouble, ..cluster().status };
    Cluster { status, spec: cluster_spec() }
}

/// Returns a member whose pods cannot read datasets.
pub fn without_data() -> Cluster {
    let data_refusal = DataRefusal("no volume".into());
    Cluster { status: ClusterStatus { data_refusal, ..cluster().status }, spec: cluster_spec() }
}

pub fn troubled_commands(capacity: CapacityChange) -> [(&'static str, Command); 5] {
    let drain = Drain {
        member: MemberName::new("onprem-a"),
        owner: "upgrade".into(),
        on: true,
        deadline: Some(DurationMs(3_600_000)),
        principal: Principal::new("petra"),
    };
    let without_data = CapacityChange { data_refusal: "no volume".into(), ..capacity.clone() };
    let shapes = shapes().into_iter().map(|shape| NodeShape { pods: PodRoom(Some(110)), ..shape });
    let with_pod_room = CapacityChange { shapes: shapes.collect(), ..capacity.clone() };
    let notice =
        Notice { node: 0, is_final: true, until: Some(at(120)), cause: "AWS spot interruption".into() };
    let under_notice = capacity.clone().under_notice(&notice);
    let change = CapacityChange { trouble: "Unauthorized".into(), ..capacity };
    [
        ("carried-deadline-drain", Command::Drain(drain)),
        ("carried-troubled-change-capacity", Command::ChangeCapacity(change)),
        ("carried-without-data-change-capacity", Command::ChangeCapacity(without_data)),
        ("carried-noticed-change-capacity", Command::ChangeCapacity(under_notice)),
        ("carried-pod-room-change-capacity", Command::ChangeCapacity(with_pod_room)),
    ]
}

pub fn interruptions() -> Interruptions {
    let (location, exposure) = (cluster_spec().location, DurationMs::HOUR);
    Interruptions { location, gpu_model: a100(), notices_milli: 1_500, exposure, as_of: at(90) }
}

pub fn drift_commands() -> [(&'static str, Command); 2] {
    let command = |ppm| Command::SetClockDrift { member: MemberName::new("aws-use1-spot"), ppm };
    [("set-clock-drift", command(Some(-1_250))), ("carried-set-clock-drift-none", command(None))]
}

pub fn cluster_spec() -> ClusterSpec {
    ClusterSpec {
        price_class: PriceClass::Spot,
        labels: [("disk", "nvme"), ("tier", "gold")].map(|(k, v)| (k.into(), v.into())).into(),
        taints: vec![Taint {
            key: "spot".into(),
            value: "true".into(),
            effect: TaintEffect::PreferNoSchedule,
        }],
        unschedulable: true,
        ..ClusterSpec::new(Location {
            zone: Some("us-east-1a".into()),
            ..Location::region("aws", "us-east-1")
        })
    }
}

pub fn shapes() -> Vec<NodeShape> {
    let cpu_only = Resources { gpu_milli: 0, cpu_milli: 64_000, memory_bytes: 256 << 30 };
    vec![
        NodeShape {
            gpu_model: Some(a100()),
            allocatable: eight_gpus(),
            nodes: 1,
            pods: muster_model::PodRoom::default(),
        },
        NodeShape {
            gpu_model: None,
            allocatable: cpu_only,
            nodes: 1,
            pods: muster_model::PodRoom::default(),
        },
    ]
}

pub fn judge_node() -> Command {
    Command::JudgeNode(Box::new(JudgeNode {
        member: MemberName::new("lab"),
        node: "n1".into(),
        ruling: NodeRuling::Quarantine,
        reason: "fan".into(),
        principal: Principal::new("ada"),
    }))
}

pub fn report_images() -> Command {
    let image = ImageDigest { template: 1, container: "main".into(), digest: ContentDigest([2; 32]) };
    let seen = SeenImage { job: Key::job("team-a", "train"), epoch: Epoch(7), image };
    Command::ReportImages(ReportImages { member: MemberName::new("lab"), seen: vec![seen] })
}
