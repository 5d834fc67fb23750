//! Tests payments under all faults at once. Calls to the payment provider fail, get lost or stall. Webhooks
//! are dropped, duplicated, late or forged. Buyers are slow or absent, orders are refunded, and nodes are
//! killed. Every payment must settle, and the provider's ledger must show no duplicate, unmatched or late
//! charge.
//!
//! For the long version, run `FLASHSALE_PAYMENTS=1000 FLASHSALE_SEED=7 .ci/extended payments`.
//! It adds buyers that abandon card authentication, and more provider calls that time out.

use std::future::ready;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use cluster::invariants::{check_settled_payments, payment_deadlines, unknown_outcome_violations};
use cluster::{
    AvailabilityProbe, CardPaymentFixture, Cluster, ClusterSettings, Customer, KillCycle, KillTarget,
    MachineShare, NODE_IDS, PRODUCT_ID, PaymentProviderSimulator, Product, StockSampler, TestRng,
    assert_no_violations, env_number, shard_of, wait_until, wait_until_empty,
};
use futures_util::future::join_all;
use tokio::sync::Semaphore;

use super::buyer_generator::{ProductIds, generate_customer};
use super::buyer_session::{BuyerSession, SessionRunner};
use super::forged_webhooks::start_forging_webhooks;
use super::provider_faults::ProviderFaults;
use super::scenario_coverage::{PAYMENTS_PER_KILL_CYCLE, ScenarioCoverage};
use super::settlement::{FinalPaymentState, SettlementReader};

/// Default number of payments, which `FLASHSALE_PAYMENTS` overrides.
pub(super) const DEFAULT_PAYMENT_COUNT: usize = 150;
/// Minimum number of payments in a long run.
const LONG_RUN_PAYMENTS_MIN: usize = 500;
const CONCURRENT_SESSIONS: usize = 32;
/// Minimum number of payments in flight before nodes are killed.
const PAYMENTS_IN_FLIGHT_MIN: u64 = 8;
/// How long a reservation of the test's second product lasts. It is short, so that reservations reach their
/// expiry time during payment.
const SHORT_HOLD_SECONDS: u64 = 5;
/// Time allowed for enough checkouts to complete before the next kill.
const PROGRESS_TIMEOUT: Duration = Duration::from_secs(120);
/// Time allowed for a payment. It covers the server's two-minute limit for paying, plus the time to cancel
/// the payment when the provider's responses are lost.
const PAYMENT_TIMEOUT: Duration = Duration::from_secs(300);
/// Interval at which the server polls succeeded refunds, which can still fail. It is short, so that the
/// server finds such a failure during the test even if the webhook is dropped.
const REFUND_RECHECK_INTERVAL: &str = "5s";
/// Time allowed for everything to settle after the last buyer. Stalled calls time out after 80 seconds, and
/// retry backoff grows to 60 seconds.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(300);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "run by .ci/slow-tests"]
async fn payments_settle_under_combined_faults() {
    let payment_count = env_number("FLASHSALE_PAYMENTS").unwrap_or(DEFAULT_PAYMENT_COUNT);
    let is_long_run = payment_count >= LONG_RUN_PAYMENTS_MIN;
    let fault_script = |seed| ProviderFaults::new(seed, is_long_run).script();
    let settings = ClusterSettings {
        refund_recheck_interval: Some(REFUND_RECHECK_INTERVAL),
        machine_share: MachineShare::Half,
        ..ClusterSettings::with_payment_provider()
    };
    let CardPaymentFixture { mut cluster, payment_simulator, checkout_client, stock_sampler } =
        CardPaymentFixture::start_with(settings, payment_count as u64, fault_script).await;
    let started_at = Instant::now();
    let (provider, provider_faults) =
        (Arc::new(payment_simulator), ProviderFaults::new(cluster.seed, is_long_run));
    let (products, short_hold_stock_sampler) = create_short_hold_product(&cluster, payment_count).await;
    let forger = start_forging_webhooks(&cluster, Arc::clone(&provider));
    let runner = SessionRunner {
        api: cluster.api.clone(),
        checkout_client: checkout_client.with_timeout(PAYMENT_TIMEOUT),
        timeline: cluster.timeline.clone(),
        seed: cluster.seed,
    };
    let customers =
        (0..payment_count).map(|number| generate_customer(cluster.seed, number, &products, is_long_run));
    let customers: Vec<Customer> = customers.collect();
    let completed_checkouts = Arc::new(AtomicU64::new(0));
    let buyers =
        tokio::spawn(run_sessions(runner.clone(), customers.clone(), Arc::clone(&completed_checkouts)));
    let kill_cycles =
        run_kill_cycles(&mut cluster, &runner, &products, payment_count, &completed_checkouts).await;
    let sessions = buyers.await.expect("buyer task does not panic");
    cluster.wait_until_ready().await;
    let forgery_results = forger.stop().await;
    cluster.timeline.record(format!(
        "all buyers finished; provider faults: {:?}",
        provider_faults.fire_counts(&provider)
    ));

    stock_sampler.stop_and_check().await;
    short_hold_stock_sampler.stop_and_check().await;
    let final_state = wait_until_settled(&cluster, &provider, &products, &sessions).await;
    check_settled_payments(
        &cluster,
        &provider,
        &[&products.long_hold, &products.short_hold],
        &final_state.reservation_requests,
    )
    .await;
    check_alarms(&cluster, &final_state).await;
    check_reservation_replays(&cluster, &customers, &final_state).await;
    let coverage = ScenarioCoverage::new(&sessions, &final_state, &kill_cycles, &forgery_results);
    let violations = [
        payment_deadlines::violations(&final_state.timings),
        intent_count_violations(&provider, &provider_faults, &final_state),
        provider_faults.unfired_fault_messages(&provider),
        coverage.missing_scenarios(is_long_run),
        forgery_results.violations,
    ];
    assert_no_violations(&violations.concat());
    let fired = provider_faults
        .fire_counts(&provider)
        .into_iter()
        .filter(|((kind, _), _)| !kind.starts_with("webhook"));
    let fault_count: u64 = fired.map(|(_, times)| times).sum();
    let (elapsed, longest_outage) =
        (started_at.elapsed(), kill_cycles.iter().map(|cycle| cycle.recovery_time).max());
    eprintln!(
        "seed {}, {fault_count} faults in {elapsed:.1?}, longest outage {longest_outage:.1?}: {coverage:?}",
        cluster.seed
    );
}

