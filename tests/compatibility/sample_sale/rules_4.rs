//! The part of the sample sale that needs rules 4: gates, staff tokens, images, notes, line refunds, late
//! confirmations and sales without delivery.

use cluster::{
    ADMIN_TOKEN, Api, ApiRequest, Cluster, GateVisitor, NODE_IDS, RawConnection, TestCard,
    http_client_builder, refund_request, wait_until, wait_until_some,
};
use reqwest::Method;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::super::TIMEOUT;
use super::super::recorded_call::{RecordedCall, json_array, json_str, record_get, send_as_admin};
use super::super::release::Release;
use super::SaleRecorder;
use super::rules_3::attempt;
use crate::e2e::sign_in::wait_for_status;

const CODE: &str = "FANS-CODE-2030";
const PLACE: &str = "/_flashsale/place";
const CREDENTIALS_FILE: &str = "passes-and-tokens.jsonl";
/// The orders that [`SaleRecorder::run_orders_to_archive`] leaves.
pub(super) const ARCHIVED_ORDER_COUNT: u64 = 4;

/// The smallest PNG whose chunks a node can follow.
pub(crate) const PNG: &[u8] = b"\x89PNG\r\n\x1a\n\0\0\0\0IEND\xaeB`\x82";
/// The PNG in the recordings of releases up to 0.7.0, which read no chunk.
const RECORDED_PNG: &[u8] = b"\x89PNG\r\n\x1a\nIEND\xaeB`\x82";

/// Returns a file of each format, with no more content than a node checks. The last is stored in two parts.
fn images() -> [Vec<u8>; 3] {
    [
        PNG.to_vec(),
        b"\xff\xd8\xff\xda\0\x02\xff\xd9".to_vec(),
        [b"RIFF\x04\0\0\0WEBP".as_slice(), &vec![0; 33_000], b"end"].concat(),
    ]
}

