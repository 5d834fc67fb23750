//! Maps the columns of an imported spreadsheet to product fields, and reads a row by field name.

use std::collections::BTreeMap;

use crate::column_layout::{detect_layout, metadata_key, normalize_header, split_suffix};
use crate::number::DecimalSeparator;
use crate::report::FieldError;
use crate::row::{Cell, CellKind, Row, Sheet};
use crate::{ColumnLayout, Error, ImportReport, ParseOptions};

/// The column of each field in a sheet.
#[derive(Default)]
pub(crate) struct ColumnMap<'a> {
    pub(crate) headers: BTreeMap<&'static str, &'a Cell>,
    /// The `KEY` of each `metadata.KEY` column, by column index.
    metadata_keys: BTreeMap<usize, &'a str>,
}

impl<'a> ColumnMap<'a> {
    /// Matches the cells of the header row to product fields. Records the detected file format (`layout`) and
    /// the ignored columns in `report`.
    pub(crate) fn new(sheet: &'a Sheet, report: &mut ImportReport) -> Result<ColumnMap<'a>, Error> {
        report.layout = detect_layout(&sheet.header).ok_or(Error::NoHeader)?;
        let mut columns = ColumnMap::default();
        let mut candidates = Vec::new();
        for cell in &sheet.header.cells {
            match metadata_key(&cell.text) {
                Some(key) => drop(columns.metadata_keys.insert(cell.column, key)),
                None => candidates.push((
                    cell,
                    [normalize_header(&cell.text), normalize_header(split_suffix(&cell.text).0)],
                )),
            }
        }
        for &(field, aliases) in report.layout.header_aliases() {
            // Try the whole header first (`form` 0). Then try it without a suffix such as `(EUR)` (`form` 1).
            for (form, alias) in
                [0, 1].into_iter().flat_map(|form| aliases.iter().map(move |alias| (form, alias)))
            {
                let mut matches =
                    candidates.iter().filter(|(_, names)| names[form] == *alias).map(|(cell, _)| *cell);
                let Some(first) = matches.next() else { continue };
                // Exports from the Vendure shop system repeat a column for each language, as in `name:en`.
                // Use the first such column. Any other repeated column is an error.
                if let Some(second) = matches.find(|cell| !cell.text.contains(':')) {
                    return Err(Error::DuplicateColumn(first.text.to_string(), second.text.to_string()));
                }
                columns.headers.insert(field, first);
                report.headers.insert(field, first.text.to_string());
                break;
            }
        }
        report.ignored_columns = columns.ignored_headers(sheet);
        Ok(columns)
    }

    fn ignored_headers(&self, sheet: &Sheet) -> Vec<String> {
        let mut filled_columns = BTreeMap::new();
        filled_columns.extend(sheet.rows.iter().flat_map(|row| &row.cells).map(|cell| (cell.column, None)));
        for header in &sheet.header.cells {
            filled_columns.entry(header.column).and_modify(|name| *name = Some(header.text.to_string()));
        }
        for used_column in self.headers.values().map(|header| &header.column).chain(self.metadata_keys.keys())
        {
            filled_columns.remove(used_column);
        }
        filled_columns
            .into_iter()
            .map(|(column, name)| name.unwrap_or_else(|| format!("unnamed column {}", column + 1)))
            .collect()
    }

    pub(crate) fn cell(&self, row: &'a Row, field: &str) -> Option<&'a Cell> {
        row.cell(self.headers.get(field)?.column)
    }

    /// Returns a field's text, [without a text marker](without_text_marker).
    pub(crate) fn text(&self, row: &'a Row, field: &str) -> Option<&'a str> {
        let text = &*self.cell(row, field)?.text;
        // In prose, a leading apostrophe may be part of the text: '90s Tee.
        let is_prose = matches!(field, "name" | "description" | "option1" | "option2" | "option3");
        let has_literal_apostrophe =
            is_prose && text.strip_prefix('\'').is_some_and(|rest| !rest.starts_with(['=', '+', '-', '@']));
        let text = if has_literal_apostrophe { text } else { without_text_marker(text) };
        (!text.is_empty()).then_some(text)
    }
}

/// The texts that spreadsheets show for a failed formula. CSV has no cell types, so only the text reveals the
/// failure.
pub(crate) const FORMULA_ERRORS: [&str; 5] = ["#N/A", "#REF!", "#VALUE!", "#NAME?", "#DIV/0!"];

/// Removes the leading `'` or the `="..."` that stops spreadsheets from reformatting a cell.
pub(crate) fn without_text_marker(text: &str) -> &str {
    text.strip_prefix('\'').or_else(|| text.strip_prefix("=\"")?.strip_suffix('"')).unwrap_or(text)
}

/// Returns whether a spreadsheet has written a long number in scientific notation, losing digits.
pub(crate) fn is_rounded_number(text: &str) -> bool {
    text.contains("E+") && text.replace(',', ".").parse::<f64>().is_ok()
}

/// Fields that a product variant inherits from its parent product's row if the variant's own cell is empty.
const INHERITED_FIELDS: [&str; 16] = [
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
    "buyer_can_edit",
    "require_charges",
    "waitlist",
    "offer_seconds",
    "lanes",
];

/// A spreadsheet row that describes one product. Its cells are accessed by field name.
#[derive(Clone, Copy)]
pub(crate) struct ProductRecord<'a> {
    pub(crate) row: &'a Row,
    pub(crate) options: &'a ParseOptions,
    pub(crate) layout: ColumnLayout,
    /// The row of the parent product, if this row is a variant (such as one size of a shoe).
    pub(crate) parent_row: Option<&'a Row>,
    pub(crate) columns: &'a ColumnMap<'a>,
    pub(crate) decimal_separator: DecimalSeparator,
}

impl<'a> ProductRecord<'a> {
    /// Returns the record of the parent product, or this record if it has no parent.
    pub(crate) fn parent_record(&self) -> ProductRecord<'a> {
        ProductRecord { row: self.parent_row.unwrap_or(self.row), ..*self }
    }

    fn source_row(&self, field: &str) -> &'a Row {
        self.parent_row
            .filter(|_| INHERITED_FIELDS.contains(&field) && self.columns.text(self.row, field).is_none())
            .unwrap_or(self.row)
    }

