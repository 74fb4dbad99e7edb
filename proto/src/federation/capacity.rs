//! A member's capacity.

use std::sync::Arc;

use muster_model::{
    Added, Capabilities, CapacityChange, FileSupport, GpuModel, GpuSource, Incarnation, MemberName,
    NodeLabel, NodeLabels, NodeRun, NodeShape, Notice, Notices, PodRoom, Resources, TimeMs, Volume,
};

use super::field::{FieldError, UNKNOWN_VALUE, convert, convert_all, id_bytes, id128, nonempty, required};
use super::pb;

/// Maximum number of Nodes per member.
const MOST_NODES: u64 = u16::MAX as u64;
/// Maximum amount of any resource that a Node may report: 64 TiB for memory.
const MOST_OF_A_NODE: u64 = 1 << 46;
/// Maximum length of the cause of a notice, in bytes.
const CAUSE_MAX: usize = 200;

impl From<&CapacityChange> for pb::Capacity {
    fn from(capacity: &CapacityChange) -> Self {
        let gpu_source = match capacity.gpu_source {
            GpuSource::Nvml => pb::GpuSource::Nvml,
            GpuSource::Simulated => pb::GpuSource::Simulated,
            GpuSource::Kubernetes => pb::GpuSource::Kubernetes,
            GpuSource::Slurm => pb::GpuSource::Slurm,
        };
        Self {
            member: capacity.member.to_string(),
            incarnation: Some((&capacity.incarnation).into()),
            shapes: capacity.shapes.iter().map(Into::into).collect(),
            agent_version: capacity.agent_version.to_string(),
            agent_level: capacity.agent_level,
            gpu_source: gpu_source.into(),
            can_fence: capacity.can_fence,
            fence_refusal: capacity.fence_refusal.to_string(),
            trouble: capacity.trouble.to_string(),
            data_refusal: capacity.data_refusal.to_string(),
            file_support: crate::log::LogForm::form(&capacity.file_support),
            capabilities: crate::log::LogForm::form(&capacity.capabilities),
            hardware: crate::log::LogForm::form(&capacity.hardware),
            notices: capacity.notices.0.iter().map(Into::into).collect(),
            node_labels: capacity.node_labels.0.iter().map(Into::into).collect(),
        }
    }
}

/// Reads a member's support for files. It is stored, so its size has a limit.
fn file_support(form: Option<crate::log::pb::FileSupport>) -> Result<FileSupport, FieldError> {
    let form = form.unwrap_or_default();
    if form.disk.len() > 256 || form.refusal.len() > 256 {
        return Err(FieldError::new("file_support", "has a disk or a refusal of more than 256 bytes"));
    }
    let volumes: Vec<Volume> = form.volumes.into_iter().map(volume).collect::<Result<_, _>>()?;
    if volumes.len() > Volume::MAX {
        return Err(FieldError::new("file_support", "has too many volumes"));
    }
    Ok(FileSupport {
        disk: form.disk.into(),
        pod_copy_mib: form.pod_copy_mib,
        refusal: form.refusal.into(),
        volumes,
    })
}

fn volume(form: crate::log::pb::Volume) -> Result<Volume, FieldError> {
    let is_namespace = |name: &String| name == Volume::ALL_NAMESPACES || Volume::is_name(name);
    let is_valid = Volume::is_name(&form.name)
        && (form.path.is_empty() || Volume::is_path(&form.path))
        && form.namespaces.len() <= Volume::NAMESPACES_MAX
        && form.namespaces.iter().all(is_namespace);
    if !is_valid {
        return Err(FieldError::new("file_support", "has a volume with a bad name, path or namespace"));
    }
    Ok(Volume {
        name: form.name.into(),
        path: form.path.into(),
        is_read_only: form.is_read_only,
        is_shared: form.is_shared,
        namespaces: form.namespaces.into_iter().map(Into::into).collect(),
    })
}

impl TryFrom<pb::Capacity> for CapacityChange {
    type Error = FieldError;

    fn try_from(capacity: pb::Capacity) -> Result<Self, FieldError> {
        let gpu_source = match capacity.gpu_source() {
            pb::GpuSource::Nvml => GpuSource::Nvml,
            pb::GpuSource::Simulated => GpuSource::Simulated,
            pb::GpuSource::Kubernetes => GpuSource::Kubernetes,
            pb::GpuSource::Slurm => GpuSource::Slurm,
            pb::GpuSource::Unspecified => return Err(FieldError::new("gpu_source", UNKNOWN_VALUE)),
        };
        let shapes: Vec<NodeShape> = convert_all(capacity.shapes, "shapes")?;
        check(&shapes)?;
        let notices = notices(capacity.notices, &shapes)?;
        Ok(Self {
            member: MemberName::new(nonempty(capacity.member, "member")?),
            incarnation: convert(capacity.incarnation, "incarnation")?,
            shapes,
            agent_version: capacity.agent_version.into(),
            agent_level: capacity.agent_level,
            gpu_source,
            can_fence: capacity.can_fence,
            fence_refusal: capacity.fence_refusal.into(),
            trouble: capacity.trouble.into(),
            data_refusal: capacity.data_refusal.into(),
            file_support: file_support(capacity.file_support)?,
            hardware: super::health::read_hardware(capacity.hardware),
            capabilities: Added(Capabilities(capacity.capabilities.unwrap_or_default())),
            notices,
            node_labels: NodeLabels(Arc::new(capacity.node_labels.into_iter().map(Into::into).collect())),
        })
    }
}