impl SaleRecorder<'_> {
    pub(super) async fn run_rules_4(&mut self) {
        self.run_orders_to_archive().await;
        self.run_cheap_lines().await;
        self.run_moved_queue().await;
        self.run_images().await;
        self.create_credentials().await;

        let deleted = format!("/v1/gates/{}-gone", self.sale_name);
        self.put(deleted.clone(), json!({"origins": ["https://shop.example"], "max_active": 1})).await;
        self.send_with_key(ApiRequest::new(Method::DELETE, deleted)).await;
    }

    /// Leaves orders that can move to the archive once the returned products are archived.
    pub(super) async fn run_orders_to_archive(&mut self) -> [String; 3] {
        let group = format!("{}-stream", self.sale_name);
        let live = self.put_product(&group, "live", json!({"article": "Pass", "position": 2})).await;
        let vip = self.put_product(&group, "vip", json!({"requires_code": true, "position": 1})).await;
        let brief = self.put_product(&group, "brief", json!({"article": "Pass", "hold_seconds": 1})).await;
        let settings = json!({
            "carts": true, "no_delivery": true, "limit_per_article": true,
            "tax_rates": {"DE": 19}, "tax_country": "DE", "tax_included": true,
        });
        self.patch_group(&group, settings).await;

        // This hold expires during the next steps.
        let overdue = self.reserve(&brief, "overdue").await;
        self.run_line_refund(&group).await;
        self.run_waived_order().await;

        let taxed = self.reserve(&live, "taxed").await;
        let charges = json!([{"type": "shipping", "amount": 500}]);
        // The second edit returns to the group's rate.
        for edit in [json!({"charges": [], "included_tax_amount": 262}), json!({"charges": charges})] {
            self.send_with_key(ApiRequest::new(Method::PATCH, &taxed).body(edit)).await;
        }
        self.confirm(&taxed).await;

        self.wait_for_field(&overdue, "/status", "expired").await;
        let payment = json!({
            "payment_reference": "overdue", "amount": 4498, "currency": "eur", "reserve_if_expired": true,
            "charges": charges, "included_tax_amount": 294,
        });
        self.post(format!("{overdue}/confirm"), None, Some(payment)).await;

        [live, vip, brief]
    }

    /// Leaves an order with a reusable code, a note and two refunded units, of which one is back on sale.
    async fn run_line_refund(&mut self, group: &str) {
        let [live, vip] = ["live", "vip"].map(|name| format!("{group}.{name}"));
        self.put_code(group, json!({"unlocks": [vip], "reusable_after_refund": true})).await;
        let lines = [&live, &vip].map(|product| json!({"product_id": product, "quantity": 2}));
        let cart = json!({"lines": lines, "access_code": CODE});
        let held = self.post(format!("/v1/groups/{group}/reservations"), Some("fan"), Some(cart)).await;
        let order = self.confirm(&format!("/v1/reservations/{}", json_str(&held["id"]))).await;

        for (product, restock) in [(live, false), (vip, true)] {
            let refund = json!({"lines": [{"product_id": product, "quantity": 1}], "restock": restock});
            self.post(format!("{order}/refunds"), None, Some(refund)).await;
        }

        let note = json!({"note": "Called from Köln"});
        self.send(ApiRequest::new(Method::PUT, format!("{order}/note")).body(note.clone())).await;
        assert_eq!(self.send(ApiRequest::get(format!("{order}/note"))).await["note"], note["note"]);
    }

    /// Cancels a sale with an order that has no payment, and with a waiting buyer who must be told.
    async fn run_waived_order(&mut self) {
        let fields = json!({"payment": "none", "stock": 1, "waitlist": true});
        let (group, product) = self.put_group("waived", fields).await;
        self.buy_without_payment(&product, "waived").await;
        let join = ApiRequest::post(format!("{product}/waitlist")).body(json!({"quantity": 1}));
        self.send(join.buyer("email:waits@example.org")).await;

        let cancellation = format!("/v1/groups/{group}/cancellation");
        self.send(ApiRequest::post(&cancellation)).await;
        self.wait_for_field(&cancellation, "/status", "finished").await;
    }

    /// Returns the order's path. Its email address is trusted, because a shop's token sends it.
    async fn buy_without_payment(&mut self, product: &str, buyer: &str) -> String {
        let purchase = json!({"quantity": 1, "metadata": {"email": format!("{buyer}@example.org")}});
        let paid = self.post(format!("{product}/purchases"), Some(buyer), Some(purchase)).await;
        format!("/v1/orders/{}", json_str(&paid["order_id"]))
    }

    /// Pays by card for a cart with a free line and one below the provider's minimum, and refunds a line.
    async fn run_cheap_lines(&mut self) {
        let (group, _) = self.put_group("merch", json!({"payment": "provider"})).await;
        self.patch_group(&group, json!({"carts": true})).await;
        for (name, amount, payment) in [("pin", 10, "provider"), ("flyer", 0, "none")] {
            let fields = json!({"price": {"amount": amount, "currency": "eur"}, "payment": payment});
            self.put_product(&group, name, fields).await;
        }

        let lines = ["item", "pin", "flyer"]
            .map(|name| json!({"product_id": format!("{group}.{name}"), "quantity": 1}));
        let cart = json!({"lines": lines, "metadata": {"email": "collector@example.org"}});
        let held = self.post(format!("/v1/groups/{group}/reservations"), Some("collector"), Some(cart)).await;
        let reservation = format!("/v1/reservations/{}", json_str(&held["id"]));
        let card = json!({"payment_method": TestCard::GOOD.payment_method});
        self.post(format!("{reservation}/payment"), Some("collector"), Some(card)).await;
        let order = self.await_capture(&reservation).await;

        let refund = self.post(format!("{order}/refunds"), None, Some(json!({"lines": [lines[0]]}))).await;
        self.wait_for_field(&format!("/v1/refunds/{}", json_str(&refund["id"])), "/status", "succeeded")
            .await;
    }

    async fn run_moved_queue(&mut self) {
        let opens_at = "2200-01-01T09:00:00Z";
        let (group, _) = self.put_group("moved", json!({"opens_at": opens_at})).await;
        let queue = json!({"mode": "queue", "max_active": 1, "opens_at": opens_at});
        self.send(ApiRequest::new(Method::PUT, format!("/v1/groups/{group}/access")).body(queue)).await;

        let later = json!({"opens_at": "2200-02-01T09:00:00Z"});
        self.post(format!("/v1/groups/{group}/schedule"), None, Some(later)).await;
    }

    async fn run_images(&self) {
        let mut ids = Vec::new();
        for file in images() {
            let image = send_bytes(self.api, self.node, Method::POST, "/v1/images", &file).await;
            ids.push(serde_json::from_slice::<Value>(&image).expect("valid JSON")["id"].take());
        }

        self.send(ApiRequest::new(Method::PUT, photos_path(self.sale_name)).body(json!({"photos": ids})))
            .await;
        let brand = json!({"logo": ids[0], "color": "#0a7d55"});
        self.send(ApiRequest::new(Method::PATCH, "/v1/brand").body(brand)).await;
    }

    async fn create_credentials(&mut self) -> Credentials {
        let gate = self.open_gate().await;
        let mut admitted = GateVisitor::new(&gate, "");
        let mut invited = admitted.clone();
        let mut waiting = [admitted.clone(), admitted.clone()];
        self.join_gate(&mut admitted, json!({}), "admitted").await;
        self.join_gate(&mut invited, json!({"access_code": CODE}), "admitted").await;
        for visitor in &mut waiting {
            self.join_gate(visitor, json!({}), "waiting").await;
        }
        // The node reports this visit to the shard.
        await_status(self.api, self.node, &mut admitted, "/checkout", 204).await;

        let revoked_token = self.create_token("admin").await;
        self.send(ApiRequest::post(format!("/v1/tokens/{}/revoke", self.sale_name))).await;
        let token = self.create_token("support").await;

        Credentials {
            is_restored: false,
            gate,
            passes: [admitted.cookie, invited.cookie],
            places: waiting.map(|visitor| visitor.cookie),
            token,
            revoked_token,
        }
    }

    /// Returns the name of a new gate with one slot and a code. It follows the stock of a group.
    async fn open_gate(&mut self) -> String {
        let (gate, _) = self.put_group("site", json!({})).await;
        self.put_code(&gate, json!({"skips_queue": true})).await;

        let path = format!("/v1/gates/{gate}");
        let settings = json!({
            "origins": ["https://shop.example"], "max_active": 1, "max_waiting": 9, "admit_per_minute": 6000,
            "message": "Soon", "protect": ["/checkout"], "bypass": ["/checkout/hook"], "exit": ["/thanks"],
            "idle_seconds": 80_000, "max_age_seconds": 86_400, "requests_per_minute": 900,
            "group": gate, "visitors_per_unit": 3, "fail_open": true,
        });
        self.put(path.clone(), settings).await;
        self.wait_for_field(&path, "/status/units_left", 20).await;
        gate
    }

    async fn join_gate(&self, visitor: &mut GateVisitor, body: Value, status: &str) {
        await_status(self.api, self.node, visitor, "/_flashsale/wait", 302).await;

        *visitor = wait_until_some(&format!("the visitor is {status}"), TIMEOUT, || async {
            let mut visitor = visitor.clone();
            let connection = &mut RawConnection::new(self.api.client.address(self.node));
            visitor.join(connection, &body.to_string()).await.ok()?;
            (connection.body().parse::<Value>().ok()?["status"] == status).then_some(visitor)
        })
        .await;
    }

    async fn create_token(&self, role: &str) -> String {
        let request = ApiRequest::post("/v1/tokens").body(json!({"name": self.sale_name, "role": role}));
        json_str(&self.send(request).await["token"]).to_owned()
    }

    async fn put_code(&mut self, group: &str, terms: Value) {
        let set = format!("/v1/groups/{group}/code-sets/fans");
        self.put(set.clone(), terms).await;
        self.post(format!("{set}/codes"), None, Some(json!({"codes": [CODE]}))).await;
    }
}

