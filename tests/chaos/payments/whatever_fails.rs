//! Payments under all faults at once: failed, lost and stalled provider calls; dropped, duplicated, late and
//! forged webhooks; slow or absent buyers; refunds; and node kills. Everything must settle, and the
//! provider's ledger must show no duplicate, unmatched or late charge.
//!
//! For the long version, run `FLASHSALE_PAYMENTS=1000 FLASHSALE_SEED=7 cargo test --test chaos payments:: --
//! --nocapture`. It adds buyers that abandon authentication, and more calls that outlast the client's
//! timeout.

use std::future::ready;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use tokio::sync::Semaphore;

use super::books::{Books, Ends};
use super::buyers::{Goods, buyer};
use super::forger::Forger;
use super::sale::{PRODUCT, Sale};
use super::tally::{PAYMENTS_PER_STRIKE, Tally};
use super::troubles::Troubles;
use super::visit::{Shop, Visit};
use cluster::invariants::{Verdict, back, check_settled, conserved, in_time, judge};
use cluster::{Bank, Chance, Cluster, Customer, Fate, NODES, Product, Pulse, Shelf, Strike, Watcher};
use cluster::{Settings, shard_of, until, until_none};

/// Default for `FLASHSALE_PAYMENTS`.
const PAYMENTS: usize = 150;
/// Number of payments from which a run counts as long.
const LONG: usize = 500;
/// Number of concurrent checkouts.
const AT_ONCE: usize = 32;
/// Minimum number of payments in flight before a kill cycle starts.
const UNDER_WAY: u64 = 8;
/// Hold duration of the product whose holds reach their expiry time during payment.
const SHORT_SECONDS: u64 = 5;
/// Time allowed to reach the progress that the next kill waits for.
const SERVED_WITHIN: Duration = Duration::from_secs(120);
/// Time allowed for a payment: the two-minute payment window, plus a cancellation whose responses are lost.
const PATIENCE: Duration = Duration::from_secs(300);
/// Interval for rechecking succeeded refunds. Short, so that a later failure is found during the test even if
/// its webhook is dropped.
const RECHECK: &str = "5s";
/// Time allowed for everything to settle after the last buyer. Stalled calls time out after 80 seconds, and
/// retry backoff grows to 60.
const SETTLED_WITHIN: Duration = Duration::from_secs(300);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_payment_ends_well_whatever_fails() {
    let payments =
        std::env::var("FLASHSALE_PAYMENTS").map_or(PAYMENTS, |payments| payments.parse().expect("a number"));
    let is_long = payments >= LONG;
    let script = |seed| Troubles::of(seed, is_long).script();
    let settings = Settings { refund_recheck: Some(RECHECK), ..Settings::banked() };
    let Sale { mut cluster, bank, till, watcher } = Sale::open_with(settings, payments as u64, script).await;
    let began = Instant::now();
    let (bank, troubles) = (Arc::new(bank), Troubles::of(cluster.seed, is_long));
    let (goods, short_watcher) = open_short(&cluster, payments).await;
    let forger = Forger::begin(&cluster, Arc::clone(&bank));
    let shop = Shop {
        api: cluster.api.clone(),
        till: till.patient(PATIENCE),
        story: cluster.story.clone(),
        seed: cluster.seed,
    };
    let customers = (0..payments).map(|number| buyer(cluster.seed, number, &goods, is_long));
    let customers: Vec<Customer> = customers.collect();
    let served = Arc::new(AtomicU64::new(0));
    let crowd = tokio::spawn(serve_all(shop.clone(), customers.clone(), Arc::clone(&served)));
    let strikes = strike(&mut cluster, &shop, &goods, payments, &served).await;
    let visits = crowd.await.expect("buyer task does not panic");
    cluster.ready().await;
    let forged = forger.end().await;
    cluster.story.tell(format!("all buyers finished; provider faults: {:?}", troubles.struck(&bank)));

    let mut samples = watcher.end().await;
    samples.extend(short_watcher.end().await);
    let outages: Vec<Duration> = strikes.iter().map(|strike| strike.outage).collect();
    let mut verdict = Verdict::default();
    verdict.add(conserved::violations(&samples, payments as u64)).add(back::violations(&outages)).holds();
    let ends = settle(&cluster, &bank, &goods, &visits).await;
    check_settled(&cluster, &bank, &[&goods.long, &goods.short], &ends.deals).await;
    check_alarms(&cluster, &ends).await;
    check_attempts(&cluster, &customers, &ends).await;
    let mut verdict = Verdict::default();
    verdict
        .add(in_time::violations(&ends.courses))
        .add(intents(&bank, &troubles, &ends))
        .add(troubles.spared(&bank));
    let tally = Tally::of(&visits, &ends, &strikes, &forged);
    verdict.add(tally.missing(is_long)).add(forged.wrong).holds();
    let struck = troubles.struck(&bank).into_iter().filter(|((kind, _), _)| !kind.starts_with("webhook"));
    let faults: u64 = struck.map(|(_, times)| times).sum();
    let (took, back) = (began.elapsed(), outages.iter().max());
    eprintln!("seed {}, {faults} faults in {took:.1?}, longest outage {back:.1?}: {tally:?}", cluster.seed);
}

