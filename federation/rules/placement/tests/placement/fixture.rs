//! Fleets, prices and jobs in a few lines of text.
//!
//! ```text
//!  member NAME onPrem|onDemand|spot PROVIDER/REGION[/ZONE] NODES.. [cordoned lapsed cut unheard unjoined nofence nodata kube process deleting]
//!                                   [label:K=V] [taint:K=V:EFFECT] [nodes:K=V:POSITIONS] [oldagent nofiles] [pods=N] [drained=OWNER,..]
//!                                   [disk=NAME] [podCopy=MIB] [images=CACHED]
//!                                   NODES = COUNT*GPUSxMODEL[@TAKEN] | COUNT*cpuCORES
//!  price PLACE MODEL ON_DEMAND [spot=USD] [int=INTERRUPTIONS_MILLI]
//!  egress FROM TO PER_GIB MBPS
//!  dataset NAME GIB REPLICA,.. [allowed=REGION,..]
//!  namespace wait=USD
//!  placement NAME OPTIONS..
//!  job NAME PODSxGPUS [PODSxGPUS] [cpu=CORES] [model=M] [node:K=V] [above:K=N] [same:K] [near:K] [tol=KEY] [active=S] [place=NAME] OPTIONS..
//!           [on=TERM|TERM].. [kubernetes mounts old suspend resized namesake] [grace=MINUTES]    TERM = K=V,V&K!=V; one `on=` for each pod set
//!           [of=COMPLETIONS] [spread=Cluster|Clusters]    independent pods
//!           [image=NAME] [entrypoint replica gang]
//!  OPTIONS = spot=U max=USD for=MINUTES deadline=MINUTES ckpt=MINUTES restart=MINUTES
//!            policy=P fence=S data=NAME,.. sel:K=V gpus=any|ordered:M[:N],..
//!            ckptGiB=N store=REGION ran=REGION    size and region of the checkpoint; the region of the first run
//! ```

use std::collections::BTreeMap;
use std::sync::Arc;

use muster_model::*;
use muster_placement::{PlacementReport, View, explain};

/// The fixture's current time: 2026-11-20T10:44:05Z.
pub const NOW: TimeMs = TimeMs(1_795_171_445_000);

/// Everything stored, by key, and the view of it.
#[derive(Clone, Default)]
pub struct World {
    pub objects: BTreeMap<Key, Arc<Object>>,
    pub view: View,
    pub revision: u64,
}

/// Builds a world from fixture lines.
pub fn world(text: &str) -> World {
    let mut world = World::default();
    for line in text.lines().map(str::trim).filter(|line| !line.is_empty()) {
        world.line(line);
    }
    world
}

impl World {
    /// Applies one fixture line.
    pub fn line(&mut self, line: &str) {
        let words: Vec<&str> = line.split_whitespace().collect();
        let (key, status) = match words[0] {
            "member" => (Key::new(kinds::CLUSTER, "", words[1]), cluster(&words)),
            "price" => (Key::new(kinds::PRICE_BOOK, "", line), price(&words)),
            "egress" => (Key::new(kinds::PRICE_BOOK, "", line), egress(&words)),
            "dataset" => (Key::new(kinds::DATASET, "default", words[1]), dataset(&words)),
            "namespace" => (Key::new(kinds::NAMESPACE, "", "default"), namespace(&words)),
            "placement" => (
                Key::new(kinds::PLACEMENT, "default", words[1]),
                Status::Placement(Arc::new(options(&words[2..]))),
            ),
            "claim" => (
                Key::new(kinds::VOLUME_CLAIM, "default", words[1]),
                Status::VolumeClaim(MemberName::new(words[2])),
            ),
            "job" => (Key::job("default", words[1]), job(&words, self.revision)),
            other => panic!("no line starts with {other}"),
        };
        let deleting = words.contains(&"deleting");
        self.put(key, status, deleting);
    }

    /// Stores a status and updates the view.
    pub fn put(&mut self, key: Key, status: Status, deleting: bool) {
        self.revision += 1;
        let old = self.objects.get(&key).cloned();
        let meta = Meta {
            revision: Revision(self.revision),
            deletion: deleting.then_some(Deletion { at: NOW, grace_s: 0 }),
            ..Meta::new(Uid(u128::from(self.revision)), NOW)
        };
        let meta = old.as_ref().map_or(meta.clone(), |old| Meta { uid: old.meta.uid, ..meta });
        let new = Arc::new(Object { key: key.clone(), meta, document: Document::default(), status });
        self.objects.insert(key.clone(), Arc::clone(&new));
        let revision = Revision(self.revision);
        self.view.update(&Event::Changed { key, old, new: Some(new), revision });
    }