fn photos_path(sale: &str) -> String {
    format!("/v1/products/{sale}-stream.live/photos")
}

/// Repeats a request with the admin token until it succeeds, and returns the response's body.
async fn send_bytes(api: &Api, node: u64, method: Method, path: &str, body: &[u8]) -> Vec<u8> {
    let http = http_client_builder().timeout(TIMEOUT).build().expect("HTTP client builds");
    let url = format!("http://{}{path}", api.client.address(node));
    wait_until_some(&format!("{method} {url} succeeds"), TIMEOUT, || async {
        let request = http.request(method.clone(), &url).bearer_auth(ADMIN_TOKEN).body(body.to_vec());
        let response = request.send().await.ok()?.error_for_status().ok()?;
        response.bytes().await.ok().map(Vec::from)
    })
    .await
}

/// Repeats a visitor's request until it gets `status`, because a node's copy of a gate can lag.
async fn await_status(api: &Api, node: u64, visitor: &mut GateVisitor, uri: &str, status: u16) {
    *visitor = wait_until_some(&format!("{uri} returns {status} on node {node}"), TIMEOUT, || async {
        let mut visitor = visitor.clone();
        let connection = &mut RawConnection::new(api.client.address(node));
        (visitor.send(connection, "GET", uri).await.ok()? == status).then_some(visitor)
    })
    .await;
}

