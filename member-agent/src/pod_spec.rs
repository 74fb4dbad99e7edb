//! Turns the machine's order to start a pod into the spec that a backend runs.

use std::sync::Arc;

use muster_backend as backend;
use muster_backend::volumes::PodVolumes;
use muster_backend::{Documents, FenceGrant, Gang, PodIdentity, PodSpec};
use muster_gpus::GpuNames;
use muster_member_machine::{KILL_BUDGET_MS, PodStart};
use muster_model::DurationMs;
use muster_shim::clock::ClockReading;

use crate::child_pod::ChildPod;
use crate::data::DataFolder;
use crate::{launcher, pod_names, pod_template};

pub(crate) fn spec(
    start: &PodStart,
    id: backend::PodId,
    documents: Documents,
    gpus: &GpuNames,
    node: String,
    folder: &DataFolder,
) -> Result<PodSpec, Arc<str>> {
    let child = ChildPod::of(&start.attempt, start.index, start.generation);
    let mut template = pod_template::of(start, child.as_ref())?;
    launcher::wrap_command(&mut template, start.gpus.len())?;
    let identity = PodIdentity {
        name: start.name.clone(),
        namespace: start.attempt.job.namespace.to_string(),
        job: start.attempt.job.name.to_string(),
        job_uid: start.attempt.job_uid().to_string(),
        epoch: start.id.epoch.0.to_string(),
        index: child.as_ref().map_or(start.index, ChildPod::index),
        gpus: start.gpus.iter().map(|gpu| gpus.of(*gpu)).collect(),
    };
    let fence = start.fence_base.map(|base| grant(base, start.attempt.policy.fence_after));
    let size = start.attempt.spec.completion.gang();
    let gang = size.zip(start.index).map(|(size, rank)| {
        let hosts = pod_names::of_gang(&start.attempt, size);
        Gang { rank, size, hosts, ports: Vec::new(), addresses: Vec::new() }
    });
    let namespace = &start.attempt.job.namespace;
    let data = start.attempt.data.iter().map(|data| {
        let model =
            start.attempt.spec.rules.models.iter().find(|used| used.dataset() == data.dataset).cloned();
        let inputs = start.attempt.spec.inputs().iter().filter(|input| input.data.dataset == data.dataset);
        Some(backend::PodData {
            model,
            inputs: inputs.cloned().collect(),
            direct: start.attempt.direct(data),
            ..folder.pod_data(namespace, data)?
        })
    });
    let data =
        data.collect::<Option<_>>().ok_or("spec.datasets: a version is not safe as a folder's name")?;
    let service = pod_names::service(&start.attempt, &template);
    let given_labels = child.map_or_else(Vec::new, |child| child.given_labels());
    let files = start.attempt.spec.rules.files.as_ref().map(|files| muster_backend::PodFiles {
        workdir: files.workdir.map(|digest| folder.workdir(namespace, digest)),
        setup: files.setup_prefix(),
        outputs: files.outputs,
        checkpoint: files.checkpoint.as_ref().map(|dir| backend::PodCheckpoint::new(&template, &dir.path)),
        series: start.attempt.spec.work_of(start.index).map(|index| format!("{}-{index}", identity.job_uid)),
        keep: (*files.keep).clone(),
    });
    Ok(PodSpec {
        id,
        identity,
        node,
        template,
        gang,
        documents,
        fence,
        data,
        service,
        given_labels,
        files,
        gpu_access: backend::GpuAccess::default(),
        volumes: PodVolumes { named: start.attempt.spec.volumes().to_vec(), ..PodVolumes::default() },
    })
}

pub(crate) fn grant(base: muster_member_machine::Clock, fence_after: DurationMs) -> FenceGrant {
    FenceGrant {
        base: ClockReading { boot_ms: base.boot_ms, real_ms: base.real_ms },
        remaining_ms: fence_after.0,
        kill_budget_ms: KILL_BUDGET_MS,
    }
}
