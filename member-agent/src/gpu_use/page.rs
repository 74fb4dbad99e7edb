//! Reads the page of dcgm-exporter or AMD's exporter, in Prometheus' text format, line by line. Pure.

use std::collections::BTreeMap;

use muster_model::UseSource;

use super::sample::Reading;

/// Values older than this are stale. Exporters sample every 30 s by default.
pub(super) const STALE_MS: u64 = 120_000;
/// The most GPUs, slices and shares that one page may give to pods.
const DEVICES_MAX: usize = 1_024;
/// The longest name of a pod, namespace or GPU.
const NAME_MAX: usize = 253;
const MIB: f64 = 1_048_576.0;
/// DCGM marks missing values by numbers far above this.
const MEMORY_MAX_MIB: f64 = 100_000_000.0;
const ENERGY_MAX: f64 = 9e18;

/// The values of one page that matter.
#[derive(Debug, Default)]
pub(super) struct Page {
    /// `None` if the page has no known metric.
    pub(super) source: Option<UseSource>,
    /// The sum of the GPUs' energy counters. It rises for as long as the exporter is in touch with them.
    pub(super) energy: Option<u128>,
    /// Whether a value was dropped for its timestamp.
    pub(super) has_old_values: bool,
    devices: BTreeMap<Place, Values>,
}

/// A GPU, or a part of one, as a pod has it.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Place {
    namespace: String,
    pod: String,
    gpu: String,
}

#[derive(Debug, Default)]
struct Values {
    engine: Option<u8>,
    utilisation: Option<u8>,
    used: Option<u64>,
    free: Option<u64>,
    total: Option<u64>,
    is_time_sliced: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Metric {
    /// From 0 to 1.
    Engine,
    /// From 0 to 100.
    Utilisation,
    UsedMemory,
    FreeMemory,
    TotalMemory,
    Energy,
}

/// One line, without the metric's name.
struct Series<'a> {
    labels: Vec<(&'a str, &'a str)>,
    value: f64,
    at_ms: Option<u64>,
}

impl Page {
    /// Adds a line. Unknown and malformed lines are passed over.
    pub(super) fn add_line(&mut self, line: &str, now_ms: u64) {
        let Some((name, rest)) = line.split_once('{') else { return };
        let Some((source, metric)) = metric(name) else { return };
        let Some(series) = Series::parse(rest) else { return };
        self.source = Some(source);
        if series.at_ms.is_some_and(|at_ms| now_ms.saturating_sub(at_ms) > STALE_MS) {
            self.has_old_values = true;
        } else if metric != Metric::Energy {
            self.add_value(metric, &series);
        } else if (1.0..ENERGY_MAX).contains(&series.value) {
            *self.energy.get_or_insert(0) += series.value as u128;
        }
    }

    /// Whether the page gives any GPU to a pod.
    pub(super) fn names_pods(&self) -> bool {
        !self.devices.is_empty()
    }

    /// Returns the readings of one pod's GPUs.
    pub(super) fn of_pod(&self, namespace: &str, pod: &str) -> Vec<Reading> {
        let own = self.devices.iter().filter(|(place, _)| place.namespace == namespace && place.pod == pod);
        own.map(|(place, values)| values.reading(&place.gpu)).collect()
    }

    fn add_value(&mut self, metric: Metric, series: &Series<'_>) {
        let Some(place) = series.place() else { return };
        if self.devices.len() >= DEVICES_MAX && !self.devices.contains_key(&place) {
            return;
        }
        let values = self.devices.entry(place).or_default();
        values.is_time_sliced = series.label(&["vgpu"]).is_some();
        // AMD's other partitions always show 0.
        let has_activity = matches!(series.label(&["gpu_partition_id"]), None | Some("0" | "NA"));
        // A series may repeat, for example for each container.
        match metric {
            Metric::Engine => values.engine = values.engine.max(percent(series.value * 100.0)),
            Metric::Utilisation if has_activity => {
                values.utilisation = values.utilisation.max(percent(series.value));
            }
            Metric::UsedMemory => values.used = values.used.max(bytes(series.value)),
            Metric::FreeMemory => values.free = bytes(series.value),
            Metric::TotalMemory => values.total = bytes(series.value),
            Metric::Utilisation | Metric::Energy => {}
        }
    }
}

