//! Finds the unread columns that could change what is sold. The import stops until each is mapped or ignored.
//!
//! No list of headers covers every language and shop. A column of numbers, dates or yes and no is therefore doubtful
//! unless it is known to be [harmless](super::harmless).

use std::collections::HashMap;

use crate::column_layout::{self as layout, COUNT_FIELDS, ColumnLayout};
use crate::columns::column_map::{Candidate, ColumnMap};
use crate::columns::harmless;
use crate::options::ParseOptions;
use crate::values::cell::{Cell, FORMULA_ERRORS, Row, Sheet, values, without_text_marker};
use crate::values::field::{has_effect, is_sale_date, parse_bool};
use crate::values::header::{is_among, normalize_header};
use crate::values::message::{self, Message};
use crate::values::{money, text};

/// How many values decide what a column holds.
const SAMPLED_VALUES: usize = 100;
/// Longer text is no number, date or flag.
const VALUE_BYTES_MAX: usize = 64;
/// The most columns that a message names.
const NAMED_COLUMNS_MAX: usize = 100;

/// Words for yes and no beside those that a field accepts.
const FLAG_WORDS: &str = "x ok on off active inactive enabled disabled draft hidden visible sim nao tak nie nee nej nei ano ne igen nem kylla ei \
    evet hayır да нет так ні ναι οχι はい いいえ 是 否";
/// Parts of the headers of quantities.
const QUANTITY_PARTS: &str = "qty quantit count stock menge bestand anzahl cantidad";
const FLAG_SIGNS: [char; 6] = ['✓', '✔', '✅', '✗', '✘', '❌'];

/// A column that the user must map or ignore.
pub(super) struct Doubt<'a> {
    pub(super) header: &'a Cell,
    /// `None` if only the kind of its values is known.
    pub(super) cause: Option<String>,
}

impl<'a> ColumnMap<'a> {
    pub(super) fn find_doubts(
        &self,
        unread: &[Candidate<'a>],
        sheet: &Sheet,
        options: &ParseOptions,
        layout: ColumnLayout,
    ) -> Vec<Doubt<'a>> {
        let samples = sample_values(unread, sheet);
        // A count does not read these fields either.
        let states =
            ["status", "published", "visibility", "paused"].into_iter().filter(|_| options.only_stock);
        let states = states.filter_map(|field| self.headers.get(field));
        let mut doubts = Vec::from_iter(states.filter_map(|header| self.doubt_between_bins(header, sheet)));

        for candidate in unread {
            let sample = &samples[&candidate.cell.column];
            let has_mostly = |is_kind: fn(&str) -> bool| {
                let count = sample.iter().filter(|text| is_kind(text)).count();
                count > 0 && 2 * count >= sample.len()
            };
            let name = &candidate.names[1];
            let field = layout.header_aliases().find(|(_, aliases)| is_among(name, aliases)).map(|it| it.0);
            let is_unsupported = layout::UNSUPPORTED_HEADERS.iter().any(|(_, list)| is_among(name, list));

            let has_prices = || harmless::names_price(candidate) || has_mostly(is_price);
            let is_harmless = harmless::is_harmless(candidate, layout);
            if options.only_stock
                && !is_harmless
                && !has_prices()
                && let Some(doubt) = self.doubt_between_bins(candidate.cell, sheet)
            {
                doubts.push(doubt);
                continue;
            }

            let is_outside_count = field.map_or_else(has_prices, |field| !COUNT_FIELDS.contains(&field));
            if options.only_stock && is_outside_count {
                continue;
            }

            let has_known_effect = !options.only_stock || field.is_some();
            let cause =
                has_known_effect.then(|| self.effect_of_ignoring(candidate, field, sheet, layout)).flatten();
            // People write "ok" or a remark where they have nothing to correct.
            let has_corrections = QUANTITY_PARTS.split(' ').any(|part| name.contains(part))
                && sample.iter().any(|text| is_number(text));
            let is_doubtful = || {
                !is_unsupported
                    && !is_harmless
                    && (has_corrections
                        || has_mostly(|text| is_number(text) || is_flag(text) || is_sale_date(text)))
                    && !field.is_some_and(|field| self.is_settled(field, candidate.cell, sheet))
            };
            if cause.is_some() || is_doubtful() {
                doubts.push(Doubt { header: candidate.cell, cause });
            }
        }
        doubts
    }

