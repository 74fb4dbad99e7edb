//! Rows that price one GPU: custom tables, the entries of a `PriceBook`, and OpenCost's custom pricing.

use muster_model::GpuModel;
use serde_json::{Value, json};

use super::format::Outcome;
use super::{machines, records};
use crate::prices::offers::{Part, Quote, Slot};
use crate::prices::syntax::decimal::{self, NANOS};
use crate::prices::syntax::header::Column;
use crate::prices::syntax::row::Row;
use crate::prices::syntax::units;
use crate::prices::{DecimalMark, PriceReader, Refused};

/// OpenCost's file has no unit. A higher GPU price than this is taken for a monthly one.
const OPENCOST_HOURLY_MAX: u64 = 100 * NANOS;

/// Reads a row of a custom table.
pub fn table(reader: &mut PriceReader, row: &Row<'_>) -> Result<Outcome, Refused> {
    let given = || reader.given_provider().filter(|_| !row.header.has(Column::Provider));
    let provider = row.text(Column::Provider)?.or_else(given);
    let advice = "write onprem or a cloud's name; --provider stands in for a missing column";
    offer(reader, row, &provider.ok_or_else(|| row.lacks(Column::Provider, advice))?, Column::Model)
}

/// Reads a row of OpenCost's CSV: a GPU by its product name, or a Node by its machine type.
pub fn opencost(reader: &mut PriceReader, row: &Row<'_>) -> Result<Outcome, Refused> {
    let provider = reader.given_provider().unwrap_or_else(|| "onprem".to_owned());
    match row.cell(Column::Asset).to_lowercase().as_str() {
        "gpu" => offer(reader, row, &provider, Column::AssetId),
        "gpulabel" if row.cell(Column::AssetField).ends_with("product") => {
            offer(reader, row, &provider, Column::AssetId)
        }
        "node" => machines::one_price(reader, row, Column::OnDemand, Part::OnDemand),
        _ => Ok(Outcome::PassedOver),
    }
}

/// Reads OpenCost's `default.json`, which has one GPU price and names neither model nor site.
pub fn opencost_config(reader: &mut PriceReader, line: usize, config: &Value) {
    let amount = |field: &str| decimal::parse(&records::text(&config[field]), Some(DecimalMark::Point));
    let fault = match amount("GPU") {
        Err(reason) => Some(reason),
        Ok(nanos) if nanos == 0 || nanos > OPENCOST_HOURLY_MAX => {
            Some("is not a price per hour; divide a monthly price by 730".to_owned())
        }
        Ok(_) if reader.options.gpu_models.is_empty() || reader.options.region.is_none() => {
            Some("is OpenCost's price for any GPU at any site; name them, as in --region berlin --gpu-model NVIDIA-L4".to_owned())
        }
        Ok(_) => None,
    };
    if let Some(fault) = fault {
        let value = crate::prices::syntax::row::quoted(&records::text(&config["GPU"]));
        return reader.offers.refuse(None, reader.refusal(line, "GPU", format!("{value} {fault}")));
    }
    reader.note("OpenCost's prices for CPU and RAM are not added to the GPU price".to_owned());
    let provider = reader.given_provider().unwrap_or_else(|| "onprem".to_owned());
    for model in reader.options.gpu_models.clone() {
        let mut row = json!({"provider": provider, "gpuModel": model, "onDemand": config["GPU"], "currencyCode": config["currencyCode"]});
        if let Some(spot) = config.get("spotGPU").filter(|_| amount("spotGPU") != Ok(0)) {
            row["spotGPU"] = spot.clone();
        }
        records::flat(reader, line, &row);
    }
}

fn offer(reader: &mut PriceReader, row: &Row<'_>, provider: &str, model: Column) -> Result<Outcome, Refused> {
    let Some(place) = machines::place(reader, row, provider)? else { return Ok(Outcome::PassedOver) };
    let name = row.text(model)?.ok_or_else(|| row.lacks(model, "write a model such as NVIDIA-L4"))?;
    let quote = quote(reader, row);
    reader.providers.insert("own".to_owned());
    // Node labels have dashes where nvidia-smi prints blanks.
    reader.offer(&Slot::Compute(place, GpuModel::new(name.replace(' ', "-"))), None, quote);
    Ok(Outcome::Read)
}

fn quote(reader: &mut PriceReader, row: &Row<'_>) -> Result<Quote, Refused> {
    machines::check_hourly(row)?;
    let (mut quote, columns) = (Quote::new(), machines::price_columns(row));
    for &(column, part) in &columns {
        check_per_gpu(row, column)?;
        quote.insert(part, reader.figure(row, column, row.price(column, 1)?)?);
    }
    if row.header.has(Column::OnDemand) && quote.values().all(|figure| figure.nanos.is_none()) {
        return Err(row.lacks(Column::OnDemand, "write a price such as 12.34"));
    }
    // A book writes the rate as a quantity, such as `50m`.
    let rate = row.number(Column::Interruptions).or_else(|refused| {
        let cell = row.cell(Column::Interruptions);
        crate::kinds::quantity::nano(&cell)
            .ok()
            .filter(|_| cell.ends_with(['m', 'u']))
            .map(Some)
            .ok_or(refused)
    });
    if let Some(rate) = rate? {
        quote.insert(Part::Interruptions, reader.figure(row, Column::Interruptions, Some(rate))?);
    }
    Ok(quote)
}

/// A column `Price` beside a number of GPUs or a machine type may be for one GPU or for all of them.
fn check_per_gpu(row: &Row<'_>, column: Column) -> Result<(), Refused> {
    let is_own_name = units::among("ondemand spot", &units::words(row.header.name(column)).concat());
    if is_own_name || machines::is_per_gpu(row, column) || row.header.has(Column::Asset) {
        return Ok(());
    }
    let of_machine = super::instances::find(&row.cell(Column::Machine)).map(|machine| machine.gpus);
    match machines::whole_gpus(row)?.or(of_machine) {
        Some(gpus @ 2..) => {
            Err(row.refused(column, &format!("can be the price of one GPU or of all {gpus}; add \"per GPU\" to the header and give that price")))
        }
        _ => Ok(()),
    }
}
