//! The supported layouts of product import files (plain, Shopify, WooCommerce and Vendure), and their column
//! headers.

use std::collections::HashSet;

use serde::Serialize;

use crate::row::Row;

/// The set of columns and conventions that a file uses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ColumnLayout {
    /// One product per row, with the API's field names.
    #[default]
    Plain,
    /// Shopify's product CSV, with its old or current headers.
    Shopify,
    /// The CSV of WooCommerce's built-in exporter.
    WooCommerce,
    /// Vendure's product CSV.
    Vendure,
}

impl ColumnLayout {
    /// Iterates over the layout's fields, each with the headers accepted for it.
    pub(crate) fn header_aliases(
        self,
    ) -> impl Iterator<Item = &'static (&'static str, &'static [&'static str])> {
        let layout_aliases = match self {
            ColumnLayout::Plain => PLAIN_ALIASES,
            ColumnLayout::Shopify => SHOPIFY_ALIASES,
            ColumnLayout::WooCommerce => WOOCOMMERCE_ALIASES,
            ColumnLayout::Vendure => VENDURE_ALIASES,
        };
        SHARED_ALIASES.iter().chain(layout_aliases)
    }
}

/// Pairs of a field and the normalized headers accepted for it. If a file has several of a field's headers,
/// the one listed first is used.
type HeaderAliases = &'static [(&'static str, &'static [&'static str])];

/// Aliases that are valid in every layout, so that a merchant can add columns such as `opens_at` to a file
/// exported from another platform.
const SHARED_ALIASES: HeaderAliases = &[
    ("sku", &["variantsku", "sku", "productsku", "itemnumber", "articlenumber"]),
    ("name", &["name", "title", "productname"]),
    ("price", &["variantprice", "regularprice", "price", "unitprice"]),
    (
        "stock",
        &[
            "stock",
            "variantinventoryqty",
            "inventoryquantity",
            "stockonhand",
            "quantity",
            "qty",
            "inventory",
            "onhand",
        ],
    ),
    ("description", &["bodyhtml", "description"]),
    ("image_url", &["imageurl", "imagesrc", "productimageurl", "images", "image", "assets"]),
    ("published", &["published", "publishedononlinestore", "enabled", "active"]),
    ("status", &["status"]),
    ("paused", &["paused"]),
    ("currency", &["currency", "currencycode"]),
    ("payment", &["payment"]),
    ("opens_at", &["opensat"]),
    ("closes_at", &["closesat"]),
    ("hold_seconds", &["holdseconds"]),
    ("max_per_buyer", &["maxperbuyer"]),
    ("max_per_buyer_in_group", &["maxperbuyeringroup"]),
    ("buyer_can_edit", &["buyercanedit"]),
    ("require_charges", &["requirecharges"]),
    ("waitlist", &["waitlist"]),
    ("offer_seconds", &["offerseconds"]),
    ("lanes", &["lanes"]),
    ("expected_sold", &["expectedsold"]),
    ("metadata", &["metadata"]),
];
const PLAIN_ALIASES: HeaderAliases = &[("id", &["id"]), ("group", &["group"])];
const SHOPIFY_ALIASES: HeaderAliases = &[
    ("group", &["handle", "urlhandle"]),
    ("option1", &["option1value"]),
    ("option2", &["option2value"]),
    ("option3", &["option3value"]),
    ("variant_image", &["variantimage", "variantimageurl"]),
    ("tracker", &["variantinventorytracker", "inventorytracker"]),
];
const WOOCOMMERCE_ALIASES: HeaderAliases = &[
    ("post_id", &["id"]),
    ("type", &["type"]),
    ("group", &["parent"]),
    ("summary", &["shortdescription"]),
    ("in_stock", &["instock"]),
    ("sale_price", &["saleprice"]),
    ("sale_starts", &["datesalepricestarts"]),
    ("sale_ends", &["datesalepriceends"]),
];
const VENDURE_ALIASES: HeaderAliases =
    &[("group", &["slug"]), ("options", &["optionvalues"]), ("variant_image", &["variantassets"])];

/// Lowercases `header` and removes spaces and punctuation.
pub(crate) fn normalize_header(header: &str) -> String {
    header.chars().filter(|c| c.is_alphanumeric()).flat_map(char::to_lowercase).collect()
}

/// Splits a header into its name and its unit or language suffix, as in `Price (EUR)`, `Price €` or
/// `name:en`.
pub(crate) fn split_suffix(header: &str) -> (&str, &str) {
    let split_currency = || {
        header
            .rsplit_once([' ', '_'])
            .filter(|(_, last)| crate::money::currency_for_code_or_symbol(last).is_some())
    };
    let split_language = || {
        header.split_once(':').filter(|(_, code)| code.chars().all(|c| c.is_ascii_alphabetic() || c == '_'))
    };
    let (name, suffix) =
        header.split_once(['(', '[']).or_else(split_language).or_else(split_currency).unwrap_or((header, ""));
    (name, suffix.trim_end_matches([')', ']']).trim())
}

/// Returns the layout if `row` is the header row of a supported one.
pub(crate) fn detect_layout(row: &Row) -> Option<ColumnLayout> {
    let header_names: HashSet<_> =
        row.cells.iter().map(|cell| normalize_header(split_suffix(&cell.text).0)).collect();
    let has_any = |candidates: &[&str]| candidates.iter().any(|name| header_names.contains(*name));
    if has_any(&["handle", "urlhandle"]) && has_any(&["title", "variantsku", "variantprice", "option1value"])
    {
        Some(ColumnLayout::Shopify)
    } else if has_any(&["regularprice"])
        && has_any(&["sku", "id"])
        && (has_any(&["type", "parent"]) || !has_any(&["group"]))
    {
        Some(ColumnLayout::WooCommerce)
    } else if has_any(&["optionvalues"]) && has_any(&["sku"]) {
        Some(ColumnLayout::Vendure)
    } else {
        let fields: Vec<_> = ColumnLayout::Plain
            .header_aliases()
            .filter(|(_, aliases)| has_any(aliases))
            .map(|(field, _)| *field)
            .collect();
        let has_other_field =
            fields.len() > 1 || row.cells.iter().any(|cell| metadata_key(&cell.text).is_some());
        (has_other_field && (fields.contains(&"sku") || fields.contains(&"id")))
            .then_some(ColumnLayout::Plain)
    }
}

/// Extracts the key from `metadata.color`, `metadata:color` or `metadata[color]`.
pub(crate) fn metadata_key(header: &str) -> Option<&str> {
    let (prefix, key) = header.split_once(['.', ':', '['])?;
    prefix.trim().eq_ignore_ascii_case("metadata").then(|| key.trim_end_matches(']').trim())
}
