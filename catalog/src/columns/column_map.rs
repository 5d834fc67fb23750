//! The column of each product field, and the cell that it selects in a row.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use crate::options::ParseOptions;
use crate::report::FieldError;
use crate::values::cell::{Cell, CellKind, Row, Sheet, without_text_marker};
use crate::values::field::parse_bool;
use crate::values::message;
use crate::values::money;
use crate::values::number::{self, DecimalSeparator};

/// The column of each field in a sheet.
#[derive(Default)]
pub(crate) struct ColumnMap<'a> {
    pub(crate) headers: BTreeMap<&'static str, &'a Cell>,
    /// The `KEY` of each `metadata.KEY` column, by column index.
    pub(crate) metadata_keys: BTreeMap<usize, &'a str>,
    /// The columns with the name and the values of each WooCommerce attribute, by its number.
    pub(crate) attributes: BTreeMap<u16, [Option<usize>; 2]>,
    /// The locations to sell from, if each has its own columns.
    pub(crate) locations: Vec<Location<'a>>,
    pub(crate) parent_rows: ParentRows<'a>,
    /// The columns that the user has mapped or ignored.
    pub(crate) named_columns: BTreeSet<usize>,
    /// The fields to which the user has mapped a column.
    pub(crate) mapped_fields: BTreeSet<&'static str>,
}

/// The parent of each variant, by the variant's row number.
pub(crate) type ParentRows<'a> = HashMap<usize, &'a Row>;

/// A header that the user has neither mapped nor ignored.
pub(crate) struct Candidate<'a> {
    pub(crate) cell: &'a Cell,
    /// The normalized header, whole and without a suffix such as `(EUR)`.
    pub(crate) names: [String; 2],
}

impl<'a> ColumnMap<'a> {
    pub(crate) fn cell(&self, row: &'a Row, field: &str) -> Option<&'a Cell> {
        if field == "price"
            && let Some(cell) = self.selling_locations(row).find_map(|location| location.cell(row, field))
        {
            return Some(cell);
        }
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

    /// Returns the separator that the user has chosen, or else what the prices reveal about it.
    pub(crate) fn decimal_separator(&self, sheet: &'a Sheet, options: &ParseOptions) -> DecimalSeparator {
        let prices = sheet.rows.iter().filter_map(|row| self.cell(row, "price"));
        let prices = prices.filter(|cell| cell.kind == CellKind::Text);
        if let Some(chosen) = options.decimal_separator {
            return DecimalSeparator::Fixed(chosen);
        }
        // Loyverse writes three units as 3.000.
        let has_decimal_counts = self
            .headers
            .get("stock")
            .is_some_and(|header| header.text.to_lowercase().starts_with("in stock ["));
        match number::infer_separator(prices.map(|cell| money::split_number_and_symbols(&cell.text).0)) {
            DecimalSeparator::Inferred(mark) if has_decimal_counts => DecimalSeparator::Fixed(mark),
            inferred => inferred,
        }
    }

    pub(crate) fn location_header(&self, field: &str) -> Option<&'a Cell> {
        self.locations.iter().find_map(|location| location.headers.get(field).copied())
    }

    pub(crate) fn is_disabled_at_locations(&self, row: &'a Row) -> bool {
        !self.locations.is_empty() && !self.locations.iter().any(|location| location.sells(row))
    }

    /// Returns the chosen locations that sell the product. If none does, it is paused, and all of them count.
    pub(crate) fn selling_locations(&self, row: &'a Row) -> impl Iterator<Item = &Location<'a>> {
        let is_paused = self.is_disabled_at_locations(row);
        self.locations.iter().filter(move |location| is_paused || location.sells(row))
    }

    pub(crate) fn check_location_prices(&self, row: &'a Row) -> Result<(), FieldError> {
        let common = self.headers.get("price").and_then(|header| row.cell(header.column));
        let prices = self.selling_locations(row).filter_map(|it| it.cell(row, "price").or(common));
        if BTreeSet::from_iter(prices.map(|cell| &cell.text)).len() > 1 {
            return Err(("price", message::CHOOSE_PRICE.after("the locations have different prices")));
        }
        Ok(())
    }
}

/// The columns of one location.
#[derive(Clone, Default)]
pub(crate) struct Location<'a> {
    pub(crate) name: &'a str,
    pub(crate) is_certain: bool,
    pub(crate) headers: BTreeMap<&'static str, &'a Cell>,
}

impl<'a> Location<'a> {
    pub(crate) fn cell(&self, row: &'a Row, field: &str) -> Option<&'a Cell> {
        row.cell(self.headers.get(field)?.column).filter(|cell| !cell.text.is_empty())
    }

    pub(crate) fn has_column(&self, header: &Cell) -> bool {
        self.headers.values().any(|own| own.column == header.column)
    }

    fn sells(&self, row: &'a Row) -> bool {
        self.cell(row, "published").is_none_or(|cell| parse_bool(&cell.text) != Ok(false))
    }
}
