//! Faults that tests inject into commands and queries.

use std::sync::Arc;

use engine::{Answer, Refusal};
use gateway::port::Unsettled;
use tokio::sync::Semaphore;

/// Replacement for the backend's normal handling of one call.
pub(crate) enum Fault {
    /// Fails without a definite result.
    Unsettled(Unsettled),
    /// Returns this refusal regardless of the state.
    Refused(Refusal),
    /// Returns this response regardless of the request.
    Answered(Answer),
    /// Panics.
    Panic,
    /// Never completes.
    Hang,
    /// Proceeds normally once the gate opens.
    Held(Arc<Gate>),
}

/// Blocks requests until the test releases them.
pub(crate) struct Gate {
    arrived: Semaphore,
    opened: Semaphore,
}

impl Gate {
    /// Returns a closed gate.
    pub(crate) fn new() -> Arc<Gate> {
        Arc::new(Gate { arrived: Semaphore::new(0), opened: Semaphore::new(0) })
    }

    /// Waits until a request has arrived at the gate.
    pub(crate) async fn someone_waits(&self) {
        self.arrived.acquire().await.expect("the semaphore is never closed").forget();
    }

    /// Releases one request.
    pub(crate) fn open(&self) {
        self.opened.add_permits(1);
    }

    pub(crate) async fn pass(&self) {
        self.arrived.add_permits(1);
        self.opened.acquire().await.expect("the semaphore is never closed").forget();
    }
}
