//! The members file, which lists the members and their resources.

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

pub use self::images::ImagesEntry;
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
    pub name: String,
    /// Location of the member. Required, except for `kubernetes` members, whose Nodes report it if they are in a cloud.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub location: Option<LocationEntry>,
    /// `onPrem`, `onDemand` or `spot`; given together with the location.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub price_class: Option<String>,
    /// `process`, `simulated`, `kubernetes` or `slurm`.
    #[serde(default = "process")]
    pub backend: String,
    /// Kubeconfig context, for `kubernetes`; none: the current one, or the cluster that the agent runs in.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub context: Option<String>,
    /// How fenced Pods of a `kubernetes` member reach its agent; none: it keeps no fence deadlines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fence: Option<FenceEntry>,
    /// Volume, in Pod spec syntax, through which Nodes of a `kubernetes` member reach the agent's `datasets` folder.
    /// Without it, the agent copies datasets into each Pod.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dataset_volume: Option<Value>,
    /// The existing storage that jobs may use, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub volumes: BTreeMap<String, volumes::VolumeEntry>,
    /// The uids from which each namespace of a `process` member gets its own user.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uid_range: Option<UidRange>,
    /// Bytes per second that transfers of datasets may bring in, as a quantity.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transfer_limit: Option<String>,
    /// The limit for fetched datasets and working folders, as a quantity.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cache_size: Option<String>,
    /// A name for the disk with the member's datasets. Members with the same one copy from each other's folders.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shared_disk: Option<String>,
    /// Variables for all pods, such as proxies and package mirrors.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub env: BTreeMap<String, Value>,
    /// The cache that each namespace has on the member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub team_cache: Option<site::TeamCacheEntry>,
    /// Whether pods reach the hub at the agent's addresses; none: the agent judges that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hub_access: Option<bool>,
    /// The fast network that the pods of gangs get on a `kubernetes` member.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gang_network: Option<GangNetwork>,
    /// Whether pods run only on the CPUs near their GPUs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub pin_cpus: bool,
    /// Set if a `process` member runs pods in their images.
    #[serde(default, deserialize_with = "images::read", skip_serializing_if = "Option::is_none")]
    pub images: Option<ImagesEntry>,
    /// Whether a `process` member enforces limits on CPU and memory.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub limits: bool,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub slurm: Option<slurm::SlurmEntry>,
    #[serde(default)]
    pub labels: BTreeMap<String, String>,
    #[serde(default)]
    pub taints: Vec<TaintEntry>,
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
    /// `aws`, `gcp`, `azure`, `onprem`.
    pub provider: String,
    /// Region or site.
    pub region: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub zone: Option<String>,
}

/// Settings for fence deadlines on a Kubernetes cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct FenceEntry {
    /// `HOST:PORT` at which Pods reach the agent over UDP; it listens on this port.
    pub address: String,
    /// An image with `muster` on its PATH.
    pub image: String,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct TaintEntry {
    pub key: String,
    #[serde(default)]
    pub value: String,
    /// `NoSchedule`, `PreferNoSchedule`, `NoExecute`.
    pub effect: String,
}

/// A group of identical Nodes.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct NodeEntry {
    /// Number of Nodes.
    pub count: u32,
    /// CPU per Node, as a quantity.
    pub cpu: String,
    /// Memory per Node, as a quantity.
    pub memory: String,
    /// GPUs per Node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gpu: Option<GpuEntry>,
}

/// GPUs of a Node.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GpuEntry {
    /// Model, as GPU feature discovery labels it.
    pub model: String,
    /// Number of GPUs.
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

fn check(members: &[MemberEntry]) -> Result<(), String> {
    if members.is_empty() {
        return Err("members: at least one is needed".to_owned());
    }
    let one_of = |field: String, value: &str, allowed: &[&str]| {
        let found = allowed.contains(&value);
        found.then_some(()).ok_or_else(|| format!("{field}: {value:?} must be one of {}", allowed.join(", ")))
    };
    for (i, member) in members.iter().enumerate() {
        let field = |name: &str| format!("members[{i}].{name}");
        let good = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
        if member.name.is_empty() || member.name.len() > 63 || !member.name.chars().all(good) {
            return Err(format!("{}: must be 1 to 63 lower case letters, digits and '-'", field("name")));
        }
        if members[..i].iter().any(|other| other.name == member.name) {
            return Err(format!("{}: {:?} appears twice", field("name"), member.name));
        }
        let is_cluster = member.is_cluster();
        match &member.price_class {
            Some(class) => one_of(field("priceClass"), class, &["onPrem", "onDemand", "spot"])?,
            None if is_cluster && member.location.is_none() => {}
            None => return Err(format!("{}: needed: onPrem, onDemand or spot", field("priceClass"))),
        }
        if member.location.is_none() && member.price_class.is_some() {
            return Err(format!(
                "{}: needed, such as {{provider: onprem, region: berlin}}",
                field("location")
            ));
        }
        one_of(field("backend"), &member.backend, &Backend::ALL.map(Backend::word))?;
        if is_cluster && !member.nodes.is_empty() {
            return Err(format!(
                "{}: a kubernetes member has the Nodes of its cluster; leave it out",
                field("nodes")
            ));
        }
        if !is_cluster && member.context.is_some() {
            return Err(format!("{}: only a kubernetes member has one; leave it out", field("context")));
        }
        if !is_cluster && member.fence.is_some() {
            return Err(format!("{}: only a kubernetes member needs it; leave it out", field("fence")));
        }
        if !is_cluster && member.dataset_volume.is_some() {
            return Err(format!(
                "{}: only a kubernetes member needs it; leave it out",
                field("datasetVolume")
            ));
        }
        if let Some(volume) = &member.dataset_volume
            && volume.as_object().is_none_or(|sources| sources.len() != 1)
        {
            let shape = "one volume in Pod syntax, without a name, such as {nfs: {server: 10.0.0.9, path: /datasets}}";
            return Err(format!("{}: must be {shape}", field("datasetVolume")));
        }
        if let Some(FenceEntry { address, .. }) = &member.fence
            && address.rsplit_once(':').is_none_or(|(_, port)| port.parse::<u16>().unwrap_or(0) == 0)
        {
            return Err(format!("{}: {address:?} must be HOST:PORT", field("fence.address")));
        }
        member.cache_bytes().and(member.disk_name()).map_err(|reason| field(&reason))?;
        member.check_site().map_err(|reason| field(&reason))?;
        check_uid_range(member).map_err(|rule| format!("{}: {rule}", field("uidRange")))?;
        for (t, taint) in member.taints.iter().enumerate() {
            let effects = TaintEffect::ALL.map(TaintEffect::as_str);
            one_of(field(&format!("taints[{t}].effect")), &taint.effect, &effects)?;
        }
    }
    Ok(())
}

fn check_uid_range(member: &MemberEntry) -> Result<(), &'static str> {
    let shares_one_user = member.has(Capability::Programs) && !member.has(Capability::Isolation);
    match member.uid_range {
        Some(_) if !shares_one_user => Err("only a process member has one; leave it out"),
        Some(range) if !range.is_valid() => Err("first and last must be in order, from 1000 to 2147483647"),
        Some(_) | None => Ok(()),
    }
}

#[cfg(test)]
mod tests;
