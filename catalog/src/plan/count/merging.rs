//! Reads the rows that a count has for one product, and merges them into one number.

use std::collections::BTreeMap;

use api_model::ProductJson;

use crate::plan::recount::Count;
use crate::report::{FieldError, ImportReport, RowError};
use crate::rows::record::ProductRecord;
use crate::rows::stock;
use crate::values::cell::Row;
use crate::values::header::{is_among, normalize_header};
use crate::values::message;

const REPEATED: &str = "repeats the count of an earlier row, so it is not added";
const SUBTOTAL: &str = "this row has the sum of the other bins, so it may be a subtotal and is not added; remove the \
    row, or give its bin a name with a number";
/// The names of a row that stands for all bins.
const TOTALS: &str =
    "total totals subtotal grandtotal sum all gesamt summe zwischensumme alle soustotal totale totaal";

pub(super) struct Merged<'a> {
    pub(super) count: Count,
    /// The rows that add units.
    pub(super) selling_rows: Vec<&'a Row>,
}

/// The first row of each bin of a location, with its units. A row without a bin stands for the whole location.
type Bins = BTreeMap<Option<String>, (usize, i64)>;

/// Adds up the rows of different locations and bins. If other rows disagree, they are rejected, and their sum is only an
/// upper bound. Returns `None` if a row is unreadable, because a part would be a wrong stock.
pub(super) fn merge_rows<'a>(
    product: &ProductJson,
    records: &[&ProductRecord<'a>],
    report: &mut ImportReport,
) -> Option<Merged<'a>> {
    let earlier_errors = report.invalid.len();
    let rows = Vec::from_iter(
        records.iter().filter_map(|record| Some((record, read_row(product, record, report)?))),
    );
    let bounded_rows = rows.iter().filter(|(_, count)| count.is_upper_bound).count();
    if report.invalid.len() > earlier_errors + bounded_rows {
        return None;
    }
    let Some(&(_, first)) = rows.first() else {
        // Some systems leave the cell empty for 0, so skipping the row could leave the old stock on sale.
        let cause = "the row has no quantity; fill it in, or remove the row";
        report.reject_count(records[0].row.number, &product.id, ("stock", cause.into()));
        return None;
    };

    let mut conflicts = Vec::<(usize, FieldError)>::new();
    let mut locations = BTreeMap::<_, Bins>::new();
    let mut selling_rows = Vec::new();
    for (record, count) in &rows {
        let row = record.row.number;
        let place =
            |field| record.text(field).filter(|it| it.contains(char::is_alphanumeric)).map(str::to_lowercase);
        let bins = locations.entry(place("location")).or_default();
        let bin = place("bin").filter(|name| !is_among(&normalize_header(name), TOTALS));
        let (first_row, first_units) = *bins.entry(bin).or_insert((row, count.units));

        if count.units != first_units {
            let cause = format!("this row has {} units, but row {first_row} has {first_units}", count.units);
            conflicts.push((row, ("stock", message::BINS.after(cause))));
        } else if count.expected_sold != first.expected_sold {
            conflicts.push((row, ("expected_sold", "its rows differ; make them equal".into())));
        } else if count.units > 0 && row == first_row {
            selling_rows.push(record.row);
        } else if count.units > 0 {
            report.warn(row, message::BINS.after(REPEATED));
        }
    }

    for bins in locations.values_mut() {
        if let Some(row) = take_subtotal(bins) {
            report.reject(row, ("stock", SUBTOTAL.into()));
        }
    }

    let at_locations = locations.into_values().map(|bins| add_bins(bins, &mut conflicts));
    let mut count = Count { units: at_locations.fold(0, stock::add_locations), ..first };
    if !conflicts.is_empty() || bounded_rows > 0 {
        count = Count {
            units: rows.iter().map(|(_, count)| count.units).fold(0, stock::add_locations),
            expected_sold: rows.iter().filter_map(|(_, count)| count.expected_sold).max(),
            is_upper_bound: true,
            ..first
        };
    }
    for (row, (field, message)) in conflicts {
        let effect = format!("{} is not counted, and keeps no more than the sum of its rows", product.id);
        report.reject(row, (field, message.with_effect(&effect)));
    }
    Some(Merged { count, selling_rows })
}

/// Removes a bin that may be a subtotal in any language, and returns its row. A code such as `C` or `A-3` is a real bin,
/// which can have that sum by chance.
fn take_subtotal(bins: &mut Bins) -> Option<usize> {
    let sum: i64 = bins.values().map(|(_, units)| units).sum();
    let is_word = |name: &String| name.len() > 2 && !name.contains(char::is_numeric);
    let (name, _) =
        bins.iter().find(|(name, (_, units))| 2 * units == sum && name.as_ref().is_some_and(is_word))?;

    let stocked_bins = bins.values().filter(|(_, units)| *units > 0).count();
    let name = name.clone();
    (stocked_bins > 2 && !bins.contains_key(&None)).then(|| bins.remove(&name))?.map(|(row, _)| row)
}

/// A negative bin has had more units booked out than in, so they are missing from another.
fn add_bins(mut bins: Bins, conflicts: &mut Vec<(usize, FieldError)>) -> i64 {
    let whole = bins.remove(&None);
    let sum = bins.values().map(|(_, units)| units).sum();
    let Some((row, units)) = whole else { return sum };

    if !bins.is_empty() && units != sum {
        let cause = format!(
            "this row has {units} units and no bin, but the bins have {sum}; name its bin, or remove it"
        );
        conflicts.push((row, ("stock", cause.into())));
    }
    units
}

/// Returns `None` if the row has no quantity. A rejected row gives an upper bound if it has one.
fn read_row(product: &ProductJson, record: &ProductRecord<'_>, report: &mut ImportReport) -> Option<Count> {
    let row = record.row.number;
    if let Some(cause) = &record.row.parse_error {
        let message = format!("{} is not counted: {cause}", product.id).into();
        report.invalid.push(RowError { row, column: None, message, code: None });
        return None;
    }

    let has_sold_column = record.columns.headers.contains_key("expected_sold");
    let mut warnings = Vec::new();
    let mut read = || -> Result<_, FieldError> {
        record.check_cells()?;
        let expected_sold = stock::read_expected_sold(record)?;
        Ok(stock::read(record, &mut warnings)?.map(|units| Count {
            units,
            expected_sold,
            has_sold_column,
            is_upper_bound: false,
        }))
    };
    let count = read();

    for warning in warnings {
        report.warn(row, warning);
    }
    count.unwrap_or_else(|error| {
        report.reject_count(row, &product.id, error);
        let units = stock::read_upper_bound(record)?;
        let expected_sold = stock::read_expected_sold(record).ok().flatten();
        Some(Count { units, expected_sold, has_sold_column, is_upper_bound: true })
    })
}
