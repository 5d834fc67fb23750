//! Tests changes to orders while webhooks are lost and leaders are killed. Buyers edit and pay for their
//! holds. The orders are then refunded, disputed and returned. In the end, every order must match the payment
//! provider's ledger, and the stock must add up.
//!
//! Each round runs new checkouts, changes the orders of the previous round, and kills one shard's leader.
//! `FLASHSALE_PAYMENTS` sets the number of checkouts.

mod actions;
mod verification;

use std::time::{Duration, Instant};

use cluster::invariants::check_settled_payments;
use cluster::{
    AvailabilityProbe, CheckoutClient, Cluster, ClusterSettings, KillCycle, KillTarget, MachineShare,
    NODE_IDS, PaymentProviderSimulator, Product, ProviderApi, StockSampler, TestRng, env_number,
    wait_until_empty,
};
use futures_util::future::join_all;
use serde_json::json;

use self::actions::{OrderWorkload, PaidOrder, QUANTITY_MAX};
use self::verification::ActionCoverage;
use super::combined_faults::DEFAULT_PAYMENT_COUNT;
use super::scenario_coverage::PAYMENTS_PER_KILL_CYCLE;

/// Time allowed for orders to match the ledger after the last change. It is long because a new leader
/// reprocesses the last ten minutes of provider events, and the provider's rate limits slow that down.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(180);
/// For one in this many payment intents, all webhooks are lost, so only polling can find the intent's
/// changes.
const DROP_WEBHOOKS_EVERY_NTH_INTENT: u64 = 3;

/// Faults as (kind, options, probability). The endpoints that the test itself calls are delayed but never
/// made to fail, because the test does not retry. Those calls imitate staff who use the provider's dashboard.
const PROVIDER_FAULTS: [(&str, &str, f64); 15] = [
    ("webhook_drop", "", 0.3),
    ("webhook_duplicate", "", 0.2),
    ("webhook_delay", "seconds = 2", 0.2),
    ("refund_pends", "seconds = 2", 0.1),
    ("refund_pends_then_fails", "seconds = 2", 0.05),
    ("refund_fails", "seconds = 2", 0.05),
    ("delay_before", "step = \"refund\"\nmilliseconds = 400", 0.2),
    ("delay_after", "step = \"refund\"\nmilliseconds = 400", 0.2),
    ("delay_after", "step = \"list_refunds\"\nmilliseconds = 400", 0.2),
    ("reset_before", "step = \"list_refunds\"", 0.03),
    ("error_before", "step = \"retrieve\"", 0.02),
    ("reset_after", "step = \"create\"", 0.03),
    ("reset_after", "step = \"confirm\"", 0.03),
    ("reset_after", "step = \"capture\"", 0.03),
    ("reset_after", "step = \"cancel\"", 0.03),
];

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by .ci/slow-tests"]
async fn changed_orders_match_provider_after_lost_webhooks_and_kills() {
    let payment_count = env_number("FLASHSALE_PAYMENTS").unwrap_or(DEFAULT_PAYMENT_COUNT);
    let settings = ClusterSettings {
        payment_event_poll_interval: Some("1s"),
        machine_share: MachineShare::Half,
        ..ClusterSettings::with_payment_provider()
    };
    let mut cluster = Cluster::prepare(settings);
    let provider = PaymentProviderSimulator::start(&cluster, &fault_script()).await;
    cluster.start_all().await;
    let started_at = Instant::now();
    let (products, stock_samplers) = create_products(&cluster, payment_count as u64 * QUANTITY_MAX).await;
    let workload = OrderWorkload {
        api: cluster.api.clone(),
        checkout: CheckoutClient::new(&cluster),
        provider_dashboard: ProviderApi::new(&cluster),
        provider: &provider,
        products: &products,
        seed: cluster.seed,
        coverage: ActionCoverage::default(),
    };
    let paid_orders = run_rounds(&mut cluster, &workload, payment_count).await;
    cluster.wait_until_ready().await;

    wait_until_empty("every order matches the ledger", SETTLE_TIMEOUT, || {
        verification::list_unsettled(&workload)
    })
    .await;
    join_all(stock_samplers.into_iter().map(StockSampler::stop_and_check)).await;
    let checkout_records = verification::check_paid_orders(&workload, &paid_orders).await;
    let product_ids: Vec<&str> = products.iter().map(String::as_str).collect();
    check_settled_payments(&cluster, &provider, &product_ids, &checkout_records).await;
    verification::check_alarms(&workload).await;
    let reconcile_output = cluster.run_cli(&NODE_IDS, "reconcile --config cluster.toml").await;
    reconcile_output.assert_success();
    assert!(
        reconcile_output.stdout.starts_with(&format!("no differences: {payment_count} orders")),
        "{reconcile_output:?}"
    );

    let fault_counts = provider.fault_counts();
    workload.coverage.add("lost webhooks", fault_counts[0] + fault_counts[1]);
    workload.coverage.add("repeated webhooks", fault_counts[2]);
    workload.coverage.add("late webhooks", fault_counts[3]);
    let (seed, elapsed) = (cluster.seed, started_at.elapsed());
    eprintln!("seed {seed}, {elapsed:.1?}, {}{:#?}", reconcile_output.stdout, workload.coverage.counts());
    workload.coverage.assert_complete();
}

