//! Reads the page of dcgm-exporter or AMD's exporter line by line, and gives each pod its GPUs' values. Pure.
//!
//! With `KUBERNETES_VIRTUAL_GPUS`, dcgm-exporter 4.8.2 and later splits utilisation and used memory by processes. It writes 0
//! for a pod in which it finds none, and keeps the whole GPU's value in a line without a pod. All other values are the whole
//! GPU's, even if their line names a pod.

use std::collections::{BTreeMap, BTreeSet};

use muster_model::{IDLE_PERCENT, UseSource};

use super::activity::{Activity, Measurement, Share, disagree};
use super::sample::Reading;
use super::series::Series;

/// Values older than this are stale. Exporters sample every 30 s by default.
pub(super) const STALE_MS: u64 = 120_000;
/// The most GPUs and slices of one page, and the most shares of them that it may give to pods.
const DEVICES_MAX: usize = 1_024;
const SIGNALS_MAX: usize = 8;
const MIB: f64 = 1_048_576.0;
/// DCGM marks missing values by numbers far above this.
const MEMORY_MAX_MIB: f64 = 100_000_000.0;
const ENERGY_MAX: f64 = 9e18;

const ENGINE: &str = "DCGM_FI_PROF_GR_ENGINE_ACTIVE";
const UTILISATION: &str = "DCGM_FI_DEV_GPU_UTIL";
const AMD_ENGINE: &str = "gpu_gfx_busy_instantaneous";
const AMD_UTILISATION: &str = "gpu_gfx_activity";
const RESTART: &str = "if that lasts, restart the exporter";
const ATTRIBUTE: &str = "give the exporter's Pod hostPID: true and automountServiceAccountToken: true, with the right to watch Pods";

/// The values of one page that matter.
#[derive(Debug, Default)]
pub(super) struct Page {
    /// `None` if the page has no known metric.
    pub(super) source: Option<UseSource>,
    /// The sum of the GPUs' energy counters. It rises for as long as the exporter is in touch with them.
    pub(super) energy: Option<u128>,
    /// Whether a value was dropped for its timestamp.
    pub(super) has_old_values: bool,
    /// The signals of broken hardware.
    pub(super) signals: BTreeSet<String>,
    /// The lines that name a pod.
    places: BTreeMap<Place, Values>,
    /// The lines that name none, by GPU.
    wholes: BTreeMap<String, Values>,
}

/// A GPU, or a part of one, as a pod has it.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    /// The GPU, or its MIG slice.
    gpu: String,
    namespace: String,
    pod: String,
    /// The number of the time slice.
    share: Option<String>,
}

#[derive(Debug, Default)]
struct Values {
    engine: Option<u8>,
    utilisation: Option<u8>,
    video: Option<u8>,
    used: Option<u64>,
    free: Option<u64>,
    total: Option<u64>,
    /// For a partition of an AMD GPU, the serial number of its card.
    card: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Metric {
    /// DCGM's profiling counter, from 0 to 1, or AMD's value for each compute core.
    Engine,
    Utilisation,
    /// Encoders and decoders, whose work the other metrics leave out.
    Video,
    UsedMemory,
    FreeMemory,
    TotalMemory,
    Energy,
}

impl Page {
    /// Adds a line. Unknown and malformed lines are passed over.
    pub(super) fn add_line(&mut self, line: &str, now_ms: u64) {
        let Some((name, rest)) = line.split_once('{') else { return };
        if self.signals.len() < SIGNALS_MAX {
            self.signals.extend(super::signals::of_line(name, rest));
        }
        let Some((source, metric)) = metric(name) else { return };
        let Some(mut series) = Series::parse(rest) else { return };
        if name == ENGINE {
            series.value *= 100.0;
        }
        self.source = Some(source);
        if series.at_ms.is_some_and(|at_ms| now_ms.saturating_sub(at_ms) > STALE_MS) {
            self.has_old_values = true;
        } else if metric == Metric::Energy {
            if (1.0..ENERGY_MAX).contains(&series.value) {
                *self.energy.get_or_insert(0) += series.value as u128;
            }
        } else if let Some(values) = self.values_for(&series) {
            values.add(metric, &series);
        }
    }

    /// Whether the page gives any GPU to a pod.
    pub(super) fn names_pods(&self) -> bool {
        !self.places.is_empty()
    }

