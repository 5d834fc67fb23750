//! Tests payments that the cluster or the payment provider refuses. Each refused payment must return its
//! error code and have no other effect.

use cluster::{
    ApiRequest, CardPaymentFixture, NODE_IDS, PRODUCT_ID, PaymentProviderSimulator, Product, TestCard,
    wait_until,
};
use serde_json::{Value, json};

use crate::e2e::payments::client::{PAYMENT_WAIT_TIMEOUT, ShopClient, assert_refused};

/// Makes the provider refuse three payments. The first is too small after currency conversion, the second has
/// an unsupported currency, and the third fails at confirmation.
const REFUSAL_FAULTS: &str = r#"
    [[fault]]
    kind = "refuse"
    step = "create"
    code = "amount_too_small"
    param = "amount"
    nth = 1

    [[fault]]
    kind = "refuse"
    step = "create"
    nth = 1

    [[fault]]
    kind = "refuse"
    step = "confirm"
    param = "return_url"
    nth = 1
"#;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn request_failure_is_logged_and_does_not_count_toward_attempt_limit() {
    let CardPaymentFixture { cluster, payment_simulator, .. } =
        CardPaymentFixture::start(2, REFUSAL_FAULTS).await;
    let client = ShopClient { cluster: &cluster };
    let reservation_id = client.reserve("alice", PRODUCT_ID).await;
    let declined = |code: &str| json!({ "code": "payment_declined", "decline_code": code });
    let cards_and_errors = [
        (TestCard::GOOD.payment_method, request_failed_error()),
        (TestCard::GOOD.payment_method, request_failed_error()),
        (TestCard::GOOD.payment_method, request_failed_error()),
        ("pm_of_nobody", declined("resource_missing")),
        (TestCard::INSUFFICIENT_FUNDS.payment_method, declined("insufficient_funds")),
        (TestCard::INSUFFICIENT_FUNDS.payment_method, declined("insufficient_funds")),
    ];
    for (number, (card, error)) in (1..).zip(cards_and_errors) {
        assert_eq!(
            pay_expecting_failure(&client, &reservation_id, number, card).await,
            error,
            "try {number}"
        );
    }
    assert_refused(
        &client.pay("alice", &reservation_id, "one-more", TestCard::GOOD.payment_method).await,
        409,
        "conflict",
    );
    assert_eq!(payment_simulator.fault_counts(), [1, 1, 1]);
    assert!(
        payment_simulator
            .ledger()
            .iter()
            .all(|intent| intent.captured_amount == 0 && !intent.is_uncaptured())
    );
    let product = client.send(&ApiRequest::get(format!("/v1/products/{PRODUCT_ID}"))).await.body;
    assert_eq!(
        (&product["current_stock"]["held"], &product["current_stock"]["sold"]),
        (&json!(1), &json!(0))
    );

    let mut failure_count = 0;
    let mut mismatch_count = 0;
    for node in NODE_IDS {
        let count = cluster.api.metric_sum(node, "flashsale_payment_request_failures_total", "").await;
        failure_count += count.expect("node responds");
        let count = cluster.api.metric_sum(node, "flashsale_payment_key_mismatches_total", "").await;
        mismatch_count += count.expect("node responds");
    }
    assert_eq!(failure_count, 3);
    assert_eq!(mismatch_count, 1, "another account's publishable key also makes unknown payment methods");
    for param in ["amount", "return_url"] {
        let parts =
            [&reservation_id, "status 400", &format!("param \"{param}\""), "message \"", "Request-Id \"req_"];
        // Remove backslashes, because the log may escape the quotes.
        let has_all = |line: &str| parts.iter().all(|part| line.replace('\\', "").contains(part));
        wait_until(&format!("a log line has {parts:?}"), PAYMENT_WAIT_TIMEOUT, async || {
            cluster.nodes.iter().any(|node| node.log_tail(usize::MAX).lines().any(has_all))
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn payment_is_refused_after_ten_failed_provider_requests() {
    let faults = "[[fault]]\nkind = \"refuse\"\nstep = \"create\"\n";
    let CardPaymentFixture { cluster, payment_simulator, .. } = CardPaymentFixture::start(2, faults).await;
    let client = ShopClient { cluster: &cluster };
    let reservation_id = client.reserve("alice", PRODUCT_ID).await;
    for number in 1..=10 {
        assert_eq!(
            pay_expecting_failure(&client, &reservation_id, number, TestCard::GOOD.payment_method).await,
            request_failed_error()
        );
    }
    assert_refused(
        &client.pay("alice", &reservation_id, "one-more", TestCard::GOOD.payment_method).await,
        409,
        "conflict",
    );
    assert_eq!(payment_simulator.fault_counts(), [10]);
}

fn request_failed_error() -> Value {
    json!({ "code": "payment_request_failed", "decline_code": null })
}

/// Starts Alice's payment attempt `attempt_number` for the reservation `reservation_id`. Checks that the
/// attempt fails and that the reservation stays held, and returns the payment's error.
async fn pay_expecting_failure(
    client: &ShopClient<'_>,
    reservation_id: &str,
    attempt_number: u8,
    card: &str,
) -> Value {
    let started = client.pay("alice", reservation_id, &format!("card-{attempt_number}"), card).await;
    assert_eq!((started.status, started.str_field("status")), (202, "paying"), "{started:?}");
    let view = client.wait_for_reservation("alice", reservation_id, |view| view["status"] != "paying").await;
    let payment = &view["payment"];
    assert_eq!(
        (&view["status"], &payment["status"], &payment["try"]),
        (&json!("held"), &json!("declined"), &json!(attempt_number)),
        "{view}"
    );
    payment["error"].clone()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn finished_or_other_buyers_reservation_cannot_be_paid() {
    let CardPaymentFixture { cluster, payment_simulator, .. } = CardPaymentFixture::start(4, "").await;
    let client = ShopClient { cluster: &cluster };
    cluster.api.put_product(&Product::new("brief", 1).with_provider_payment().with_hold_seconds(1)).await;
    let short_lived_id = client.reserve("bob", "brief").await;
    let [held_id, paid_id, cancelled_id] = [
        client.reserve("alice", PRODUCT_ID).await,
        client.reserve("bob", PRODUCT_ID).await,
        client.reserve("carol", PRODUCT_ID).await,
    ];
    assert_eq!(client.pay("bob", &paid_id, "card", TestCard::GOOD.payment_method).await.status, 202);
    client.wait_for_reservation("bob", &paid_id, |view| view["status"] == "paid").await;
    assert_eq!(
        client.send(&cluster::cancel_reservation_request(&cancelled_id, "carol")).await.str_field("status"),
        "cancelled"
    );
    client.wait_for_reservation("bob", &short_lived_id, |view| view["status"] == "expired").await;
    payment_simulator.wait_until_settled().await;
    wait_for_capture(&client, "bob", &paid_id).await;

    for (holder, reservation, payer, status, code, current_status) in [
        ("alice", &held_id, "bob", 404, "not_found", Value::Null),
        ("bob", &paid_id, "bob", 409, "conflict", json!("paid")),
        ("bob", &paid_id, "alice", 404, "not_found", Value::Null),
        ("carol", &cancelled_id, "carol", 409, "conflict", json!("cancelled")),
        ("bob", &short_lived_id, "bob", 410, "reservation_expired", Value::Null),
    ] {
        let before = client.observable_state(holder, reservation).await;
        for node in NODE_IDS {
            let request = cluster::pay_request(
                reservation,
                payer,
                &format!("late-{node}"),
                TestCard::GOOD.payment_method,
            );
            let response = cluster.api.call(node, &request).await;
            assert_refused(&response, status, code);
            assert_eq!(response.body["current_status"], current_status, "{response:?}");
        }
        assert_eq!(
            client.observable_state(holder, reservation).await,
            before,
            "{payer} pays {reservation} of {holder}"
        );
    }
    assert_eq!(charge_counts(&payment_simulator), [1], "expected one intent with one charge");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_one_of_two_concurrent_payments_starts() {
    let faults = "[[fault]]\nkind = \"delay_before\"\nstep = \"confirm\"\nmilliseconds = 1000\n";
    let CardPaymentFixture { cluster, payment_simulator, .. } = CardPaymentFixture::start(2, faults).await;
    let client = ShopClient { cluster: &cluster };
    let reservation_id = client.reserve("alice", PRODUCT_ID).await;
    let [first, second] = ["left", "right"]
        .map(|key| cluster::pay_request(&reservation_id, "alice", key, TestCard::GOOD.payment_method));
    let (first, second) = tokio::join!(cluster.api.call(1, &first), cluster.api.call(2, &second));
    let mut responses = [first, second];
    responses.sort_by_key(|response| response.status);
    assert_eq!((responses[0].status, responses[0].str_field("status")), (202, "paying"), "{responses:?}");
    assert_refused(&responses[1], 409, "conflict");
    assert_eq!(responses[1].str_field("current_status"), "paying");
    let paid_reservation =
        client.wait_for_reservation("alice", &reservation_id, |view| view["status"] == "paid").await;
    assert_eq!(paid_reservation["payment"]["try"], 1);
    payment_simulator.wait_until_settled().await;
    assert_eq!(charge_counts(&payment_simulator), [1]);
}

/// Waits until the payment of a reservation's order is captured. The capture runs in the background and
/// changes the order, so a test must wait for it before comparing states.
async fn wait_for_capture(client: &ShopClient<'_>, buyer: &str, reservation: &str) {
    let order_id = client.get_reservation(buyer, reservation).await["order_id"]
        .as_str()
        .expect("reservation has an order")
        .to_owned();
    let request = ApiRequest::get(format!("/v1/orders/{order_id}")).buyer(buyer);
    wait_until("the order is captured", PAYMENT_WAIT_TIMEOUT, || async {
        client.send(&request).await.str_field("capture") == "captured"
    })
    .await;
}

/// Returns the number of charge attempts for each payment intent.
fn charge_counts(provider: &PaymentProviderSimulator) -> Vec<usize> {
    provider.ledger().iter().map(|intent| intent.charge_count).collect()
}
