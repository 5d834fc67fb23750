//! The body of `PATCH /v1/groups/{group}`.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::str::FromStr;

use api_model::{SaleJson, schemas};
use catalog::money::format_with_currency;
use engine::limits::UNIT_PRICE_MAX;
use engine::sale::{Pickup, Rates, SaleSettings, TAX_RATE_MAX};
use engine::{Country, Currency, Language};
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::Value;
use utoipa::ToSchema;
use utoipa::openapi::Object;
use utoipa::openapi::schema::Type;

use crate::handler::shared_fields::{deserialize_integer, deserialize_some, deserialize_some_integer};
use crate::http::body::json_body::{FieldSpec, JsonBody, JsonObject};
use crate::http::problem::Problem;
use crate::products::product_body::is_image_url;

const EU_COUNTRIES: &str = "AT BE BG CY CZ DE DK EE ES FI FR GR HR HU IE IT LT LU LV MT NL PL PT RO SE SI SK";
const EXPECTED_AMOUNT: &str = "an integer from 0 to 5000000000 in the smallest currency unit, or null";
const EXPECTED_TAX_RATE: &str = "a percentage from 0 to 100 with up to four decimals, like 19 or \"8.875%\", or null; \
     a rate below 1 needs the percent sign";
const EXPECTED_COUNTRY: &str = "a two-letter ISO 3166-1 country code, like DE";

/// The settings to change. An omitted field keeps its value, and null clears it. `shipping` and `tax_rates` are
/// merged by country.
#[derive(Deserialize, ToSchema)]
#[schema(as = GroupPatch)]
#[serde(deny_unknown_fields)]
pub(crate) struct SalePatch {
    #[schema(schema_with = schemas::title_or_null)]
    #[serde(default, deserialize_with = "deserialize_some")]
    title: Option<Option<String>>,
    #[schema(schema_with = schemas::long_text_or_null)]
    #[serde(default, deserialize_with = "deserialize_some")]
    description: Option<Option<String>>,
    #[schema(schema_with = schemas::image_url_or_null)]
    #[serde(default, deserialize_with = "deserialize_some")]
    image_url: Option<Option<String>>,
    #[serde(default, deserialize_with = "deserialize_some")]
    listed: Option<Option<bool>>,
    #[serde(default, deserialize_with = "deserialize_some")]
    language: Option<Option<String>>,
    #[schema(schema_with = shipping_input_schema)]
    #[serde(default, deserialize_with = "deserialize_some")]
    shipping: Option<Option<ByCountry>>,
    #[schema(maximum = 5_000_000_000_u64)]
    #[serde(default, deserialize_with = "deserialize_some_integer")]
    free_shipping_from: Option<Option<u64>>,
    #[schema(value_type = Option<PickupInput>)]
    #[serde(default, deserialize_with = "deserialize_some")]
    pickup: Option<Option<JsonObject<PickupInput>>>,
    #[schema(schema_with = tax_rates_input_schema)]
    #[serde(default, deserialize_with = "deserialize_some")]
    tax_rates: Option<Option<ByCountry>>,
    tax_included: Option<bool>,
    #[serde(default, deserialize_with = "deserialize_some")]
    no_delivery: Option<Option<bool>>,
    #[serde(default, deserialize_with = "deserialize_some")]
    tax_country: Option<Option<String>>,
    #[schema(minimum = 1, maximum = 4_294_967_295_u64, format = Int64)]
    #[serde(default, deserialize_with = "deserialize_some_integer")]
    max_orders_per_card: Option<Option<u32>>,
    #[serde(default, deserialize_with = "deserialize_some")]
    carts: Option<Option<bool>>,
    #[serde(default, deserialize_with = "deserialize_some")]
    buyers_cancel_free_orders: Option<Option<bool>>,
    #[serde(default, deserialize_with = "deserialize_some")]
    limit_per_article: Option<Option<bool>>,
}

