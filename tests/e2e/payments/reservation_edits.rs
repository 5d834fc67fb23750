//! Tests edits of a hold. The edited total must be the amount that is charged, confirmed and refunded.

use std::time::{Duration, SystemTime};

use cluster::{ApiResponse, TestCard, timestamp_field};
use serde_json::{Value, json};

use crate::e2e::payments::shared_cluster::{
    BUYER, ChangeDetection, Hold, TestShop, assert_contains, assert_problem, assert_response,
};

const FOURTEEN_DAYS: Duration = Duration::from_secs(14 * 86_400);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn edited_hold_is_charged_its_total() {
    let shop = TestShop::start(ChangeDetection::Webhooks, "").await;
    tokio::join!(
        Box::pin(total_is_charged_and_refunded(&shop)),
        Box::pin(each_payment_attempt_keeps_its_amount(&shop)),
        Box::pin(buyer_can_edit_until_charges_are_set(&shop)),
        Box::pin(refused_edit_keeps_hold(&shop)),
        Box::pin(payment_is_refused_until_required_charges_are_set(&shop)),
        Box::pin(shop_can_extend_or_shorten_hold(&shop)),
        Box::pin(bank_transfer_must_match_edited_total(&shop)),
    );
    shop.check_consistency().await;
}

async fn edit_as_shop(shop: &TestShop, hold: &Hold<'_>, body: Value) -> ApiResponse {
    shop.send(&cluster::edit_reservation_request(&hold.id, body).with_service_token()).await
}

async fn edit_as_buyer(shop: &TestShop, hold: &Hold<'_>, body: Value) -> ApiResponse {
    shop.send(&cluster::edit_reservation_request(&hold.id, body).buyer(BUYER)).await
}

/// Returns the body of an edit that sets one extra charge, such as shipping or a discount.
fn charge_edit_body(kind: &str, amount: i64) -> Value {
    json!({ "charges": [{ "type": kind, "amount": amount }] })
}

async fn total_is_charged_and_refunded(shop: &TestShop) {
    let hold = shop.create_product_and_hold("total", json!({}), 1).await;
    let expires_at = hold.read_as_buyer().await["expires_at"].take();
    let new_price = json!({ "price": { "amount": 900, "currency": "usd" } });
    assert_response(&shop.put_product("total", new_price).await, 200, json!({}));
    let charges = json!([
        { "type": "shipping", "amount": 495 }, { "type": "tax", "amount": 240 },
        { "type": "fee", "amount": 65 }, { "type": "discount", "amount": -300 },
    ]);
    let edit = json!({ "quantity": 3, "charges": charges, "metadata": { "size": "42" } });
    let edited = edit_as_shop(shop, &hold, edit.clone()).await;
    assert_response(&edited, 200, json!({ "amount": 3_500, "expires_at": expires_at }));
    assert_contains(&edited.body, edit.clone());
    shop.assert_units("total", 3, 0).await;

    let pay = |amount: u64| {
        hold.pay(json!({ "payment_method": TestCard::GOOD.payment_method, "expected_amount": amount }))
    };
    assert_response(&pay(1_000).await, 412, json!({ "code": "precondition_failed", "amount": 3_500 }));
    assert_response(&pay(3_500).await, 202, json!({ "payment": { "try": 1, "amount": 3_500 } }));
    let order = hold.wait_for_capture().await;
    assert_eq!(order.intent.captured_amount, 3_500);
    assert_contains(
        &shop.wait_for(&order.path, edit).await,
        json!({ "amount": 3_500, "captured_amount": 3_500 }),
    );
    assert_response(
        &edit_as_shop(shop, &hold, json!({ "quantity": 1 })).await,
        409,
        json!({ "current_status": "paid" }),
    );
    assert_response(&shop.refund(&order, json!({ "restock": true })).await, 202, json!({ "amount": 3_500 }));
    shop.assert_units("total", 0, 0).await;
}

