//! Load generator: concurrent buyers that send reservation requests to all nodes until stopped.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::task::JoinHandle;

use crate::api::{self, Api, ReservationRequest};
use crate::client::{ApiRequest, ApiResponse};
use crate::invariants::check_all_invariants;
use crate::local_cluster::Cluster;
use crate::product::Product;
use crate::reservation_attempt::{
    HoldState, ReservationAttempt, ReservationOutcome, count_granted, count_unknown_outcomes,
};
use crate::rng::TestRng;
use crate::stock_sampler::StockSampler;
use crate::wait::wait_until;

/// Concurrency and behavior of the simulated buyers.
#[derive(Clone, Copy, Debug)]
pub struct LoadProfile {
    /// Number of concurrent buyers.
    pub buyer_count: u64,
    /// Delay between one buyer finishing and the next starting. Controls the request rate.
    pub delay_between_buyers: Duration,
    /// Request timeout, after which a buyer retries on another node.
    pub request_timeout: Duration,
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
            delay_between_buyers: Duration::from_millis(20),
            request_timeout: Duration::from_secs(6),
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
    stock_sampler: Option<StockSampler>,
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
    skip_delay_between_buyers: AtomicBool,
    next_buyer_number: AtomicU64,
    grant_count: AtomicU64,
    recent_refusal_count: AtomicU64,
    reservation_attempts: Mutex<Vec<ReservationAttempt>>,
}

impl BuyerLoad {
    pub async fn start(cluster: &Cluster, product: Product, profile: LoadProfile) -> BuyerLoad {
        cluster.api.put_product(&product).await;
        let shared = Arc::new(LoadState {
            api: cluster.api.with_timeout(profile.request_timeout),
            admin_api: cluster.api.clone(),
            seed: cluster.seed,
            profile,
            current_product: Mutex::new(product.id.clone()),
            first_product: product,
            replacement_count: tokio::sync::Mutex::default(),
            is_stopping: AtomicBool::new(false),
            skip_delay_between_buyers: AtomicBool::new(false),
            next_buyer_number: AtomicU64::new(0),
            grant_count: AtomicU64::new(0),
            recent_refusal_count: AtomicU64::new(0),
            reservation_attempts: Mutex::default(),
        });
        let buyers = (0..profile.buyer_count).map(|_| tokio::spawn(Arc::clone(&shared).run_buyers()));
        BuyerLoad { buyer_tasks: buyers.collect(), shared, stock_sampler: None }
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
            stock_sampler: Some(StockSampler::start(&cluster.api, stock, move || shared.current_product())),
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
        count_unknown_outcomes(&self.shared.reservation_attempts.lock().expect("lock is not poisoned")) > 0
    }

    /// Removes the delay between buyers.
    pub fn disable_delay_between_buyers(&self) {
        self.shared.skip_delay_between_buyers.store(true, Relaxed);
    }

    pub fn current_product(&self) -> String {
        self.shared.current_product()
    }

    /// Stops starting buyers, waits for the active ones to finish, and returns the records of all reservation
    /// requests.
    pub async fn stop(self) -> Vec<ReservationAttempt> {
        self.shared.is_stopping.store(true, Relaxed);
        for buyer in self.buyer_tasks {
            buyer.await.expect("buyer task does not panic");
        }
        if let Some(sampler) = self.stock_sampler {
            sampler.stop_and_check().await;
        }
        let records =
            std::mem::take(&mut *self.shared.reservation_attempts.lock().expect("lock is not poisoned"));
        assert!(count_granted(&records) > 0, "nothing was sold");
        records
    }

    /// Stops the load and runs [`check_all_invariants`] on its records, which it returns.
    pub async fn stop_and_check(self, cluster: &Cluster) -> Vec<ReservationAttempt> {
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
            let buyer_number = self.next_buyer_number.fetch_add(1, Relaxed);
            let product = self.current_product();
            // Buyer ids are limited to 64 characters.
            let buyer: String = format!("buyer-{buyer_number}-of-{product}").chars().take(64).collect();
            let reservation_request =
                ReservationRequest::new(&product, buyer, format!("visit-{buyer_number}"));
            let mut rng = TestRng::new(self.seed, buyer_number);
            let record = run_one_buyer(&self.api, reservation_request, self.profile, &mut rng).await;
            self.add_record(record).await;
            if !self.skip_delay_between_buyers.load(Relaxed) {
                tokio::time::sleep(self.profile.delay_between_buyers).await;
            }
        }
    }

    async fn add_record(&self, record: ReservationAttempt) {
        match &record.outcome {
            ReservationOutcome::Granted { .. } => drop(self.grant_count.fetch_add(1, Relaxed)),
            ReservationOutcome::Refused(code) => {
                assert_eq!(code, "sold_out", "unexpected refusal: {record:?}");
                let refusal_count = self.recent_refusal_count.fetch_add(1, Relaxed) + 1;
                if self.profile.replaces_sold_out_product
                    && refusal_count >= REFUSALS_PER_PRODUCT
                    && record.product == self.current_product()
                {
                    self.replace_sold_out_product(&record.product).await;
                    self.recent_refusal_count.store(0, Relaxed);
                }
            }
            ReservationOutcome::Unknown => {}
        }
        self.reservation_attempts.lock().expect("lock is not poisoned").push(record);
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
pub async fn run_one_buyer(
    api: &Api,
    reservation_request: ReservationRequest,
    profile: LoadProfile,
    rng: &mut TestRng,
) -> ReservationAttempt {
    let result =
        api.send_with_retry(rng.pick(&api.client.members()), &reservation_request.to_api_request()).await;
    let mut record = ReservationAttempt::new(reservation_request, &result);
    let roll = rng.next_below(100);
    let Some(reservation) = record.reservation() else { return record };
    let hold_state = if roll < profile.cancel_percent {
        let response =
            end_hold(api, &api::cancel_reservation_request(reservation, &record.buyer), "cancelled", rng)
                .await;
        response.map(|_| HoldState::Cancelled)
    } else if roll < profile.cancel_percent + profile.pay_percent {
        let response =
            end_hold(api, &api::confirm_payment_request(reservation, &record.buyer), "paid", rng).await;
        response.map(|response| HoldState::Paid { order: response.str_field("order_id").to_owned() })
    } else {
        Some(HoldState::Held)
    };
    record.hold_state = hold_state.unwrap_or(HoldState::Unknown);
    record
}

/// Sends a request that ends a hold, and asserts that the reservation then has `expected_status`. Returns
/// `None` if the retries time out with the outcome still unknown.
async fn end_hold(
    api: &Api,
    request: &ApiRequest,
    expected_status: &str,
    rng: &mut TestRng,
) -> Option<ApiResponse> {
    let result = api.send_with_retry(rng.pick(&api.client.members()), request).await;
    let response = result.response.as_ref()?;
    assert_eq!(
        (response.status, response.str_field("status")),
        (200, expected_status),
        "{request:?}: {result:?}"
    );
    result.response
}
