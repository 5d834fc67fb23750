//! The JSON form of a group's settings.

use std::collections::BTreeMap;

use engine::sale::{SaleView, percent};
use serde::Serialize;
use utoipa::ToSchema;

use crate::schemas;

/// The settings of a group's sale.
#[derive(Serialize, ToSchema)]
#[schema(as = Group)]
pub(crate) struct SaleJson<'a> {
    #[schema(schema_with = schemas::product_group_id)]
    group: &'a str,
    /// The number of changes so far.
    revision: u64,
    #[schema(required)]
    title: Option<&'a str>,
    #[schema(required)]
    description: Option<&'a str>,
    #[schema(required)]
    image_url: Option<&'a str>,
    /// Whether `/shop` shows the sale.
    listed: bool,
    /// Null for `shop.language`.
    #[schema(required)]
    language: Option<&'a str>,
    /// The currency of the amounts. Null without shipping, pickup or tax.
    #[schema(required)]
    currency: Option<String>,
    /// The countries served, and the price of shipping an order there. `*` stands for all others.
    shipping: BTreeMap<&'a str, u64>,
    /// The price of the units from which shipping is free.
    #[schema(required)]
    free_shipping_from: Option<u64>,
    #[schema(required)]
    pickup: Option<PickupJson<'a>>,
    /// Percentages by country. `*` stands for all others.
    tax_rates: BTreeMap<&'a str, f64>,
    /// Whether prices and shipping include the tax. Null without `tax_rates`.
    #[schema(required)]
    tax_included: Option<bool>,
    #[schema(required, format = Int64)]
    max_orders_per_card: Option<u32>,
    /// Whether a reservation can have several `lines`.
    carts: bool,
    buyers_cancel_free_orders: bool,
}

/// Where buyers can collect an order.
#[derive(Serialize, ToSchema)]
#[schema(as = Pickup)]
struct PickupJson<'a> {
    country: &'a str,
    instructions: &'a str,
}

impl<'a> From<&'a SaleView> for SaleJson<'a> {
    fn from(SaleView { group, revision, settings }: &'a SaleView) -> SaleJson<'a> {
        let rates = settings.rates.as_ref();
        let pickup = rates.and_then(|rates| rates.pickup.as_ref());
        SaleJson {
            group,
            revision: *revision,
            title: settings.title.as_deref(),
            description: settings.description.as_deref(),
            image_url: settings.image_url.as_deref(),
            listed: settings.is_listed,
            language: settings.language.as_deref(),
            currency: rates.map(|rates| rates.currency.to_string()),
            shipping: rates
                .into_iter()
                .flat_map(|rates| &rates.shipping)
                .map(|(key, &amount)| (&**key, amount))
                .collect(),
            free_shipping_from: rates.and_then(|rates| rates.free_shipping_from),
            pickup: pickup
                .map(|pickup| PickupJson { country: &pickup.country, instructions: &pickup.instructions }),
            tax_rates: rates
                .into_iter()
                .flat_map(|rates| &rates.tax)
                .map(|(key, &rate)| (&**key, percent(rate)))
                .collect(),
            tax_included: rates.filter(|rates| !rates.tax.is_empty()).map(|rates| rates.is_tax_included),
            max_orders_per_card: settings.max_orders_per_card,
            carts: settings.allows_carts,
            buyers_cancel_free_orders: settings.buyers_cancel_free_orders,
        }
    }
}