async fn each_payment_attempt_keeps_its_amount(shop: &TestShop) {
    let hold = shop.create_product_and_hold("retried", json!({}), 2).await;
    hold.pay_with(TestCard::AUTH_FAILS).await;
    let challenge_url = hold.wait_for_challenge_url().await;
    let refused = edit_as_shop(shop, &hold, json!({ "quantity": 1 })).await;
    assert_response(&refused, 409, json!({ "current_status": "paying" }));
    shop.provider_api.post("", &challenge_url, "outcome=fail").await;
    hold.wait_for(json!({ "status": "held" })).await;
    let edited = edit_as_shop(shop, &hold, json!({ "quantity": 1 })).await;
    assert_response(&edited, 200, json!({ "amount": 1_000, "payment": { "amount": 2_000 } }));
    hold.pay_with(TestCard::GOOD).await;
    hold.wait_for_capture().await;
    let intents = shop.provider.ledger().into_iter().filter(|intent| intent.reservation_id == hold.id);
    let amounts: Vec<_> = intents.map(|intent| (intent.amount, intent.captured_amount)).collect();
    assert_eq!(amounts, [(2_000, 0), (1_000, 1_000)]);
    shop.assert_units("retried", 0, 1).await;
}

async fn buyer_can_edit_until_charges_are_set(shop: &TestShop) {
    let (forbidden, two_units) = (json!({ "code": "forbidden" }), json!({ "quantity": 2 }));
    let uneditable_hold = shop.create_product_and_hold("fixed", json!({}), 1).await;
    assert_response(&edit_as_buyer(shop, &uneditable_hold, two_units.clone()).await, 403, forbidden.clone());

    let hold = shop.create_product_and_hold("editable", json!({ "buyer_can_edit": true }), 1).await;
    let other_buyer_response =
        shop.send(&cluster::edit_reservation_request(&hold.id, two_units.clone()).buyer("bob")).await;
    assert_response(&other_buyer_response, 404, json!({ "code": "not_found" }));
    let edit = json!({ "quantity": 3, "metadata": { "size": "42" } });
    assert_response(&edit_as_buyer(shop, &hold, edit.clone()).await, 200, edit);
    for shop_only_edit in
        [charge_edit_body("discount", -100), json!({ "expires_at": timestamp_after_seconds(60) })]
    {
        assert_response(&edit_as_buyer(shop, &hold, shop_only_edit).await, 403, forbidden.clone());
    }
    let edit_on_buyers_behalf =
        cluster::edit_reservation_request(&hold.id, charge_edit_body("shipping", 495))
            .with_service_token()
            .buyer(BUYER);
    assert_response(&shop.send(&edit_on_buyers_behalf).await, 200, json!({ "amount": 3_495 }));
    assert_problem(&edit_as_buyer(shop, &hold, two_units.clone()).await, 409, "charges");
    let charges_cleared = edit_as_shop(shop, &hold, json!({ "charges": null })).await;
    assert_response(&charges_cleared, 200, json!({ "amount": 3_000, "charges": null }));
    assert_response(&edit_as_buyer(shop, &hold, two_units).await, 200, json!({ "amount": 2_000 }));
    shop.assert_units("editable", 2, 0).await;
}

async fn refused_edit_keeps_hold(shop: &TestShop) {
    let hold = shop.create_product_and_hold("refused", json!({}), 1).await;
    let before = hold.read_as_buyer().await;
    let increase =
        |quantity: u32| edit_as_shop(shop, &hold, json!({ "quantity": quantity, "metadata": { "a": "b" } }));
    assert_response(&increase(4).await, 403, json!({ "code": "limit_reached" }));
    assert_response(&shop.reserve("refused", "bob", 3).await, 201, json!({}));
    assert_response(&increase(3).await, 409, json!({ "code": "sold_out" }));
    for (body, cause) in [
        (json!({ "quantity": 0 }), "quantity"),
        (charge_edit_body("discount", -1_001), "total"),
        // This discount leaves 49 cents, and the payment provider's minimum is 50 cents.
        (charge_edit_body("discount", -951), "total"),
        (charge_edit_body("discount", 100), "charges"),
        (charge_edit_body("shipping", -100), "charges"),
        (charge_edit_body("tip", 100), "shipping"),
        (json!({ "expires_at": "2020-01-01T00:00:00Z" }), "expires_at"),
    ] {
        assert_problem(&edit_as_shop(shop, &hold, body).await, 400, cause);
    }
    assert_eq!(hold.read_as_buyer().await, before);
    shop.assert_units("refused", 4, 0).await;
}

