//! Sweeps, datasets and models. A command that exits with 0 acknowledges its result, which must stay readable.

use std::fs;
use std::time::Duration;

use serde_json::Value;

use super::results::{Acknowledged, EXPIRING_JOBS, Results};
use super::site::Site;
use crate::local::{condition, job_path, runs_of, until};

const SWEEPS: &str = "acknowledged sweeps";
const STOPPED: &str = "sweeps with stopped pods";
const DATASETS: &str = "acknowledged datasets";
const MODELS: &str = "acknowledged models";
pub const ACTIVITIES: [&str; 5] = [SWEEPS, STOPPED, DATASETS, MODELS, EXPIRING_JOBS];

/// A sweep takes the GPUs of both queues, so that a job of the other queue preempts it.
const INDEXES: usize = 8;
const FILE_BYTES: u64 = 4 << 10;
const PAUSE: Duration = Duration::from_secs(1);
const UPLOAD_PAUSE: Duration = Duration::from_secs(5);

/// Creates the queues and the dataset of the sweeps.
pub async fn prepare(site: &Site) -> anyhow::Result<()> {
    site.write_random("corpus", FILE_BYTES)?;
    for line in [
        "queue create sweeps --gpus 4 --borrow",
        "queue create urgent --gpus 4 --borrow",
        "dataset add corpus corpus",
    ] {
        site.muster(line).await??;
    }
    Ok(())
}

/// Adds a dataset and a model in turns. A full quota or a fault may refuse them.
pub async fn upload(site: &Site) -> anyhow::Result<Results> {
    let mut results = Results::default();
    let mut number = 0;
    while site.goes_on_after(UPLOAD_PAUSE).await {
        number += 1;
        let (activity, add, fetch, remove) = if number % 2 == 0 {
            (
                DATASETS,
                format!("dataset add data-{number} upload"),
                format!("dataset get data-{number}"),
                format!("dataset remove data-{number}"),
            )
        } else {
            (
                MODELS,
                format!("model register model-{number} --from upload"),
                format!("model get model-{number}@1"),
                format!("model delete model-{number}"),
            )
        };
        let content = fs::read(site.write_random("upload", FILE_BYTES)?)?;
        if site.try_muster(&add).await?.is_ok() {
            site.count(activity);
            let files = vec![("part".into(), content)];
            results.add(site, Acknowledged { fetch, remove, files }).await?;
        } else {
            site.count("refused uploads");
        }
    }
    Ok(results)
}

/// Runs one sweep after the other.
pub async fn run_sweeps(site: &Site) -> anyhow::Result<Results> {
    let mut results = Results::default();
    let mut number = 0;
    while site.goes_on_after(PAUSE).await {
        number += 1;
        if let Some(result) = run_sweep(site, &format!("sweep-{number}")).await? {
            results.add(site, result).await?;
        }
    }
    Ok(results)
}

async fn run_sweep(site: &Site, name: &str) -> anyhow::Result<Option<Acknowledged>> {
    // Each sweep has its own working folder, which no job needs afterwards.
    let seed = fs::read(site.write_random("code", FILE_BYTES)?)?;
    let script = format!(
        "set -e; sleep 4\n\
         {{ cat part $MUSTER_DATASET_CORPUS/part; echo $JOB_COMPLETION_INDEX; }} > $MUSTER_OUTPUT/result\n\
         echo $JOB_COMPLETION_INDEX >> {}\n",
        site.path(name).display()
    );
    fs::write(site.path("code/work.sh"), script)?;
    let run = format!(
        "run --name {name} --queue sweeps --array {INDEXES} --workdir code --data corpus --detach -- sh work.sh"
    );
    if site.try_muster(&run).await?.is_err() {
        site.count("refused sweeps");
        return Ok(None);
    }

    let waited = site.muster(&format!("wait job/{name} --timeout 5m")).await?;
    let job = until("the sweep", || async { site.federation.get(&job_path(name)).await }).await;
    check_completions(site, name, &job).await;
    if let Err(refusal) = waited {
        // The job ran, but the quota had no room for its outputs.
        site.say(&format!("not acknowledged: {refusal}"));
        site.count("sweeps that reported missing outputs");
        return Ok(None);
    }
    site.count(SWEEPS);
    let inputs = [seed, fs::read(site.path("corpus/part"))?].concat();
    let file = |index| {
        (format!("{index}/result").into(), [inputs.as_slice(), format!("{index}\n").as_bytes()].concat())
    };
    Ok(Some(Acknowledged {
        fetch: format!("outputs job/{name}"),
        remove: format!("outputs job/{name} --remove"),
        files: (0..INDEXES).map(file).collect(),
    }))
}

/// Checks that each index has completed once, by the hub's account and by the pods' own.
async fn check_completions(site: &Site, name: &str, job: &Value) {
    let status = &job["status"];
    let is_counted_once =
        status["succeeded"] == INDEXES && status["completedIndexes"] == format!("0-{}", INDEXES - 1);
    if !is_counted_once || condition(job, "Failed").is_some() {
        site.fail(&format!("{name} has the status {status}"));
    }

    let runs = || async { Some(runs_of(&site.federation, name).await).filter(|runs| !runs.is_empty()) };
    let stopped = until("the sweep's runs", runs).await.iter().filter(|run| run.phase != "Succeeded").count();
    if stopped > 0 {
        site.count(STOPPED);
    }
    let written = fs::read_to_string(site.path(name)).unwrap_or_default();
    let mut indexes: Vec<usize> = written.lines().flat_map(str::parse).collect();
    indexes.sort_unstable();
    // A pod that is stopped in its last moment has written its line, and still runs again.
    if stopped > 0 {
        indexes.dedup();
    }
    if indexes != Vec::from_iter(0..INDEXES) {
        site.fail(&format!("the pods of {name} completed the indexes {indexes:?}"));
    }
}
