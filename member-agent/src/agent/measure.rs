//! Starts the samples of GPU use, and sends their results to the hub.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use muster_backend::ContainerState;
use muster_member_machine::{PodState, PodView};
use muster_model::{Capability, DesiredAttempt, DurationMs, Epoch, GpuUse, ReportedState, ToHub, annotation};
use muster_pod::Template;
use muster_proto::federation::MemberMessage;
use parking_lot::Mutex;
use tokio::sync::mpsc;
use tokio_util::task::AbortOnDropHandle;

use super::{Agent, now};
use crate::config::AgentConfig;
use crate::events::{Events, News};
use crate::gpu_use::{Holder, Meter, Readings, Round, Source, TotalsFile};
use crate::metrics::Metrics;
use crate::mirror::{PodDetail, template};
use crate::pods::backend_id;

/// The agent's part in measuring. A task of its own asks the source, which may hang.
pub(super) struct Measuring {
    pub(super) metrics: Metrics,
    meter: Meter,
    file: Arc<Mutex<TotalsFile>>,
    interval: DurationMs,
    due_ms: u64,
    /// The time up to which the waits for files are counted.
    counted_ms: u64,
    is_sampling: bool,
    rounds: mpsc::Sender<Round>,
    _sampler: AbortOnDropHandle<()>,
}

impl Measuring {
    pub(super) fn start(
        mut source: Source,
        config: &AgentConfig,
        metrics: Metrics,
        events: Events,
    ) -> Measuring {
        let (rounds, mut asked) = mpsc::channel::<Round>(1);
        let sampler = tokio::spawn(async move {
            while let Some(round) = asked.recv().await {
                let readings = source.read(&round.holders).await;
                events.tell(News::Sampled { round, readings });
            }
        });
        let interval = DurationMs(config.gpu_sample_interval.as_millis() as u64);
        let file = TotalsFile::open(&config.state);
        Measuring {
            metrics,
            meter: Meter::new(interval, file.totals().clone()),
            file: Arc::new(Mutex::new(file)),
            interval,
            due_ms: 0,
            counted_ms: now().boot_ms,
            is_sampling: false,
            rounds,
            _sampler: AbortOnDropHandle::new(sampler),
        }
    }

    /// Adds the totals to the reports of ended attempts.
    pub(super) fn with_totals(&self, mut message: ToHub) -> ToHub {
        let reports = match &mut message {
            ToHub::Hello(hello) => hello.attempts.as_mut_slice(),
            ToHub::Reports { reports, .. } => reports.as_mut_slice(),
            ToHub::Heartbeat { .. } | ToHub::Capacity(_) | ToHub::Data(_) => return message,
        };
        for report in reports.iter_mut().filter(|report| matches!(report.state, ReportedState::Ended { .. }))
        {
            let totals = self.meter.totals().get(&report.epoch);
            let totals = totals.filter(|totals| totals.measured_gpu_ms > 0 || totals.waited_gpu_ms.is_set());
            report.gpu_use = totals.copied().map(Box::new);
        }
        message
    }

    /// Returns the last activity of a pod's least active GPU, if all of them are measured.
    pub(super) fn least_percent(&self, epoch: Epoch, pod: &str) -> Option<u8> {
        let attempt =
            self.meter.report(now().boot_ms)?.attempts.iter().find(|attempt| attempt.epoch == epoch)?;
        attempt.gpus.iter().filter(|gpu| *gpu.pod == *pod).map(GpuUse::percent).min()?
    }

    /// Takes the next sample within this time.
    pub(super) fn hurry(&mut self, within: Duration) {
        self.due_ms = self.due_ms.min(now().boot_ms + within.as_millis() as u64);
    }

    /// Saves the totals in the background. While the disk is still busy with the last ones, the next sample does it.
    fn save(&self) {
        let file = self.file.clone();
        let totals = self.meter.totals().clone();
        tokio::task::spawn_blocking(move || {
            if let Some(mut file) = file.try_lock() {
                file.write(totals);
            }
        });
    }
}

impl Agent {
    /// Updates the metrics, and starts a sample if one is due and the last one has finished.
    pub(super) fn measure(&mut self) {
        let now_ms = now().boot_ms;
        self.count_waits(now_ms);
        self.measuring.metrics.set_connected(self.outbox.is_some());
        self.measuring.metrics.set_obstacle(if self.outbox.is_some() {
            &self.capacity.trouble
        } else {
            "it has no session with the hub"
        });
        if self.measuring.meter.report(now_ms).is_none() {
            self.measuring.metrics.forget_sample();
        }
        if self.measuring.is_sampling || now_ms < self.measuring.due_ms {
            return;
        }
        let round = self.round();
        let measuring = &mut self.measuring;
        measuring.is_sampling = measuring.rounds.try_send(round).is_ok();
        // Samples keep their rhythm, but missed ones are not made up for.
        let is_on_time = now_ms - measuring.due_ms < measuring.interval.0 / 2;
        let from_ms = if is_on_time { measuring.due_ms } else { now_ms };
        measuring.due_ms = from_ms + measuring.interval.0;
    }

