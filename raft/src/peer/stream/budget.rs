//! Limits the requests and bytes in flight on one connection between nodes.

use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, timeout_at};

/// A budget of in-flight requests and bytes. When it is used up, the sending side of a connection waits, and
/// the receiving side refuses further requests.
#[derive(Debug, Clone)]
pub(crate) struct InflightBudget {
    request_permits: Arc<Semaphore>,
    byte_permits: Arc<Semaphore>,
    bytes_max: u32,
}

/// Budget held by one request. Released on drop.
#[derive(Debug)]
pub(crate) struct BudgetPermit {
    _request: OwnedSemaphorePermit,
    _bytes: OwnedSemaphorePermit,
}

impl InflightBudget {
    pub(crate) fn new(requests_max: usize, bytes_max: usize) -> Self {
        let bytes_max = u32::try_from(bytes_max).unwrap_or(u32::MAX);
        Self {
            request_permits: Arc::new(Semaphore::new(requests_max)),
            byte_permits: Arc::new(Semaphore::new(
                usize::try_from(bytes_max).unwrap_or(Semaphore::MAX_PERMITS),
            )),
            bytes_max,
        }
    }

    /// Waits in FIFO order for budget for a request of `bytes`. Returns `None` at `deadline`.
    pub(crate) async fn acquire(&self, bytes: usize, deadline: Instant) -> Option<BudgetPermit> {
        // This fast path keeps the FIFO order, because tokio gives released permits to waiters first.
        if let Some(permit) = self.try_acquire(bytes) {
            return Some(permit);
        }
        let acquiring = async {
            let request = self.request_permits.clone().acquire_owned().await.ok()?;
            let byte_permit =
                self.byte_permits.clone().acquire_many_owned(self.byte_permit_count(bytes)).await.ok()?;
            Some(BudgetPermit { _request: request, _bytes: byte_permit })
        };
        // Box the rare slow path to keep the future of every request small.
        Box::pin(timeout_at(deadline, acquiring)).await.ok().flatten()
    }

    /// Acquires budget for a request of `bytes` without waiting.
    pub(crate) fn try_acquire(&self, bytes: usize) -> Option<BudgetPermit> {
        let request = self.request_permits.clone().try_acquire_owned().ok()?;
        let byte_permit =
            self.byte_permits.clone().try_acquire_many_owned(self.byte_permit_count(bytes)).ok()?;
        Some(BudgetPermit { _request: request, _bytes: byte_permit })
    }

    /// Returns the number of byte permits that a request needs. The result is capped at the whole budget, so
    /// that an oversized request does not wait forever.
    fn byte_permit_count(&self, bytes: usize) -> u32 {
        u32::try_from(bytes).unwrap_or(u32::MAX).min(self.bytes_max)
    }
}
