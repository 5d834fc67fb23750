//! Example request and response bodies for the OpenAPI document. Together they describe one sale. The
//! gateway's tests send the requests, and `conformance/python-client` checks each example against its schema.

use serde_json::{Map, Value, json};

use super::client_schemas::referenced_name;
use super::responses::JSON_MEDIA_TYPE;

/// The product that `flashsale up` creates. The examples have its price and stock, so that they work there.
const PRODUCT_ID: &str = "sample";
pub(super) const RESERVATION_ID: &str = "01a2b246-ee57-7001-b742-9993a652a0b3";
pub(super) const ORDER_ID: &str = "01a2b246-ee72-7001-9893-dd1f1ec90792";
pub(super) const REFUND_ID: &str = "01a2b246-f65e-7001-85ba-8db68b4f09af";
const CREATED_AT: &str = "2026-11-27T18:00:02.711Z";

/// Adds the examples to the schemas and operations of the OpenAPI `document`. Skips an example whose schema
/// is not in the document.
pub(super) fn add_to_document(document: &mut Value) {
    let mut examples: Map<String, Value> = request_examples()
        .into_iter()
        .chain(response_examples())
        .map(|(name, example)| (name.to_owned(), example))
        .collect();
    for (name, item) in response_examples() {
        let cursor = (name == "Event").then_some("AQgYQS02zSmIAwABAA");
        examples
            .insert(format!("{name}List"), json!({"data": [item], "has_more": false, "next_cursor": cursor}));
    }
    for (name, example) in &examples {
        if let Some(schema) = document["components"]["schemas"].get_mut(name) {
            schema["examples"] = json!([example]);
        }
    }
    for operation in object_values_mut(&mut document["paths"]).flat_map(object_values_mut) {
        let Some(overrides) = operation["operationId"].as_str().and_then(response_overrides) else {
            continue;
        };
        let bodies = object_values_mut(&mut operation["responses"]);
        for body in bodies.filter_map(|response| response.get_mut("content")?.get_mut(JSON_MEDIA_TYPE)) {
            if let Some(example) = referenced_name(&body["schema"]).and_then(|name| examples.get(name)) {
                body["example"] = with_overrides(example.clone(), &overrides);
            }
        }
    }
}

fn object_values_mut(object: &mut Value) -> impl Iterator<Item = &mut Value> {
    object.as_object_mut().into_iter().flat_map(Map::values_mut)
}

fn with_overrides(mut object: Value, overrides: &Value) -> Value {
    for (name, value) in overrides.as_object().into_iter().flatten() {
        object[name] = value.clone();
    }
    object
}

fn request_examples() -> Vec<(&'static str, Value)> {
    let product = json!({
        "name": "A sample", "sku": "SMP-1", "price": {"amount": 1999, "currency": "usd"},
        "stock": 100, "max_per_buyer": 2, "hold_seconds": 600, "waitlist": true,
    });
    let batch_item = |buyer: &str, key: &str| json!({"product_id": PRODUCT_ID, "buyer_id": buyer, "idempotency_key": key, "quantity": 1});
    vec![
        ("ProductDescription", product),
        ("ProductPatch", json!({"max_per_buyer": 1})),
        (
            "ClusterChange",
            json!({"type": "add_nodes", "nodes": [{"id": 4, "peer": "10.0.0.4:9080"}], "dry_run": true}),
        ),
        ("StockAdjustment", json!({"delta": 100, "reason": "Second delivery"})),
        ("Schedule", json!({"opens_at": "2026-11-27T18:00:00Z", "closes_at": "2026-11-29T18:00:00Z"})),
        (
            "GroupDescription",
            json!({
                "group": "hoodie", "opens_at": "2026-11-27T18:00:00Z",
                "settings": {"title": "Winter hoodie", "max_per_buyer": 2},
                "products": [
                    {"id": "hoodie.m", "name": "Hoodie M", "price": {"amount": 4900, "currency": "usd"}, "stock": 60},
                    {"id": "hoodie.l", "name": "Hoodie L", "price": {"amount": 4900, "currency": "usd"}, "stock": 40},
                ],
            }),
        ),
        ("PriceChange", json!({"price": {"amount": 4900, "currency": "eur"}})),
        ("GroupPatch", json!({"title": "Winter sale", "listed": true})),
        ("SignInRequest", json!({"email": "alice@shop.example", "group": "sample"})),
        (
            "SignInVerification",
            json!({"sign_in_id": "5f0c2a91-77d3-7000-8e41-0b6c3d92a1f7", "code": "48151623"}),
        ),
        ("Attempt", json!({"quantity": 1, "reference": "cart-77"})),
        ("Batch", json!({"attempts": [batch_item("alice", "cart-77"), batch_item("bob", "cart-78")]})),
        ("Purchase", json!({"quantity": 1, "reference": "cart-77", "payment_method": "pm_card_visa"})),
        ("ReservationPatch", json!({"charges": [{"type": "shipping", "amount": 500}]})),
        ("ContactRequest", json!({"name": "Alice", "email": "alice@shop.example", "country": "US"})),
        ("Card", json!({"payment_method": "pm_card_visa", "expected_amount": 1999})),
        ("Confirmation", json!({"amount": 1999, "currency": "usd", "payment_reference": "txn_8841"})),
        ("RefundRequest", json!({"amount": 500, "restock": false})),
        ("ReturnRequest", json!({"quantity": 1})),
        ("ExchangeRequest", json!({"quantity": 1, "to_product_id": "phone.blue"})),
        ("OrderPatch", json!({"metadata": {"city": "Dresden"}})),
        ("AccessDescription", json!({"mode": "queue", "max_active": 200, "admission_seconds": 120})),
        ("ClearanceRequest", json!({"reason": "fraud_warning"})),
        ("OrderNote", json!({"note": "Asked to ship after Monday."})),
        ("PhotosRequest", json!({"photos": ["9f2c41d07be8a35c6e1d04b7a9c83f52.jpg"]})),
        ("BrandPatch", json!({"color": "#0a7d55"})),
        ("TokenRequest", json!({"name": "Support desk", "role": "support"})),
        ("QueuePatch", json!({"max_active": 400})),
        ("AdmissionRequest", json!({"buyer_ids": ["alice", "bob"]})),
        ("QuotaDescription", json!({"capacity": 80, "products": [PRODUCT_ID]})),
        ("Cart", json!({"lines": [{"product_id": PRODUCT_ID, "quantity": 1}], "reference": "cart-77"})),
        ("GateDescription", json!({"origins": ["https://shop.example"], "max_active": 500})),
        ("GateEviction", json!({"address": "203.0.113.7"})),
        ("GateJoinRequest", json!({"access_code": "K7QM-2XWD-9HTB"})),
        ("CodeSetDescription", json!({"skips_queue": true, "max_uses": 1})),
        ("CodeList", json!({"codes": ["K7QM-2XWD-9HTB"]})),
        ("CodeCheckRequest", json!({"access_code": "K7QM-2XWD-9HTB"})),
        ("WaitlistRequest", json!({"quantity": 1})),
        ("ExclusionRequest", json!({"buyer_ids": ["email:sam+1@example.org"]})),
        ("DrawEntryRequest", json!({"product_id": PRODUCT_ID, "quantity": 1})),
    ]
}

