//! GCP bills GPUs apart from the cores and memory of their machine. The components are collected from SKUs or from
//! SkyPilot's catalog, in any order and over several files, and added up at the end.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use muster_model::{GpuModel, Location};
use serde_json::{Value, json};

use super::format::Outcome;
use super::{instances, machines, records};
use crate::prices::offers::{FIGURES_MAX, Figure, Part, Slot};
use crate::prices::syntax::header::Column;
use crate::prices::syntax::row::Row;
use crate::prices::syntax::units::{among, words};
use crate::prices::{PriceReader, Refused};

/// A machine series, and the share of its smallest machine that goes with one GPU.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Series {
    /// The GPU's name in SkyPilot's catalog.
    gpu: &'static str,
    /// The GPU's names in SKUs, without blanks and without the maker.
    gpu_skus: &'static str,
    /// The start of the machine types' names.
    machine: &'static str,
    /// The series' name in SKUs of cores and memory; empty if the GPU's price includes them.
    sku: &'static str,
    cores: u64,
    memory_gib: u64,
}

#[rustfmt::skip]
static SERIES: [Series; 12] = [
    Series { gpu: "T4", gpu_skus: "t4", machine: "n1-", sku: "n1", cores: 4, memory_gib: 15 },
    Series { gpu: "P4", gpu_skus: "p4", machine: "n1-", sku: "n1", cores: 4, memory_gib: 15 },
    Series { gpu: "P100", gpu_skus: "p100", machine: "n1-", sku: "n1", cores: 4, memory_gib: 15 },
    Series { gpu: "V100", gpu_skus: "v100", machine: "n1-", sku: "n1", cores: 4, memory_gib: 15 },
    Series { gpu: "L4", gpu_skus: "l4", machine: "g2-standard", sku: "g2", cores: 4, memory_gib: 16 },
    Series { gpu: "A100", gpu_skus: "a100 a10040gb", machine: "a2-highgpu", sku: "a2", cores: 12, memory_gib: 85 },
    Series { gpu: "A100-80GB", gpu_skus: "a10080gb", machine: "a2-ultragpu", sku: "a2", cores: 12, memory_gib: 170 },
    Series { gpu: "H100", gpu_skus: "h10080gb", machine: "a3-highgpu", sku: "a3", cores: 26, memory_gib: 234 },
    Series { gpu: "H100-MEGA", gpu_skus: "h10080gbplus h10080gbmega h100mega80gb", machine: "a3-megagpu", sku: "a3plus", cores: 26, memory_gib: 234 },
    Series { gpu: "H200", gpu_skus: "h200141gb", machine: "a3-ultragpu", sku: "a3ultra", cores: 28, memory_gib: 369 },
    Series { gpu: "B200", gpu_skus: "a4b2001slice", machine: "a4-highgpu", sku: "", cores: 0, memory_gib: 0 },
    Series { gpu: "RTXPRO6000", gpu_skus: "rtx600096gb", machine: "g4-standard", sku: "g4", cores: 48, memory_gib: 180 },
];

