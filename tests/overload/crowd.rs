//! Buyers who ask together, and go on the next time where they left off.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use tokio::task::JoinSet;

use crate::buyer::Buyer;
use crate::load::Load;

/// Buyers, with their connections.
pub(crate) struct Crowd(Vec<Buyer>);

impl Crowd {
    /// So many `buyers`, spread evenly over `doors`.
    pub(crate) fn new(doors: &[SocketAddr], buyers: usize) -> Crowd {
        Crowd(doors.iter().copied().cycle().take(buyers).map(Buyer::new).collect())
    }

    /// Lets them ask for as long as `time`, and until all are answered.
    pub(crate) async fn press(&mut self, time: Duration) -> Load {
        let began = Instant::now();
        let ask = |mut buyer: Buyer| async move { (buyer.ask(began + time).await, buyer) };
        let asked = self.0.drain(..).map(ask).collect::<JoinSet<_>>().join_all().await;
        // Those who have to wait beyond the end are done early, and that may be all of them.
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
