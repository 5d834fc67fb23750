//! Cancels a sale while buyers still pay, leaders are killed and the provider fails.

use std::collections::BTreeMap;
use std::fs;
use std::time::{Duration, Instant};

use cluster::invariants::{check_cluster_state, order_charges};
use cluster::{
    Api, ApiRequest, AvailabilityProbe, Cluster, ClusterSettings, KillCycle, KillTarget, MachineShare,
    NODE_IDS, Order, PaymentProviderSimulator, Product, ProviderApi, ReservationRequest, TestCard, TestRng,
    if_short_run_else, let_time_pass, list_orders, pay_request, refund_request, shard_of, wait_until_empty,
    wait_until_some,
};
use futures_util::{StreamExt, stream};
use serde_json::{Value, json};

pub(super) const PRODUCT: &str = "gig.seat";
const CANCELLATION: &str = "/v1/groups/gig/cancellation";
pub(super) const TIMEOUT: Duration = Duration::from_secs(240);
/// The interval between checks that read every order.
pub(super) const CHECK_INTERVAL: Duration = Duration::from_millis(300);

/// Faults as (kind, options, probability). The test's own calls to the provider are not affected.
const PROVIDER_FAULTS: [(&str, &str, f64); 9] = [
    ("webhook_drop", "", 0.2),
    ("webhook_duplicate", "", 0.2),
    ("refund_pends", "seconds = 2", 0.1),
    ("refund_pends_then_fails", "seconds = 2", 0.05),
    ("refund_fails", "seconds = 2", 0.05),
    ("delay_after", "step = \"refund\"\nmilliseconds = 400", 0.2),
    ("reset_before", "step = \"refund\"", 0.05),
    ("reset_after", "step = \"refund\"", 0.05),
    ("reset_after", "step = \"cancel\"", 0.1),
];

pub(super) async fn admin(api: &Api, request: ApiRequest) -> Value {
    let response = api.call(1, &request.with_admin_token()).await;
    assert!(response.is_success(), "{response:?}");
    response.body
}

pub(super) async fn start_with_refund_faults() -> (Cluster, PaymentProviderSimulator) {
    let mut cluster = Cluster::prepare(ClusterSettings {
        payment_event_poll_interval: Some("1s"),
        machine_share: MachineShare::Half,
        ..ClusterSettings::with_payment_provider()
    });
    let faults = PROVIDER_FAULTS.map(|(kind, options, probability)| {
        format!("[[fault]]\nkind = \"{kind}\"\nprobability = {probability}\n{options}\n")
    });
    let provider = PaymentProviderSimulator::start(&cluster, &faults.concat()).await;
    cluster.start_all().await;
    (cluster, provider)
}

async fn purchase(api: &Api, product: &str, buyer: String, card: TestCard) -> Value {
    let body =
        json!({ "quantity": 1, "payment_method": card.payment_method, "return_url": "https://shop.example" });
    let request = ApiRequest::post(format!("/v1/products/{product}/purchases"));
    api.call(1, &request.buyer(buyer).idempotency_key("buy").body(body)).await.body
}

pub(super) async fn wait_for_captured_orders(api: &Api, count: usize) -> Vec<Order> {
    wait_until_some("every order is captured", TIMEOUT, async || {
        let_time_pass(CHECK_INTERVAL).await;
        let orders = list_orders(api, 1, PRODUCT).await?;
        (orders.iter().filter(|order| order.capture_status == "captured").count() == count).then_some(orders)
    })
    .await
}

/// Waits until nothing can change by itself, and returns the reason for each listed order.
async fn wait_until_finished(
    cluster: &Cluster,
    provider: &PaymentProviderSimulator,
) -> BTreeMap<String, String> {
    // While a late event syncs an order whose refund failed, the order is off the list and the status is `running`.
    wait_until_some("the list is complete", TIMEOUT, async || {
        wait_for_ledger(&cluster.api, provider).await;
        let reasons = list_reasons(&cluster.api).await;
        let progress = admin(&cluster.api, ApiRequest::get(CANCELLATION)).await;
        (progress["status"] == "finished" && progress["needs_attention"] == reasons.len()).then_some(reasons)
    })
    .await
}

