//! The part of the sample sale that needs rules 2: edits, returns, disputes, lanes, queues, waitlists, draws
//! and the archive.

use std::cell::Cell;
use std::time::{Duration, SystemTime};

use cluster::invariants::check_cluster_state;
use cluster::{Api, ApiRequest, Cluster, NODE_IDS, ReservationRequest, refund_request, wait_until};
use reqwest::Method;
use serde_json::{Value, json};

use super::super::TIMEOUT;
use super::super::cli_runner::run_cli;
use super::super::recorded_call::{RecordedCall, json_str, record_get, send_as_admin};
use super::super::release::{Release, beacon};
use super::{SaleRecorder, await_field, rules_4};

pub(crate) const OPT_IN_EVENTS: &str = "&types=dispute,return,admission,offer,draw_win,draw_loss";
/// The buyers in every queue, waitlist and draw, in order of arrival.
const BUYERS: [&str; 2] = ["first", "second"];

impl SaleRecorder<'_> {
    pub(super) async fn run_rules_2(&mut self) {
        // The draws come first, so that they close during the other steps.
        self.open_draw("entering", Duration::from_secs(86_400)).await;
        let committed = self.open_draw("committed", Duration::from_secs(1)).await;
        let drawn = self.open_draw("drawn", Duration::from_secs(1)).await;
        self.run_edit_and_return().await;
        self.run_dispute().await;
        self.run_lanes().await;
        self.run_queues().await;
        self.run_waitlist().await;
        self.wait_for_field(&format!("/v1/groups/{committed}/draw"), "/status", "committed").await;
        finish_draw(self.api, self.node, &drawn).await;
    }

    /// Creates a group with one product. Returns the group's name and the product's path.
    pub(super) async fn put_group(&self, name: &str, fields: Value) -> (String, String) {
        let group = format!("{}-{name}", self.sale_name);
        let product = self.put_product(&group, "item", fields).await;
        (group, product)
    }

    async fn open_draw(&self, name: &str, duration: Duration) -> String {
        let (group, _) = self.put_group(name, json!({"stock": 1})).await;
        let enter = ApiRequest::post(format!("/v1/groups/{group}/draw/entries"))
            .body(json!({"product_id": format!("{group}.item")}));
        // On a busy machine, the draw can close too early. A longer one then replaces it.
        let next_duration = Cell::new(duration);
        wait_until("every buyer has entered the draw", TIMEOUT, || async {
            let duration = next_duration.replace(next_duration.get() + duration);
            let closes_at = api_model::system_time_text(SystemTime::now() + duration);
            let draw =
                json!({"mode": "draw", "closes_at": closes_at, "draw_delay_seconds": 600, "force": true});
            let succeeds = async |request| send_as_admin(self.api, self.node, request).await.is_success();
            succeeds(set_access(&group, draw)).await
                && succeeds(enter.clone().buyer(BUYERS[0])).await
                && succeeds(enter.clone().buyer(BUYERS[1])).await
        })
        .await;
        group
    }

    async fn run_edit_and_return(&mut self) {
        let fields = json!({
            "sku": "Größe-M", "description": "Red", "image_url": "https://shop.example/red.png",
            "metadata": {"color": "red"}, "buyer_can_edit": true, "require_charges": true,
        });
        let (group, product) = self.put_group("edited", fields).await;
        let reservation = self.reserve(&product, &"b".repeat(70)).await;
        let edit = json!({"metadata": {"city": "Köln"}, "charges": [{"type": "shipping", "amount": 495}]});
        self.send_with_key(ApiRequest::new(Method::PATCH, &reservation).body(edit)).await;
        let order = self.confirm(&reservation).await;
        self.post(format!("{order}/returns"), None, Some(json!({"quantity": 1}))).await;
        self.send(ApiRequest::new(Method::PATCH, product).body(json!({"description": "Dark red"}))).await;
        self.post(format!("/v1/groups/{group}/pause"), None, None).await;
    }

    async fn run_dispute(&mut self) {
        let (_, product) = self.put_group("disputed", json!({"payment": "provider"})).await;
        let order = self.buy_by_card(&product, "disputes", "pm_card_createDispute").await;
        // The provider's webhooks do not reach a cluster that has TLS.
        self.send(ApiRequest::post(format!("{order}/sync"))).await;
        self.wait_for_field(&order, "/dispute/status", "needs_response").await;
    }

    /// Leaves one unit available. Each lane starts with one unit, so the first hold needs a transfer.
    async fn run_lanes(&mut self) {
        let (_, product) = self.put_group("lanes", json!({"lanes": 3, "stock": 3})).await;
        let reservation = self.reserve(&product, BUYERS[0]).await;
        self.confirm(&reservation).await;
        self.restock(&product, 2).await;
        self.reserve(&product, BUYERS[1]).await;
    }

    async fn run_queues(&self) {
        for (name, opens_at, status) in
            [("queue", None, "admitted"), ("scheduled", Some("2200-01-01T09:00:00Z"), "waiting")]
        {
            let (group, _) = self.put_group(name, json!({})).await;
            let settings = json!({
                "mode": "queue", "max_active": 1, "admission_seconds": 86_400, "opens_at": opens_at,
                "message": "Soon",
            });
            self.send(set_access(&group, settings)).await;
            let queue = format!("/v1/groups/{group}/queue");
            for buyer in BUYERS {
                self.send(ApiRequest::post(&queue).buyer(buyer)).await;
            }
            await_entry(self.api, &queue, BUYERS[0], status).await;
            self.send(ApiRequest::post(format!("{queue}/admissions")).body(json!({"buyer_ids": ["guest"]})))
                .await;
        }
    }

    async fn run_waitlist(&mut self) {
        let fields = json!({"stock": 0, "waitlist": true, "offer_seconds": 80_000});
        let (_, product) = self.put_group("waitlist", fields).await;
        let waitlist = format!("{product}/waitlist");
        for buyer in BUYERS {
            self.send(ApiRequest::post(&waitlist).buyer(buyer).body(json!({"quantity": 1}))).await;
        }
        self.restock(&product, 1).await;
        await_entry(self.api, &waitlist, BUYERS[0], "offered").await;
    }

    async fn restock(&mut self, product: &str, delta: u64) {
        let adjustment = json!({"delta": delta, "reason": "restock"});
        self.post(format!("{product}/stock-adjustments"), None, Some(adjustment)).await;
    }

    /// Pays for a reservation and returns the order's path.
    pub(super) async fn confirm(&mut self, reservation: &str) -> String {
        let held = self.send(ApiRequest::get(reservation)).await;
        let payment = json!({"payment_reference": held["id"], "amount": held["amount"], "currency": "eur"});
        let paid = self.post(format!("{reservation}/confirm"), None, Some(payment)).await;
        format!("/v1/orders/{}", json_str(&paid["order_id"]))
    }
}

