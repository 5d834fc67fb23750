//! Checks that the metrics after a sale match `docs/metrics.md` and have the correct values.

use std::time::Duration;

use reqwest::Method;
use serde_json::json;

use crate::exposition::{self, Metric};
use crate::reference;
use cluster::{
    ADMIN, Bank, Card, Cluster, Customer, Errand, PRICE, Product, Settings, Till, until, until_some,
};

const PRODUCT: &str = "shoe";
const STOCK: u64 = 20;
/// Numbers of buyers that pay and that only reserve.
const PAYING: usize = 6;
const IDLE: usize = 3;
/// A webhook URL with no listener.
const NOBODY: &str = "http://127.0.0.1:9/";
const SOON: Duration = Duration::from_secs(30);

type Metrics = std::collections::BTreeMap<String, Metric>;

async fn metrics(cluster: &Cluster) -> Metrics {
    let mut texts = Vec::new();
    for node in cluster.up() {
        let errand = Errand::new(Method::GET, "/metrics").token(ADMIN);
        texts.push(cluster.api.door.text(node, &errand).await.expect("node responds"));
    }
    exposition::read(&texts)
}

/// Runs a sale in which some buyers pay (one after a declined card) and some only reserve, then partially
/// refunds one order.
async fn sell(cluster: &Cluster) {
    cluster.api.put(&Product::new(PRODUCT, STOCK).paid_at_the_bank()).await;
    let cards: &[Card] = &[Card::EMPTY, Card::GOOD];
    let customers =
        (0..PAYING).map(|number| Customer::new(PRODUCT, number, &cards[usize::from(number > 0)..]));
    let deals = Till::open(cluster).serve_all(customers.collect(), 2).await;
    assert_eq!(deals.len(), PAYING);
    for number in 0..IDLE {
        let buyer = Customer::new(PRODUCT, PAYING + number, &[]);
        let held = cluster.api.settle(1, &buyer.attempt()).await.answer.expect("definite response");
        assert_eq!(held.status, 201, "{held:?}");
    }
    let captured = until_some("an order is captured", SOON, async || {
        let orders = Errand::new(Method::GET, format!("/v1/products/{PRODUCT}/orders")).token(ADMIN);
        let orders = cluster.api.door.send(1, &orders).await.ok()?.body["data"].clone();
        let mut orders = orders.as_array()?.iter();
        orders.find(|order| order["capture"] == "captured")?["id"].as_str().map(str::to_owned)
    })
    .await;
    let refund =
        Errand::new(Method::POST, format!("/v1/orders/{captured}/refunds")).token(ADMIN).key("refund");
    let refund = refund.body(json!({ "amount": 1, "restock": false }));
    let refunded = cluster.api.settle(2, &refund).await.answer.expect("definite response");
    assert_eq!(refunded.status, 202, "{refunded:?}");
}

#[tokio::test]
async fn every_metric_stands_in_the_reference_and_tells_the_truth() {
    let mut cluster =
        Cluster::prepare(Settings { tls: true, webhook: Some(NOBODY.to_owned()), ..Settings::banked() });
    let _bank = Bank::open(&cluster, "").await;
    cluster.begin().await;
    sell(&cluster).await;
    let refunds = async || metrics(&cluster).await["flashsale_refunds_minor_units"].sum(&[]);
    until("the refund is counted", SOON, async || refunds().await == 1.0).await;

    let metrics = metrics(&cluster).await;
    is_as_the_reference_says(&metrics);
    is_true(&metrics);
}

/// Asserts that every exported metric is documented and every documented metric is exported.
fn is_as_the_reference_says(metrics: &Metrics) {
    let rows = reference::rows();
    let names = |names: Vec<&String>| names.into_iter().cloned().collect::<Vec<_>>();
    assert_eq!(names(metrics.keys().collect()), names(rows.keys().collect()));
    for (name, row) in rows {
        let metric = &metrics[&name];
        assert_eq!(metric.kind, row.kind, "{name}");
        assert!(!metric.samples.is_empty(), "{name} has no series");
        assert_eq!(
            metric.labels.keys().collect::<Vec<_>>(),
            row.labels.keys().collect::<Vec<_>>(),
            "the labels of {name}"
        );
        for (label, values) in row.labels {
            let unknown = |values| metric.labels[&label].difference(&values).cloned().collect::<Vec<_>>();
            assert_eq!(values.map(unknown).unwrap_or_default(), Vec::<String>::new(), "{label} of {name}");
        }
    }
}

/// Checks the metrics whose values the sale determines.
fn is_true(metrics: &Metrics) {
    let told = |name: &str, labels: &[(&str, &str)]| metrics[name].sum(labels);
    let (paid, held) = (PAYING as f64, IDLE as f64);
    let product = ("product", PRODUCT);
    assert_eq!(told("flashsale_attempts_total", &[("outcome", "granted")]), paid + held);
    let units = |state| told("flashsale_stock_units", &[product, ("state", state)]);
    assert_eq!(["available", "held", "sold"].map(units), [STOCK as f64 - paid - held, held, paid]);
    let reservations = |status| told("flashsale_reservations", &[product, ("status", status)]);
    assert_eq!(["held", "paying", "paid"].map(reservations), [held, 0.0, paid]);
    assert_eq!(told("flashsale_orders", &[("status", "partially_refunded")]), 1.0);
    assert_eq!(told("flashsale_orders", &[product]), paid);
    assert_eq!(told("flashsale_revenue_minor_units", &[product, ("currency", "usd")]), paid * PRICE as f64);
    let shards = metrics["flashsale_raft_is_leader"].labels["shard"].len();
    assert_eq!(told("flashsale_raft_is_leader", &[]), shards as f64, "one leader for each shard");
    let confirmed =
        |result| told("flashsale_payment_calls_total", &[("endpoint", "confirm_intent"), ("result", result)]);
    assert_eq!((confirmed("done"), confirmed("declined")), (paid, 1.0));
    for stage in ["gateway", "queue", "commit", "apply"] {
        let count = told("flashsale_stage_duration_seconds", &[("stage", stage)]);
        assert!(count >= paid + held, "{stage}: {count}");
    }
}