/// The cookies of a gate's visitors, and two staff tokens with the same name.
#[derive(Deserialize, Serialize)]
pub(crate) struct Credentials {
    gate: String,
    /// One pass has the gate's slot, and the other is from a code.
    passes: [String; 2],
    /// The waiting visitors, in order.
    places: [String; 2],
    token: String,
    revoked_token: String,
    #[serde(skip)]
    is_restored: bool,
}

impl Credentials {
    pub(crate) async fn create(api: &Api) -> Credentials {
        SaleRecorder { api, node: 1, sale_name: "kept", calls: Vec::new() }.create_credentials().await
    }

    pub(crate) fn read(release: Release) -> Credentials {
        release.read_jsonl(CREDENTIALS_FILE).remove(0)
    }

    /// A restore ends the token and the passes, but the visitors get new ones without waiting again.
    pub(crate) async fn after_restore(mut self, api: &Api) -> Credentials {
        self.is_restored = true;
        for cookie in &mut self.passes {
            let mut visitor = GateVisitor::new(&self.gate, cookie);
            await_status(api, 1, &mut visitor, PLACE, 200).await;
            *cookie = visitor.cookie;
        }
        self
    }

    pub(crate) async fn verify(&self, cluster: &Cluster) {
        let api = &cluster.api;
        let visitor = |cookie: &str| GateVisitor::new(&self.gate, cookie);
        for node in NODE_IDS {
            for cookie in &self.passes {
                await_status(api, node, &mut visitor(cookie), "/checkout", 204).await;
            }
            for (ahead, cookie) in self.places.iter().enumerate() {
                await_status(api, node, &mut visitor(cookie), "/checkout", 302).await;
                wait_until("the visitor has their place", TIMEOUT, || async {
                    let connection = &mut RawConnection::new(api.client.address(node));
                    visitor(cookie).send(connection, "GET", PLACE).await.expect("the node runs");
                    connection.body().parse::<Value>().is_ok_and(|place| place["ahead"] == ahead)
                })
                .await;
            }
        }

        wait_for_status(cluster, self.token.clone().leak(), if self.is_restored { 401 } else { 200 }).await;
        wait_for_status(cluster, self.revoked_token.clone().leak(), 401).await;
    }
}

