//! `muster outputs --follow`: mirrors the running pods until the job ends, and then fetches the stored outputs.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Context;
use http::StatusCode;
use muster_api::routes;
use serde_json::Value;

use super::mirror::{Mirror, complete_log};
use super::{Indexes, Outputs, has_one_pod, is_folder_name};
use crate::exit::Failure;
use crate::verbs::follow::logs::LogPart;
use crate::verbs::follow::tracked_job::TrackedJob;
use crate::verbs::print::screen::{harmless, warn};

/// The time between two looks at the pods, which large files may use up.
const ROUND: Duration = Duration::from_secs(2);

/// The mirror of each slot's newest pod, by the name of its folder.
#[derive(Default)]
pub struct Mirrors(BTreeMap<String, Mirror>);

impl Mirrors {
    /// Returns when the job has ended. Only errors of the local folder end it sooner.
    pub async fn follow(&mut self, job: &mut TrackedJob, folder: &Path) -> anyhow::Result<()> {
        std::fs::create_dir_all(folder).with_context(|| format!("--to {}", folder.display()))?;
        warn(&format!("keeping {} up to date until {} ends", folder.display(), job.name));
        let mut failures = BTreeMap::new();
        while job.refresh().await?.is_none() {
            let until = Instant::now() + ROUND;
            let mut is_all = true;
            for pod in running(job).await? {
                match self.update(job, &pod, folder, until).await.map_err(anyhow::Error::downcast::<Failure>)
                {
                    Ok(is_complete) => is_all &= is_complete,
                    Err(Ok(failure)) => {
                        note_failure(failures.entry(pod.clone()).or_default(), &pod, &failure)
                    }
                    Err(Err(local)) => {
                        return Err(Failure::state(format!("--to {}: {local:#}", folder.display())).into());
                    }
                }
            }
            if is_all {
                tokio::time::sleep_until(until.into()).await;
            }
        }
        Ok(())
    }

    /// Replaces the copies with the stored outputs, which are verified.
    pub async fn finish(mut self, outputs: &Outputs, folder: &Path) -> anyhow::Result<()> {
        // The copy of a pod that stored nothing is all that is left of it.
        self.0.retain(|_, mirror| {
            outputs.items.iter().any(|item| item.pod == mirror.pod && item.exit_code == Some(0))
        });
        let logs: Vec<_> = self.0.values().flat_map(Mirror::open_logs).collect();
        outputs.fetch(folder).await?;
        for (path, replaced) in logs {
            complete_log(&path, replaced)?;
        }
        self.0.values_mut().for_each(|mirror| mirror.remove_all_but(&[]));
        Ok(())
    }

    async fn update(
        &mut self,
        job: &TrackedJob,
        pod: &str,
        folder: &Path,
        until: Instant,
    ) -> anyhow::Result<bool> {
        let response = job.api.call(&routes::LIVE_OUTPUTS).name(&job.name.namespace).name(pod).send().await?;
        if response.reply.status == StatusCode::NOT_FOUND {
            return Ok(true);
        }
        let live = response.answer()?.into_typed();
        let inner = match live.slot.parse() {
            Ok(index) if live.slot != pod => Indexes::of(&job.object).folder(index),
            _ if has_one_pod(&job.name, &job.object) => String::new(),
            _ if is_folder_name(&live.slot) => live.slot,
            _ => return Err(Failure::input("its slot is no name for a folder").into()),
        };
        let new = || Mirror::new(pod.to_owned(), folder.join(&inner));
        let mirror = self.0.entry(inner.clone()).or_insert_with(new);
        if mirror.pod != pod {
            *mirror = new();
        }
        mirror.update(&job.api, live.files, until).await
    }
}

/// Warns once, and not at once: a read also fails when its pod is just ending.
fn note_failure(count: &mut u64, pod: &str, failure: &Failure) {
    *count += 1;
    if *count == 3 {
        warn(&format!("muster: warning: pod {pod} cannot be read now: {}", harmless(&failure.to_string())));
    }
}

/// Returns the names of a job's running pods.
async fn running(job: &TrackedJob) -> Result<Vec<String>, Failure> {
    let pods = match job.name.kind.kind {
        "Pod" => Value::from(vec![job.object.clone()]),
        _ => job.get(&LogPart::followed(&job.name.namespace).pods_path(job.uid())).await?.json()?["items"]
            .take(),
    };
    let running = pods.as_array().into_iter().flatten().filter(|pod| pod["status"]["phase"] == "Running");
    Ok(running.filter_map(|pod| pod["metadata"]["name"].as_str()).map(str::to_owned).collect())
}
