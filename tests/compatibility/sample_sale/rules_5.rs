//! The part of the sample sale that needs rules 5: gate options, screened draws, late payments, written-off units,
//! shortfalls, runs of holds and stock tokens.

use cluster::{Api, ApiRequest, refund_request};
use reqwest::Method;
use serde_json::{Value, json};

use super::super::recorded_call::{RecordedCall, json_array, json_str, record_get, send_as_admin};
use super::SaleRecorder;
use super::rules_4::find_order;

const RUN_LENGTH: usize = 3;

impl SaleRecorder<'_> {
    pub(super) async fn run_rules_5(&mut self) {
        self.run_late_payment().await;
        self.run_write_off().await;
        self.run_shortfall().await;
        self.run_screened_draw().await;
        self.run_gate_options().await;

        let token = json!({"name": format!("{}-stock", self.sale_name), "role": "stock"});
        self.send(ApiRequest::post("/v1/tokens").body(token)).await;
    }

    /// Leaves a late order, and a hold that was made in place of the expired one.
    async fn run_late_payment(&mut self) {
        let (group, product) = self.put_group("late", json!({"hold_seconds": 1, "max_per_buyer": 6})).await;
        let expired = self.reserve(&product, "hesitates").await;
        self.wait_for_field(&expired, "/status", "expired").await;
        self.put_product(&group, "item", json!({"max_per_buyer": 6})).await;
        self.reserve(&product, "hesitates").await;
        self.post(format!("{expired}/confirm"), None, Some(cash_payment())).await;
    }

    /// Leaves an order with a returned unit, and a refund that counts as being for the other.
    async fn run_write_off(&mut self) {
        let (group, product) = self.put_group("broken", json!({})).await;
        let hold = self.reserve(&product, "drops").await;
        let order = self.confirm(&hold).await;
        self.post(format!("{order}/returns"), None, Some(json!({"quantity": 1}))).await;

        let refund = json!({"lines": [{"product_id": format!("{group}.item"), "quantity": 1}]});
        self.post(format!("{order}/refunds"), None, Some(refund)).await;
    }

    /// Holds units in one batch, which is logged as a run, and then counts fewer.
    async fn run_shortfall(&mut self) {
        let (group, product) = self.put_group("counted", json!({})).await;
        let attempts = Value::from_iter((0..RUN_LENGTH).map(|number| {
            json!({
                "product_id": format!("{group}.item"), "buyer_id": format!("crowd-{number}"),
                "idempotency_key": group, "quantity": 1,
            })
        }));
        self.send(ApiRequest::post("/v1/reservations/batch").body(json!({"attempts": attempts}))).await;
        self.wait_for_field(&product, "/current_stock/held", RUN_LENGTH).await;

        let count = json!({
            "on_hand": 1, "expected_sold": 0, "deduct_sales": true, "allow_shortfall": true, "reason": "count",
        });
        self.post(format!("{product}/stock-adjustments"), None, Some(count)).await;
    }

    async fn run_screened_draw(&mut self) {
        let (group, _) = self.put_group("screened", json!({})).await;
        let draw =
            json!({"mode": "draw", "closes_at": "2090-01-01T00:00:00Z", "one_entry_per_mailbox": true});
        self.send(ApiRequest::new(Method::PUT, format!("/v1/groups/{group}/access")).body(draw)).await;
        for name in ["ann", "ben", "bot"] {
            self.send(draw_entry(&group, name)).await;
        }

        let exclusion = json!({"buyer_ids": ["email:bot@example.org"]});
        self.post(format!("/v1/groups/{group}/draw/exclusions"), None, Some(exclusion)).await;
    }

    /// The settings for networks are left out, because they need a trusted proxy.
    async fn run_gate_options(&mut self) {
        let path = format!("/v1/gates/{}-options", self.sale_name);
        let settings = json!({
            "origins": ["https://shop.example", "https://www.shop.example"], "max_active": 9,
            "opens_at": "2200-01-01T09:00:00Z", "waiting_starts_at": "2200-01-01T08:00:00Z", "site_name": "Läden",
            "guest_requests_per_minute": 60, "bypass_well_known": false, "bypass_secret": "secret-of-the-monitor",
            "keep_place_seconds": 900, "challenge_percent": 50,
        });
        self.put(path.clone(), settings).await;
        self.post(format!("{path}/evictions"), None, Some(json!({"address": "203.0.113.7"}))).await;
    }
}

fn cash_payment() -> Value {
    json!({"payment_reference": "cash", "amount": 3998, "currency": "eur", "reserve_if_expired": true})
}

fn draw_entry(group: &str, name: &str) -> ApiRequest {
    ApiRequest::post(format!("/v1/groups/{group}/draw/entries"))
        .buyer(format!("email:{name}@example.org"))
        .body(json!({"product_id": format!("{group}.item")}))
}

/// Records what the lists of products, reservations, orders, gates and default events do not show.
pub(crate) async fn record_reads(api: &Api, sale_names: &[&str]) -> Vec<RecordedCall> {
    let mut reads = Vec::new();
    for sale in sale_names {
        for route in ["access", "draw/clusters"] {
            reads.push(record_get(api, 1, &format!("/v1/groups/{sale}-screened/{route}")).await);
        }
    }
    reads
}

/// Checks that the stored late order, write-off, shortfall and entrants still decide new requests.
pub(crate) async fn verify_sale_continues(api: &Api, sale: &str) {
    let held = ApiRequest::get("/v1/reservations?consistent=true&status=held").buyer("hesitates");
    let held = RecordedCall::record(api, 1, held).await.response;
    let successor =
        json_array(&held["data"]).iter().find(|hold| json_str(&hold["product_id"]).starts_with(sale));
    let confirm = format!("/v1/reservations/{}/confirm", json_str(&successor.expect("a hold")["id"]));
    let second_order = send_as_admin(api, 1, ApiRequest::post(confirm).body(cash_payment())).await;
    assert_eq!(second_order.status, 409, "{second_order:?}");

    let order = find_order(api, sale, "drops").await;
    RecordedCall::record(api, 1, refund_request(&order, "rest", json!({"restock": true}))).await;
    assert_eq!(record_get(api, 1, &format!("/v1/orders/{order}")).await.response["returned_quantity"], 1);

    let delivery = ApiRequest::post(format!("/v1/products/{sale}-counted.item/stock-adjustments"))
        .idempotency_key("delivery")
        .body(json!({"delta": 1, "reason": "delivery"}));
    assert_eq!(RecordedCall::record(api, 1, delivery).await.response["stock"]["shortfall"], RUN_LENGTH - 2);

    for (name, reason) in [("bot", "excluded"), ("ann+again", "mailbox_entered")] {
        let refused = send_as_admin(api, 1, draw_entry(&format!("{sale}-screened"), name)).await;
        assert_eq!(refused.str_field("reason"), reason, "{refused:?}");
    }
}
