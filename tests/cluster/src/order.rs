//! Fetches and parses orders from `GET /v1/products/{id}/orders`.

use std::time::SystemTime;

use serde_json::Value;

use crate::api::Api;
use crate::client::ApiRequest;

/// An order, reduced to the fields that tests check.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Order {
    pub id: String,
    pub reservation_id: String,
    /// Id of the payment intent.
    pub payment_id: String,
    pub amount: i64,
    /// The captured amount. It is less than `amount` after a partial capture.
    pub captured_amount: i64,
    pub refunded_amount: i64,
    pub quantity: u64,
    pub returned_quantity: u64,
    /// The id and status of the payment's dispute, if it has one.
    pub dispute: Option<(String, String)>,
    pub status: String,
    pub capture_status: String,
    pub created_at: SystemTime,
}

impl Order {
    /// Parses an order. A missing amount becomes -1, and a missing timestamp becomes the Unix epoch.
    pub fn from_json(order: &Value) -> Order {
        let text = |field: &str| order[field].as_str().unwrap_or_default().to_owned();
        let amount = |field: &str| order[field].as_i64().unwrap_or(-1);
        let dispute_text = |field: &str| order["dispute"][field].as_str().map(str::to_owned);
        Order {
            id: text("id"),
            reservation_id: text("reservation_id"),
            payment_id: text("payment_id"),
            amount: amount("amount"),
            captured_amount: order["captured_amount"].as_i64().unwrap_or(amount("amount")),
            refunded_amount: amount("refunded_amount"),
            quantity: order["quantity"].as_u64().unwrap_or(0),
            returned_quantity: order["returned_quantity"].as_u64().unwrap_or(0),
            dispute: dispute_text("id").zip(dispute_text("status")),
            status: text("status"),
            capture_status: text("capture"),
            created_at: timestamp_field(order, "created_at").unwrap_or(SystemTime::UNIX_EPOCH),
        }
    }
}

/// Parses an RFC 3339 field of a JSON object.
pub fn timestamp_field(object: &Value, field: &str) -> Option<SystemTime> {
    api_model::parse_system_time(object[field].as_str()?)
}

/// Lists all orders of a product on `node`. Returns `None` if a request fails.
pub async fn list_orders(api: &Api, node: u64, product: &str) -> Option<Vec<Order>> {
    let (mut orders, mut cursor_param) = (Vec::new(), String::new());
    loop {
        let path = format!("/v1/products/{product}/orders?limit=100{cursor_param}");
        let page = api.try_fetch_json(node, &ApiRequest::get(path).with_admin_token()).await?;
        orders.extend(page["data"].as_array()?.iter().map(Order::from_json));
        match page["next_cursor"].as_str() {
            Some(cursor) => cursor_param = format!("&after={cursor}"),
            None => return Some(orders),
        }
    }
}