fn response_examples() -> Vec<(&'static str, Value)> {
    let stock = json!({"total": 100, "available": 100, "held": 0, "sold": 0, "shortfall": 0,
        "payments_protected": false, "version": 1});
    let product = json!({
        "id": PRODUCT_ID, "name": "A sample", "sku": "SMP-1", "description": null, "image_url": null,
        "price": {"amount": 1999, "currency": "usd"}, "stock": 100, "current_stock": stock, "status": "open",
        "max_per_buyer": 2, "max_per_buyer_in_group": null, "hold_seconds": 600, "opens_at": null,
        "closes_at": null, "payment": "provider", "lanes": 1, "metadata": {}, "buyer_can_edit": false,
        "require_charges": false, "waitlist": true, "offer_seconds": null, "revision": 1,
        "article": null, "position": null, "requires_code": false, "draft": false,
        "stream_url": format!("/v1/products/{PRODUCT_ID}/stock/stream?ticket=AAAAAaKyR9ib4CUloSxKGNaOSnFTYT70Ow"),
        "created_at": "2026-11-20T09:30:00.000Z",
    });
    let adjustment = json!({
        "id": "01a2b246-f692-7001-8410-6415a216478b", "product_id": PRODUCT_ID, "delta": 100,
        "reason": "Second delivery", "created_at": "2026-11-27T18:20:00.000Z",
        "stock": {"total": 200, "available": 100, "held": 12, "sold": 88, "shortfall": 0,
                  "payments_protected": false, "version": 243},
    });
    let reservation = json!({
        "id": RESERVATION_ID, "product_id": PRODUCT_ID, "buyer_id": "alice", "quantity": 1, "amount": 1999,
        "currency": "usd", "reference": "cart-77", "status": "held", "order_id": null, "payment": null,
        "metadata": {}, "charges": null, "created_at": CREATED_AT, "expires_at": "2026-11-27T18:10:02.711Z",
        "lines": [{"product_id": PRODUCT_ID, "quantity": 1, "unit_amount": 1999}],
        "stream_url": format!("/v1/reservations/{RESERVATION_ID}/stream?ticket=AQAAAaKyR9i3tOudyFmVHHut6zdVDB9kSA"),
    });
    let order = json!({
        "id": ORDER_ID, "reservation_id": RESERVATION_ID, "product_id": PRODUCT_ID, "sku": "SMP-1", "buyer_id": "alice",
        "quantity": 1, "amount": 1999, "currency": "usd", "reference": "cart-77", "status": "confirmed",
        "payment_id": "pi_3QPk2mFx4cDDolQy0AIoTNE1", "capture": "captured", "captured_amount": 1999,
        "refunded_amount": 0, "returned_quantity": 0, "dispute": null, "metadata": {}, "charges": null,
        "lines": [{
            "product_id": PRODUCT_ID, "name": "Sample", "sku": "SMP-1", "quantity": 1, "unit_amount": 1999,
            "returned_quantity": 0, "refunded_quantity": 0, "total_amount": 1999, "quantity_to_ship": 1,
        }],
        "created_at": "2026-11-27T18:01:15.204Z", "number": "1EC90792", "buyer_name": null,
    });
    let event = json!({
        "id": "01a2b246-e6da-7001-8000-000000000412", "type": "order", "data": order,
        "created_at": "2026-11-27T18:01:15.630Z",
    });
    let refund = json!({
        "id": REFUND_ID, "order_id": ORDER_ID, "amount": 500, "currency": "usd",
        "restock": false, "status": "pending", "failure_reason": null, "source": "api", "lines": [],
        "outcome_unknown": false, "created_at": "2026-12-04T10:12:44.766Z",
    });
    let unit_return = json!({
        "id": "01a2b246-f67c-7001-bc50-929cfa9fada1", "order_id": ORDER_ID, "product_id": PRODUCT_ID, "quantity": 1,
        "already_restocked_quantity": 0, "returned_quantity": 1, "created_at": "2026-12-04T10:15:09.796Z",
    });
    let batch_results = json!([
        {"status": 201, "reservation": reservation},
        {"status": 409, "code": "sold_out", "available": 0, "may_return": true},
    ]);
    let mut objects = vec![
        ("Product", product),
        (
            "Stock",
            json!({"total": 100, "available": 37, "held": 11, "sold": 52, "shortfall": 0,
                  "payments_protected": false, "version": 132}),
        ),
        ("Adjustment", adjustment),
        ("GroupChange", json!({"group": "sample", "products": 1, "changed": 1, "skipped": 0})),
        ("Reservation", reservation),
        ("BatchResults", json!({"results": batch_results})),
        ("Order", order),
        ("Refund", refund),
        ("Return", unit_return),
        ("Event", event),
    ];
    objects.extend(access_examples());
    objects
}

