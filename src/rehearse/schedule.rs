//! An open-loop arrival schedule: attempts start at a fixed rate, regardless of earlier responses.

use std::rc::Rc;
use std::time::{Duration, Instant};

use tokio::time::{MissedTickBehavior, interval};
use tokio_util::sync::CancellationToken;

use crate::crowd::{Crowd, Visit, enter, turn_away};

/// Interval between batches of arrivals.
const TICK: Duration = Duration::from_millis(1);
/// Maximum attempts waiting for a connection, which take about 100 MB.
const WAITING_MAX: usize = 100_000;

/// A fixed-rate schedule of attempts.
#[derive(Clone, Debug)]
pub(super) struct Schedule {
    /// Attempts per second.
    pub(super) rate: u64,
    /// The total number of attempts.
    pub(super) attempts: u64,
    /// The number of distinct buyers.
    pub(super) buyers: u64,
    /// Cancelled to stop further arrivals.
    pub(super) stop: CancellationToken,
}

impl Schedule {
    /// Sends all attempts, then waits until every hold has ended.
    pub(super) async fn let_in(self, crowd: &Rc<Crowd>) {
        self.open(crowd).await;
        while crowd.progress.attempts.get() < crowd.progress.arrived.get() {
            tokio::time::sleep(TICK).await;
        }
        crowd.books.borrow_mut().end_rush();
        crowd.closing.cancel();
        while !crowd.is_idle() {
            tokio::time::sleep(TICK).await;
        }
    }

    async fn open(&self, crowd: &Rc<Crowd>) {
        let began = crowd.books.borrow().began;
        let mut ticks = interval(TICK);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut come = 0;
        while come < self.attempts {
            tokio::select! {
                _ = ticks.tick() => {}
                () = self.stop.cancelled() => return,
            }
            let now = Instant::now();
            let late = now.saturating_duration_since(self.due(began, come));
            crowd.progress.late.raise(i64::try_from(late.as_millis()).unwrap_or(i64::MAX));
            while come < self.attempts && self.due(began, come) <= now {
                crowd.progress.arrived.add(1);
                match crowd.door.waiting() < WAITING_MAX {
                    true => enter(crowd, self.visit(began, come)),
                    false => turn_away(crowd),
                }
                come += 1;
            }
        }
    }

    /// Returns the scheduled time of attempt `number`.
    fn due(&self, began: Instant, number: u64) -> Instant {
        began + Duration::from_nanos(number.saturating_mul(1_000_000_000) / self.rate)
    }

    fn visit(&self, began: Instant, number: u64) -> Visit {
        Visit::due(number % self.buyers, number / self.buyers, self.due(began, number))
    }
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;
    use std::sync::Arc;

    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;

    use super::*;
    use crate::crowd::{self, Invitation, Manners, Money, Outage, Progress, Report, Sale, Setting};

    const ANSWERS_IN: Duration = Duration::from_millis(20);

    /// Starts a fake node that refuses requests one at a time.
    async fn slow_node() -> SocketAddr {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("an address");
        tokio::spawn(async move {
            let (mut stream, _) = listener.accept().await.expect("the client connects");
            let mut request = [0; 4_096];
            while stream.read(&mut request).await.is_ok_and(|read| read > 0) {
                tokio::time::sleep(ANSWERS_IN).await;
                let body = r#"{"code":"sold_out"}"#;
                let answer = format!("HTTP/1.1 409 Conflict\r\ncontent-length: {}\r\n\r\n{body}", body.len());
                stream.write_all(answer.as_bytes()).await.expect("the client is connected");
            }
        });
        address
    }

    /// Sends twice as many attempts as the node can serve. Measuring from the actual send would show 20 ms
    /// for each.
    #[tokio::test]
    async fn the_wait_of_those_who_could_not_be_sent_yet_counts() {
        let sale = Sale {
            product: "shoe".to_owned(),
            stock: 0,
            hold: Duration::from_secs(60),
            per_buyer: 1,
            manners: Manners::Trying,
            guests: "rehearsal-1".to_owned(),
            token: None,
            seed: 1,
            at_once: 1,
        };
        let invitation = Invitation {
            sale: sale.clone(),
            nodes: vec![slow_node().await.into()],
            progress: Arc::new(Progress::default()),
            outage: Arc::new(Outage::default()),
        };
        let schedule = Schedule { rate: 100, attempts: 40, buyers: 10, stop: CancellationToken::new() };
        let books = crowd::send_in(invitation, async move |crowd| schedule.let_in(crowd).await);
        let books = books.expect("a thread").await.expect("the run succeeds");
        let (setting, money) = (Setting::default(), Money::default());
        let report =
            Report::new(&sale, setting, &books, &Outage::default(), money, crowd::Reckoning::default());
        let report = serde_json::to_value(&report).expect("JSON");
        assert_eq!(report["refused"]["sold_out"], 40, "{report}");
        // Attempt 20 is scheduled at 190 ms and completes at 400 ms at the earliest.
        assert!(report["latency_ms"]["p50"].as_f64() > Some(190.0), "{report}");
    }
}
