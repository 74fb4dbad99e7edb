//! JSON records as rows: nested records are flattened, and the fields are then read like the columns of a table.

use std::sync::Arc;

use csv::ByteRecord;
use serde_json::{Value, json};

use super::{Format, KNOWN, aws, custom, gcp, instances};
use crate::prices::syntax::header::{Column, Header};
use crate::prices::syntax::row::{Notation, Row, quoted};
use crate::prices::syntax::units;
use crate::prices::{DecimalMark, PriceReader};

/// Reads a record of any format that starts at this line.
pub fn read(reader: &mut PriceReader, line: usize, record: &Value) {
    let has = |field: &str| record.get(field).is_some();
    let machine =
        record["armSkuName"].as_str().or(record["InstanceType"].as_str().filter(|_| has("Timestamp")));
    if machine.is_some_and(|name| instances::find(name).is_none()) {
        // Most records of a cloud's list end here, before their fields are looked up.
        reader.offers.passed_over += 1;
    } else if has("product") && has("terms") {
        aws::product_with_terms(reader, line, record);
    } else if has("pricingInfo") || has("list_price") && has("sku") {
        gcp::record(reader, line, record);
    } else if has("CPU") && has("RAM") {
        custom::opencost_config(reader, line, record);
    } else if record["from"].is_object() {
        let mut route = record.clone();
        for end in ["from", "to"] {
            route[format!("{end}Provider")] = record[end]["provider"].clone();
            route[format!("{end}Region")] = record[end]["region"].clone();
        }
        flat(reader, line, &route);
    } else if has("name") && has("id") && record.as_object().is_some_and(|fields| fields.len() == 2) {
        flat(reader, line, &json!({"zone": record["name"], "zoneId": record["id"]}));
    } else {
        flat(reader, line, record);
    }
}

/// Reads a record whose fields are the columns of a known format.
pub fn flat(reader: &mut PriceReader, line: usize, record: &Value) {
    let fields = || record.as_object().into_iter().flatten();
    let header = Header::new(fields().map(|(name, _)| name.clone()).collect());
    let cells: ByteRecord = fields().map(|(_, value)| text(value)).collect();
    let notation = Notation { decimal: Some(DecimalMark::Point), ..reader.options.notation };
    let row = Row { file: &Arc::clone(&reader.file.name), line, header: &header, cells: &cells, notation };
    let foreign =
        [Column::OnDemand, Column::Spot].into_iter().find(|column| units::is_foreign(header.name(*column)));
    match (Format::of(&header), foreign) {
        (Some(format), None) => format.read(reader, &row),
        (Some(_), Some(column)) => reader.offers.refuse(None, row.refused(column, units::RULE)),
        (None, _) => {
            let reason =
                format!("the fields {} are not a known price; {KNOWN}", quoted(&header.names.join(",")));
            reader.offers.refuse(None, reader.refusal(line, "record", reason));
        }
    }
}

/// A JSON value as the text of a cell.
pub fn text(value: &Value) -> String {
    match value {
        Value::Null => String::new(),
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}
