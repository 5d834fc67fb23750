//! Tests edits of a hold. The `charges` field lists amounts that the merchant adds to the price, such as
//! shipping.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use crate::client::TestRequest;
use crate::fixture::{GatewayFixture, SERVICE_TOKEN, gateway_without_buyer_auth};

/// A gateway on which buyer `b-1` has reserved one unit, priced at 99,900 cents.
struct HoldFixture {
    gateway: GatewayFixture,
    reservation_id: String,
}

impl HoldFixture {
    async fn new(product_fields: Value) -> HoldFixture {
        let gateway = gateway_without_buyer_auth();
        gateway.create_product("phone", product_fields).await;
        HoldFixture { reservation_id: gateway.reserve("phone", "b-1").await, gateway }
    }

    fn edit_as_shop(&self, fields: Value) -> TestRequest {
        self.gateway.patch_reservation(&self.reservation_id, &fields).bearer_token(SERVICE_TOKEN)
    }

    fn edit_as_buyer(&self, fields: Value) -> TestRequest {
        self.gateway.patch_reservation(&self.reservation_id, &fields).buyer("b-1")
    }

    /// Returns the reservation without its `stream_url`, which depends on the time.
    async fn get_reservation(&self) -> Value {
        let response =
            self.gateway.get(&format!("/v1/reservations/{}", self.reservation_id)).buyer("b-1").await;
        let mut reservation = response.assert_status(200);
        reservation["stream_url"].take();
        reservation
    }

    /// Returns the time `seconds` from now, in the API's format.
    fn timestamp_after_secs(&self, seconds: i64) -> String {
        let now_ms = i64::try_from(self.gateway.backend.now().0).expect("the time fits in i64");
        format!("{:.3}", jiff::Timestamp::from_millisecond(now_ms + seconds * 1_000).expect("valid time"))
    }
}

fn single_charge_patch(kind: &str, amount: i64) -> Value {
    json!({ "charges": [{ "type": kind, "amount": amount }] })
}

#[tokio::test]
async fn total_includes_charges_and_is_copied_to_the_order() {
    let hold = HoldFixture::new(json!({ "max_per_buyer": 2 })).await;
    let charges = json!([
        { "type": "shipping", "amount": 495 }, { "type": "tax", "amount": 100 }, { "type": "fee", "amount": 0 },
        { "type": "discount", "amount": -395 },
    ]);
    let edited = hold.edit_as_shop(json!({ "quantity": 2, "charges": charges })).await.assert_status(200);
    assert_eq!((&edited["amount"], &edited["charges"]), (&json!(200_000), &charges));
    assert_eq!(hold.gateway.stock_counts("phone").await, [10, 8, 2, 0]);
    hold.gateway
        .confirm_payment(&hold.reservation_id, 199_800, "usd")
        .await
        .assert_invalid_request(&["`amount`", "200000"]);
    let order =
        hold.gateway.confirm_payment(&hold.reservation_id, 200_000, "usd").await.string_field("order_id");
    let order = hold.gateway.get_order(&order).await;
    assert_eq!((&order["amount"], &order["charges"]), (&json!(200_000), &charges));
    let refused = hold.edit_as_shop(json!({ "quantity": 1 })).await;
    assert_eq!(refused.assert_problem(409, "conflict")["current_status"], "paid");
}

#[tokio::test]
async fn metadata_is_merged_by_key() {
    let hold = HoldFixture::new(json!({})).await;
    for (patch, expected) in [
        (json!({ "a": "1", "b": "2", "c": "3" }), json!({ "a": "1", "b": "2", "c": "3" })),
        (json!({ "a": null, "b": "", "d": "4" }), json!({ "c": "3", "d": "4" })),
        (Value::Null, json!({})),
    ] {
        assert_eq!(
            hold.edit_as_shop(json!({ "metadata": patch })).await.assert_status(200)["metadata"],
            expected
        );
    }
    let largest_metadata: BTreeMap<String, &str> = (0..50).map(|key| (key.to_string(), "x")).collect();
    hold.edit_as_shop(json!({ "metadata": largest_metadata })).await.assert_status(200);
    hold.edit_as_shop(json!({ "metadata": { "a": "1" } }))
        .await
        .assert_invalid_request(&["`metadata`", "too many"]);
}

#[tokio::test]
async fn shop_can_change_expiry_up_to_the_maximum_hold_duration() {
    let hold = HoldFixture::new(json!({})).await;
    let (latest_allowed_expiry, expires_at) =
        (hold.timestamp_after_secs(1_209_600), hold.timestamp_after_secs(3_600));
    for seconds in [0, 1_209_601] {
        let refused = hold.edit_as_shop(json!({ "expires_at": hold.timestamp_after_secs(seconds) })).await;
        refused.assert_invalid_request(&["`expires_at`", &latest_allowed_expiry]);
    }
    let edited = hold.edit_as_shop(json!({ "expires_at": expires_at })).await;
    assert_eq!(edited.assert_status(200)["expires_at"], expires_at);
    hold.gateway.backend.advance_secs(3_599);
    assert_eq!(hold.get_reservation().await["status"], "held");
    hold.gateway.backend.advance_secs(1);
    hold.edit_as_shop(json!({ "quantity": 1 })).await.assert_problem(410, "reservation_expired");
}

