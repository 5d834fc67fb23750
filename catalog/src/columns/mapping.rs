//! Matches a sheet's headers with product fields.

use std::collections::{BTreeSet, HashSet};

use crate::column_layout::{self as layout, COUNT_FIELDS, ColumnLayout};
use crate::columns::column_map::{Candidate, ColumnMap};
use crate::columns::doubts::{self, Doubt};
use crate::options::ParseOptions;
use crate::report::{Column, Error, ImportReport};
use crate::values::cell::{Sheet, values};
use crate::values::header::{is_among, metadata_key, names_header, normalize_header, split_suffix};
use crate::values::message::{self, Message};
use crate::values::text;

impl<'a> ColumnMap<'a> {
    /// Matches the cells of the header row to product fields, and records the result in `report`. Fails if
    /// leaving out a column could change what is sold.
    pub(crate) fn new(
        sheet: &'a Sheet,
        options: &'a ParseOptions,
        report: &mut ImportReport,
    ) -> Result<ColumnMap<'a>, Error> {
        report.layout =
            layout::detect_layout(&sheet.header, options).ok_or_else(|| Error::no_header(&sheet.header))?;
        let mut columns = ColumnMap::default();
        let assigned = columns.assign(sheet, options, report.layout);

        let undecided: BTreeSet<_> = assigned.iter().flatten().map(|doubt| doubt.header.column).collect();
        report.columns = Column::list(
            &sheet.header,
            |cell| columns.imported_field(cell.column, options),
            |cell| undecided.contains(&cell.column),
        );
        let problem =
            assigned.map_or_else(Some, |doubts| (!doubts.is_empty()).then(|| doubts::to_message(&doubts)));
        if let Some(message) = problem {
            return Err(Error::Columns(message, std::mem::take(&mut report.columns)));
        }

        report.headers =
            columns.headers.iter().map(|(&field, cell)| (field, text::abbreviate(&cell.text))).collect();
        report.ignored_columns = columns.ignored_headers(sheet, options);

        let prices = ["price", "sale_price"].into_iter().filter_map(|field| columns.headers.get(field));
        for warning in
            prices.filter(|_| !options.only_stock).filter_map(|header| minor_units_warning(&header.text))
        {
            // JSON has no header row.
            report.warn(sheet.header.number.max(1), warning);
        }
        Ok(columns)
    }

    /// Assigns the columns, and returns those that the user must map or ignore.
    fn assign(
        &mut self,
        sheet: &'a Sheet,
        options: &'a ParseOptions,
        layout: ColumnLayout,
    ) -> Result<Vec<Doubt<'a>>, Message> {
        let mut candidates = self.assign_named(sheet, options, layout)?;
        self.assign_locations(options, &mut candidates)?;
        let mut doubts = Vec::new();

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
                let repeated = self.assign_field(field, aliases, &mut candidates);
                doubts.extend(repeated.filter(|_| !options.only_stock || COUNT_FIELDS.contains(&field)));
            }
        }
        if layout == ColumnLayout::WooCommerce {
            candidates.retain(|candidate| !self.assign_attribute(candidate));
        }
        self.headers.extend(self.location_header("stock").map(|cell| ("stock", cell)));
        if let Some(cell) = self.location_header("price") {
            self.headers.entry("price").or_insert(cell);
        }

        self.assign_parents(sheet, layout, &mut candidates);

        // Shopify's inventory export ends with a column for each location.
        if layout == ColumnLayout::Shopify
            && let Some(last) = candidates.iter().position(|candidate| candidate.names[0] == "coo")
            && last + 1 < candidates.len()
        {
            if !["stock", "on_hand", "on_hand_new"].iter().any(|field| self.headers.contains_key(field)) {
                let names = candidates[last + 1..].iter().map(|candidate| &*candidate.cell.text);
                let cause = format!("the file has a stock column for each location: {}", text::list(names));
                return Err(message::LOCATION.after(cause));
            }
            if !self.locations.is_empty() {
                candidates.truncate(last);
            }
        }

        doubts.extend(self.find_doubts(&candidates, sheet, options, layout));
        Ok(doubts)
    }

    /// Applies the user's mapping and finds the metadata columns. Returns the remaining headers.
    fn assign_named(
        &mut self,
        sheet: &'a Sheet,
        options: &'a ParseOptions,
        layout: ColumnLayout,
    ) -> Result<Vec<Candidate<'a>>, Message> {
        let mapped = options.mapped_columns.iter().map(|(name, field)| (name, Some(field)));
        for (name, target) in mapped.chain(options.ignored_columns.iter().map(|name| (name, None))) {
            let name_text = text::abbreviate(name);
            let exact = sheet.header.cells.iter().filter(|cell| *cell.text == *name.trim());
            let similar = sheet.header.cells.iter().filter(|cell| names_header(name, &cell.text));
            let cells: Vec<_> = if exact.clone().count() > 0 { exact.collect() } else { similar.collect() };
            if cells.is_empty() {
                let headers = text::list(sheet.header.cells.iter().map(|cell| &*cell.text));
                return Err(format!("the file has no column {name_text:?}; its columns are {headers}").into());
            }

            for cell in cells {
                if !self.named_columns.insert(cell.column) {
                    return Err(
                        format!("the column {name_text:?} is mapped or ignored twice; keep one").into()
                    );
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
                    format!("{target:?} is not a field of this file; use metadata.KEY or one of {fields}")
                })?;
                self.mapped_fields.insert(field);
                if self.headers.insert(field, cell).is_some() {
                    return Err(format!("several columns are mapped to {field}; keep or rename one").into());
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

    /// Gives `field` the best of the `candidates`, and removes it from them. Returns a second one that is as good.
    fn assign_field(
        &mut self,
        field: &'static str,
        aliases: &str,
        candidates: &mut Vec<Candidate<'a>>,
    ) -> Option<Doubt<'a>> {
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
            let header = first.cell;
            // Vendure repeats a column for each language, as in `name:en`. The first one is used.
            let second = matches.find(|(_, other)| !other.cell.text.contains(':')).map(|(index, _)| index);
            let second = second.map(|index| candidates.remove(index).cell);
            self.headers.insert(field, candidates.remove(index).cell);

            return second.map(|second| {
                let [first_text, second_text] = [header, second].map(|cell| text::abbreviate(&cell.text));
                let cause = format!("the columns {first_text:?} and {second_text:?} hold the same field");
                Doubt { header: second, cause: Some(cause) }
            });
        }
        None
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
        let filled: HashSet<_> =
            sheet.rows.iter().flat_map(|row| &row.cells).map(|cell| cell.column).collect();
        let headers = sheet.header.cells.iter().filter(|header| filled.contains(&header.column));
        let unread = headers.filter(|header| self.imported_field(header.column, options).is_none());
        unread.map(|header| header.text.to_string()).collect()
    }
}

/// Every variation reads each attribute, so their number multiplies the cost of a file.
const ATTRIBUTES_MAX: u16 = 100;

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
