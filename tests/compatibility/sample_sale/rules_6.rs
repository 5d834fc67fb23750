//! The part of the sample sale that needs rules 6: Gmail's mailboxes, excluded domains, exact restocks, protected and
//! shared payments, repeated checkouts, a gate's limits, pinned results and a rejoin.

use cluster::{Api, ApiRequest, Cluster};
use reqwest::Method;
use serde_json::{Value, json};

use super::super::cli_runner::run_cli;
use super::super::recorded_call::{RecordedCall, json_str, record_get, send_as_admin};
use super::SaleRecorder;
use super::rules_4::find_order;

/// The node whose `cluster.api_version` is 0.4.0 during the recording.
pub(crate) const PINNED_NODE: u64 = 2;
/// It is not node 3, whose log must reach back to the start.
const REJOINED_NODE: u64 = 2;

impl SaleRecorder<'_> {
    pub(super) async fn run_rules_6(&mut self) {
        self.run_mailbox_draw().await;
        self.run_exact_restock().await;
        self.run_shared_payment().await;
        self.run_protected_payments().await;
        self.put(format!("/v1/gates/{}-turns", self.sale_name), gate_settings()).await;
    }

    async fn run_mailbox_draw(&mut self) {
        let (group, _) = self.put_group("mailboxes", json!({})).await;
        let draw =
            json!({"mode": "draw", "closes_at": "2090-01-01T00:00:00Z", "one_entry_per_mailbox": true});
        self.put(format!("/v1/groups/{group}/access"), draw).await;
        for address in ["s.am@gmail.com", "b.ot@gmail.com", "one@cheat.example"] {
            self.send(draw_entry(&group, address)).await;
        }

        let exclusion = json!({"buyer_ids": ["b.ot@gmail.com"], "domains": ["cheat.example"]});
        self.post(format!("/v1/groups/{group}/draw/exclusions"), None, Some(exclusion)).await;
    }

    /// Leaves an order whose two units are refunded, and of which one is back on sale. It took two checkouts.
    async fn run_exact_restock(&mut self) {
        let (group, product) = self.put_group("exact", json!({})).await;
        let hold = self.reserve(&product, "counts").await;
        for step in ["checkout", "release", "checkout"] {
            self.post(format!("{hold}/{step}"), None, None).await;
        }
        let order = self.confirm(&hold).await;

        let line = json!({"product_id": format!("{group}.item"), "quantity": 2, "restock_quantity": 1});
        self.post(format!("{order}/refunds"), None, Some(json!({"lines": [line]}))).await;
    }

    /// Pays with one reference for two holds that were live together, of which one has expired.
    async fn run_shared_payment(&mut self) {
        let (group, product) = self.put_group("shared", json!({"max_per_buyer": 4})).await;
        let long = self.reserve(&product, "shares").await;
        self.put_product(&group, "item", json!({"max_per_buyer": 4, "hold_seconds": 1})).await;
        let brief = self.reserve(&product, "shares").await;
        self.wait_for_field(&brief, "/status", "expired").await;

        let payment = json!({"payment_reference": "both", "amount": 3998, "currency": "eur", "reserve_if_expired": true});
        for hold in [long, brief] {
            self.post(format!("{hold}/confirm"), None, Some(payment.clone())).await;
        }
    }

    /// Leaves two holds, of which the first is paying for all units that exist.
    async fn run_protected_payments(&mut self) {
        let (_, product) = self.put_group("protected", json!({})).await;
        let first = self.reserve(&product, "quick").await;
        self.reserve(&product, "slow").await;

        let count = json!({
            "on_hand": 2, "expected_sold": 0, "allow_shortfall": true, "protect_payments": true, "reason": "count",
        });
        self.post(format!("{product}/stock-adjustments"), None, Some(count)).await;
        self.post(format!("{first}/checkout"), None, None).await;
    }
}

