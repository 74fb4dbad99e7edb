//! The GPUs of this machine, by NVML.
//!
//! ```text
//!  NVML's index --uuid--> number on the Node (kept in `gpus.json`) --uuid--> its index now: CUDA_VISIBLE_DEVICES
//! ```
//!
//! Each GPU is queried separately, so an unresponsive one does not hide the others. NVML's indexes are never used
//! beyond one scan, because they change with the hardware. One NVML handle lives as long as the
//! agent, because the driver resets its volatile ECC counts when the last client leaves.

mod events;
mod load;
mod topology;
pub mod xid;

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use muster_model::{CudaVersion, Driver, GpuModel};
use nvml_wrapper::enum_wrappers::device::{EccCounter, MemoryError};
use nvml_wrapper::error::NvmlError;
use nvml_wrapper::{Device, Nvml};
use serde::{Deserialize, Serialize};

use self::events::Listener;
use self::load::Glances;

pub use self::load::GpuLoad;
pub use self::topology::GpuNames;
use muster_shim::durable::{self, Durability};

/// In the state folder: which GPU has which number.
const FILE: &str = "gpus.json";
const MIG_MODE: &str = "it is in MIG mode, and slices of a GPU are offered by Kubernetes members only; \
                        turn MIG off with `nvidia-smi -mig 0` and start the agent again";

/// The reason why a GPU does not work.
#[derive(Debug)]
pub enum GpuFault {
    DriverLost,
    NotFound(NvmlError),
    Partitioned,
    EccErrors,
}

impl fmt::Display for GpuFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            GpuFault::DriverLost => f.write_str("the driver does not answer"),
            GpuFault::NotFound(error) => write!(f, "NVML does not find it: {error}"),
            GpuFault::Partitioned => f.write_str(MIG_MODE),
            GpuFault::EccErrors => f.write_str("uncorrected ECC errors since the agent started"),
        }
    }
}

/// The numbers of the GPUs on the agent's Node. They hold until the next boot, because running pods and the hub's claims
/// count on them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Numbering {
    boot: String,
    model: String,
    /// UUIDs by number.
    uuids: Vec<String>,
}

/// The GPUs that the agent offers, and the one handle by which they are watched.
#[derive(Default)]
pub struct MachineGpus {
    library: Option<PathBuf>,
    nvml: Option<Arc<Nvml>>,
    listener: Option<Listener>,
    numbering: Numbering,
    left_out: Vec<String>,
    glances: Glances,
}

/// A GPU that can be offered.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Gpu {
    uuid: String,
    model: String,
}

impl MachineGpus {
    /// Discovers the GPUs. Any GPU offered since this boot keeps its number in `state`, even if it has disappeared.
    pub fn open(state: &Path, boot: u128, library: Option<PathBuf>) -> anyhow::Result<MachineGpus> {
        let nvml = open(library.as_deref());
        let nvml = nvml.inspect_err(|error| tracing::info!(%error, "no GPUs by NVML")).ok();
        let (found, mut left_out) = nvml.as_deref().map(look).unwrap_or_default();
        let known: Option<Numbering> = durable::read_json(state, FILE)?;
        let boot = format!("{boot:032x}");
        let known = known.filter(|known| known.boot == boot);
        let numbering = number(known.clone().unwrap_or(Numbering { boot, ..Numbering::default() }), &found);
        if known.as_ref() != Some(&numbering) && !numbering.uuids.is_empty() {
            durable::write_json(state, FILE, &numbering, Durability::Synced)?;
        }
        let unused = found.iter().filter(|gpu| gpu.model != numbering.model);
        left_out.extend(unused.map(|Gpu { uuid, model }| {
            format!(
                "{uuid} is not offered: it is a {model}, and a Node has one GPU type, here {}",
                numbering.model
            )
        }));
        Ok(MachineGpus { library, nvml, listener: None, numbering, left_out, glances: Glances::default() })
    }

    /// Returns the GPU model, if there are any GPUs.
    pub fn model(&self) -> Option<GpuModel> {
        (!self.numbering.uuids.is_empty()).then(|| GpuModel::new(self.numbering.model.as_str()))
    }

    /// Returns how many GPUs are numbered.
    pub fn count(&self) -> u64 {
        self.numbering.uuids.len() as u64
    }

    /// Returns the driver, or why it is unknown.
    pub fn driver(&self) -> Result<Driver, NvmlError> {
        let nvml = self.nvml.clone().map_or_else(|| open(self.library.as_deref()), Ok)?;
        let cuda = CudaVersion(nvml.sys_cuda_driver_version()?.unsigned_abs());
        Ok(Driver { cuda, version: nvml.sys_driver_version()?.into() })
    }

    /// Checks that the driver would report XIDs.
    pub fn check_events(&self) -> Result<(), NvmlError> {
        events::subscribe(self.nvml.as_ref().ok_or(NvmlError::Uninitialized)?, &self.numbering.uuids)
            .map(drop)
    }

    /// Returns the signals of XID and ECC events since the last call. The first call starts to listen.
    pub fn take_signals(&mut self) -> Vec<String> {
        let Some(nvml) = self.nvml.as_ref().filter(|_| !self.numbering.uuids.is_empty()) else {
            return self.listener.take().map(|mut listener| listener.take()).unwrap_or_default();
        };
        self.listener
            .get_or_insert_with(|| Listener::start(nvml.clone(), self.numbering.uuids.clone()))
            .take()
    }

    /// GPUs without a number, each with the reason.
    pub fn left_out(&self) -> &[String] {
        &self.left_out
    }

