//! Extends timeouts while a slow link is still moving bytes. Sending the same entries again would only lengthen its queue,
//! and they would never arrive in time.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::time::Instant;

use crate::blocking::lock;

/// When a connection last moved bytes while more were waiting. Clones share the time.
#[derive(Debug, Clone, Default)]
pub(crate) struct Backlog(Arc<Mutex<Option<Instant>>>);

impl Backlog {
    pub(crate) fn record_progress(&self) {
        *lock(&self.0) = Some(Instant::now());
    }

    /// Returns the end of a `timeout` that starts at the last progress, unless that has passed too.
    pub(crate) fn extended_deadline(&self, timeout: Duration) -> Option<Instant> {
        let deadline = (*lock(&self.0))? + timeout;
        (deadline > Instant::now()).then_some(deadline)
    }
}