async fn payment_is_refused_until_required_charges_are_set(shop: &TestShop) {
    let hold = shop.create_product_and_hold("shipped", json!({ "require_charges": true }), 1).await;
    assert_problem(
        &hold.pay(json!({ "payment_method": TestCard::GOOD.payment_method })).await,
        409,
        "charges",
    );
    assert_response(
        &edit_as_shop(shop, &hold, json!({ "charges": [] })).await,
        200,
        json!({ "charges": [] }),
    );
    hold.pay_with(TestCard::GOOD).await;
    assert_eq!(hold.wait_for_capture().await.intent.captured_amount, 1_000);
}

async fn shop_can_extend_or_shorten_hold(shop: &TestShop) {
    let extended = shop.create_product_and_hold("extended", json!({ "hold_seconds": 3 }), 1).await;
    assert_response(
        &edit_as_shop(shop, &extended, json!({ "expires_at": timestamp_after_seconds(600) })).await,
        200,
        json!({}),
    );
    let shortened = shop.create_product_and_hold("shortened", json!({}), 2).await;
    assert_response(
        &edit_as_shop(shop, &shortened, json!({ "expires_at": timestamp_after_seconds(4) })).await,
        200,
        json!({}),
    );
    shortened.wait_for(json!({ "status": "expired" })).await;
    shop.assert_units("shortened", 0, 0).await;
    assert_contains(&extended.read_as_buyer().await, json!({ "status": "held" }));
}

async fn bank_transfer_must_match_edited_total(shop: &TestShop) {
    let seconds = FOURTEEN_DAYS.as_secs();
    for (payment, seconds) in [("provider", seconds), ("external", seconds + 1)] {
        let refused =
            shop.put_product("transfer", json!({ "payment": payment, "hold_seconds": seconds })).await;
        assert_problem(&refused, 400, "hold_seconds");
    }
    let hold = shop
        .create_product_and_hold("transfer", json!({ "payment": "external", "hold_seconds": seconds }), 1)
        .await;
    let edited = edit_as_shop(shop, &hold, charge_edit_body("shipping", 495)).await;
    let [created_at, expires_at] =
        ["created_at", "expires_at"].map(|field| timestamp_field(&edited.body, field));
    assert_eq!(Some(created_at.expect("a timestamp") + FOURTEEN_DAYS), expires_at);
    let confirm = |amount: u64| {
        let body = json!({ "payment_reference": "transfer-1", "amount": amount, "currency": "usd" });
        cluster::confirm_payment_request(&hold.id, BUYER)
            .idempotency_key(shop.next_idempotency_key())
            .body(body)
    };
    assert_problem(&shop.send(&confirm(1_000)).await, 400, "1495");
    let confirmed = shop.send(&confirm(1_495)).await;
    assert_response(&confirmed, 200, json!({ "status": "paid" }));
    let order = confirmed.str_field("order_id");
    assert_contains(
        &shop.get(&format!("/v1/orders/{order}")).await,
        json!({ "amount": 1_495, "captured_amount": null }),
    );
    assert_response(&shop.return_units(order, 1).await, 201, json!({ "returned_quantity": 1 }));
    shop.assert_units("transfer", 0, 0).await;
}

fn timestamp_after_seconds(seconds: u64) -> String {
    api_model::system_time_text(SystemTime::now() + Duration::from_secs(seconds))
}
