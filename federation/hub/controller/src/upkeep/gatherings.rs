//! Joins the outputs or the working folders of a job's pods into one tree, with a folder for each slot, once another job waits to read them.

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
        wanted.sort_by_key(|dependency| (dependency.uid, dependency.path.clone()));
        wanted.dedup_by_key(|dependency| (dependency.uid, dependency.path.clone()));
        for dependency in wanted {
            let job_uid = dependency.uid;
            let path = dependency.path.clone();
            let gathered = match Box::pin(gather(&hub, &uploads, &dependency)).await {
                Ok(root) => Gathered { job_uid, root: Some(root), failure: "".into(), path },
                Err(error) if is_temporary(&error) => continue,
                Err(error) => Gathered { job_uid, root: None, failure: error.to_string().into(), path },
            };
            if let Err(error) = hub.propose(Command::Tree(Box::new(TreeCommand::Gathered(gathered)))).await {
                tracing::warn!(%error, job = %dependency.job, "joined outputs were not recorded; trying again");
            }
        }
    }
}

async fn gather(hub: &Hub, uploads: &Uploads, dependency: &Dependency) -> Result<ContentDigest, Error> {
    let Dependency { job, path, series, .. } = dependency;
    let state = hub.stale();
    let keep = uploads.store.config.retention(true);
    let outputs = state.outputs_for(dependency);
    if outputs.is_empty() || path.is_set() {
        let layers = state.layers_for(dependency).map_err(|phrase| Error::invalid(format!("it {phrase}")))?;
        let has_slots = series.is_set()
            || state.load(job).is_some_and(|object| object.job().is_some_and(|job| !job.spec.has_one_pod()));
        return Ok(uploads.join_results(&job.namespace, &layers, has_slots, keep).await?.root);
    }
    let mut parts = Vec::new();
    for (folder, stored) in outputs {
        let origin = PartOrigin::Tree { root: stored.root, path: "".into() };
        parts.push(Part { name: (*folder).into(), origin });
    }
    Ok(uploads.compose(&job.namespace, parts, keep).await?.root)
}
