//! Sends a request with an idempotency key to each route that takes one, with and without each optional field.
//! `idempotency_keys.rs` checks that none is missing. The requests need rules 5.

use std::time::{Duration, SystemTime};

use cluster::{Api, ApiRequest, Cluster, TestCard};
use serde_json::{Value, json};

use super::super::recorded_call::{RecordedCall, json_str, request_from_line};
use super::super::release::Release;
use super::SaleRecorder;
use crate::e2e::sign_in::read_mail;

/// For a request without a body.
const EMPTY: Value = Value::Null;
const CODE: &str = "KEYS-CODE-2030";
const LATER: &str = "2200-01-01T09:00:00Z";
const LAST: &str = "2200-01-02T09:00:00Z";

/// Returns the calls that work on any cluster with a payment provider.
pub(crate) async fn run(release: Release, api: &Api, node: u64, sale_name: &str) -> Vec<RecordedCall> {
    let mut sale = SaleRecorder { api, node, sale_name, calls: Vec::new() };
    sale.send_product_changes(release).await;
    sale.send_group_changes().await;
    sale.send_queue_requests().await;
    sale.send_waitlist_requests().await;
    sale.send_draw_requests(release).await;
    sale.send_holds().await;
    sale.send_order_changes(release).await;
    sale.send_card_payments().await;
    sale.send_gate_changes(release).await;
    if release.rules >= 7 {
        sale.send_adjustments_with_each_option().await;
        sale.send_whole_sales().await;
    }
    sale.calls
}

/// Returns the calls that need mail, sign-in by email and a trusted proxy.
pub(crate) async fn run_configured(cluster: &Cluster, sale_name: &str) -> Vec<RecordedCall> {
    let mut sale = SaleRecorder { api: &cluster.api, node: 1, sale_name, calls: Vec::new() };

    sale.put_group("mail", json!({"payment": "none"})).await;
    let purchase = json!({"quantity": 1, "metadata": {"email": "ann@mail.example"}});
    let paid = sale.keyed("POST products/~-mail.item/purchases ann", purchase).await;
    sale.keyed(&format!("POST orders/{}/confirmation", json_str(&paid["order_id"])), EMPTY).await;

    sale.keyed("POST sign-in", json!({"email": "bo@mail.example", "group": "~-mail", "state": "0123abcd"}))
        .await;
    let started = sale.keyed("POST sign-in", json!({"email": "ann@mail.example"})).await;
    let id = json_str(&started["sign_in_id"]);
    let [code, _] = read_mail(cluster, id).await;
    sale.keyed("POST sign-in/verify", json!({"sign_in_id": id, "code": code})).await;

    let gate = json!({
        "origins": ["https://shop.example"], "max_active": 1, "max_per_address": 4,
        "bypass_networks": ["192.0.2.0/25"], "block_networks": ["198.51.100.7"],
    });
    sale.keyed("PUT gates/~-networks", gate).await;
    sale.calls
}

