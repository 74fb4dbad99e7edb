//! The members file, which lists the members and their resources. The comments of its fields become
//! docs/reference/member.md.

mod check;
mod gang_network;
mod images;
mod site;
mod slurm;
mod volumes;

use std::collections::BTreeMap;
use std::path::Path;

use muster_backend_kubernetes::{FenceConfig, GangNetwork};
use muster_backend_process::UidRange;
use muster_kubeapi::kinds::quantity;
use muster_member_agent::{BackendSettings, DISK_NAME_MAX_BYTES};
use muster_model::{
    Backend, Capability, ClusterSpec, GpuModel, Location, NodeShape, PriceClass, Resources, Taint,
    TaintEffect, label,
};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use self::check::check;
use self::images::ImagesEntry;
use super::defaults;
use crate::exit::Failure;
use crate::verbs::typed_yaml;

/// Hint shown for a file that cannot be parsed.
const SHAPE: &str = "it must be `members:` with a list of entries such as \
                     `- {name: a, location: {provider: onprem, region: berlin}, priceClass: onPrem}`";

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct MembersFile {
    members: Vec<MemberEntry>,
}

/// One member, as docs/operate/hub.md describes it.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct MemberEntry {
    /// The member's name: up to 63 lower case letters, digits and `-`.
    pub name: String,
    /// Where the member is, which selects its prices. Only a `kubernetes` member may omit it, and then takes it from
    /// its Nodes, if they are in a cloud.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub location: Option<LocationEntry>,
    /// `onPrem`, `onDemand` or `spot`. Give it together with `location`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub price_class: Option<String>,
    /// How the member runs pods: `process` (the default), `kubernetes`, `slurm` or `simulated`. The Cluster's
    /// `status.capabilities` shows what it can do.
    #[serde(default = "process")]
    pub backend: String,
    /// The kubeconfig context of a `kubernetes` member. By default it is the current one, or the cluster that the
    /// agent runs in.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub context: Option<String>,
    /// How the Pods of a `kubernetes` member reach its agent. Fenced jobs and jobs with files need it. See
    /// docs/operate/kubernetes.md#allow-fencing-and-files.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fence: Option<FenceEntry>,
    /// A volume in Pod syntax, through which the Nodes of a `kubernetes` member reach the agent's `datasets` folder.
    /// Without it, the agent copies datasets into each Pod. See docs/run/files.md#give-a-kubernetes-cluster-datasets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dataset_volume: Option<Value>,
    /// The existing storage that jobs may use, by name. See docs/run/volumes.md.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub volumes: BTreeMap<String, volumes::VolumeEntry>,
    /// The uids from which each namespace of a `process` member gets its own user. See
    /// docs/operate/access.md#isolate-teams-on-process-members.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uid_range: Option<UidRange>,
    /// The bytes per second that transfers of datasets may bring in, such as `50Mi`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transfer_limit: Option<String>,
    /// The room for fetched datasets and working folders, such as `500Gi`. By default it is half of the available
    /// space. The least recently used copies are deleted first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cache_size: Option<String>,
    /// A name for the disk with the member's datasets; by default it is detected. Members with the same name copy
    /// from each other's state folders, so they must see them under the same paths.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shared_disk: Option<String>,
    /// Variables for all pods, such as proxies, package mirrors and NCCL's. A job's own variables override them.
    /// `SSL_CERT_FILE: {file: PATH}` gives pods a file of the agent, and on Kubernetes so does `{content: TEXT}`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub env: BTreeMap<String, Value>,
    /// The cache that each namespace has on the member. See docs/run/files.md#install-packages-once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub team_cache: Option<site::TeamCacheEntry>,
    /// Whether pods reach the hub's agents port, so that jobs can submit jobs. By default the agent judges that. See
    /// docs/run/drivers.md#where-a-driver-can-run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hub_access: Option<bool>,
    /// The fast network that the pods of gangs get on a `kubernetes` member. See docs/operate/gang-network.md.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gang_network: Option<GangNetwork>,
    /// `true` keeps each pod of a `process` member on the CPUs near its GPUs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub pin_cpus: bool,
    /// Makes a `process` member run pods in their images. See docs/operate/machines.md#settings.
    #[serde(default, deserialize_with = "images::read", skip_serializing_if = "Option::is_none")]
    pub images: Option<ImagesEntry>,
    /// `true` makes a `process` member enforce limits on CPU and memory.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub limits: bool,
    /// The settings of a Slurm site. See docs/operate/slurm.md#settings.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slurm: Option<slurm::SlurmEntry>,
    /// The labels of the member's Cluster.
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    /// The taints of the member's Cluster.
    #[serde(default)]
    pub taints: Vec<TaintEntry>,
    /// Groups of equal Nodes, whose GPUs are labelled as simulated. A `kubernetes` member takes none.
    #[serde(default)]
    pub nodes: Vec<NodeEntry>,
    /// Whether the member comes from `--simulate` or `--demo`. The agents of such members share one process.
    #[serde(skip)]
    pub is_generated: bool,
}

