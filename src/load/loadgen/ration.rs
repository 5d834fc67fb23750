//! Holds buyers back until the demo has caused its fault. Otherwise they could take every unit before it.

use std::sync::atomic::{AtomicU32, Ordering};

use tokio_util::sync::CancellationToken;

/// Tells the load generator's thread how many buyers may go for a unit.
#[derive(Debug, Default)]
pub(crate) struct BuyerRation {
    allowed_count: AtomicU32,
    taken_count: AtomicU32,
    /// Cancelled once all the others may follow.
    pub(crate) lifted: CancellationToken,
}

impl BuyerRation {
    pub(crate) fn raise(&self, count: u32) {
        self.allowed_count.fetch_add(count, Ordering::Relaxed);
    }

    /// Returns whether one more buyer may go, and counts that buyer. Only the load generator's thread calls it.
    pub(crate) fn try_take(&self) -> bool {
        let is_left = self.taken_count.load(Ordering::Relaxed) < self.allowed_count.load(Ordering::Relaxed);
        self.taken_count.fetch_add(u32::from(is_left), Ordering::Relaxed);
        is_left || self.lifted.is_cancelled()
    }

    /// Waits until the ration is lifted, unless it allows one more buyer now.
    pub(super) async fn take(&self) {
        if !self.try_take() {
            self.lifted.cancelled().await;
        }
    }
}
