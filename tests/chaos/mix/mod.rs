//! Seeded random mix of process, network, clock and payment provider faults under load.
//!
//! For the long version, run `FLASHSALE_MINUTES=60 FLASHSALE_SEED=7 cargo test --test chaos mix:: --
//! --nocapture`. Set `FLASHSALE_BIN` to test a different binary, which must be built with the `offset`
//! feature of `wall-clock`.

mod fault;
mod payers;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use cluster::invariants::{Verdict, back, check_answers, check_books, conserved};
use cluster::{Chance, Cluster, Crowd, Deal, Manners, Product, Pulse, Settings, Watcher};
use fault::{FAULTS, Fault, Havoc};
use payers::Payers;

/// Units per product.
const STOCK: u64 = 60;
/// Number of faults between invariant checks.
const FAULTS_PER_ROUND: usize = 5;
/// Default for `FLASHSALE_MINUTES`.
const MINUTES: f64 = 0.5;
/// Upper bound of the random delay before a fault.
const LATE_MS: u64 = 500;

#[tokio::test]
async fn anything_happens_at_any_moment() {
    let minutes = std::env::var("FLASHSALE_MINUTES").map_or(MINUTES, |text| text.parse().expect("a number"));
    let mut mix = Mix::begin().await;
    let until = Instant::now() + Duration::from_secs_f64(60.0 * minutes);
    while Instant::now() < until || mix.fired.is_empty() {
        mix.round().await;
        mix.tell();
    }
    // Writes acknowledged in earlier rounds must have survived all later faults.
    check_books(&mix.cluster, &mix.deals).await;
    check_answers(&mix.cluster, &mix.deals).await;
    mix.payers.check(&mix.cluster).await;
    mix.tell();
    assert!(mix.deals.iter().any(|deal| deal.unsure), "no fault interrupted a request");
}

struct Mix {
    cluster: Cluster,
    pulse: Pulse,
    chance: Chance,
    payers: Payers,
    deals: Vec<Deal>,
    fired: BTreeMap<Fault, u64>,
    rounds: u64,
}

impl Mix {
    async fn begin() -> Mix {
        let mut cluster = Cluster::prepare(Settings { banked: true, ..Settings::small() });
        let payers = Payers::prepare(&cluster).await;
        cluster.string_wires().await;
        cluster.clock_all();
        cluster.begin().await;
        let pulse = Pulse::begin(&cluster.api).await;
        let chance = Chance::new(cluster.seed, u64::MAX);
        Mix { cluster, pulse, chance, payers, deals: Vec::new(), fired: BTreeMap::new(), rounds: 0 }
    }

    /// Injects faults under load, then checks the writes acknowledged in this round.
    async fn round(&mut self) {
        let product = Product::new(format!("drop-{}", self.rounds), STOCK);
        self.rounds += 1;
        let patience = Duration::from_millis(1_500);
        let pause = Duration::from_millis(10);
        let manners = Manners { buyers: 24, pause, patience, ..Manners::default() };
        let crowd = Crowd::enter(&self.cluster, product, manners).await;
        let watcher = Watcher::begin(&self.cluster, &crowd);
        let paying = self.payers.come(&self.cluster, self.rounds).await;
        let mut outages = Vec::new();
        for _ in 0..FAULTS_PER_ROUND {
            crowd.buys(1).await;
            // This sleep randomizes the time of the fault. It does not wait for a condition.
            cluster::pass(Duration::from_millis(self.chance.below(LATE_MS))).await;
            let fault = self.chance.pick(&FAULTS);
            *self.fired.entry(fault).or_default() += 1;
            self.cluster.story.tell(format!("{fault:?}"));
            let leader = self.cluster.leader_of(&crowd.product()).await;
            let (cluster, chance) = (&mut self.cluster, &mut self.chance);
            Havoc { cluster, chance }.strike(fault, leader).await;
            outages.push(back::look(&mut self.pulse, Instant::now()).await);
            // One time in three, inject the next fault before all nodes are ready.
            if self.chance.below(3) > 0 {
                self.cluster.ready().await;
            }
        }
        self.cluster.ready().await;
        let (deals, samples) = (crowd.leave().await, watcher.end().await);
        assert!(deals.iter().any(|deal| deal.reservation().is_some()), "nothing was sold");
        assert!(!samples.is_empty(), "no stock samples were taken");
        let mut verdict = Verdict::default();
        verdict.add(conserved::violations(&samples, STOCK)).add(back::violations(&outages)).holds();
        check_books(&self.cluster, &deals).await;
        self.deals.extend(deals);
        self.payers.leave(&self.cluster, paying).await;
    }

    /// Prints the totals so far. The violation count is always zero, because the first violation fails the
    /// test.
    fn tell(&self) {
        let fired: u64 = self.fired.values().sum();
        let granted = self.deals.iter().filter(|deal| deal.reservation().is_some()).count();
        let unsure = self.deals.iter().filter(|deal| deal.unsure).count();
        let sends: u64 = self.deals.iter().map(|deal| u64::from(deal.sends)).sum();
        eprintln!(
            "seed {}: {} rounds, {fired} faults {:?}; {} attempts in {sends} sends, {granted} granted, \
             {unsure} ambiguous; {}; 0 violations",
            self.cluster.seed,
            self.rounds,
            self.fired,
            self.deals.len(),
            self.payers.told()
        );
    }
}