/// Returns the example responses about queues, waitlists and draws.
fn access_examples() -> [(&'static str, Value); 5] {
    let group_settings = json!({"group": "sample", "mode": "queue", "draw": null, "waitlisted": 0, "queue": queue_example(200)});
    let queue_entry = json!({
        "group": "sample", "status": "waiting", "state": "admitting", "position": 412, "ahead": 411,
        "estimated_wait_seconds": 180, "poll_after_seconds": 30, "expires_at": null, "opens_at": null,
        "stock_unlikely_to_last": false, "message": null,
    });
    let queue_status = json!({
        "group": "sample", "mode": "queue", "state": "admitting", "waiting": 1840, "admitted_total": 360,
        "estimated_wait_seconds": 810, "stock_unlikely_to_last": true, "opens_at": null, "message": null,
    });
    let waitlist_entry = json!({
        "product_id": PRODUCT_ID, "quantity": 1, "status": "waiting", "position": 3, "ahead": 2,
        "reservation_id": null, "expires_at": null,
    });
    let draw_entry = json!({
        "group": "sample", "product_id": PRODUCT_ID, "quantity": 1, "status": "entered", "reservation_id": null,
        "ticket": "5d006adcc68dd2546194c39053cd60f20260715ce8416ae1fdea1363dd48afe9", "expires_at": null,
    });
    [
        ("Access", group_settings),
        ("Place", queue_entry),
        ("QueueStatus", queue_status),
        ("WaitlistEntry", waitlist_entry),
        ("DrawEntry", draw_entry),
    ]
}

fn queue_example(max_active: u32) -> Value {
    json!({
        "state": "admitting", "max_active": max_active, "admit_per_minute": null, "admission_seconds": 120,
        "opens_at": null, "max_waiting": 2_000_000, "paused": false, "message": null, "seed": null,
        "waiting": 1840, "active": max_active, "admitted_total": 160 + max_active, "no_show_total": 12,
    })
}

/// Returns the fields to replace in a schema's generic example, so that it fits this operation's response.
fn response_overrides(operation_id: &str) -> Option<Value> {
    let payment = |status: &str| {
        json!({
            "status": status, "try": 1, "amount": 1999, "pay_by": "2026-11-27T18:20:02.711Z",
            "next_action": null, "error": null,
        })
    };
    Some(match operation_id {
        "update_product" => json!({"max_per_buyer": 1, "revision": 2}),
        "pause_product" => json!({"status": "paused", "revision": 2}),
        "archive_product" => json!({"status": "archived", "revision": 2}),
        "update_queue" => json!({"queue": queue_example(400)}),
        "update_reservation" => json!({"amount": 2499, "charges": [{"type": "shipping", "amount": 500}]}),
        "cancel_reservation" => json!({"status": "cancelled"}),
        "pay_reservation" | "purchase" => json!({"status": "paying", "payment": payment("queued")}),
        "abandon_payment" => json!({"status": "paying", "payment": payment("cancelling")}),
        "checkout_reservation" => json!({"status": "paying", "payment": payment("processing")}),
        "confirm_reservation" => json!({"status": "paid", "order_id": ORDER_ID}),
        _ => return None,
    })
}