    /// A count adds up bins, and must not add those of a location from which the user does not sell.
    fn doubt_between_bins(&self, header: &'a Cell, sheet: &Sheet) -> Option<Doubt<'a>> {
        self.headers.get("bin")?;
        let mut first_values = HashMap::new();
        let differs = sheet.rows.iter().any(|row| {
            let Some(cell) = row.cell(header.column) else { return false };
            let product = ["sku", "id", "location"].map(|field| self.text(row, field));
            product[..2] != [None, None] && *first_values.entry(product).or_insert(&cell.text) != &cell.text
        });

        differs.then(|| {
            let name = text::abbreviate(&header.text);
            let cause = format!(
                "the column {name:?} differs between the bins of a product, so it may be a location that is not for sale"
            );
            Doubt { header, cause: Some(cause) }
        })
    }

    /// Returns what leaving out a column with a known header would change. `field` is the one that the header names.
    fn effect_of_ignoring(
        &self,
        candidate: &Candidate<'_>,
        field: Option<&str>,
        sheet: &Sheet,
        layout: ColumnLayout,
    ) -> Option<String> {
        let header = text::abbreviate(&candidate.cell.text);
        let name = candidate.names[1].as_str();
        let values = || values(sheet, candidate.cell);
        let has_value = || values().any(has_effect);

        if let Some((effect, _)) = layout::UNSUPPORTED_HEADERS.iter().find(|(_, list)| is_among(name, list)) {
            return has_value()
                .then(|| format!("the column {header:?} {effect}, and cannot be read as it is"));
        }
        if layout == ColumnLayout::Plain
            && is_among(name, layout::ROW_TYPES)
            && values().any(|text| is_among(&text.to_lowercase(), layout::VARIANT_ROW_TYPES))
        {
            return Some(format!(
                "the column {header:?} marks rows as variants of others, but each row would be sold on its own"
            ));
        }

        let field = field?;
        let Some(used) = self.headers.get(field) else {
            let is_needed = ["stock", "on_hand"].iter().all(|field| !self.headers.contains_key(field));
            return (matches!(field, "stock" | "on_hand") && is_needed && has_value())
                .then(|| format!("the column {header:?} may or may not be the stock"));
        };

        // Other fields have headers that often stand side by side with different meanings, such as a name and a title.
        let is_rival = match field {
            _ if self.mapped_fields.contains(field) => false,
            // The API's own products have an object with this name.
            "stock" if sheet.is_json && name == "currentstock" => false,
            "price" | "stock" | "on_hand" => candidate.names[0] == name,
            _ => matches!(field, "sale_price" | "published" | "visibility" | "paused"),
        };
        let row = is_rival.then(|| first_disagreement(candidate.cell, used, sheet))??;
        let used = text::abbreviate(&used.text);
        Some(format!("the columns {used:?} and {header:?} disagree in row {}", row.number))
    }

    /// Returns whether a further column for `field` leaves no doubt: the user has chosen another, or the two agree.
    fn is_settled(&self, field: &str, header: &Cell, sheet: &Sheet) -> bool {
        self.mapped_fields.contains(field)
            || self.headers.get(field).is_some_and(|used| first_disagreement(header, used, sheet).is_none())
    }
}

/// Names every column and the options that settle them, so that one more try is enough.
pub(super) fn to_message(doubts: &[Doubt<'_>]) -> Message {
    let named = &doubts[..doubts.len().min(NAMED_COLUMNS_MAX)];
    let unexplained = named.iter().filter(|doubt| doubt.cause.is_none());
    let headers =
        Vec::from_iter(unexplained.map(|doubt| format!("{:?}", text::abbreviate(&doubt.header.text))));

    let mut causes = Vec::from_iter(named.iter().filter_map(|doubt| doubt.cause.clone()));
    match &headers[..] {
        [] => {}
        [only] => causes.push(format!("the column {only} is not read, but may change what is sold")),
        all => {
            causes.push(format!("the columns {} are not read, but may change what is sold", all.join(", ")))
        }
    }
    if named.len() < doubts.len() {
        causes.push(format!("{} more columns are doubtful", doubts.len() - named.len()));
    }

    // The flags get pasted into a shell. They match a header without its punctuation too.
    let argument =
        |doubt: &Doubt<'_>| doubt.header.text.replace(|c: char| c.is_control() || "\"$`\\!".contains(c), " ");
    if let [only] = named {
        return message::MAP_OR_IGNORE.about(&argument(only), causes.join("; "));
    }
    let mut flags = Vec::from_iter(named.iter().map(|doubt| format!("--ignore \"{}\"", argument(doubt))));
    flags.dedup();
    message::MAP_OR_IGNORE_EACH.about(&flags.join(" "), causes.join("; "))
}

fn first_disagreement<'a>(header: &Cell, used: &Cell, sheet: &'a Sheet) -> Option<&'a Row> {
    sheet.rows.iter().find(|row| {
        let [ours, theirs] = [header, used].map(|cell| row.cell(cell.column).map(|cell| &*cell.text));
        let are_same_flag =
            ours.zip(theirs).is_some_and(|(a, b)| parse_bool(a).is_ok() && parse_bool(a) == parse_bool(b));
        ours.is_some() && ours != theirs && !are_same_flag
    })
}

