//! The differences between two versions of a product.

use std::fmt;

use api_model::PriceJson;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::values::{money, text};

pub fn format_price(price: &PriceJson) -> String {
    money::format_with_currency(price.amount, &price.currency)
}

/// A field that differs between two versions of a product.
#[derive(Debug, Serialize)]
pub struct FieldChange {
    /// The field's name in the API.
    pub field: String,
    pub from: Value,
    pub to: Value,
}

impl FieldChange {
    pub(crate) fn new<T: Into<Value>>(field: &str, from: T, to: T) -> FieldChange {
        FieldChange { field: field.to_owned(), from: from.into(), to: to.into() }
    }
}

impl fmt::Display for FieldChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let format_value = |value: &Value| match PriceJson::deserialize(value) {
            Ok(price) => format_price(&price),
            Err(_) if value.is_null() => "(none)".to_owned(),
            Err(_) => text::abbreviate(&value.to_string()),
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
