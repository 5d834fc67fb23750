//! Tests refunds and disputes of orders that are already archived.

use cluster::{
    ApiRequest, ClusterSettings, NODE_IDS, Order, PaymentProviderSimulator, ProviderApi, ReservationRequest,
    TestCard, shard_of, wait_until_some,
};
use serde_json::{Value, json};

use super::backdated_sale::{BackdatedSale, TIMEOUT, id_of};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refunds_and_disputes_bring_orders_back_from_the_archive() {
    let mut sale = BackdatedSale::prepare(ClusterSettings::with_payment_provider());
    let provider = PaymentProviderSimulator::start(&sale.cluster, "").await;
    sale.cluster.start_all().await;
    sale.put_product("shoe", json!({ "payment": "provider" })).await;
    let [refunded, refunded_in_dashboard, disputed, _untouched] =
        futures_util::future::join_all(["ann", "bob", "cy", "dee"].map(|buyer| buy_with_card(&sale, buyer)))
            .await
            .try_into()
            .unwrap_or_else(|_| panic!("four orders"));
    sale.archive_and_advance_clocks(&["shoe"], 4).await;
    sale.cluster.run_cli(&NODE_IDS, "reconcile --config cluster.toml").await.assert_success();

    // Refunding an archived order must succeed on the first request, unless the leader changes meanwhile.
    let term = wait_for_write_through_node_2(&sale).await;
    let request = cluster::refund_request(&refunded.id, "late", json!({ "amount": 300 }));
    let mut refund = sale.cluster.api.client.send(2, &request).await.expect("a response");
    if !refund.is_success() {
        assert_ne!(wait_for_write_through_node_2(&sale).await, term, "{refund:?}");
        refund = sale.send(&request).await;
    }
    assert_eq!(
        id_of(&sale.send_expecting_success(&request).await),
        refund.str_field("id"),
        "a retry returns the same refund"
    );
    let stripe_dashboard = ProviderApi::new(&sale.cluster);
    stripe_dashboard.refund(&provider.intent(&refunded_in_dashboard.payment_id), Some(400)).await.assert_ok();
    stripe_dashboard.open_dispute(&provider.intent(&disputed.payment_id)).await.assert_ok();

    for (order, json_pointer, expected) in [
        (refunded, "/refunded_amount", json!(300)),
        (refunded_in_dashboard, "/refunded_amount", json!(400)),
        (disputed, "/dispute/open", json!(true)),
    ] {
        wait_for_field(&sale, &format!("/v1/orders/{}", order.id), json_pointer, expected).await;
    }
    sale.wait_for_metric("flashsale_archive_orders", 1).await;
    assert_eq!(sale.all_orders(3).await.len(), 4);
    sale.assert_clean_audit().await;
    sale.cluster.run_cli(&NODE_IDS, "reconcile --config cluster.toml").await.assert_success();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn archived_sale_keeps_its_report_and_can_be_cancelled() {
    let mut sale = BackdatedSale::prepare(ClusterSettings::with_payment_provider());
    let provider = PaymentProviderSimulator::start(&sale.cluster, "").await;
    sale.cluster.start_all().await;
    sale.put_product("shoe", json!({ "payment": "provider" })).await;
    let orders =
        futures_util::future::join_all(["ann", "bob"].map(|buyer| buy_with_card(&sale, buyer))).await;
    let edit = format!("order edit {} --set city=Bonn", orders[0].id);
    sale.cluster.run_cli(&NODE_IDS, &edit).await.assert_success();
    let report = sale.get("/v1/groups/shoe/report").await;
    assert_eq!(report["funnel"]["ordered"], 2);
    sale.archive_and_advance_clocks(&["shoe"], 2).await;
    assert_eq!(sale.get("/v1/groups/shoe/report").await, report);
    let shown = sale.cluster.run_cli(&NODE_IDS, &format!("order show {}", orders[0].id)).await;
    assert!(shown.stdout.contains("changed city"), "{shown:?}");

    let preview = sale.cluster.run_cli(&NODE_IDS, "sale cancel shoe").await;
    preview.assert_fails(2, "--yes");
    assert!(preview.stdout.contains("0 holds and 2 orders, with"), "{preview:?}");
    let output = sale.cluster.run_cli(&NODE_IDS, "sale cancel shoe --yes").await;
    assert!(output.status == 0 && output.stdout.contains("finished: 2 of 2 orders refunded"), "{output:?}");
    assert!(
        provider.ledger().iter().all(|intent| (intent.refund_count, intent.net_captured_amount()) == (1, 0))
    );
    sale.assert_clean_audit().await;
}

/// Returns a term of the shard of `shoe` that began before a successful keyed write through node 2. A new leader
/// rejects keyed requests that are dated before its term.
async fn wait_for_write_through_node_2(sale: &BackdatedSale) -> u64 {
    let mut ids = std::iter::repeat_with(|| uuid::Uuid::new_v4().to_string());
    let neighbor = ids.find(|id| shard_of(id) == shard_of("shoe")).expect("the ids are endless");
    sale.put_product(&neighbor, json!({})).await;
    wait_until_some("a keyed write succeeds", TIMEOUT, async || {
        let term = sale.cluster.shard_state(2, "shoe").await.term;
        let request =
            ReservationRequest::new(&neighbor, uuid::Uuid::new_v4().to_string(), "key").to_api_request();
        sale.cluster.api.client.send(2, &request).await.ok()?.is_success().then_some(term)
    })
    .await
}

async fn buy_with_card(sale: &BackdatedSale, buyer: &str) -> Order {
    let body = json!({ "quantity": 1, "payment_method": TestCard::GOOD.payment_method });
    let reservation = sale
        .send_expecting_success(
            &ApiRequest::post("/v1/products/shoe/purchases").buyer(buyer).idempotency_key("buy").body(body),
        )
        .await;
    let paid_reservation =
        wait_for_field(sale, &format!("/v1/reservations/{}", id_of(&reservation)), "/status", json!("paid"))
            .await;
    let path = format!(
        "/v1/orders/{}",
        paid_reservation["order_id"].as_str().expect("a paid reservation has an order")
    );
    Order::from_json(&wait_for_field(sale, &path, "/capture", json!("captured")).await)
}

/// Waits until `json_pointer` of the object at `path` is `expected`, and returns the object.
async fn wait_for_field(sale: &BackdatedSale, path: &str, json_pointer: &str, expected: Value) -> Value {
    wait_until_some(&format!("{json_pointer} of {path} is {expected}"), TIMEOUT, || async {
        Some(sale.get(path).await).filter(|object| object.pointer(json_pointer) == Some(&expected))
    })
    .await
}
