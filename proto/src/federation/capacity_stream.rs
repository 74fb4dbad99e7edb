//! Delta encoding of a member's capacity: sent in full first, then only the changed Nodes. Both sides remember the last
//! capacity.
//!
//! ```text
//!  agent: Capacity(5,000 Nodes) --write--> ChangedNodes(one of them) --read--> Capacity(5,000 Nodes) :hub
//! ```

use muster_model::{CapacityChange, NodeRun, NodesDiff, ToHub};

use super::capacity::check;
use super::field::{FieldError, convert_all};
use super::member_message::MemberMessage;
use super::pb;
use super::pb::member_message::Body;

/// Response header by which the hub announces support for [`pb::ChangedNodes`]. Older hubs lack it.
pub const TAKES_NODES: &str = "muster-takes-nodes";

/// The last capacity sent or received on a stream.
#[derive(Debug, Default)]
pub struct CapacityStream {
    told: Option<CapacityChange>,
}

impl CapacityStream {
    /// Encodes a message for a hub that accepts Node deltas.
    pub fn write(&mut self, message: &MemberMessage) -> pb::MemberMessage {
        let before = self.told.take();
        self.remember(message, before.clone());
        match (before, message) {
            (Some(before), MemberMessage::ToHub(ToHub::Capacity(now))) => {
                changed_nodes(before, now).unwrap_or_else(|| message.into())
            }
            _ => message.into(),
        }
    }

    /// Decodes a member's message, expanding Node deltas to the full capacity.
    ///
    /// # Errors
    /// Fails if a field is invalid or a delta does not fit a previously sent capacity.
    pub fn read(&mut self, message: pb::MemberMessage) -> Result<MemberMessage, FieldError> {
        let before = self.told.take();
        let message = match (message.body, &before) {
            (Some(Body::Nodes(nodes)), Some(before)) => {
                let runs: Vec<NodeRun> = convert_all(nodes.runs, "nodes.runs")?;
                let shapes = NodeRun::over(&before.shapes, &runs);
                let shapes = shapes.ok_or_else(|| FieldError::new("nodes.runs", "leave out Nodes"))?;
                check(&shapes)?;
                MemberMessage::ToHub(ToHub::Capacity(CapacityChange { shapes, ..before.clone() }))
            }
            (body, _) => pb::MemberMessage { body }.try_into()?,
        };
        self.remember(&message, before);
        Ok(message)
    }

    fn remember(&mut self, message: &MemberMessage, before: Option<CapacityChange>) {
        self.told = match message {
            MemberMessage::ToHub(ToHub::Capacity(capacity)) => Some(capacity.clone()),
            MemberMessage::ToHub(ToHub::Hello(hello)) => Some(hello.capacity.clone()),
            _ => before,
        };
    }
}

/// Returns the Node delta, or `None` if other fields changed or Nodes were removed.
fn changed_nodes(before: CapacityChange, now: &CapacityChange) -> Option<pb::MemberMessage> {
    let diff = NodesDiff::between(&before.shapes, &now.shapes);
    let only_nodes = CapacityChange { shapes: now.shapes.clone(), ..before } == *now;
    let nodes = pb::ChangedNodes { runs: diff.runs.iter().map(Into::into).collect() };
    (only_nodes && diff.fewer == 0).then_some(pb::MemberMessage { body: Some(Body::Nodes(nodes)) })
}

#[cfg(test)]
mod tests {
    use muster_model::{GpuModel, GpuSource, Incarnation, MemberName, NodeLabels, NodeShape, Resources};
    use prost::Message;

    use super::*;

    fn capacity(cpus: &[u64], agent_version: &str) -> MemberMessage {
        let shape = |cpus: &u64| {
            let allocatable = Resources { gpu_milli: 8000, cpu_milli: cpus * 1000, memory_bytes: 1 << 40 };
            NodeShape {
                gpu_model: Some(GpuModel::new("NVIDIA-H100")),
                allocatable,
                nodes: 1,
                pods: muster_model::PodRoom::default(),
            }
        };
        MemberMessage::ToHub(ToHub::Capacity(CapacityChange {
            member: MemberName::new("oregon"),
            incarnation: Incarnation { folder: 7, boot: 8 },
            shapes: cpus.iter().map(shape).collect(),
            agent_version: agent_version.into(),
            agent_level: 0,
            gpu_source: GpuSource::Kubernetes,
            can_fence: true,
            fence_refusal: "".into(),
            node_labels: NodeLabels::default(),
            trouble: "".into(),
            data_refusal: "".into(),
            capabilities: muster_model::Added::default(),
            file_support: muster_model::FileSupport::default(),
            notices: muster_model::Notices::default(),
            hardware: muster_model::Added::default(),
        }))
    }

    #[test]
    fn a_hub_hears_the_whole_and_the_wire_carries_what_changed() {
        let (mut agent, mut hub) = (CapacityStream::default(), CapacityStream::default());
        let many: Vec<u64> = (1..=500).collect();
        let mut other = many.clone();
        other[77] = 1;
        let more = [&other[..], &[9, 10]].concat();
        for (message, is_short) in [
            (capacity(&many, "0.1.0"), false),
            (capacity(&other, "0.1.0"), true),
            (capacity(&more, "0.1.0"), true),
            (capacity(&more, "0.2.0"), false),
            (capacity(&many, "0.2.0"), false),
        ] {
            let sent = agent.write(&message);
            assert_eq!(sent.encoded_len() < 100, is_short, "{} bytes", sent.encoded_len());
            assert_eq!(hub.read(sent).unwrap(), message);
        }
        let lost = agent.write(&capacity(&other, "0.2.0"));
        let error = CapacityStream::default().read(lost).unwrap_err();
        assert_eq!(error.to_string(), "nodes: must follow a capacity");
    }

    #[test]
    fn impossible_nodes_are_refused() {
        let mut hub = CapacityStream::default();
        hub.read((&capacity(&[1, 2], "0.1.0")).into()).unwrap();
        let MemberMessage::ToHub(ToHub::Capacity(one)) = capacity(&[1], "") else {
            unreachable!("it is one")
        };
        for (first, nodes) in [(3, 1), (0, u32::MAX), (2, 65_534)] {
            let shape = NodeShape { nodes, ..one.shapes[0].clone() };
            let runs = vec![(&NodeRun { first, shape }).into()];
            let sent = pb::MemberMessage { body: Some(Body::Nodes(pb::ChangedNodes { runs })) };
            assert!(hub.read(sent).is_err(), "{first} {nodes}");
            hub.read((&capacity(&[1, 2], "0.1.0")).into()).unwrap();
        }
    }
}