    /// Removes an object and updates the view.
    pub fn remove(&mut self, key: &Key) {
        self.revision += 1;
        let old = self.objects.remove(key);
        let revision = Revision(self.revision);
        self.view.update(&Event::Changed { key: key.clone(), old, new: None, revision });
    }

    pub fn job(&self, name: &str) -> &Job {
        self.objects[&Key::job("default", name)].job().expect("a job")
    }

    pub fn cluster(&self, name: &str) -> &Cluster {
        self.objects[&Key::cluster(name)].cluster().expect("a cluster")
    }

    pub fn explain(&self, name: &str) -> PlacementReport {
        explain(&self.view, &Key::job("default", name), &self.job(name).spec, NOW)
    }

    /// Grants a plan's assignments like the state machine, and panics where that would reject one.
    pub fn apply(&mut self, plan: &Plan) {
        self.apply_at(plan, NOW);
    }

    /// Like `apply`, at time `now`.
    pub fn apply_at(&mut self, plan: &Plan, now: TimeMs) {
        for (key, uid, assignment) in &plan.assignments {
            let object = Arc::clone(&self.objects[key]);
            assert_eq!(object.meta.uid, *uid);
            let mut job = object.job().expect("a job").clone();
            assert_eq!(job.phase, JobPhase::Queued);
            job.phase = JobPhase::Active;
            job.attempt = Some(Box::new(Attempt::new(Epoch(self.revision), assignment.clone(), now)));
            let mut cluster = self.cluster(assignment.member.as_str()).clone();
            for claim in &assignment.claims {
                let amount = assignment.requests[usize::from(claim.pod_set)].times(u64::from(claim.pods));
                let nodes = &mut cluster.status.nodes;
                assert!(nodes.take_pods(claim.node, claim.pods, &amount), "{key} takes more than is free");
            }
            self.put(Key::cluster(assignment.member.as_str()), Status::Cluster(Box::new(cluster)), false);
            self.put(key.clone(), Status::Job(Box::new(job)), false);
        }
    }
}

fn option<'a>(words: &[&'a str], name: &str) -> Option<&'a str> {
    words.iter().find_map(|word| word.strip_prefix(name))
}

fn pairs(words: &[&str], prefix: &str) -> Vec<(Arc<str>, Arc<str>)> {
    let found = words.iter().filter_map(|word| word.strip_prefix(prefix)?.split_once('='));
    found.map(|(k, v)| (k.into(), v.into())).collect()
}

fn list(text: &str) -> Vec<Arc<str>> {
    text.split(',').filter(|part| !part.is_empty()).map(Into::into).collect()
}

pub fn place(text: &str) -> Location {
    let mut parts = text.split('/');
    let mut part = || parts.next();
    Location {
        provider: part().expect("a provider").into(),
        region: part().expect("a region").into(),
        zone: part().map(Into::into),
    }
}

fn usd(text: &str) -> MicroUsd {
    text.parse().expect("money")
}

fn minutes(text: &str) -> DurationMs {
    DurationMs::from_secs(text.parse::<u64>().expect("minutes") * 60)
}

