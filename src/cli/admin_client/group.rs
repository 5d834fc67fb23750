//! `flashsale group`: the settings of a product group's sale.

use std::collections::BTreeMap;

use api_model::request::{Body, Entries, PickupBody, PriceBody, PricesBody, SalePatch};
use api_model::{ProductGroupChangeJson, SaleJson, SaleTotalsJson, SetupWarning, Word};
use catalog::money::format_with_currency;
use clap::Subcommand;
use serde_json::{Map, Value};

use super::product::fields::parse_minor_units;
use super::{ApiRequest, ConnectionArgs, Error, Nullable, table, url_path};
use crate::output;

/// Subcommands of `flashsale group`.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Shows a group's state, totals and settings.
    Show {
        /// The group: the part of a product id before the first dot.
        group: String,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
    /// Changes the given settings, and keeps the others. An empty text clears a setting.
    ///
    /// A COUNTRY is a two-letter code such as DE, EU for its members, or * for all others. Amounts are in minor
    /// units, such as 490 for 4.90.
    Set {
        /// The group: the part of a product id before the first dot.
        group: String,
        #[command(flatten)]
        changes: Box<Changes>,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
    /// Gives all or some of a group's products one price, atomically. Holds and orders keep theirs.
    Price {
        /// The group: the part of a product id before the first dot.
        group: String,
        /// The price of one unit in minor units: 1999 is 19.99 EUR.
        #[arg(long, value_name = "AMOUNT", value_parser = parse_minor_units)]
        price: u64,
        /// The price's ISO 4217 currency, such as EUR.
        #[arg(long, value_name = "CODE")]
        currency: String,
        /// Change only these products, separated by commas.
        #[arg(long, value_name = "IDS", value_delimiter = ',')]
        products: Option<Vec<String>>,
        #[command(flatten)]
        connection: ConnectionArgs,
    },
}

#[derive(Debug, clap::Args)]
pub struct Changes {
    /// The sale's name on its page, in link previews and in mail.
    #[arg(long, value_name = "TEXT")]
    title: Option<String>,
    /// Plain text about the sale.
    #[arg(long, value_name = "TEXT")]
    description: Option<String>,
    /// The sale's image.
    #[arg(long, value_name = "URL")]
    image_url: Option<String>,
    /// Whether /shop shows the sale.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    listed: Option<bool>,
    /// The language of the page and of mail, such as de.
    #[arg(long, value_name = "TAG")]
    language: Option<String>,
    /// Countries served and their shipping rates, such as DE=490,EU=990. COUNTRY=none removes one, and none
    /// removes all.
    #[arg(long, value_name = "COUNTRY=AMOUNT")]
    shipping: Vec<String>,
    /// The price of the units from which shipping is free, or none.
    #[arg(long, value_name = "AMOUNT", value_parser = parse_amount)]
    free_shipping_from: Option<Nullable<u64>>,
    /// Offer pickup with these instructions, such as the address and opening hours.
    #[arg(long, value_name = "TEXT")]
    pickup: Option<String>,
    /// The country of the pickup place, which selects the tax rate.
    #[arg(long, value_name = "COUNTRY", requires = "pickup")]
    pickup_country: Option<String>,
    /// Tax rates, such as DE=19,AT=20. COUNTRY=none removes one, and none removes all.
    #[arg(long, value_name = "COUNTRY=PERCENT")]
    tax: Vec<String>,
    /// Whether prices and shipping include the tax. If false, it is added. The first tax rate requires this.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    tax_included: Option<bool>,
    /// Nothing is shipped or collected, so buyers give no address.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    no_delivery: Option<bool>,
    /// With --no-delivery, the country whose tax rate every buyer pays, or none.
    #[arg(long, value_name = "COUNTRY")]
    tax_country: Option<String>,
    /// The most units that one buyer can have of all products together, also those added later, or none.
    #[arg(long, value_name = "UNITS", value_parser = parse_count)]
    max_per_buyer: Option<Nullable<u32>>,
    /// The most orders that one card can pay, or none.
    #[arg(long, value_name = "N", value_parser = parse_count)]
    max_orders_per_card: Option<Nullable<u32>>,
    /// Whether one order can have several products. Whatever ships your orders must read their `lines`, or it
    /// ships only the first.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    carts: Option<bool>,
    /// Whether buyers can cancel their own free orders, which puts the units back on sale.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    buyers_cancel_free_orders: Option<bool>,
    /// Whether a product's limit per buyer counts all variants of its article, such as a hoodie's sizes.
    #[arg(long, value_name = "BOOL", num_args = 0..=1, default_missing_value = "true")]
    limit_per_article: Option<bool>,
}

pub(super) async fn run(command: Command) -> Result<(), Error> {
    let path = |group: &str| format!("/v1/groups/{}", url_path::encode_segment(group));
    match command {
        Command::Show { group, connection } => {
            connection.call_and_print(ApiRequest::get(path(&group)), format_settings).await
        }
        Command::Set { group, changes, connection } => {
            let patch = changes.into_patch().map_err(Error::Usage)?;
            if patch.to_json().is_empty() {
                return Err(Error::Usage("give a setting to change, such as --title; see --help".to_owned()));
            }

            let reply = connection.api_client()?.call(ApiRequest::patch(path(&group), patch)).await?;
            let warnings = reply.body["warnings"].as_array().cloned().unwrap_or_default();
            output::print_line(if connection.json { reply.raw_body } else { format_settings(reply.json()?) });
            for warning in warnings.iter().filter_map(Value::as_str) {
                output::print_note(format_args!("warning: {warning}"));
            }
            Ok(())
        }
        Command::Price { group, price, currency, products, connection } => {
            let body = PricesBody { price: PriceBody::new(price, &currency.to_lowercase()), products };
            connection.call_and_print(ApiRequest::post(path(&group) + "/prices", body), format_change).await
        }
    }
}

pub(super) fn format_change(change: ProductGroupChangeJson) -> String {
    let ProductGroupChangeJson { group, products, changed, skipped, warnings, .. } = change;
    for warning in warnings {
        output::print_note(format_args!("warning: {warning}"));
    }
    format!("{group}: {changed} of {products} products changed, {skipped} skipped (archived or frozen)")
}

impl Changes {
    pub(super) fn into_patch(self) -> Result<SalePatch, String> {
        let pickup = match (self.pickup, self.pickup_country) {
            (None, _) => None,
            (Some(text), _) if matches!(&*text, "" | "none") => Some(None),
            (Some(_), None) => return Err("--pickup needs --pickup-country, such as DE".to_owned()),
            (Some(instructions), Some(country)) => Some(Some(PickupBody { country, instructions })),
        };

        Ok(SalePatch {
            title: self.title.map(Some),
            description: self.description.map(Some),
            image_url: self.image_url.map(Some),
            listed: self.listed.map(Some),
            language: self.language.map(Some),
            shipping: by_country("--shipping", &self.shipping, parse_shipping_rate)?,
            free_shipping_from: self.free_shipping_from,
            pickup,
            tax_rates: by_country("--tax", &self.tax, |text| Ok(text.into()))?,
            tax_included: self.tax_included,
            no_delivery: self.no_delivery.map(Some),
            tax_country: self.tax_country.map(|code| (!is_none(&code)).then_some(code)),
            max_per_buyer: self.max_per_buyer,
            max_orders_per_card: self.max_orders_per_card,
            carts: self.carts.map(Some),
            limit_per_article: self.limit_per_article.map(Some),
            buyers_cancel_free_orders: self.buyers_cancel_free_orders.map(Some),
        })
    }
}

fn is_none(text: &str) -> bool {
    text.is_empty() || text.eq_ignore_ascii_case("none")
}

fn parse_amount(text: &str) -> Result<Nullable<u64>, String> {
    if is_none(text) { Ok(None) } else { parse_minor_units(text).map(Some) }
}

fn parse_shipping_rate(text: &str) -> Result<Value, String> {
    parse_minor_units(text).map(Value::from)
}

fn parse_count(text: &str) -> Result<Nullable<u32>, &'static str> {
    if is_none(text) {
        Ok(None)
    } else {
        text.parse().map(Some).map_err(|_| "expected a whole number, or none")
    }
}

