//! Runs a job for another command, which reads its log instead of showing it.

use clap::{Args, Command, FromArgMatches};
use http::Method;
use muster_model::label;
use serde_json::json;
use tokio::signal::unix::{SignalKind, signal};

use super::RunArgs;
use super::relay::Wait;
use crate::exit::Failure;
use crate::verbs::follow::logs::{LogPart, pods};
use crate::verbs::follow::tracked_job::{POLL, TrackedJob};
use crate::verbs::print::screen::{harmless, warn};
use crate::verbs::requests::hub::HubArgs;

/// The time after which the hub deletes the job of a client that has gone.
const KEPT_SECONDS: u32 = 3_600;

/// Runs the job of these arguments of `muster run` on one member, and returns the log of its first pod. A failed job stays
/// for an hour, so that its cause can be looked up.
pub async fn log_of(words: &[String], member: &str, hub: &HubArgs) -> anyhow::Result<String> {
    let parser = RunArgs::augment_args(Command::new("run").no_binary_name(true));
    let args =
        RunArgs { hub: hub.clone(), ..RunArgs::from_arg_matches(&parser.try_get_matches_from(words)?)? };
    let (api, mut submission) = args.consult_hub().await?;
    submission.manifest["spec"]["template"]["spec"]["nodeSelector"][label::CLUSTER] = json!(member);
    submission.manifest["spec"]["ttlSecondsAfterFinished"] = json!(KEPT_SECONDS);
    let mut interrupts = signal(SignalKind::interrupt())?;
    let mut job = Box::pin(args.create(api, submission)).await?;
    warn(&format!("job/{} created", job.name.name));

    let log = tokio::select! {
        log = Box::pin(first_log(&mut job)) => log?,
        _ = interrupts.recv() => {
            super::cancel(&job).await?;
            return Err(Failure::negative("the check was interrupted").into());
        }
    };
    let options = json!({"propagationPolicy": "Background"});
    job.api.request(Method::DELETE, &job.name.object_path(), Some(&options)).await?.json()?;
    Ok(log)
}

async fn first_log(job: &mut TrackedJob) -> Result<String, Failure> {
    let part = LogPart::followed(&job.name.namespace);
    let mut wait = Wait::new();
    let outcome = loop {
        if let Some(outcome) = job.refresh().await? {
            break outcome;
        }
        if job.object["status"]["ready"].as_u64().unwrap_or(0) == 0 {
            wait.explain(job).await;
        }
        tokio::time::sleep(POLL).await;
    };
    job.check(&outcome).await?;
    let first = pods(&job.api, &part, job.uid()).await?.into_iter().rfind(|pod| pod.rank == Some(0));
    let first = first.ok_or_else(|| {
        Failure::negative(format!("{} has no pod with a log; repeat the command", job.name))
    })?;
    let reply = job.get(&part.path(&first.name)).await?;
    if !reply.status.is_success() {
        return Err(reply.failure().about(&format!("the log of {}", harmless(&first.name))));
    }
    Ok(String::from_utf8_lossy(&reply.body).into_owned())
}
