//! Warns if the units of a location are sold although its row says that it does not sell them.

use std::collections::HashSet;

use crate::columns::column_map::ColumnMap;
use crate::report::ImportReport;
use crate::rows::parsed_product::{ParsedProduct, Publication};
use crate::rows::record::ProductRecord;
use crate::values::cell::{Cell, Row};
use crate::values::field::parse_bool;
use crate::values::header::{is_among, normalize_header};
use crate::values::{message, text};

const OFF_STATES: &str = "inactive disabled draft archived unpublished unlisted private pending paused hidden \
    unavailable blocked off notselling notforsale";

/// Returns the rows whose units go on sale.
pub(crate) fn selling_rows<'a>(rows: &[(ParsedProduct, &ProductRecord<'a>)]) -> Vec<&'a Row> {
    // A product that all its rows pause sells nothing.
    let published: HashSet<_> = rows
        .iter()
        .filter(|(it, _)| it.publication <= Some(Publication::Published))
        .map(|(it, _)| &it.id)
        .collect();
    let selling = rows.iter().filter(|(it, _)| it.stock > Some(0) && published.contains(&it.id));
    selling.map(|(_, record)| record.row).collect()
}

pub(crate) fn warn_about_unsold(selling_rows: &[&Row], columns: &ColumnMap<'_>, report: &mut ImportReport) {
    if !columns.headers.contains_key("location") {
        return;
    }

    // Each field with the value that means that a location does not sell.
    for (field, off) in [("published", false), ("visibility", false), ("status", false), ("paused", true)] {
        let Some(header) = columns.headers.get(field) else { continue };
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