/// Location of a member.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct LocationEntry {
    /// The provider, such as `aws`, `gcp`, `azure` or `onprem`.
    pub provider: String,
    /// The region or site.
    pub region: String,
    /// The zone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
}

/// Settings for fence deadlines on a Kubernetes cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FenceEntry {
    /// The `HOST:PORT` at which Pods reach the agent. The agent listens on this port.
    pub address: String,
    /// An image with `muster` on its PATH.
    pub image: String,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TaintEntry {
    /// The key that a job's toleration names.
    pub key: String,
    /// The value that a job's toleration names.
    #[serde(default)]
    pub value: String,
    /// `NoSchedule`, `PreferNoSchedule` or `NoExecute`.
    pub effect: String,
}

/// A group of identical Nodes.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeEntry {
    /// The number of Nodes.
    pub count: u32,
    /// The CPUs of each Node, such as `"64"`.
    pub cpu: String,
    /// The memory of each Node, such as `512Gi`.
    pub memory: String,
    /// The GPUs of each Node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gpu: Option<GpuEntry>,
}

/// GPUs of a Node.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GpuEntry {
    /// The model, as GPU feature discovery labels it, such as `NVIDIA-L4`.
    pub model: String,
    /// The number of GPUs.
    pub count: u32,
}

impl MemberEntry {
    /// Whether members with this entry's backend have a capability. False for an unknown backend.
    pub fn has(&self, capability: Capability) -> bool {
        Backend::of_word(&self.backend).is_some_and(|backend| backend.capabilities().has(capability))
    }

    /// Whether the agent runs its pods through the API server of a cluster.
    pub fn is_cluster(&self) -> bool {
        self.has(Capability::NodeControl)
    }

    /// Converts the entry to the agent's type.
    pub fn to_agent(&self) -> Result<muster_member_agent::MemberEntry, Failure> {
        let nodes = self.nodes.iter().enumerate().map(|(i, node)| node.shape(i));
        Ok(muster_member_agent::MemberEntry {
            spec: self.spec()?,
            asks_nodes: self.location.is_none(),
            pins_cpus: self.pin_cpus,
            nodes: nodes.collect::<Result<_, _>>()?,
            cache_bytes: self.cache_bytes().map_err(Failure::input)?,
            shared_disk: self.disk_name().map_err(Failure::input)?,
        })
    }

    /// Returns the settings added to Pods beyond their templates.
    pub fn settings(&self) -> Result<BackendSettings, Failure> {
        let mut settings = self.site().map_err(Failure::input)?;
        settings.kubernetes.fence =
            self.fence.clone().map(|FenceEntry { address, image }| FenceConfig { address, image });
        settings.kubernetes.dataset_volume = self.dataset_volume.clone();
        Ok(settings)
    }

