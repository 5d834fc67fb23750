//! Limits the batch requests in progress by their total body size and their total number of attempts. An
//! attempt is one reservation request in a batch.
//!
//! The general limit on in-flight requests is not enough, because it counts a batch of 1,000 attempts as one
//! request. A batch that does not fit waits its turn, because a refusal would make the client send the whole
//! body again.

use std::sync::Arc;
use std::time::Instant;

use engine::SubmitError;
use prometheus_client::metrics::counter::Counter;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::timeout_at;

use super::backoff::AdaptiveBackoff;
use crate::http::metrics::Metrics;
use crate::http::problem::Problem;

/// Small and large bodies have separate pools, so that one slow upload or download cannot hold up ordinary
/// batches. A small body fits 1,000 attempts without optional fields.
pub(crate) const SMALL_BODY_BYTES_MAX: usize = 256 << 10;
/// Maximum total size of the bodies in each pool.
const POOL_BYTES_MAX: usize = 128 << 20;
/// Each pool takes at most this fraction of the memory limit. A batch needs several times its size for its
/// commands, log entries and response, and must fit in the tenth that a full node has left.
const MEMORY_LIMIT_DIVISOR: u64 = 128;

pub(crate) struct BatchCapacity {
    small_body_permits: Arc<Semaphore>,
    large_body_permits: Arc<Semaphore>,
    pool_bytes: usize,
    attempt_permits: Arc<Semaphore>,
    attempts_max: usize,
    backoff: AdaptiveBackoff,
    shed_counter: Counter,
}

impl BatchCapacity {
    pub(crate) fn new(
        attempts_max: usize,
        memory_limit_bytes: Option<u64>,
        metrics: &Metrics,
    ) -> BatchCapacity {
        let share = memory_limit_bytes.and_then(|bytes| usize::try_from(bytes / MEMORY_LIMIT_DIVISOR).ok());
        let pool_bytes = share.unwrap_or(usize::MAX).min(POOL_BYTES_MAX);
        BatchCapacity {
            small_body_permits: Semaphore::new(pool_bytes).into(),
            large_body_permits: Semaphore::new(pool_bytes).into(),
            pool_bytes,
            attempt_permits: Semaphore::new(attempts_max.min(Semaphore::MAX_PERMITS)).into(),
            attempts_max,
            backoff: AdaptiveBackoff::new(),
            shed_counter: metrics.requests_shed.clone(),
        }
    }

    /// Waits until there is room to read a body of this size. Fails with `overloaded` at `deadline`. A body
    /// that is larger than its pool has the pool to itself.
    pub(crate) async fn acquire_body_bytes(
        &self,
        body_bytes: usize,
        deadline: Instant,
    ) -> Result<OwnedSemaphorePermit, Problem> {
        let is_small = body_bytes <= SMALL_BODY_BYTES_MAX;
        let pool = if is_small { &self.small_body_permits } else { &self.large_body_permits };
        acquire_before_deadline(pool, body_bytes.min(self.pool_bytes), deadline)
            .await
            .ok_or_else(|| self.shed_attempts(1))
    }

    /// Waits until `count` attempts may start. Fails with `overloaded` at `deadline`. A batch that is larger
    /// than the limit runs alone.
    pub(crate) async fn acquire_attempts(
        &self,
        count: usize,
        deadline: Instant,
    ) -> Result<OwnedSemaphorePermit, Problem> {
        self.wait_for_attempts(count, deadline).await.ok_or_else(|| self.shed_attempts(count))
    }

    /// Like [`BatchCapacity::acquire_attempts`], but a failure does not count as shedding.
    pub(crate) async fn wait_for_attempts(
        &self,
        count: usize,
        deadline: Instant,
    ) -> Option<OwnedSemaphorePermit> {
        let permit =
            acquire_before_deadline(&self.attempt_permits, count.min(self.attempts_max), deadline).await;
        permit.inspect(|_| self.backoff.record_served())
    }

    fn shed_attempts(&self, attempt_count: usize) -> Problem {
        self.shed_counter.inc_by(attempt_count as u64);
        Problem::from(SubmitError::Overloaded).with_retry_after(self.backoff.record_rejection())
    }
}

async fn acquire_before_deadline(
    semaphore: &Arc<Semaphore>,
    count: usize,
    deadline: Instant,
) -> Option<OwnedSemaphorePermit> {
    timeout_at(deadline.into(), Arc::clone(semaphore).acquire_many_owned(u32::try_from(count).ok()?))
        .await
        .ok()?
        .ok()
}