/// Creates the short-hold product on a different shard from `PRODUCT_ID`, and starts sampling its stock.
async fn create_short_hold_product(cluster: &Cluster, payment_count: usize) -> (ProductIds, StockSampler) {
    let short_hold_shard = (shard_of(PRODUCT_ID) + 1) % 3;
    let short_hold_product = Product::on_shard(short_hold_shard, "dash", payment_count as u64)
        .with_hold_seconds(SHORT_HOLD_SECONDS)
        .with_provider_payment();
    let products = ProductIds { long_hold: PRODUCT_ID.to_owned(), short_hold: short_hold_product.id.clone() };
    cluster.api.put_product(&short_hold_product).await;
    (
        products,
        StockSampler::start(&cluster.api, short_hold_product.stock, move || short_hold_product.id.clone()),
    )
}

/// Runs all customers' sessions, `CONCURRENT_SESSIONS` at a time. A customer who has abandoned a payment and
/// only polls for its result does not count towards that limit.
async fn run_sessions(
    runner: SessionRunner,
    customers: Vec<Customer>,
    completed_checkouts: Arc<AtomicU64>,
) -> Vec<BuyerSession> {
    let semaphore = Arc::new(Semaphore::new(CONCURRENT_SESSIONS));
    let sessions = customers.into_iter().enumerate().map(|(number, customer)| {
        let (runner, semaphore, completed_checkouts) =
            (runner.clone(), Arc::clone(&semaphore), Arc::clone(&completed_checkouts));
        tokio::spawn(async move {
            let permit = semaphore.acquire_owned().await.expect("semaphore is never closed");
            let session = runner.run(&customer, number).await;
            drop(permit);
            completed_checkouts.fetch_add(1, Relaxed);
            runner.poll_if_abandoned(session).await
        })
    });
    let sessions: Vec<_> = sessions.collect();
    join_all(sessions).await.into_iter().map(|session| session.expect("buyer task does not panic")).collect()
}

