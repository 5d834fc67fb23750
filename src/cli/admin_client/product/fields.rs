//! The flags that set product fields, shared by `product put`, `update` and `schedule`.

use clap::ValueEnum;
use clap::builder::BoolishValueParser;
use jiff::tz::TimeZone;
use serde_json::{Value, json};

use crate::admin_client::{Error, time_flags};
pub(in crate::admin_client) use config::product_input::{now, parse_time};

/// A product's editable fields.
#[derive(Debug, clap::Args)]
pub(super) struct ProductFieldArgs {
    /// The name shown to buyers.
    #[arg(long)]
    name: Option<String>,
    /// The price of one unit in minor units: 1999 is 19.99 EUR.
    #[arg(long, value_name = "AMOUNT", value_parser = parse_minor_units)]
    price: Option<u64>,
    /// The price's ISO 4217 currency, such as EUR.
    #[arg(long, value_name = "CODE")]
    currency: Option<String>,
    /// The shop's SKU, up to 255 characters.
    #[arg(long)]
    sku: Option<String>,
    /// A plain-text description.
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    /// The http(s) URL of an image.
    #[arg(long, value_name = "URL")]
    image_url: Option<String>,
    /// A public metadata entry; repeat for more. `put` replaces all entries; `update` merges them, and KEY=
    /// deletes one.
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_key_value)]
    metadata: Vec<(String, String)>,
    /// How many units one buyer may reserve and buy; 1 if unset.
    #[arg(long, value_name = "UNITS")]
    max_per_buyer: Option<u32>,
    /// How many units one buyer may reserve and buy across the product's group; unlimited if unset.
    #[arg(long, value_name = "UNITS")]
    max_per_buyer_in_group: Option<u32>,
    /// How long an unpaid reservation lasts, such as 600 or 10m; 10m if unset. The maximum is 24h, or 14d
    /// with external payment.
    #[arg(long, value_name = "DURATION", value_parser = catalog::time::parse_seconds)]
    hold_seconds: Option<u64>,
    /// `provider`, `external` (the shop confirms payments) or `none` (a hold becomes an order immediately);
    /// `provider` if unset.
    #[arg(long, value_name = "MODE")]
    payment: Option<String>,
    /// Let buyers change the quantity and metadata of their holds; `false` turns it off.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", value_parser = BoolishValueParser::new())]
    buyer_can_edit: Option<bool>,
    /// Refuse payment until the shop has set a hold's charges, such as shipping; `false` turns it off.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", value_parser = BoolishValueParser::new())]
    require_charges: Option<bool>,
    /// Let buyers join a waitlist before the sale opens and while it is sold out; `false` turns it off.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", value_parser = BoolishValueParser::new())]
    waitlist: Option<bool>,
    /// How long units stay reserved for a buyer from the waitlist, such as 3600 or 1h; --hold-seconds if
    /// unset.
    #[arg(long, value_name = "DURATION", value_parser = catalog::time::parse_seconds)]
    offer_seconds: Option<u64>,
    /// The title under which the sale page shows the product with its other variants.
    #[arg(long, value_name = "TITLE")]
    article: Option<String>,
    /// The product's place on the sale page. Lower numbers come first.
    #[arg(long, value_name = "N")]
    position: Option<u32>,
    /// Hide the product from buyers without an access code; `false` turns it off.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", value_parser = BoolishValueParser::new())]
    requires_code: Option<bool>,
    #[command(flatten)]
    pub(super) schedule: SaleScheduleArgs,
    /// Unset a field; repeat for more.
    #[arg(long, value_name = "FIELD", value_delimiter = ',')]
    clear: Vec<ClearableField>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum ClearableField {
    Sku,
    Description,
    #[value(alias = "image_url")]
    ImageUrl,
    Metadata,
    Position,
    #[value(alias = "max_per_buyer_in_group")]
    MaxPerBuyerInGroup,
    #[value(alias = "opens_at")]
    OpensAt,
    #[value(alias = "closes_at")]
    ClosesAt,
    #[value(alias = "offer_seconds")]
    OfferSeconds,
    Article,
}

