//! The JSON form of a group's settings.

use std::collections::BTreeMap;

use engine::sale::{SaleView, percent};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa::openapi::{Array, ArrayBuilder};

use crate::{SaleState, SaleTotalsJson, SetupWarning, Word, schemas};

/// The settings of a group's sale. A group that is retrieved by itself also has its state and totals.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = Group)]
pub struct SaleJson {
    #[schema(schema_with = schemas::product_group_id)]
    pub group: String,
    /// The number of changes to the settings so far.
    pub revision: u64,
    /// After a change, the rates of single countries that `EU` has replaced. Omitted if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    pub warnings: Vec<String>,
    /// For operators, the link to the sale page, or only its path without `shop.url`. Omitted if there is no page.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub page_url: Option<String>,
    /// That of a draw, or else of the public product that is closest to being on sale. A cancelled sale has ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(schema_with = schemas::enum_of::<SaleState>)]
    pub state: Option<Word<SaleState>>,
    /// With `state`, whether a pause keeps the sale from selling. A draw then still takes entries. Omitted if false.
    #[serde(skip_serializing_if = "std::ops::Not::not", default)]
    pub paused: bool,
    /// With `state`, when the first buyers can reserve or enter the draw. Omitted if they always could.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(schema_with = schemas::time)]
    pub opens_at: Option<String>,
    /// With `state`, when the last product closes, or the entries of an undecided draw do. Omitted for never.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(schema_with = schemas::time)]
    pub closes_at: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub totals: Option<SaleTotalsJson>,
    #[serde(skip_serializing_if = "Vec::is_empty", default)]
    #[schema(schema_with = setup_warnings_schema)]
    pub setup_warnings: Vec<Word<SetupWarning>>,
    #[schema(required)]
    pub title: Option<String>,
    #[schema(required)]
    pub description: Option<String>,
    #[schema(required)]
    pub image_url: Option<String>,
    /// Whether `/shop` shows the sale.
    pub listed: bool,
    /// Null for `shop.language`.
    #[schema(required)]
    pub language: Option<String>,
    /// The currency of the amounts. Null without shipping, pickup or tax.
    #[schema(required)]
    pub currency: Option<String>,
    /// The countries served, and the price of shipping an order there. `*` stands for all others.
    pub shipping: BTreeMap<String, u64>,
    /// The price of the units from which shipping is free.
    #[schema(required)]
    pub free_shipping_from: Option<u64>,
    #[schema(required)]
    pub pickup: Option<PickupJson>,
    /// Percentages by country. `*` stands for all others.
    pub tax_rates: BTreeMap<String, f64>,
    /// Whether prices and shipping include the tax. Null without `tax_rates`.
    #[schema(required)]
    pub tax_included: Option<bool>,
    /// Whether nothing is shipped or collected. The sale page then asks for no address.
    #[serde(default)]
    #[schema(required)]
    pub no_delivery: bool,
    /// With `no_delivery`, the country whose rate every buyer pays.
    #[schema(required)]
    pub tax_country: Option<String>,
    /// The most units that one buyer can have of all the group's products. The products' own limits apply too.
    #[schema(required, format = Int64)]
    pub max_per_buyer: Option<u32>,
    #[schema(required, format = Int64)]
    pub max_orders_per_card: Option<u32>,
    /// Whether a reservation can have several `lines`.
    pub carts: bool,
    pub buyers_cancel_free_orders: bool,
    /// Whether a product's `max_per_buyer` counts all variants of its article.
    #[serde(default)]
    #[schema(required)]
    pub limit_per_article: bool,
}

fn setup_warnings_schema() -> Array {
    let description =
        "With `state`, what to check before buyers come. Omitted if there is nothing, or the sale has ended.";
    ArrayBuilder::new().items(schemas::enum_of::<SetupWarning>()).description(Some(description)).build()
}

/// Where buyers can collect an order.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[schema(as = Pickup)]
pub struct PickupJson {
    pub country: String,
    pub instructions: String,
}

impl From<&SaleView> for SaleJson {
    fn from(SaleView { group, revision, settings, schedule: _ }: &SaleView) -> SaleJson {
        let rates = settings.rates.as_ref();
        let pickup = rates.and_then(|rates| rates.pickup.as_ref());
        SaleJson {
            group: group.to_string(),
            revision: *revision,
            warnings: Vec::new(),
            page_url: None,
            state: None,
            paused: false,
            opens_at: None,
            closes_at: None,
            totals: None,
            setup_warnings: Vec::new(),
            title: settings.title.as_deref().map(String::from),
            description: settings.description.as_deref().map(String::from),
            image_url: settings.image_url.as_deref().map(String::from),
            listed: settings.is_listed,
            language: settings.language.as_deref().map(String::from),
            currency: rates.map(|rates| rates.currency.to_string()),
            shipping: rates
                .into_iter()
                .flat_map(|rates| &rates.shipping)
                .map(|(key, &amount)| (key.to_string(), amount))
                .collect(),
            free_shipping_from: rates.and_then(|rates| rates.free_shipping_from),
            pickup: pickup.map(|pickup| PickupJson {
                country: pickup.country.to_string(),
                instructions: pickup.instructions.to_string(),
            }),
            tax_rates: rates
                .into_iter()
                .flat_map(|rates| &rates.tax)
                .map(|(key, &rate)| (key.to_string(), percent(rate)))
                .collect(),
            tax_included: rates.filter(|rates| !rates.tax.is_empty()).map(|rates| rates.is_tax_included),
            no_delivery: *settings.has_no_delivery,
            tax_country: rates.and_then(|rates| rates.tax_country.as_deref()).map(String::from),
            max_per_buyer: settings.extension.max_per_buyer,
            max_orders_per_card: settings.max_orders_per_card,
            carts: settings.allows_carts,
            buyers_cancel_free_orders: settings.buyers_cancel_free_orders,
            limit_per_article: *settings.limits_per_article,
        }
    }
}
