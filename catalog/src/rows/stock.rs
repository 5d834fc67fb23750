//! Works out how many units of a row can be sold.

use engine::limits;

use crate::options::ParseOptions;
use crate::report::FieldError;
use crate::rows::record::ProductRecord;
use crate::values::cell::{CellKind, check_cell, without_text_marker};
use crate::values::field::{check_range, parse_bool, parse_count};
use crate::values::header::{is_among, normalize_header};
use crate::values::message::{self, Message};
use crate::values::number::{self, DecimalSeparator};
use crate::values::text;

const OUT_OF_STOCK: &str = "outofstock soldout discontinued unavailable notavailable";
const NEGATIVE: &str = "a negative count leaves no units on sale";

/// Returns the units for sale, or `None` if the row does not say. A negative number says how many are missing.
pub(crate) fn read(
    record: &ProductRecord<'_>,
    warnings: &mut Vec<Message>,
) -> Result<Option<i64>, FieldError> {
    let units = read_count(record, warnings)?;
    let units = apply_stock_status(record, units, warnings)?;

    if units.is_some() && record.columns.headers.contains_key("tracker") && record.text("tracker").is_none() {
        warnings.push(message::DOUBTFUL_STOCK.after("Shopify does not track this inventory"));
    }
    Ok(units)
}

pub(crate) fn read_expected_sold(record: &ProductRecord<'_>) -> Result<Option<u64>, FieldError> {
    let separator = record.decimal_separator("expected_sold");
    record
        .parse("expected_sold", |text| check_range(number::parse(text, 0, separator)?, 0..=limits::STOCK_MAX))
}

/// Returns the most units that a row with contradictory or ambiguous quantities can mean.
pub(crate) fn read_upper_bound(record: &ProductRecord<'_>) -> Option<i64> {
    if record.check_cells().is_err() || record.columns.location_header("stock").is_some() {
        return None;
    }

    let read = |field| {
        record.parse(field, |text| parse_balance(text, record.decimal_separator(field), record.options))
    };
    let quantities: Result<Vec<_>, _> = ["stock", "on_hand", "on_hand_new"].into_iter().map(read).collect();
    quantities.ok()?.into_iter().max()?
}

/// Adds the counts of two locations. Units that one lacks are not taken from those that the other has.
pub(crate) fn add_locations(first: i64, second: i64) -> i64 {
    if first > 0 || second > 0 { first.max(0) + second.max(0) } else { first + second }
}

fn apply_stock_status(
    record: &ProductRecord<'_>,
    units: Option<i64>,
    warnings: &mut Vec<Message>,
) -> Result<Option<i64>, FieldError> {
    let header = |field| record.columns.headers.get(field).map_or("", |cell| &*cell.text);
    let Some(state) = record.text("in_stock") else { return Ok(units) };
    // Feeds write a URL such as https://schema.org/OutOfStock.
    let word = normalize_header(state.rsplit('/').next().unwrap_or(state));
    if parse_bool(state) == Ok(false) || is_among(&word, OUT_OF_STOCK) {
        if units > Some(0) {
            warnings.push("the stock is 0 because the file marks the product as out of stock".into());
        }
        return Ok(Some(units.unwrap_or(0).min(0)));
    }

    if units.is_none() && state.parse::<u64>().is_ok_and(|count| count > 1) {
        let cause = format!("is {state}, but this column usually says yes or no");
        return Err(("in_stock", message::MAP_OR_IGNORE.about(header("in_stock"), cause)));
    }
    if parse_bool(state).is_err() && !is_among(&word, "instock available") {
        let header = text::abbreviate(header("in_stock"));
        let cause = format!("the stock is sold although the column {header:?} does not say yes or in stock");
        warnings.push(message::DOUBTFUL_STOCK.after(cause));
    }
    Ok(units)
}

