//! An open-loop arrival schedule: attempts (reservation requests) start at a fixed rate, regardless of
//! earlier responses.

use std::rc::Rc;
use std::time::{Duration, Instant};

use tokio::time::{MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;

use crate::loadgen::{LoadGenerator, Visit, record_not_sent, spawn_reservation};

/// Interval between batches of arrivals.
const TICK: Duration = Duration::from_millis(1);
/// Maximum reservation requests waiting for a connection. That many use about 100 MB of memory.
const WAITING_MAX: usize = 100_000;

#[derive(Clone, Debug)]
pub(super) struct Schedule {
    /// Reservation requests per second.
    pub(super) rate: u64,
    pub(super) attempts: u64,
    /// The number of distinct buyers.
    pub(super) buyers: u64,
    /// Cancelled to stop further arrivals.
    pub(super) stop: CancellationToken,
}

impl Schedule {
    /// Sends all reservation requests, then waits until each granted one is paid, cancelled or expired.
    pub(super) async fn drive(self, generator: &Rc<LoadGenerator>) {
        self.send_attempts(generator).await;
        while generator.progress.completed.get() < generator.progress.arrived.get() {
            tokio::time::sleep(TICK).await;
        }
        generator.stats.borrow_mut().end_arrival_phase();
        generator.arrivals_done.cancel();
        while !generator.is_idle() {
            tokio::time::sleep(TICK).await;
        }
    }

    async fn send_attempts(&self, generator: &Rc<LoadGenerator>) {
        let started_at = generator.stats.borrow().started_at;
        let mut ticks = interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut sent = 0;
        while sent < self.attempts {
            tokio::select! {
                _ = ticks.tick() => {}
                () = self.stop.cancelled() => return,
            }
            let now = Instant::now();
            let lag = now.saturating_duration_since(self.scheduled_at(started_at, sent));
            generator.progress.lag_ms_max.set_max(i64::try_from(lag.as_millis()).unwrap_or(i64::MAX));
            while sent < self.attempts && self.scheduled_at(started_at, sent) <= now {
                generator.progress.arrived.add(1);
                match generator.reservation_pool.waiter_count() < WAITING_MAX {
                    true => spawn_reservation(generator, self.visit(started_at, sent)),
                    false => record_not_sent(generator),
                }
                sent += 1;
            }
        }
    }

    fn scheduled_at(&self, started_at: Instant, index: u64) -> Instant {
        started_at + Duration::from_nanos(index.saturating_mul(1_000_000_000) / self.rate)
    }

    fn visit(&self, started_at: Instant, index: u64) -> Visit {
        Visit::scheduled_at(index % self.buyers, index / self.buyers, self.scheduled_at(started_at, index))
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;
    use std::sync::Arc;

    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;
    use crate::loadgen::{self, BuyerBehavior, LoadConfig, LoadReport, Workload};

    const RESPONSE_DELAY: Duration = Duration::from_millis(20);

    /// Starts a fake node that refuses requests one at a time.
    async fn slow_node() -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address");
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.expect("the client connects");
            let mut request = [0; 4_096];
            while stream.read(&mut request).await.is_ok_and(|read| read > 0) {
                tokio::time::sleep(RESPONSE_DELAY).await;
                let body = r#"{"code":"sold_out"}"#;
                let response =
                    format!("HTTP/1.1 409 Conflict\r\ncontent-length: {}\r\n\r\n{body}", body.len());
                stream.write_all(response.as_bytes()).await.expect("the client is connected");
            }
        });
        address
    }

    /// Sends twice as many attempts as the node can serve. Measuring from the actual send would show 20 ms
    /// for each.
    #[tokio::test]
    async fn latency_includes_time_queued_before_send() {
        let workload = Workload {
            product: "shoe".to_owned(),
            stock: 0,
            hold_duration: Duration::from_secs(60),
            think_time_max: Duration::ZERO,
            max_per_buyer: 1,
            behavior: BuyerBehavior::HoldOnly,
            buyer_prefix: "rehearsal-1".to_owned(),
            token: None,
            seed: 1,
            concurrency: 1,
        };
        let config = LoadConfig {
            workload: workload.clone(),
            nodes: vec![slow_node().await.into()],
            progress: Arc::default(),
            outage: Arc::default(),
        };
        let schedule = Schedule { rate: 100, attempts: 40, buyers: 10, stop: CancellationToken::new() };
        let stats = loadgen::spawn(config, async move |generator| schedule.drive(generator).await);
        let stats = stats.expect("a thread").await.expect("the run succeeds");
        let (conditions, outage, totals, audit) = Default::default();
        let report = LoadReport::new(&workload, conditions, &stats, &outage, totals, audit);
        let report = serde_json::to_value(&report).expect("JSON");
        assert_eq!(report["refused"]["sold_out"], 40, "{report}");
        // Attempt 20 is scheduled at 190 ms and completes at 400 ms at the earliest.
        assert!(report["latency_ms"]["p50"].as_f64() > Some(190.0), "{report}");
    }
}