fn cluster(words: &[&str]) -> Status {
    let price_class = match words[2] {
        "onPrem" => PriceClass::OnPrem,
        "onDemand" => PriceClass::OnDemand,
        _ => PriceClass::Spot,
    };
    let taint = |(key, rest): (Arc<str>, Arc<str>)| {
        let (value, effect) = rest.split_once(':').expect("VALUE:EFFECT");
        let effect = match effect {
            "NoSchedule" => TaintEffect::NoSchedule,
            "NoExecute" => TaintEffect::NoExecute,
            _ => TaintEffect::PreferNoSchedule,
        };
        Taint { key, value: value.into(), effect }
    };
    let spec = ClusterSpec {
        price_class,
        backend: match () {
            () if words.contains(&"kube") => Backend::Kubernetes,
            () if words.contains(&"process") => Backend::Process,
            () => Backend::Simulated,
        },
        labels: pairs(words, "label:").into_iter().collect(),
        taints: pairs(words, "taint:").into_iter().map(taint).collect(),
        unschedulable: words.contains(&"cordoned"),
        transfer_bytes_per_second: option(words, "limit=")
            .map(|text| text.parse().expect("bytes per second")),
        ..ClusterSpec::new(place(words[3]))
    };
    let ready = match () {
        () if words.contains(&"unheard") => Readiness::Unknown,
        () if words.contains(&"lapsed") => Readiness::Lapsed { since: NOW },
        () => Readiness::Ready { since: NOW },
    };
    let status = ClusterStatus {
        joined_at: (!words.contains(&"unjoined")).then_some(NOW),
        ready,
        nodes: nodes(words.iter().filter(|word| word.contains('*')), pod_room(words)),
        can_fence: !words.contains(&"nofence"),
        agent_level: AgentLevel(if words.contains(&"oldagent") { 0 } else { level::FEATURE_LEVEL }),
        data_refusal: DataRefusal(if words.contains(&"nodata") { "no volume".into() } else { "".into() }),
        capabilities: muster_model::Added(match option(words, "images=") {
            Some(_) => {
                muster_model::Backend::Process.capabilities().with(muster_model::Capability::Images, true)
            }
            None => muster_model::Capabilities::default(),
        }),
        hardware: muster_model::Added(Arc::new(muster_model::Hardware {
            images: muster_model::Added(Vec::from_iter(
                option(words, "images=").map(muster_model::ImageKey::of),
            )),
            ..Default::default()
        })),
        file_support: muster_model::FileSupport {
            refusal: if words.contains(&"nofiles") { "simulated".into() } else { "".into() },
            disk: option(words, "disk=").unwrap_or_default().into(),
            pod_copy_mib: option(words, "podCopy=").map(|text| text.parse().expect("MiB")),
            volumes: option(words, "volumes=").map(crate::volumes::offers).unwrap_or_default(),
        },
        node_labels: NodeLabels(Arc::new(
            pairs(words, "nodes:").into_iter().map(|(key, value)| node_label(key, &value)).collect(),
        )),
        trouble: Trouble(
            words.contains(&"cut").then(|| ToldTrouble { since: NOW, message: "no answer".into() }),
        ),
        drains: option(words, "drained=").map(list).unwrap_or_default(),
        ..ClusterStatus::default()
    };
    Status::Cluster(Box::new(Cluster { spec, status }))
}

/// Parses a Node label. Fixtures must list them sorted by key and value.
fn node_label(key: Arc<str>, value: &str) -> NodeLabel {
    let (value, nodes) = value.rsplit_once(':').expect("K=V:POSITIONS");
    NodeLabel { key, value: value.into(), nodes: nodes.into() }
}

fn pod_room(words: &[&str]) -> PodRoom {
    PodRoom(option(words, "pods=").map(|text| text.parse().expect("a number of pods")))
}

fn nodes<'a>(words: impl Iterator<Item = &'a &'a str>, pods: PodRoom) -> Nodes {
    let (mut shapes, mut taken) = (Vec::new(), Vec::new());
    for word in words {
        let (count, what) = word.split_once('*').expect("COUNT*WHAT");
        let (what, used) = what.split_once('@').unwrap_or((what, "0"));
        let (cores, gpus, model) = match what.strip_prefix("cpu") {
            Some(cores) => (cores.parse().expect("cores"), 0, None),
            None => {
                let (gpus, model) = what.split_once('x').expect("GPUSxMODEL");
                (96, gpus.parse().expect("GPUs"), Some(GpuModel::new(model)))
            }
        };
        let allocatable =
            Resources { gpu_milli: gpus * 1000, cpu_milli: cores * 1000, memory_bytes: cores << 32 };
        let nodes = count.parse().expect("a count");
        shapes.push(NodeShape { gpu_model: model, allocatable, nodes, pods });
        taken.push(used.parse::<u64>().expect("GPUs taken") * 1000);
    }
    let mut nodes = Nodes::new(shapes);
    for node in &mut nodes.free {
        node.free.gpu_milli -= taken[usize::from(node.shape)];
    }
    nodes
}

fn price(words: &[&str]) -> Status {
    let price = GpuPrice {
        place: place(words[1]),
        gpu_model: GpuModel::new(words[2]),
        on_demand: usd(words[3]),
        spot: option(words, "spot=").map(usd),
        interruptions_milli_per_hour: option(words, "int=")
            .map_or(0, |text| text.parse().expect("thousandths")),
        source: "sample".into(),
        as_of: TimeMs(1_790_000_000_000),
        held: None,
        details: None,
    };
    Status::PriceBook(Arc::new(PriceBookSpec { compute: vec![price], ..PriceBookSpec::default() }))
}

