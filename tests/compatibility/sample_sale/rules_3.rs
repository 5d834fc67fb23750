//! The part of the sample sale that needs rules 3: carts, quotas, codes, sale settings, corrections,
//! withdrawals, cancellations, reports, sign-ins and revoked tokens.

use std::fs;

use cluster::{ADMIN_TOKEN, Api, ApiRequest, Cluster, ReservationRequest, TestCard, wait_until};
use reqwest::Method;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::super::TIMEOUT;
use super::super::recorded_call::{RecordedCall, json_array, json_str, record_get, send_as_admin};
use super::super::release::Release;
use super::SaleRecorder;
use crate::e2e::sign_in::{read_mail, wait_for_status, with_sign_in_by_email};

pub(crate) const OPT_IN_EVENTS: &str = "&types=withdrawal,order_correction,sale_cancellation";
const USED_CODE: &str = "USED-CODE-2030";
const REVOKED_CODE: &str = "GONE-CODE-2030";
pub(crate) const SPARE_CODE: &str = "FREE-CODE-2030";
/// The API token of an operator whom the recording revokes.
const REVOKED_TOKEN: &str = "revoked-token-of-a-test";

/// Adds sign-in by email and a named token to the configuration. Buyers then need a token.
pub(crate) fn configure_credentials(cluster: &Cluster) {
    let admin = format!("admin = [\"{ADMIN_TOKEN}\"]\n");
    let support = format!("support = [{{ name = \"former\", token = \"{REVOKED_TOKEN}\" }}]\n");
    let config = fs::read_to_string(cluster.config_path()).expect("readable");
    let config = with_sign_in_by_email(&config).replace(&admin, &format!("{admin}{support}"));
    fs::write(cluster.config_path(), config).expect("writable");
}

/// Makes the nodes back up to the directory `scheduled` from their next start.
pub(crate) fn configure_backups(cluster: &Cluster, interval: &str) {
    fs::create_dir(cluster.file_path("scheduled")).expect("writable");
    let config = fs::read_to_string(cluster.config_path()).expect("readable");
    let section = format!("[backup]\nurl = \"scheduled\"\ninterval = \"{interval}\"\n");
    fs::write(cluster.config_path(), format!("{config}\n{section}")).expect("writable");
}

pub(crate) async fn await_backups(cluster: &Cluster, count: usize) {
    wait_until("the scheduled backups are complete", TIMEOUT, || async {
        let list = cluster.run_cli(&[], "backup list --from scheduled --json").await.json();
        json_array(&list["backups"]).len() >= count
    })
    .await;
}