impl SaleRecorder<'_> {
    /// In the line and in the body, `~` stands for the sale's name.
    pub(super) async fn keyed(&mut self, line: &str, body: Value) -> Value {
        self.send_with_key(request_from_line(line, body, self.sale_name)).await
    }

    /// Sends an action for the product `~-stock.item`, with its revision in `If-Match`.
    async fn keyed_if_match(&mut self, action: &str, body: Value) {
        let product = format!("/v1/products/{}-stock.item", self.sale_name);
        let if_match =
            self.send(ApiRequest::get(format!("{product}?consistent=true"))).await["revision"].as_u64();

        let request =
            request_from_line(&format!("POST products/~-stock.item/{action}"), body, self.sale_name);
        self.send_with_key(ApiRequest { if_match, ..request }).await;
    }

    /// Reserves a unit of the group's `item`, and returns the reservation's path.
    async fn hold(&mut self, group: &str, buyer: &str) -> String {
        let line = format!("POST products/~-{group}.item/reservations {buyer}");
        format!("reservations/{}", json_str(&self.keyed(&line, json!({"quantity": 1})).await["id"]))
    }

    async fn send_product_changes(&mut self, release: Release) {
        self.put_group("stock", json!({})).await;
        let mut adjustments = vec![
            json!({"delta": 1, "reason": "delivery"}),
            json!({"total": 30, "expected_sold": 0, "reason": "count"}),
            json!({"on_hand": 9, "expected_sold": 0, "reason": "count"}),
            json!({"on_hand": 9, "expected_sold": 0, "deduct_sales": true, "allow_shortfall": true, "reason": "count"}),
        ];
        if release.rules >= 6 {
            adjustments.push(
                json!({"total": 9, "allow_shortfall": true, "protect_payments": true, "reason": "count"}),
            );
        }
        for adjustment in adjustments {
            self.keyed("POST products/~-stock.item/stock-adjustments", adjustment).await;
        }

        self.keyed_if_match("stock-adjustments", json!({"delta": 2, "reason": "delivery"})).await;
        self.put_group("plain", json!({})).await;
        for action in ["pause", "resume", "archive"] {
            self.keyed(&format!("POST products/~-plain.item/{action}"), EMPTY).await;
            self.keyed_if_match(action, EMPTY).await;
        }
    }

    /// An omitted option and a false one lead to the same command in 0.7.0, which they need not in a later release. That
    /// release refuses `on_hand` without `expected_sold`, and `deduct_sales` without `on_hand`, and stores no key then.
    async fn send_adjustments_with_each_option(&mut self) {
        let (_, product) = self.put_group("counts", json!({})).await;
        let hold = self.reserve(&product, "ann").await;
        self.confirm(&hold).await;
        self.reserve(&product, "bo").await;

        for (field, has_expected_sold) in
            [("on_hand", true), ("total", true), ("total", false), ("delta", false)]
        {
            // The quantities differ, so that no request is a retry of its neighbour.
            for (units, mut adjustment) in (5..).zip(option_combinations(&[false, true])) {
                adjustment[field] = json!(units);
                if has_expected_sold {
                    adjustment["expected_sold"] = json!(2);
                }
                if field == "on_hand" || adjustment["deduct_sales"] != true {
                    self.keyed("POST products/~-counts.item/stock-adjustments", adjustment).await;
                }
            }
        }
    }

    async fn send_whole_sales(&mut self) {
        let draw = json!({
            "group": "~-raffle", "products": [sale_product("~-raffle.item")], "settings": {"max_per_buyer": 2},
            "access": {"mode": "draw", "closes_at": "2090-01-01T00:00:00Z"},
            "opens_at": "2089-01-01T00:00:00Z", "closes_at": LAST,
        });
        self.keyed("POST groups", draw).await;
        self.keyed("POST groups/~-raffle/schedule", json!({"draw_closes_at": "2091-01-01T00:00:00Z"})).await;

        let ids = ["~-cart.a", "~-cart.b"];
        self.keyed("POST groups", json!({"group": "~-cart", "products": ids.map(sale_product)})).await;
        self.patch_group(&format!("{}-cart", self.sale_name), json!({"carts": true})).await;
        let lines = ids.map(|id| json!({"product_id": id, "quantity": 1}));
        let held = self.keyed("POST groups/~-cart/reservations ann", json!({"lines": lines})).await;
        self.keyed(&format!("PATCH reservations/{}", json_str(&held["id"])), json!({"lines": [lines[1]]}))
            .await;
    }

    async fn send_group_changes(&mut self) {
        self.put_group("group", json!({"requires_code": true})).await;
        let terms = json!({
            "unlocks": ["~-group.item"], "skips_queue": true, "max_uses": 2, "reusable_after_refund": true,
            "valid_from": LATER, "valid_until": LAST,
        });
        for (method, route, body) in [
            ("POST", "pause", EMPTY),
            ("POST", "resume", EMPTY),
            ("POST", "schedule", json!({"opens_at": LATER})),
            ("POST", "schedule", json!({"closes_at": LAST})),
            ("POST", "schedule", json!({"opens_at": null, "closes_at": null})),
            ("PUT", "quotas/hall", json!({"capacity": 5, "products": ["~-group.item"]})),
            ("DELETE", "quotas/hall", EMPTY),
            ("PUT", "code-sets/fans", json!({"skips_queue": true})),
            ("PUT", "code-sets/fans", json!({"unlocks": ["~-group.item"]})),
            ("PUT", "code-sets/fans", terms),
            ("POST", "code-sets/fans/codes", json!({"codes": [CODE]})),
            ("POST", "codes/revoke", json!({"codes": [CODE]})),
            ("DELETE", "code-sets/fans", EMPTY),
        ] {
            self.keyed(&format!("{method} groups/~-group/{route}"), body).await;
        }

        for query in ["", "?retry_failed=true"] {
            self.keyed(&format!("POST groups/~-group/cancellation{query}"), EMPTY).await;
            // The rest of the response is the cancellation's present progress.
            let response = &mut self.calls.last_mut().expect("a call").response;
            *response = json!({"group": response["group"]});
        }
    }

    async fn send_queue_requests(&mut self) {
        self.put_group("queue", json!({})).await;
        let settings = json!({
            "mode": "queue", "max_active": 2, "admit_per_minute": 60, "admission_seconds": 900, "max_waiting": 9,
            "paused": true, "message": "Soon", "opens_at": "2020-01-01T00:00:00Z", "force": true,
        });
        let changes = json!({
            "admit_per_minute": null, "admission_seconds": 600, "max_waiting": 8, "paused": true, "message": "Sooner",
        });
        for (line, body) in [
            ("PUT groups/~-queue/access", json!({"mode": "open"})),
            ("PUT groups/~-queue/access", json!({"mode": "queue", "max_active": 1})),
            ("PUT groups/~-queue/access", settings),
            ("PATCH groups/~-queue/access", json!({"max_active": 3})),
            ("PATCH groups/~-queue/access", changes),
            ("POST groups/~-queue/queue ann", EMPTY),
            ("DELETE groups/~-queue/queue ann", EMPTY),
            ("POST groups/~-queue/queue/admissions", json!({"buyer_ids": ["bo", "Cy+1@outlook.de"]})),
            (
                "POST groups/~-queue/queue/admissions",
                json!({"buyer_ids": ["di"], "expires_at": in_an_hour()}),
            ),
            ("DELETE groups/~-queue/queue/buyers/bo", EMPTY),
            ("DELETE groups/~-queue/queue/buyers/Cy+1@outlook.de", EMPTY),
        ] {
            self.keyed(line, body).await;
        }
    }

    async fn send_waitlist_requests(&mut self) {
        self.put_group("waitlist", json!({"stock": 0, "waitlist": true})).await;
        for (line, body) in [
            ("POST products/~-waitlist.item/waitlist ann", EMPTY),
            ("DELETE products/~-waitlist.item/waitlist ann", EMPTY),
            ("POST products/~-waitlist.item/waitlist ann", json!({"quantity": 2})),
            ("DELETE products/~-waitlist.item/waitlist/entries", EMPTY),
        ] {
            self.keyed(line, body).await;
        }
    }

    async fn send_draw_requests(&mut self, release: Release) {
        self.put_group("draw", json!({})).await;
        let settings = json!({
            "mode": "draw", "opens_at": "2020-01-01T00:00:00Z", "closes_at": "2090-01-02T00:00:00Z", "message": "Soon",
            "draw_delay_seconds": 600, "offer_seconds": 900, "one_entry_per_mailbox": true, "force": true,
        });
        for (line, body) in [
            ("PUT groups/~-draw/access", json!({"mode": "draw", "closes_at": "2090-01-01T00:00:00Z"})),
            ("PUT groups/~-draw/access", settings),
            ("POST groups/~-draw/draw/entries ann@mail.example", json!({"product_id": "~-draw.item"})),
            ("POST groups/~-draw/draw/entries bo", json!({"product_id": "~-draw.item", "quantity": 2})),
            ("DELETE groups/~-draw/draw/entries bo", EMPTY),
        ] {
            self.keyed(line, body).await;
        }

        // With their other spellings, these are more ids than rules 5 allow.
        let many = Vec::from_iter((0..600).map(|number| format!("{number}@bot.example")));
        let mut exclusions = vec![
            json!({"buyer_ids": ["bo"]}),
            json!({"buyer_ids": ["ann@mail.example"]}),
            json!({"buyer_ids": ["email:cy@mail.example", "D.i+1@googlemail.com", "Ed+1@outlook.de"]}),
            json!({"buyer_ids": many}),
        ];
        if release.rules >= 6 {
            exclusions.push(json!({"domains": ["bot.example"]}));
            exclusions.push(json!({"buyer_ids": ["flo@mail.example"], "domains": ["@Cheat.example"]}));
        }
        for exclusion in exclusions {
            self.keyed("POST groups/~-draw/draw/exclusions", exclusion).await;
        }
    }

    async fn send_holds(&mut self) {
        let (group, _) = self.put_group("holds", json!({"max_per_buyer": 9})).await;
        self.put_product(&group, "vip", json!({"requires_code": true, "max_per_buyer": 9})).await;
        self.patch_group(&group, json!({"carts": true})).await;
        self.keyed("PUT groups/~-holds/code-sets/fans", json!({"unlocks": ["~-holds.vip"], "max_uses": 9}))
            .await;
        self.keyed("POST groups/~-holds/code-sets/fans/codes", json!({"codes": [CODE]})).await;

        let lines = ["~-holds.item", "~-holds.vip"].map(|id| json!({"product_id": id, "quantity": 1}));
        let hold =
            json!({"quantity": 2, "access_code": CODE, "reference": "cart-1", "metadata": {"city": "Köln"}});
        let cart =
            json!({"lines": lines, "access_code": CODE, "reference": "cart-2", "metadata": {"city": "Köln"}});
        self.keyed("POST products/~-holds.vip/reservations ann", hold).await;
        self.keyed("POST groups/~-holds/reservations ann", cart).await;
        self.keyed("POST groups/~-holds/reservations ann", json!({"lines": [lines[0]]})).await;

        let hold = self.hold("holds", "bo").await;
        let edit = json!({
            "metadata": {"city": "Bonn"}, "charges": [{"type": "shipping", "amount": 500}], "included_tax_amount": 80,
            "expires_at": in_an_hour(),
        });
        self.keyed(&format!("PATCH {hold} bo"), json!({"quantity": 2})).await;
        self.keyed(&format!("PATCH {hold}"), edit).await;
        for step in ["checkout", "release", "checkout bo", "release bo"] {
            self.keyed(&format!("POST {hold}/{step}"), EMPTY).await;
        }

        // The hold's end must not change the replays.
        self.send(request_from_line(&format!("DELETE {hold}"), EMPTY, "")).await;
    }

    async fn send_order_changes(&mut self, release: Release) {
        self.put_group("orders", json!({"max_per_buyer": 9})).await;
        let hold = self.hold("orders", "ann").await;
        let payment = json!({
            "payment_reference": "card-1", "amount": 2499, "currency": "eur", "reserve_if_expired": true,
            "charges": [{"type": "shipping", "amount": 500}], "included_tax_amount": 80,
        });
        self.keyed(&format!("POST {hold}/confirm ann"), payment).await;

        let held = self.keyed("POST products/~-orders.item/reservations bo", json!({"quantity": 9})).await;
        let payment = json!({"payment_reference": "card-2", "amount": held["amount"], "currency": "eur"});
        let paid = self.keyed(&format!("POST reservations/{}/confirm", json_str(&held["id"])), payment).await;
        let order = format!("orders/{}", json_str(&paid["order_id"]));

        self.keyed(&format!("PATCH {order}"), json!({"metadata": {"city": "Köln", "country": "de"}})).await;
        let unit = json!({"product_id": "~-orders.item", "quantity": 1});
        let mut refunds =
            vec![json!({"amount": 100}), json!({"lines": [unit]}), json!({"lines": [unit], "restock": true})];
        if release.rules >= 6 {
            refunds.push(
                json!({"lines": [{"product_id": "~-orders.item", "quantity": 2, "restock_quantity": 1}]}),
            );
        }
        refunds.push(json!({}));
        for unit_return in [json!({"quantity": 1}), unit] {
            self.keyed(&format!("POST {order}/returns"), unit_return).await;
        }
        for refund in refunds {
            self.keyed(&format!("POST {order}/refunds"), refund).await;
        }
    }

    /// The provider does not know the token and the customer, but a response does not wait for it.
    async fn send_card_payments(&mut self) {
        let (group, _) = self.put_group("cards", json!({"payment": "provider"})).await;
        self.put_product(&group, "vip", json!({"payment": "provider", "requires_code": true})).await;
        self.keyed("PUT groups/~-cards/code-sets/fans", json!({"unlocks": ["~-cards.vip"]})).await;
        self.keyed("POST groups/~-cards/code-sets/fans/codes", json!({"codes": [CODE]})).await;

        let card = json!({
            "confirmation_token": "ctoken_1", "customer": "cus_1", "account": "account-1", "expected_amount": 1999,
            "receipt_email": "ann@mail.example", "return_url": "https://shop.example/done",
        });
        let hold = self.hold("cards", "ann").await;
        self.keyed(&format!("POST {hold}/payment ann"), card.clone()).await;

        let mut purchase = card;
        purchase["quantity"] = json!(1);
        purchase["access_code"] = json!(CODE);
        purchase["reference"] = json!("cart-1");
        purchase["metadata"] = json!({"city": "Köln"});
        self.keyed("POST products/~-cards.vip/purchases bo", purchase).await;
        let purchase = json!({"quantity": 1, "payment_method": TestCard::GOOD.payment_method});
        self.keyed("POST products/~-cards.item/purchases bo", purchase).await;

        let hold = self.hold("cards", "cy").await;
        let card = json!({"payment_method": TestCard::AUTH_ABANDONED.payment_method});
        self.keyed(&format!("POST {hold}/payment cy"), card).await;
        self.wait_for_field(&format!("/v1/{hold}"), "/payment/status", "requires_action").await;
        self.keyed(&format!("DELETE {hold}/payment cy"), EMPTY).await;
    }

    async fn send_gate_changes(&mut self, release: Release) {
        let origins = ["https://shop.example", "https://www.shop.example"];
        let gate = self.keyed("PUT gates/~", json!({"origins": origins, "max_active": 1})).await;

        let settings = json!({
            "origins": origins, "max_active": 2, "max_waiting": 9, "admit_per_minute": 60, "paused": true,
            "message": "Soon", "opens_at": LAST, "protect": ["/checkout"], "bypass": ["/hook"], "exit": ["/thanks"],
            "idle_seconds": 900, "max_age_seconds": 7200, "requests_per_minute": 900, "group": "~-holds",
            "visitors_per_unit": 3, "fail_open": true, "force": true, "revision": gate["revision"],
            "waiting_starts_at": LATER, "site_name": "Läden", "guest_requests_per_minute": null,
            "bypass_well_known": false, "bypass_secret": "secret-of-the-monitor", "link_origins": false,
            "keep_place_seconds": 900, "challenge_percent": 50,
        });
        self.keyed("PUT gates/~", settings).await;
        if release.rules >= 6 {
            self.keyed("PUT gates/~", super::rules_6::gate_settings()).await;
        }

        for address in ["203.0.113.7", "2001:db8::/64"] {
            self.keyed("POST gates/~/evictions", json!({"address": address})).await;
        }
        self.keyed("DELETE gates/~", EMPTY).await;
    }
}

/// Returns the start of a stock adjustment for each way to omit its options, or to give them one of `values`.
pub(super) fn option_combinations(values: &[bool]) -> Vec<Value> {
    let mut bodies = vec![json!({"reason": "count"})];
    for option in ["deduct_sales", "allow_shortfall", "protect_payments"] {
        for mut body in bodies.clone() {
            for &value in values {
                body[option] = json!(value);
                bodies.push(body.clone());
            }
        }
    }
    bodies
}

/// Returns a product for `POST /v1/groups`.
pub(super) fn sale_product(id: &str) -> Value {
    json!({
        "id": id, "name": "Cap", "price": {"amount": 1999, "currency": "eur"}, "stock": 20, "hold_seconds": 86_400,
        "payment": "external",
    })
}

fn in_an_hour() -> String {
    api_model::whole_seconds_text(SystemTime::now() + Duration::from_secs(3600))
}
