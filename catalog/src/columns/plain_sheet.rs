//! Keeps a merchant's own columns from stopping the import of a plain sheet.
//!
//! The columns of a shop's export have known meanings. In a plain sheet only the basic headers do: `Lager` can be a
//! count or a place, and `Visibility` can be anything. Version 0.2.0 read only the basic headers, and the sheets that it
//! imported must stay valid. So a doubt about any other column is a warning, and the column or cell is left out.

use std::collections::BTreeMap;

use crate::column_layout::{self as layout, BASIC_STOCK_HEADERS, ColumnLayout, SALE_FIELDS, is_basic_header};
use crate::columns::column_map::{ColumnMap, Problem, Reading};
use crate::options::ParseOptions;
use crate::report::OptionalColumns;
use crate::values::cell::{Cell, CellKind, Row, SHORT_CELL_BYTES_MAX, Sheet, values, without_text_marker};
use crate::values::field::{has_effect, parse_bool, parse_count};
use crate::values::header::{is_among, normalize_header, split_suffix};
use crate::values::message::{self, Message};
use crate::values::number::DecimalSeparator;
use crate::values::text;

/// Fields without which a row can be imported.
const OPTIONAL_FIELDS: &str = "committed unavailable on_hand_new in_stock location description image_url published \
    visibility paused article option1 option2 option3";

const COUNTED_WORDS: &str =
    "counted recount stocktake gezahlt gezahlte istbestand zahlmenge comptee contada contado";
const CORRECTING_WORDS: &str = "actual physical new corrected found shelf ist neuer neue";

impl<'a> ColumnMap<'a> {
    /// Returns whether the sheet is no shop's export, and identifies, names and prices products by basic headers.
    pub(crate) fn is_plain_sheet(&self, layout: ColumnLayout) -> bool {
        let has = |field| self.headers.contains_key(field);
        let is_basic = |field| self.headers.get(field).is_none_or(|cell| is_basic_header(&cell.text));
        // One header, such as `Regular price` or `Product online`, is enough to select these layouts.
        let is_export = match layout {
            ColumnLayout::Plain => false,
            ColumnLayout::WooCommerce => has("type") || has("group"),
            ColumnLayout::Magento => has("type") || has("variants"),
            ColumnLayout::Shopify | ColumnLayout::Vendure => true,
        };
        !is_export && (has("id") || is_basic("sku")) && is_basic("name") && is_basic("price")
    }

    /// Turns `problems` into warnings where the basic columns decide the result. Returns the remaining ones.
    pub(crate) fn relax(
        &mut self,
        sheet: &'a Sheet,
        options: &ParseOptions,
        mut problems: Vec<Problem>,
    ) -> Vec<Problem> {
        let is_stock_chosen = self.location_header("stock").is_some()
            || self.mapped_fields.contains("stock")
            || self.mapped_fields.contains("on_hand");
        let basic_stock = self.basic_stock_column(sheet).filter(|_| !is_stock_chosen);
        if let Some(basic) = basic_stock {
            self.settle_stock(sheet, basic, self.decimal_separator(sheet, options));
        }
        if basic_stock.is_none() && !is_stock_chosen {
            self.leave_out_stock_without_counts(sheet);
        }

        self.leave_out_repeated_skus(sheet);
        problems.retain(|(column, message)| {
            let Some(header) = column.and_then(|column| sheet.header.cell(column)) else { return true };
            if basic_stock.is_some_and(|basic| basic.column == header.column) {
                return false;
            }
            !self.leave_out_doubtful(header, message, basic_stock.is_some())
        });

        self.choose_optional_columns(basic_stock);
        problems
    }