impl SaleRecorder<'_> {
    pub(super) async fn run_rules_3(&mut self) {
        self.run_carts().await;
        self.run_card_limit().await;
        self.run_free_order().await;
        self.run_cancelled_sale().await;
    }

    /// Leaves one seat of the quota available.
    async fn run_carts(&mut self) {
        let group = format!("{}-gig", self.sale_name);
        let path = self.put_cart_group(&group).await;
        self.put_product(&group, "vip", json!({"requires_code": true})).await;
        let products = ["adult", "child", "vip"].map(|name| format!("{group}.{name}"));
        self.put(format!("{path}/quotas/hall"), json!({"capacity": 5, "products": products})).await;
        self.put(format!("{path}/code-sets/crew"), json!({"unlocks": [products[2]]})).await;
        let codes = json!({"codes": [USED_CODE, REVOKED_CODE, SPARE_CODE]});
        self.post(format!("{path}/code-sets/crew/codes"), None, Some(codes)).await;
        self.post(format!("{path}/codes/revoke"), None, Some(json!({"codes": [REVOKED_CODE]}))).await;

        let order = self.buy_cart(&group, "family").await;
        let returned = json!({"product_id": products[1], "quantity": 1});
        self.post(format!("{order}/returns"), None, Some(returned)).await;
        self.send(ApiRequest::post(format!("{order}/withdrawal"))).await;

        let lines = [0, 2].map(|index| json!({"product_id": products[index], "quantity": 1}));
        let cart = json!({"lines": lines, "access_code": USED_CODE});
        self.post(format!("{path}/reservations"), Some("crew"), Some(cart)).await;

        let too_many = attempt(&products[1], "refused").body(json!({"quantity": 2}));
        assert_eq!(send_as_admin(self.api, self.node, too_many).await.str_field("code"), "sold_out");
        self.wait_for_field(&format!("{path}/report"), "/funnel/refused", 1).await;
    }

    /// Creates a group with carts, shipping and tax, and returns its path.
    async fn put_cart_group(&self, group: &str) -> String {
        for name in ["adult", "child"] {
            self.put_product(group, name, json!({"article": "Ticket", "sku": format!("{group}-{name}")}))
                .await;
        }
        let settings = json!({
            "title": "Gig in Köln", "listed": true, "language": "de", "carts": true,
            "shipping": {"DE": 490, "EU": 990}, "free_shipping_from": 10_000,
            "pickup": {"country": "DE", "instructions": "At the door"},
            "tax_rates": {"DE": 19}, "tax_included": false,
        });
        self.patch_group(group, settings).await
    }

    /// Pays for a cart of three units and corrects its order. Returns the order's path.
    async fn buy_cart(&mut self, group: &str, buyer: &str) -> String {
        let lines = [("adult", 1), ("child", 2)]
            .map(|(name, quantity)| json!({"product_id": format!("{group}.{name}"), "quantity": quantity}));
        let cart = json!({"lines": lines, "metadata": {"country": "DE", "city": "Bonn"}});
        let held = self.post(format!("/v1/groups/{group}/reservations"), Some(buyer), Some(cart)).await;
        let order = self.confirm(&format!("/v1/reservations/{}", json_str(&held["id"]))).await;
        let correction = json!({"metadata": {"city": "Köln"}});
        self.send_with_key(ApiRequest::new(Method::PATCH, &order).body(correction)).await;
        order
    }

    /// Leaves a corrected cart that is ready to be archived.
    pub(super) async fn run_past_cart(&mut self) {
        self.put_cart_group("past-gig").await;
        self.buy_cart("past-gig", "archived-cart").await;
        for name in ["adult", "child"] {
            self.post(format!("/v1/products/past-gig.{name}/archive"), None, None).await;
        }
    }

    async fn run_card_limit(&mut self) {
        let (group, product) = self.put_group("card", json!({"payment": "provider"})).await;
        self.patch_group(&group, json!({"max_orders_per_card": 1})).await;
        self.buy_by_card(&product, "counted", TestCard::GOOD.payment_method).await;
    }

    async fn run_free_order(&mut self) {
        let free = json!({"payment": "none", "price": {"amount": 0, "currency": "eur"}});
        let (group, product) = self.put_group("workshop", free).await;
        self.patch_group(&group, json!({"buyers_cancel_free_orders": true})).await;
        let paid = self.post(format!("{product}/purchases"), Some("ill"), Some(json!({"quantity": 1}))).await;
        self.send(ApiRequest::post(format!("/v1/orders/{}/cancel", json_str(&paid["order_id"])))).await;
    }

    /// Leaves a refunded order, one that needs attention, and a cancelled hold.
    async fn run_cancelled_sale(&mut self) {
        let (group, product) = self.put_group("cancelled", json!({"payment": "provider"})).await;
        self.buy_by_card(&product, "refunded", TestCard::GOOD.payment_method).await;
        let external = self.put_product(&group, "external", json!({})).await;
        let reservation = self.reserve(&external, "listed").await;
        self.confirm(&reservation).await;
        self.reserve(&external, "released").await;
        let cancellation = format!("/v1/groups/{group}/cancellation");
        self.send(ApiRequest::post(&cancellation)).await;
        self.wait_for_field(&cancellation, "/status", "finished").await;
    }

    pub(super) async fn patch_group(&self, group: &str, settings: Value) -> String {
        let path = format!("/v1/groups/{group}");
        self.send(ApiRequest::new(Method::PATCH, &path).body(settings)).await;
        path
    }

    pub(super) async fn put(&mut self, path: String, body: Value) {
        self.send_with_key(ApiRequest::new(Method::PUT, path).body(body)).await;
    }
}

pub(super) fn attempt(product: &str, buyer: &str) -> ApiRequest {
    ReservationRequest::new(product, buyer, "another").to_api_request()
}

/// What buyers kept from their sign-ins.
#[derive(Deserialize, Serialize)]
struct SignIns {
    token: String,
    signed_out_token: String,
    /// The request body that completes an open sign-in.
    pending: Value,
}

/// Signs buyers in and out, and revokes an operator's token.
pub(crate) async fn record_credentials(release: Release, cluster: &Cluster) {
    let api = &cluster.api;
    let signed_out_token = finish_sign_in(api, start_sign_in(cluster, "out@example.org").await).await;
    RecordedCall::record(api, 1, ApiRequest::post("/v1/sign-in/revoke")).await;
    let token = finish_sign_in(api, start_sign_in(cluster, "in@example.org").await).await;
    let pending = start_sign_in(cluster, "pending@example.org").await;
    release.write_jsonl("sign-ins.jsonl", &[SignIns { token, signed_out_token, pending }]);
    RecordedCall::record(api, 1, ApiRequest::post("/v1/tokens/former/revoke")).await;
    wait_for_status(cluster, REVOKED_TOKEN, 401).await;
}

