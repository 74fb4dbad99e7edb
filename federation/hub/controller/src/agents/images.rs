//! Takes the digests of images from a member's pods into the log, where they outlast those pods (decision 0162).

use muster_core::State;
use muster_model::{Command, ImageDigest, MemberName, ReportImages, SeenImage, level};
use muster_proto::federation::{PodMirror, PodUpdates};
use tokio::sync::mpsc;

use crate::hub::Hub;

/// The most digests that wait for their entry, and the most in one entry.
const BATCH_MAX: usize = 512;
/// Kubernetes' limit for the name of a container.
const NAME_BYTES_MAX: usize = 63;

/// The writer of one session's digests. It works beside the session, so that heartbeats do not wait for the log.
pub(super) struct ImageRecorder {
    hub: Hub,
    member: MemberName,
    queue: mpsc::Sender<SeenImage>,
}

impl ImageRecorder {
    /// Starts a task, which ends after the recorder is dropped.
    pub(super) fn start(hub: &Hub, member: &MemberName) -> ImageRecorder {
        let (queue, waiting) = mpsc::channel(BATCH_MAX);
        tokio::spawn(record(hub.clone(), member.clone(), waiting));
        ImageRecorder { hub: hub.clone(), member: member.clone(), queue }
    }

    pub(super) async fn take(&self, updates: &PodUpdates) {
        let state = self.hub.stale();
        if state.feature_level() < level::PROVENANCE {
            return;
        }
        for pod in &updates.pods {
            for seen in news(&state, &self.member, pod) {
                let _replica_is_stopping = self.queue.send(seen).await;
            }
        }
    }
}

fn news(state: &State, member: &MemberName, pod: &PodMirror) -> Vec<SeenImage> {
    let containers = pod.containers.iter().filter(|it| it.name.len() <= NAME_BYTES_MAX);
    let unknown = containers.filter_map(|container| {
        let digest = container.image_digest.as_ref()?.parse().ok()?;
        let object = state.load(&pod.job)?;
        let template = object.job()?.spec.child_of(pod.index).map_or(0, |(child, _)| child.set as u32);
        let image = ImageDigest { template, container: container.name.as_str().into(), digest };
        let seen = SeenImage { job: pod.job.clone(), epoch: pod.epoch, image };
        state.takes_image(&object, member, &seen).then_some(seen)
    });
    unknown.collect()
}

async fn record(hub: Hub, member: MemberName, mut waiting: mpsc::Receiver<SeenImage>) {
    let mut seen = Vec::new();
    while waiting.recv_many(&mut seen, BATCH_MAX).await > 0 {
        seen.dedup();
        let report = ReportImages { member: member.clone(), seen: std::mem::take(&mut seen) };
        // A member sends a pod again at each change, and all of them to a new leader.
        if let Err(error) = Box::pin(hub.propose(Command::ReportImages(report))).await {
            tracing::warn!(%error, %member, "the digests of images wait for the next report of their pods");
        }
    }
}