/// Where buyers can collect an order.
#[derive(Deserialize, ToSchema)]
#[schema(as = PickupDescription)]
#[serde(deny_unknown_fields)]
struct PickupInput {
    /// The country of the place, which selects the tax rate.
    country: String,
    /// The address and opening hours.
    instructions: String,
}

impl JsonBody for SalePatch {
    const FIELDS: &'static [FieldSpec] = &[
        ("title", "up to 200 characters of text without control characters, or null"),
        ("description", "up to 20000 characters of plain text, or null"),
        ("image_url", "an https:// or http:// URL of up to 2048 characters, or null"),
        ("listed", "true to show the sale at /shop, or false"),
        ("language", "a language that has a message file, like \"de\", or null for `shop.language`"),
        (
            "shipping",
            "an object of amounts by country, like {\"DE\": 490, \"EU\": 990, \"*\": 1990}, or null",
        ),
        ("free_shipping_from", EXPECTED_AMOUNT),
        ("pickup", "an object with `country` and `instructions`, or null"),
        ("pickup.country", EXPECTED_COUNTRY),
        ("pickup.instructions", "1 to 1000 characters of plain text"),
        ("tax_rates", "an object of percentages by country, like {\"DE\": 19, \"AT\": 20}, or null"),
        ("tax_included", "true if prices and shipping include the tax, or false if it is added"),
        ("no_delivery", "true if nothing is shipped or collected, or false"),
        ("tax_country", "a two-letter code like DE, whose rate every buyer pays with `no_delivery`; or null"),
        ("max_orders_per_card", "an integer from 1 to 4294967295, or null for no limit"),
        (
            "carts",
            "true to allow several products in one order, once everything that ships orders reads `lines`; or false",
        ),
        ("limit_per_article", "true to count all variants of an article against `max_per_buyer`, or false"),
        ("buyers_cancel_free_orders", "true to let buyers cancel their own free orders, or false"),
    ];
}

/// What a patch is checked against, besides the group's settings.
pub(crate) struct SaleContext<'a> {
    pub(crate) languages: &'a [Language],
    pub(crate) currency: Currency,
    /// The provider charges only multiples of this.
    pub(crate) amount_step: u64,
}

impl SalePatch {
    pub(crate) fn apply(
        &self,
        mut settings: SaleSettings,
        context: &SaleContext<'_>,
    ) -> Result<SaleSettings, Problem> {
        set_text("title", &self.title, &mut settings.title)?;
        set_text("description", &self.description, &mut settings.description)?;
        set_text("image_url", &self.image_url, &mut settings.image_url)?;
        Self::check_field("image_url", settings.image_url.as_ref().is_none_or(is_image_url))?;
        settings.is_listed = self.listed.map_or(settings.is_listed, Option::unwrap_or_default);
        settings.allows_carts = self.carts.map_or(settings.allows_carts, Option::unwrap_or_default);
        settings.limits_per_article.0 =
            self.limit_per_article.map_or(*settings.limits_per_article, Option::unwrap_or_default);
        settings.buyers_cancel_free_orders = self
            .buyers_cancel_free_orders
            .map_or(settings.buyers_cancel_free_orders, Option::unwrap_or_default);
        if let Some(tag) = &self.language {
            let tag = tag.as_deref().map(str::trim).filter(|tag| !tag.is_empty());
            settings.language = tag.map(|tag| find_language(tag, context.languages)).transpose()?;
        }
        settings.max_orders_per_card = self.max_orders_per_card.unwrap_or(settings.max_orders_per_card);
        Self::check_field("max_orders_per_card", settings.max_orders_per_card != Some(0))?;
        settings.rates = self.apply_to_rates(settings.rates, context)?;
        settings.has_no_delivery.0 =
            self.no_delivery.map_or(*settings.has_no_delivery, Option::unwrap_or_default);
        self.apply_tax_country(&mut settings)?;
        Ok(settings)
    }

