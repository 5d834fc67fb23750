//! A pool of concurrent buyers that keep their connections and backoff between runs.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use tokio::task::JoinSet;

use crate::buyer::Buyer;
use crate::stats::LoadStats;

/// A set of buyers and their connections.
pub(crate) struct BuyerPool(Vec<Buyer>);

impl BuyerPool {
    /// Creates `buyers` buyers, spread evenly over `addresses`.
    pub(crate) fn new(addresses: &[SocketAddr], buyers: usize) -> BuyerPool {
        BuyerPool(addresses.iter().copied().cycle().take(buyers).map(Buyer::new).collect())
    }

    /// Runs all buyers for `duration`, then waits for the outstanding responses.
    pub(crate) async fn run_for(&mut self, duration: Duration) -> LoadStats {
        let started_at = Instant::now();
        let run_buyer =
            |mut buyer: Buyer| async move { (buyer.run_until(started_at + duration).await, buyer) };
        let results = self.0.drain(..).map(run_buyer).collect::<JoinSet<_>>().join_all().await;
        // A buyer whose backoff extends past the deadline returns early, and all of them may do so.
        tokio::time::sleep_until((started_at + duration).into()).await;
        let mut total = LoadStats::default();
        total.elapsed = started_at.elapsed();
        for (stats, buyer) in results {
            total += stats;
            self.0.push(buyer);
        }
        total
    }
}
