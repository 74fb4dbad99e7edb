//! Turns the needs of an attempt into the arguments of `sbatch`.

mod batch;
#[cfg(test)]
mod tests;

use std::str::FromStr;

use muster_backend::{BackendError, PodSpec, RefusalReason, WholeAttempt};
use muster_backend_process::memory_limit;
use muster_model::{BatchOptions, DurationMs, annotation};
use muster_pod::EarlySignal;
use serde::{Deserialize, Serialize};

use self::batch::Batch;
use crate::lane::Lane;

/// The time that a job gets beyond its deadline and its grace, so that its own deadline ends it.
const SPARE_MS: u64 = 30_000;
/// The shortest allocation that is worth a start.
const USEFUL_MS: u64 = 600_000;

/// The size of an allocation, apart from its number of pods. Amounts are per pod, and 0 leaves one to the site.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Needs {
    pub(crate) namespace: String,
    pub(crate) gpu_model: Option<String>,
    pub(crate) gpus: u64,
    pub(crate) cpus: u64,
    pub(crate) memory_mib: u64,
    /// The time after which the pods have ended in any case.
    pub(crate) duration_ms: Option<u64>,
    /// The time that they need to end after that.
    pub(crate) spare_ms: u64,
    /// The least time in which the job makes progress. `None` if it cannot continue in another allocation.
    pub(crate) progress_ms: Option<u64>,
    /// Set for a program that calls `srun` itself. Each pod then stands for a node.
    pub(crate) tasks_per_node: Option<u64>,
    /// Whether each pod needs a node of its own, although it calls no `srun`.
    #[serde(default)]
    pub(crate) has_own_nodes: bool,
    /// A batch script's own options. Slurm gets them in place of the amounts, which then are only the hub's count.
    pub(crate) batch: Option<Batch>,
}

/// Reads an annotation of a pod's template.
pub(crate) fn annotation<T: FromStr<Err: ToString>>(
    pod: &PodSpec,
    name: &str,
) -> Result<Option<T>, BackendError> {
    let text = pod.view().annotation(name);
    text.map(str::parse).transpose().map_err(|error: T::Err| malformed(name, error.to_string()))
}

fn malformed(annotation: &str, message: String) -> BackendError {
    let field = format!("template.metadata.annotations[{annotation}]");
    BackendError::Refused { reason: RefusalReason::Malformed, field, message }
}

impl Needs {
    pub(crate) fn of(pod: &PodSpec, whole: &WholeAttempt) -> Result<Needs, BackendError> {
        let own_ms = pod.view().deadline_seconds().map(|seconds| seconds.saturating_mul(1_000));
        let grace_seconds = pod.view().grace_seconds();
        let ending_ms = grace_seconds.saturating_mul(1_000).saturating_add(SPARE_MS);
        let signal: Option<EarlySignal> = annotation(pod, annotation::SIGNAL)?;
        let progress =
            |interval: DurationMs| interval.0.saturating_mul(2).saturating_add(ending_ms).max(USEFUL_MS);
        let counted = Needs {
            namespace: pod.identity.namespace.clone(),
            gpu_model: whole.gpu_model.as_ref().map(ToString::to_string),
            gpus: whole.request.gpu_milli.div_ceil(1_000).max(pod.identity.gpus.len() as u64),
            cpus: whole.request.cpu_milli.div_ceil(1_000),
            // Slurm kills a job that uses more memory than it has asked for.
            memory_mib: whole.request.memory_bytes.max(memory_limit(pod)?).div_ceil(1 << 20),
            duration_ms: own_ms.into_iter().chain(whole.deadline.map(|left| left.0)).min(),
            // The signal must come before the pod's own deadline, as it does before Slurm's `--time`.
            spare_ms: if signal.is_some() { 0 } else { ending_ms },
            progress_ms: whole.checkpoint_interval.map(progress),
            tasks_per_node: annotation::<std::num::NonZeroU64>(pod, annotation::SLURM_TASKS)?.map(Into::into),
            has_own_nodes: false,
            batch: None,
        };
        counted.with_batch_options(pod, whole.pods.len().max(1) as u64)
    }

    fn with_batch_options(mut self, pod: &PodSpec, pods: u64) -> Result<Needs, BackendError> {
        let Some(options) = annotation::<BatchOptions>(pod, annotation::SLURM_OPTIONS)? else {
            return Ok(self);
        };
        // The options describe one run of the script, so they do not fit tasks of an array that share an allocation.
        if pods > 1 && self.tasks_per_node.is_none() {
            return Ok(self);
        }
        self.tasks_per_node = Some(options.size(pods).tasks);
        let batch = Batch::checked(options, &self, pods);
        self.batch = Some(batch.map_err(|error| malformed(annotation::SLURM_OPTIONS, error.to_string()))?);
        Ok(self)
    }