    pub(crate) fn text(&self, field: &str) -> Option<&'a str> {
        self.columns.text(self.source_row(field), field)
    }

    pub(crate) fn cell_kind(&self, field: &str) -> Option<CellKind> {
        self.columns.cell(self.source_row(field), field).map(|cell| cell.kind)
    }

    pub(crate) fn parse<T, E: ToString>(
        &self,
        field: &'static str,
        parse: impl FnOnce(&'a str) -> Result<T, E>,
    ) -> Result<Option<T>, FieldError> {
        self.text(field).map(parse).transpose().map_err(|error| (field, error.to_string()))
    }

    pub(crate) fn decimal_separator(&self, field: &str) -> DecimalSeparator {
        if self.cell_kind(field) == Some(CellKind::Number) {
            DecimalSeparator::Fixed('.')
        } else {
            self.decimal_separator
        }
    }

    /// The unit in a header such as `Price (EUR)`, or an empty string.
    pub(crate) fn header_unit(&self, field: &str) -> &'a str {
        self.columns.headers.get(field).map_or("", |header| split_suffix(&header.text).1)
    }

    /// The keys and values of the `metadata.KEY` columns.
    pub(crate) fn metadata(&self) -> impl Iterator<Item = (&'a str, &'a str)> {
        self.row
            .cells
            .iter()
            .filter_map(|cell| Some((*self.columns.metadata_keys.get(&cell.column)?, &*cell.text)))
    }

    pub(crate) fn check_formulas(&self) -> Result<(), FieldError> {
        for &field in self.columns.headers.keys() {
            if let Some(cell) = self.columns.cell(self.source_row(field), field)
                && (cell.kind == CellKind::Error || FORMULA_ERRORS.contains(&&*cell.text))
            {
                let message = format!(
                    "the formula has no result ({}); fix or recalculate it and save the file",
                    cell.text
                );
                return Err((field, message));
            }
        }
        Ok(())
    }
}
