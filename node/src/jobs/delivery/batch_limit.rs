//! Adapts the size of a shard's batches to a destination that cannot take large ones.

use std::time::Duration;

use tokio::time::Instant;

use super::destination::{DeliveryError, Oversize};

/// Attempts at a batch that is only possibly too large. The destination may have processed that batch, and can
/// recognize it only if it is sent again unchanged.
const ATTEMPTS_BEFORE_SPLIT: u32 = 3;

/// The maximum number of wanted events in the next batch. It is not replicated: a new leader finds it again with a
/// few refused requests.
pub(super) struct BatchLimit {
    events_max: usize,
    configured_max: usize,
    /// How long the limit stays down, so that a destination with a fixed limit seldom has to refuse a batch.
    growth_delay: Duration,
    grows_from: Instant,
    /// The failures of the current batch that its size may have caused.
    suspect_failures: u32,
}

impl BatchLimit {
    pub(super) fn new(configured_max: usize, growth_delay: Duration) -> BatchLimit {
        let configured_max = configured_max.max(1);
        BatchLimit {
            events_max: configured_max,
            configured_max,
            growth_delay,
            grows_from: Instant::now(),
            suspect_failures: 0,
        }
    }

    pub(super) fn events_max(&self) -> usize {
        self.events_max
    }

    /// Records the delivery of `event_count` wanted events. Only a full batch says that a larger one may fit.
    pub(super) fn record_delivery(&mut self, event_count: usize) {
        self.suspect_failures = 0;
        if event_count >= self.events_max && Instant::now() >= self.grows_from {
            self.events_max = self.events_max.saturating_mul(2).min(self.configured_max);
        }
    }

    /// Records the failure of a batch with `event_count` wanted events, and returns whether it must be split. A
    /// single event is retried for as long as it is retained.
    pub(super) fn record_failure(&mut self, event_count: usize, error: &DeliveryError) -> bool {
        let is_too_large = match error.oversize() {
            Oversize::No => false,
            Oversize::Possibly => {
                self.suspect_failures = self.suspect_failures.saturating_add(1);
                self.suspect_failures >= ATTEMPTS_BEFORE_SPLIT
            }
            Oversize::Yes => true,
        };
        if !is_too_large || event_count <= 1 {
            return false;
        }

        self.events_max = event_count / 2;
        self.grows_from = Instant::now() + self.growth_delay;
        self.suspect_failures = 0;
        true
    }
}

#[cfg(test)]
mod tests {
    use super::super::destination::FailedRequest;
    use super::*;

    const GROWTH_DELAY: Duration = Duration::from_secs(60);

    fn failure(oversize: Oversize) -> DeliveryError {
        let reason = String::new();
        DeliveryError::Request(FailedRequest { reason, has_response: true, oversize, retry_after: None })
    }

    #[tokio::test(start_paused = true)]
    async fn limit_grows_back_with_full_batches_after_a_delay() {
        let mut limit = BatchLimit::new(1_000, GROWTH_DELAY);
        assert!(limit.record_failure(300, &failure(Oversize::Yes)));
        limit.record_delivery(150);
        assert_eq!(limit.events_max(), 150);

        tokio::time::advance(GROWTH_DELAY).await;
        let limits = [149, 150, 300, 600, 1_000].map(|event_count| {
            limit.record_delivery(event_count);
            limit.events_max()
        });
        assert_eq!(limits, [150, 300, 600, 1_000, 1_000]);
    }

    #[test]
    fn doubtful_failures_split_only_a_batch_that_keeps_failing() {
        let mut limit = BatchLimit::new(100, GROWTH_DELAY);
        let doubtful = failure(Oversize::Possibly);
        assert_eq!([(); 2].map(|()| limit.record_failure(100, &doubtful)), [false; 2]);
        limit.record_delivery(100);

        assert_eq!([(); 5].map(|()| limit.record_failure(100, &failure(Oversize::No))), [false; 5]);
        assert_eq!([(); 3].map(|()| limit.record_failure(100, &doubtful)), [false, false, true]);
        assert!(!limit.record_failure(50, &doubtful));
        assert_eq!(limit.events_max(), 50);
    }
}
