//! Reads a row of an imported spreadsheet by field name.

use jiff::Timestamp;
use jiff::tz::TimeZone;

use crate::column_layout::{COUNT_FIELDS, ColumnLayout, SALE_FIELDS};
use crate::columns::column_map::ColumnMap;
use crate::options::ParseOptions;
use crate::report::FieldError;
use crate::values::cell::{CellKind, Row, check_cell};
use crate::values::header::{is_among, normalize_header, split_suffix};
use crate::values::message::Message;
use crate::values::number::DecimalSeparator;
use crate::values::time;

/// Fields that a product variant inherits from its parent product's row if the variant's own cell is empty.
const INHERITED_FIELDS: [&str; 18] = [
    "article",
    "requires_code",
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
    pub(crate) is_json: bool,
    /// The row of the parent product, if this row is a variant (such as one size of a shoe).
    pub(crate) parent_row: Option<&'a Row>,
    /// The parent that the row [names](crate::columns::parents). It replaces `parent_row` for everything but the id.
    pub(crate) named_parent: Option<&'a Row>,
    pub(crate) columns: &'a ColumnMap<'a>,
    pub(crate) decimal_separator: DecimalSeparator,
}

impl<'a> ProductRecord<'a> {
    pub(crate) fn article_row(&self) -> Option<&'a Row> {
        self.named_parent.or(self.parent_row)
    }

    /// Returns the record of the parent product, or this record if it has no parent.
    pub(crate) fn parent_record(&self) -> ProductRecord<'a> {
        ProductRecord { row: self.article_row().unwrap_or(self.row), ..*self }
    }

    fn source_row(&self, field: &str) -> &'a Row {
        if let Some(parent) = self.named_parent.filter(|_| self.inherits_price_field(field)) {
            return parent;
        }
        self.article_row()
            .filter(|_| INHERITED_FIELDS.contains(&field) && self.columns.text(self.row, field).is_none())
            .unwrap_or(self.row)
    }

    /// A variant without a price costs what its parent does.
    fn inherits_price_field(&self, field: &str) -> bool {
        (field == "price" || SALE_FIELDS.contains(&field))
            && [field, "price"].iter().all(|field| self.columns.text(self.row, field).is_none())
    }

    pub(crate) fn text(&self, field: &str) -> Option<&'a str> {
        self.columns.text(self.source_row(field), field)
    }

    pub(crate) fn cell_kind(&self, field: &str) -> Option<CellKind> {
        self.columns.cell(self.source_row(field), field).map(|cell| cell.kind)
    }

    pub(crate) fn parse<T, E: Into<Message>>(
        &self,
        field: &'static str,
        parse: impl FnOnce(&'a str) -> Result<T, E>,
    ) -> Result<Option<T>, FieldError> {
        self.text(field).map(parse).transpose().map_err(|error| (field, error.into()))
    }

    pub(crate) fn decimal_separator(&self, field: &str) -> DecimalSeparator {
        if self.cell_kind(field) == Some(CellKind::Number) {
            DecimalSeparator::Fixed('.')
        } else {
            self.decimal_separator
        }
    }

    /// Returns the options, such as size and color, that the row has in columns of their own.
    pub(crate) fn option_values(&self) -> Vec<&'a str> {
        ["option1", "option2", "option3"].iter().filter_map(|field| self.text(field)).collect()
    }

    /// Parses a time. A header such as `opens_at (UTC)` overrides the option.
    pub(crate) fn time(&self, field: &'static str) -> Result<Option<Timestamp>, FieldError> {
        self.parse(field, |text| match time::parse(text, None) {
            Err(time::Error::NoZone(_)) => time::parse(text, self.zone(field)?.as_ref()),
            result => result,
        })
    }

    /// Fails if the header names an unknown zone, because its times would be read in another.
    pub(crate) fn zone(&self, field: &str) -> Result<Option<TimeZone>, time::Error> {
        let unit = self.header_unit(field);
        let is_format = unit.chars().all(|c| !c.is_alphanumeric() || "ymdhsYMDHS".contains(c));
        match time::parse_zone(unit) {
            Err(_) if is_format || is_among(&normalize_header(unit), "optional required local localtime") => {
                Ok(self.options.timezone.clone())
            }
            zone => zone.map(Some),
        }
    }

    pub(crate) fn is_date_only(&self, field: &str) -> bool {
        self.cell_kind(field) == Some(CellKind::Date) || self.text(field).is_some_and(time::is_date_only)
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

    /// Rejects failed formulas and overlong cells. Call this before parsing any cell: a parsed cell can take a
    /// hundred times the memory of its text.
    pub(crate) fn check_cells(&self) -> Result<(), FieldError> {
        let fields = self.columns.headers.keys().copied();
        for field in fields.filter(|field| !self.options.only_stock || COUNT_FIELDS.contains(field)) {
            let Some(cell) = self.columns.cell(self.source_row(field), field) else { continue };
            check_cell(field, cell).map_err(|error| (field, error))?;
        }
        Ok(())
    }
}