/// Accepts a negative number in a count, where skipping its row would leave the old stock on sale.
fn parse_balance(text: &str, separator: DecimalSeparator, options: &ParseOptions) -> Result<i64, Message> {
    let in_parentheses = || text.strip_prefix('(')?.strip_suffix(')');
    let is_number = |digits: &&str| {
        digits.contains(|c: char| c.is_ascii_digit())
            && digits.chars().all(|c| c.is_ascii_digit() || c.is_whitespace() || ".,'’".contains(c))
    };
    let magnitude =
        text.strip_prefix(['-', '−']).or(text.strip_suffix('-')).or_else(in_parentheses).filter(is_number);

    match magnitude.filter(|_| options.sets_stock()) {
        // A fraction or an ambiguous number is below zero however it is read.
        Some(digits) => Ok(-parse_count(digits, separator).unwrap_or(1).cast_signed()),
        None => parse_count(text, separator).map(u64::cast_signed),
    }
}

fn add_up_locations(
    record: &ProductRecord<'_>,
    warnings: &mut Vec<Message>,
) -> Result<Option<i64>, FieldError> {
    let mut total = None;
    for location in record.columns.selling_locations(record.row) {
        let filled = |field| Some((field, location.cell(record.row, field)?));
        let Some((field, cell)) = filled("on_hand_new").or_else(|| filled("stock")) else { continue };
        let separator = match cell.kind {
            CellKind::Number => DecimalSeparator::Fixed('.'),
            _ => record.decimal_separator,
        };
        let units = check_cell(field, cell)
            .and_then(|()| parse_balance(without_text_marker(&cell.text), separator, record.options));
        let place = || format!("at {:?}", text::abbreviate(&location.headers[field].text));
        let units = units.map_err(|error| ("stock", error.with_effect(&place())))?;
        if units < 0 {
            warnings.push(Message::from(NEGATIVE).with_effect(&place()));
        }
        total = Some(add_locations(total.unwrap_or(0), units));
    }
    Ok(total)
}

fn read_count(record: &ProductRecord<'_>, warnings: &mut Vec<Message>) -> Result<Option<i64>, FieldError> {
    let has_locations = record.columns.location_header("stock").is_some();
    let at_locations = if has_locations { add_up_locations(record, warnings)? } else { None };
    let parse = |text: &str, field| match field {
        "committed" | "unavailable" => {
            parse_count(text, record.decimal_separator(field)).map(u64::cast_signed)
        }
        _ => parse_balance(text, record.decimal_separator(field), record.options),
    };
    let count = |field| record.parse(field, |text| parse(text, field));
    let header = |field| record.columns.headers.get(field).map_or("", |cell| &*cell.text);
    let available = if has_locations { at_locations } else { count("stock")? };
    let on_hand = count("on_hand")?;
    let recount = count("on_hand_new")?;
    let committed = count("committed")?;
    let unavailable = count("unavailable")?;

    let lowest = recount.or(available.into_iter().chain(on_hand).min());
    if lowest.is_some_and(i64::is_negative) {
        warnings.push(NEGATIVE.into());
        return Ok(lowest);
    }

    let listed_deduction = committed.unwrap_or(0) + unavailable.unwrap_or(0);
    let deduction = match (available, on_hand) {
        (Some(available), Some(on_hand)) => {
            // A merchant edits one of the two, and the shop calculates the other on import.
            let is_complete = committed.and(unavailable).is_some();
            let total = available + listed_deduction;
            if recount.is_none() && (total > on_hand || (is_complete && total != on_hand)) {
                let cause = format!(
                    "is {available}, but {on_hand} on hand less {listed_deduction} committed or unavailable is not"
                );
                return Err(("stock", message::IGNORE.about(header("stock"), cause)));
            }
            listed_deduction.max(on_hand - available)
        }
        (Some(_), None)
            if listed_deduction > 0 && !normalize_header(header("stock")).contains("available") =>
        {
            let cause =
                format!("may or may not include the {listed_deduction} committed or unavailable units");
            return Err(("stock", message::STOCK_KIND.about(header("stock"), cause)));
        }
        _ => listed_deduction,
    };

    let (field, units) = match (recount, available, on_hand) {
        (Some(units), ..) => ("on_hand_new", units),
        (None, None, Some(units)) => ("on_hand", units),
        _ => return Ok(available),
    };
    if units < deduction && record.options.sets_stock() {
        warnings.push("the stock is 0 because more units are committed or unavailable than on hand".into());
        return Ok(Some(units - deduction));
    }
    let error = || format!("is {units}, but {deduction} units are committed or unavailable; correct it");
    if units < deduction { Err((field, error().into())) } else { Ok(Some(units - deduction)) }
}