    /// Returns the readings of one pod's GPUs.
    pub(super) fn of_pod(&self, namespace: &str, pod: &str) -> Vec<Reading> {
        let own = self.places.iter().filter(|(place, _)| place.namespace == namespace && place.pod == pod);
        own.map(|(place, values)| self.reading(place, values)).collect()
    }

    fn values_for(&mut self, series: &Series<'_>) -> Option<&mut Values> {
        let mut gpu = series.label(&["gpu", "gpu_id"])?.to_owned();
        if let Some(instance) = series.label(&["GPU_I_ID"]) {
            gpu = format!("{gpu}/mig-{instance}");
        }
        let label = |names: &[&str]| series.label(names).map(str::to_owned);
        match (label(&["namespace", "pod_namespace"]), label(&["pod", "pod_name"])) {
            (Some(namespace), Some(pod)) => {
                entry(&mut self.places, Place { gpu, namespace, pod, share: label(&["vgpu"]) })
            }
            _ => entry(&mut self.wholes, gpu),
        }
    }

    fn reading(&self, place: &Place, values: &Values) -> Reading {
        let whole = self.wholes.get(&place.gpu);
        let is_shared = place.share.is_some() || self.utilisation_by_pod(&place.gpu).len() > 1;
        let mut activity = match self.source {
            Some(UseSource::Amd) => self.amd_activity(values),
            _ if values.utilisation.is_none() => self.engine_activity(values.engine),
            _ if is_shared => self.shared_activity(&place.gpu, values),
            _ => exclusive_activity(values, whole.and_then(|whole| whole.utilisation)),
        };
        activity.percent = activity.percent.map(|percent| percent.max(values.video.unwrap_or(0)));
        let mut reading = Reading::new(&place.name(), activity);
        reading.memory_bytes = values.used;
        reading.memory_total_bytes = values.total;
        if !is_shared {
            reading.memory_bytes = values.used.max(whole.and_then(|whole| whole.used));
            let sum = reading.memory_bytes.zip(values.free).map(|(used, free)| used + free);
            reading.memory_total_bytes = values.total.or(sum);
        }
        reading
    }

    /// Judges a GPU that has only the profiling counter, as all MIG slices do. That counter can stick at 0.
    fn engine_activity(&self, engine: Option<u8>) -> Activity {
        if engine != Some(0) {
            return Activity::plain(engine);
        }
        let is_stuck = |values: &Values| values.engine == Some(0) && values.utilisation > Some(IDLE_PERCENT);
        if self.all_values().any(is_stuck) {
            let warning = format!(
                "{ENGINE} shows 0% also for a busy GPU of this Node, so the use is unknown; {RESTART}"
            );
            return Activity { percent: None, warning };
        }
        let warning = format!(
            "{ENGINE} is its only metric, and can stick at 0%; if the pod is at work, restart the exporter"
        );
        Activity { percent: engine, warning }
    }

    fn shared_activity(&self, gpu: &str, values: &Values) -> Activity {
        let of_whole = self.wholes.get(gpu).map(|whole| whole.utilisation);
        // Exporters without a line for the whole GPU give its utilisation to every pod.
        let whole = of_whole.unwrap_or(values.utilisation).max(values.engine);
        let Some((own, whole)) = values.utilisation.zip(whole) else { return Activity::default() };
        let attributed = self.utilisation_by_pod(gpu).into_values().map(u64::from).sum();
        Activity::of_share(Share { own, attributed, whole }, ATTRIBUTE)
    }

    fn amd_activity(&self, values: &Values) -> Activity {
        let mut utilisation = values.utilisation;
        if values.card.is_some() {
            // This metric is not the partition's own. It counts only for work that no partition of the card shows.
            let partitions = self.all_values().filter(|other| other.card == values.card);
            let busiest = partitions.filter_map(|other| other.engine).max().unwrap_or(0);
            utilisation = utilisation.filter(|percent| disagree(busiest, *percent));
        }
        let measurements = [
            Measurement { source: AMD_ENGINE, percent: values.engine },
            Measurement { source: AMD_UTILISATION, percent: utilisation },
        ];
        Activity::busiest(&measurements, RESTART)
    }

    /// A pod with several shares of a GPU has the same value in each.
    fn utilisation_by_pod(&self, gpu: &str) -> BTreeMap<(&str, &str), u8> {
        let mut by_pod = BTreeMap::new();
        for (place, values) in self.places.iter().filter(|(place, _)| place.gpu == gpu) {
            by_pod.insert((place.namespace.as_str(), place.pod.as_str()), values.utilisation.unwrap_or(0));
        }
        by_pod
    }

