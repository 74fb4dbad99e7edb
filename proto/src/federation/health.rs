//! Reads what a member reports about its hardware and its failures. The hub stores it, so each part is cut to its limit.

use std::sync::Arc;

use muster_model::{Added, AttemptFaults, Hardware, ImageKey, NodeSignal, SiteQueue};

use crate::log::{LogForm, pb};

/// The longest name of a pod, a Node or a driver's version.
const NAME_MAX: usize = 253;

/// Converts an attempt's failures for the stream and the agent's journal.
pub fn faults_form(faults: &AttemptFaults) -> pb::AttemptFaults {
    faults.form()
}

/// Reads an attempt's failures. Those of a newer agent that this version cannot read are left out.
pub fn read_faults(mut form: pb::AttemptFaults) -> Option<AttemptFaults> {
    form.recent.truncate(AttemptFaults::RECENT_MAX);
    form.ranks.truncate(AttemptFaults::RANKS_MAX);
    let mut room = AttemptFaults::LINES_BYTES_MAX;
    for rank in &mut form.ranks {
        clean(&mut rank.pod, NAME_MAX);
        clean(&mut rank.node, NAME_MAX);
        clean(&mut rank.last_lines, room);
        room -= rank.last_lines.len();
    }
    AttemptFaults::read(form).ok()
}

pub(super) fn read_hardware(form: Option<pb::Hardware>) -> Added<Arc<Hardware>> {
    let mut form = form.unwrap_or_default();
    form.signals.truncate(NodeSignal::MAX);
    form.images.truncate(ImageKey::REPORTED_MAX);
    for signal in &mut form.signals {
        clean(&mut signal.message, NodeSignal::MESSAGE_MAX);
    }
    if let Some(driver) = &mut form.driver {
        clean(&mut driver.version, NAME_MAX);
    }
    if let Some(queue) = &mut form.queue {
        queue.partitions.truncate(SiteQueue::PARTITIONS_MAX);
        for partition in &mut queue.partitions {
            clean(&mut partition.namespace, NAME_MAX);
            clean(&mut partition.name, NAME_MAX);
            partition.gpu_model.iter_mut().for_each(|model| clean(model, NAME_MAX));
        }
    }
    Added(Arc::new(Hardware::read(form).unwrap_or_default()))
}

/// The text is shown in terminals.
fn clean(text: &mut String, bytes_max: usize) {
    text.retain(|character| character == '\n' || !character.is_control());
    text.truncate(text.floor_char_boundary(bytes_max));
}
