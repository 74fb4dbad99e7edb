//! The digests of the images in which a job's pods have run (decision 0162).

use std::sync::Arc;

use crate::{ContentDigest, Epoch, Key, MemberName};

/// The digest to which a container's image has resolved.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ImageDigest {
    /// The position of the container's template in [`crate::JobSpec::templates`].
    pub template: u32,
    /// The container's name.
    pub container: Arc<str>,
    /// The digest by which the image can be pulled again.
    pub digest: ContentDigest,
}

/// A digest that a member has seen in one attempt.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct SeenImage {
    /// The job, also if the pod belongs to a share of it.
    pub job: Key,
    /// The attempt.
    pub epoch: Epoch,
    /// The container and its digest.
    pub image: ImageDigest,
}

/// A member's digests that the hub has not recorded yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReportImages {
    /// The reporting member.
    pub member: MemberName,
    /// The digests.
    pub seen: Vec<SeenImage>,
}

impl ImageDigest {
    /// The most digests of one job.
    pub const PER_JOB_MAX: usize = 16;
}
