//! Limits the batch requests in progress by their total body size and their total number of attempts. An
//! attempt is one reservation request in a batch.
//!
//! The general limit on in-flight requests is not enough, because it counts a batch of 1,000 attempts as one
//! request. A batch that does not fit waits its turn, because a refusal would make the client send the whole
//! body again.

use std::time::Instant;

use prometheus_client::metrics::counter::Counter;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::timeout_at;

use super::backoff::AdaptiveBackoff;
use crate::backend_api::SubmitError;
use crate::metrics::Metrics;
use crate::problem::Problem;

/// Maximum total size of the bodies in progress. It fits 16 bodies of the largest size, or about a thousand
/// bodies that each have 1,000 attempts without optional fields.
const BODY_BYTES_MAX: usize = 128 << 20;

pub(crate) struct BatchCapacity {
    body_byte_permits: Semaphore,
    attempt_permits: Semaphore,
    attempts_max: usize,
    backoff: AdaptiveBackoff,
    shed_counter: Counter,
}

impl BatchCapacity {
    pub(crate) fn new(attempts_max: usize, metrics: &Metrics) -> BatchCapacity {
        BatchCapacity {
            body_byte_permits: Semaphore::new(BODY_BYTES_MAX),
            attempt_permits: Semaphore::new(attempts_max.min(Semaphore::MAX_PERMITS)),
            attempts_max,
            backoff: AdaptiveBackoff::new(),
            shed_counter: metrics.requests_shed.clone(),
        }
    }

    /// Waits until there is room to read a body of this size. Fails with `overloaded` at `deadline`.
    pub(crate) async fn acquire_body_bytes(
        &self,
        body_bytes: usize,
        deadline: Instant,
    ) -> Result<SemaphorePermit<'_>, Problem> {
        acquire_before_deadline(&self.body_byte_permits, body_bytes, deadline)
            .await
            .ok_or_else(|| self.shed_attempts(1))
    }

    /// Waits until `count` attempts may start. Fails with `overloaded` at `deadline`. A batch that is larger
    /// than the limit runs alone.
    pub(crate) async fn acquire_attempts(
        &self,
        count: usize,
        deadline: Instant,
    ) -> Result<SemaphorePermit<'_>, Problem> {
        let permit =
            acquire_before_deadline(&self.attempt_permits, count.min(self.attempts_max), deadline).await;
        permit.inspect(|_| self.backoff.record_served()).ok_or_else(|| self.shed_attempts(count))
    }

    fn shed_attempts(&self, attempt_count: usize) -> Problem {
        self.shed_counter.inc_by(attempt_count as u64);
        Problem::from(SubmitError::Overloaded).with_retry_after(self.backoff.record_rejection())
    }
}

async fn acquire_before_deadline(
    semaphore: &Semaphore,
    count: usize,
    deadline: Instant,
) -> Option<SemaphorePermit<'_>> {
    timeout_at(deadline.into(), semaphore.acquire_many(u32::try_from(count).ok()?)).await.ok()?.ok()
}
