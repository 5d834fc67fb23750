//! Tests `flashsale reconcile`, which compares the orders with the payment provider's records. It must report
//! a difference only if someone made a change directly at the provider.

use std::time::{Duration, SystemTime};

use cluster::{
    ApiRequest, CardPaymentFixture, CliOutput, Cluster, Customer, LedgerIntent, NODE_IDS, Order, PRODUCT_ID,
    ProviderApi, TestCard, list_orders, wait_until, wait_until_some,
};
use serde_json::{Value, json};

use crate::e2e::payments::client::{PAYMENT_WAIT_TIMEOUT, ShopClient};
use crate::e2e::payments::shared_cluster::{ChangeDetection, TestShop, assert_contains};

async fn reconcile(cluster: &Cluster, flags: &str) -> CliOutput {
    cluster.run_cli(&NODE_IDS, &format!("reconcile --config cluster.toml {flags}")).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reports_changes_made_directly_at_provider() {
    // Drop these webhook events, so that the cluster does not learn of a refund made directly at the provider
    // until it next polls the provider.
    let faults = ["refund.*", "charge.*"]
        .map(|event| format!("[[fault]]\nkind = \"webhook_drop\"\nevent = \"{event}\"\n"));
    let CardPaymentFixture { cluster, payment_simulator, checkout_client, .. } =
        CardPaymentFixture::start(20, &faults.concat()).await;
    let client = ShopClient { cluster: &cluster };
    let cards = [
        TestCard::GOOD,
        TestCard::GOOD,
        TestCard::GOOD,
        TestCard::INSUFFICIENT_FUNDS,
        TestCard::AUTH_FAILS,
        TestCard::AUTH_ABANDONED,
        TestCard::AUTH_SUCCEEDS,
    ];
    let customer = |(number, card)| Customer::new(PRODUCT_ID, number, &[card]).paying_when_reserving();
    checkout_client.run_all(cards.into_iter().enumerate().map(customer).collect(), 4).await;
    let cancelled_reservation = client.reserve("carol", PRODUCT_ID).await;
    assert_eq!(
        client
            .send(&cluster::cancel_reservation_request(&cancelled_reservation, "carol"))
            .await
            .str_field("status"),
        "cancelled"
    );
    payment_simulator.wait_until_settled().await;
    let [fully_refunded, partly_refunded, ..] = &wait_for_captures(&cluster, 4).await[..] else {
        panic!("expected four orders")
    };
    refund(&client, fully_refunded, json!({ "restock": true })).await;
    refund(&client, partly_refunded, json!({ "amount": 300 })).await;
    payment_simulator.wait_until_settled().await;
    wait_for_refunds(&cluster, [(&fully_refunded.id, 1_000), (&partly_refunded.id, 300)]).await;

    let clean = reconcile(&cluster, "").await;
    assert_eq!((clean.status, clean.stderr.as_str()), (0, ""), "{clean:?}");
    assert_eq!(clean.stdout, "no differences: 4 orders, 7 payments, 0 unrelated payments\n");
    let later = api_model::system_time_text(SystemTime::now() + Duration::from_secs(3_600));
    let since_later = reconcile(&cluster, &format!("--since {later} --json")).await;
    assert_eq!((since_later.status, &since_later.json()["ok"]), (0, &json!(true)), "{since_later:?}");
    assert_eq!(
        since_later.json()["orders"],
        4,
        "orders are still compared with payments made before --since"
    );

    cluster.api.wait_for_first_event_poll().await;
    let expected =
        tamper_at_provider(&cluster, partly_refunded, &cancelled_reservation, &payment_simulator.ledger())
            .await;
    let tampered = reconcile(&cluster, "--json").await;
    tampered.assert_fails(1, "reconciliation found 3 differences");
    let mut report = tampered.json();
    assert_eq!((&report["ok"], &report["unlisted"]), (&json!(false), &json!(0)));
    assert_eq!(
        (&report["orders"], &report["payments"], &report["payments_of_others"]),
        (&json!(4), &json!(9), &json!(1))
    );
    let listed = report["differences"].as_array_mut().expect("JSON array");
    listed.sort_by_key(|difference| difference["kind"].to_string());
    assert_eq!(*listed, expected);
    let text_output = reconcile(&cluster, "").await;
    assert!(
        text_output.stdout.lines().count() == 4
            && text_output.stdout.contains("holds 7.00 USD on a card for no order"),
        "{text_output:?}"
    );

    let sync = ApiRequest::post(format!("/v1/orders/{}/sync", partly_refunded.id)).with_admin_token();
    assert_eq!(client.send(&sync).await.status, 202);
    wait_for_refunds(&cluster, [(&fully_refunded.id, 1_000), (&partly_refunded.id, 500)]).await;
    reconcile(&cluster, "").await.assert_fails(1, "reconciliation found 2 differences");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn payments_of_other_shops_and_applications_are_no_differences() {
    let shop = TestShop::start(ChangeDetection::Disabled, "").await;
    let order = shop.buy("shoe", 1).await;
    let key = order.intent.secret_key();
    let intent = shop.provider_api.get(&key, &format!("/v1/payment_intents/{}", order.intent.id)).await;
    let own_id = intent.str_at("/metadata/shop");
    // The same shard, but a reservation that the cluster does not have.
    let lost = format!("{}000000000000", &order.intent.reservation_id[..24]);

    let mut payment_ids = Vec::new();
    for metadata in [
        "[reservation]=Table+12".to_owned(),
        format!("[reservation]={lost}&metadata[shop]=0123456789abcdef"),
        format!("[reservation]={lost}&metadata[shop]={own_id}"),
        format!("[reservation]={lost}"),
    ] {
        let card =
            "amount=800&currency=usd&confirm=true&payment_method=pm_card_visa&payment_method_types[0]=card";
        let payment =
            shop.provider_api.post(&key, "/v1/payment_intents", &format!("{card}&metadata{metadata}")).await;
        payment_ids.push(payment.assert_ok().body["id"].take());
    }

    let expected = json!({
        "payments_of_others": 2,
        "differences": [
            {"payment_id": payment_ids[3], "unproven": true},
            {"payment_id": payment_ids[2], "unproven": false},
        ],
    });
    assert_contains(&reconcile(&shop.cluster, "--json").await.json(), expected);
    assert_eq!(reconcile(&shop.cluster, "").await.stdout.matches("unproven").count(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn inflight_payment_is_not_a_difference() {
    // The payment is authorized, but the response is delayed and the webhook events are dropped.
    let faults = r#"
        [[fault]]
        kind = "delay_after"
        step = "confirm"
        times = 1
        milliseconds = 50000

        [[fault]]
        kind = "webhook_drop"
        event = "*"
    "#;
    let CardPaymentFixture { mut cluster, payment_simulator, .. } =
        CardPaymentFixture::start(2, faults).await;
    let client = ShopClient { cluster: &cluster };
    let reservation_id = client.reserve("alice", PRODUCT_ID).await;
    assert_eq!(client.pay("alice", &reservation_id, "card", TestCard::GOOD.payment_method).await.status, 202);
    wait_until("the payment is authorized", PAYMENT_WAIT_TIMEOUT, || {
        std::future::ready(payment_simulator.ledger().iter().any(LedgerIntent::is_uncaptured))
    })
    .await;
    let in_flight = reconcile(&cluster, "").await;
    assert_eq!(
        client.get_reservation("alice", &reservation_id).await["status"],
        "paying",
        "the payment should still be in flight: {in_flight:?}"
    );
    assert_eq!(
        in_flight.stdout, "no differences: 0 orders, 1 payments, 0 unrelated payments\n",
        "{in_flight:?}"
    );
    assert_eq!(in_flight.status, 0);

    // Restart the leader to end the delay. The next leader repeats the `confirm` call, and only the first
    // call is delayed.
    let leader = cluster.leader_of(PRODUCT_ID).await;
    cluster.kill(&[leader]);
    cluster.start_and_wait(&[leader]).await;
    let client = ShopClient { cluster: &cluster };
    client
        .wait_for_reservation("alice", &reservation_id, |reservation| reservation["status"] == "paid")
        .await;
    payment_simulator.wait_until_settled().await;
    wait_for_captures(&cluster, 1).await;
    assert_eq!(reconcile(&cluster, "").await.status, 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pending_refund_is_not_a_difference() {
    let faults = "[[fault]]\nkind = \"refund_pends\"\nseconds = 86400\n";
    let CardPaymentFixture { cluster, payment_simulator, checkout_client, .. } =
        CardPaymentFixture::start(2, faults).await;
    let client = ShopClient { cluster: &cluster };
    checkout_client
        .run_all(vec![Customer::new(PRODUCT_ID, 0, &[TestCard::GOOD]).paying_when_reserving()], 1)
        .await;
    payment_simulator.wait_until_settled().await;
    let [order] = &wait_for_captures(&cluster, 1).await[..] else { panic!("expected one order") };
    refund(&client, order, json!({ "amount": 300 })).await;
    wait_until("the refund is pending", PAYMENT_WAIT_TIMEOUT, || {
        std::future::ready(
            payment_simulator.ledger().iter().any(|intent| intent.pending_refund_amount == 300),
        )
    })
    .await;
    let in_flight = reconcile(&cluster, "").await;
    assert_eq!(in_flight.status, 0, "{in_flight:?}");
    assert_eq!(in_flight.stdout, "no differences: 1 orders, 1 payments, 0 unrelated payments\n");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn setup_errors_have_distinct_exit_statuses() {
    let CardPaymentFixture { cluster, payment_simulator: _provider, .. } =
        CardPaymentFixture::start(1, "").await;
    let text = std::fs::read_to_string(cluster.config_path()).expect("read config file");
    let config_with_other_key = text.replace("sk_test_flashsale_0002", "sk_test_of_another_shop");
    std::fs::write(cluster.file_path("other-key.toml"), config_with_other_key).expect("write file");
    let refused = cluster.run_cli(&NODE_IDS, "reconcile --config other-key.toml --json").await;
    assert_eq!((refused.status, refused.stdout.as_str()), (1, ""), "{refused:?}");
    assert!(refused.stderr.contains("account-2 cannot be read") && !refused.stderr.contains("another_shop"));
    let (before, _) = text.split_once("[payment]").expect("config has a payment section");
    let (_, nodes) = text.split_once("\n[[node]]").expect("config has a node section");
    std::fs::write(cluster.file_path("no-provider.toml"), format!("{before}[[node]]{nodes}"))
        .expect("write file");
    cluster
        .run_cli(&NODE_IDS, "reconcile --config no-provider.toml")
        .await
        .assert_fails(2, "has no [payment] section");
}

/// Makes four changes directly at the provider: a refund of `order`, an authorization and a charge that both
/// name the `cancelled_reservation` reservation, and an unrelated charge. Returns the differences that
/// `reconcile` must report, sorted by kind.
async fn tamper_at_provider(
    cluster: &Cluster,
    order: &Order,
    cancelled_reservation: &str,
    ledger: &[LedgerIntent],
) -> [Value; 3] {
    let provider_api = ProviderApi::new(cluster);
    let intent = ledger.iter().find(|intent| intent.id == order.payment_id).expect("order has an intent");
    let secret_key = intent.secret_key();
    provider_api.refund(intent, Some(200)).await.assert_ok();
    let card_form = "currency=usd&confirm=true&payment_method=pm_card_visa&payment_method_types[0]=card";
    let form_with_reservation = format!("{card_form}&metadata[reservation]={cancelled_reservation}");
    let authorization_form = format!("{form_with_reservation}&amount=700&capture_method=manual");
    let authorized_intent =
        provider_api.post(&secret_key, "/v1/payment_intents", &authorization_form).await.assert_ok();
    let captured_intent = provider_api
        .post(&secret_key, "/v1/payment_intents", &format!("{form_with_reservation}&amount=800"))
        .await
        .assert_ok();
    provider_api
        .post(&secret_key, "/v1/payment_intents", &format!("{card_form}&amount=900"))
        .await
        .assert_ok();
    let account = format!("account-{}", intent.account_number());
    [
        json!({
            "kind": "extra_charge", "account": account, "payment_id": captured_intent.str_at("/id"),
            "reservation_id": cancelled_reservation, "amount": 800, "unproven": false,
        }),
        json!({
            "kind": "held_charge", "account": account, "payment_id": authorized_intent.str_at("/id"),
            "reservation_id": cancelled_reservation, "order_id": null, "amount": 700, "unproven": false,
        }),
        json!({
            "kind": "wrong_refund", "order_id": order.id, "payment_id": order.payment_id,
            "expected": 300, "refunded": 500,
        }),
    ]
}

/// Waits until node 1 lists `count` orders, all captured, and returns them.
async fn wait_for_captures(cluster: &Cluster, count: usize) -> Vec<Order> {
    wait_until_some("all orders are captured", PAYMENT_WAIT_TIMEOUT, || async {
        let orders = list_orders(&cluster.api, 1, PRODUCT_ID).await?;
        let is_done = orders.len() == count && orders.iter().all(|order| order.capture_status == "captured");
        is_done.then_some(orders)
    })
    .await
}

async fn refund(client: &ShopClient<'_>, order: &Order, body: Value) {
    let response = client.send(&cluster::refund_request(&order.id, &order.id, body)).await;
    assert_eq!(response.status, 202, "{response:?}");
}

/// Waits until every node lists these orders with the given refunded amounts.
async fn wait_for_refunds(cluster: &Cluster, refunded: [(&String, i64); 2]) {
    for node in NODE_IDS {
        wait_until("the node lists the refunds", PAYMENT_WAIT_TIMEOUT, || async {
            let orders = list_orders(&cluster.api, node, PRODUCT_ID).await.unwrap_or_default();
            refunded.iter().all(|(id, amount)| {
                orders.iter().any(|order| order.id == **id && order.refunded_amount == *amount)
            })
        })
        .await;
    }
}