    /// Returns the first of the basic stock headers, unless the sheet repeats it.
    fn basic_stock_column(&self, sheet: &'a Sheet) -> Option<&'a Cell> {
        let recount = self.headers.get("on_hand_new").map(|cell| cell.column);
        let cells = sheet.header.cells.iter().filter(|cell| !self.named_columns.contains(&cell.column));
        let names: Vec<_> = cells
            .filter(|cell| Some(cell.column) != recount)
            .map(|cell| (cell, [&*cell.text, split_suffix(&cell.text).0].map(normalize_header)))
            .collect();
        for form in [0, 1] {
            for alias in BASIC_STOCK_HEADERS.split(' ') {
                let mut matches =
                    names.iter().filter(|(_, names)| names[form] == alias).map(|(cell, _)| *cell);
                if let Some(first) = matches.next() {
                    return matches.all(|cell| cell.text.contains(':')).then_some(first);
                }
            }
        }
        None
    }

    /// Decides between the `basic` stock column and the one that the aliases prefer. Version 0.2.0 sold the former and
    /// 0.3.0 the latter, so it warns if both are plausible and nothing explains their difference.
    fn settle_stock(&mut self, sheet: &Sheet, basic: &'a Cell, separator: DecimalSeparator) {
        let basic_name = text::abbreviate(&basic.text);
        let Some((field, preferred)) = self.stock_column() else {
            // Version 0.3.0 skipped such a column if it had only zeros and dashes.
            if !values(sheet, basic).any(has_effect) {
                self.has_earlier_reading = true;
                if self.reading == Reading::Earlier {
                    return;
                }
            }
            self.headers.insert("stock", basic);
            let cause = format!("the column {basic_name:?} is sold as the stock, but may be something else");
            self.warnings.push(message::MAP_OR_IGNORE.about(&basic_name, cause));
            return;
        };
        if preferred.column == basic.column {
            return;
        }

        let name = text::abbreviate(&preferred.text);
        let is_on_hand = self.headers.get("on_hand").is_some_and(|cell| cell.column == basic.column);
        let count = |row: &Row, header: &Cell| read_count(row.cell(header.column)?, separator);
        // A column of only 0 and 1 may say yes or no.
        let says_available = normalize_header(&preferred.text).contains("available")
            && values(sheet, preferred).any(|text| parse_bool(text).is_err());
        let is_rival = !is_on_hand && split_suffix(&basic.text).1.is_empty();
        let refutes_preferred = |row: &Row| match (count(row, basic), count(row, preferred)) {
            (Some(units), Some(other)) => (is_rival && units != other) || (is_on_hand && units < other),
            (units, None) => {
                (is_rival && units.is_some())
                    || row.cell(preferred.column).is_some_and(|cell| !cell.text.is_empty())
            }
            (None, Some(_)) => is_rival && row.cell(basic.column).is_some(),
        };

        // One wrong cell in `Available` is no reason to sell what is on hand in the other rows.
        if !(says_available && is_on_hand) && sheet.rows.iter().any(refutes_preferred) {
            self.headers.remove(field);
            if !is_on_hand {
                self.headers.insert("stock", basic);
            }
            let cause =
                format!("the stock is read from the column {basic_name:?}, although {name:?} differs");
            self.warnings.push(message::CHOOSE_STOCK.after(cause));
            return;
        }

        let deduction = |row: &Row| -> u64 {
            let headers =
                ["committed", "unavailable"].into_iter().filter_map(|field| self.headers.get(field));
            headers.filter_map(|header| count(row, header)).sum()
        };
        let is_unexplained = |row: &Row| {
            let Some((units, other)) = count(row, basic).zip(count(row, preferred)) else { return false };
            // A row with more units than are on hand gets its own warning.
            !(units == other || units == other + deduction(row) || (is_on_hand && units < other))
        };
        if sheet.rows.iter().any(is_unexplained) {
            let cause =
                format!("the stock is read from the column {name:?}, although {basic_name:?} differs");
            self.warnings.push(message::CHOOSE_STOCK.after(cause));
        }
    }

    /// A stocktake's sheet has the counted units beside those on the books, and only the latter have a known header.
    pub(crate) fn warn_about_unread_counts(&mut self, sheet: &Sheet, options: &ParseOptions) {
        let Some((_, used)) = self.stock_column().filter(|(field, _)| !self.mapped_fields.contains(field))
        else {
            return;
        };
        let is_unread = |header: &&Cell| {
            !self.named_columns.contains(&header.column) && self.field_of(header.column).is_none()
        };
        let unread =
            Vec::from_iter(sheet.header.cells.iter().filter(is_unread).filter(|it| names_count(&it.text)));
        if unread.is_empty() {
            return;
        }

        let separator = self.decimal_separator(sheet, options);
        let count = |row: &Row, header: &Cell| read_count(row.cell(header.column)?, separator);
        for header in unread {
            let differs = |row: &Row| count(row, header).is_some_and(|units| Some(units) != count(row, used));
            if sheet.rows.iter().any(differs) {
                let name = text::abbreviate(&header.text);
                let used_name = text::abbreviate(&used.text);
                let cause =
                    format!("the stock is read from the column {used_name:?}, although {name:?} differs");
                self.warnings.push(message::CHOOSE_COUNT.about(&name, cause));
            }
        }
    }

    fn stock_column(&self) -> Option<(&'static str, &'a Cell)> {
        ["stock", "on_hand"].into_iter().find_map(|field| Some((field, *self.headers.get(field)?)))
    }

    fn leave_out_stock_without_counts(&mut self, sheet: &Sheet) {
        let Some((field, header)) = self.stock_column() else { return };
        let is_count =
            |text: &str| !text.starts_with(char::is_alphabetic) || normalize_header(text) == "notstocked";
        if values(sheet, header).next().is_some() && !values(sheet, header).any(is_count) {
            self.leave_out(field, "it has no numbers");
        }
    }

    /// Beside an id, a header such as `Artikelnummer` can be the number of an article with several variants.
    fn leave_out_repeated_skus(&mut self, sheet: &Sheet) {
        let Some(header) = self.headers.get("sku").filter(|header| !is_basic_header(&header.text)) else {
            return;
        };
        let mut ids = BTreeMap::new();
        let is_shared = sheet.rows.iter().any(|row| {
            let id = self.text(row, "id");
            row.cell(header.column).is_some_and(|sku| *ids.entry(&sku.text).or_insert(id) != id)
        });
        if is_shared && !self.mapped_fields.contains("sku") {
            self.leave_out("sku", "several products have the same value");
        }
    }

    fn leave_out(&mut self, field: &str, cause: &str) {
        let Some(header) = self.headers.remove(field) else { return };
        let header = text::abbreviate(&header.text);
        let cause = format!("the column {header:?} is not imported as `{field}`, because {cause}");
        self.warnings.push(message::MAP_OR_IGNORE.about(&header, cause));
    }

    /// Warns about an unassigned column. Returns `false` if the import cannot do without a decision about it.
    fn leave_out_doubtful(&mut self, header: &Cell, doubt: &Message, has_basic_stock: bool) -> bool {
        let field = layout::plain_field(&header.text);
        let is_needed = match field {
            Some("stock" | "on_hand") => !has_basic_stock && is_basic_header(&header.text),
            Some(field) if !self.headers.contains_key(field) => {
                is_basic_header(&header.text) || is_among(field, "sku name price requires_code")
            }
            _ => false,
        };
        let name = normalize_header(&header.text);
        let affects_sale_price = field.is_some_and(|field| SALE_FIELDS.contains(&field))
            || layout::SALE_WORDS.iter().any(|word| name.contains(word));
        if is_needed || (affects_sale_price && self.mapped_fields.contains("sale_price")) {
            return false;
        }

        let name = text::abbreviate(&header.text);
        self.warnings.push(doubt.clone().with_effect(&format!("{name:?} is not imported")));
        if affects_sale_price {
            self.leave_out("sale_price", &format!("{name:?} may change or limit it"));
        }
        true
    }

    fn choose_optional_columns(&mut self, basic_stock: Option<&Cell>) {
        let has_regular_price =
            self.headers.contains_key("price") && !self.mapped_fields.contains("sale_price");
        let is_basic_stock = |header: &Cell| basic_stock.is_some_and(|basic| basic.column == header.column);
        let is_optional = |field: &str, header: &Cell| match field {
            "stock" => self.headers.get("on_hand").is_some_and(|on_hand| is_basic_stock(on_hand)),
            "on_hand" => {
                basic_stock.is_some() && !is_basic_stock(header) && self.headers.contains_key("stock")
            }
            _ if SALE_FIELDS.contains(&field) => has_regular_price,
            _ => is_among(field, OPTIONAL_FIELDS) && !is_basic_header(&header.text),
        };
        let optional = self
            .headers
            .iter()
            .filter(|(field, header)| !self.mapped_fields.contains(*field) && is_optional(field, header));
        self.optional = OptionalColumns(
            optional.map(|(&field, header)| (field, text::abbreviate(&header.text))).collect(),
        );
    }
}

/// Returns whether a header such as `Counted Quantity` or `New stock` says that units were counted.
fn names_count(header: &str) -> bool {
    let words =
        header.split(|c: char| !c.is_alphabetic()).map(normalize_header).filter(|word| !word.is_empty());
    let words = Vec::from_iter(words);
    let has = |list: &str| words.iter().any(|word| is_among(word, list));

    has(COUNTED_WORDS)
        || words == ["count"]
        || (has(CORRECTING_WORDS) && (has(BASIC_STOCK_HEADERS) || has("count units bestand menge")))
        || (has("count") && has(BASIC_STOCK_HEADERS))
}

fn read_count(cell: &Cell, separator: DecimalSeparator) -> Option<u64> {
    let separator = if cell.kind == CellKind::Number { DecimalSeparator::Fixed('.') } else { separator };
    let text = without_text_marker(&cell.text);
    let is_short = (1..=SHORT_CELL_BYTES_MAX).contains(&text.len());
    is_short.then(|| parse_count(text, separator).ok()).flatten()
}
