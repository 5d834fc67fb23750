//! Seeded loop that kills random nodes at random times under load.
//!
//! For the long version, run `FLASHSALE_KILLS=200 FLASHSALE_SEED=7 cargo test --test chaos kills:: --
//! --nocapture`. Set `FLASHSALE_BIN` to test a different binary.

use std::time::Duration;

use cluster::invariants::{Violations, check_replays, check_state, conservation, recovery};
use cluster::{
    AttemptRecord, AvailabilityProbe, BuyerLoad, Cluster, KillCycle, LoadProfile, Product, Settings,
    StockSampler, TestRng,
};

/// Units per product.
const STOCK: u64 = 60;
/// Number of kills between invariant checks.
const KILLS_PER_ROUND: u64 = 5;
/// Default for `FLASHSALE_KILLS`.
const KILLS: u64 = 10;

#[tokio::test]
async fn invariants_hold_under_random_kills() {
    let kills = std::env::var("FLASHSALE_KILLS").map_or(KILLS, |kills| kills.parse().expect("a number"));
    let mut cluster = Cluster::start(Settings::small()).await;
    let mut rng = TestRng::new(cluster.seed, u64::MAX);
    let mut probe = AvailabilityProbe::start(&cluster.api).await;
    let (mut all_records, mut done) = (Vec::new(), 0);
    while done < kills {
        let count = KILLS_PER_ROUND.min(kills - done);
        let records = run_round(&mut cluster, &mut probe, &mut rng, done, count).await;
        check_state(&cluster, &records).await;
        all_records.extend(records);
        done += count;
        let granted = all_records.iter().filter(|record| record.reservation().is_some()).count();
        let ambiguous = all_records.iter().filter(|record| record.is_ambiguous).count();
        let attempts = all_records.len();
        eprintln!("{done} of {kills} kills: {attempts} attempts, {granted} granted, {ambiguous} ambiguous");
    }
    // Writes acknowledged in earlier rounds must have survived all later kills.
    check_state(&cluster, &all_records).await;
    check_replays(&cluster, &all_records).await;
    assert!(all_records.iter().any(|record| record.is_ambiguous), "no kill interrupted a request");
}

/// Runs `count` kills under load and returns the attempt records.
async fn run_round(
    cluster: &mut Cluster,
    probe: &mut AvailabilityProbe,
    rng: &mut TestRng,
    done: u64,
    count: u64,
) -> Vec<AttemptRecord> {
    let product = Product::new(format!("drop-{done}"), STOCK);
    let profile = LoadProfile { buyers: 32, pause: Duration::from_millis(5), ..LoadProfile::default() };
    let load = BuyerLoad::start(cluster, product, profile).await;
    let sampler = StockSampler::for_load(cluster, &load);
    let mut outages = Vec::new();
    for _ in 0..count {
        load.wait_for_grants(1).await;
        outages.push(KillCycle::run_random(cluster, probe, rng, &load.product()).await.outage);
    }
    let (records, samples) = (load.stop().await, sampler.stop().await);
    cluster
        .timeline
        .record(format!("{count} kills, {} attempts, recovered after {outages:?}", records.len()));
    assert!(records.iter().any(|record| record.reservation().is_some()), "nothing was sold");
    let mut violations = Violations::default();
    violations
        .add(conservation::violations(&samples, STOCK))
        .add(recovery::violations(&outages))
        .assert_none();
    records
}