pub(crate) async fn start_sign_in(cluster: &Cluster, email: &str) -> Value {
    let started = cluster.api.call(1, &ApiRequest::post("/v1/sign-in").body(json!({"email": email}))).await;
    let id = started.str_field("sign_in_id");
    let [code, _] = read_mail(cluster, id).await;
    json!({"sign_in_id": id, "code": code})
}

pub(crate) async fn finish_sign_in(api: &Api, body: Value) -> String {
    let request = ApiRequest::post("/v1/sign-in/verify").idempotency_key("verify").body(body);
    json_str(&api.call(1, &request).await.body["token"]).to_owned()
}

/// Checks the stored tokens and revocations. The open sign-in lasts 15 minutes from the recording.
pub(crate) async fn verify_credentials(release: Release, cluster: &Cluster) {
    let SignIns { token, signed_out_token, pending } = release.read_jsonl("sign-ins.jsonl").remove(0);
    wait_for_status(cluster, token.leak(), 200).await;
    wait_for_status(cluster, signed_out_token.leak(), 401).await;
    wait_for_status(cluster, finish_sign_in(&cluster.api, pending).await.leak(), 200).await;
    wait_for_status(cluster, REVOKED_TOKEN, 401).await;
}

/// Records what the lists of products, reservations, orders and default events do not show.
pub(crate) async fn record_reads(api: &Api, sale_names: &[&str]) -> Vec<RecordedCall> {
    let mut paths = vec![format!("/v1/events?limit=100{OPT_IN_EVENTS}")];
    paths.extend(["/v1/withdrawals", "/v1/tokens", "/v1/groups/past-gig/report"].map(String::from));
    for buyer in ["family", "archived-cart"] {
        let orders = RecordedCall::record(api, 1, ApiRequest::get("/v1/orders").buyer(buyer)).await.response;
        let ids = json_array(&orders["data"]).iter().map(|order| json_str(&order["id"]));
        paths.extend(ids.map(|id| format!("/v1/orders/{id}/activity")));
    }
    for sale in sale_names {
        for name in ["gig", "card", "workshop", "cancelled", "lanes"] {
            let group = format!("{sale}-{name}");
            paths.push(format!("/v1/groups/{group}"));
            paths.push(format!("/v1/groups/{group}/report"));
            paths.push(format!("/v1/activity?object={group}"));
        }
        let routes =
            ["gig/quotas", "gig/code-sets", "cancelled/cancellation", "cancelled/cancellation/orders"];
        paths.extend(routes.map(|route| format!("/v1/groups/{sale}-{route}")));
    }
    let mut reads = Vec::new();
    for path in paths {
        let mut read = record_get(api, 1, &path).await;
        if path.contains("/activity") {
            // These are text for people, which may change.
            for entry in read.response["data"].as_array_mut().expect("a list") {
                entry
                    .as_object_mut()
                    .expect("an object")
                    .retain(|name, _| name != "summary" && name != "detail");
            }
        }
        reads.push(read);
    }
    reads
}

/// Checks that the stored codes, quota and cancellation still decide new attempts.
pub(crate) async fn verify_sale_continues(api: &Api, sale: &str) {
    for (code, reason) in [(USED_CODE, "used_up"), (REVOKED_CODE, "revoked"), (SPARE_CODE, "")] {
        let body = json!({"quantity": 1, "access_code": code});
        let response = send_as_admin(api, 1, attempt(&format!("{sale}-gig.vip"), code).body(body)).await;
        assert_eq!(response.str_field("reason"), reason, "{response:?}");
        assert_eq!(response.is_success(), reason.is_empty(), "{response:?}");
    }
    let beyond_quota = send_as_admin(api, 1, attempt(&format!("{sale}-gig.adult"), "late")).await;
    assert_eq!(beyond_quota.str_field("code"), "sold_out");

    let product = json!({"name": "New", "price": {"amount": 1999, "currency": "eur"}, "stock": 1});
    let addition = ApiRequest::new(Method::PUT, format!("/v1/products/{sale}-cancelled.new")).body(product);
    assert_eq!(send_as_admin(api, 1, addition).await.status, 409, "a cancelled sale takes no products");
}
