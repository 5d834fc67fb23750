//! Matches a sheet's headers with product fields, and finds the columns that the user must map or ignore.

use std::collections::{BTreeMap, BTreeSet};

use crate::column_layout::{self as layout, COUNT_FIELDS, ColumnLayout};
use crate::columns::column_map::{Candidate, ColumnMap, Problem, Reading};
use crate::options::ParseOptions;
use crate::report::{Column, Error, ImportReport};
use crate::values::cell::{Cell, Row, Sheet, values};
use crate::values::field::{has_effect, is_sale_date, parse_bool};
use crate::values::header::{is_among, metadata_key, names_header, normalize_header, split_suffix};
use crate::values::message::{self, Message};
use crate::values::text;

impl<'a> ColumnMap<'a> {
    /// Matches the cells of the header row to product fields, and records the result in `report`. Fails if
    /// leaving out a column could change what is sold, except in a [plain sheet](crate::columns::plain_sheet).
    pub(crate) fn new(
        sheet: &'a Sheet,
        options: &'a ParseOptions,
        reading: Reading,
        report: &mut ImportReport,
    ) -> Result<ColumnMap<'a>, Error> {
        report.layout =
            layout::detect_layout(&sheet.header, options).ok_or_else(|| Error::no_header(&sheet.header))?;
        let mut columns = ColumnMap { reading, ..ColumnMap::default() };
        let mut assigned = columns.assign(sheet, options, report.layout);
        if options.only_stock
            && let Ok(problems) = &mut assigned
        {
            problems.retain(|(column, _)| {
                let header = column.and_then(|column| sheet.header.cell(column));
                header.is_none_or(|header| may_affect_count(header, report.layout))
            });
        }
        let problems = match assigned {
            Ok(problems) if columns.is_plain_sheet(report.layout) => columns.relax(sheet, options, problems),
            Ok(problems) => problems,
            Err(problem) => vec![problem],
        };

        report.columns = Column::list(
            &sheet.header,
            |cell| columns.imported_field(cell.column, options),
            |cell| problems.iter().any(|(column, _)| *column == Some(cell.column)),
        );
        if let Some((_, message)) = problems.into_iter().next() {
            return Err(Error::Columns(message, std::mem::take(&mut report.columns)));
        }

        report.headers =
            columns.headers.iter().map(|(&field, cell)| (field, text::abbreviate(&cell.text))).collect();
        report.ignored_columns = columns.ignored_headers(sheet, options);
        report.optional_columns = columns.optional.clone();
        report.stock_doubt = columns.stock_doubt.clone();

        let prices = ["price", "sale_price"].into_iter().filter_map(|field| columns.headers.get(field));
        if !options.only_stock {
            columns.warnings.extend(prices.filter_map(|header| minor_units_warning(&header.text)));
        }
        columns.warn_about_unread_counts(sheet, options);

