//! Closed-loop buyers that send reservation requests back to back on a persistent connection and honor
//! `Retry-After`.

use std::net::SocketAddr;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

use cluster::{RawConnection, raw_request};
use tokio::task::JoinSet;

use crate::overload::stats::LoadStats;

/// The product that all buyers reserve.
pub(crate) const PRODUCT_ID: &str = "shoe";
/// Process-wide counter that gives each request a distinct buyer id and idempotency key.
static NEXT_REQUEST_NUMBER: AtomicU64 = AtomicU64::new(0);
const RECONNECT_DELAY: Duration = Duration::from_millis(100);

/// A buyer with one connection. Its backoff is paused between calls to [`Buyer::run_until`].
struct Buyer {
    connection: RawConnection,
    /// The remaining wait before the next request.
    backoff: Duration,
}

impl Buyer {
    fn new(connection: RawConnection) -> Buyer {
        Buyer { connection, backoff: Duration::ZERO }
    }

    /// Sends requests until `deadline`, then waits for the last response.
    async fn run_until(&mut self, deadline: Instant) -> LoadStats {
        let mut stats = LoadStats::default();
        loop {
            let remaining = deadline.saturating_duration_since(Instant::now());
            if let Some(excess) = self.backoff.checked_sub(remaining) {
                self.backoff = excess;
                return stats;
            }
            if !self.backoff.is_zero() {
                tokio::time::sleep(self.backoff).await;
            }
            self.backoff = self.reserve(&mut stats).await.unwrap_or_else(|error| {
                *stats.other_outcome_counts.entry(error.to_string()).or_default() += 1;
                RECONNECT_DELAY
            });
        }
    }

    /// Sends one reservation request and returns how long to wait before the next.
    async fn reserve(&mut self, stats: &mut LoadStats) -> std::io::Result<Duration> {
        let number = NEXT_REQUEST_NUMBER.fetch_add(1, Relaxed);
        let path = format!("/v1/products/{PRODUCT_ID}/reservations");
        let headers = format!("buyer-id: b{number}\r\nidempotency-key: k{number}\r\n");
        let request = raw_request("POST", &path, &headers, r#"{"quantity":1}"#);
        self.connection.connect().await?;
        let sent_at = Instant::now();
        let status = self.connection.send(request.as_bytes()).await?;
        if (200..300).contains(&status) {
            stats.record_grant(sent_at.elapsed());
            return Ok(Duration::ZERO);
        }
        let problem: serde_json::Value = serde_json::from_str(self.connection.body()).unwrap_or_default();
        match problem["code"].as_str().unwrap_or_default() {
            "overloaded" => stats.shed_count += 1,
            // For example `unavailable`, if the OS briefly descheduled a node during an election.
            code => *stats.other_outcome_counts.entry(format!("{status} {code}")).or_default() += 1,
        }
        let seconds = self.connection.header("retry-after").and_then(|text| text.parse().ok());
        Ok(Duration::from_secs(seconds.unwrap_or(0)))
    }
}

/// Concurrent buyers that keep their connections and backoff between runs.
pub(crate) struct BuyerPool(Vec<Buyer>);

impl BuyerPool {
    /// Creates `buyer_count` buyers, spread evenly over `addresses`.
    pub(crate) async fn new(
        addresses: &[SocketAddr],
        buyer_count: usize,
        http2_streams: Option<usize>,
    ) -> BuyerPool {
        let connections = RawConnection::spread(addresses, buyer_count, http2_streams).await;
        BuyerPool(connections.into_iter().map(Buyer::new).collect())
    }

    /// Runs all buyers for `duration`, then waits for the outstanding responses.
    pub(crate) async fn run_for(&mut self, duration: Duration) -> LoadStats {
        let started_at = Instant::now();
        let run_buyer =
            |mut buyer: Buyer| async move { (buyer.run_until(started_at + duration).await, buyer) };
        let results = self.0.drain(..).map(run_buyer).collect::<JoinSet<_>>().join_all().await;
        // A buyer returns early if its backoff extends past the deadline. All buyers may do so, so wait for
        // the rest of `duration` here.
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
