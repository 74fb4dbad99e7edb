//! Stops a pod before Slurm kills it. This never waits for the shared disk or for the agent.

use std::cell::Cell;
use std::io;
use std::path::PathBuf;
use std::time::Duration;

use muster_backend::StopReason;
use muster_pod::EarlySignal;
use muster_shim::client;
use muster_shim::file_tree::blocking;
use muster_shim::protocol::Request;
use tokio::signal::unix::{Signal, SignalKind, signal};
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::records::Interruption;

/// The time between the pod's SIGKILL and the time limit, in which its end is recorded.
const MARGIN: Duration = Duration::from_secs(10);
/// Slurm looks at time limits this often, so a script has about this long to set its traps.
const FIRST_LOOK: Duration = Duration::from_secs(30);
/// Slurm signals the processes of a job one by one. A program that it reaches first may exit with 0 before the others hear it.
pub(super) const SIGNAL_SPREAD: Duration = Duration::from_millis(200);
const ANSWER_PATIENCE: Duration = Duration::from_secs(2);
const ASK_AGAIN: Duration = Duration::from_millis(100);

/// Stops a pod at its time limit, at a preemption, or at Slurm's SIGTERM, whichever comes first.
///
/// Slurm's kill ends the keeper too, so the pod must end early enough for its result to be recorded. The
/// keeper has its own timer, because Slurm's `--signal` may come a minute early. The cause is noted before
/// the pod is signalled, so that it is known even if the program exits at once.
pub(super) struct Interrupter {
    /// The shim's folder.
    pub(super) dir: PathBuf,
    pub(super) signal: Option<EarlySignal>,
    pub(super) grace: Duration,
    /// The time of the allocation that was left when the keeper began.
    pub(super) left: Option<Duration>,
    /// The pod's own time limit.
    pub(super) deadline: Option<Duration>,
    /// Whether the signal before the limit is no stop. A batch script that then ends by itself keeps its result, as in Slurm.
    pub(super) only_reminds: bool,
    pub(super) preempted: Notify,
    pub(super) cause: Cell<Option<Interruption>>,
}

/// The times before the limit at which a pod gets its first signal and SIGTERM.
#[derive(Debug, PartialEq, Eq)]
struct Leads {
    first: Duration,
    terminate: Duration,
}

impl Leads {
    /// At least half of an allocation is left for work.
    fn new(left: Duration, grace: Duration, signal: Option<EarlySignal>) -> Leads {
        let usual = grace.saturating_add(MARGIN).min(left / 2);
        let Some(signal) = signal else { return Leads { first: usual, terminate: usual } };
        let first = Duration::from_secs(signal.lead_seconds.into()).max(2 * MARGIN).min(left / 2);
        // The program saves after its own signal, so SIGTERM comes late.
        Leads { first, terminate: usual.min(MARGIN).min(first / 2) }
    }
}

impl Interrupter {
    /// Runs until it is dropped. `terminate` delivers the SIGTERM of Slurm.
    pub(super) async fn run(&self, mut terminate: Signal) {
        let left = self.left.unwrap_or(Duration::from_secs(u32::MAX.into()));
        let limit = Instant::now() + left;
        let leads = Leads::new(left, self.grace, self.signal);
        let cause = tokio::select! {
            () = self.near_limit(limit, &leads) => Interruption::TimeLimit,
            () = self.preempted.notified() => Interruption::Preemption,
            _ = terminate.recv() => Interruption::Signal,
        };
        self.cause.set(Some(cause));
        let is_reminded = self.only_reminds && cause == Interruption::TimeLimit;
        if let Some(signal) = self.signal.filter(|_| !is_reminded) {
            self.tell(Request::Warn { number: signal.number }).await;
            if cause != Interruption::Signal {
                let _slurm_was_faster =
                    tokio::time::timeout(leads.first - leads.terminate, terminate.recv()).await;
            }
        }
        if cause == Interruption::Signal {
            // The shim sends no second SIGTERM if it hears Slurm's before this request.
            tokio::time::sleep(SIGNAL_SPREAD).await;
        }
        let until_limit = limit.saturating_duration_since(Instant::now());
        // The keeper needs time to record the end before Slurm kills it, but takes at most half of the rest.
        let reserve = MARGIN.min(until_limit / 2);
        let grace = self.grace.min(until_limit - reserve);
        let grace_ms = u64::try_from(grace.as_millis()).unwrap_or(u64::MAX);
        self.tell(Request::Stop { grace_ms, reason: StopReason::Stopped, message: String::new() }).await;
        std::future::pending().await
    }

    /// Passes these signals on to the pod, which keeps running. Runs until it is dropped.
    pub(super) async fn pass_on(&self, signals: Vec<(i32, Signal)>) {
        let relays = signals.into_iter().map(|(number, mut heard)| async move {
            while heard.recv().await.is_some() {
                self.tell(Request::Remind { number }).await;
            }
        });
        futures::future::join_all(relays).await;
        std::future::pending().await
    }

    /// Returns when the stop for the time limit must begin.
    async fn near_limit(&self, limit: Instant, leads: &Leads) {
        let Some(signal) = self.signal.filter(|_| self.only_reminds) else {
            return tokio::time::sleep_until(limit - leads.first).await;
        };
        let stop = limit - leads.terminate;
        let until_stop = stop.saturating_duration_since(Instant::now());
        let life = self.deadline.map_or(until_stop, |deadline| deadline.min(until_stop));
        tokio::time::sleep(reminder_after(life, signal)).await;
        self.tell(Request::Remind { number: signal.number }).await;
        tokio::time::sleep_until(stop).await;
    }

    /// Repeats a request until the shim answers. It may be just starting.
    async fn tell(&self, request: Request) {
        loop {
            let (dir, request) = (self.dir.clone(), request.clone());
            if blocking(move || client::request(&dir, &request, ANSWER_PATIENCE)).await.is_ok() {
                return;
            }
            tokio::time::sleep(ASK_AGAIN).await;
        }
    }
}

/// Listens for the signals of `scancel --batch`, by their numbers. Slurm takes the keeper for the script's shell.
pub(super) fn listen_for_script() -> io::Result<Vec<(i32, Signal)>> {
    let kinds = [
        SignalKind::hangup(),
        SignalKind::interrupt(),
        SignalKind::quit(),
        SignalKind::user_defined1(),
        SignalKind::user_defined2(),
    ];
    kinds.into_iter().map(|kind| Ok((kind.as_raw_value(), signal(kind)?))).collect()
}

/// Returns the time from a script's start to its signal. `embedded/sbatch.sh` of the client has the same rule.
fn reminder_after(life: Duration, signal: EarlySignal) -> Duration {
    let wanted = life.saturating_sub(Duration::from_secs(signal.lead_seconds.into()));
    wanted.max(FIRST_LOOK.min(life / 4))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn signals_leave_time_to_save_and_to_work() {
        let leads = |left, grace, signal: &str| {
            let leads =
                Leads::new(Duration::from_secs(left), Duration::from_secs(grace), signal.parse().ok());
            (leads.first.as_secs(), leads.terminate.as_secs())
        };
        assert_eq!(leads(14_400, 30, ""), (40, 40));
        assert_eq!(leads(14_400, 30, "B:USR1@300"), (300, 10));
        assert_eq!(leads(14_400, 30, "sigusr2@0"), (20, 10));
        assert_eq!(leads(60, 600, ""), (30, 30));
        assert_eq!(leads(60, 30, "10"), (30, 10));
    }
}
