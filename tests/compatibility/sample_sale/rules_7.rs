//! The part of the sample sale that needs rules 7: whole sales, edited carts, marked orders and shop ids. It also has
//! counts of a product with lanes, and restocks that rules 7 guess. `incidents.rs` has what only a fault can store.

use cluster::{Api, ApiRequest};
use serde_json::{Value, json};

use super::super::recorded_call::{RecordedCall, json_str, record_get, send_as_admin};
use super::SaleRecorder;
use super::keyed_requests::{option_combinations, sale_product};
use super::rules_3::attempt;
use super::rules_4::find_order;

impl SaleRecorder<'_> {
    pub(super) async fn run_rules_7(&mut self) {
        self.run_whole_sale().await;
        self.run_moved_draw().await;
        self.run_marked_orders().await;
        self.run_counts_with_lanes().await;
        self.run_guessed_restocks().await;
    }

    /// Leaves a cart that was lowered to one unit, in a sale that allows three.
    async fn run_whole_sale(&mut self) {
        let sale = json!({
            "group": "~-whole", "products": (["~-whole.a", "~-whole.b"].map(sale_product)),
            "settings": {"title": "Whole", "carts": true, "max_per_buyer": 3},
        });
        self.keyed("POST groups", sale).await;

        let line = |id, quantity| json!({"product_id": id, "quantity": quantity});
        let cart = json!({"lines": [line("~-whole.a", 1), line("~-whole.b", 2)]});
        let held = self.keyed("POST groups/~-whole/reservations lowers", cart).await;
        let edit = json!({"lines": [line("~-whole.b", 1)]});
        self.keyed(&format!("PATCH reservations/{}", json_str(&held["id"])), edit).await;
    }

    async fn run_moved_draw(&mut self) {
        let sale = json!({
            "group": "~-postponed", "products": [sale_product("~-postponed.item")],
            "access": {"mode": "draw", "closes_at": "2090-01-01T00:00:00Z"},
        });
        self.keyed("POST groups", sale).await;
        self.keyed("POST groups/~-postponed/schedule", json!({"draw_closes_at": "2091-01-01T00:00:00Z"}))
            .await;
    }

    /// Leaves an order in review, one with a fraud warning, and one whose refund has closed its review.
    async fn run_marked_orders(&mut self) {
        let (_, product) = self.put_group("marked", json!({"payment": "provider"})).await;
        self.buy_with_fraud_warning(&product).await;
        self.buy_by_card(&product, "reviewed", "pm_card_riskLevelElevated").await;

        let order = self.buy_by_card(&product, "refused", "pm_card_riskLevelElevated").await;
        self.post(format!("{order}/refunds"), None, Some(json!({}))).await;
        self.wait_for_field(&order, "/status", "refunded").await;
        self.sync_until_marked(&order, json!(["test_mode"])).await;
    }

    pub(super) async fn buy_with_fraud_warning(&mut self, product: &str) {
        let order = self.buy_by_card(product, "warned", "pm_card_createIssuerFraudRecord").await;
        self.sync_until_marked(&order, json!(["test_mode", "fraud_warning"])).await;
    }

    /// The provider's webhooks do not reach a cluster that has TLS or another time.
    async fn sync_until_marked(&self, order: &str, reasons: Value) {
        self.send(ApiRequest::post(format!("{order}/sync"))).await;
        self.wait_for_field(order, "/do_not_ship", reasons).await;
    }

    /// These keys are here because lanes need several shards. Rules 7 refuse an option that is true, and store no key then.
    async fn run_counts_with_lanes(&mut self) {
        self.put_group("spread", json!({"lanes": 3})).await;
        for mut count in option_combinations(&[false]) {
            // The retry of a lower count would move units between the lanes before it is replayed.
            count["on_hand"] = json!(21);
            count["expected_sold"] = json!(0);
            self.keyed("POST products/~-spread.item/stock-adjustments", count).await;
        }
    }

    /// Leaves two orders of three units. Each has a return and a restocked refund of one unit, in either order.
    async fn run_guessed_restocks(&mut self) {
        self.put_group("guessed", json!({"max_per_buyer": 3})).await;
        let refund = json!({"lines": [{"product_id": "~-guessed.item", "quantity": 1}], "restock": true});
        let refund = ("refunds", refund);
        let unit_return = ("returns", json!({"quantity": 1}));

        for (buyer, steps) in
            [("refund-first", [&refund, &unit_return]), ("return-first", [&unit_return, &refund])]
        {
            let line = format!("POST products/~-guessed.item/reservations {buyer}");
            let held = self.keyed(&line, json!({"quantity": 3})).await;
            let order = self.confirm(&format!("/v1/reservations/{}", json_str(&held["id"]))).await;
            for (route, body) in steps {
                self.keyed(&format!("POST {}/{route}", order.trim_start_matches("/v1/")), body.clone()).await;
            }
        }
    }
}

/// Records what the lists of products, reservations, orders, gates and default events do not show.
pub(crate) async fn record_reads(api: &Api, sale_names: &[&str]) -> Vec<RecordedCall> {
    let mut reads = vec![record_get(api, 1, "/v1/shop-ids").await];
    for sale in sale_names {
        for route in ["whole", "postponed/access", "guessed/report"] {
            reads.push(record_get(api, 1, &format!("/v1/groups/{sale}-{route}")).await);
        }
    }
    reads
}

/// Removes from a group what is derived from its products. A busy node omits these fields.
pub(crate) fn remove_sale_summary(read: &mut RecordedCall) {
    if read.is_to("GET", "/v1/groups/{group}") {
        let group = read.response.as_object_mut().expect("an object");
        for field in ["state", "opens_at", "closes_at", "totals", "setup_warnings"] {
            group.remove(field);
        }
    }
}

/// Checks that the stored limit and cart still decide new requests, and that the guessed restocks stand.
pub(crate) async fn verify_sale_continues(api: &Api, sale: &str) {
    for (key, status) in [("second", 201), ("third", 201), ("fourth", 403)] {
        let request = attempt(&format!("{sale}-whole.a"), "lowers").idempotency_key(key);
        let response = send_as_admin(api, 1, request).await;
        assert_eq!(response.status, status, "{response:?}");
    }

    for (buyer, restocked) in [("refund-first", 2), ("return-first", 1)] {
        let order = format!("/v1/orders/{}", find_order(api, sale, buyer).await);
        assert_eq!(record_get(api, 1, &order).await.response["returned_quantity"], restocked, "{buyer}");
    }
}
