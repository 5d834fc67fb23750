//! Tests refunds that the provider answers with a server error and may complete later, and refunds that it refuses
//! because of the API key.

use cluster::{ApiRequest, Cluster, ClusterSettings, NODE_IDS, PaymentProviderSimulator, wait_until};
use serde_json::json;

use crate::e2e::payments::client::PAYMENT_WAIT_TIMEOUT;
use crate::e2e::payments::shared_cluster::{ChangeDetection, PaidOrder, TestShop, assert_problem};

/// The first refund gets a 500, and is made when the test asks for that.
const LATE_REFUND: &str = "[[fault]]\nkind = \"error_late\"\nstep = \"refund\"\nnth = 1\nseconds = 86400\n";

/// Returns the id of a new refund of a quarter of the order.
async fn refund_a_quarter(shop: &TestShop, order: &PaidOrder) -> String {
    shop.refund(order, json!({"amount": 250})).await.str_field("id").to_owned()
}

async fn execute_late_requests(shop: &TestShop, order: &PaidOrder) {
    let path = "/_simulator/late_requests/execute";
    shop.provider_api.post(&order.intent.secret_key(), path, "").await.assert_ok();
}

async fn wait_for_metric(cluster: &Cluster, name: &str, label: &str) {
    wait_until(&format!("{name} {label} is above 0"), PAYMENT_WAIT_TIMEOUT, async || {
        let mut sum = 0;
        for node in NODE_IDS {
            sum += cluster.api.metric_sum(node, name, label).await.unwrap_or(0);
        }
        sum > 0
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn late_partial_refund_is_paid_once_despite_a_failover() {
    let mut cluster = Cluster::prepare(ClusterSettings::with_payment_provider());
    let provider = PaymentProviderSimulator::start(&cluster, LATE_REFUND).await;
    cluster.start_all().await;
    let mut shop = TestShop::new(cluster, provider);
    let order = shop.buy("shoe", 1).await;

    let path = format!("/v1/refunds/{}", refund_a_quarter(&shop, &order).await);
    wait_for_metric(&shop.cluster, "flashsale_payment_troubles_total", "").await;
    shop.wait_for(&path, json!({"status": "pending", "outcome_unknown": true})).await;
    assert_eq!(shop.alarms().await, ["refund_unknown"]);
    wait_for_metric(&shop.cluster, "flashsale_payment_alarms", "refund_unknown").await;

    let leader = shop.cluster.leader_of("shoe").await;
    shop.cluster.kill(&[leader]);
    shop.cluster.start_and_wait(&[leader]).await;
    execute_late_requests(&shop, &order).await;

    shop.wait_for(&path, json!({"status": "succeeded", "outcome_unknown": false})).await;
    assert_eq!(shop.provider.intent(&order.intent.id).refunded_amount, 250);
    assert!(shop.alarms().await.is_empty());
    shop.check_consistency().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn operator_abandons_a_refund_and_the_order_shows_it_if_it_is_made_after_all() {
    let shop = TestShop::start(ChangeDetection::Polling, LATE_REFUND).await;
    let order = shop.buy("shoe", 1).await;
    let refund = refund_a_quarter(&shop, &order).await;
    let path = format!("/v1/refunds/{refund}");
    shop.wait_for(&path, json!({"outcome_unknown": true})).await;
    let shown = shop.cluster.run_cli(&NODE_IDS, &format!("order show {}", order.id)).await;
    assert!(shown.stdout.contains("pending, outcome unknown"), "{shown:?}");

    let abandon = format!("order abandon-refund {} {refund}", order.id);
    for _ in 0..2 {
        shop.cluster.run_cli(&NODE_IDS, &abandon).await.assert_success();
    }
    shop.wait_for(&path, json!({"status": "failed", "failure_reason": "abandoned"})).await;
    assert_eq!(shop.alarms().await, ["refund_returned"], "the buyer is still owed the money");
    assert_eq!(shop.get(&format!("{}/activity", order.path)).await["data"][0]["action"], "abandon_refund");

    let second = refund_a_quarter(&shop, &order).await;
    shop.wait_for(&order.path, json!({"refunded_amount": 250})).await;
    let request = ApiRequest::post(format!("{}/refunds/{second}/abandon", order.path)).with_admin_token();
    assert_problem(&shop.send(&request).await, 409, "outcome_unknown");

    execute_late_requests(&shop, &order).await;
    shop.wait_for(&order.path, json!({"refunded_amount": 500})).await;
    shop.check_consistency().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_refund_needs_no_operator_after_a_server_error() {
    let shop = TestShop::start(ChangeDetection::Polling, LATE_REFUND).await;
    let order = shop.buy("shoe", 1).await;

    shop.refund(&order, json!({})).await;
    shop.wait_for(&order.path, json!({"status": "refunded"})).await;
    execute_late_requests(&shop, &order).await;

    assert_eq!(shop.provider.intent(&order.intent.id).refund_count, 1);
    shop.check_consistency().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refund_that_the_key_may_not_make_counts_as_a_request_failure() {
    let mut cluster = Cluster::prepare(ClusterSettings::with_payment_provider());
    let provider = PaymentProviderSimulator::start(&cluster, "").await;
    let mut config = std::fs::read_to_string(cluster.config_path()).expect("readable");
    for number in ["0001", "0002"] {
        config = config.replace(
            &format!("sk_test_flashsale_{number}"),
            &format!("rk_test_flashsale_{number}.charge_read"),
        );
    }
    std::fs::write(cluster.config_path(), config).expect("writable");
    cluster.start_all().await;
    let shop = TestShop::new(cluster, provider);
    let order = shop.buy("shoe", 1).await;

    let refund = refund_a_quarter(&shop, &order).await;

    wait_for_metric(&shop.cluster, "flashsale_payment_request_failures_total", "").await;
    assert_eq!(shop.get(&format!("/v1/refunds/{refund}")).await["status"], "pending");
}