        // JSON has no header row.
        let header_row = sheet.header.number.max(1);
        for warning in BTreeSet::from_iter(columns.warnings.drain(..)) {
            report.warn(header_row, warning);
        }
        Ok(columns)
    }

    /// Assigns the columns, and returns those that the user must map or ignore.
    fn assign(
        &mut self,
        sheet: &'a Sheet,
        options: &'a ParseOptions,
        layout: ColumnLayout,
    ) -> Result<Vec<Problem>, Problem> {
        let mut candidates = self.assign_named(sheet, options, layout)?;
        self.assign_locations(sheet, options, &mut candidates)?;
        let mut problems = Vec::new();

        let is_plain_count = |name: &str| name != "available" && layout::plain_field(name) == Some("stock");
        let has_other_count = candidates.iter().any(|candidate| is_plain_count(&candidate.names[1]));
        // `Available` is a count in some files. In others it says whether or when a product can be delivered.
        let flag = candidates.iter().position(|Candidate { cell, names }| {
            let is_count = |text: &str| match text.replace([',', '.', ' ', '\''], "").parse::<i64>() {
                Ok(0 | 1) => !has_other_count,
                number => number.is_ok() || normalize_header(text) == "notstocked",
            };
            names[1] == "available" && !values(sheet, cell).any(is_count)
        });
        if let Some(flag) = flag.map(|index| candidates.remove(index)) {
            self.headers.entry("in_stock").or_insert(flag.cell);
        }

        for (field, aliases) in layout.header_aliases() {
            if !self.headers.contains_key(field) {
                problems.extend(self.assign_field(field, aliases, &mut candidates).err());
            }
        }
        if layout == ColumnLayout::WooCommerce {
            candidates.retain(|candidate| !self.assign_attribute(candidate));
        }
        self.headers.extend(self.location_header("stock").map(|cell| ("stock", cell)));
        if let Some(cell) = self.location_header("price") {
            self.headers.entry("price").or_insert(cell);
        }

        if self.reading == Reading::Current || self.mapped_fields.contains("parent") {
            self.assign_parents(sheet, layout, &mut candidates);
        }
        if self.reading == Reading::Earlier && !self.mapped_fields.contains("position") {
            self.headers.remove("position");
        }
        self.has_earlier_reading |= !self.parent_rows.is_empty() || self.headers.contains_key("position");

        let price_changes = candidates.iter().filter(|it| is_among(&it.names[1], layout::PRICE_CHANGES));
        self.price_changes = price_changes.map(|it| it.cell.column).collect();
        problems.extend(candidates.iter().filter_map(|candidate| {
            let message = self.effect_of_ignoring(candidate, sheet, layout)?;
            Some((Some(candidate.cell.column), message))
        }));

        let has_count =
            ["stock", "on_hand", "on_hand_new"].iter().any(|field| self.headers.contains_key(field));
        if layout == ColumnLayout::Shopify
            && !has_count
            && let Some(last) = candidates.iter().position(|candidate| candidate.names[0] == "coo")
            && last + 1 < candidates.len()
        {
            let names = candidates[last + 1..].iter().map(|candidate| &*candidate.cell.text);
            let cause = format!("the file has a stock column for each location: {}", text::list(names));
            problems.push((None, message::LOCATION.after(cause)));
        }

        Ok(problems)
    }

    /// Applies the user's mapping and finds the metadata columns. Returns the remaining headers.
    fn assign_named(
        &mut self,
        sheet: &'a Sheet,
        options: &'a ParseOptions,
        layout: ColumnLayout,
    ) -> Result<Vec<Candidate<'a>>, Problem> {
        let mapped = options.mapped_columns.iter().map(|(name, field)| (name, Some(field)));
        for (name, target) in mapped.chain(options.ignored_columns.iter().map(|name| (name, None))) {
            let error = |cause: String| (None, Message::from(cause));
            let name_text = text::abbreviate(name);
            let exact = sheet.header.cells.iter().filter(|cell| *cell.text == *name.trim());
            let similar = sheet.header.cells.iter().filter(|cell| names_header(name, &cell.text));
            let cells: Vec<_> = if exact.clone().count() > 0 { exact.collect() } else { similar.collect() };
            if cells.is_empty() {
                let headers = text::list(sheet.header.cells.iter().map(|cell| &*cell.text));
                return Err(error(format!(
                    "the file has no column {name_text:?}; its columns are {headers}"
                )));
            }

            for cell in cells {
                if !self.named_columns.insert(cell.column) {
                    return Err(error(format!(
                        "the column {name_text:?} is mapped or ignored twice; keep one"
                    )));
                }
                let Some(target) = target else { continue };
                if let Some(key) = metadata_key(target) {
                    self.metadata_keys.insert(cell.column, key);
                    continue;
                }
                let fields = || layout.header_aliases().map(|(field, _)| field).chain(["parent"]);
                let field = fields().find(|field| names_header(target, field)).ok_or_else(|| {
                    let target = text::abbreviate(target);
                    let fields = Vec::from_iter(fields()).join(", ");
                    error(format!(
                        "{target:?} is not a field of this file; use metadata.KEY or one of {fields}"
                    ))
                })?;
                self.mapped_fields.insert(field);
                if self.headers.insert(field, cell).is_some() {
                    return Err(error(format!("several columns are mapped to {field}; keep or rename one")));
                }
            }
        }

        let mut candidates = Vec::new();
        for cell in sheet.header.cells.iter().filter(|cell| !self.named_columns.contains(&cell.column)) {
            match metadata_key(&cell.text) {
                Some(key) => drop(self.metadata_keys.insert(cell.column, key)),
                None => {
                    let names = [&*cell.text, split_suffix(&cell.text).0].map(normalize_header);
                    candidates.push(Candidate { cell, names });
                }
            }
        }
        Ok(candidates)
    }

    /// Gives `field` the best of the `candidates`, and removes it from them.
    fn assign_field(
        &mut self,
        field: &'static str,
        aliases: &str,
        candidates: &mut Vec<Candidate<'a>>,
    ) -> Result<(), Problem> {
        let is_count = matches!(field, "stock" | "on_hand");
        // Try the whole header first (`form` 0).
        for (form, alias) in
            [0, 1].into_iter().flat_map(|form| aliases.split(' ').map(move |alias| (form, alias)))
        {
            let mut matches = candidates.iter().enumerate().filter(|(_, Candidate { cell, names })| {
                names[form] == alias
                    && (form == 0
                        || !is_count
                        || is_among(&normalize_header(split_suffix(&cell.text).1), layout::STOCK_UNITS))
            });
            let Some((index, first)) = matches.next() else { continue };
            // Vendure repeats a column for each language, as in `name:en`. The first one is used.
            if let Some((_, second)) = matches.find(|(_, other)| !other.cell.text.contains(':')) {
                let [first_text, second_text] = [first, second].map(|it| text::abbreviate(&it.cell.text));
                let cause = format!("the columns {first_text:?} and {second_text:?} hold the same field");
                return Err((Some(second.cell.column), message::IGNORE.about(&second_text, cause)));
            }

            self.headers.insert(field, candidates.remove(index).cell);
            break;
        }
        Ok(())
    }

    fn assign_attribute(&mut self, candidate: &Candidate<'_>) -> bool {
        let (digits, name): (String, String) = candidate.names[0].chars().partition(char::is_ascii_digit);
        let kind =
            [layout::ATTRIBUTE_NAMES, layout::ATTRIBUTE_VALUES].iter().position(|list| is_among(&name, list));
        let Some((kind, number)) = kind.zip(digits.parse().ok().filter(|&number| number <= ATTRIBUTES_MAX))
        else {
            return false;
        };
        self.attributes.entry(number).or_default()[kind] = Some(candidate.cell.column);
        true
    }

    /// Returns an error if leaving out this unassigned column could change a price, a stock or what is on sale.
    fn effect_of_ignoring(
        &self,
        candidate: &Candidate<'_>,
        sheet: &Sheet,
        layout: ColumnLayout,
    ) -> Option<Message> {
        let header = text::abbreviate(&candidate.cell.text);
        let name = candidate.names[1].as_str();
        let values = || values(sheet, candidate.cell);
        let has_value = || values().any(has_effect);

        if let Some((effect, _)) = layout::UNSUPPORTED_HEADERS.iter().find(|(_, list)| is_among(name, list)) {
            let cause = format!("the column {header:?} {effect}, and cannot be read as it is");
            return has_value().then(|| message::MAP_OR_IGNORE.about(&header, cause));
        }
        if layout == ColumnLayout::Plain
            && is_among(name, layout::ROW_TYPES)
            && values().any(|text| is_among(&text.to_lowercase(), layout::VARIANT_ROW_TYPES))
        {
            let cause = format!(
                "the column {header:?} marks rows as variants of others, but each row would be sold on its own"
            );
            return Some(message::IGNORE.about(&header, cause));
        }
        if self.headers.contains_key("sale_price")
            && layout::SALE_WORDS.iter().any(|word| name.contains(word))
            && values().take(SAMPLED_VALUES).any(is_sale_date)
        {
            let cause = format!("the column {header:?} may be the sale price's `sale_starts` or `sale_ends`");
            return Some(message::MAP_OR_IGNORE.about(&header, cause));
        }

        let (field, _) = layout.header_aliases().find(|(_, aliases)| is_among(name, aliases))?;
        let Some(used) = self.headers.get(field) else {
            let cause = format!("the column {header:?} may or may not be the stock");
            let is_needed = ["stock", "on_hand"].iter().all(|field| !self.headers.contains_key(field));
            return (matches!(field, "stock" | "on_hand") && is_needed && has_value())
                .then(|| message::MAP_OR_IGNORE.about(&header, cause));
        };

        // Other fields have headers that often stand side by side with different meanings, such as the price
        // and the price per unit of weight.
        let is_rival = match field {
            _ if self.mapped_fields.contains(field) => false,
            "price" => candidate.names[0] == "price" && normalize_header(&used.text) == "regularprice",
            // The API's own products have an object with this name.
            "stock" if sheet.is_json && name == "currentstock" => false,
            "stock" | "on_hand" => candidate.names[0] == name,
            _ => matches!(field, "sale_price" | "published" | "visibility" | "paused"),
        };
        let differs = |row: &Row| {
            let [ours, theirs] =
                [candidate.cell, *used].map(|cell| row.cell(cell.column).map(|cell| &*cell.text));
            let are_same_flag = ours
                .zip(theirs)
                .is_some_and(|(a, b)| parse_bool(a).is_ok() && parse_bool(a) == parse_bool(b));
            ours.is_some() && ours != theirs && !are_same_flag
        };
        let row = sheet.rows.iter().find(|row| is_rival && differs(row))?;

        let cause = format!(
            "the columns {:?} and {header:?} disagree in row {}",
            text::abbreviate(&used.text),
            row.number
        );
        Some(message::MAP_OR_IGNORE.about(&header, cause))
    }

    pub(crate) fn field_of(&self, column: usize) -> Option<String> {
        let mut fields = self.headers.iter().chain(self.locations.iter().flat_map(|it| &it.headers));
        let field = fields.find(|(_, cell)| cell.column == column).map(|(field, _)| (*field).to_owned());
        field.or_else(|| self.metadata_keys.get(&column).map(|key| format!("metadata.{key}"))).or_else(|| {
            self.attributes.values().any(|pair| pair.contains(&Some(column))).then(|| "attribute".to_owned())
        })
    }

    /// A count assigns its other columns too, because names and prices reveal articles and the decimal separator.
    fn imported_field(&self, column: usize, options: &ParseOptions) -> Option<String> {
        // A location that does not sell a product adds no units to it.
        let mut flags = self.locations.iter().filter_map(|location| location.headers.get("published"));
        self.field_of(column).filter(|field| {
            !options.only_stock
                || COUNT_FIELDS.contains(&field.as_str())
                || flags.any(|it| it.column == column)
        })
    }

    fn ignored_headers(&self, sheet: &Sheet, options: &ParseOptions) -> Vec<String> {
        let mut filled_columns = BTreeMap::new();
        filled_columns.extend(sheet.rows.iter().flat_map(|row| &row.cells).map(|cell| (cell.column, None)));
        for header in &sheet.header.cells {
            filled_columns.entry(header.column).and_modify(|name| *name = Some(header.text.to_string()));
        }
        filled_columns
            .into_iter()
            .filter(|(column, _)| self.imported_field(*column, options).is_none())
            .map(|(column, name)| name.unwrap_or_else(|| format!("unnamed column {}", column + 1)))
            .collect()
    }
}