impl Values {
    fn reading(&self, gpu: &str) -> Reading {
        let mut reading = Reading {
            gpu: gpu.into(),
            percent: self.engine.or(self.utilisation),
            memory_bytes: self.used,
            memory_total_bytes: self.total,
        };
        if self.is_time_sliced {
            // Only utilisation and used memory can be the pod's own. All else is the whole GPU's.
            reading.percent = self.utilisation.or(self.engine);
        } else if let (None, Some(used), Some(free)) = (self.total, self.used, self.free) {
            reading.memory_total_bytes = Some(used + free);
        }
        reading
    }
}

impl<'a> Series<'a> {
    /// Parses what follows the opening brace. Escapes stay, since no name that matters has any.
    fn parse(mut rest: &'a str) -> Option<Series<'a>> {
        let mut labels = Vec::new();
        let numbers = loop {
            rest = rest.trim_start_matches([',', ' ']);
            if let Some(numbers) = rest.strip_prefix('}') {
                break numbers;
            }
            let (name, quoted) = rest.split_once("=\"")?;
            let end = closing_quote(quoted)?;
            labels.push((name, &quoted[..end]));
            rest = &quoted[end + 1..];
        };
        let mut numbers = numbers.split_ascii_whitespace();
        let value = numbers.next()?.parse().ok()?;
        let at_ms = numbers.next().map(str::parse).transpose().ok()?;
        Some(Series { labels, value, at_ms })
    }

    /// Returns the label with one of these names. An empty label is a missing one.
    fn label(&self, names: &[&str]) -> Option<&'a str> {
        let is_it = |name: &str, value: &str| names.contains(&name) && (1..=NAME_MAX).contains(&value.len());
        self.labels.iter().find(|(name, value)| is_it(name, value)).map(|(_, value)| *value)
    }

    fn place(&self) -> Option<Place> {
        let mut gpu = self.label(&["gpu", "gpu_id"])?.to_owned();
        if let Some(instance) = self.label(&["GPU_I_ID"]) {
            gpu = format!("{gpu}/mig-{instance}");
        }
        if let Some(share) = self.label(&["vgpu"]) {
            gpu = format!("{gpu}/share-{share}");
        }
        // The name is shown in terminals.
        gpu.retain(|character| character.is_ascii_graphic());
        Some(Place {
            namespace: self.label(&["namespace", "pod_namespace"])?.to_owned(),
            pod: self.label(&["pod", "pod_name"])?.to_owned(),
            gpu,
        })
    }
}

fn metric(name: &str) -> Option<(UseSource, Metric)> {
    // AMD's names may have a prefix.
    let amd = [
        ("gpu_gfx_activity", Metric::Utilisation),
        ("gpu_used_vram", Metric::UsedMemory),
        ("gpu_total_vram", Metric::TotalMemory),
        ("gpu_energy_consumed", Metric::Energy),
    ];
    let dcgm = match name {
        "DCGM_FI_PROF_GR_ENGINE_ACTIVE" => Metric::Engine,
        "DCGM_FI_DEV_GPU_UTIL" => Metric::Utilisation,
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

fn closing_quote(text: &str) -> Option<usize> {
    let mut is_escaped = false;
    for (position, byte) in text.bytes().enumerate() {
        if byte == b'"' && !is_escaped {
            return Some(position);
        }
        is_escaped = byte == b'\\' && !is_escaped;
    }
    None
}

/// Returns `None` for NaN and for values out of range.
fn percent(value: f64) -> Option<u8> {
    (0.0..100.5).contains(&value).then(|| value.round() as u8)
}

fn bytes(mib: f64) -> Option<u64> {
    (0.0..MEMORY_MAX_MIB).contains(&mib).then_some((mib * MIB) as u64)
}