#[tokio::test]
async fn buyer_can_edit_only_if_product_allows_it_and_charges_are_unset() {
    let hold = HoldFixture::new(json!({ "max_per_buyer": 3 })).await;
    let resize = json!({ "quantity": 2 });
    hold.edit_as_buyer(resize.clone()).await.assert_problem_detail(403, "forbidden", &["`buyer_can_edit`"]);
    hold.gateway.patch_product("phone", &json!({ "buyer_can_edit": true })).await.assert_status(200);
    for fields in [
        single_charge_patch("discount", -1),
        json!({ "charges": null }),
        json!({ "expires_at": hold.timestamp_after_secs(60) }),
    ] {
        hold.edit_as_buyer(fields).await.assert_problem(403, "forbidden");
    }
    hold.gateway
        .patch_reservation(&hold.reservation_id, &resize)
        .buyer("b-2")
        .await
        .assert_problem(404, "not_found");
    hold.edit_as_shop(resize.clone()).buyer("b-2").await.assert_problem(404, "not_found");

    hold.edit_as_shop(single_charge_patch("shipping", 100)).buyer("b-1").await.assert_status(200);
    hold.edit_as_buyer(resize.clone()).await.assert_problem_detail(409, "conflict", &["`charges`", "null"]);
    assert_eq!(
        hold.edit_as_shop(json!({ "charges": null })).await.assert_status(200)["charges"],
        Value::Null
    );
    assert_eq!(hold.edit_as_buyer(resize).await.assert_status(200)["amount"], 199_800);
}

#[tokio::test]
async fn refused_quantity_increase_leaves_reservation_unchanged() {
    let hold = HoldFixture::new(json!({ "max_per_buyer": 11 })).await;
    let before = hold.get_reservation().await;
    let resize = |quantity: u32| hold.edit_as_shop(json!({ "quantity": quantity, "metadata": { "a": "1" } }));
    resize(12).await.assert_problem(403, "limit_reached");
    assert_eq!(resize(11).await.assert_problem(409, "sold_out")["available"], 9);
    hold.gateway.admin_post("/v1/products/phone/pause", "k").await.assert_status(200);
    resize(2).await.assert_problem(403, "sale_paused");
    assert_eq!(hold.get_reservation().await, before);
}

#[tokio::test]
async fn edit_is_refused_if_the_total_cannot_be_charged() {
    let externally_paid_hold = HoldFixture::new(json!({})).await;
    externally_paid_hold
        .edit_as_shop(single_charge_patch("discount", -99_901))
        .await
        .assert_invalid_request(&["would be -1", "negative"]);
    assert_eq!(
        externally_paid_hold.edit_as_shop(single_charge_patch("discount", -99_900)).await.assert_status(200)
            ["amount"],
        0
    );
    let provider_paid_hold = HoldFixture::new(json!({ "payment": "provider" })).await;
    for fields in [single_charge_patch("discount", -99_851), single_charge_patch("fee", 99_999_999)] {
        provider_paid_hold
            .edit_as_shop(fields)
            .await
            .assert_invalid_request(&["from 50 to 99999999", "`charges`"]);
    }
    let krona_hold =
        HoldFixture::new(json!({ "payment": "provider", "price": { "amount": 1_000, "currency": "isk" } }))
            .await;
    krona_hold
        .edit_as_shop(single_charge_patch("tax", 240))
        .await
        .assert_invalid_request(&["1240", "a multiple of 100"]);
}

#[tokio::test]
async fn retry_with_idempotency_key_does_not_undo_later_edit() {
    let hold = HoldFixture::new(json!({ "max_per_buyer": 3 })).await;
    let resize = |quantity: u32| hold.edit_as_shop(json!({ "quantity": quantity }));
    resize(2).idempotency_key("k").await.assert_status(200);
    resize(3).idempotency_key("k").await.assert_problem(422, "idempotency_key_reused");
    resize(3).await.assert_status(200);
    let retry = resize(2).idempotency_key("k").await;
    assert_eq!((&retry.json()["quantity"], retry.header("idempotent-replayed")), (&json!(2), Some("true")));
    assert_eq!(
        hold.gateway.reservation_request("phone", "b-1", "of-b-1", 1).await.assert_status(201)["quantity"],
        1
    );
    assert_eq!(hold.get_reservation().await["quantity"], 3);
}

#[tokio::test]
async fn validation_error_names_the_invalid_field() {
    let hold = HoldFixture::new(json!({})).await;
    let fee = json!({ "type": "fee", "amount": 1 });
    for (fields, message_fragments) in [
        (json!({}), ["at least one", "`charges`"]),
        (json!({ "amount": 1 }), ["unknown field `amount`", "`charges`"]),
        (json!({ "quantity": 0 }), ["`quantity`", "1 to 1000000"]),
        (json!({ "metadata": { "a": 1 } }), ["`metadata.a`", "quote numbers"]),
        (json!({ "expires_at": null }), ["`expires_at`", "RFC 3339"]),
        (json!({ "expires_at": "2026-11-27T18:00:00" }), ["`expires_at`", "offset"]),
        (json!({ "charges": fee }), ["`charges`", "a list"]),
        (json!({ "charges": vec![&fee; 21] }), ["`charges`", "up to 20"]),
        (json!({ "charges": [495] }), ["`charges[0]`", "`type` and `amount`"]),
        (json!({ "charges": [fee, { "type": "tax" }] }), ["`charges[1].amount` is missing", "integer"]),
        (json!({ "charges": [{ "type": "tax", "amount": 4.95 }] }), ["`charges[0].amount`", "smallest"]),
        (single_charge_patch("postage", 1), ["`charges[0].type`", "shipping"]),
        (single_charge_patch("discount", 1), ["`charges[0].amount`", "to 0 for a discount"]),
        (single_charge_patch("shipping", -1), ["`charges[0].amount`", "0 to"]),
        (single_charge_patch("fee", i64::MAX), ["`charges[0].amount`", "10000000000000"]),
    ] {
        hold.edit_as_shop(fields).await.assert_invalid_request(&message_fragments);
    }
}