/// Returns a gate with every option of rules 6.
pub(super) fn gate_settings() -> Value {
    json!({
        "origins": ["https://shop.example", "https://www.shop.example"], "max_active": 9,
        "cookie_domain": "shop.example", "silence_grace_seconds": 60, "max_missed_turns": 3, "count_absent": true,
        "well_known_requests_per_minute": 120, "fail_open_per_minute": 30,
    })
}

fn draw_entry(group: &str, address: &str) -> ApiRequest {
    ApiRequest::post(format!("/v1/groups/{group}/draw/entries"))
        .buyer(address)
        .body(json!({"product_id": format!("{group}.item")}))
}

/// Stores a rejoin in the layout, and in the data directory of the node.
pub(crate) async fn record_rejoin(cluster: &mut Cluster) {
    cluster.wipe(&[REJOINED_NODE]);
    cluster.start_node(REJOINED_NODE);
    run_cli(cluster, &format!("cluster rejoin {REJOINED_NODE}")).await;
    cluster.wait_for_cluster_change().await;
}

/// Logs a gate and a refund that ask for the results of 0.4.0.
pub(crate) async fn record_pinned_results(api: &Api) -> Vec<RecordedCall> {
    let mut sale = SaleRecorder { api, node: PINNED_NODE, sale_name: "pinned", calls: Vec::new() };

    let gate = json!({"origins": ["https://shop.example"], "max_active": 1});
    let gate = sale.send_with_key(ApiRequest::new(Method::PUT, "/v1/gates/pinned").body(gate)).await;
    assert_eq!(gate["challenge_percent"], Value::Null, "the pinned node has made the gate");

    let (group, product) = sale.put_group("refund", json!({})).await;
    let hold = sale.reserve(&product, "pinned").await;
    let order = sale.confirm(&hold).await;
    sale.post(format!("{order}/returns"), None, Some(json!({"quantity": 1}))).await;
    let unit = json!({"product_id": format!("{group}.item"), "quantity": 1});
    for refund in [json!({"lines": [unit]}), json!({"restock": true})] {
        sale.post(format!("{order}/refunds"), None, Some(refund)).await;
    }
    assert_eq!(sale.send(ApiRequest::get(order)).await["returned_quantity"], 2, "the refund was pinned");
    sale.calls
}

/// Records what the lists of products, reservations, orders, gates and default events do not show.
pub(crate) async fn record_reads(api: &Api, sale_names: &[&str]) -> Vec<RecordedCall> {
    let mut reads = Vec::new();
    for sale in sale_names {
        for route in ["mailboxes/access", "mailboxes/draw/clusters", "exact/report", "protected/report"] {
            reads.push(record_get(api, 1, &format!("/v1/groups/{sale}-{route}")).await);
        }
    }
    reads
}

/// Checks that the stored mailboxes, domain, restock and protection still decide new requests.
pub(crate) async fn verify_sale_continues(api: &Api, sale: &str) {
    for (address, reason) in [
        ("sam@gmail.com", "mailbox_entered"),
        ("bot@gmail.com", "excluded"),
        ("two@cheat.example", "excluded"),
    ] {
        let refused = send_as_admin(api, 1, draw_entry(&format!("{sale}-mailboxes"), address)).await;
        assert_eq!(refused.str_field("reason"), reason, "{refused:?}");
    }

    let order = find_order(api, sale, "counts").await;
    for (key, status) in [("last", 201), ("too-many", 400)] {
        let body = json!({"quantity": 1, "restock_all": true});
        let unit_return = ApiRequest::post(format!("/v1/orders/{order}/returns")).body(body);
        let response = send_as_admin(api, 1, unit_return.idempotency_key(key)).await;
        assert_eq!(response.status, status, "{response:?}");
    }

    let path = format!("/v1/reservations?consistent=true&status=held&group={sale}-protected");
    let held = record_get(api, 1, &path).await.response;
    let checkout =
        ApiRequest::post(format!("/v1/reservations/{}/checkout", json_str(&held["data"][0]["id"])));
    let refused = send_as_admin(api, 1, checkout).await;
    assert_eq!(refused.str_field("reason"), "out_of_stock", "{refused:?}");
}
