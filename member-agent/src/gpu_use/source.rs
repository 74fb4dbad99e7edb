//! Chooses where a member's samples come from.

use std::path::Path;
use std::sync::Arc;

use muster_model::GpuSource;
use parking_lot::Mutex;

use super::cpu::CpuSource;
use super::nvml::NvmlSource;
use super::sample::{Holder, Readings};
use crate::backend::Opened;
use crate::backend::simulated::Activity;
use crate::gpus::MachineGpus;

/// The origin of a member's samples.
pub(crate) enum Source {
    /// Simulated pods follow their script.
    Script,
    /// Processes have GPUs that are only declared.
    Cpu(CpuSource),
    Nvml(NvmlSource),
    Cluster,
}

impl Source {
    pub(crate) fn of(
        opened: &Opened,
        kind: GpuSource,
        gpus: Arc<Mutex<MachineGpus>>,
        state: &Path,
    ) -> Source {
        match opened {
            Opened::Cluster(_) => Source::Cluster,
            Opened::Here(backend) if backend.capabilities().simulated => Source::Script,
            Opened::Here(_) if kind == GpuSource::Nvml => Source::Nvml(NvmlSource::new(gpus, state)),
            Opened::Here(_) => Source::Cpu(CpuSource::new(state)),
        }
    }

    /// Takes one sample of these pods' GPUs. May block in place.
    pub(crate) async fn read(&mut self, holders: &[Holder]) -> Readings {
        match self {
            Source::Script => Readings::simulated(holders, scripted),
            Source::Cpu(cpu) => tokio::task::block_in_place(|| cpu.read(holders)),
            Source::Nvml(nvml) => tokio::task::block_in_place(|| nvml.read(holders)),
            Source::Cluster => Readings::default(),
        }
    }
}

fn scripted(holder: &Holder) -> Option<u8> {
    Activity::parse(holder.script.as_deref())?.at(holder.running_for)
}
