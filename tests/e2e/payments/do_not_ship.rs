//! Tests the reasons not to ship an order: test mode, Radar's reviews, early fraud warnings and refunds.

use std::fs;

use cluster::{ADMIN_TOKEN, ApiRequest, NODE_IDS, TestCard, wait_until_empty};
use serde_json::{Value, json};

use crate::e2e::payments::client::PAYMENT_WAIT_TIMEOUT;
use crate::e2e::payments::shared_cluster::{BUYER, ChangeDetection, PaidOrder, TestShop, assert_response};

const TEST_MODE: &str = "test_mode";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn webhooks_mark_orders_until_the_cause_is_gone() {
    let shop = TestShop::start(ChangeDetection::Webhooks, "").await;
    tokio::join!(review_and_warn(&shop), refund_in_parts(&shop));
    shop.check_consistency().await;
}

/// The simulator gives a restricted key the permissions that the guide of 0.6.0 lists.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn key_without_radar_permissions_and_no_webhook_mark_orders_without_alarm() {
    let mut shop = TestShop::start(ChangeDetection::Polling, "").await;
    restart_with_keys(&mut shop, "sk_test_", "rk_test_").await;
    review_and_warn(&shop).await;
    assert_no_trouble(&shop).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sync_finds_what_no_event_reported() {
    let shop = TestShop::start(ChangeDetection::Disabled, "").await;
    let order = buy_in_review(&shop).await;
    control(&shop, &order, "review/close").await;
    control(&shop, &order, "early_fraud_warning").await;

    sync(&shop, &order).await;
    wait_for_reasons(&shop, &order, &[TEST_MODE, "fraud_warning"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sandbox_order_stays_marked_after_the_change_to_live_keys() {
    let mut shop = TestShop::start(ChangeDetection::Disabled, "").await;
    let sandbox_order = shop.buy("sandbox", 1).await;
    assert_eq!(shop.get("/v1/cluster").await[TEST_MODE], true);
    assert!(shop.cluster.run_cli(&NODE_IDS, "cluster status").await.stdout.contains("are in test mode"));

    go_live(&mut shop).await;
    assert_eq!(shop.get("/v1/cluster").await[TEST_MODE], false);
    let live_order = buy_live(&shop, "live").await;
    assert_eq!(exported_reasons(&shop, &live_order).await, "");
    assert_eq!(shop.get(&live_order.path).await.get("do_not_ship"), None);

    // A live key cannot read the payment, which must not leave the sync stuck.
    sync(&shop, &sandbox_order).await;
    assert_no_trouble(&shop).await;
    assert_eq!(exported_reasons(&shop, &sandbox_order).await, TEST_MODE);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn packing_list_holds_orders_back_until_staff_clear_them() {
    let mut shop = TestShop::start(ChangeDetection::Disabled, "").await;
    go_live(&mut shop).await;
    let clean = buy_live(&shop, "clean").await;
    let warned = buy_live(&shop, "warned").await;
    let disputed = buy_live(&shop, "disputed").await;
    let unpaid = buy_live(&shop, "unpaid").await;

    for (order, action, reason) in
        [(&warned, "early_fraud_warning", "fraud_warning"), (&disputed, "dispute", "dispute")]
    {
        control(&shop, order, action).await;
        sync(&shop, order).await;
        wait_for_reasons(&shop, order, &[reason]).await;
    }
    let fault = "script=[[fault]]%0Akind='refund_pends_then_fails'%0Astep='refund'%0Aseconds=0";
    shop.provider_api.post(&secret_key(&unpaid), "/_simulator/faults", fault).await.assert_ok();
    assert_response(&shop.refund(&unpaid, json!({})).await, 202, json!({}));
    sync(&shop, &unpaid).await;
    wait_for_reasons(&shop, &unpaid, &["refund_failed"]).await;
    assert_eq!(alarm_kinds(&shop).await, ["disputed", "refund_returned"]);

    assert_eq!(shop.get(&warned.path).await["lines"][0]["quantity_to_ship"], 0);
    let as_buyer = shop.send(&ApiRequest::get(&warned.path).buyer(BUYER)).await.body;
    assert_eq!(as_buyer["lines"][0]["quantity_to_ship"], 1, "the buyer must not learn of the warning");
    assert_packing_list(&shop, "2020-01-01T00:00:00Z", &[(&clean, "")], 3).await;

    let late = buy_live(&shop, "late").await;
    let since = shop.get(&late.path).await["created_at"].as_str().expect("a time").to_owned();
    assert_packing_list(&shop, &since, &[(&late, "")], 0).await;
    for (order, reason) in [(&warned, "fraud_warning"), (&unpaid, "refund_failed")] {
        let clear = format!("order clear {} --reason {reason}", order.id);
        shop.cluster.run_cli(&NODE_IDS, &clear).await.assert_success();
    }
    assert_packing_list(&shop, &since, &[(&late, ""), (&unpaid, "true"), (&warned, "true")], 0).await;
    assert_eq!(alarm_kinds(&shop).await, ["disputed"]);
}

async fn alarm_kinds(shop: &TestShop) -> Vec<String> {
    let mut kinds = Vec::from_iter(shop.alarms().await.iter().filter_map(|it| it.as_str().map(String::from)));
    kinds.sort();
    kinds
}

/// Checks the list of the CLI and of the API. A row is an order and its `possibly_shipped`.
async fn assert_packing_list(
    shop: &TestShop,
    since: &str,
    rows: &[(&PaidOrder, &str)],
    held_back_count: usize,
) {
    let rows = String::from_iter(rows.iter().map(|(order, mark)| format!("\"{}\",\"{mark}\"\n", order.id)));
    let expected = format!("\"id\",\"possibly_shipped\"\n{rows}");

    let command = format!("order export --preset packing-list --columns id --since {since}");
    let output = shop.cluster.run_cli(&NODE_IDS, &command).await;
    assert_eq!(output.stdout, expected);
    assert_eq!(
        output.stderr.contains(&format!("held back {held_back_count} ")),
        held_back_count > 0,
        "{output:?}"
    );

    let path = format!("/v1/orders/export?preset=packing-list&columns=id&since={since}");
    let url = format!("http://{}{path}", shop.cluster.api.client.address(1));
    let response = reqwest::Client::new().get(url).bearer_auth(ADMIN_TOKEN).send().await.expect("a response");
    assert_eq!(response.headers()["held-back-orders"], held_back_count.to_string());
    assert_eq!(response.text().await.expect("a file"), expected);
}

async fn go_live(shop: &mut TestShop) {
    // The simulator has two live accounts that can charge. A retired account's test keys reach no buyer.
    let mut config = fs::read_to_string(shop.cluster.config_path()).expect("the configuration");
    for name in ["name = \"account-3\"\n", "name = \"account-4\"\n"] {
        config = config.replace(name, &format!("{name}retired = true\n"));
    }
    fs::write(shop.cluster.config_path(), config.replace("_test_flashsale_0001", "_live_flashsale_0001"))
        .expect("the file is written");
    restart_with_keys(shop, "_test_flashsale_0002", "_live_flashsale_0002").await;
}

async fn buy_live(shop: &TestShop, product: &str) -> PaidOrder {
    let hold = shop.create_product_and_hold(product, json!({}), 1).await;
    hold.pay_with(TestCard { payment_method: "pm_card_real", ..TestCard::GOOD }).await;
    hold.wait_for_capture().await
}

async fn review_and_warn(shop: &TestShop) {
    let order = buy_in_review(shop).await;
    let as_buyer = async || shop.send(&ApiRequest::get(&order.path).buyer(BUYER)).await.body;
    assert_eq!(as_buyer().await["do_not_ship"], json!([TEST_MODE]));

    control(shop, &order, "review/close").await;
    wait_for_reasons(shop, &order, &[TEST_MODE]).await;

    // The sync after this event still finds the review's id in the payment.
    control(shop, &order, "early_fraud_warning").await;
    wait_for_reasons(shop, &order, &[TEST_MODE, "fraud_warning"]).await;
    assert_eq!(as_buyer().await["do_not_ship"], json!([TEST_MODE]));

    let expected = [json!([TEST_MODE]), json!([TEST_MODE, "fraud_warning"])];
    assert_eq!(published_reasons(shop, &order, "order_correction").await, expected);
    assert_eq!(
        published_reasons(shop, &order, "order").await.len(),
        2,
        "a mark must not ship the order again"
    );
}

async fn refund_in_parts(shop: &TestShop) {
    let order = shop.buy("refunded", 1).await;
    assert_response(&shop.refund(&order, json!({"amount": 100})).await, 202, json!({}));
    assert_eq!(exported_reasons(shop, &order).await, TEST_MODE);

    assert_response(&shop.refund(&order, json!({})).await, 202, json!({}));
    shop.wait_for(&order.path, json!({"status": "refunded", "do_not_ship": [TEST_MODE]})).await;
    assert_eq!(
        published_reasons(shop, &order, "order_correction").await,
        [json!([TEST_MODE, "refund_pending"])]
    );
}

/// Buys with a card that Radar reviews, and checks that no event shows the order without the mark.
async fn buy_in_review(shop: &TestShop) -> PaidOrder {
    let hold = shop.create_product_and_hold("reviewed", json!({}), 1).await;
    hold.pay_with(TestCard { payment_method: "pm_card_riskLevelElevated", ..TestCard::GOOD }).await;
    let order = hold.wait_for_capture().await;

    let expected = [json!([TEST_MODE, "in_review", "capture_pending"]), json!([TEST_MODE, "in_review"])];
    assert_eq!(published_reasons(shop, &order, "order").await, expected);
    wait_for_reasons(shop, &order, &[TEST_MODE, "in_review"]).await;
    order
}

/// Waits until the order has these reasons, and checks that the export agrees.
async fn wait_for_reasons(shop: &TestShop, order: &PaidOrder, reasons: &[&str]) {
    shop.wait_for(&order.path, json!({"do_not_ship": reasons})).await;
    wait_until_empty("the export has the reasons", PAYMENT_WAIT_TIMEOUT, || async {
        let cell = exported_reasons(shop, order).await;
        Vec::from_iter((cell != reasons.join(", ")).then_some(cell))
    })
    .await;
}

/// Returns the last cell of the order's row.
async fn exported_reasons(shop: &TestShop, order: &PaidOrder) -> String {
    let list = shop.cluster.run_cli(&NODE_IDS, "order export --columns id,do_not_ship").await.stdout;
    let row = list.lines().find(|row| row.contains(&order.id)).unwrap_or_else(|| panic!("no row: {list}"));
    row.rsplit('"').nth(1).expect("a quoted cell").to_owned()
}

async fn published_reasons(shop: &TestShop, order: &PaidOrder, event_type: &str) -> Vec<Value> {
    let events = shop.events(&format!("&types={event_type}")).await;
    let orders = events.iter().map(|event| &event["data"]).filter(|data| data["id"] == order.id);
    orders.map(|data| data["do_not_ship"].clone()).collect()
}

async fn control(shop: &TestShop, order: &PaidOrder, action: &str) {
    let path = format!("/_simulator/payment_intents/{}/{action}", order.intent.id);
    shop.provider_api.post(&secret_key(order), &path, "").await.assert_ok();
}

fn secret_key(order: &PaidOrder) -> String {
    match order.intent.account_id.strip_prefix("acct_1flashsalelive") {
        Some(number) => format!("sk_live_flashsale_{number}"),
        None => order.intent.secret_key(),
    }
}

async fn sync(shop: &TestShop, order: &PaidOrder) {
    shop.cluster.run_cli(&NODE_IDS, &format!("order sync {}", order.id)).await.assert_success();
}

async fn restart_with_keys(shop: &mut TestShop, old: &str, new: &str) {
    let path = shop.cluster.config_path();
    let config = fs::read_to_string(&path).expect("the configuration");
    fs::write(&path, config.replace(old, new)).expect("the file is written");
    shop.cluster.kill(&NODE_IDS);
    shop.cluster.start_and_wait(&NODE_IDS).await;
}

/// Waits until every sync has ended, and asserts that none gave an alert a reason to fire.
async fn assert_no_trouble(shop: &TestShop) {
    let api = &shop.cluster.api;
    api.wait_for_payment_tasks(&NODE_IDS, 0, PAYMENT_WAIT_TIMEOUT).await;
    for node in NODE_IDS {
        for (name, label) in [("troubles", ""), ("request_failures", ""), ("event_polls", "failed")] {
            let count = api.metric_sum(node, &format!("flashsale_payment_{name}_total"), label).await;
            assert_eq!(count, Some(0), "{name} on node {node}");
        }
    }
    assert_eq!(shop.alarms().await, Vec::<Value>::new());
}
