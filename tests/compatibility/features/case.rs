//! The requests and assertions of a feature's case.

use std::cell::Cell;

use cluster::{ApiRequest, ApiResponse, Cluster, wait_until_some};
use engine::Feature;
use serde_json::{Value, json};

use super::super::TIMEOUT;
use super::super::recorded_call::{json_str, request_from_line};

/// For a request without a body.
pub(super) const EMPTY: Value = Value::Null;

/// One run of a case. It has its own group, with the products `a` and `b`.
pub(super) struct Case<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) group: String,
    pub(super) is_active: bool,
    key_count: Cell<u32>,
}

impl<'a> Case<'a> {
    pub(super) async fn start(cluster: &'a Cluster, feature: Feature, is_active: bool) -> Case<'a> {
        let case = Case {
            cluster,
            group: format!("{feature:?}-{}", if is_active { "after" } else { "before" }).to_lowercase(),
            is_active,
            key_count: Cell::new(0),
        };
        case.put_product("a", json!({})).await;
        case.put_product("b", json!({})).await;
        case
    }

    /// Builds an admin's request from `METHOD path [buyer]`. In it and in the body, `~` stands for the group.
    pub(super) fn request(&self, line: &str, body: Value) -> ApiRequest {
        let key = format!("{}-{}", self.group, self.key_count.replace(self.key_count.get() + 1));
        request_from_line(line, body, &self.group).idempotency_key(key).with_admin_token()
    }

    pub(super) async fn call(&self, line: &str, body: Value) -> ApiResponse {
        self.cluster.api.call(1, &self.request(line, body)).await
    }

    pub(super) async fn ok(&self, line: &str, body: Value) -> Value {
        let response = self.call(line, body).await;
        assert!(response.is_success(), "{}: {line}: {response:?}", self.group);
        response.body
    }

    /// Asserts that a request succeeds after the activation, and gets a 503 that names the upgrade before it.
    pub(super) async fn needs_upgrade(&self, line: &str, body: Value) -> Value {
        if self.is_active {
            return self.ok(line, body).await;
        }

        let request = self.request(line, body);
        wait_until_some(&format!("{}: {line} is refused", self.group), TIMEOUT, async || {
            let response = self.cluster.api.client.send(1, &request).await.ok()?;
            assert!(!response.is_final(), "{}: {line}: {response:?}", self.group);
            // An election also causes a 503.
            response.str_field("detail").contains("upgraded").then_some(EMPTY)
        })
        .await
    }

    /// Asserts that `actual` is the first value of the pair before the activation, and the second after it.
    #[track_caller]
    pub(super) fn expect(&self, actual: &Value, pair: Value) {
        assert_eq!(*actual, pair[usize::from(self.is_active)], "{}", self.group);
    }

    pub(super) async fn put_product(&self, name: &str, fields: Value) -> Value {
        let mut body = json!({
            "name": "Cap", "price": {"amount": 1190, "currency": "eur"}, "stock": 9, "max_per_buyer": 2,
            "payment": "external",
        });
        for (field, value) in fields.as_object().expect("an object") {
            body[field] = value.clone();
        }
        self.ok(&format!("PUT products/~.{name}"), body).await
    }

    /// Reserves a unit of `a`, and returns the reservation's path.
    pub(super) async fn hold(&self, buyer: &str, mut body: Value) -> String {
        body["quantity"] = json!(1);
        let hold = self.ok(&format!("POST products/~.a/reservations {buyer}"), body).await;
        format!("reservations/{}", json_str(&hold["id"]))
    }

    /// Buys a unit of `a` through the shop's checkout, and returns the order's path.
    pub(super) async fn order(&self, body: Value) -> String {
        self.confirm(&self.hold("~", body).await, 1190).await
    }

    pub(super) async fn confirm(&self, hold: &str, amount: u64) -> String {
        let payment = json!({"payment_reference": "~", "amount": amount, "currency": "eur"});
        order_path(&self.ok(&format!("POST {hold}/confirm"), payment).await)
    }
}

fn order_path(reservation: &Value) -> String {
    format!("orders/{}", json_str(&reservation["order_id"]))
}
