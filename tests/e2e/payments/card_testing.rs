//! Tests that the limit on declines holds across nodes. `gateway/tests/gateway/card_testing.rs` tests its rules.

use cluster::{CardPaymentFixture, ClusterSettings, PRODUCT_ID, TestCard, pay_request, wait_until};

use crate::e2e::payments::client::{PAYMENT_WAIT_TIMEOUT, ShopClient};

const GATEWAY: u64 = 4;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn declines_count_on_every_node_even_after_the_one_that_took_them_is_killed() {
    // A buyer has 1 decline, and so the address has 5.
    let settings = ClusterSettings {
        gateway_count: 1,
        has_client_limits: true,
        limits_toml: "declines = \"1/h\"\nper_ip = \"100000/s\"\n",
        ..ClusterSettings::with_payment_provider()
    };
    let CardPaymentFixture { mut cluster, payment_simulator, .. } =
        CardPaymentFixture::start_with(settings, 100, |_| String::new()).await;
    let client = ShopClient { cluster: &cluster };
    let other_hold = client.reserve("ann", PRODUCT_ID).await;
    let card = TestCard::INSUFFICIENT_FUNDS.payment_method;

    for (number, node) in [1, 2, 3, GATEWAY, GATEWAY].into_iter().enumerate() {
        let buyer = format!("eve-{number}");
        let hold = client.reserve(&buyer, PRODUCT_ID).await;
        let response = cluster.api.call(node, &pay_request(&hold, &buyer, "pay", card)).await;
        // A try that timed out counts as declined, and can use up the limit. The ledger shows the payments below.
        assert!(response.status == 202 || response.body["policy"] == "declines", "{response:?}");
    }

    // The hold is another buyer's, so this request starts no payment while it is not limited.
    let probe = pay_request(&other_hold, "eve-new", "pay", card);
    let policy_at =
        async |cluster: &cluster::Cluster, node| cluster.api.call(node, &probe).await.body["policy"].take();
    for node in [1, 2, 3, GATEWAY] {
        let is_limited = async || policy_at(&cluster, node).await == "declines";
        wait_until("the node refuses the address", PAYMENT_WAIT_TIMEOUT, is_limited).await;
    }
    cluster.kill(&[GATEWAY]);
    assert_eq!(policy_at(&cluster, 1).await, "declines");

    let mut decline_count = 0;
    for node in [1, 2, 3] {
        decline_count +=
            cluster.api.metric_sum(node, "flashsale_payment_declines_total", "").await.expect("a metric");
    }
    assert_eq!((decline_count, payment_simulator.ledger().len()), (5, 5));
}
