//! The flags that set product fields, shared by `product put`, `update` and `schedule`.

use api_model::Word;
use api_model::request::{PriceBody, ProductBody, ScheduleBody};
use clap::ValueEnum;
use clap::builder::BoolishValueParser;
use jiff::tz::TimeZone;
use serde_json::Value;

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
    /// How many units one buyer may reserve and buy; if unset, the sale's limit or else 1.
    #[arg(long, value_name = "UNITS")]
    max_per_buyer: Option<u32>,
    /// How many units one buyer may reserve and buy across the product's group. A new product takes it from the
    /// others.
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
    /// Keep the product off sale and from all buyers; `false` publishes it.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", value_parser = BoolishValueParser::new())]
    draft: Option<bool>,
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
    #[value(alias = "max_per_buyer")]
    MaxPerBuyer,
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
    /// When the sale opens: 2030-11-27T10:00:00+01:00, a local time with --timezone, or `now`.
    #[arg(long, value_name = "TIME")]
    opens_at: Option<String>,
    /// When the sale closes, or `never`.
    #[arg(long, value_name = "TIME")]
    closes_at: Option<String>,
    /// The time zone of times without a UTC offset, such as Europe/Berlin.
    #[arg(long, value_name = "ZONE", value_parser = catalog::time::parse_zone)]
    timezone: Option<TimeZone>,
}

impl ProductFieldArgs {
    /// Builds a request body with only the fields that were given.
    pub(super) fn to_request_body(&self) -> Result<ProductBody, Error> {
        let currency = self.currency.as_deref().map(str::to_lowercase);
        let has_price = self.price.is_some() || currency.is_some();
        let metadata = self.metadata.iter().map(|(key, value)| (key.clone(), Some(value.clone())));
        let ScheduleBody { opens_at, closes_at, .. } = self.schedule.to_request_body()?;

        let mut body = ProductBody {
            name: self.name.clone(),
            price: has_price.then_some(PriceBody { amount: self.price, currency }),
            sku: self.sku.clone().map(Some),
            description: self.description.clone().map(Some),
            image_url: self.image_url.clone().map(Some),
            metadata: (!self.metadata.is_empty()).then(|| Some(metadata.collect())),
            max_per_buyer: self.max_per_buyer.map(Some),
            max_per_buyer_in_group: self.max_per_buyer_in_group.map(Some),
            hold_seconds: self.hold_seconds,
            payment: self.payment.as_deref().map(|mode| Word::new(mode.to_lowercase())),
            buyer_can_edit: self.buyer_can_edit.map(Some),
            require_charges: self.require_charges.map(Some),
            waitlist: self.waitlist.map(Some),
            offer_seconds: self.offer_seconds.map(Some),
            article: self.article.clone().map(Some),
            position: self.position.map(Some),
            requires_code: self.requires_code.map(Some),
            draft: self.draft.map(Some),
            opens_at,
            closes_at,
            ..ProductBody::default()
        };

        for field in &self.clear {
            if field.clear_in(&mut body) {
                let value = field.to_possible_value().expect("no field is skipped");
                let flag = value.get_name();
                return Err(Error::Usage(format!(
                    "--{flag} conflicts with --clear {flag}; pass one of them"
                )));
            }
        }
        Ok(body)
    }
}

impl ClearableField {
    /// Sets the field to null, and returns whether it had a value.
    fn clear_in(self, body: &mut ProductBody) -> bool {
        fn clear<T>(field: &mut Option<Option<T>>) -> bool {
            field.replace(None).flatten().is_some()
        }

        match self {
            ClearableField::Sku => clear(&mut body.sku),
            ClearableField::Description => clear(&mut body.description),
            ClearableField::ImageUrl => clear(&mut body.image_url),
            ClearableField::Metadata => clear(&mut body.metadata),
            ClearableField::Position => clear(&mut body.position),
            ClearableField::MaxPerBuyer => clear(&mut body.max_per_buyer),
            ClearableField::MaxPerBuyerInGroup => clear(&mut body.max_per_buyer_in_group),
            ClearableField::OpensAt => clear(&mut body.opens_at),
            ClearableField::ClosesAt => clear(&mut body.closes_at),
            ClearableField::OfferSeconds => clear(&mut body.offer_seconds),
            ClearableField::Article => clear(&mut body.article),
        }
    }
}

impl SaleScheduleArgs {
    pub(in crate::admin_client) fn to_request_body(&self) -> Result<ScheduleBody, Error> {
        Ok(ScheduleBody {
            opens_at: self.opens_at.as_deref().map(|text| self.to_utc("opens_at", text)).transpose()?,
            closes_at: self.closes_at.as_deref().map(|text| self.to_utc("closes_at", text)).transpose()?,
            draw_closes_at: None,
        })
    }

    /// Reads the value of `--draw-closes-at`, in the same time zone.
    pub(in crate::admin_client) fn draw_closing(&self, text: Option<&str>) -> Result<Option<String>, Error> {
        text.map(|text| time_flags::parse_time_flag("--draw-closes-at", text, self.timezone.as_ref()))
            .transpose()
    }

    /// Reads the times in a file's `body` like those of the flags.
    pub(super) fn convert_times(&self, body: &mut Value) -> Result<(), Error> {
        for field in ["opens_at", "closes_at"] {
            if let Some(text) = body[field].as_str() {
                body[field] = self.to_utc(field, text)?.into();
            }
        }
        Ok(())
    }

    /// Returns `None` for the word that unsets `field`.
    fn to_utc(&self, field: &str, text: &str) -> Result<Option<String>, Error> {
        time_flags::warn_if_surprising(field, text, self.timezone.as_ref());

        let unset_keyword = if field == "opens_at" { "now" } else { "never" };
        match parse_time(text, self.timezone.as_ref()) {
            _ if text.eq_ignore_ascii_case(unset_keyword) => Ok(None),
            Ok(time) => Ok(Some(time.to_string())),
            // Pass the text on unchanged if only jiff rejects it. The API accepts the last day of the
            // year 9999, which is beyond jiff's range.
            Err(_) if api_model::parse_rfc3339(text).is_some() => Ok(Some(text.to_owned())),
            Err(error) => Err(Error::Usage(format!("{field}: {error}"))),
        }
    }
}

fn parse_key_value(text: &str) -> Result<(String, String), &'static str> {
    text.split_once('=').map(|(key, value)| (key.to_owned(), value.to_owned())).ok_or("expected KEY=VALUE")
}

/// Parses an amount of money in minor units.
pub(in crate::admin_client) fn parse_minor_units(text: &str) -> Result<u64, String> {
    let message = "expected a whole number of minor units, such as 1950 for 19.50 in a currency with cents";
    text.parse().map_err(|_| message.to_owned())
}
