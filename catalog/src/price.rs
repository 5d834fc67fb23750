//! Reads a product's regular price and its discount.

use engine::limits;
use jiff::civil::Date;
use jiff::tz::TimeZone;
use jiff::{SignedDuration, Timestamp};

use crate::column_layout::ColumnLayout;
use crate::header::{is_among, normalize_header};
use crate::message::{self, Message};
use crate::number::{self, DecimalSeparator};
use crate::parsed_product::parse_bool;
use crate::record::ProductRecord;
use crate::report::FieldError;
use crate::{money, text, time};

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

/// Warns about a header such as `price_cents`, whose prices would be a hundred times too high.
pub(crate) fn minor_units_warning(header: &str) -> Option<Message> {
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
        let times = |field| record.parse(field, |text| readings(text, record.zone(field).as_ref()));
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

pub(crate) fn is_sale_date(text: &str) -> bool {
    !matches!(readings(text, Some(&TimeZone::UTC)), Err(time::Error::Invalid(_)))
}

/// Returns what `text` can mean. Magento writes dates such as `7/4/16` in the order of its user's locale.
fn readings(text: &str, zone: Option<&TimeZone>) -> Result<Vec<Timestamp>, time::Error> {
    let orders = short_date(text).into_iter().flat_map(|[a, b, year]| [(year, a, b), (year, b, a)]);
    let dates = orders
        .filter_map(|(year, month, day)| Date::new(year, month.try_into().ok()?, day.try_into().ok()?).ok());
    let dates = Vec::from_iter(dates.map(|date| date.to_string()));
    let spellings = if dates.is_empty() { vec![text.to_owned()] } else { dates };
    spellings.iter().map(|text| time::parse(text, zone)).collect()
}

/// Splits a date that ends with the year, and adds a missing century.
fn short_date(text: &str) -> Option<[i16; 3]> {
    let numbers: Vec<i16> = text.split(['/', '.']).map(|part| part.parse().ok()).collect::<Option<_>>()?;
    match numbers[..] {
        [a @ 1..=31, b, year] => Some([a, b, if year < 100 { 2000 + year } else { year }]),
        _ => None,
    }
}