/// Every variation reads each attribute, so their number multiplies the cost of a file.
const ATTRIBUTES_MAX: u16 = 100;
/// How many values of an unknown column are tried as dates.
const SAMPLED_VALUES: usize = 20;

/// A doubt about any other column, such as a discount, must not stop a count.
fn may_affect_count(header: &Cell, layout: ColumnLayout) -> bool {
    let names = [&*header.text, split_suffix(&header.text).0].map(normalize_header);
    let mut aliases = layout.header_aliases().filter(|(field, _)| COUNT_FIELDS.contains(field));
    aliases.any(|(_, aliases)| names.iter().any(|name| is_among(name, aliases)))
}

/// Warns about a header such as `price_cents`, whose prices would be a hundred times too high.
fn minor_units_warning(header: &str) -> Option<Message> {
    const UNITS: &str = "cent cents ct centimes centavos pence pennies rappen minor subunits micros";
    let name = normalize_header(header);
    let has_unit =
        header.split(|c: char| !c.is_alphabetic()).any(|word| is_among(&word.to_lowercase(), UNITS));
    // Stripe's `unit_amount` and commercetools' `centAmount` are in minor units too.
    let has_joined_unit = "cents incent pricecent pence minor micros centamount unitamount minorunits"
        .split(' ')
        .any(|unit| name.ends_with(unit));

    (has_unit || has_joined_unit).then(|| {
        let header = text::abbreviate(header);
        format!(
            "the column {header:?} seems to be in minor units such as cents, but 1999 is read as 1999.00; \
             write such a price as 19.99"
        )
        .into()
    })
}