    fn all_values(&self) -> impl Iterator<Item = &Values> {
        self.places.values().chain(self.wholes.values())
    }
}

impl Place {
    fn name(&self) -> String {
        let mut name = match &self.share {
            Some(share) => format!("{}/share-{share}", self.gpu),
            None => self.gpu.clone(),
        };
        // The name is shown in terminals.
        name.retain(|character| character.is_ascii_graphic());
        name
    }
}

impl Values {
    /// A series may repeat, for example for each container or compute core. The highest value counts.
    fn add(&mut self, metric: Metric, series: &Series<'_>) {
        if is_partition(series) {
            self.card = Some(series.label(&["serial_number"]).unwrap_or_default().to_owned());
        }
        match metric {
            Metric::Engine => self.engine = self.engine.max(percent(series.value)),
            Metric::Utilisation => self.utilisation = self.utilisation.max(percent(series.value)),
            Metric::Video => self.video = self.video.max(percent(series.value)),
            Metric::UsedMemory => self.used = self.used.max(bytes(series.value)),
            Metric::FreeMemory => self.free = bytes(series.value),
            Metric::TotalMemory => self.total = bytes(series.value),
            Metric::Energy => {}
        }
    }
}

/// All work on a GPU that only one pod has is that pod's, whether the exporter has found its processes or not.
fn exclusive_activity(values: &Values, whole: Option<u8>) -> Activity {
    let by_processes = [
        Measurement { source: "the line for its processes", percent: values.utilisation },
        Measurement { source: "that for the whole GPU", percent: whole },
    ];
    let utilisation = Activity::busiest(&by_processes, ATTRIBUTE);
    let by_metric = [
        Measurement { source: ENGINE, percent: values.engine },
        Measurement { source: UTILISATION, percent: utilisation.percent },
    ];
    let mut activity = Activity::busiest(&by_metric, RESTART);
    if activity.warning.is_empty() {
        activity.warning = utilisation.warning;
    }
    activity
}

fn is_partition(series: &Series<'_>) -> bool {
    let mode = series.label(&["gpu_compute_partition_type"]).unwrap_or_default().to_ascii_lowercase();
    let is_first = matches!(series.label(&["gpu_partition_id"]), None | Some("0" | "NA"));
    !is_first || ["dpx", "tpx", "qpx", "cpx"].contains(&mode.as_str())
}

/// Returns the values for a key, unless the key is new and the map is full.
fn entry<K: Ord>(map: &mut BTreeMap<K, Values>, key: K) -> Option<&mut Values> {
    if map.len() >= DEVICES_MAX && !map.contains_key(&key) {
        return None;
    }
    Some(map.entry(key).or_default())
}

fn metric(name: &str) -> Option<(UseSource, Metric)> {
    // AMD's names may have a prefix.
    let amd = [
        (AMD_ENGINE, Metric::Engine),
        (AMD_UTILISATION, Metric::Utilisation),
        ("gpu_vcn_activity", Metric::Video),
        ("gpu_vcn_busy_instantaneous", Metric::Video),
        ("gpu_used_vram", Metric::UsedMemory),
        ("gpu_total_vram", Metric::TotalMemory),
        ("gpu_energy_consumed", Metric::Energy),
    ];
    let dcgm = match name {
        ENGINE => Metric::Engine,
        UTILISATION => Metric::Utilisation,
        "DCGM_FI_DEV_ENC_UTIL" | "DCGM_FI_DEV_DEC_UTIL" => Metric::Video,
        "DCGM_FI_DEV_FB_USED" => Metric::UsedMemory,
        "DCGM_FI_DEV_FB_FREE" => Metric::FreeMemory,
        "DCGM_FI_DEV_FB_TOTAL" => Metric::TotalMemory,
        "DCGM_FI_DEV_TOTAL_ENERGY_CONSUMPTION" => Metric::Energy,
        _ if name.starts_with('#') => return None,
        _ => {
            return amd
                .iter()
                .find(|(end, _)| name.ends_with(end))
                .map(|(_, metric)| (UseSource::Amd, *metric));
        }
    };
    Some((UseSource::Dcgm, dcgm))
}

/// Returns `None` for NaN and for values out of range.
fn percent(value: f64) -> Option<u8> {
    (0.0..100.5).contains(&value).then(|| value.round() as u8)
}

fn bytes(mib: f64) -> Option<u64> {
    (0.0..MEMORY_MAX_MIB).contains(&mib).then_some((mib * MIB) as u64)
}
