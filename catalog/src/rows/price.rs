//! Reads a product's regular price and its discount.

use engine::limits;
use jiff::{SignedDuration, Timestamp};

use crate::column_layout::ColumnLayout;
use crate::report::FieldError;
use crate::rows::record::ProductRecord;
use crate::values::field::{date_readings, parse_bool, short_date};
use crate::values::header::{is_among, normalize_header};
use crate::values::message::{self, Message};
use crate::values::number::{self, DecimalSeparator};
use crate::values::{money, text};

/// A price not yet converted to minor units, because its currency may come from the existing product.
#[derive(Clone, Debug)]
pub(crate) struct PriceText {
    field: &'static str,
    number: String,
    /// The currency symbols or codes around the number and in the column's header.
    currency_symbols: Vec<String>,
    /// The mapping that would accept the header, if its suffix may be no currency.
    mapping: Option<String>,
    decimal_separator: DecimalSeparator,
}

impl PriceText {
    pub(crate) fn read(record: &ProductRecord<'_>, field: &'static str) -> Option<PriceText> {
        let (number, [before, after]) = money::split_number_and_symbols(record.text(field)?);
        let columns = record.columns;
        let header = columns.headers.get(field)?;

        let suffix = record.header_unit(field);
        let is_remark = !suffix.is_empty() && !names_money(suffix);
        let is_location = columns.location_header(field).is_some_and(|it| it.column == header.column);
        let is_accepted = is_location || (is_remark && columns.mapped_fields.contains(field));
        let unit = if is_accepted { "" } else { suffix };
        let currency_symbols = [before, after, unit]
            .into_iter()
            .filter(|symbol| !symbol.is_empty())
            .map(text::abbreviate)
            .collect();

        Some(PriceText {
            field,
            number: number.to_owned(),
            currency_symbols,
            mapping: (is_remark && !is_accepted)
                .then(|| format!("{}={field}", text::abbreviate(&header.text))),
            decimal_separator: record.decimal_separator(field),
        })
    }

    /// The currency that the cell or its header names.
    pub(crate) fn currency(&self) -> Option<String> {
        self.currency_symbols.iter().find_map(|symbol| money::currency_for_code_or_symbol(symbol))
    }

    pub(crate) fn minor_units(&self, currency: &str) -> Result<u64, FieldError> {
        self.parse(currency).map_err(|error| (self.field, error))
    }

    fn parse(&self, currency: &str) -> Result<u64, Message> {
        let code = currency.to_ascii_uppercase();
        let decimals = money::decimal_places(currency)
            .ok_or_else(|| format!("{code} is not an ISO 4217 currency; add a currency column"))?;
        let amount = number::parse(&self.number, decimals, self.decimal_separator)?;

        if let Some(symbol) =
            self.currency_symbols.iter().find(|symbol| !money::accepts_symbol(currency, symbol))
        {
            let cause = format!("{symbol:?} does not match the currency {code}");
            return Err(match self.mapping.as_ref().filter(|mapping| mapping.contains(symbol)) {
                Some(mapping) => message::PRICE_REMARK.about(mapping, cause),
                None => format!("{cause}; remove it or correct the currency").into(),
            });
        }
        if amount > limits::UNIT_PRICE_MAX {
            return Err(format!(
                "must be at most {}",
                money::format_with_currency(limits::UNIT_PRICE_MAX, currency)
            )
            .into());
        }
        Ok(amount)
    }
}

/// Returns whether a header's suffix changes what its numbers are worth, unlike `Depot` or `gross`.
fn names_money(suffix: &str) -> bool {
    let is_currency = |text: &str| money::currency_for_code_or_symbol(text).is_some();
    // A capitalized word is no code: `Top` and `top shop` are no prices in Tongan paʻanga.
    let is_unit = |word: &str| {
        (is_currency(word) && !word.contains(char::is_lowercase))
            || is_among(&word.to_lowercase(), "cent cents ct pence minor")
    };
    (is_currency(suffix) && !suffix.starts_with(char::is_uppercase))
        || suffix.contains('$')
        || !suffix.contains(char::is_alphanumeric)
        || suffix.split([' ', ',']).any(is_unit)
}

/// A sale price and the period in which it replaces the regular price.
#[derive(Clone, Debug)]
pub(crate) struct Discount {
    pub(crate) price: PriceText,
    /// Each possible meaning of the start.
    starts_at: Vec<Timestamp>,
    /// The same for the end, which is exclusive.
    ends_at: Vec<Timestamp>,
}

impl Discount {
    pub(crate) fn read(record: &ProductRecord<'_>) -> Result<Option<Discount>, FieldError> {
        let Some(price) = PriceText::read(record, "sale_price") else { return Ok(None) };
        // Only WooCommerce gives products away like this. Other shops write 0 for "no sale price".
        let is_woocommerce = record.layout == ColumnLayout::WooCommerce && record.text("type").is_some();
        let is_blank =
            record.text("sale_price").is_some_and(|text| is_among(&normalize_header(text), "na none null"));
        let is_unset = is_blank || (!is_woocommerce && price.number.chars().all(|c| "0.,-".contains(c)));
        if is_unset || record.parse("on_sale", parse_bool)? == Some(false) {
            return Ok(None);
        }
        let times = |field| {
            let zone = record.zone(field).map_err(|error| (field, error.into()))?;
            record.parse(field, |text| date_readings(text, zone.as_ref()))
        };
        // An end date without a time includes that day.
        let is_date =
            record.is_date_only("sale_ends") || record.text("sale_ends").and_then(short_date).is_some();
        let last_day = SignedDuration::from_hours(if is_date { 24 } else { 0 });
        let ends_at = times("sale_ends")?.into_iter().flatten();
        let ends_at = ends_at.map(|time| time.checked_add(last_day).unwrap_or(Timestamp::MAX)).collect();
        Ok(Some(Discount { price, starts_at: times("sale_starts")?.unwrap_or_default(), ends_at }))
    }

    /// Fails if the answer depends on whether a date has the day or the month first.
    pub(crate) fn applies_at(&self, time: Timestamp) -> Result<bool, FieldError> {
        let bounds = [
            ("sale_starts", Vec::from_iter(self.starts_at.iter().map(|&start| start <= time))),
            ("sale_ends", Vec::from_iter(self.ends_at.iter().map(|&end| time < end))),
        ];
        if bounds.iter().any(|(_, is_within)| !is_within.is_empty() && !is_within.contains(&true)) {
            return Ok(false);
        }
        let message = "is ambiguous: the day or the month could be first; write the date as YYYY-MM-DD";
        let undecided = bounds.iter().find(|(_, is_within)| is_within.contains(&false));
        undecided.map_or(Ok(true), |&(field, _)| Err((field, message.into())))
    }
}