    /// Refuses settings under which a buyer who gives no address would pay no tax, or could not pay.
    fn apply_tax_country(&self, settings: &mut SaleSettings) -> Result<(), Problem> {
        let code = self.tax_country.iter().flatten().map(|code| code.trim()).find(|code| !code.is_empty());
        let country = code
            .map(|code| Country::from_code(code).ok_or_else(|| Self::invalid_field("tax_country")))
            .transpose()?;
        if country.is_some() && (!*settings.has_no_delivery || settings.rates.is_none()) {
            return Err(Problem::invalid_request(
                "`tax_country` needs `no_delivery` and `tax_rates`; set them too",
            ));
        }
        let Some(rates) = &mut settings.rates else { return Ok(()) };
        if self.tax_country.is_some() || !*settings.has_no_delivery {
            rates.tax_country.0 = country;
        }
        let detail = match &*rates.tax_country {
            _ if !*settings.has_no_delivery => return Ok(()),
            _ if !rates.shipping.is_empty() || rates.pickup.is_some() => {
                "a sale with `no_delivery` cannot have `shipping` or `pickup`; remove them, or turn it off"
            }
            None if rates.tax.keys().any(|country| *country != Country::ANY) => {
                "with `no_delivery`, buyers give no country; set `tax_country` to choose the tax rate"
            }
            Some(country) if !rates.tax.contains_key(country) && !rates.tax.contains_key(&Country::ANY) => {
                "`tax_rates` has no rate for `tax_country`; add one, or choose another country"
            }
            _ => return Ok(()),
        };
        Err(Problem::invalid_request(detail))
    }

    /// Names the rates that this patch has changed by the way, given the settings before and after it.
    pub(crate) fn warnings(&self, old: &SaleJson, new: &SaleJson) -> Vec<String> {
        let money = |amount: u64| format_with_currency(amount, old.currency.as_deref().unwrap_or_default());
        let shipping = replaced_by_eu(&self.shipping, &old.shipping, &new.shipping, money);
        let tax = replaced_by_eu(&self.tax_rates, &old.tax_rates, &new.tax_rates, |rate| format!("{rate}%"));
        let mut warnings = Vec::new();
        for (kind, rates) in [("shipping", shipping), ("tax", tax)] {
            if !rates.is_empty() {
                let rates = rates.join(", ");
                warnings
                    .push(format!("EU replaced these {kind} rates: {rates}; set them again to keep them"));
            }
        }
        warnings
    }

    fn apply_to_rates(
        &self,
        old: Option<Rates>,
        context: &SaleContext<'_>,
    ) -> Result<Option<Rates>, Problem> {
        let &SaleContext { currency, amount_step, .. } = context;
        let was_tax_included =
            old.as_ref().filter(|rates| !rates.tax.is_empty()).map(|rates| rates.is_tax_included);
        let mut rates = old.unwrap_or(Rates {
            currency,
            amount_step,
            shipping: BTreeMap::new(),
            free_shipping_from: None,
            pickup: None,
            tax: BTreeMap::new(),
            is_tax_included: false,
            tax_country: Default::default(),
        });

        merge("shipping", &self.shipping, &mut rates.shipping, |value| {
            let amount = deserialize_integer::<_, u64>(value).ok().filter(|&amount| amount <= UNIT_PRICE_MAX);
            match amount.ok_or(EXPECTED_AMOUNT)? {
                amount if amount.is_multiple_of(amount_step) => Ok(amount),
                _ => Err(format!(
                    "a multiple of {amount_step}, which the payment provider requires in {currency}"
                )),
            }
        })?;
        merge("tax_rates", &self.tax_rates, &mut rates.tax, |value| {
            Ok(parse_tax_rate(value).ok_or(EXPECTED_TAX_RATE)?)
        })?;
        if let Some(pickup) = &self.pickup {
            rates.pickup = pickup.as_ref().map(|JsonObject(pickup)| pickup.validate()).transpose()?;
        }

        rates.free_shipping_from = match self.free_shipping_from {
            Some(Some(_)) if rates.shipping.is_empty() => {
                return Err(Problem::invalid_request(
                    "`free_shipping_from` needs `shipping`; set a rate for a country too",
                ));
            }
            threshold => threshold.unwrap_or(rates.free_shipping_from).filter(|_| !rates.shipping.is_empty()),
        };
        Self::check_field("free_shipping_from", rates.free_shipping_from <= Some(UNIT_PRICE_MAX))?;
        // Neither default is safe: one overcharges buyers, and the other loses the tax.
        rates.is_tax_included = !rates.tax.is_empty()
            && self.tax_included.or(was_tax_included).ok_or_else(|| Self::invalid_field("tax_included"))?;

        let is_empty = rates.shipping.is_empty() && rates.tax.is_empty() && rates.pickup.is_none();
        Ok((!is_empty).then_some(rates))
    }
}

