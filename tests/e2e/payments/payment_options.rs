//! Tests that the optional fields of a payment request reach the payment provider.

use cluster::{ApiRequest, TestCard};
use http::Method;
use serde_json::{Value, json};
use simulator::Account;

use crate::e2e::payments::shared_cluster::{
    BUYER, ChangeDetection, PaidOrder, TestShop, assert_contains, assert_problem, assert_response,
};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn payment_options_reach_provider() {
    let shop = TestShop::start(ChangeDetection::Webhooks, "").await;
    let config = shop.send(&ApiRequest::get("/v1/payment-config").buyer(BUYER)).await;
    let account_number =
        config.str_field("account").trim_start_matches("account-").parse().expect("a numbered account");
    let account = Account::numbered(account_number);
    tokio::join!(
        Box::pin(confirmation_token_pays(&shop, &account)),
        Box::pin(confirmation_token_passes_3d_secure(&shop, &account)),
        Box::pin(saved_card_pays_on_its_account(&shop, account_number % 4 + 1)),
        Box::pin(purchase_sends_receipt_email_and_reference(&shop)),
        Box::pin(authentication_redirects_to_app_url(&shop)),
        Box::pin(card_over_its_limit_is_not_charged(&shop)),
        Box::pin(nine_digit_amount_is_charged(&shop)),
    );
    shop.check_consistency().await;
}

async fn fetch_payment_intent(shop: &TestShop, order: &PaidOrder) -> Value {
    let path = format!("/v1/payment_intents/{}", order.intent.id);
    shop.provider_api.get(&order.intent.secret_key(), &path).await.assert_ok().body
}

async fn create_confirmation_token(shop: &TestShop, account: &Account, card: TestCard) -> String {
    let form = format!("payment_method={}", card.payment_method);
    let token =
        shop.provider_api.post(&account.secret_key, "/v1/test_helpers/confirmation_tokens", &form).await;
    token.assert_ok().str_at("/id").to_owned()
}

async fn card_over_its_limit_is_not_charged(shop: &TestShop) {
    let first = shop.create_product_and_hold("one-per-card", json!({}), 1).await;
    let limit =
        ApiRequest::new(Method::PATCH, "/v1/groups/one-per-card").body(json!({ "max_orders_per_card": 1 }));
    assert_response(&shop.send(&limit.with_admin_token()).await, 200, json!({}));
    first.pay_with(TestCard::GOOD).await;
    first.wait_for_capture().await;
    let second = shop.hold_from_response(&shop.reserve("one-per-card", BUYER, 1).await);
    second.pay_with(TestCard::GOOD).await;
    let error = json!({ "code": "payment_declined", "decline_code": "card_limit_reached" });
    second.wait_for(json!({ "status": "held", "payment": { "try": 1, "error": error } })).await;
    assert_response(&second.pay(json!({ "payment_method": "pm_card_mastercard" })).await, 202, json!({}));
    second.wait_for(json!({ "status": "paid" })).await;
}

async fn confirmation_token_pays(shop: &TestShop, account: &Account) {
    let hold = shop.create_product_and_hold("token", json!({}), 1).await;
    let declined_token = create_confirmation_token(shop, account, TestCard::INSUFFICIENT_FUNDS).await;
    for ambiguous in [
        json!({}),
        json!({ "confirmation_token": declined_token, "payment_method": TestCard::GOOD.payment_method }),
    ] {
        assert_problem(&hold.pay(ambiguous).await, 400, "payment_method");
    }
    // The provider refuses a token that was already used, even by a declined payment.
    for decline_code in ["insufficient_funds", "payment_intent_confirmation_token_invalid"] {
        assert_response(&hold.pay(json!({ "confirmation_token": declined_token })).await, 202, json!({}));
        let held = hold.wait_for(json!({ "status": "held" })).await;
        assert_eq!(
            held["payment"]["error"],
            json!({ "code": "payment_declined", "decline_code": decline_code })
        );
    }
    let token = create_confirmation_token(shop, account, TestCard::GOOD).await;
    assert_response(&hold.pay(json!({ "confirmation_token": token })).await, 202, json!({}));
    assert_eq!(hold.wait_for_capture().await.intent.captured_amount, 1_000);
}