    /// Counts the time since the last tick for each pod that holds GPUs while its files move.
    fn count_waits(&mut self, now_ms: u64) {
        let elapsed_ms = now_ms - std::mem::replace(&mut self.measuring.counted_ms, now_ms);
        let capabilities = self.backend.capabilities();
        // Files move before and after an allocation of a Slurm site.
        if !capabilities.has(Capability::Files) || capabilities.has(Capability::OwnQueue) {
            return;
        }
        for view in self.machine.live_pods().filter(|view| !view.pod.gpus.is_empty() && !view.pod.is_freed) {
            let is_waiting =
                self.files.is_storing(view.id) || self.details.get(&view.id).is_some_and(waits_for_files);
            if is_waiting {
                let set = view.attempt.spec.child_of(view.pod.index).map_or(0, |(child, _)| child.set);
                let gpu_milli = view.attempt.requests.get(set).map_or(0, |request| request.gpu_milli);
                self.measuring.meter.add_wait(view.id.epoch, gpu_milli * elapsed_ms / 1000);
            }
        }
    }

    pub(super) fn take_sample(&mut self, round: &Round, readings: &Readings) {
        self.measuring.is_sampling = false;
        let now_ms = now().boot_ms;
        if let Some(problem) = &readings.problem
            && self.measuring.meter.report(now_ms).is_none_or(|last| last.problem.is_empty())
        {
            tracing::warn!(problem, "the use of some GPUs is unknown");
        }
        self.measuring.meter.add(round, readings);
        if let Some(report) = self.measuring.meter.report(now_ms) {
            let took = Duration::from_millis(now_ms.saturating_sub(round.at_ms));
            self.measuring.metrics.sampled(report, self.machine.live_pods().count(), took);
        }
        self.measuring.meter.keep_totals(|epoch| self.machine.owes_end(epoch));
        self.measuring.save();
        self.send_use();
    }

    /// Sends the last report, unless the hub is behind: the next one replaces it, and a full queue would end the session.
    pub(super) fn send_use(&mut self) {
        let Some(outbox) = &self.outbox else { return };
        let Some(report) = self.measuring.meter.report(now().boot_ms) else { return };
        if outbox.control.capacity() > outbox.control.max_capacity() / 2 {
            self.send_now(MemberMessage::Use(report.clone()));
        }
    }

    fn round(&self) -> Round {
        let clock = now();
        let mut round = Round { at_ms: clock.boot_ms, attempts: BTreeMap::new(), holders: Vec::new() };
        let no_detail = PodDetail::default();
        for view in self.machine.live_pods().filter(|view| has_gpus(view.attempt) && !view.pod.is_freed) {
            let detail = self.details.get(&view.id).unwrap_or(&no_detail);
            let since = |start_ms: u64| DurationMs(clock.real_ms.saturating_sub(start_ms));
            let running_for = last_start_ms(&view, detail).map(since);
            // `None` is less than any duration.
            let least = round.attempts.entry(view.id.epoch).or_insert(running_for);
            *least = running_for.min(*least);
            round.holders.extend(running_for.and_then(|running_for| self.holder(&view, detail, running_for)));
        }
        for attempt in self.machine.open_attempts().filter(|attempt| has_gpus(attempt)) {
            round.attempts.entry(attempt.epoch).or_default();
        }
        round
    }

    /// Describes a running pod, if it has GPUs.
    fn holder(&self, view: &PodView<'_>, detail: &PodDetail, running_for: DurationMs) -> Option<Holder> {
        let set = view.attempt.spec.child_of(view.pod.index).map_or(0, |(child, _)| child.set);
        let gpu_milli = view.attempt.requests.get(set)?.gpu_milli;
        (gpu_milli > 0).then(|| Holder {
            id: backend_id(view.attempt.uid, view.id, view.pod.index),
            epoch: view.id.epoch,
            namespace: view.attempt.job.namespace.clone(),
            name: view.name().into(),
            node: self.node_of(view, detail).into(),
            gpus: view.pod.gpus.clone(),
            gpu_milli,
            running_for,
            script: script(view),
        })
    }
}

pub(super) fn has_gpus(attempt: &DesiredAttempt) -> bool {
    attempt.requests.iter().any(|request| request.gpu_milli > 0)
}

/// Returns when the pod or one of its containers last started, or `None` while any of them waits.
pub(super) fn last_start_ms(view: &PodView<'_>, detail: &PodDetail) -> Option<u64> {
    let PodState::Running { since } = view.pod.state else { return None };
    let mut last_ms = since.0;
    for container in &detail.containers {
        match container.state {
            ContainerState::Waiting { .. } => return None,
            ContainerState::Running { since_ms } => last_ms = last_ms.max(since_ms),
            ContainerState::Ended(_) => {}
        }
    }
    Some(last_ms)
}

fn script(view: &PodView<'_>) -> Option<String> {
    // Few documents have one, and those alone are parsed.
    if !view.attempt.body.contains(annotation::SIMULATED_GPU_ACTIVITY) {
        return None;
    }
    let template = template(view.attempt, view.pod.index)?;
    Template::new(&template).annotation(annotation::SIMULATED_GPU_ACTIVITY).map(str::to_owned)
}

fn waits_for_files(detail: &PodDetail) -> bool {
    let lacks_files =
        detail.waits_for.as_ref().is_some_and(|(reason, _)| reason == crate::mirror::DATA_MISSING);
    lacks_files || muster_backend_kubernetes::moves_files(&detail.containers)
}