/// Returns the first values of each column, without placeholders such as `-`. It reads each cell once.
fn sample_values<'a>(columns: &[Candidate<'_>], sheet: &'a Sheet) -> HashMap<usize, Vec<&'a str>> {
    let mut samples: HashMap<_, _> = columns.iter().map(|it| (it.cell.column, Vec::new())).collect();
    for cell in sheet.rows.iter().flat_map(|row| &row.cells) {
        let Some(sample) = samples.get_mut(&cell.column).filter(|it| it.len() < SAMPLED_VALUES) else {
            continue;
        };
        let text = without_text_marker(&cell.text);
        let is_placeholder = !text.contains(|c: char| c.is_alphanumeric() || FLAG_SIGNS.contains(&c))
            || ["n/a", "na", "nan", "none", "null"].iter().any(|word| text.eq_ignore_ascii_case(word))
            || FORMULA_ERRORS.contains(&text);
        if !is_placeholder {
            sample.push(if text.len() <= VALUE_BYTES_MAX { text } else { "" });
        }
    }
    samples
}

fn is_currency(symbol: &str) -> bool {
    symbol.contains(['$', '¥'])
        || is_among(symbol.trim_end_matches('.'), "kr Fr Rs Kč Ft")
        || money::currency_for_code_or_symbol(symbol).is_some()
}

/// Accepts a currency or a unit beside the number, but no code such as `A1` or `2XL`.
fn is_number(text: &str) -> bool {
    let (number, [before, after]) = money::split_number_and_symbols(text);
    let is_symbol = |text: &str| !text.contains(char::is_alphabetic) || is_currency(text);
    let is_unit = text.rsplit_once(' ').is_some_and(|(_, last)| last == after)
        || is_among(&normalize_header(after), layout::STOCK_UNITS);

    number.contains(|c: char| c.is_ascii_digit())
        && !number.contains(char::is_alphabetic)
        && is_symbol(before)
        && (is_symbol(after) || is_unit)
}

/// An ERP can write a count as `4.00`, so only other cents reveal a price.
fn is_price(text: &str) -> bool {
    let (number, symbols) = money::split_number_and_symbols(text);
    let has_cents =
        number.rsplit_once(['.', ',']).is_some_and(|(_, cents)| cents.len() == 2 && cents != "00");
    is_number(text) && !is_sale_date(text) && (has_cents || symbols.into_iter().any(is_currency))
}

fn is_flag(text: &str) -> bool {
    parse_bool(text).is_ok() || is_among(&normalize_header(text), FLAG_WORDS) || text.starts_with(FLAG_SIGNS)
}
