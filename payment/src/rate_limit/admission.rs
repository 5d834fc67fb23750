//! Admission control: refuses a payment up front if it cannot be authorized in time.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::limiter::Shared;

/// The payment would miss its deadline by the given duration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the payment would miss its deadline by {} s; retry after that delay", .0.as_secs_f64())]
pub struct RetryAfter(pub Duration);

/// Handle that admits payments based on this node's call queue. It is cheap to clone, and a check holds a
/// lock for about a microsecond.
#[derive(Clone, Debug)]
pub struct Admission {
    pub(super) shared: Arc<Shared>,
}

impl Admission {
    /// Admits a payment if it can be created and confirmed by `deadline`, after all queued and previously
    /// admitted payments.
    ///
    /// An admitted payment reserves capacity until it joins the queue or is released, for at most five
    /// seconds.
    ///
    /// # Errors
    /// Returns [`RetryAfter`] with the delay after which the same payment would be in time.
    pub fn try_admit(&self, account: &str, deadline: Instant) -> Result<(), RetryAfter> {
        let now = self.shared.now();
        let deadline = self.shared.since_epoch(deadline);
        self.shared.queue().try_admit(account, now, deadline).map_err(RetryAfter)
    }

    /// Releases the capacity of an admitted payment that will not be made.
    pub fn release(&self, account: &str) {
        self.shared.queue().release(account);
    }
}