    /// Gives a launcher one node for each pod. Outside an image it starts its tasks through `srun`, one for each GPU.
    pub(crate) fn for_launcher(self, has_image: bool) -> Needs {
        if has_image {
            return Needs { has_own_nodes: true, ..self };
        }
        Needs { tasks_per_node: self.tasks_per_node.or(Some(self.gpus.max(1))), ..self }
    }

    /// Whether each pod stands for a node.
    pub(crate) fn is_by_node(&self) -> bool {
        self.tasks_per_node.is_some() || self.has_own_nodes
    }

    /// Whether Slurm must name GPUs for the job. An exclusive job pays for those of its nodes, also if it asks for none.
    pub(crate) fn expects_gpus(&self) -> bool {
        self.gpus > 0 && self.batch.as_ref().is_none_or(Batch::names_gpus)
    }

    /// Returns needs that cover two pods of one attempt.
    pub(crate) fn covering(self, other: &Needs) -> Needs {
        Needs {
            memory_mib: self.memory_mib.max(other.memory_mib),
            duration_ms: self.duration_ms.zip(other.duration_ms).map(|(own, other)| own.max(other)),
            spare_ms: self.spare_ms.max(other.spare_ms),
            ..self
        }
    }

    /// Whether the keepers run in the batch script itself, where a program finds the allocation as Slurm's users know it.
    pub(crate) fn runs_in_batch_step(&self, pods: usize) -> bool {
        pods == 1 || self.tasks_per_node.is_some()
    }

    /// Returns the time limit to ask for, or `None` for no limit.
    pub(crate) fn minutes(&self, lane: &Lane) -> Option<u64> {
        let wanted = self.duration_ms.map(|ms| ms.saturating_add(self.spare_ms).div_ceil(60_000));
        let allowed = lane.partition.time_limit.map(|limit| limit.0 / 60_000);
        wanted.into_iter().chain(allowed).min().map(|minutes| minutes.max(1))
    }

    /// Returns the arguments of `sbatch` for the place, the time and the resources.
    pub(crate) fn arguments(&self, pods: usize, lane: &Lane) -> Vec<String> {
        let mut arguments = lane.charge.options.clone();
        arguments.push(format!("--partition={}", lane.partition.name));
        arguments.extend(lane.charge.account.as_ref().map(|account| format!("--account={account}")));
        arguments.extend(lane.charge.qos.as_ref().map(|qos| format!("--qos={qos}")));
        let minutes = self.minutes(lane);
        arguments.push(
            minutes.map_or_else(|| "--time=UNLIMITED".to_owned(), |minutes| format!("--time={minutes}")),
        );
        // With a minimum, Slurm fits the job into a gap, such as the one before a maintenance.
        if let Some(least) = self.progress_ms.map(|ms| ms.div_ceil(60_000))
            && minutes.is_none_or(|minutes| least < minutes)
        {
            arguments.push(format!("--time-min={least}"));
        }
        arguments.extend(self.resources(pods, lane));
        arguments
    }

    fn resources(&self, pods: usize, lane: &Lane) -> Vec<String> {
        if let Some(batch) = &self.batch {
            return batch.arguments(self.gpus, lane);
        }
        let kind = lane.gpu_type.as_ref().map(|kind| format!("{kind}:")).unwrap_or_default();
        let Needs { gpus, cpus, memory_mib, .. } = *self;
        let is_by_node = self.is_by_node() || (pods == 1 && !lane.asks_by_task);
        let amounts = if is_by_node {
            let tasks = self.tasks_per_node.unwrap_or(1);
            vec![
                ("--nodes=".to_owned(), pods as u64),
                ("--ntasks-per-node=".to_owned(), tasks),
                (format!("--gres=gpu:{kind}"), gpus),
                ("--cpus-per-task=".to_owned(), cpus.div_ceil(tasks)),
                ("--mem=".to_owned(), memory_mib),
            ]
        } else {
            // Memory per task can only be given per CPU.
            let cpus = cpus.max(u64::from(memory_mib > 0));
            vec![
                ("--ntasks=".to_owned(), pods as u64),
                (format!("--gpus-per-task={kind}"), gpus),
                ("--cpus-per-task=".to_owned(), cpus),
                ("--mem-per-cpu=".to_owned(), memory_mib.div_ceil(cpus.max(1))),
            ]
        };
        let given = amounts.into_iter().filter(|(_, amount)| *amount > 0);
        given.map(|(flag, amount)| format!("{flag}{amount}")).collect()
    }
}
