//! Faults that tests inject into the commands and queries that the gateway sends to its test backend.

use std::sync::Arc;

use engine::{Refusal, ShardResponse};
use gateway::backend_api::SubmitError;
use tokio::sync::Semaphore;

/// Replacement for the backend's normal handling of one call.
pub(crate) enum Fault {
    /// Fails with this error, without running the command or query.
    Error(SubmitError),
    /// Returns this refusal regardless of the backend's state.
    Refused(Refusal),
    /// Returns this response regardless of the request.
    Response(ShardResponse),
    Panic,
    Hang,
    /// Proceeds normally once the gate opens.
    Blocked(Arc<RequestGate>),
}

/// Blocks requests until the test releases them.
pub(crate) struct RequestGate {
    arrived: Semaphore,
    released: Semaphore,
}

impl RequestGate {
    /// Returns a closed gate.
    pub(crate) fn new() -> Arc<RequestGate> {
        Arc::new(RequestGate { arrived: Semaphore::new(0), released: Semaphore::new(0) })
    }

    pub(crate) async fn wait_for_arrival(&self) {
        self.arrived.acquire().await.expect("the semaphore is never closed").forget();
    }

    pub(crate) fn release_one(&self) {
        self.released.add_permits(1);
    }

    pub(crate) async fn arrive_and_wait(&self) {
        self.arrived.add_permits(1);
        self.released.acquire().await.expect("the semaphore is never closed").forget();
    }
}
