//! AWS's price list of EC2, as CSV and JSON, and the names of AWS's zones.

use serde_json::{Value, json};

use super::format::Outcome;
use super::{instances, machines, records};
use crate::prices::offers::Part;
use crate::prices::syntax::header::Column;
use crate::prices::syntax::row::{Row, printable};
use crate::prices::{PriceReader, Refused};

/// The list has dozens of rows for a machine type. These values mark plain Linux on demand: column, JSON field, value.
const PLAIN: [(Column, &str, &str); 7] = [
    (Column::Term, "termType", "OnDemand"),
    (Column::System, "operatingSystem", "Linux"),
    (Column::Tenancy, "tenancy", "Shared"),
    (Column::Capacity, "capacitystatus", "Used"),
    (Column::Software, "preInstalledSw", "NA"),
    (Column::Market, "marketoption", "OnDemand"),
    (Column::License, "licenseModel", "No License required"),
];
/// Products that are kept until their terms are read.
const PRODUCTS_MAX: usize = 20_000;

/// Reads a row of the price list. The list gives $0 for machines that cannot be rented on demand.
pub fn list(reader: &mut PriceReader, row: &Row<'_>) -> Result<Outcome, Refused> {
    let is_plain = PLAIN.iter().all(|(column, _, value)| row.allows(*column, &[value]));
    if !is_plain
        || row.cell(Column::LocationType).contains("Outposts")
        || row.number(Column::OnDemand) == Ok(Some(0))
    {
        return Ok(Outcome::PassedOver);
    }
    machines::one_price(reader, row, Column::OnDemand, Part::OnDemand)
}

/// Reads a zone of `aws ec2 describe-availability-zones`.
pub fn zone(reader: &mut PriceReader, row: &Row<'_>) -> Result<Outcome, Refused> {
    reader.providers.insert("aws".to_owned());
    reader.zone(row).map(|_| Outcome::Read)
}

/// Keeps a product with GPUs until its terms are read.
pub fn remember(reader: &mut PriceReader, line: usize, sku: String, product: &Value) {
    match essentials(product) {
        None => reader.offers.passed_over += 1,
        Some(_) if reader.file.products.len() >= PRODUCTS_MAX || sku.len() > 64 => {
            let reason = format!(
                "a list has at most {PRODUCTS_MAX} products with GPUs, with SKUs of at most 64 characters"
            );
            reader.offers.refuse(None, reader.refusal(line, "products", reason));
        }
        Some(product) => drop(reader.file.products.insert(sku, product)),
    }
}

/// Reads the on-demand terms of a product.
pub fn terms(reader: &mut PriceReader, line: usize, product: &Value, terms: &Value) {
    fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
        value.as_object().into_iter().flatten()
    }
    for (_, dimension) in entries(terms).flat_map(|(_, term)| entries(&term["priceDimensions"])) {
        let price = entries(&dimension["pricePerUnit"]).max_by_key(|(currency, _)| *currency == "USD");
        let (currency, price) = price.unzip();
        let mut row = product.clone();
        (row["unit"], row["currency"], row["pricePerUnit"]) =
            (dimension["unit"].clone(), json!(currency), json!(price));
        records::flat(reader, line, &row);
    }
}

/// Reads a record of `aws pricing get-products`.
pub fn product_with_terms(reader: &mut PriceReader, line: usize, record: &Value) {
    let dated = record["publicationDate"].as_str().map_or(Ok(()), |date| reader.published(line, date));
    match (essentials(&record["product"]), dated) {
        (None, _) => reader.offers.passed_over += 1,
        (Some(product), Ok(())) => terms(reader, line, &product, &record["terms"]["OnDemand"]),
        (Some(_), Err(refused)) => reader.offers.refuse(None, refused),
    }
}

/// The region of a zone name: `us-east-1a` and the local zone `us-east-1-atl-2a` are in `us-east-1`.
pub fn region_of(zone: &str) -> Option<&str> {
    let digit = zone.find(|c: char| c.is_ascii_digit())?;
    zone[..digit].ends_with('-').then(|| &zone[..=digit])
}

/// The fields of a product that its price needs; `None` unless it is a plain Linux machine with GPUs.
fn essentials(product: &Value) -> Option<Value> {
    let field = |name: &str| product["attributes"][name].as_str().map(printable);
    instances::find(&field("instanceType")?)?;
    let is_plain =
        PLAIN.iter().all(|(_, name, value)| field(name).is_none_or(|text| text.eq_ignore_ascii_case(value)));
    is_plain.then(|| {
        json!({
            "termType": "OnDemand", "instanceType": field("instanceType"),
            "regionCode": field("regionCode").or(field("location")), "locationType": field("locationType"),
        })
    })
}
