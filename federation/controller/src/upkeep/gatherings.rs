//! Joins the outputs of a job's pods into one tree, with a folder for each slot, once another job waits to read them.

use std::sync::Arc;
use std::time::Duration;

use muster_files::{Error, Part, PartOrigin};
use muster_model::{Command, ContentDigest, Dependency, Gathered, TreeCommand};

use crate::hub::Hub;
use crate::store::{Uploads, is_temporary};

/// The time between two looks at the state's index.
const PAUSE: Duration = Duration::from_millis(200);

/// Serves the waiting jobs for one term.
pub async fn gather_outputs(hub: Hub, uploads: Arc<Uploads>) {
    loop {
        tokio::time::sleep(PAUSE).await;
        let mut wanted: Vec<Dependency> = hub.stale().gatherings().cloned().collect();
        wanted.sort_by_key(|dependency| dependency.uid);
        wanted.dedup_by_key(|dependency| dependency.uid);
        for dependency in wanted {
            let job_uid = dependency.uid;
            let gathered = match Box::pin(gather(&hub, &uploads, &dependency)).await {
                Ok(root) => Gathered { job_uid, root: Some(root), failure: "".into() },
                Err(error) if is_temporary(&error) => continue,
                Err(error) => Gathered { job_uid, root: None, failure: error.to_string().into() },
            };
            if let Err(error) = hub.propose(Command::Tree(Box::new(TreeCommand::Gathered(gathered)))).await {
                tracing::warn!(%error, job = %dependency.job, "joined outputs were not recorded; trying again");
            }
        }
    }
}

async fn gather(hub: &Hub, uploads: &Uploads, dependency: &Dependency) -> Result<ContentDigest, Error> {
    let mut parts = Vec::new();
    for stored in hub.stale().final_outputs(&dependency.job, dependency.uid) {
        let origin = PartOrigin::Tree { root: stored.root, path: "".into() };
        parts.push(Part { name: (*stored.output.slot).into(), origin });
    }
    let keep = uploads.store.config.retention(true);
    Ok(uploads.compose(&dependency.job.namespace, parts, keep).await?.root)
}