/// Creates the short-hold product on a different shard and starts sampling its stock.
async fn open_short(cluster: &Cluster, payments: usize) -> (Goods, Watcher) {
    let other = (shard_of(PRODUCT) + 1) % 3;
    let short = Product::on_shard(other, "dash", payments as u64).holding(SHORT_SECONDS).paid_at_the_bank();
    let goods = Goods { long: PRODUCT.to_owned(), short: short.id.clone() };
    let shelf = Shelf::open(cluster.api.clone(), short, false).await;
    (goods, Watcher::watch(cluster, shelf))
}

/// Runs all customers, `CONCURRENCY` at a time. Polling an abandoned payment does not hold a permit.
async fn serve_all(shop: Shop, customers: Vec<Customer>, served: Arc<AtomicU64>) -> Vec<Visit> {
    let counter = Arc::new(Semaphore::new(AT_ONCE));
    let visits = customers.into_iter().enumerate().map(|(number, customer)| {
        let (shop, counter, served) = (shop.clone(), Arc::clone(&counter), Arc::clone(&served));
        tokio::spawn(async move {
            let turn = counter.acquire_owned().await.expect("semaphore is never closed");
            let visit = shop.serve(&customer, number).await;
            drop(turn);
            served.fetch_add(1, Relaxed);
            shop.watch(visit).await
        })
    });
    let visits: Vec<_> = visits.collect();
    join_all(visits).await.into_iter().map(|visit| visit.expect("buyer task does not panic")).collect()
}

/// Runs kill cycles while payments are in flight. Each targets a random product's shard, and every other one
/// always kills its leader.
async fn strike(
    cluster: &mut Cluster,
    shop: &Shop,
    goods: &Goods,
    payments: usize,
    served: &AtomicU64,
) -> Vec<Strike> {
    let mut pulse = Pulse::begin(&cluster.api).await;
    let mut chance = Chance::new(cluster.seed, u64::MAX);
    let mut strikes = Vec::new();
    let count = (payments / PAYMENTS_PER_STRIKE).max(1);
    for number in 1..=count {
        let enough = (payments * number / (count + 2)) as u64;
        until("enough checkouts are complete and others are in flight", SERVED_WITHIN, || {
            ready(served.load(Relaxed) >= enough && shop.till.under_way() >= UNDER_WAY)
        })
        .await;
        let target = chance.pick(&[&goods.long, &goods.short]);
        let strike = match number % 2 {
            1 => Strike::at_leader(cluster, &mut pulse, &mut chance, target).await,
            _ => Strike::make(cluster, &mut pulse, &mut chance, target).await,
        };
        cluster.story.tell(format!("{strike:?}; {} checkouts complete", served.load(Relaxed)));
        strikes.push(strike);
    }
    strikes
}

/// Waits until all payments have settled, and returns their final state.
async fn settle(cluster: &Cluster, bank: &Bank, goods: &Goods, visits: &[Visit]) -> Ends {
    let unknown = visits.iter().filter(|visit| visit.deal.fate == Fate::Unknown);
    let unknown = unknown.map(|visit| format!("I10: no definite outcome: {visit:?}")).collect();
    judge(bank, unknown);
    let books = Books { api: &cluster.api, bank, goods };
    until_none("all payments have settled", SETTLED_WITHIN, || books.left_open()).await;
    let mut ends = books.ends(visits).await;
    judge(bank, std::mem::take(&mut ends.wrong));
    ends
}

/// Checks that every node has exactly one alarm for each failed capture and each refund that failed after
/// restocking, and no others.
async fn check_alarms(cluster: &Cluster, ends: &Ends) {
    let mut wrong = Vec::new();
    for node in NODES {
        let expected = [
            ("unsettled", 0),
            ("compensating", 0),
            ("capture_failed", ends.cancelled as u64),
            ("refund_returned", ends.returned as u64),
        ];
        for (kind, expected) in expected {
            let label = format!("kind=\"{kind}\"");
            let alarms = cluster.api.metric(node, "flashsale_payment_alarms", &label).await;
            if alarms != Some(expected) {
                wrong.push(format!("I5: node {node} has {alarms:?} {kind} alarms, expected {expected}"));
            }
        }
    }
    Verdict::default().add(wrong).holds();
}

/// Checks I7: resending a granted attempt replays its result.
async fn check_attempts(cluster: &Cluster, customers: &[Customer], ends: &Ends) {
    let mut wrong = Vec::new();
    for (customer, deal) in customers.iter().zip(&ends.deals) {
        let Some(reservation) = deal.reservation() else { continue };
        let sent = cluster.api.settle(1, &customer.attempt()).await;
        let same = sent
            .answer
            .as_ref()
            .is_some_and(|answer| answer.is_done() && answer.replayed && answer.text("id") == reservation);
        if !same {
            wrong.push(format!("I7: granted as {deal:?}, but the resend returned {sent:?}"));
        }
    }
    Verdict::default().add(wrong).holds();
}

/// Checks that retries created no extra intents. There may be one per payment attempt, plus one for each
/// create call that took effect but returned an error.
fn intents(bank: &Bank, troubles: &Troubles, ends: &Ends) -> Vec<String> {
    let denied = troubles.struck(bank)[&("error_after", "create")];
    let intents = bank.ledger().len() as u64;
    let is_right = intents <= ends.tries + denied;
    let wrong = (!is_right).then(|| {
        format!("I4: {intents} intents for {} payment attempts and {denied} failed creates", ends.tries)
    });
    wrong.into_iter().collect()
}
