//! The rows of an export of refunds.

use api_model::time_text;
use catalog::money::format_major_units;
use engine::view::{OrderView, RefundStatus, RefundView};
use serde_json::{Value, json};

use crate::columns::{Cell, number, text, time};

pub const REFUND_HEADINGS: [&str; 13] = [
    "id",
    "created_at",
    "order_id",
    "order_number",
    "order_created_at",
    "amount",
    "tax_amount",
    "currency",
    "tax_country",
    "tax_rate",
    "source",
    "payment_id",
    "reference",
];

/// Returns each refund that has paid money back, with its object. `refunds` are all of the order's, newest first.
pub fn refund_objects<'a>(order: &OrderView, refunds: &'a [RefundView]) -> Vec<(&'a RefundView, Value)> {
    let mut earlier_amount = 0;
    let mut objects = Vec::new();
    for refund in
        refunds.iter().rev().filter(|it| it.status == RefundStatus::Succeeded && it.price.amount > 0)
    {
        let mut object = json!(api_model::RefundJson::from(refund));
        object["tax_amount"] = json!(order.refunded_tax(earlier_amount, refund.price.amount));
        object["tax_country"] = json!(order.tax.as_ref().and_then(|tax| tax.extension.country.code()));
        object["tax_rate"] = json!(order.tax.and_then(|tax| tax.percent()));
        object["order_number"] = json!(order.id.number());
        object["order_created_at"] = json!(time_text(order.created_at));
        object["payment_id"] = json!(order.payment.as_deref());
        object["reference"] = json!(order.reference.as_deref());

        objects.push((refund, object));
        earlier_amount += refund.price.amount;
    }
    objects.reverse();
    objects
}

pub fn refund_row(object: &Value) -> Vec<Cell> {
    let currency = object["currency"].as_str().unwrap_or_default();
    let cell = |heading: &str| match (heading, &object[heading]) {
        ("created_at" | "order_created_at", Value::String(value)) => time(Some(value)),
        ("amount" | "tax_amount", value) => number(value.as_u64().map(|it| format_major_units(it, currency))),
        ("tax_rate", value) => number(value.as_f64()),
        ("currency", _) => text(Some(currency.to_ascii_uppercase())),
        (_, value) => text(value.as_str()),
    };
    REFUND_HEADINGS.map(cell).into()
}
