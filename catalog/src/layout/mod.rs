//! Turns the rows of a sheet into items, following the conventions of the shop that exported it.

mod columns;
mod shops;

use std::collections::HashMap;

use columns::Columns;
pub(crate) use columns::detect;
use jiff::Timestamp;
use serde::Serialize;

use crate::item::Item;
use crate::number::{self, Separator};
use crate::report::FieldError;
use crate::sheet::{Kind, Row, Sheet};
use crate::{EXPANDED_BYTES_MAX, Error, Issue, Options, Report, money};

/// The set of columns and conventions that a file uses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Layout {
    /// One product per row, with the API's field names.
    #[default]
    Plain,
    /// Shopify's product CSV, with its old or current headers.
    Shopify,
    /// The CSV of WooCommerce's built-in exporter.
    WooCommerce,
    /// Vendure's product CSV.
    Vendure,
}

/// Fields that a variant takes from its article's row if its own cell is empty.
const INHERITED: [&str; 11] = [
    "name",
    "description",
    "summary",
    "image_url",
    "currency",
    "payment",
    "opens_at",
    "closes_at",
    "hold_seconds",
    "max_per_buyer",
    "max_per_buyer_in_group",
];

/// A row, accessed by field name.
#[derive(Clone, Copy)]
pub(crate) struct Record<'a> {
    pub(crate) row: &'a Row,
    pub(crate) options: &'a Options,
    pub(crate) layout: Layout,
    article: Option<&'a Row>,
    columns: &'a Columns<'a>,
    separator: Separator,
}

impl<'a> Record<'a> {
    /// The row that describes this variant's article, or this row if there is none.
    pub(crate) fn article(&self) -> Record<'a> {
        Record { row: self.article.unwrap_or(self.row), ..*self }
    }

    fn source(&self, field: &str) -> &'a Row {
        self.article
            .filter(|_| INHERITED.contains(&field) && self.columns.text(self.row, field).is_none())
            .unwrap_or(self.row)
    }

    pub(crate) fn text(&self, field: &str) -> Option<&'a str> {
        self.columns.text(self.source(field), field)
    }

    pub(crate) fn kind(&self, field: &str) -> Option<Kind> {
        self.columns.cell(self.source(field), field).map(|cell| cell.kind)
    }

    /// Parses a field if it has a value.
    pub(crate) fn parse<T, E: ToString>(
        &self,
        field: &'static str,
        parse: impl FnOnce(&'a str) -> Result<T, E>,
    ) -> Result<Option<T>, FieldError> {
        self.text(field).map(parse).transpose().map_err(|error| (field, error.to_string()))
    }

    pub(crate) fn separator(&self, field: &str) -> Separator {
        if self.kind(field) == Some(Kind::Number) { Separator::Fixed('.') } else { self.separator }
    }

    /// The unit in a header such as `Price (EUR)`, or an empty string.
    pub(crate) fn unit(&self, field: &str) -> &'a str {
        self.columns.headers.get(field).map_or("", |header| columns::split_suffix(&header.text).1)
    }

    /// The keys and values of the `metadata.KEY` columns.
    pub(crate) fn metadata(&self) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.row
            .cells
            .iter()
            .filter_map(|cell| Some((*self.columns.metadata.get(&cell.column)?, &*cell.text)))
    }

    fn check_formulas(&self) -> Result<(), FieldError> {
        // CSV has no cell types, so there a failed formula is recognized by its text.
        const ERRORS: [&str; 5] = ["#N/A", "#REF!", "#VALUE!", "#NAME?", "#DIV/0!"];
        for &field in self.columns.headers.keys() {
            if let Some(cell) = self.columns.cell(self.source(field), field)
                && (cell.kind == Kind::Error || ERRORS.contains(&&*cell.text))
            {
                return Err((
                    field,
                    format!(
                        "the formula has no result ({}); fix or recalculate it and save the file",
                        cell.text
                    ),
                ));
            }
        }
        Ok(())
    }
}

/// Returns the valid items, and records all other rows in `report`.
pub(crate) fn read(
    sheet: &Sheet,
    options: &Options,
    now: Timestamp,
    report: &mut Report,
) -> Result<Vec<Item>, Error> {
    let columns = &Columns::new(sheet, report)?;
    let layout = report.layout;
    let prices =
        sheet.rows.iter().filter_map(|row| columns.cell(row, "price")).filter(|cell| cell.kind == Kind::Text);
    let separator = options
        .decimal_separator
        .map_or_else(|| number::infer(prices.map(|cell| money::split(&cell.text).0)), Separator::Fixed);
    let mut records: Vec<_> = sheet
        .rows
        .iter()
        .map(|row| Record { row, options, layout, article: None, columns, separator })
        .collect();
    shops::link_articles(&mut records);
    check_inherited_size(&records)?;

    // Invalid rows count too: fixing one must not change which product a SKU refers to.
    let mut rows_by_sku: HashMap<&str, Vec<usize>> = HashMap::new();
    for record in records.iter().filter(|record| !shops::is_parent(record)) {
        if let Some(sku) = record.text("sku") {
            rows_by_sku.entry(sku).or_default().push(record.row.number);
        }
    }
    let mut items = Vec::new();
    for record in &records {
        let row = record.row.number;
        let article = record.article().row;
        let inherited = || {
            article
                .defect
                .as_ref()
                .map(|_| format!("the article's row {} is malformed; fix it first", article.number))
        };
        if let Some(message) = record.row.defect.clone().or_else(inherited) {
            report.invalid.push(Issue { row, column: None, message });
            continue;
        }
        match record.check_formulas().and_then(|()| shops::item(record, now, report)) {
            Ok(Some(item)) => match record.text("sku").map(|sku| (sku, &rows_by_sku[sku])) {
                Some((sku, rows)) if rows.len() > 1 => {
                    let message = format!(
                        "the SKU {sku:?} is repeated ({} rows, first in row {}); make it unique",
                        rows.len(),
                        rows[0]
                    );
                    report.reject(row, ("sku", message));
                }
                _ => items.push(item),
            },
            Ok(None) => {}
            Err(error) => report.reject(row, error),
        }
    }
    Ok(items)
}

/// Every variant gets a copy of its article's text.
fn check_inherited_size(records: &[Record<'_>]) -> Result<(), Error> {
    let mut cells = records.iter().filter_map(|record| record.article).flat_map(|row| &row.cells);
    cells
        .try_fold(EXPANDED_BYTES_MAX, |budget, cell| budget.checked_sub(cell.text.len()))
        .map(drop)
        .ok_or(Error::TooLarge)
}