/// Stores credentials, and requests a confirmation again. The sale itself also runs on clusters without mail.
pub(crate) async fn record_credentials_and_mail(release: Release, api: &Api) {
    release.write_jsonl(CREDENTIALS_FILE, &[Credentials::create(api).await]);

    let mut sale = SaleRecorder { api, node: 1, sale_name: "mail", calls: Vec::new() };
    let (_, product) = sale.put_group("resent", json!({"payment": "none"})).await;
    let order = sale.buy_without_payment(&product, "forgets").await;
    sale.post(format!("{order}/confirmation"), None, None).await;
}

/// Returns the id of a buyer's order in `sale`.
pub(crate) async fn find_order(api: &Api, sale: &str, buyer: &str) -> String {
    let request = ApiRequest::get("/v1/orders?consistent=true").buyer(buyer);
    let page = RecordedCall::record(api, 1, request).await.response;
    let order =
        json_array(&page["data"]).iter().find(|order| json_str(&order["product_id"]).starts_with(sale));
    json_str(&order.expect("an order")["id"]).to_owned()
}

/// Records what the lists of products, reservations, orders and default events do not show.
pub(crate) async fn record_reads(api: &Api, sale_names: &[&str]) -> Vec<RecordedCall> {
    let mut paths = Vec::from(["/v1/images", "/v1/brand"].map(String::from));
    for sale in sale_names {
        paths.push(photos_path(sale));
        let routes = ["stream", "stream/code-sets", "stream/report", "waived/cancellation", "moved/access"];
        paths.extend(routes.map(|route| format!("/v1/groups/{sale}-{route}")));
    }
    for sale in sale_names.iter().chain(&["past"]) {
        let order = find_order(api, sale, "fan").await;
        paths.extend(["note", "refunds"].map(|route| format!("/v1/orders/{order}/{route}")));
    }

    let mut gates = record_get(api, 1, "/v1/gates").await;
    for gate in gates.response["data"].as_array_mut().expect("a list") {
        // These depend on the time of the request. From rules 5, visitors who do not poll become absent.
        let status = gate["status"].as_object_mut().expect("an object");
        status.remove("estimated_wait_seconds");
        if status.remove("absent").is_some() {
            status.remove("waiting");
        }
    }

    let mut reads = vec![gates];
    for path in paths {
        reads.push(record_get(api, 1, &path).await);
    }
    reads
}

/// Checks the content of the images, and that the stored limit and code still decide new attempts.
pub(crate) async fn verify_sale_continues(api: &Api, sale: &str) {
    let gallery = record_get(api, 1, &photos_path(sale)).await.response;
    for (index, file) in images().into_iter().enumerate() {
        let url = json_str(&gallery["photos"][index]["url"]);
        for node in NODE_IDS {
            let served = send_bytes(api, node, Method::GET, url, &[]).await;
            assert!(
                served == file || (file == PNG && served == RECORDED_PNG),
                "{url} differs on node {node}"
            );
        }
    }

    let other_variant = send_as_admin(api, 1, attempt(&format!("{sale}-stream.brief"), "taxed")).await;
    assert_eq!(other_variant.body["in_article"], true, "{other_variant:?}");

    let with_code = |buyer: &str| {
        attempt(&format!("{sale}-stream.vip"), buyer).body(json!({"quantity": 1, "access_code": CODE}))
    };
    assert_eq!(send_as_admin(api, 1, with_code("early")).await.str_field("reason"), "used_up");

    let order = find_order(api, sale, "fan").await;
    let units = json!({"product_id": format!("{sale}-stream.live"), "quantity": 2});
    let give_back =
        ApiRequest::post(format!("/v1/orders/{order}/returns")).idempotency_key("unit").body(units);
    RecordedCall::record(api, 1, give_back).await;
    RecordedCall::record(api, 1, refund_request(&order, "rest", json!({"restock": true}))).await;
    assert_eq!(send_as_admin(api, 1, with_code("next")).await.status, 201, "the refund frees the code");
}