impl PickupInput {
    fn validate(&self) -> Result<Pickup, Problem> {
        Ok(Pickup {
            country: Country::from_code(self.country.trim())
                .ok_or_else(|| SalePatch::invalid_field("pickup.country"))?,
            instructions: SalePatch::parse_field("pickup.instructions", self.instructions.trim())?,
        })
    }
}

fn set_text<T: FromStr>(
    name: &str,
    change: &Option<Option<String>>,
    field: &mut Option<T>,
) -> Result<(), Problem> {
    if let Some(text) = change {
        *field = SalePatch::parse_optional_field(name, text.as_deref().filter(|text| !text.is_empty()))?;
    }
    Ok(())
}

fn find_language(tag: &str, languages: &[Language]) -> Result<Language, Problem> {
    let found = languages.iter().find(|language| language.eq_ignore_ascii_case(&tag.replace('_', "-")));
    found.cloned().ok_or_else(|| {
        let known = languages.iter().map(|language| &**language).collect::<Vec<_>>().join(", ");
        Problem::invalid_field(
            "language",
            &format!("one of {known}, or null; add a language in `shop.messages`"),
        )
    })
}

/// Applies `change` to `values`. The error of `parse` describes the valid values.
fn merge<T: Copy>(
    field: &str,
    change: &Option<Option<ByCountry>>,
    values: &mut BTreeMap<Country, T>,
    parse: impl Fn(&Value) -> Result<T, String>,
) -> Result<(), Problem> {
    let entries = match change {
        None => return Ok(()),
        Some(None) => {
            values.clear();
            return Ok(());
        }
        Some(Some(ByCountry(entries))) => entries,
    };

    // A country's own entry overrides `EU`, wherever it stands.
    let (unions, countries): (Vec<_>, Vec<_>) =
        entries.iter().partition(|(key, _)| key.trim().eq_ignore_ascii_case("EU"));
    let mut seen = BTreeSet::new();
    for (key, value) in unions.into_iter().chain(countries) {
        let name = format!("{field}.{}", key.chars().take(40).collect::<String>());
        let countries = parse_countries(key.trim()).ok_or_else(|| {
            Problem::invalid_request(format!(
                "`{name}` is not a country; use {EXPECTED_COUNTRY}, `EU` for its members, or `*` for all others"
            ))
        })?;
        if !seen.insert(countries.clone()) {
            return Err(Problem::invalid_request(format!("`{name}` was sent twice; send each country once")));
        }

        let value = (!value.is_null()).then(|| parse(value)).transpose();
        let value = value.map_err(|expected| Problem::invalid_field(&name, &expected))?;
        for country in countries {
            match value {
                Some(value) => values.insert(country, value),
                None => values.remove(&country),
            };
        }
    }
    Ok(())
}

