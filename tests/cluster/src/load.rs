//! Load generator: concurrent buyers that send reservation requests to all nodes until stopped.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::task::JoinHandle;

use crate::api::{self, Api, ReservationRequest};
use crate::attempt_record::{AttemptOutcome, AttemptRecord, HoldState, count_ambiguous, count_granted};
use crate::client::{ApiRequest, ApiResponse};
use crate::invariants::check_all_invariants;
use crate::local_cluster::Cluster;
use crate::product::Product;
use crate::rng::TestRng;
use crate::stock_sampler::StockSampler;
use crate::wait::wait_until;

/// Concurrency and behavior of the simulated buyers.
#[derive(Clone, Copy, Debug)]
pub struct LoadProfile {
    /// Number of concurrent buyers.
    pub buyer_count: u64,
    /// Delay between one buyer finishing and the next starting. Controls the request rate.
    pub pause: Duration,
    /// Request timeout, after which a buyer retries on another node.
    pub timeout: Duration,
    /// Percentage of holds that are cancelled.
    pub cancel_percent: u64,
    /// Percentage of holds that are paid for.
    pub pay_percent: u64,
    /// Whether to create another product when the current one sells out.
    pub replaces_sold_out_product: bool,
}

impl Default for LoadProfile {
    fn default() -> LoadProfile {
        LoadProfile {
            buyer_count: 16,
            pause: Duration::from_millis(20),
            timeout: Duration::from_secs(6),
            cancel_percent: 15,
            pay_percent: 25,
            replaces_sold_out_product: true,
        }
    }
}

/// Timeout for reserving enough units. It is long because a concurrent compilation may slow the machine.
const GRANT_TIMEOUT: Duration = Duration::from_secs(60);
/// Number of `sold_out` refusals to wait for before a sold-out product is replaced, so that refusals are also
/// tested under load.
const REFUSALS_PER_PRODUCT: u64 = 40;

/// A running load generator.
#[derive(Debug)]
pub struct BuyerLoad {
    shared: Arc<LoadState>,
    buyer_tasks: Vec<JoinHandle<()>>,
    sampler: Option<StockSampler>,
}

#[derive(Debug)]
struct LoadState {
    api: Api,
    /// Creates products. Unlike `api`, it has the default request timeout.
    admin_api: Api,
    seed: u64,
    profile: LoadProfile,
    /// The first product, and the template for those that replace it.
    first_product: Product,
    current_product: Mutex<String>,
    /// Number of sold-out products replaced so far. Locked while the next product is created.
    replacement_count: tokio::sync::Mutex<u64>,
    is_stopping: AtomicBool,
    skip_pauses: AtomicBool,
    next_buyer: AtomicU64,
    grant_count: AtomicU64,
    recent_refusals: AtomicU64,
    records: Mutex<Vec<AttemptRecord>>,
}

impl BuyerLoad {
    pub async fn start(cluster: &Cluster, product: Product, profile: LoadProfile) -> BuyerLoad {
        cluster.api.put_product(&product).await;
        let shared = Arc::new(LoadState {
            api: cluster.api.with_timeout(profile.timeout),
            admin_api: cluster.api.clone(),
            seed: cluster.seed,
            profile,
            current_product: Mutex::new(product.id.clone()),
            first_product: product,
            replacement_count: tokio::sync::Mutex::default(),
            is_stopping: AtomicBool::new(false),
            skip_pauses: AtomicBool::new(false),
            next_buyer: AtomicU64::new(0),
            grant_count: AtomicU64::new(0),
            recent_refusals: AtomicU64::new(0),
            records: Mutex::default(),
        });
        let buyers = (0..profile.buyer_count).map(|_| tokio::spawn(Arc::clone(&shared).run_buyers()));
        BuyerLoad { buyer_tasks: buyers.collect(), shared, sampler: None }
    }

    /// Like [`BuyerLoad::start`], but also reads the product's stock counters periodically. Stopping the load
    /// checks those samples.
    pub async fn start_with_stock_sampling(
        cluster: &Cluster,
        product: Product,
        profile: LoadProfile,
    ) -> BuyerLoad {
        let stock = product.stock;
        let load = BuyerLoad::start(cluster, product, profile).await;
        let shared = Arc::clone(&load.shared);
        BuyerLoad {
            sampler: Some(StockSampler::start(&cluster.api, stock, move || shared.current_product())),
            ..load
        }
    }

    /// Waits until buyers have reserved `units` more units.
    pub async fn wait_for_reserved_units(&self, units: u64) {
        self.wait_for_total_reserved_units(self.shared.grant_count.load(Relaxed) + units).await;
    }

    /// Waits until buyers have reserved `units` units in total.
    pub async fn wait_for_total_reserved_units(&self, units: u64) {
        let is_reached = || std::future::ready(self.shared.grant_count.load(Relaxed) >= units);
        wait_until(&format!("{units} units are granted"), GRANT_TIMEOUT, is_reached).await;
    }

    /// Returns whether any request has had an unknown outcome, as an injected fault can cause.
    pub fn had_unknown_outcome(&self) -> bool {
        count_ambiguous(&self.shared.records.lock().expect("lock is not poisoned")) > 0
    }