fn by_country(
    flag: &str,
    lists: &[String],
    parse: fn(&str) -> Result<Value, String>,
) -> Result<Option<Nullable<Entries>>, String> {
    match lists {
        [] => return Ok(None),
        [list] if is_none(list) => return Ok(Some(None)),
        _ => {}
    }

    let mut entries: Vec<String> = Vec::new();
    for part in lists.iter().flat_map(|list| list.split(',')).filter(|part| !part.trim().is_empty()) {
        // A comma before a digit is a decimal comma.
        match entries.last_mut().filter(|_| part.starts_with(|c: char| c.is_ascii_digit())) {
            Some(entry) => *entry += &format!(",{part}"),
            None => entries.push(part.to_owned()),
        }
    }

    let mut values = Map::new();
    for entry in &entries {
        let invalid = |cause: &str| format!("{flag} {entry:?}: {cause}");
        let pair = entry
            .split_once('=')
            .map(|(country, text)| (country.trim(), text.trim()))
            .filter(|(_, text)| !text.is_empty());
        let (country, text) = pair.ok_or_else(|| invalid("expected COUNTRY=VALUE, or COUNTRY=none"))?;
        let value = if is_none(text) { Value::Null } else { parse(text).map_err(|cause| invalid(&cause))? };
        if values.insert(country.to_ascii_uppercase(), value).is_some() {
            return Err(invalid("the country is given twice"));
        }
    }
    Ok(Some(Some(Entries(values.into_iter().collect()))))
}