fn set_access(group: &str, settings: Value) -> ApiRequest {
    ApiRequest::new(Method::PUT, format!("/v1/groups/{group}/access")).body(settings)
}

async fn await_entry(api: &Api, path: &str, buyer: &str, status: &str) {
    wait_until(&format!("{buyer} is {status} in {path}"), TIMEOUT, || async {
        send_as_admin(api, 1, ApiRequest::get(path).buyer(buyer)).await.body["status"] == status
    })
    .await;
}

/// Returns the signature that decides a draw.
pub(crate) async fn sign_round(api: &Api, group: &str) -> String {
    let draw = record_get(api, 1, &format!("/v1/groups/{group}/access")).await.response["draw"].take();
    hex::encode(beacon().sign(draw["round"].as_u64().expect("a round")))
}

async fn finish_draw(api: &Api, node: u64, group: &str) {
    let draw = format!("/v1/groups/{group}/draw");
    await_field(api, node, &draw, "/status", "committed").await;
    let body = json!({"signature": sign_round(api, group).await});
    RecordedCall::record(api, node, ApiRequest::post(format!("{draw}/beacon")).body(body)).await;
    await_field(api, node, &draw, "/status", "done").await;
}

/// Starts a new cluster, and leaves two refunded orders in its archive. The buyer of one is erased. Rules 3,
/// 4 and 7 add orders with their own fields.
pub(crate) async fn start_with_archive(release: Release, cluster: &mut Cluster) {
    cluster.set_env("FLASHSALE__HISTORY__ARCHIVE_AFTER", "0s");
    // An order stays in memory for at least a day.
    NODE_IDS.into_iter().for_each(|node| cluster.install_clock(node).set_offset_ms(-2 * 86_400_000));
    cluster.start_all().await;
    let api = &cluster.api.clone();
    let mut sale = SaleRecorder { api, node: 1, sale_name: "past", calls: Vec::new() };
    let product = sale.put_product("past", "item", json!({"sku": "PAST"})).await;
    for buyer in ["archived", "forgotten"] {
        let reservation = sale.reserve(&product, buyer).await;
        let order = sale.confirm(&reservation).await;
        sale.post(format!("{order}/refunds"), None, Some(json!({"amount": 500}))).await;
    }
    sale.post(format!("{product}/archive"), None, None).await;
    if release.rules >= 4 {
        for product in Box::pin(sale.run_orders_to_archive()).await {
            sale.post(format!("{product}/archive"), None, None).await;
        }
    }
    if release.rules >= 7 {
        let (_, product) = sale.put_group("marked", json!({"payment": "provider"})).await;
        sale.buy_with_fraud_warning(&product).await;
        sale.post(format!("{product}/archive"), None, None).await;
    }
    if release.rules >= 3 {
        sale.run_past_cart().await;
        sale.send(ApiRequest::post("/v1/buyers/forgotten/erase?force=true")).await;
    } else {
        sale.send(ApiRequest::post("/v1/buyers/forgotten/erase")).await;
    }
    cluster.kill(&NODE_IDS);
    cluster.install_clocks();
    cluster.start_all().await;
    await_archive(release, api).await;
}

