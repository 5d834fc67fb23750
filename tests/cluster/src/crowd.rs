//! Load generator: concurrent buyers that send attempts to all nodes until stopped.

use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::task::JoinHandle;

use crate::api::{Api, Placing};
use crate::chance::Chance;
use crate::deal::{Deal, Outcome};
use crate::local::Cluster;
use crate::shelf::{Product, Shelf};
use crate::visit;
use crate::wait::until;

/// Concurrency and behavior of the simulated buyers.
#[derive(Clone, Copy, Debug)]
pub struct Manners {
    /// Number of concurrent buyers.
    pub buyers: u64,
    /// Delay between one buyer finishing and the next starting. Controls the request rate.
    pub pause: Duration,
    /// Request timeout, after which a buyer retries on another node.
    pub patience: Duration,
    /// Percentage of holds that are cancelled.
    pub cancel_percent: u64,
    pub pay_percent: u64,
    /// Whether to create another product when the current one sells out.
    pub restocked: bool,
}

impl Default for Manners {
    fn default() -> Manners {
        Manners {
            buyers: 16,
            pause: Duration::from_millis(20),
            patience: Duration::from_secs(6),
            cancel_percent: 15,
            pay_percent: 25,
            restocked: true,
        }
    }
}

/// Time allowed to reach a grant count, even while the machine is running a build.
const SOLD_WITHIN: Duration = Duration::from_secs(60);
/// Number of `sold_out` refusals before the next product is created, so that refusals are also tested under
/// load.
const REFUSED_PER_PRODUCT: u64 = 40;

/// A running load generator.
#[derive(Debug)]
pub struct Crowd {
    shared: Arc<Shared>,
    buyers: Vec<JoinHandle<()>>,
}

#[derive(Debug)]
struct Shared {
    api: Api,
    seed: u64,
    manners: Manners,
    shelf: Shelf,
    closing: AtomicBool,
    in_a_hurry: AtomicBool,
    next_buyer: AtomicU64,
    granted: AtomicU64,
    refused_of_late: AtomicU64,
    deals: Mutex<Vec<Deal>>,
}

impl Crowd {
    /// Creates `product` and starts the buyers.
    pub async fn enter(cluster: &Cluster, product: Product, manners: Manners) -> Crowd {
        let shelf = Shelf::open(cluster.api.clone(), product, manners.restocked).await;
        let shared = Arc::new(Shared {
            api: Api { door: cluster.api.door.answering_within(manners.patience) },
            seed: cluster.seed,
            manners,
            shelf,
            closing: AtomicBool::new(false),
            in_a_hurry: AtomicBool::new(false),
            next_buyer: AtomicU64::new(0),
            granted: AtomicU64::new(0),
            refused_of_late: AtomicU64::new(0),
            deals: Mutex::default(),
        });
        let buyers = (0..manners.buyers).map(|_| tokio::spawn(Arc::clone(&shared).buy()));
        Crowd { buyers: buyers.collect(), shared }
    }

    /// Returns the number of units granted so far.
    pub fn granted(&self) -> u64 {
        self.shared.granted.load(Relaxed)
    }

    /// Waits until `more` additional units have been granted.
    pub async fn buys(&self, more: u64) {
        self.reaches(self.granted() + more).await;
    }

    /// Waits until `units` have been granted in total.
    pub async fn reaches(&self, units: u64) {
        let what = format!("{units} units are granted");
        until(&what, SOLD_WITHIN, || std::future::ready(self.granted() >= units)).await;
    }

    /// Removes the delay between buyers.
    pub fn hurry(&self) {
        self.shared.in_a_hurry.store(true, Relaxed);
    }

    /// Returns the id of the product currently on sale.
    pub fn product(&self) -> String {
        self.shared.shelf.current()
    }

    /// Returns the product rotation that the buyers use.
    pub fn shelf(&self) -> Shelf {
        self.shared.shelf.clone()
    }

    /// Returns the ids of all products created so far.
    pub fn products(&self) -> Vec<String> {
        self.shared.shelf.all()
    }

    /// Stops starting buyers, waits for the active ones to finish, and returns the records of all attempts.
    pub async fn leave(self) -> Vec<Deal> {
        self.shared.closing.store(true, Relaxed);
        for buyer in self.buyers {
            buyer.await.expect("buyer task does not panic");
        }
        std::mem::take(&mut *self.shared.deals.lock().expect("lock is not poisoned"))
    }
}

impl Shared {
    async fn buy(self: Arc<Shared>) {
        while !self.closing.load(Relaxed) {
            let number = self.next_buyer.fetch_add(1, Relaxed);
            let product = self.shelf.current();
            let (buyer, key) = (format!("buyer-{number}-of-{product}"), format!("visit-{number}"));
            // Buyer ids are limited to 64 characters.
            let buyer = buyer.chars().take(64).collect();
            let placing = Placing { product: product.clone(), buyer, key };
            let mut chance = Chance::new(self.seed, number);
            let deal = visit::make(&self.api, placing, self.manners, &mut chance).await;
            self.note(deal).await;
            if !self.in_a_hurry.load(Relaxed) {
                tokio::time::sleep(self.manners.pause).await;
            }
        }
    }

    async fn note(&self, deal: Deal) {
        let product = deal.product.clone();
        match &deal.outcome {
            Outcome::Granted { .. } => drop(self.granted.fetch_add(1, Relaxed)),
            Outcome::Refused(code) => {
                assert_eq!(code, "sold_out", "unexpected refusal: {deal:?}");
                let refused = self.refused_of_late.fetch_add(1, Relaxed) + 1;
                if refused >= REFUSED_PER_PRODUCT && product == self.shelf.current() {
                    self.shelf.restock(&product).await;
                    self.refused_of_late.store(0, Relaxed);
                }
            }
            Outcome::Unknown => {}
        }
        self.deals.lock().expect("lock is not poisoned").push(deal);
    }
}
