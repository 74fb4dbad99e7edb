//! The jobs that a restored hub holds back, because they may be alive without its knowledge.

use std::sync::Arc;

use muster_model::{MemberName, Object};

use super::View;

impl View {
    /// Keeps a job from all members while `holder` may still run its work. `None` releases it.
    pub fn hold(&mut self, job: &Arc<Object>, holder: Option<MemberName>) {
        if self.holds.get(&job.key) == holder.as_ref() {
            return;
        }
        match holder {
            Some(member) => self.holds.insert(job.key.clone(), member),
            None => self.holds.remove(&job.key),
        };
        self.release(std::iter::once(job));
    }

    /// Returns the holder of each job under [`View::hold`].
    pub fn holders(&self) -> impl Iterator<Item = &MemberName> {
        self.holds.values()
    }

    /// Requeues held jobs once no member is awaited after a restore.
    pub fn release<'a>(&mut self, jobs: impl Iterator<Item = &'a Arc<Object>>) {
        self.queue.lanes.are_all_woken = true;
        jobs.for_each(|job| self.set_job(&job.key, Some(job)));
    }

    /// Whether this member has yet to report its attempts after a restore.
    pub(crate) fn is_awaited(&self, member: &MemberName) -> bool {
        self.awaited.contains_key(member)
    }

    /// A member at which this job may run without the hub's knowledge.
    pub(super) fn awaited_for(&self, job: &Object) -> Option<&MemberName> {
        if let Some(holder) = self.holds.get(&job.key) {
            return Some(holder);
        }
        let (member, _) = self.awaited.iter().find(|(_, until)| job.meta.created <= **until)?;
        if muster_model::mutant!(placed_before_members_told) {
            return None;
        }
        Some(member)
    }
}