fn egress(words: &[&str]) -> Status {
    let price = EgressPrice {
        from: place(words[1]),
        to: place(words[2]),
        per_gib: usd(words[3]),
        mbps: words[4].parse().expect("mbps"),
        source: "sample".into(),
        as_of: TimeMs(1_790_000_000_000),
        held: None,
    };
    Status::PriceBook(Arc::new(PriceBookSpec { egress: vec![price], ..PriceBookSpec::default() }))
}

fn dataset(words: &[&str]) -> Status {
    let replicas = words.get(3).filter(|word| word.contains('/')).map_or("", |word| *word);
    Status::Dataset(Arc::new(Dataset::new(&Arc::new(DatasetSpec {
        version: "1".into(),
        size_bytes: words[2].parse::<u64>().expect("GiB") << 30,
        replicas: list(replicas).iter().map(|text| place(text)).collect(),
        allowed_regions: option(words, "allowed=").map(list).unwrap_or_default(),
        partial: pairs(words, "part:").iter().map(|(region, gib)| part(region, gib)).collect(),
        digest: words.contains(&"carried").then_some(ContentDigest([1; 32])),
    }))))
}

/// Parses a partial replica: `part:PROVIDER/REGION=GIB`.
fn part(region: &str, gib: &str) -> PartialReplica {
    PartialReplica { place: place(region), held_bytes: gib.parse::<u64>().expect("GiB") << 30 }
}

fn namespace(words: &[&str]) -> Status {
    let wait_cost_per_hour = option(words, "wait=").map(usd).unwrap_or_default();
    Status::Namespace(NamespaceSpec { labels: [].into(), wait_cost_per_hour })
}

fn requirements(words: &[&str], prefix: &str) -> Selector {
    Selector(pairs(words, prefix).into_iter().map(|(k, v)| Requirement::In(k, vec![v])).collect())
}

fn node_selector(words: &[&str]) -> Selector {
    let Selector(mut all) = requirements(words, "node:");
    let above = |(key, than): (Arc<str>, Arc<str>)| Requirement::Above(key, than.parse().expect("a number"));
    all.extend(pairs(words, "above:").into_iter().map(above));
    let keys = |prefix: &'static str| words.iter().filter_map(move |word| word.strip_prefix(prefix));
    all.extend(keys("same:").map(|key| Requirement::Same(key.into())));
    all.extend(keys("near:").map(|key| Requirement::SameIfPossible(key.into())));
    Selector(all)
}

fn constraints(words: &[&str]) -> Constraints {
    let requirement = |text: &str| {
        let (key, values) = text.split_once('=').expect("K=V");
        match key.strip_suffix('!') {
            Some(key) => Requirement::NotIn(key.into(), list(values)),
            None => Requirement::In(key.into(), list(values)),
        }
    };
    let term = |text: &str| Selector(text.split('&').map(requirement).collect());
    let affinity = |text: &str| NodeAffinity { terms: text.split_terminator('|').map(term).collect() };
    Constraints {
        checkpointed_in: option(words, "ran=").map(|text| Arc::new(place(text))),
        affinities: words.iter().filter_map(|word| word.strip_prefix("on=")).map(affinity).collect(),
        needs_kubernetes: match (words.contains(&"kubernetes"), words.contains(&"entrypoint")) {
            (true, _) => Some("volumes[0] is a volume of type nfs".into()),
            (false, needs_image) => needs_image.then(|| "containers[0].command is missing".into()),
        },
        image: muster_model::Added(muster_model::ImageUse {
            key: option(words, "image=").map(muster_model::ImageKey::of),
            suffices: words.contains(&"entrypoint"),
        }),
        needs_mounts: words.contains(&"mounts").then(|| "volumeMounts[0]".into()),
        fenced_on_spot: !words.contains(&"old"),
        independent: option(words, "of=").is_some(),
        volume_claims: option(words, "pvc=").map(list).unwrap_or_default(),
        ..Constraints::default()
    }
}