    /// Builds the cluster spec. A member without a location is an on-premises site named after the member.
    fn spec(&self) -> Result<ClusterSpec, Failure> {
        let location = match &self.location {
            None => Location::region("onprem", &self.name),
            Some(LocationEntry { provider, region, zone }) => {
                Location { zone: zone.as_deref().map(Into::into), ..Location::region(provider, region) }
            }
        };
        let unknown = |field: &str, word: &str, allowed: &[&str]| {
            Failure::input(format!("{field}: {word:?} must be one of {}", allowed.join(", ")))
        };
        let class = self.price_class.as_deref().unwrap_or(PriceClass::OnPrem.word());
        let price_class = PriceClass::of_word(class)
            .ok_or_else(|| unknown("priceClass", class, &PriceClass::ALL.map(PriceClass::word)))?;
        let backend = Backend::of_word(&self.backend)
            .ok_or_else(|| unknown("backend", &self.backend, &Backend::ALL.map(Backend::word)))?;
        let taints = self.taints.iter().map(TaintEntry::taint).collect::<Result<_, _>>()?;
        let mut labels = self.labels.clone();
        if let Some(UidRange { first, last }) = self.uid_range {
            labels.insert(label::UID_RANGE.to_owned(), format!("{first}-{last}"));
        }
        if self.gang_network.is_some() {
            labels.insert(label::GANG_NETWORK.to_owned(), "true".to_owned());
        }
        if self.is_slurm_site() {
            labels.insert(label::SLURM.to_owned(), "true".to_owned());
        }
        let labels = labels.iter().map(|(key, value)| (key.as_str().into(), value.as_str().into())).collect();
        let transfer_bytes_per_second = self.transfer_limit()?;
        Ok(ClusterSpec {
            price_class,
            backend,
            labels,
            taints,
            transfer_bytes_per_second,
            ..ClusterSpec::new(location)
        })
    }

    /// Creates the entry for a context given to `muster up --kube`.
    pub fn of_context(context: &str) -> MemberEntry {
        let label = |c: char| if c.is_ascii_lowercase() || c.is_ascii_digit() { c } else { '-' };
        let name: String = context.to_ascii_lowercase().chars().map(label).take(63).collect();
        let name = name.trim_matches('-').to_owned();
        MemberEntry {
            name,
            location: None,
            price_class: None,
            backend: "kubernetes".to_owned(),
            context: Some(context.to_owned()),
            fence: None,
            dataset_volume: None,
            volumes: BTreeMap::new(),
            uid_range: None,
            transfer_limit: None,
            cache_size: None,
            shared_disk: None,
            env: BTreeMap::new(),
            team_cache: None,
            hub_access: None,
            gang_network: None,
            pin_cpus: false,
            images: None,
            limits: false,
            slurm: None,
            labels: BTreeMap::new(),
            taints: Vec::new(),
            nodes: Vec::new(),
            is_generated: false,
        }
    }

    /// Creates the entry of a machine on premises whose agent detects its GPUs.
    pub fn of_machine(name: &str, site: &str) -> MemberEntry {
        MemberEntry {
            name: name.to_owned(),
            location: Some(LocationEntry {
                provider: "onprem".to_owned(),
                region: site.to_owned(),
                zone: None,
            }),
            price_class: Some(PriceClass::OnPrem.word().to_owned()),
            backend: process(),
            context: None,
            ..MemberEntry::of_context(name)
        }
    }

    /// Checks the entry as that of a members file.
    pub fn check(&self) -> Result<(), String> {
        let in_file = check(std::slice::from_ref(self));
        in_file.map_err(|reason| reason.trim_start_matches("members[0].").to_owned())
    }

    /// Creates the entry for an in-cluster agent, which Pods reach through its Service.
    pub fn in_cluster(name: &str, image: &str) -> MemberEntry {
        let address = "muster-fence.muster-system.svc:7460".to_owned();
        let fence = Some(FenceEntry { address, image: image.to_owned() });
        MemberEntry { name: name.to_owned(), context: None, fence, ..MemberEntry::of_context(name) }
    }

    fn cache_bytes(&self) -> Result<Option<u64>, String> {
        let Some(text) = &self.cache_size else { return Ok(None) };
        match quantity::units(text) {
            Ok(bytes) if bytes > 0 => Ok(Some(bytes)),
            _ => Err(format!("cacheSize: {text:?} must be bytes as a quantity above 0, such as 500Gi")),
        }
    }

    fn disk_name(&self) -> Result<Option<String>, String> {
        match &self.shared_disk {
            Some(name) if name.is_empty() || name.len() > DISK_NAME_MAX_BYTES => {
                Err(format!("sharedDisk: must be a name of 1 to {DISK_NAME_MAX_BYTES} bytes"))
            }
            name => Ok(name.clone()),
        }
    }

    fn transfer_limit(&self) -> Result<Option<u64>, Failure> {
        let Some(text) = &self.transfer_limit else { return Ok(None) };
        match quantity::units(text) {
            Ok(limit) if limit > 0 => Ok(Some(limit)),
            _ => Err(Failure::input(format!(
                "transferLimit: {text:?} must be bytes per second as a quantity above 0, such as 50Mi"
            ))),
        }
    }
}

