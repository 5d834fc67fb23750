//! The drain flag for graceful shutdown.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// A one-way flag that makes `/readyz` fail while requests are still served.
#[derive(Clone, Debug, Default)]
pub struct Drain(Arc<AtomicBool>);

impl Drain {
    /// Starts draining. Idempotent.
    pub fn start(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    /// Returns whether draining has started.
    pub fn is_draining(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}
