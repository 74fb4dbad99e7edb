//! Applies a member's change to the view, and wakes the jobs that may fit now.

use std::sync::Arc;

use muster_model::node_keys::ARM64;
use muster_model::{Key, MemberName, Object, PartitionPolicy};

use super::View;
use crate::known::handovers::guarded;
use crate::known::member::Member;
use crate::known::member_changes::{changed_as_a_whole, gained_room, has_as_before, holds_as_before};
use crate::queue::order::Class;

impl View {
    pub(super) fn set_member(&mut self, key: &Key, object: Option<&Arc<Object>>) {
        let name = MemberName::new(Arc::clone(&key.name));
        match object.and_then(|object| object.cluster()?.status.awaited.0) {
            Some(until) => drop(self.awaited.insert(name.clone(), until)),
            None => drop(self.awaited.remove(&name)),
        }
        let before = self.stored_members.remove(&name);
        // A change of one member's volumes can change which other members qualify for a job.
        self.gained_if(|_| volumes_of(before.as_ref()) != volumes_of(object));
        let Some(object) = object.filter(|object| object.cluster().is_some()) else {
            if self.members.remove(&name).is_some_and(|old| old.cluster().status.can_fence) {
                self.look_for_fences();
            }
            self.look_for_arm();
            self.retry_waiting_for_spot(true);
            self.retry_spread_replicas();
            // The member is no longer a data source.
            self.reservations.touch_all();
            return self.reserve(&name, None);
        };
        self.stored_members.insert(name.clone(), Arc::clone(object));
        let new = Member(guarded(&self.quotas, &name, object));
        let old = self.members.insert(name.clone(), new);
        self.follow_notices(&name, old.as_ref().map(Member::cluster));
        let (old, new) = (old.as_ref(), &self.members[&name]);
        // A change in contact adds or removes the member as a data source for all members.
        let was_in_contact = old.is_some_and(Member::is_in_contact);
        let is_back = new.is_in_contact() && !was_in_contact;
        let is_source = new.is_in_contact() != was_in_contact
            && self.datasets.values().any(|dataset| dataset.has_source(&name));
        // A source's agent and disk decide its routes to all other members.
        let has_other_routes = old.is_some_and(|old| routing(old) != routing(new))
            && self.datasets.values().any(|dataset| dataset.has_source(&name));
        if is_source || has_other_routes {
            self.reservations.touch_all();
        }
        if (is_back && is_source) || has_other_routes {
            self.queue.gain();
        }
        let has_other_domains =
            old.is_none_or(|old| !holds_as_before(old, new) || old.keeps_replicas() != new.keeps_replicas());
        let fences = |member: &Member| member.cluster().status.can_fence;
        let has_changed = old.is_none_or(|old| !has_as_before(old, new));
        let fences_otherwise = (fences(new) || old.is_some_and(fences)) && has_changed;
        if old.is_none_or(|old| changed_as_a_whole(old.cluster(), new.cluster())) {
            self.queue.clear_unplaceable();
            self.reservations.reconsider();
        }
        if old.is_none_or(|old| !holds_as_before(old, new)) {
            self.reservations.touch(&name);
        }
        if let Some(most) = gained_room(old, new) {
            self.queue.gain_room(&name, most);
            self.closed.gained(&name);
            self.spot.moves.gained();
        }
        if fences_otherwise {
            self.look_for_fences();
        }
        if has_changed {
            self.look_for_arm();
        }
        if has_other_domains {
            self.retry_spread_replicas();
        }
    }

    /// Retries the queue if a replica with a rule waits. A change on one member may allow it on another, which has gained
    /// no room. O(classes)
    pub(super) fn retry_spread_replicas(&mut self) {
        if muster_model::mutant!(spread_replicas_wait_for_room) {
            return;
        }
        if self.queue.classes().any(|class| !class.spec.spread_rules().is_empty()) {
            self.queue.gain();
        }
    }

    /// Whether any member or pool has arm64 Nodes.
    pub(crate) fn has_arm(&self) -> bool {
        self.has_arm
    }

    /// Retries the queue after a member or pool changed, since a job that has lost its last amd64 Node may use arm64 ones.
    pub(super) fn look_for_arm(&mut self) {
        let has_arm = self.possible_members().any(|member| member.cluster().has_architecture(ARM64));
        self.has_arm = has_arm;
        if has_arm {
            self.retry();
            self.reservations.touch_all();
        }
    }

    /// Retries the queue after a member that can fence changed, since jobs that request `Fence` may gain or lose it on
    /// any member.
    fn look_for_fences(&mut self) {
        let asks = |class: &Class| {
            let options = self.options(&class.namespace, &class.spec);
            options.is_some_and(|options| options.partition_policy == Some(PartitionPolicy::Fence))
        };
        if self.queue.classes().any(asks) && !muster_model::mutant!(lost_fence_is_no_gain) {
            self.queue.gain();
            self.reservations.reconsider();
            self.reservations.touch_all();
        }
    }
}

/// Returns the agent's level and the member's disk.
fn routing(member: &Member) -> (u32, &str) {
    let status = &member.cluster().status;
    (status.agent_level.0, &*status.file_support.disk)
}

fn volumes_of(member: Option<&Arc<Object>>) -> &[muster_model::Volume] {
    member.and_then(|member| member.cluster()).map_or(&[], |cluster| &cluster.status.file_support.volumes)
}