async fn wait_for_ledger(api: &Api, provider: &PaymentProviderSimulator) {
    wait_until_empty("the cancellation matches the ledger", TIMEOUT, async || {
        let_time_pass(CHECK_INTERVAL).await;
        let (progress, ledger) = (admin(api, ApiRequest::get(CANCELLATION)).await, provider.ledger());
        let is_changing = ledger.iter().any(|intent| !intent.refund_transition_times.is_empty());
        if progress["status"] != "finished"
            || is_changing
            || api.payment_task_count(&NODE_IDS).await != Some(0)
        {
            return vec![progress.to_string()];
        }
        let orders = list_orders(api, 1, PRODUCT).await;
        orders.map_or(vec!["no list".to_owned()], |orders| order_charges::violations(&ledger, &orders))
    })
    .await;
}

async fn list_reasons(api: &Api) -> BTreeMap<String, String> {
    let (mut reasons, mut after) = (BTreeMap::new(), String::new());
    loop {
        let page = admin(api, ApiRequest::get(format!("{CANCELLATION}/orders?limit=7{after}"))).await;
        let text = |value: &Value| value.as_str().expect("a string").to_owned();
        let listed = page["data"].as_array().expect("a list").iter();
        reasons.extend(listed.map(|it| (text(&it["order"]["payment_id"]), text(&it["reason"]))));
        let Some(cursor) = page["next_cursor"].as_str() else { return reasons };
        after = format!("&after={cursor}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by .ci/slow-tests"]
async fn cancelled_sale_refunds_or_lists_every_payment_despite_kills_and_faults() {
    let paid_count = if_short_run_else(250, 1_000);
    let (mut cluster, provider) = start_with_refund_faults().await;
    let (api, dashboard) = (&cluster.api.clone(), ProviderApi::new(&cluster));
    api.put_product(&Product::new(PRODUCT, 2_000).with_provider_payment().with_hold_seconds(3_600)).await;
    let buy_all = |prefix: &'static str, count: usize, card| {
        stream::iter(0..count)
            .map(move |number| purchase(api, PRODUCT, format!("{prefix}-{number}"), card))
            .buffered(16)
    };
    buy_all("paid", paid_count, TestCard::GOOD).count().await;
    let orders = wait_for_captured_orders(api, paid_count).await;

    let ledger = provider.ledger();
    let intent_of =
        |order: &Order| ledger.iter().find(|intent| intent.id == order.payment_id).expect("an intent");
    let disputed = Vec::from_iter(orders.iter().skip(1).step_by(25));
    for order in &disputed {
        dashboard.open_dispute(intent_of(order)).await.assert_ok();
    }
    for order in orders.iter().step_by(10) {
        admin(api, refund_request(&order.id, "part", json!({ "amount": 300 }))).await;
    }
    buy_all("authenticating", 10, TestCard::AUTH_ABANDONED).count().await;
    let hold = api.call(1, &ReservationRequest::new(PRODUCT, "holder", "hold").to_api_request()).await;
    cluster.run_cli(&NODE_IDS, "sale cancel gig").await.assert_fails(2, "--yes");

    let (mut probe, mut rng) =
        (AvailabilityProbe::start(&cluster).await, TestRng::new(cluster.seed, u64::MAX));
    // These payments are at every stage when the sale is cancelled.
    buy_all("late", 40, TestCard::GOOD).count().await;
    admin(api, ApiRequest::post(CANCELLATION)).await;
    let late_payment = api.call(2, &pay_request(hold.str_field("id"), "holder", "pay", "pm_card_visa")).await;
    assert_eq!(late_payment.status, 409, "{late_payment:?}");
    let mut kill_count = 0;
    while kill_count < 5 && admin(api, ApiRequest::get(CANCELLATION)).await["status"] == "running" {
        Box::pin(KillCycle::run(&mut cluster, &mut probe, &mut rng, PRODUCT, KillTarget::Leader)).await;
        kill_count += 1;
    }
    assert!(kill_count > 0);
    cluster.wait_until_ready().await;

    let mut listed = wait_until_finished(&cluster, &provider).await;
    let failed_count = listed.values().filter(|reason| *reason == "refund_failed").count();
    assert!(failed_count > 0 && listed.len() == failed_count + disputed.len(), "{listed:?}");
    for intent in provider.ledger() {
        let is_refunded = intent.refunded_amount == intent.captured_amount && !intent.is_uncaptured();
        assert_ne!(is_refunded, listed.contains_key(&intent.id), "{intent:?}");
        // Only the operator's partial refund comes on top of the cancellation's one.
        let is_partly_refunded = orders.iter().step_by(10).any(|order| order.payment_id == intent.id);
        assert!(intent.refund_count <= 1 + usize::from(is_partly_refunded), "{intent:?}");
    }
    eprintln!("{kill_count} kills, {failed_count} failed refunds, faults: {:?}", provider.fault_counts());

    cluster.run_cli(&NODE_IDS, "sale cancel gig --yes").await.assert_fails(1, "need your attention");
    assert_eq!(wait_until_finished(&cluster, &provider).await, listed, "a repeat retries nothing");
    while listed.len() > disputed.len() {
        cluster
            .run_cli(&NODE_IDS, "sale cancel gig --yes --retry-failed --no-wait")
            .await
            .assert_fails(1, "need your attention");
        listed = wait_until_finished(&cluster, &provider).await;
    }
    assert!(disputed.iter().all(|order| listed[&order.payment_id] == "disputed"), "{listed:?}");
    provider.assert_no_violations(&provider.violations());
    check_cluster_state(&cluster, &[]).await;
    let report = cluster.run_cli(&NODE_IDS, "reconcile --config cluster.toml").await;
    assert!(report.status == 0 && report.stdout.starts_with("no differences"), "{report:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by .ci/slow-tests"]
async fn refunds_keep_to_the_rate_limit_and_wait_behind_a_live_payment() {
    const ORDERS: usize = 100;
    const RATE: u32 = 4;
    let mut cluster = Cluster::prepare(ClusterSettings::with_payment_provider());
    let provider = PaymentProviderSimulator::start(&cluster, "").await;

    // The limit applies per account and node, so both sales use one account and one shard.
    let config = fs::read_to_string(cluster.config_path()).expect("a file");
    let config = config.replace("[[payment.account]]", "[[payment.account]]\nretired = true");
    let config = config.replacen("retired = true", "retired = false", 1);
    fs::write(cluster.config_path(), &config).expect("file is written");
    cluster.start_all().await;

    let api = &cluster.api.clone();
    let live = Product::on_shard(shard_of(PRODUCT), "live", 1).with_provider_payment();
    api.put_product(&live).await;
    api.put_product(&Product::new(PRODUCT, 2_000).with_provider_payment()).await;
    let purchases =
        (0..ORDERS).map(|number| purchase(api, PRODUCT, format!("paid-{number}"), TestCard::GOOD));
    stream::iter(purchases).buffered(16).count().await;
    wait_for_captured_orders(api, ORDERS).await;

    cluster.kill(&NODE_IDS);
    let config = config.replace("requests_per_second = 100", &format!("requests_per_second = {RATE}"));
    fs::write(cluster.config_path(), config).expect("file is written");
    cluster.start_all().await;

    let started_at = Instant::now();
    admin(api, ApiRequest::post(CANCELLATION)).await;
    let refund_count = || provider.ledger().iter().map(|intent| intent.refund_count).sum::<usize>();
    wait_until_some("the refunds are under way", TIMEOUT, async || (refund_count() >= 10).then_some(()))
        .await;

    purchase(api, &live.id, "buyer".to_owned(), TestCard::GOOD).await;
    wait_until_some("the live payment has an order", TIMEOUT, async || {
        list_orders(api, 1, &live.id).await?.pop()
    })
    .await;
    let count = u32::try_from(refund_count()).expect("a small number");
    assert!(count as usize * 2 < ORDERS, "the payment waited for {count} refunds");
    assert!(
        f64::from(count) <= (started_at.elapsed().as_secs_f64() + 1.0) * f64::from(RATE),
        "{count} refunds"
    );
}