impl TaintEntry {
    fn taint(&self) -> Result<Taint, Failure> {
        let effect = TaintEffect::parse(&self.effect).ok_or_else(|| {
            Failure::input(format!(
                "taints: effect {:?} must be NoSchedule, PreferNoSchedule or NoExecute",
                self.effect
            ))
        })?;
        Ok(Taint { key: self.key.as_str().into(), value: self.value.as_str().into(), effect })
    }
}

impl NodeEntry {
    fn shape(&self, i: usize) -> Result<NodeShape, Failure> {
        let bad = |field: &str, reason: String| Failure::input(format!("nodes[{i}].{field}: {reason}"));
        let cpu_milli = quantity::milli(&self.cpu).map_err(|error| bad("cpu", error.to_string()))?;
        let memory_bytes = quantity::units(&self.memory).map_err(|error| bad("memory", error.to_string()))?;
        let gpu_milli = self.gpu.as_ref().map_or(0, |gpu| u64::from(gpu.count) * 1000);
        Ok(NodeShape {
            gpu_model: self.gpu.as_ref().map(|gpu| GpuModel::new(gpu.model.as_str())),
            allocatable: Resources { gpu_milli, cpu_milli, memory_bytes },
            nodes: self.count,
            pods: muster_model::PodRoom::default(),
        })
    }
}

fn process() -> String {
    "process".to_owned()
}

/// Loads the members of `--members`, `--kube` and `--simulate`, or the default members if none is given.
pub fn load(path: Option<&Path>, contexts: &[String], simulate: u16) -> Result<Vec<MemberEntry>, Failure> {
    let has_others = !contexts.is_empty() || simulate > 0;
    let mut members = if path.is_none() && has_others { Vec::new() } else { from_file(path)? };
    members.extend(contexts.iter().map(|context| MemberEntry::of_context(context)));
    members.extend(simulated(simulate));
    check(&members)
        .map_err(|reason| Failure::input(format!("--members, --kube and --simulate: {reason}")))?;
    Ok(members)
}

/// Returns the members of `--demo`.
pub fn of_demo() -> Vec<MemberEntry> {
    let file: MembersFile = typed_yaml(defaults::DEMO_MEMBERS).expect("the built-in file is valid");
    file.members.into_iter().map(|member| MemberEntry { is_generated: true, ..member }).collect()
}

/// Generates `sim-001`, `sim-002`, ... from the built-in patterns in turn.
fn simulated(count: u16) -> impl Iterator<Item = MemberEntry> {
    let patterns: MembersFile = typed_yaml(defaults::SIMULATED).expect("the built-in file is valid");
    (1..=count).zip(patterns.members.into_iter().cycle()).map(|(number, pattern)| MemberEntry {
        name: format!("{}-{number:03}", pattern.name),
        is_generated: true,
        ..pattern
    })
}

fn from_file(path: Option<&Path>) -> Result<Vec<MemberEntry>, Failure> {
    let (name, text) = match path {
        None => ("the default members".to_owned(), defaults::MEMBERS.to_owned()),
        Some(path) => {
            let text = std::fs::read_to_string(path).map_err(|error| {
                let help = "name a file of members, or omit the flag to use the default members";
                Failure::input(format!("--members {}: {error}; {help}", path.display()))
            })?;
            (format!("--members {}", path.display()), text)
        }
    };
    parsed(&name, &text)
}

/// Reads the members file that a flag of another command names.
pub fn read_members(flag: &str, path: &Path) -> Result<Vec<MemberEntry>, Failure> {
    let name = format!("{flag} {}", path.display());
    let text = std::fs::read_to_string(path).map_err(|error| Failure::input(format!("{name}: {error}")))?;
    parsed(&name, &text)
}

fn parsed(name: &str, text: &str) -> Result<Vec<MemberEntry>, Failure> {
    let file: MembersFile =
        typed_yaml(text).map_err(|error| Failure::input(format!("{name}: {error}; {SHAPE}")))?;
    check(&file.members).map_err(|reason| Failure::input(format!("{name}: {reason}")))?;
    Ok(file.members)
}

#[cfg(test)]
mod tests;