pub(super) fn format_settings(settings: SaleJson) -> String {
    let money = |amount| format_with_currency(amount, settings.currency.as_deref().unwrap_or_default());
    let shipping = group_countries(
        "shipping",
        settings.shipping.iter().map(|(country, &amount)| (country, money(amount))),
    );

    let mode = if settings.tax_included == Some(true) { "included" } else { "added" };
    let tax = group_countries(
        "tax",
        settings.tax_rates.iter().map(|(country, rate)| (country, format!("{rate}% {mode}"))),
    );
    let is_taxed =
        |country: &&String| settings.tax_rates.contains_key(*country) || settings.tax_rates.contains_key("*");
    let served = settings.shipping.keys().chain(settings.pickup.as_ref().map(|pickup| &pickup.country));
    let untaxed = served.filter(|country| !settings.tax_rates.is_empty() && !is_taxed(country));
    let untaxed = group_countries("tax", untaxed.map(|country| (country, "none".to_owned())));

    let fields = [
        ("group", Some(settings.group.clone())),
        ("state", settings.state.as_ref().map(|state| state.replace('_', " "))),
        (
            "paused",
            (settings.paused && settings.state.as_deref() != Some("paused")).then(|| "yes".to_owned()),
        ),
        ("opens", settings.opens_at.clone()),
        ("closes", settings.closes_at.clone()),
        ("stock", settings.totals.as_ref().map(format_stock)),
        ("revenue", settings.totals.as_ref().and_then(format_revenue)),
        ("page", settings.page_url.clone()),
        ("title", settings.title.clone()),
        ("description", settings.description.as_deref().map(catalog::text::abbreviate)),
        ("image", settings.image_url.clone()),
        ("listed", Some(settings.listed.to_string())),
        ("per buyer", settings.max_per_buyer.map(|units| format!("{units} in all"))),
        ("limits", settings.limit_per_article.then(|| "per article".to_owned())),
        ("free orders", settings.buyers_cancel_free_orders.then(|| "buyers can cancel them".to_owned())),
        (
            "carts",
            settings.carts.then(|| "allowed; whatever ships orders must read their `lines`".to_owned()),
        ),
        ("language", settings.language.clone()),
        ("orders per card", settings.max_orders_per_card.map(|count| count.to_string())),
        (
            "pickup",
            settings.pickup.as_ref().map(|pickup| format!("{}: {}", pickup.country, pickup.instructions)),
        ),
        ("delivery", settings.no_delivery.then(|| "none".to_owned())),
        ("taxed in", settings.tax_country.clone()),
        ("free shipping", settings.free_shipping_from.map(|amount| format!("from {}", money(amount)))),
    ];

    let fields = fields.into_iter().filter_map(|(label, value)| Some((label, value?)));
    let warnings = settings.setup_warnings.iter().map(|warning| ("warning", explain(warning)));
    table::render_labeled_values(fields.chain(shipping).chain(tax).chain(untaxed).chain(warnings))
}

fn format_stock(SaleTotalsJson { stock, .. }: &SaleTotalsJson) -> String {
    format!(
        "{} available, {} held, {} sold",
        stock.buyable.unwrap_or(stock.available),
        stock.held,
        stock.sold
    )
}

fn format_revenue(totals: &SaleTotalsJson) -> Option<String> {
    let net = totals
        .revenue
        .iter()
        .map(|it| format_with_currency(it.amount.saturating_sub(it.refunded), &it.currency));
    (!totals.revenue.is_empty()).then(|| format!("{} after refunds", Vec::from_iter(net).join(", ")))
}

fn explain(warning: &Word<SetupWarning>) -> String {
    let text = match warning.known() {
        Some(SetupWarning::TestKeys) => "the payment provider has test keys, so real cards cannot pay",
        Some(SetupWarning::PausedProducts) => "products are paused; see `flashsale product resume --help`",
        Some(SetupWarning::NoPaymentProvider) => {
            "no payment provider is configured, so buyers cannot pay by card"
        }
        Some(SetupWarning::NoMailServer) => "no mail server is configured, so buyers get no mail",
        Some(SetupWarning::NoLimit) => {
            "one buyer can buy every product; set --max-per-buyer with `flashsale group set`"
        }
        None => warning,
    };
    text.to_owned()
}

/// Returns a line for each distinct value, with its countries.
fn group_countries<'a>(
    label: &'static str,
    values: impl Iterator<Item = (&'a String, String)>,
) -> Vec<(&'static str, String)> {
    let mut countries = BTreeMap::<_, Vec<&str>>::new();
    for (country, value) in values {
        countries.entry((value.len(), value)).or_default().push(country);
    }
    countries
        .into_iter()
        .map(|((_, value), countries)| (label, format!("{value}: {}", countries.join(" "))))
        .collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn lists_allow_decimal_commas_and_refuse_guesses() {
        let tax =
            by_country("--tax", &["ch=8,1, DE=19%".to_owned(), "AT=none".to_owned()], |text| Ok(text.into()));
        assert_eq!(json!(tax.expect("valid")), json!({"CH": "8,1", "DE": "19%", "AT": null}));
        for list in ["DE=4,90", "DE=4.90", "DE", "DE=", "DE=1,de=2", "DE,AT=490"] {
            assert!(by_country("--shipping", &[list.to_owned()], parse_shipping_rate).is_err(), "{list}");
        }
    }
}