async fn await_archive(release: Release, api: &Api) {
    let order_count = match release.rules {
        2 => 2,
        3 => 3,
        4..=6 => 3 + rules_4::ARCHIVED_ORDER_COUNT,
        _ => 4 + rules_4::ARCHIVED_ORDER_COUNT,
    };
    for node in NODE_IDS {
        wait_until("the past orders are in the archive", TIMEOUT, || async {
            api.metric_sum(node, "flashsale_archive_orders", "").await == Some(order_count)
        })
        .await;
    }
}

/// Records what the lists of products, reservations, orders and default events do not show.
pub(crate) async fn record_reads(api: &Api, sale_names: &[&str]) -> Vec<RecordedCall> {
    let mut requests = vec![ApiRequest::get(format!("/v1/events?limit=100{OPT_IN_EVENTS}"))];
    for sale in sale_names {
        let group = |name: &str, route: &str| ApiRequest::get(format!("/v1/groups/{sale}-{name}/{route}"));
        let (queues, draws) = (["queue", "scheduled"], ["entering", "committed", "drawn"]);
        requests.extend(queues.iter().chain(&draws).map(|name| group(name, "access")));
        requests.extend(["committed", "drawn"].map(|name| group(name, "draw/proof")));
        requests.push(group("scheduled", "queue").buyer("guest"));
        for buyer in BUYERS {
            requests.extend(queues.map(|name| group(name, "queue").buyer(buyer)));
            requests.extend(draws.map(|name| group(name, "draw/entries").buyer(buyer)));
            requests
                .push(ApiRequest::get(format!("/v1/products/{sale}-waitlist.item/waitlist")).buyer(buyer));
        }
    }
    let mut reads = Vec::new();
    for request in requests {
        let mut read = RecordedCall::record(api, 1, request).await;
        // These are not stored, and depend on the time of the request.
        for field in ["estimated_wait_seconds", "poll_after_seconds"] {
            read.response.as_object_mut().expect("an object").remove(field);
        }
        reads.push(read);
    }
    reads
}

/// Checks that the stored queue, waitlist, draw, lanes and archive still work.
pub(crate) async fn verify_sale_continues(release: Release, cluster: &Cluster, sale: &str) {
    let api = &cluster.api;
    for (path, status) in [
        (format!("/v1/groups/{sale}-queue/queue"), "admitted"),
        (format!("/v1/products/{sale}-waitlist.item/waitlist"), "offered"),
    ] {
        RecordedCall::record(api, 1, ApiRequest::new(Method::DELETE, &path).buyer(BUYERS[0])).await;
        await_entry(api, &path, BUYERS[1], status).await;
    }

    finish_draw(api, 1, &format!("{sale}-committed")).await;
    for name in ["drawn", "committed"] {
        run_cli(cluster, &format!("draw proof {sale}-{name} --out {name}.json")).await;
        run_cli(cluster, &format!("draw verify {name}.json --chain beacon.json")).await;
    }

    let outcomes = BUYERS.map(|buyer| (buyer, 403)).into_iter().chain([("last", 201), ("late", 409)]);
    for (buyer, status) in outcomes {
        let attempt = ReservationRequest::new(&format!("{sale}-lanes.item"), buyer, "another");
        assert_eq!(send_as_admin(api, 1, attempt.to_api_request()).await.status, status, "{buyer}");
    }

    await_archive(release, api).await;
    let orders = RecordedCall::record(api, 1, ApiRequest::get("/v1/orders").buyer("archived")).await.response;
    let order = json_str(&orders["data"][0]["id"]);
    RecordedCall::record(api, 1, refund_request(order, "late", json!({"amount": 300}))).await;
    assert_eq!(record_get(api, 1, &format!("/v1/orders/{order}")).await.response["refunded_amount"], 800);
    check_cluster_state(cluster, &[]).await;
}