/// The N1 machine types that count as the host of one GPU.
const N1_HOSTS: &str = "n1-standard-4 n1-standard-8 n1-highmem-4 n1-highmem-8";
/// Words of a SKU's description that do not change the product. Any other word does: commitments, custom machines, DWS.
const FILLERS: &str = "nvidia tesla gpu attached to spot preemptible vms instance predefined";

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Component {
    Gpu(&'static Series),
    /// One GPU's share of a machine, by [`Series::machine`].
    Host(&'static str),
    /// One core, by [`Series::sku`].
    Core(&'static str),
    /// One GiB of memory, by [`Series::sku`].
    Memory(&'static str),
}

/// The prices of components by place.
#[derive(Default)]
pub struct Components(BTreeMap<(Component, Location, Part), Figure>);

impl Components {
    /// Drops the components of a damaged file.
    pub fn forget(&mut self, file: &Arc<str>) {
        self.0.retain(|_, figure| !Arc::ptr_eq(&figure.at.file, file));
    }

    /// Offers each GPU with its share of a machine. A list without any machine of the series gives the GPU alone, marked.
    pub fn assemble(self, reader: &mut PriceReader) {
        let listed: BTreeSet<Component> = self.0.keys().map(|(component, ..)| *component).collect();
        for ((component, place, part), gpu) in &self.0 {
            let Component::Gpu(series) = component else { continue };
            let hosts =
                [Component::Host(series.machine), Component::Core(series.sku), Component::Memory(series.sku)];
            let (host, label) = match self.host(series, place, *part) {
                Some(host) => (host, format!("{} on {}", series.gpu, series.machine.trim_end_matches('-'))),
                None if gpu.nanos.is_none() => (0, series.gpu.to_owned()),
                None if hosts.iter().any(|host| listed.contains(host)) => {
                    reader.note(format!(
                        "{} is skipped where the list has no price for its machine",
                        series.gpu
                    ));
                    reader.offers.passed_over += 1;
                    continue;
                }
                None => {
                    reader.note(format!(
                        "the price of {} is for the GPU alone: the list lacks its cores and memory",
                        series.gpu
                    ));
                    (0, format!("{} without its machine", series.gpu))
                }
            };
            let (nanos, source) =
                (gpu.nanos.map(|gpu| gpu + host), format!("{}: {label}", gpu.source).into());
            let slot = Slot::Compute(place.clone(), GpuModel::new(instances::driver_name(series.gpu)));
            reader.providers.insert("gcp".to_owned());
            reader.offers.offer(&slot, *part, Some(series.gpu), Figure { nanos, source, ..gpu.clone() });
        }
    }

    fn host(&self, series: &Series, place: &Location, part: Part) -> Option<u64> {
        let price = |component| self.0.get(&(component, place.clone(), part))?.nanos;
        price(Component::Host(series.machine)).or(series.sku.is_empty().then_some(0)).or_else(|| {
            Some(
                price(Component::Core(series.sku))? * series.cores
                    + price(Component::Memory(series.sku))? * series.memory_gib,
            )
        })
    }

    /// The newest price counts, and of equally new ones the lowest. A GPU at $0 is not offered.
    fn add(&mut self, key: (Component, Location, Part), mut figure: Figure) -> Result<(), Refused> {
        if self.0.len() >= FIGURES_MAX {
            return Err(figure.at.too_many());
        }
        figure.nanos = figure.nanos.filter(|nanos| *nanos > 0);
        let rank = |figure: &Figure| (figure.as_of, figure.nanos.map(std::cmp::Reverse));
        if self.0.get(&key).is_none_or(|known| rank(known) < rank(&figure)) {
            self.0.insert(key, figure);
        }
        Ok(())
    }
}

/// Reads a row of SkyPilot's catalog that has GPUs without a machine, or a machine without GPUs.
pub fn catalog(reader: &mut PriceReader, row: &Row<'_>) -> Result<Outcome, Refused> {
    let (name, accelerator) = (row.cell(Column::Machine), row.cell(Column::Accelerator));
    let found = match SERIES.iter().find(|series| series.gpu.eq_ignore_ascii_case(&accelerator)) {
        Some(series) => machines::whole_gpus(row)?.map(|gpus| (Component::Gpu(series), gpus)),
        None => {
            let gpus =
                instances::find(&name).map(|machine| machine.gpus).or(among(N1_HOSTS, &name).then_some(1));
            SERIES
                .iter()
                .find(|series| name.starts_with(series.machine))
                .map(|series| Component::Host(series.machine))
                .zip(gpus)
        }
    };
    let Some((component, gpus)) = found else { return Ok(Outcome::PassedOver) };
    let Some(place) = machines::place(reader, row, "gcp")? else { return Ok(Outcome::PassedOver) };
    for (column, part) in machines::price_columns(row) {
        let figure = reader.figure(row, column, row.price(column, gpus)?)?;
        reader.gcp.add((component, place.clone(), part), figure)?;
    }
    Ok(Outcome::Read)
}

/// Reads a SKU as a row of the console's pricing table. A contract price overrides the list price.
pub fn sku(reader: &mut PriceReader, row: &Row<'_>) -> Result<Outcome, Refused> {
    let Some((component, part)) = described(&row.cell(Column::Sku)) else { return Ok(Outcome::PassedOver) };
    if !row.allows(Column::Unit, &["GiBy.h", "GBy.h", "gibibyte hour", "gigabyte hour", "GIBIBYTE_HOUR"]) {
        machines::check_hourly(row)?;
    }
    let column = if row.cell(Column::Contract).is_empty() { Column::OnDemand } else { Column::Contract };
    let nanos = row.price(column, 1)?.ok_or_else(|| row.lacks(column, "write a price such as 12.34"))?;
    let figure = reader.figure(row, column, Some(nanos))?;
    let regions = row
        .text(Column::Region)?
        .ok_or_else(|| row.lacks(Column::Region, "export the SKUs with their regions"))?;
    for region in regions.split([',', ';', ' ', '[', ']', '"']).filter(|region| !region.is_empty()) {
        if reader.wants(region) {
            reader.gcp.add((component, Location::region("gcp", region), part), figure.clone())?;
        }
    }
    Ok(Outcome::Read)
}

/// Reads a SKU of the Cloud Billing Catalog API, or of the pricing export to BigQuery. The last tier counts, not a free one.
pub fn record(reader: &mut PriceReader, line: usize, sku: &Value) {
    let last = |list: &Value| list.as_array().and_then(|list| list.last()).cloned().unwrap_or_default();
    let description = sku["description"].as_str().or(sku["sku"]["description"].as_str()).unwrap_or_default();
    let usage = sku["category"]["usageType"].as_str().unwrap_or("OnDemand");
    if described(description).is_none() || !among("OnDemand Preemptible", usage) {
        reader.offers.passed_over += 1;
        return;
    }
    let info = last(&sku["pricingInfo"]);
    let mut row = if info.is_null() {
        json!({
            "geo_taxonomy.regions": sku["geo_taxonomy"]["regions"], "unit": sku["pricing_unit"],
            "list_price": last(&sku["list_price"]["tiered_rates"])["usd_amount"],
            "contract_price": last(&sku["billing_account_price"]["tiered_rates"])["usd_amount"],
        })
    } else {
        let money = &last(&info["pricingExpression"]["tieredRates"])["unitPrice"];
        let price = money.is_object().then(|| {
            format!("{:0>1}.{:0>9}", records::text(&money["units"]), records::text(&money["nanos"]))
        });
        json!({
            "serviceRegions": sku["serviceRegions"], "unit": info["pricingExpression"]["usageUnit"],
            "price": price, "currencyCode": money["currencyCode"],
        })
    };
    row["skuDescription"] =
        json!(if usage == "Preemptible" { format!("Spot {description}") } else { description.to_owned() });
    let date = info["effectiveTime"].as_str().or(sku["pricing_as_of_time"].as_str());
    match date.map_or(Ok(()), |date| reader.published(line, date)) {
        Ok(()) => records::flat(reader, line, &row),
        Err(refused) => reader.offers.refuse(None, refused),
    }
}

/// The region of a zone: `us-west1-a` is in `us-west1`.
pub fn region_of(name: &str) -> &str {
    match name.rsplit_once('-') {
        Some((region, zone)) if zone.len() == 1 && region.ends_with(|c: char| c.is_ascii_digit()) => region,
        _ => name,
    }
}

/// The component that a SKU's description names. The description decides on spot: some spot SKUs are tagged `OnDemand`.
fn described(description: &str) -> Option<(Component, Part)> {
    let words = words(description.to_lowercase().split(" running in ").next()?);
    let part =
        if words.iter().any(|word| among("spot preemptible", word)) { Part::Spot } else { Part::OnDemand };
    let name: String = words.into_iter().filter(|word| !among(FILLERS, word)).collect();
    let component = SERIES.iter().find_map(|series| match name.strip_prefix(series.sku) {
        Some("core") => Some(Component::Core(series.sku)),
        Some("ram") => Some(Component::Memory(series.sku)),
        _ => among(series.gpu_skus, &name).then_some(Component::Gpu(series)),
    });
    Some((component?, part))
}
