//! Reads a product table from JSON Lines or one JSON array. Each object is a row, and its keys are columns.

use std::collections::HashMap;

use api_model::PriceJson;
use serde::Deserialize;
use serde_json::{Map, Value};

use super::builder::{COLUMNS_MAX, SheetBuilder, is_padding};
use crate::options::SizeLimits;
use crate::report::Error;
use crate::values::cell::{Cell, CellKind, Row, Sheet};
use crate::values::money;

type JsonObject = Map<String, Value>;

pub(super) fn read_sheet(text: &str, limits: SizeLimits) -> Result<Sheet, Error> {
    let mut builder = SheetBuilder::new(limits);
    let mut column_by_key = HashMap::new();
    if text.trim_start().starts_with('[') {
        check_value_count(text, limits)?;
        let objects: Vec<JsonObject> = serde_json::from_str(text)
            .map_err(|error| Error::Unreadable(format!("invalid JSON: {error}").into()))?;
        (1..)
            .zip(objects)
            .try_for_each(|(number, object)| add_row(&mut builder, &mut column_by_key, number, object))?;
    } else {
        let lines = text
            .split(if text.contains('\n') { '\n' } else { '\r' })
            .map(|line| line.trim_matches(is_padding));
        for (number, line) in (1..).zip(lines).filter(|(_, line)| !line.is_empty()) {
            check_value_count(line, limits)?;
            match serde_json::from_str(line) {
                Ok(object) => add_row(&mut builder, &mut column_by_key, number, object)?,
                Err(error) => {
                    let message =
                        format!("invalid JSON at character {}; write one object per line", error.column());
                    builder.get_or_add_row(number)?.parse_error = Some(message);
                }
            }
        }
    }
    if column_by_key.is_empty() {
        return Err(Error::Unreadable("no line is a valid JSON object; write one object per line".into()));
    }

    // Only in the API's own products are these keys known to be about the sale page.
    for (key, header) in [("article", "article_title"), ("position", "page_position")] {
        if column_by_key.contains_key("requires_code") && !column_by_key.contains_key(header) {
            let column = column_by_key.remove(key);
            column_by_key.extend(column.map(|column| (header.to_owned(), column)));
        }
    }

    let mut cells: Vec<_> = column_by_key
        .into_iter()
        .map(|(key, column)| Cell { column, kind: CellKind::Text, text: key.into() })
        .collect();
    cells.sort_by_key(|cell| cell.column);
    Ok(Sheet { header: Row { cells, ..Row::default() }, rows: builder.rows, is_json: true })
}

/// Rejects a JSON document that has too many values. The count is estimated without parsing, because a parsed
/// document can take a hundred times its text's size in memory. Objects and arrays count extra, because they
/// take several times as much memory as a plain value.
fn check_value_count(document: &str, limits: SizeLimits) -> Result<(), Error> {
    let weights = document.bytes().map(|byte| match byte {
        b'{' | b'[' => 8,
        b',' => 1,
        _ => 0,
    });
    if weights.sum::<usize>() > 2 * limits.cell_count_max { Err(Error::TooLarge(limits)) } else { Ok(()) }
}

fn add_row(
    builder: &mut SheetBuilder,
    column_by_key: &mut HashMap<String, usize>,
    row_number: usize,
    mut object: JsonObject,
) -> Result<(), Error> {
    // `price` may be an object as in the HTTP API, whose `amount` is an integer in minor units. Tools such as
    // pandas write that integer as `1999.0`, so convert it back.
    if let Some(amount) = object.get_mut("price").and_then(|price| price.get_mut("amount"))
        && let Some(Ok(integer_amount)) = amount.to_string().strip_suffix(".0").map(str::parse::<u64>)
    {
        *amount = integer_amount.into();
    }
    let price = object.get("price").and_then(|price| PriceJson::deserialize(price).ok());
    if let Some(price) = &price {
        object.insert("currency".to_owned(), price.currency.clone().into());
    }

    for (key, value) in object {
        let (kind, text) = match (value, &price) {
            (_, Some(price)) if key == "price" => {
                (CellKind::Number, money::format_major_units(price.amount, &price.currency))
            }
            (Value::Null, _) => (CellKind::Null, String::new()),
            (Value::Number(number), _) => (CellKind::Number, number.to_string()),
            (Value::String(text), _) => (CellKind::Text, text),
            (other, _) => (CellKind::Text, other.to_string()),
        };

        let next_column = column_by_key.len();
        if next_column > COLUMNS_MAX {
            return Err(Error::Unreadable(
                format!("the file has more than {COLUMNS_MAX} different keys; remove unused ones").into(),
            ));
        }
        builder.push_cell(row_number, *column_by_key.entry(key).or_insert(next_column), kind, &text)?;
    }
    Ok(())
}