    /// Removes the delay between buyers.
    pub fn disable_pauses(&self) {
        self.shared.skip_pauses.store(true, Relaxed);
    }

    pub fn current_product(&self) -> String {
        self.shared.current_product()
    }

    /// Stops starting buyers, waits for the active ones to finish, and returns the records of all reservation
    /// requests.
    pub async fn stop(self) -> Vec<AttemptRecord> {
        self.shared.is_stopping.store(true, Relaxed);
        for buyer in self.buyer_tasks {
            buyer.await.expect("buyer task does not panic");
        }
        if let Some(sampler) = self.sampler {
            sampler.stop_and_check().await;
        }
        let records = std::mem::take(&mut *self.shared.records.lock().expect("lock is not poisoned"));
        assert!(count_granted(&records) > 0, "nothing was sold");
        records
    }

    /// Stops the load and runs [`check_all_invariants`] on its records, which it returns.
    pub async fn stop_and_check(self, cluster: &Cluster) -> Vec<AttemptRecord> {
        let records = self.stop().await;
        check_all_invariants(cluster, &records).await;
        records
    }
}

impl LoadState {
    fn current_product(&self) -> String {
        self.current_product.lock().expect("lock is not poisoned").clone()
    }

    async fn run_buyers(self: Arc<LoadState>) {
        while !self.is_stopping.load(Relaxed) {
            let number = self.next_buyer.fetch_add(1, Relaxed);
            let product = self.current_product();
            // Buyer ids are limited to 64 characters.
            let buyer: String = format!("buyer-{number}-of-{product}").chars().take(64).collect();
            let attempt = ReservationRequest::new(&product, buyer, format!("visit-{number}"));
            let mut rng = TestRng::new(self.seed, number);
            let record = run_attempt(&self.api, attempt, self.profile, &mut rng).await;
            self.add_record(record).await;
            if !self.skip_pauses.load(Relaxed) {
                tokio::time::sleep(self.profile.pause).await;
            }
        }
    }

    async fn add_record(&self, record: AttemptRecord) {
        match &record.outcome {
            AttemptOutcome::Granted { .. } => drop(self.grant_count.fetch_add(1, Relaxed)),
            AttemptOutcome::Refused(code) => {
                assert_eq!(code, "sold_out", "unexpected refusal: {record:?}");
                let refused = self.recent_refusals.fetch_add(1, Relaxed) + 1;
                if self.profile.replaces_sold_out_product
                    && refused >= REFUSALS_PER_PRODUCT
                    && record.product == self.current_product()
                {
                    self.replace_sold_out_product(&record.product).await;
                    self.recent_refusals.store(0, Relaxed);
                }
            }
            AttemptOutcome::Unknown => {}
        }
        self.records.lock().expect("lock is not poisoned").push(record);
    }

    /// Puts a new product on sale, unless another buyer has already replaced `sold_out_product`.
    async fn replace_sold_out_product(&self, sold_out_product: &str) {
        let mut replacement_count = self.replacement_count.lock().await;
        if self.current_product() != sold_out_product {
            return;
        }
        *replacement_count += 1;
        let next = Product {
            id: format!("{}-{replacement_count}", self.first_product.id),
            ..self.first_product.clone()
        };
        self.admin_api.put_product(&next).await;
        *self.current_product.lock().expect("lock is not poisoned") = next.id;
    }
}

/// Runs one buyer: reserves a unit, then randomly cancels, pays for or keeps the hold.
pub async fn run_attempt(
    api: &Api,
    attempt: ReservationRequest,
    profile: LoadProfile,
    rng: &mut TestRng,
) -> AttemptRecord {
    let result = api.send_with_retry(rng.pick(&api.client.members()), &attempt.request()).await;
    let mut record = AttemptRecord::new(attempt, &result);
    let roll = rng.below(100);
    let Some(reservation) = record.reservation() else { return record };
    let hold_state = if roll < profile.cancel_percent {
        let response =
            end_hold(api, &api::cancel_request(reservation, &record.buyer), "cancelled", rng).await;
        response.map(|_| HoldState::Cancelled)
    } else if roll < profile.cancel_percent + profile.pay_percent {
        let response = end_hold(api, &api::confirm_request(reservation, &record.buyer), "paid", rng).await;
        response.map(|response| HoldState::Paid { order: response.str_field("order_id").to_owned() })
    } else {
        Some(HoldState::Held)
    };
    record.hold_state = hold_state.unwrap_or(HoldState::Unknown);
    record
}

/// Sends a request that ends a hold, and asserts that the reservation then has `status`. Returns `None` if
/// the retries time out with the outcome still unknown.
async fn end_hold(api: &Api, request: &ApiRequest, status: &str, rng: &mut TestRng) -> Option<ApiResponse> {
    let result = api.send_with_retry(rng.pick(&api.client.members()), request).await;
    let response = result.response.as_ref()?;
    assert_eq!((response.status, response.str_field("status")), (200, status), "{request:?}: {result:?}");
    result.response
}
