//! Warns if the units of a location are sold although its row says that it does not sell them.

use std::collections::HashSet;

use crate::columns::column_map::ColumnMap;
use crate::report::ImportReport;
use crate::rows::parsed_product::ParsedProduct;
use crate::rows::record::ProductRecord;
use crate::values::cell::{Cell, Row, Sheet, values};
use crate::values::field::parse_bool;
use crate::values::header::{is_among, normalize_header};
use crate::values::{message, text};

/// Parts of the headers under which no means that a location does not sell.
const SELLING_WORDS: &str = "sell forsale salable saleable online enabled active available fulfil publish visib status \
    verkauf aktiv";
/// The same for yes.
const BLOCKING_WORDS: &str = "inactive disabled unavailable unsellable nonsell notsell notforsale paused archived hidden \
    blocked exclude gesperrt inaktiv";
const OFF_STATES: &str = "inactive disabled draft archived unpublished unlisted private pending paused hidden \
    unavailable blocked off notselling notforsale";
/// Each column is looked up in all rows.
const FLAG_COLUMNS_MAX: usize = 20;

/// Returns the rows whose units go on sale.
pub(crate) fn selling_rows<'a>(rows: &[(ParsedProduct, &ProductRecord<'a>)]) -> Vec<&'a Row> {
    // A product that all its rows pause sells nothing.
    let published: HashSet<_> =
        rows.iter().filter(|(it, _)| it.paused != Some(true)).map(|(it, _)| &it.id).collect();
    let selling = rows.iter().filter(|(it, _)| it.stock > Some(0) && published.contains(&it.id));
    selling.map(|(_, record)| record.row).collect()
}

pub(crate) fn warn_about_unsold(
    selling_rows: &[&Row],
    sheet: &Sheet,
    columns: &ColumnMap<'_>,
    report: &mut ImportReport,
) {
    if !columns.headers.contains_key("location") {
        return;
    }
    let flags = sheet.header.cells.iter().filter_map(|header| Some((header, off_value(header, columns)?)));

    for (header, off) in flags.take(FLAG_COLUMNS_MAX).filter(|(header, _)| !has_counts(sheet, header)) {
        let is_off = |cell: &Cell| {
            parse_bool(&cell.text) == Ok(off) || is_among(&normalize_header(&cell.text), OFF_STATES)
        };
        let name = text::abbreviate(&header.text);
        let cause = format!(
            "the units of this location are added, although the column {name:?} marks it as not selling"
        );
        for row in selling_rows {
            if row.cell(header.column).is_some_and(is_off) {
                report.warn(row.number, message::UNSOLD_LOCATION.after(cause.clone()));
            }
        }
    }
}

/// Returns the value with which the column would say that a location does not sell.
fn off_value(header: &Cell, columns: &ColumnMap<'_>) -> Option<bool> {
    let name = normalize_header(&header.text);
    let mentions = |words: &str| words.split(' ').any(|word| name.contains(word));
    match columns.field_of(header.column).as_deref() {
        Some("published" | "visibility" | "status") => Some(false),
        Some("paused") => Some(true),
        Some(_) => None,
        None if columns.named_columns.contains(&header.column) => None,
        None if mentions(BLOCKING_WORDS) => Some(true),
        // `Continue selling when out of stock` is about backorders.
        None => (mentions(SELLING_WORDS) && !mentions("outofstock oversell seller")).then_some(false),
    }
}

/// Among other numbers, 0 does not mean no.
fn has_counts(sheet: &Sheet, header: &Cell) -> bool {
    values(sheet, header).any(|text| text.parse::<f64>().is_ok_and(|number| number > 1.0))
}
