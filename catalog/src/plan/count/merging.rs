//! Reads the rows that a count has for one product, and merges them into one number.

use std::collections::HashMap;

use api_model::ProductJson;

use crate::plan::recount::Count;
use crate::report::{FieldError, ImportReport, RowError};
use crate::rows::record::ProductRecord;
use crate::rows::stock;
use crate::values::cell::Row;

const REPEATED: &str =
    "repeats the count of an earlier row, so it is not added; if the rows are lots, add them up in one";

pub(super) struct Merged<'a> {
    pub(super) count: Count,
    /// The rows that add units.
    pub(super) selling_rows: Vec<&'a Row>,
}

/// Adds up the rows of different locations. Those of one location must agree. Returns `None` if any row is rejected,
/// because a part would be a wrong stock.
pub(super) fn merge_rows<'a>(
    product: &ProductJson,
    records: &[&ProductRecord<'a>],
    report: &mut ImportReport,
) -> Option<Merged<'a>> {
    let earlier_errors = report.invalid.len();
    let mut merged = None::<Merged<'a>>;
    let mut first_rows = HashMap::new();
    for record in records {
        let row = record.row.number;
        let Some(count) = read_row(product, record, report) else { continue };

        let (first_row, first_count) = *first_rows.entry(record.text("location")).or_insert((row, count));
        let total =
            merged.get_or_insert(Merged { count: Count { units: 0, ..count }, selling_rows: Vec::new() });
        if count.units != first_count.units {
            let cause = format!(
                "this row has {} units, but row {first_row} has {}; keep one row with all its units",
                count.units, first_count.units
            );
            report.reject_count(row, &product.id, ("stock", cause.into()));
        } else if count.expected_sold != total.count.expected_sold {
            report.reject_count(
                row,
                &product.id,
                ("expected_sold", "its rows differ; make them equal".into()),
            );
        } else if row == first_row {
            total.count.units = stock::add_locations(total.count.units, count.units);
            total.selling_rows.extend((count.units > 0).then_some(record.row));
        } else if count.units > 0 {
            report.warn(row, REPEATED);
        }
    }

    if report.invalid.len() > earlier_errors {
        return None;
    }
    if merged.is_none() {
        // Some systems leave the cell empty for 0, so skipping the row could leave the old stock on sale.
        let cause = "the row has no quantity; fill it in, or remove the row";
        report.reject_count(records[0].row.number, &product.id, ("stock", cause.into()));
    }
    merged
}

/// Returns `None` if the row has no quantity, or is rejected.
fn read_row(product: &ProductJson, record: &ProductRecord<'_>, report: &mut ImportReport) -> Option<Count> {
    let row = record.row.number;
    if let Some(cause) = &record.row.parse_error {
        let message = format!("{} is not counted: {cause}", product.id).into();
        report.invalid.push(RowError { row, column: None, message, code: None });
        return None;
    }

    let mut warnings = Vec::new();
    let mut read = || -> Result<_, FieldError> {
        record.check_cells(&mut warnings)?;
        let expected_sold = stock::read_expected_sold(record)?;
        Ok(stock::read(record, &mut warnings)?.map(|units| Count { units, expected_sold }))
    };
    let count = read();

    for warning in warnings {
        report.warn(row, warning);
    }
    count.unwrap_or_else(|error| {
        report.reject_count(row, &product.id, error);
        None
    })
}
