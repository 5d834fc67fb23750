//! A pool of concurrent buyers that keep their connections and backoff between runs.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use tokio::task::JoinSet;

use crate::buyer::Buyer;
use crate::load::Load;

/// A set of buyers and their connections.
pub(crate) struct Crowd(Vec<Buyer>);

impl Crowd {
    /// Creates `buyers` buyers, spread evenly over `addresses`.
    pub(crate) fn new(doors: &[SocketAddr], buyers: usize) -> Crowd {
        Crowd(doors.iter().copied().cycle().take(buyers).map(Buyer::new).collect())
    }

    /// Runs all buyers for `duration`, then waits for the outstanding responses.
    pub(crate) async fn press(&mut self, time: Duration) -> Load {
        let began = Instant::now();
        let ask = |mut buyer: Buyer| async move { (buyer.ask(began + time).await, buyer) };
        let asked = self.0.drain(..).map(ask).collect::<JoinSet<_>>().join_all().await;
        // A buyer whose backoff extends past the deadline returns early, and all of them may do so.
        tokio::time::sleep_until((began + time).into()).await;
        let mut all = Load::default();
        all.took = began.elapsed();
        for (load, buyer) in asked {
            all += load;
            self.0.push(buyer);
        }
        all
    }
}
