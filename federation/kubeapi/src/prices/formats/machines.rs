//! Rows that price a whole machine: spot price histories, SkyPilot's catalogs, and tables by machine type.

use muster_model::{GpuModel, Location};

use super::format::Outcome;
use super::instances::{self, Machine};
use super::{aws, gcp};
use crate::prices::offers::{Part, Quote, Slot};
use crate::prices::syntax::decimal::NANOS;
use crate::prices::syntax::header::Column;
use crate::prices::syntax::row::{Row, quoted};
use crate::prices::syntax::units;
use crate::prices::{PriceReader, Refused};

/// Reads a row of a table by machine type, or of a spot price history.
pub fn table(reader: &mut PriceReader, row: &Row<'_>) -> Result<Outcome, Refused> {
    if !row.allows(Column::System, &["Linux", "Linux/UNIX", "Linux/UNIX (Amazon VPC)"]) {
        return Ok(Outcome::PassedOver);
    }
    if row.header.has(Column::System) && !row.header.has(Column::OnDemand) {
        return one_price(reader, row, Column::Spot, Part::Spot);
    }
    let Some(machine) = instances::find(&row.cell(Column::Machine)) else { return Ok(Outcome::PassedOver) };
    offer(reader, row, &machine, &price_columns(row))
}

/// Reads a row of a list in which every row has exactly one price.
pub fn one_price(
    reader: &mut PriceReader,
    row: &Row<'_>,
    column: Column,
    part: Part,
) -> Result<Outcome, Refused> {
    let Some(machine) = instances::find(&row.cell(Column::Machine)) else { return Ok(Outcome::PassedOver) };
    if row.number(column) == Ok(None) {
        return Err(row.lacks(column, "write a price such as 12.34"));
    }
    offer(reader, row, &machine, &[(column, part)])
}

/// Reads a row of SkyPilot's `vms.csv` of any cloud.
pub fn skypilot(reader: &mut PriceReader, row: &Row<'_>) -> Result<Outcome, Refused> {
    let (name, accelerator) = (row.cell(Column::Machine), row.cell(Column::Accelerator));
    if name.is_empty() || accelerator.is_empty() {
        return gcp::catalog(reader, row);
    }
    if let Some(machine) = instances::find(&name) {
        return offer(reader, row, &machine, &price_columns(row));
    }
    let Some(gpus) = whole_gpus(row)? else { return Ok(Outcome::PassedOver) };
    // The large clouds list parts of GPUs with a count of 1, so only their known machine types are taken.
    let Some(provider) = reader.given_provider().filter(|name| !units::among("aws gcp azure", name)) else {
        reader.note(format!(
            "unknown machine types with {} are skipped; a smaller cloud's catalog needs --provider",
            quoted(&accelerator)
        ));
        return Ok(Outcome::PassedOver);
    };
    let accelerator = row.text(Column::Accelerator)?.unwrap_or_default();
    let machine = Machine { provider: &provider, model: instances::driver_name(&accelerator), gpus };
    offer(reader, row, &machine, &price_columns(row))
}

/// The number of GPUs of a row; `None` for none or a fraction.
pub fn whole_gpus(row: &Row<'_>) -> Result<Option<u32>, Refused> {
    let count = row.number(Column::Count)?.filter(|count| *count > 0 && count.is_multiple_of(NANOS));
    Ok(count.and_then(|count| u32::try_from(count / NANOS).ok()))
}

/// The price columns of a row with their meaning. A table with one price may say in another column that it is spot.
pub fn price_columns(row: &Row<'_>) -> Vec<(Column, Part)> {
    if !row.header.has(Column::Spot)
        && units::among("spot preemptible", &row.cell(Column::Class).to_lowercase())
    {
        return vec![(Column::OnDemand, Part::Spot)];
    }
    let both = [(Column::OnDemand, Part::OnDemand), (Column::Spot, Part::Spot)];
    both.into_iter().filter(|(column, _)| row.header.has(*column)).collect()
}

/// Whether the name of a price column says that the price is for one GPU.
pub fn is_per_gpu(row: &Row<'_>, column: Column) -> bool {
    row.header.name(column).to_lowercase().contains("gpu")
}

/// Refuses a row whose unit is not one hour.
pub fn check_hourly(row: &Row<'_>) -> Result<(), Refused> {
    if units::is_hourly(&row.cell(Column::Unit)) {
        Ok(())
    } else {
        Err(row.refused(Column::Unit, units::RULE))
    }
}

/// The place of a row; `None` if its region was not asked for.
pub fn place(reader: &mut PriceReader, row: &Row<'_>, provider: &str) -> Result<Option<Location>, Refused> {
    let zone = reader.zone(row)?;
    let of_zone = zone.as_deref().and_then(|zone| match provider {
        "aws" => aws::region_of(zone),
        "gcp" => Some(gcp::region_of(zone)),
        _ => None,
    });
    let region = row.text(Column::Region)?.or(of_zone.map(str::to_owned)).or(reader.options.region.clone());
    let region =
        region.ok_or_else(|| row.lacks(Column::Region, "write the region or site, or give --region"))?;
    if units::among("aws gcp azure", provider) && region.contains(' ') {
        return Err(row.refused(Column::Region, "must be a region's code, such as us-east-1 or eastus"));
    }
    Ok(reader
        .wants(&region)
        .then(|| Location { zone: zone.map(Into::into), ..Location::region(provider, &region) }))
}

fn offer(
    reader: &mut PriceReader,
    row: &Row<'_>,
    machine: &Machine<'_>,
    columns: &[(Column, Part)],
) -> Result<Outcome, Refused> {
    let Some(place) = place(reader, row, machine.provider)? else { return Ok(Outcome::PassedOver) };
    let name = row.text(Column::Machine)?.unwrap_or_default();
    let figure = |&(column, part): &(Column, Part)| {
        check_hourly(row)?;
        let nanos = match row.price(column, if is_per_gpu(row, column) { 1 } else { machine.gpus })? {
            // SkyPilot writes 0 where a cloud has no offer.
            Some(0) if row.header.has(Column::Accelerator) => None,
            Some(0) => {
                return Err(row.refused(column, "is 0; leave the cell empty if the machine is not offered"));
            }
            nanos => nanos,
        };
        let mut figure = reader.figure(row, column, nanos)?;
        figure.source = format!("{}: {name}", figure.source).into();
        Ok((part, figure))
    };
    let quote: Result<Quote, Refused> = columns.iter().map(figure).collect();
    reader.providers.insert(machine.provider.to_owned());
    reader.offer(&Slot::Compute(place, GpuModel::new(machine.model)), Some(&name), quote);
    Ok(Outcome::Read)
}