fn fault_script() -> String {
    let dropped_webhooks_fault =
        format!("[[fault]]\nkind = \"webhook_drop\"\nevery_order = {DROP_WEBHOOKS_EVERY_NTH_INTENT}\n");
    let random_faults = PROVIDER_FAULTS.map(|(kind, options, probability)| {
        format!("[[fault]]\nkind = \"{kind}\"\nprobability = {probability}\n{options}\n")
    });
    dropped_webhooks_fault + &random_faults.concat()
}

/// Creates a product on each shard, in shard order, and starts sampling its stock.
async fn create_products(cluster: &Cluster, stock: u64) -> (Vec<String>, Vec<StockSampler>) {
    let (mut ids, mut stock_samplers) = (Vec::new(), Vec::new());
    for shard in 0..3 {
        let product = Product::on_shard(shard, "coat", stock).with_provider_payment();
        let fields = json!({ "buyer_can_edit": true, "max_per_buyer": QUANTITY_MAX });
        let created = cluster.api.put_product_with_fields(&product, fields).await;
        assert!(created.is_success(), "{created:?}");
        ids.push(product.id.clone());
        stock_samplers.push(StockSampler::start(&cluster.api, stock, move || product.id.clone()));
    }
    (ids, stock_samplers)
}

async fn run_rounds(
    cluster: &mut Cluster,
    workload: &OrderWorkload<'_>,
    payment_count: usize,
) -> Vec<PaidOrder> {
    let mut probe = AvailabilityProbe::start(cluster).await;
    let mut rng = TestRng::new(cluster.seed, u64::MAX);
    let (mut finished_orders, mut orders_to_change) = (Vec::new(), Vec::new());
    for round in 0..=payment_count.div_ceil(PAYMENTS_PER_KILL_CYCLE) {
        let checkout_numbers = (round * PAYMENTS_PER_KILL_CYCLE..payment_count).take(PAYMENTS_PER_KILL_CYCLE);
        // Selects the shard whose leader is killed. Adding 2 selects shard 0 in round 1, the first round that
        // changes orders. That matters because the leader of shard 0 polls the provider for those changes.
        let shard = (round + 2) % workload.products.len();
        // Read the ledger once, before the kill. Reading it is slow and would delay `probe`, which measures
        // how soon the cluster recovers.
        let ledger = workload.provider.ledger();
        let changes = std::mem::take(&mut orders_to_change).into_iter().map(|paid_order: PaidOrder| {
            let intent = ledger.iter().find(|intent| intent.id == paid_order.payment_id);
            workload.change_order(paid_order, intent.expect("an order has an intent"))
        });
        let (new_orders, changed_orders, kill_cycle) = tokio::join!(
            join_all(checkout_numbers.map(|number| workload.check_out(number))),
            join_all(changes),
            Box::pin(KillCycle::run(
                cluster,
                &mut probe,
                &mut rng,
                &workload.products[shard],
                KillTarget::Leader
            )),
        );
        cluster.timeline.record(format!("round {round}: {kill_cycle:?}"));
        workload.coverage.add("leader kills", u64::from(kill_cycle.killed_leader));
        workload.coverage.add("kills of the polling leader", u64::from(shard == 0));
        finished_orders.extend(changed_orders);
        orders_to_change = new_orders;
    }
    finished_orders
}
