//! Examines this machine as a process member.

use std::path::{Path, PathBuf};

use muster_backend::Capacity;
use muster_backend_process::{
    Enforcement, ImageSettings, ProcessBackend, ProcessConfig, ShimCommand, check_gpus, check_machine,
};
use muster_gpus::MachineGpus;
use muster_member_machine::{GpuLink, GpuLinks};
use muster_model::IndexSet;
use muster_shim::isolation::IsolationRequest;

use super::{Finding, job};

const LINKS: [(GpuLink, &str); 3] =
    [(GpuLink::NvLink, "NVLink"), (GpuLink::PcieSwitch, "a PCIe switch"), (GpuLink::NumaNode, "a NUMA node")];

/// The containers that a machine is to run. What it is not asked for is reported, but is no problem.
#[derive(Default)]
pub struct Containers {
    pub images: Option<ImageSettings>,
    pub has_limits: bool,
    /// The image of the job, if there are `images`.
    pub image: String,
}

/// Reads the driver and runs a pod. `state` is an empty folder, and `nvml` replaces the driver's library.
///
/// # Errors
/// The folder cannot be used.
pub async fn examine_machine(
    state: &Path,
    shim: ShimCommand,
    nvml: Option<PathBuf>,
    wanted: Containers,
) -> anyhow::Result<Vec<Finding>> {
    let mut gpus = MachineGpus::open(state, 0, nvml)?;
    let driver = gpus.driver().map(|driver| driver.to_string());
    let advice = "no GPU is offered until NVIDIA's driver is installed and libnvidia-ml.so.1 is found";
    let mut findings = vec![Finding::new("Driver", driver.map_err(|error| format!("{error}; {advice}")))];
    findings.extend(of_gpus(&mut gpus));
    findings
        .push(Finding::new("Exporter", Ok("none is needed: a process member asks the driver".to_owned())));

    let images = check_machine(state).map(str::to_owned).map_err(|error| format!("{error:#}"));
    let can_run_images = images.is_ok();
    findings.push(optional("Images", images, wanted.images.is_some()));
    findings.push(optional("CDI", cdi(&gpus, wanted.images.as_ref()), wanted.images.is_some()));
    let limits = match Enforcement::new(true) {
        Enforcement::Impossible(reason) => Err(reason),
        Enforcement::Off | Enforcement::Protecting(_) | Enforcement::Below(_) => {
            Ok("a cgroup is delegated, so they can hold".to_owned())
        }
    };
    findings.push(optional("Limits", limits, wanted.has_limits));
    let images = wanted.images.filter(|_| can_run_images);
    let image = if images.is_some() { wanted.image.as_str() } else { "busybox" };

    let backend = ProcessBackend::open(ProcessConfig {
        state: state.to_owned(),
        shim,
        log_cap_bytes: ProcessConfig::LOG_CAP_BYTES,
        isolation: IsolationRequest::Auto,
        uid_range: None,
        team_cache_bytes: 0,
        images,
        has_limits: false,
    })?;
    let runtime = if backend.can_fence() {
        Ok("pods run as processes, in PID and mount namespaces of their own".to_owned())
    } else {
        Err("pods get no namespaces, and so no fences and mounts; allow user namespaces, or run as root"
            .to_owned())
    };
    findings.push(Finding::new("Runtime", runtime));

    let mut pod = job::pod("default", "localhost".to_owned(), image);
    if gpus.count() > 0 {
        pod.identity.gpus.push(gpus.names().of(0));
        pod.gpu_access = gpus.names().access(&[0], false);
    }
    findings.push(Finding::new("Job", job::run(&backend, pod).await));
    Ok(findings)
}

/// Returns why containers cannot be given this machine's GPUs, if that is so. `state` is an empty folder.
pub fn cdi_problem(state: &Path, settings: Option<&ImageSettings>) -> Option<String> {
    cdi(&MachineGpus::open(state, 0, None).ok()?, settings).err()
}

fn optional(subject: &str, result: Result<String, String>, is_wanted: bool) -> Finding {
    Finding::new(
        subject,
        result.or_else(|problem| if is_wanted { Err(problem) } else { Ok(format!("off; {problem}")) }),
    )
}

fn cdi(gpus: &MachineGpus, settings: Option<&ImageSettings>) -> Result<String, String> {
    let names = gpus.names();
    let numbers: Vec<u32> = (0..gpus.count() as u32).collect();
    let indexes: Vec<String> = numbers.iter().map(|number| names.of(*number)).collect();
    let folders = settings.cloned().unwrap_or_default().cdi_folders;
    check_gpus(&indexes, &names.access(&numbers, false).uuids, &folders).map_err(|error| format!("{error:#}"))
}

fn of_gpus(gpus: &mut MachineGpus) -> Vec<Finding> {
    let mut findings: Vec<_> =
        gpus.left_out().iter().map(|reason| Finding::new("GPU", Err(reason.clone()))).collect();
    let Some(model) = gpus.model() else { return findings };
    let mut faults = gpus.faults();
    let names = gpus.names();
    let links = gpus.links();
    for (number, load) in (0..).zip(gpus.take_loads()) {
        let access = names.access(&[number], true);
        let mut facts = vec![model.to_string(), access.uuids.concat()];
        facts.extend(load.memory_total_bytes.map(|bytes| format!("{} MiB", bytes >> 20)));
        facts
            .push(load.percent.map_or("activity unknown".to_owned(), |percent| format!("{percent}% active")));
        facts.extend(neighbours(&links, number, gpus.count() as u32));
        let cpus: IndexSet = access.cpus.iter().map(|cpu| *cpu as u32).collect();
        facts.extend((!cpus.is_empty()).then(|| format!("near CPUs {cpus}")));
        findings.push(Finding::new(
            format!("GPU {number}"),
            faults.remove(&number).map_or(Ok(facts.join("; ")), |fault| Err(fault.to_string())),
        ));
    }
    let events = gpus.check_events().map(|()| "the driver reports XIDs and ECC errors".to_owned());
    findings
        .push(Finding::new("Events", events.map_err(|error| format!("XIDs would go unnoticed: {error}"))));
    findings
}

fn neighbours(links: &GpuLinks, gpu: u32, count: u32) -> impl Iterator<Item = String> {
    LINKS.into_iter().filter_map(move |(link, name)| {
        let others: IndexSet = (0..count).filter(|other| links.between(gpu, *other) == link).collect();
        (!others.is_empty()).then(|| format!("shares {name} with {others}"))
    })
}
