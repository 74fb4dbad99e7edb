//! Stops a pod through its shim, or without it if the shim does not answer.

use std::time::{Duration, Instant};

use muster_backend::folder::system;
use muster_backend::{BackendError, PodId, PodState, Stop};
use muster_model::mutant;
use muster_shim::client::{self, ClientError};
use muster_shim::durable;
use muster_shim::identity::Liveness;
use muster_shim::isolation::Isolation;
use muster_shim::protocol::Request;
use muster_shim::record::{ExitReason, ShimRecord};
use muster_shim::spec::{EXIT_FILE, SHIM_FILE};
use tracing::warn;

use super::{ANSWER_PATIENCE, ProcessBackend};
use crate::leftovers;
use crate::observation::{exit_record, observe, settle};

/// How long SIGKILL may take to be seen.
const KILL_PATIENCE: Duration = Duration::from_secs(10);
const LOOK_AGAIN: Duration = Duration::from_millis(20);

/// The outcome of a request to a shim.
enum Asked {
    Done,
    Silent,
    NoShim,
}

impl ProcessBackend {
    /// Ends the pods that an earlier agent prepared but did not launch. Call it before the first start. Blocks.
    ///
    /// The agent stops an unknown pod after half a minute, but each restart begins that wait anew. An agent that keeps
    /// restarting would therefore never replace such a pod.
    pub fn end_unlaunched(&self) -> Result<(), BackendError> {
        for pod in self.folders.list()? {
            let dir = self.folders.of(&pod);
            let has_record = dir.join(SHIM_FILE).exists() || dir.join(EXIT_FILE).exists();
            if has_record || mutant!(unlaunched_pods_stay_unknown) {
                continue;
            }
            // A pod of an earlier boot may have run and lost its record. The look ends that one as lost.
            let ended = observe(&pod, &dir).and_then(|found| match (found.shim, found.state) {
                (None, PodState::Unknown { .. }) => {
                    settle(&dir, ExitReason::NotStarted, "its agent ended before its shim came up")
                }
                (_, state) => Ok(state),
            });
            if let Err(error) = ended {
                warn!(%pod, %error, "a pod without a shim stays unknown");
            }
        }
        Ok(())
    }

    pub(super) async fn stop_pod(&self, pod: PodId, stop: Stop) -> Result<(), BackendError> {
        let asked = self.blocking({
            let pod = pod.clone();
            move |backend| backend.ask_to_stop(&pod, stop)
        });
        match asked.await? {
            Asked::Done => Ok(()),
            Asked::Silent => {
                warn!(%pod, "shim does not answer, waiting for the grace before killing it");
                self.wait_for_end(&pod, Duration::from_millis(stop.grace_ms)).await?;
                self.force(pod, stop.reason.into()).await
            }
            Asked::NoShim => self.force(pod, ExitReason::Lost).await,
        }
    }

    fn ask_to_stop(&self, pod: &PodId, stop: Stop) -> Result<Asked, BackendError> {
        let dir = self.folders.existing(pod)?;
        if exit_record(&dir)?.is_some() {
            return Ok(Asked::Done);
        }
        let request = Request::Stop { grace_ms: stop.grace_ms, reason: stop.reason, message: String::new() };
        match client::request(&dir, &request, ANSWER_PATIENCE) {
            Ok(_done_or_ended) => Ok(Asked::Done),
            Err(ClientError::NotListening(_)) => Ok(Asked::NoShim),
            Err(_) => Ok(Asked::Silent),
        }
    }

    /// Waits until the pod's end is on record; true when it is.
    async fn wait_for_end(&self, pod: &PodId, patience: Duration) -> Result<bool, BackendError> {
        let dir = self.folders.of(pod);
        let until = Instant::now() + patience;
        loop {
            if exit_record(&dir)?.is_some() {
                return Ok(true);
            }
            if Instant::now() >= until {
                return Ok(false);
            }
            tokio::time::sleep(LOOK_AGAIN).await;
        }
    }

    /// Ends a pod without the help of its shim, and puts the end on record when it is certain.
    async fn force(&self, pod: PodId, reason: ExitReason) -> Result<(), BackendError> {
        let until = Instant::now() + KILL_PATIENCE;
        loop {
            let forced = self.blocking({
                let pod = pod.clone();
                move |backend| backend.force_once(&pod, reason)
            });
            if forced.await? {
                return Ok(());
            }
            if Instant::now() >= until {
                let slow = std::io::ErrorKind::TimedOut.into();
                return Err(BackendError::System("wait for killed processes to end", slow));
            }
            tokio::time::sleep(LOOK_AGAIN).await;
        }
    }

    fn force_once(&self, pod: &PodId, reason: ExitReason) -> Result<bool, BackendError> {
        let dir = self.folders.existing(pod)?;
        if exit_record(&dir)?.is_some() {
            return Ok(true);
        }
        let Some(shim) = durable::read_json::<ShimRecord>(&dir, SHIM_FILE)? else {
            let settled = settle(&dir, ExitReason::NotStarted, "stopped before its shim came up")?;
            return Ok(matches!(settled, PodState::Ended(_)));
        };
        shim.shim.kill().map_err(system("kill the shim"))?;
        let left = if shim.isolation == Isolation::Subreaper { leftovers::kill_all(pod) } else { 0 };
        let is_gone = shim.shim.liveness().map_err(system("look at the shim"))? != Liveness::Alive;
        if !is_gone || left > 0 {
            return Ok(false);
        }
        let settled = settle(&dir, reason, "no shim answered; everything that was left was killed")?;
        Ok(matches!(settled, PodState::Ended(_)))
    }
}
