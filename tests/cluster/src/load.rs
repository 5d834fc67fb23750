//! Load generator: concurrent buyers that send attempts to all nodes until stopped.

use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::task::JoinHandle;

use crate::api::{Api, ReserveAttempt};
use crate::attempt;
use crate::local::Cluster;
use crate::product::{Product, ProductRotation};
use crate::record::{AttemptOutcome, AttemptRecord};
use crate::rng::TestRng;
use crate::wait::until;

/// Concurrency and behavior of the simulated buyers.
#[derive(Clone, Copy, Debug)]
pub struct LoadProfile {
    /// Number of concurrent buyers.
    pub buyers: u64,
    /// Delay between one buyer finishing and the next starting. Controls the request rate.
    pub pause: Duration,
    /// Request timeout, after which a buyer retries on another node.
    pub timeout: Duration,
    /// Percentage of holds that are cancelled.
    pub cancel_percent: u64,
    pub pay_percent: u64,
    /// Whether to create another product when the current one sells out.
    pub restock: bool,
}

impl Default for LoadProfile {
    fn default() -> LoadProfile {
        LoadProfile {
            buyers: 16,
            pause: Duration::from_millis(20),
            timeout: Duration::from_secs(6),
            cancel_percent: 15,
            pay_percent: 25,
            restock: true,
        }
    }
}

/// Time allowed to reach a grant count, even while the machine is running a build.
const GRANT_TIMEOUT: Duration = Duration::from_secs(60);
/// Number of `sold_out` refusals before the next product is created, so that refusals are also tested under
/// load.
const REFUSALS_PER_PRODUCT: u64 = 40;

/// A running load generator.
#[derive(Debug)]
pub struct BuyerLoad {
    shared: Arc<Shared>,
    buyers: Vec<JoinHandle<()>>,
}

#[derive(Debug)]
struct Shared {
    api: Api,
    seed: u64,
    profile: LoadProfile,
    rotation: ProductRotation,
    stopping: AtomicBool,
    skip_pauses: AtomicBool,
    next_buyer: AtomicU64,
    granted: AtomicU64,
    recent_refusals: AtomicU64,
    records: Mutex<Vec<AttemptRecord>>,
}

impl BuyerLoad {
    /// Creates `product` and starts the buyers.
    pub async fn start(cluster: &Cluster, product: Product, profile: LoadProfile) -> BuyerLoad {
        let rotation = ProductRotation::start(cluster.api.clone(), product, profile.restock).await;
        let shared = Arc::new(Shared {
            api: Api { client: cluster.api.client.with_timeout(profile.timeout) },
            seed: cluster.seed,
            profile,
            rotation,
            stopping: AtomicBool::new(false),
            skip_pauses: AtomicBool::new(false),
            next_buyer: AtomicU64::new(0),
            granted: AtomicU64::new(0),
            recent_refusals: AtomicU64::new(0),
            records: Mutex::default(),
        });
        let buyers = (0..profile.buyers).map(|_| tokio::spawn(Arc::clone(&shared).run_buyers()));
        BuyerLoad { buyers: buyers.collect(), shared }
    }

    /// Returns the number of units granted so far.
    pub fn granted(&self) -> u64 {
        self.shared.granted.load(Relaxed)
    }

    /// Waits until `more` additional units have been granted.
    pub async fn wait_for_grants(&self, more: u64) {
        self.wait_for_total_grants(self.granted() + more).await;
    }

    /// Waits until `units` have been granted in total.
    pub async fn wait_for_total_grants(&self, units: u64) {
        let description = format!("{units} units are granted");
        until(&description, GRANT_TIMEOUT, || std::future::ready(self.granted() >= units)).await;
    }

    /// Removes the delay between buyers.
    pub fn disable_pauses(&self) {
        self.shared.skip_pauses.store(true, Relaxed);
    }

    /// Returns the id of the product currently on sale.
    pub fn product(&self) -> String {
        self.shared.rotation.current()
    }

    /// Returns the product rotation that the buyers use.
    pub fn rotation(&self) -> ProductRotation {
        self.shared.rotation.clone()
    }

    /// Returns the ids of all products created so far.
    pub fn products(&self) -> Vec<String> {
        self.shared.rotation.all()
    }

    /// Stops starting buyers, waits for the active ones to finish, and returns the records of all attempts.
    pub async fn stop(self) -> Vec<AttemptRecord> {
        self.shared.stopping.store(true, Relaxed);
        for buyer in self.buyers {
            buyer.await.expect("buyer task does not panic");
        }
        std::mem::take(&mut *self.shared.records.lock().expect("lock is not poisoned"))
    }
}

impl Shared {
    async fn run_buyers(self: Arc<Shared>) {
        while !self.stopping.load(Relaxed) {
            let number = self.next_buyer.fetch_add(1, Relaxed);
            let product = self.rotation.current();
            let (buyer, key) = (format!("buyer-{number}-of-{product}"), format!("visit-{number}"));
            // Buyer ids are limited to 64 characters.
            let buyer = buyer.chars().take(64).collect();
            let attempt = ReserveAttempt { product: product.clone(), buyer, key };
            let mut rng = TestRng::new(self.seed, number);
            let record = attempt::run(&self.api, attempt, self.profile, &mut rng).await;
            self.add_record(record).await;
            if !self.skip_pauses.load(Relaxed) {
                tokio::time::sleep(self.profile.pause).await;
            }
        }
    }

    async fn add_record(&self, record: AttemptRecord) {
        let product = record.product.clone();
        match &record.outcome {
            AttemptOutcome::Granted { .. } => drop(self.granted.fetch_add(1, Relaxed)),
            AttemptOutcome::Refused(code) => {
                assert_eq!(code, "sold_out", "unexpected refusal: {record:?}");
                let refused = self.recent_refusals.fetch_add(1, Relaxed) + 1;
                if refused >= REFUSALS_PER_PRODUCT && product == self.rotation.current() {
                    self.rotation.restock(&product).await;
                    self.recent_refusals.store(0, Relaxed);
                }
            }
            AttemptOutcome::Unknown => {}
        }
        self.records.lock().expect("lock is not poisoned").push(record);
    }
}
