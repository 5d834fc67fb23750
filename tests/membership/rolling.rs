//! Restarts every node in turn under load. A client that gets a 503 or 504 must soon get a definite response
//! by retrying with the same idempotency key.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use cluster::invariants::{back, check_all};
use cluster::{Cluster, Crowd, Manners, NODES, Placing, Product, Pulse, Sent, Settings, Watcher};

const STOCK: u64 = 400;
/// Number of clients whose retries are measured.
const PATRONS: u64 = 12;
/// Maximum allowed time from the first 503 or 504 to a definite response.
const ANSWERED_WITHIN: Duration = Duration::from_secs(2);
/// Time for which clients keep retrying, to distinguish a late response from none.
const WAIT_MAX: Duration = Duration::from_secs(20);
/// Number of times that each node is restarted.
const ROUNDS: usize = 2;

/// Makes reservations until `stop` is set, and returns the result of each. Each request goes to this client's
/// preferred node first and fails over to the others.
async fn patron(cluster: cluster::Api, product: String, number: u64, closing: Arc<AtomicBool>) -> Vec<Sent> {
    let mut visits = Vec::new();
    while !closing.load(Relaxed) {
        let (visit, product) = (visits.len(), product.clone());
        let buyer = format!("patron-{number}-{visit}");
        let placing = Placing { product, key: format!("of-{buyer}"), buyer };
        let first = NODES[usize::try_from(number).expect("value is in range") % NODES.len()];
        visits.push(cluster.door.settle(first, &placing.errand(), WAIT_MAX).await);
        // Paces the load; this does not wait for any condition.
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    visits
}

#[tokio::test]
async fn whoever_is_put_off_in_a_rolling_restart_is_answered_soon() {
    let mut cluster = Cluster::start(Settings::alone()).await;
    let mut pulse = Pulse::begin(&cluster.api).await;
    let crowd = Crowd::enter(&cluster, Product::new("shoe", STOCK), Manners::default()).await;
    let watcher = Watcher::begin(&cluster, &crowd);
    let closing = Arc::new(AtomicBool::new(false));
    let mut patrons = Vec::new();
    for number in 0..PATRONS {
        let shard = u16::try_from(number % 3).expect("value is in range");
        let product = Product::on_shard(shard, &format!("patron{number}"), 1_000_000);
        cluster.api.put(&product).await;
        patrons.push(tokio::spawn(patron(cluster.api.clone(), product.id, number, Arc::clone(&closing))));
    }
    let mut outages = Vec::new();
    for node in NODES.into_iter().cycle().take(ROUNDS * NODES.len()) {
        crowd.buys(20).await;
        let told = Instant::now();
        let (status, outage) = tokio::join!(cluster.stop(node), back::look(&mut pulse, told));
        assert_eq!(status.code(), Some(0), "a graceful shutdown should exit with status 0: {status}");
        outages.push(outage);
        cluster.start_node(node);
        cluster.ready().await;
    }
    crowd.buys(20).await;
    closing.store(true, Relaxed);
    let mut visits = Vec::new();
    for patron in patrons {
        visits.extend(patron.await.expect("client task does not panic"));
    }
    let put_off: Vec<&Sent> = visits.iter().filter(|sent| sent.put_off.is_some()).collect();
    let wait = |sent: &Sent| sent.put_off.map_or(Duration::ZERO, |since| sent.ended - since);
    let longest = put_off.iter().map(|sent| wait(sent)).max();
    let slowest = visits.iter().map(|sent| sent.ended - sent.began).max();
    cluster.story.tell(format!(
        "{} requests, {} retried after 503 or 504, for at most {longest:?}; the slowest took {slowest:?}",
        visits.len(),
        put_off.len()
    ));
    eprintln!(
        "{} requests, {} retried for at most {longest:?}; slowest {slowest:?}; outages {outages:?}",
        visits.len(),
        put_off.len()
    );
    assert!(visits.iter().any(|sent| !sent.heard.is_empty()), "no request was affected by a restart");
    let late: Vec<&&Sent> = put_off.iter().filter(|sent| wait(sent) > ANSWERED_WITHIN).collect();
    assert!(late.is_empty(), "late responses: {late:#?}");
    for sent in &visits {
        assert!(sent.answer.as_ref().is_some_and(|answer| answer.is_done()), "not granted: {sent:?}");
    }
    let (deals, samples) = (crowd.leave().await, watcher.end().await);
    check_all(&cluster, &deals, &samples, STOCK, &outages).await;
}
