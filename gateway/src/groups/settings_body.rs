//! Applies the body of `PATCH /v1/groups/{group}` to a sale's settings.

use std::collections::{BTreeMap, BTreeSet};

use api_model::SaleJson;
use api_model::request::{Body, Entries, SalePatch, Valid};
use catalog::money::format_with_currency;
use engine::sale::{Pickup, Rates, SaleSettings, SaleSettingsExtension};
use engine::{Country, Currency, Language, OmittedIfDefault};

use crate::handler::context::HandlerContext;
use crate::http::problem::Problem;

const EU_COUNTRIES: &str = "AT BE BG CY CZ DE DK EE ES FI FR GR HR HU IE IT LT LU LV MT NL PL PT RO SE SI SK";

/// What a patch is checked against, besides the group's settings.
pub(crate) struct SaleContext<'a> {
    languages: &'a [Language],
    currency: Currency,
    /// The provider charges only multiples of this.
    amount_step: u64,
}

impl SaleContext<'_> {
    /// `currency` is that of the group's products.
    pub(crate) fn new(context: &HandlerContext, currency: Currency) -> SaleContext<'_> {
        let amount_step =
            context.backend.payment_provider.amount_limits(currency).map_or(1, |limits| limits.step);
        SaleContext { languages: &context.languages, currency, amount_step }
    }
}

pub(crate) fn apply(
    patch: SalePatch,
    old: SaleSettings,
    context: &SaleContext<'_>,
) -> Result<SaleSettings, Problem> {
    let patch = patch.check()?;
    let language = match &patch.language {
        Some(tag) => tag.as_deref().map(|tag| find_language(tag, context.languages)).transpose()?,
        None => old.language,
    };

    let mut settings = SaleSettings {
        rates: apply_to_rates(&patch, old.rates, context)?,
        title: patch.title.unwrap_or(old.title),
        description: patch.description.unwrap_or(old.description),
        image_url: patch.image_url.unwrap_or(old.image_url),
        is_listed: patch.listed.unwrap_or(old.is_listed),
        allows_carts: patch.carts.unwrap_or(old.allows_carts),
        limits_per_article: patch.limit_per_article.map_or(old.limits_per_article, OmittedIfDefault),
        buyers_cancel_free_orders: patch.buyers_cancel_free_orders.unwrap_or(old.buyers_cancel_free_orders),
        language,
        extension: SaleSettingsExtension {
            max_per_buyer: patch.max_per_buyer.unwrap_or(old.extension.max_per_buyer),
        },
        max_orders_per_card: patch.max_orders_per_card.unwrap_or(old.max_orders_per_card),
        has_no_delivery: patch.no_delivery.map_or(old.has_no_delivery, OmittedIfDefault),
    };
    apply_tax_country(patch.tax_country, &mut settings)?;
    Ok(settings)
}

/// Refuses settings under which a buyer who gives no address would pay no tax, or could not pay.
fn apply_tax_country(change: Option<Option<Country>>, settings: &mut SaleSettings) -> Result<(), Problem> {
    if matches!(change, Some(Some(_))) && (!*settings.has_no_delivery || settings.rates.is_none()) {
        return Err(Problem::invalid_request(
            "`tax_country` needs `no_delivery` and `tax_rates`; set them too",
        ));
    }
    let Some(rates) = &mut settings.rates else { return Ok(()) };
    if change.is_some() || !*settings.has_no_delivery {
        rates.tax_country.0 = change.flatten();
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

/// Names the rates that `patch` has changed by the way, given the settings before and after it.
pub(crate) fn warnings(patch: &SalePatch, old: &SaleJson, new: &SaleJson) -> Vec<String> {
    let money = |amount: u64| format_with_currency(amount, old.currency.as_deref().unwrap_or_default());
    let shipping = replaced_by_eu(&patch.shipping, &old.shipping, &new.shipping, money);
    let tax = replaced_by_eu(&patch.tax_rates, &old.tax_rates, &new.tax_rates, |rate| format!("{rate}%"));
    let mut warnings = Vec::new();
    for (kind, rates) in [("shipping", shipping), ("tax", tax)] {
        if !rates.is_empty() {
            let rates = rates.join(", ");
            warnings.push(format!("EU replaced these {kind} rates: {rates}; set them again to keep them"));
        }
    }
    warnings
}

fn apply_to_rates(
    patch: &Valid<SalePatch>,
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

    for (country, amount) in patch.shipping.iter().flatten().flatten() {
        if amount.is_some_and(|amount| !amount.is_multiple_of(amount_step)) {
            let expected =
                format!("a multiple of {amount_step}, which the payment provider requires in {currency}");
            return Err(Problem::invalid_field(&format!("shipping.{country}"), &expected));
        }
    }
    merge("shipping", &patch.shipping, &mut rates.shipping)?;
    merge("tax_rates", &patch.tax_rates, &mut rates.tax)?;
    if let Some(pickup) = &patch.pickup {
        rates.pickup = pickup
            .as_ref()
            .map(|it| Pickup { country: it.country.clone(), instructions: it.instructions.clone() });
    }

    rates.free_shipping_from = match patch.free_shipping_from {
        Some(Some(_)) if rates.shipping.is_empty() => {
            return Err(Problem::invalid_request(
                "`free_shipping_from` needs `shipping`; set a rate for a country too",
            ));
        }
        threshold => threshold.unwrap_or(rates.free_shipping_from).filter(|_| !rates.shipping.is_empty()),
    };

    // Neither default is safe: one overcharges buyers, and the other loses the tax.
    rates.is_tax_included = !rates.tax.is_empty()
        && patch.tax_included.or(was_tax_included).ok_or_else(|| SalePatch::invalid_field("tax_included"))?;

    let is_empty = rates.shipping.is_empty() && rates.tax.is_empty() && rates.pickup.is_none();
    Ok((!is_empty).then_some(rates))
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

/// A rate for each key. `None` removes a rate.
type RateChanges<T> = Vec<(String, Option<T>)>;

fn merge<T: Copy>(
    field: &str,
    change: &Option<Option<RateChanges<T>>>,
    values: &mut BTreeMap<Country, T>,
) -> Result<(), Problem> {
    let entries = match change {
        None => return Ok(()),
        Some(None) => {
            values.clear();
            return Ok(());
        }
        Some(Some(entries)) => entries,
    };

    // A country's own entry overrides `EU`, wherever it stands.
    let (unions, countries): (Vec<_>, Vec<_>) =
        entries.iter().partition(|(key, _)| key.eq_ignore_ascii_case("EU"));
    let mut seen = BTreeSet::new();
    for (key, value) in unions.into_iter().chain(countries) {
        let name = format!("{field}.{key}");
        let countries = parse_countries(key).ok_or_else(|| {
            Problem::invalid_request(format!(
                "`{name}` is not a country; use {}, `EU` for its members, or `*` for all others",
                Country::EXPECTED
            ))
        })?;
        if !seen.insert(countries.clone()) {
            return Err(Problem::invalid_request(format!("`{name}` was sent twice; send each country once")));
        }

        for country in countries {
            match *value {
                Some(value) => values.insert(country, value),
                None => values.remove(&country),
            };
        }
    }
    Ok(())
}

/// Lists the members' own rates that `change` has replaced or removed without naming their countries.
fn replaced_by_eu<T: Copy + PartialEq>(
    change: &Option<Option<Entries>>,
    old: &BTreeMap<String, T>,
    new: &BTreeMap<String, T>,
    format_rate: impl Fn(T) -> String,
) -> Vec<String> {
    let Some(Some(Entries(entries))) = change else { return Vec::new() };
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