/// Repeatedly kills and restarts nodes while payments are in flight. Each cycle picks a product at random.
/// Odd cycles kill the leader of that product's shard, and even cycles kill random nodes.
async fn run_kill_cycles(
    cluster: &mut Cluster,
    runner: &SessionRunner,
    products: &ProductIds,
    payment_count: usize,
    completed_checkouts: &AtomicU64,
) -> Vec<KillCycle> {
    let mut availability_probe = AvailabilityProbe::start(cluster).await;
    let mut rng = TestRng::new(cluster.seed, u64::MAX);
    let mut kill_cycles = Vec::new();
    let cycle_count = (payment_count / PAYMENTS_PER_KILL_CYCLE).max(1);
    for number in 1..=cycle_count {
        let completed_min = (payment_count * number / (cycle_count + 2)) as u64;
        wait_until("enough checkouts are complete and others are in flight", PROGRESS_TIMEOUT, || {
            ready(
                completed_checkouts.load(Relaxed) >= completed_min
                    && runner.checkout_client.payments_in_flight() >= PAYMENTS_IN_FLIGHT_MIN,
            )
        })
        .await;
        let product = rng.pick(&[&products.long_hold, &products.short_hold]);
        let target = if number % 2 == 1 { KillTarget::Leader } else { KillTarget::Random };
        let cycle = KillCycle::run(cluster, &mut availability_probe, &mut rng, product, target).await;
        cluster
            .timeline
            .record(format!("{cycle:?}; {} checkouts complete", completed_checkouts.load(Relaxed)));
        kill_cycles.push(cycle);
    }
    kill_cycles
}

/// Waits until all payments have settled, and returns their final state.
async fn wait_until_settled(
    cluster: &Cluster,
    provider: &PaymentProviderSimulator,
    product_ids: &ProductIds,
    sessions: &[BuyerSession],
) -> FinalPaymentState {
    let reservation_attempts: Vec<_> =
        sessions.iter().map(|session| session.checkout_record.clone()).collect();
    provider.assert_no_violations(&unknown_outcome_violations(&reservation_attempts));
    let reader = SettlementReader { api: &cluster.api, provider, product_ids };
    wait_until_empty("all payments have settled", SETTLE_TIMEOUT, || reader.list_unsettled()).await;
    let final_state = reader.final_state(sessions).await;
    provider.assert_no_violations(&final_state.violations);
    final_state
}

/// Checks every node's payment alarm metric. It must count one alarm per failed capture, one per failed refund
/// of a captured payment, and no others.
async fn check_alarms(cluster: &Cluster, final_state: &FinalPaymentState) {
    let mut violations = Vec::new();
    for node in NODE_IDS {
        let expected = [
            ("unsettled", 0),
            ("compensating", 0),
            ("capture_failed", final_state.failed_capture_count as u64),
            ("refund_returned", final_state.failed_refund_count as u64),
        ];
        for (kind, expected) in expected {
            let label = format!("kind=\"{kind}\"");
            let alarms = cluster.api.metric_sum(node, "flashsale_payment_alarms", &label).await;
            if alarms != Some(expected) {
                violations.push(format!(
                    "charges and orders (I5): node {node} has {alarms:?} {kind} alarms, expected {expected}"
                ));
            }
        }
    }
    assert_no_violations(&violations);
}

/// Checks that resending a granted reservation request replays its result.
async fn check_reservation_replays(
    cluster: &Cluster,
    customers: &[Customer],
    final_state: &FinalPaymentState,
) {
    let mut violations = Vec::new();
    for (customer, record) in customers.iter().zip(&final_state.reservation_requests) {
        let Some(reservation) = record.reservation() else { continue };
        let response = cluster.api.call(1, &customer.reservation_request()).await;
        if !(response.is_success()
            && response.is_idempotent_replay
            && response.str_field("id") == reservation)
        {
            violations.push(format!(
                "idempotency (I7): granted as {record:?}, but the resend returned {response:?}"
            ));
        }
    }
    assert_no_violations(&violations);
}

/// Checks that retries created no extra intents. There may be one intent per payment attempt, plus one intent
/// for each create call that took effect but returned an error.
fn intent_count_violations(
    provider: &PaymentProviderSimulator,
    provider_faults: &ProviderFaults,
    final_state: &FinalPaymentState,
) -> Vec<String> {
    let failed_creates = provider_faults.fire_counts(provider)[&("error_after", "create")];
    let intent_count = provider.ledger().len() as u64;
    let is_within_bound = intent_count <= final_state.payment_attempt_count + failed_creates;
    let violation = (!is_within_bound).then(|| {
        format!(
            "single charge (I4): {intent_count} intents for {} payment attempts and {failed_creates} failed creates",
            final_state.payment_attempt_count
        )
    });
    violation.into_iter().collect()
}