    /// GPUs that do not work now, by number, each with the reason.
    pub fn faults(&mut self) -> BTreeMap<u32, GpuFault> {
        let uuids = &self.numbering.uuids;
        if uuids.is_empty() {
            return BTreeMap::new();
        }
        if self.nvml.is_none() {
            self.nvml = open(self.library.as_deref()).ok();
        }
        let Some(nvml) = &self.nvml else {
            return (0..).zip(uuids).map(|(number, _)| (number, GpuFault::DriverLost)).collect();
        };
        let states: Vec<_> = uuids.iter().map(|uuid| fault(nvml, uuid)).collect();
        let is_driver_lost = states.iter().all(Result::is_err);
        let failures = (0..).zip(states).filter_map(|(number, state)| {
            let reason = state.unwrap_or_else(|error| Some(GpuFault::NotFound(error)))?;
            Some((number, reason))
        });
        let failures = failures.collect();
        if is_driver_lost {
            // Only a new handle finds a driver that comes back. There are no counts left to lose.
            self.nvml = None;
        }
        failures
    }
}

fn open(library: Option<&Path>) -> Result<Arc<Nvml>, NvmlError> {
    let nvml = match library {
        Some(library) => Nvml::builder().lib_path(library.as_os_str()).init(),
        None => Nvml::init(),
    };
    nvml.map(Arc::new)
}

/// The GPUs that can be offered, and why others cannot.
fn look(nvml: &Nvml) -> (Vec<Gpu>, Vec<String>) {
    let count = nvml.device_count().unwrap_or_else(|error| {
        tracing::warn!(%error, "NVML does not say how many GPUs there are");
        0
    });
    let (mut found, mut left_out) = (Vec::new(), Vec::new());
    for index in 0..count {
        match look_at(nvml, index) {
            Ok(gpu) => found.push(gpu),
            Err(reason) => left_out.push(format!("GPU {index} of NVML is not offered: {reason}")),
        }
    }
    (found, left_out)
}

fn look_at(nvml: &Nvml, index: u32) -> Result<Gpu, String> {
    let unreadable = |error: NvmlError| format!("NVML cannot open it: {error}");
    let device = nvml.device_by_index(index).map_err(unreadable)?;
    let (uuid, name) = (device.uuid().map_err(unreadable)?, device.name().map_err(unreadable)?);
    if is_partitioned(&device) {
        return Err(MIG_MODE.to_owned());
    }
    // GPUs with unified memory report no memory of their own.
    let memory_bytes = device.memory_info().ok().map(|memory| memory.total);
    tracing::info!(index, uuid, name, memory_bytes, "GPU found");
    Ok(Gpu { uuid, model: product(&name) })
}

/// CUDA sees only slices of a GPU in MIG mode. Most models know no such mode.
fn is_partitioned(device: &Device<'_>) -> bool {
    device.mig_mode().is_ok_and(|mode| mode.current == 1)
}

/// Returns why a GPU is unusable, or `None` if it works.
fn fault(nvml: &Nvml, uuid: &str) -> Result<Option<GpuFault>, NvmlError> {
    let device = nvml.device_by_uuid(uuid)?;
    if is_partitioned(&device) {
        return Ok(Some(GpuFault::Partitioned));
    }
    match device.total_ecc_errors(MemoryError::Uncorrected, EccCounter::Volatile) {
        Ok(0) => Ok(None),
        Ok(_) => Ok(Some(GpuFault::EccErrors)),
        // An unavailable query says nothing about the GPU's health.
        Err(
            NvmlError::NotSupported
            | NvmlError::NoPermission
            | NvmlError::FunctionNotFound
            | NvmlError::FailedToLoadSymbol(_),
        ) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Gives new GPUs the next numbers. One Node has one model: at first the one that most GPUs have.
fn number(mut known: Numbering, found: &[Gpu]) -> Numbering {
    if !found.is_empty() && !found.iter().any(|gpu| known.uuids.contains(&gpu.uuid)) {
        // None of the known GPUs is present, for example in a container that was assigned different ones.
        known.uuids.clear();
        let mut models = BTreeMap::<&str, usize>::new();
        found.iter().for_each(|gpu| *models.entry(&gpu.model).or_default() += 1);
        let most = models.into_iter().max_by_key(|(_, count)| *count);
        known.model = most.map_or("", |(model, _)| model).to_owned();
    }
    for gpu in found.iter().filter(|gpu| gpu.model == known.model) {
        if !known.uuids.contains(&gpu.uuid) {
            known.uuids.push(gpu.uuid.clone());
        }
    }
    known
}

/// The product as GPU feature discovery labels it: `NVIDIA A100-SXM4-80GB` becomes `NVIDIA-A100-SXM4-80GB`.
fn product(name: &str) -> String {
    name.split_whitespace().collect::<Vec<_>>().join("-")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_stay_when_nvml_counts_in_another_order() {
        let gpu = |uuid: &str, model: &str| Gpu { uuid: uuid.to_owned(), model: model.to_owned() };
        let first = number(Numbering::default(), &[gpu("t", "T4"), gpu("a", "A100"), gpu("b", "A100")]);
        assert_eq!(
            (first.model.as_str(), first.uuids.as_slice()),
            ("A100", &["a".to_owned(), "b".to_owned()][..])
        );
        let later = number(first, &[gpu("c", "A100"), gpu("b", "A100"), gpu("t", "T4"), gpu("u", "T4")]);
        assert_eq!(later.uuids, ["a", "b", "c"]);
        assert_eq!(number(later.clone(), &[]), later, "the driver is not there");
        assert_eq!(number(later, &[gpu("t", "T4")]).uuids, ["t"], "others were put in");
        assert_eq!(product("NVIDIA A100-SXM4-80GB"), "NVIDIA-A100-SXM4-80GB");
    }

    #[test]
    fn declared_gpus_go_by_their_numbers() {
        assert_eq!(GpuNames::default().of(3), "3");
    }
}