/// The opening and closing times of a sale.
#[derive(Debug, clap::Args)]
#[group(skip)]
pub struct SaleScheduleArgs {
    /// When the sale opens: 2030-11-27T10:00:00+01:00, a local time with --timezone, or `now`; open
    /// immediately if unset.
    #[arg(long, value_name = "TIME")]
    opens_at: Option<String>,
    /// When the sale closes, or `never`; never if unset.
    #[arg(long, value_name = "TIME")]
    closes_at: Option<String>,
    /// The time zone of times without a UTC offset, such as Europe/Berlin.
    #[arg(long, value_name = "ZONE", value_parser = catalog::time::parse_zone)]
    timezone: Option<TimeZone>,
}

impl ProductFieldArgs {
    /// Builds a request body with only the fields that were given.
    pub(super) fn to_request_body(&self) -> Result<Value, Error> {
        let price = object_without_empty_members([
            ("amount", json!(self.price)),
            ("currency", json!(self.currency.as_deref().map(str::to_lowercase))),
        ]);
        let mut body = object_without_empty_members([
            ("name", json!(self.name)),
            ("price", price),
            ("sku", json!(self.sku)),
            ("description", json!(self.description)),
            ("image_url", json!(self.image_url)),
            ("metadata", self.metadata.iter().cloned().collect()),
            ("max_per_buyer", json!(self.max_per_buyer)),
            ("max_per_buyer_in_group", json!(self.max_per_buyer_in_group)),
            ("hold_seconds", json!(self.hold_seconds)),
            ("payment", json!(self.payment.as_deref().map(str::to_lowercase))),
            ("buyer_can_edit", json!(self.buyer_can_edit)),
            ("require_charges", json!(self.require_charges)),
            ("waitlist", json!(self.waitlist)),
            ("offer_seconds", json!(self.offer_seconds)),
            ("article", json!(self.article)),
            ("position", json!(self.position)),
            ("requires_code", json!(self.requires_code)),
        ]);
        self.schedule.apply_to_body(&mut body)?;

        for field in self.clear.iter().filter_map(ClearableField::to_possible_value) {
            let flag = field.get_name();
            // Indexing `body` mutably inserts a null for a missing key. The API clears a field that is null.
            if !body[flag.replace('-', "_")].take().is_null() {
                return Err(Error::Usage(format!(
                    "--{flag} conflicts with --clear {flag}; pass one of them"
                )));
            }
        }
        Ok(body)
    }
}

impl SaleScheduleArgs {
    /// Sets `opens_at` and `closes_at` in `body` to UTC times. A flag overrides a time that is already in
    /// `body`.
    pub(super) fn apply_to_body(&self, body: &mut Value) -> Result<(), Error> {
        for (field, flag_value, unset_keyword) in
            [("opens_at", &self.opens_at, "now"), ("closes_at", &self.closes_at, "never")]
        {
            let Some(text) = flag_value.as_deref().or(body[field].as_str()) else { continue };
            time_flags::warn_if_surprising(field, text, self.timezone.as_ref());
            body[field] = match parse_time(text, self.timezone.as_ref()) {
                _ if text.eq_ignore_ascii_case(unset_keyword) => Value::Null,
                Ok(time) => time.to_string().into(),
                // Pass the text on unchanged if only jiff rejects it. The API accepts the last day of the
                // year 9999, which is beyond jiff's range.
                Err(_) if humantime::parse_rfc3339(text).is_ok() => text.into(),
                Err(error) => return Err(Error::Usage(format!("{field}: {error}"))),
            };
        }
        Ok(())
    }
}

/// Builds an object from the members that are neither null nor an empty object.
pub(in crate::admin_client) fn object_without_empty_members<const N: usize>(
    members: [(&str, Value); N],
) -> Value {
    members.into_iter().filter(|(_, value)| !value.is_null() && *value != json!({})).collect()
}

fn parse_key_value(text: &str) -> Result<(String, String), &'static str> {
    text.split_once('=').map(|(key, value)| (key.to_owned(), value.to_owned())).ok_or("expected KEY=VALUE")
}

/// Parses an amount of money in minor units.
pub(in crate::admin_client) fn parse_minor_units(text: &str) -> Result<u64, String> {
    let message = "expected a whole number of minor units, such as 1950 for 19.50 in a currency with cents";
    text.parse().map_err(|_| message.to_owned())
}
