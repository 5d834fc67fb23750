//! Products as the API returns them, and the differences between two versions of a product.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::money;

#[derive(Debug, Deserialize, Serialize)]
pub struct Product {
    pub id: String,
    pub sku: Option<String>,
    pub name: String,
    pub description: Option<String>,
    pub image_url: Option<String>,
    #[serde(default)]
    pub metadata: BTreeMap<String, String>,
    pub price: Price,
    pub status: String,
    pub payment: String,
    pub max_per_buyer: u64,
    pub max_per_buyer_in_group: Option<u64>,
    pub hold_seconds: u64,
    #[serde(default)]
    pub buyer_can_edit: bool,
    /// Whether payment is refused until a reservation's extra charges, such as shipping, are set.
    #[serde(default)]
    pub require_charges: bool,
    #[serde(default)]
    pub waitlist: bool,
    pub article: Option<String>,
    #[serde(default)]
    pub requires_code: bool,
    /// How long units are held for a buyer whose turn on the waitlist has come.
    pub offer_seconds: Option<u64>,
    /// The number of shards over which the stock is split. Each shard's share is a lane.
    #[serde(default = "one_lane")]
    pub lanes: u16,
    pub opens_at: Option<String>,
    pub closes_at: Option<String>,
    pub current_stock: Stock,
    pub revision: u64,
}

fn one_lane() -> u16 {
    1
}

/// The price of one unit.
#[derive(Debug, Deserialize, Serialize)]
pub struct Price {
    /// The amount in the smallest currency unit, such as cents.
    pub amount: u64,
    /// A lowercase currency code.
    pub currency: String,
}

impl fmt::Display for Price {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&money::format_with_currency(self.amount, &self.currency))
    }
}

/// A product's unit counts: `total = available + held + sold`. Held units are reserved but not yet sold.
#[derive(Debug, Deserialize, Serialize)]
pub struct Stock {
    pub total: u64,
    pub available: u64,
    pub held: u64,
    pub sold: u64,
    /// The available units for which the product's quotas have room, if it has any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub buyable: Option<u64>,
}

/// A field that differs between two versions of a product.
#[derive(Debug, Serialize)]
pub struct FieldChange {
    /// The field's name in the API.
    pub field: String,
    pub from: Value,
    pub to: Value,
}

impl fmt::Display for FieldChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let format_value = |value: &Value| match Price::deserialize(value) {
            Ok(price) => price.to_string(),
            Err(_) if value.is_null() => "(none)".to_owned(),
            Err(_) => crate::text::abbreviate(&value.to_string()),
        };
        write!(f, "{}: {} -> {}", self.field, format_value(&self.from), format_value(&self.to))
    }
}

/// Returns the writable fields of `new` that differ from the product `old`. `new` is a product or a request
/// body. A request's `paused` field is compared with the product's `status`.
pub fn diff(old: &Value, new: &Value) -> Vec<FieldChange> {
    let paused = Value::Bool(old["status"] == "paused");
    let fields = new.as_object().into_iter().flatten();
    fields
        .filter(|(field, _)| !READ_ONLY_FIELDS.contains(&field.as_str()))
        .map(|(field, to)| (field, if field == "paused" { &paused } else { &old[field] }, to))
        .filter(|(_, from, to)| from != to)
        .map(|(field, from, to)| FieldChange { field: field.clone(), from: from.clone(), to: to.clone() })
        .collect()
}

/// The fields of a product that only the server sets.
pub const READ_ONLY_FIELDS: [&str; 6] =
    ["id", "status", "current_stock", "revision", "created_at", "stream_url"];