async fn confirmation_token_passes_3d_secure(shop: &TestShop, account: &Account) {
    let hold = shop.create_product_and_hold("token-challenge", json!({}), 1).await;
    let token = create_confirmation_token(shop, account, TestCard::AUTH_SUCCEEDS).await;
    let body = json!({ "confirmation_token": token, "return_url": "https://shop.example/back" });
    assert_response(&hold.pay(body).await, 202, json!({}));
    shop.provider_api.post("", &hold.wait_for_challenge_url().await, "outcome=succeed").await;
    assert_eq!(hold.wait_for_capture().await.intent.captured_amount, 1_000);
}

/// Pays with a card that is saved in provider account `account_number`. The buyer's payments normally go to a
/// different account, so the request must name this one.
async fn saved_card_pays_on_its_account(shop: &TestShop, account_number: u16) {
    let secret_key = Account::numbered(account_number).secret_key;
    let customer =
        shop.provider_api.post(&secret_key, "/v1/customers", "").await.assert_ok().str_at("/id").to_owned();
    let attach_path = format!("/v1/payment_methods/{}/attach", TestCard::GOOD.payment_method);
    let card =
        shop.provider_api.post(&secret_key, &attach_path, &format!("customer={customer}")).await.assert_ok();
    let hold = shop.create_product_and_hold("saved", json!({}), 1).await;
    let mut body = json!({ "payment_method": card.str_at("/id"), "customer": customer });
    assert_problem(&hold.pay(body.clone()).await, 403, "customer");
    body["account"] = json!("no-such-account");
    assert_problem(
        &shop.send(&hold.payment_request(body.clone()).with_service_token()).await,
        400,
        "account",
    );
    body["account"] = json!(format!("account-{account_number}"));
    assert_response(&shop.send(&hold.payment_request(body).with_service_token()).await, 202, json!({}));
    let order = hold.wait_for_capture().await;
    assert_eq!(order.intent.account_number(), account_number);
    assert_contains(
        &fetch_payment_intent(shop, &order).await,
        json!({ "customer": customer, "payment_method": card.str_at("/id") }),
    );
    assert_response(&shop.refund(&order, json!({})).await, 202, json!({}));
    shop.wait_for(&order.path, json!({ "status": "refunded" })).await;
}

async fn purchase_sends_receipt_email_and_reference(shop: &TestShop) {
    assert_response(&shop.put_product("receipt", json!({})).await, 201, json!({}));
    let (email, reference) = ("alice+shop@example.com", "cart #7 & größe=42");
    let purchase = |expected_amount: u64| {
        let body = json!({
            "quantity": 2, "payment_method": TestCard::GOOD.payment_method, "receipt_email": email, "reference": reference,
            "expected_amount": expected_amount,
        });
        ApiRequest::post("/v1/products/receipt/purchases")
            .buyer(BUYER)
            .idempotency_key(shop.next_idempotency_key())
            .body(body)
    };
    assert_response(&shop.send(&purchase(1_000)).await, 412, json!({ "amount": 2_000 }));
    let order = shop.hold_from_response(&shop.send(&purchase(2_000)).await).wait_for_capture().await;
    assert_contains(
        &fetch_payment_intent(shop, &order).await,
        json!({ "receipt_email": email, "metadata": { "reference": reference } }),
    );
    shop.assert_units("receipt", 0, 2).await;
}

async fn authentication_redirects_to_app_url(shop: &TestShop) {
    let hold = shop.create_product_and_hold("app", json!({}), 1).await;
    let pay = |url: &str| {
        hold.pay(json!({ "payment_method": TestCard::AUTH_SUCCEEDS.payment_method, "return_url": url }))
    };
    assert_problem(&pay("javascript:void(0)").await, 400, "return_url");
    let return_url = "com.example.shop://stripe-redirect";
    assert_response(&pay(return_url).await, 202, json!({}));
    let challenge_url = hold.wait_for_challenge_url().await;
    let intent = shop.provider.ledger().into_iter().find(|intent| intent.reservation_id == hold.id);
    let intent = intent.expect("the payment has an intent");
    let waiting_intent =
        shop.provider_api.get(&intent.secret_key(), &format!("/v1/payment_intents/{}", intent.id)).await;
    assert_eq!(waiting_intent.str_at("/next_action/redirect_to_url/return_url"), return_url);
    shop.provider_api.post("", &challenge_url, "outcome=succeed").await;
    hold.wait_for_capture().await;
}

async fn nine_digit_amount_is_charged(shop: &TestShop) {
    let hold = shop
        .create_product_and_hold("pesos", json!({ "price": { "amount": 120_000_000, "currency": "cop" } }), 1)
        .await;
    hold.pay_with(TestCard::GOOD).await;
    assert_eq!(hold.wait_for_capture().await.intent.captured_amount, 120_000_000);
}