/// Lists the members' own rates that `change` has replaced or removed without naming their countries.
fn replaced_by_eu<T: Copy + PartialEq>(
    change: &Option<Option<ByCountry>>,
    old: &BTreeMap<String, T>,
    new: &BTreeMap<String, T>,
    format_rate: impl Fn(T) -> String,
) -> Vec<String> {
    let Some(Some(ByCountry(entries))) = change else { return Vec::new() };
    let named: Vec<_> = entries.iter().map(|(key, _)| Country::from_code(key.trim())).collect();
    let members: Vec<&str> = EU_COUNTRIES.split(' ').collect();
    let mut replaced = Vec::new();
    for &member in &members {
        let Some(rate) = old.get(member) else { continue };
        // Only countries are stored, so the rate that most members share stands for the earlier `EU`.
        let sharing_count = members.iter().filter(|&&other| old.get(other) == Some(rate)).count();
        let is_own = sharing_count <= members.len() / 2;
        if is_own && new.get(member) != Some(rate) && !named.contains(&Country::from_code(member)) {
            replaced.push(format!("{member} {}", format_rate(*rate)));
        }
    }
    replaced
}

fn parse_countries(key: &str) -> Option<Vec<Country>> {
    match key {
        "*" => Some(vec![Country::ANY]),
        _ if key.eq_ignore_ascii_case("EU") => EU_COUNTRIES.split(' ').map(Country::from_code).collect(),
        _ => Some(vec![Country::from_code(key)?]),
    }
}

/// Parses a percentage into millionths. A bare 0.19 is refused, because it probably means 19%.
fn parse_tax_rate(value: &Value) -> Option<u32> {
    let text = value.as_str().map_or_else(|| value.to_string(), |text| text.trim().to_owned());
    let number = text.strip_suffix('%').map_or(&*text, str::trim_end);
    let (whole, fraction) = number.split_once(['.', ',']).unwrap_or((number, ""));
    let digits = format!("{whole}{:0<4}", fraction.trim_end_matches('0'));
    let is_decimal =
        !whole.is_empty() && digits.len() == whole.len() + 4 && digits.bytes().all(|c| c.is_ascii_digit());
    let rate = digits.parse().ok().filter(|&rate| is_decimal && rate <= TAX_RATE_MAX)?;
    (text.ends_with('%') || !(1..TAX_RATE_MAX / 100).contains(&rate)).then_some(rate)
}

/// An object's entries. Unlike a map, it keeps a repeated key, so that the key can be refused.
struct ByCountry(Vec<(String, Value)>);

impl<'de> Deserialize<'de> for ByCountry {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<ByCountry, D::Error> {
        deserializer.deserialize_map(ByCountry(Vec::new()))
    }
}

impl<'de> Visitor<'de> for ByCountry {
    type Value = ByCountry;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(mut self, mut map: A) -> Result<ByCountry, A::Error> {
        while let Some(entry) = map.next_entry()? {
            self.0.push(entry);
        }
        Ok(self)
    }
}

fn shipping_input_schema() -> Object {
    schemas::by_country([Type::Integer, Type::Null])
}

fn tax_rates_input_schema() -> Object {
    schemas::by_country([Type::Number, Type::String, Type::Null])
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn tax_rates_are_read_exactly() {
        let valid = json!([19, 19.0, "19", " 19 % ", "7,7", 8.875, "0.5%", 0, 100, "8.87500"]);
        let rates: Vec<_> = valid.as_array().into_iter().flatten().filter_map(parse_tax_rate).collect();
        assert_eq!(rates, [190_000, 190_000, 190_000, 190_000, 77_000, 88_750, 5_000, 0, 1_000_000, 88_750]);
        let invalid = json!([
            0.19,
            "0,19",
            -1,
            100.01,
            8.87501,
            "",
            "%",
            "1e1",
            "+5",
            ".5%",
            "1.2.3",
            "5.é",
            true,
            [5],
            1e300
        ]);
        for value in invalid.as_array().into_iter().flatten() {
            assert_eq!(parse_tax_rate(value), None, "{value}");
        }
    }
}
