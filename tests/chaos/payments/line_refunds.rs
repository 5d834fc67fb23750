//! Refunds lines of carts while leaders are killed and the provider fails.

use std::collections::BTreeMap;

use cluster::invariants::{check_cluster_state, order_charges};
use cluster::{
    Api, ApiRequest, AvailabilityProbe, KillCycle, KillTarget, NODE_IDS, Order, Product, TestRng,
    if_short_run_else, let_time_pass, list_orders, pay_request, refund_request, wait_until_empty,
};
use futures_util::{StreamExt, stream};
use serde_json::{Value, json};

use super::sale_cancellation::{
    CHECK_INTERVAL, PRODUCT, TIMEOUT, admin, start_with_refund_faults, wait_for_captured_orders,
};

/// Each cart has two units of each of these products, at these prices before a tax of 25%.
const PRICES: [(&str, u64); 3] = [(PRODUCT, 4_000), ("gig.child", 1_200), ("gig.infant", 0)];

async fn buy(api: &Api, buyer: String) {
    let lines = PRICES.map(|(id, _)| json!({ "product_id": id, "quantity": 2 }));
    let request = ApiRequest::post("/v1/groups/gig/reservations").buyer(&buyer).idempotency_key("cart");
    let cart = api.call(1, &request.body(json!({ "lines": lines, "metadata": { "country": "DE" } }))).await;
    assert!(
        api.call(2, &pay_request(cart.str_field("id"), &buyer, "pay", "pm_card_visa")).await.is_success()
    );
}

/// Refunds one unit of `product` in every order, and restocks every other one.
async fn refund_units(api: &Api, orders: &[Order], round: usize, (product, price): (&str, u64)) {
    let refund = async |(number, order): (usize, &Order)| {
        // Spreads the refunds over the kill.
        let_time_pass(CHECK_INTERVAL).await;
        let body = json!({ "lines": [{ "product_id": product, "quantity": 1 }], "restock": number % 2 == 0 });
        let refund = admin(api, refund_request(&order.id, &round.to_string(), body)).await;
        assert_eq!(refund["amount"], price * 5 / 4);
    };
    stream::iter(orders.iter().enumerate()).for_each_concurrent(4, refund).await;
}

fn number(value: &Value) -> u64 {
    value.as_u64().expect("a number")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by .ci/slow-tests"]
async fn ledger_report_and_export_agree_on_refunded_lines() {
    let order_count = if_short_run_else(60, 400);
    let (mut cluster, provider) = start_with_refund_faults().await;
    let api = &cluster.api.clone();
    for (id, amount) in PRICES {
        let payment = if amount == 0 { "none" } else { "provider" };
        let fields = json!({ "price": { "amount": amount, "currency": "usd" }, "payment": payment, "max_per_buyer": 2 });
        assert!(
            api.put_product_with_fields(&Product::new(id, 1_000).with_hold_seconds(3_600), fields)
                .await
                .is_success()
        );
    }
    let settings = "group set gig --carts --shipping DE=400 --tax DE=25 --tax-included false";
    cluster.run_cli(&NODE_IDS, settings).await.assert_success();
    stream::iter(0..order_count).for_each_concurrent(16, |buyer| buy(api, buyer.to_string())).await;
    let orders = wait_for_captured_orders(api, order_count).await;

    let mut probe = AvailabilityProbe::start(&cluster).await;
    let mut rng = TestRng::new(cluster.seed, u64::MAX);
    let rounds = [PRICES[1], PRICES[0], PRICES[2], PRICES[1]];
    for (round, line) in rounds.into_iter().enumerate() {
        let kill = KillCycle::run(&mut cluster, &mut probe, &mut rng, PRODUCT, KillTarget::Leader);
        tokio::join!(Box::pin(refund_units(api, &orders, round, line)), Box::pin(kill));
    }
    cluster.wait_until_ready().await;
    wait_until_empty("the orders match the ledger", TIMEOUT, async || {
        let_time_pass(CHECK_INTERVAL).await;
        let is_idle = api.payment_task_count(&NODE_IDS).await == Some(0);
        let ledger = provider.ledger();
        let is_settled = is_idle && ledger.iter().all(|intent| intent.refund_transition_times.is_empty());
        let orders = list_orders(api, 1, PRODUCT).await.filter(|_| is_settled);
        orders.map_or(vec!["not settled".to_owned()], |orders| order_charges::violations(&ledger, &orders))
    })
    .await;

    let mut lines = BTreeMap::new();
    let mut refunded_amount = 0;
    let mut sold_units = 0;
    for (index, Order { id, .. }) in orders.iter().enumerate() {
        let order = admin(api, ApiRequest::get(format!("/v1/orders/{id}"))).await;
        let refunds = admin(api, ApiRequest::get(format!("/v1/orders/{id}/refunds"))).await;
        let refunds = refunds["data"].as_array().expect("a list");
        assert_eq!(refunds.len(), rounds.len(), "{refunds:?}");
        for (line, (product, price)) in PRICES.into_iter().enumerate() {
            let named = refunds.iter().filter(|it| it["lines"][0]["product_id"] == product);
            let refunded = named.clone().filter(|it| it["status"] == "succeeded").count() as u64;
            // A unit stays on sale if the bank returns its refund.
            let restocked = if index % 2 == 0 { refunded..=named.count() as u64 } else { 0..=0 };
            let returned = number(&order["lines"][line]["returned_quantity"]);
            assert!(restocked.contains(&returned), "{order} {refunds:?}");
            lines.insert(format!("{id},{product}"), refunded);
            refunded_amount += refunded * price * 5 / 4;
            sold_units += 2 - returned;
        }
    }
    // Test orders are not on the packing list.
    let export = "order export --group gig --per-line --columns id,product_id,refunded_quantity";
    let list = cluster.run_cli(&NODE_IDS, export).await.stdout.replace('"', "");
    let rows = list.lines().skip(1).filter_map(|row| row.rsplit_once(','));
    assert_eq!(
        lines,
        rows.map(|(line, units)| (line.to_owned(), units.parse().expect("a number"))).collect()
    );

    assert_eq!(
        provider.ledger().iter().map(|intent| intent.refunded_amount.unsigned_abs()).sum::<u64>(),
        refunded_amount
    );
    let report = admin(api, ApiRequest::get("/v1/groups/gig/report")).await;
    let revenue = &report["revenue"][0];
    assert_eq!(
        [&revenue["refunded_amount"], &revenue["refunded_tax_amount"], &report["units_sold"]],
        [refunded_amount, refunded_amount / 5, sold_units]
    );
    provider.assert_no_violations(&provider.violations());
    check_cluster_state(&cluster, &[]).await;
    let report = cluster.run_cli(&NODE_IDS, "reconcile --config cluster.toml").await;
    assert!(report.status == 0 && report.stdout.starts_with("no differences"), "{report:?}");
}