#[allow(clippy::needless_update, reason = "a new field needs no word")]
fn options(words: &[&str]) -> PlacementSpec {
    PlacementSpec {
        cluster_selector: requirements(words, "sel:"),
        gpus: option(words, "gpus=").map(gpu_choices).unwrap_or_default(),
        datasets: option(words, "data=").map(list).unwrap_or_default(),
        spot: match option(words, "spot=") {
            Some("never") => SpotUse::Never,
            Some("require") => SpotUse::Require,
            _ => SpotUse::Prefer,
        },
        spread: option(words, "spread=").and_then(SpreadOver::of_word),
        restart_time: option(words, "restart=").map(minutes),
        max_hourly_cost: option(words, "max=").map(usd),
        expected_duration: option(words, "for=").map(minutes),
        deadline: option(words, "deadline=").map(|text| NOW.plus(minutes(text))),
        checkpoint: option(words, "ckpt=").map(|text| Checkpoint {
            path: "ckpt".into(),
            interval: minutes(text),
            size_bytes: option(words, "ckptGiB=").map_or(0, |text| text.parse::<u64>().expect("GiB") << 30),
            location: option(words, "store=").map(place),
        }),
        partition_policy: option(words, "policy=").map(|word| match word {
            "Fence" => PartitionPolicy::Fence,
            "DuplicateOk" => PartitionPolicy::DuplicateOk,
            _ => PartitionPolicy::Keep,
        }),
        fence_after: option(words, "fence=")
            .map(|text| DurationMs::from_secs(text.parse().expect("seconds"))),
        ..PlacementSpec::default()
    }
}

fn gpu_choices(text: &str) -> GpuChoices {
    let (how, models) = text.split_once(':').expect("any|ordered:MODELS");
    let choice = |text: &str| {
        let (model, count) =
            text.split_once(':').map_or((text, None), |(m, n)| (m, Some(n.parse().expect("GPUs"))));
        GpuChoice { model: GpuModel::new(model), count }
    };
    let choices = models.split(',').map(choice).collect();
    if how == "ordered" { GpuChoices::Ordered(choices) } else { GpuChoices::AnyOf(choices) }
}

fn job(words: &[&str], revision: u64) -> Status {
    let cores: u64 = option(words, "cpu=").map_or(1, |text| text.parse().expect("cores"));
    let sets = words[2..].iter().filter(|word| word.starts_with(|c: char| c.is_ascii_digit()));
    let pod_sets = sets.enumerate().map(|(i, word)| {
        let (pods, gpus) = word.split_once('x').expect("PODSxGPUS");
        let gpu_milli = gpus.parse::<u64>().expect("GPUs") * 1000;
        let request = Resources { gpu_milli, cpu_milli: cores * 1000, memory_bytes: cores << 30 };
        PodSet { name: format!("set{i}").into(), count: pods.parse().expect("pods"), request }
    });
    let placement = match option(words, "place=") {
        Some(name) => PlacementChoice::Named(name.into()),
        None => PlacementChoice::Inline(Arc::new(options(words))),
    };
    let toleration = |key: &str| Toleration { key: Some(key.into()), value: None, effect: None };
    let pod_sets: Vec<PodSet> = pod_sets.collect();
    let completion = match option(words, "of=") {
        Some(all) => {
            Completion { parallelism: pod_sets[0].count, completions: all.parse().ok(), indexed: true }
        }
        None if words.contains(&"gang") => {
            Completion { parallelism: pod_sets[0].count, completions: Some(pod_sets[0].count), indexed: true }
        }
        None => Completion { parallelism: 1, completions: Some(1), indexed: false },
    };
    let spec = JobSpec {
        pod_sets,
        completion,
        active_deadline: option(words, "active=")
            .map(|text| DurationMs::from_secs(text.parse().expect("seconds"))),
        grace: option(words, "grace=").map_or(DurationMs::from_secs(30), minutes),
        suspend: words.contains(&"suspend"),
        placement,
        tolerations: option(words, "tol=").into_iter().map(toleration).collect(),
        node_selector: node_selector(words),
        constraints: constraints(words),
        rules: JobRules {
            checkpoint_layout: words.contains(&"resized").then_some(CheckpointLayout::PerIndex),
            checkpoint_has_kind: words.contains(&"namesake"),
            serving: words.contains(&"replica").then(|| {
                Arc::new(muster_model::Serving {
                    deployment: "chat".into(),
                    spot: None,
                    apart: muster_model::Added::default(),
                    links_ports: muster_model::Added::default(),
                    spread: muster_model::Added::default(),
                })
            }),
            ..JobRules::default()
        },
        gpu_model: option(words, "model=").map(GpuModel::new),
        ..JobSpec::default()
    };
    Status::Job(Box::new(queued(spec, revision)))
}

/// Creates a queued job; a lower `order` has waited longer.
pub fn queued(spec: JobSpec, order: u64) -> Job {
    Job::new(&Arc::new(spec), TimeMs(NOW.0 - 100_000 + order))
}