impl From<&Notice> for pb::Notice {
    fn from(notice: &Notice) -> Self {
        let Notice { node, is_final, until, cause } = notice;
        Self { node: *node, is_final: *is_final, until_ms: until.map(|at| at.0), cause: cause.to_string() }
    }
}

fn notices(sent: Vec<pb::Notice>, shapes: &[NodeShape]) -> Result<Notices, FieldError> {
    let nodes: u32 = shapes.iter().map(|shape| shape.nodes).sum();
    if !sent.is_sorted_by(|a, b| a.node < b.node) || sent.last().is_some_and(|last| last.node >= nodes) {
        return Err(FieldError::new("notices", "must name Nodes of the member, in order and once each"));
    }
    let read = |notice: pb::Notice| Notice {
        node: notice.node,
        is_final: notice.is_final,
        until: notice.until_ms.map(TimeMs),
        cause: notice.cause[..notice.cause.floor_char_boundary(CAUSE_MAX)].into(),
    };
    Ok(Notices(sent.into_iter().map(read).collect()))
}

impl From<&NodeRun> for pb::NodeRun {
    fn from(run: &NodeRun) -> Self {
        Self { first: run.first, shape: Some((&run.shape).into()) }
    }
}

impl TryFrom<pb::NodeRun> for NodeRun {
    type Error = FieldError;

    fn try_from(run: pb::NodeRun) -> Result<Self, FieldError> {
        let shape: NodeShape = convert(run.shape, "shape")?;
        check(std::slice::from_ref(&shape))?;
        Ok(Self { first: run.first, shape })
    }
}

/// Validates a member's Nodes, so that replica state stays bounded and sums do not overflow.
pub(super) fn check(shapes: &[NodeShape]) -> Result<(), FieldError> {
    let mut nodes = 0_u64;
    for NodeShape { allocatable, nodes: alike, .. } in shapes {
        nodes += u64::from(*alike);
        let Resources { gpu_milli, cpu_milli, memory_bytes } = allocatable;
        if *alike == 0 || [gpu_milli, cpu_milli, memory_bytes].iter().any(|has| **has > MOST_OF_A_NODE) {
            return Err(FieldError::new("shapes", "has a Node that no machine can be"));
        }
    }
    if nodes > MOST_NODES {
        return Err(FieldError::new("shapes", "has more than 65,535 Nodes: make it several members"));
    }
    Ok(())
}

impl From<&Incarnation> for pb::Incarnation {
    fn from(incarnation: &Incarnation) -> Self {
        Self { folder: id_bytes(incarnation.folder), boot: id_bytes(incarnation.boot) }
    }
}

impl TryFrom<pb::Incarnation> for Incarnation {
    type Error = FieldError;

    fn try_from(incarnation: pb::Incarnation) -> Result<Self, FieldError> {
        Ok(Self { folder: id128(&incarnation.folder, "folder")?, boot: id128(&incarnation.boot, "boot")? })
    }
}

impl From<&NodeShape> for pb::NodeShape {
    fn from(shape: &NodeShape) -> Self {
        Self {
            gpu_model: shape.gpu_model.as_ref().map(ToString::to_string),
            allocatable: Some((&shape.allocatable).into()),
            nodes: shape.nodes,
            pods: shape.pods.0,
        }
    }
}

impl TryFrom<pb::NodeShape> for NodeShape {
    type Error = FieldError;

    fn try_from(shape: pb::NodeShape) -> Result<Self, FieldError> {
        Ok(Self {
            gpu_model: shape.gpu_model.map(GpuModel::new),
            allocatable: required(shape.allocatable, "allocatable")?.into(),
            nodes: shape.nodes,
            pods: PodRoom(shape.pods),
        })
    }
}

impl From<&NodeLabel> for pb::NodeLabel {
    fn from(label: &NodeLabel) -> Self {
        Self { key: label.key.to_string(), value: label.value.to_string(), nodes: label.nodes.to_string() }
    }
}

impl From<pb::NodeLabel> for NodeLabel {
    fn from(label: pb::NodeLabel) -> Self {
        Self { key: label.key.into(), value: label.value.into(), nodes: label.nodes.into() }
    }
}

impl From<&Resources> for pb::Resources {
    fn from(resources: &Resources) -> Self {
        Self {
            gpu_milli: resources.gpu_milli,
            cpu_milli: resources.cpu_milli,
            memory_bytes: resources.memory_bytes,
        }
    }
}

impl From<pb::Resources> for Resources {
    fn from(resources: pb::Resources) -> Self {
        Self {
            gpu_milli: resources.gpu_milli,
            cpu_milli: resources.cpu_milli,
            memory_bytes: resources.memory_bytes,
        }
    }
}
