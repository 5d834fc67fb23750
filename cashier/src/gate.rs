//! Payment admission based on this node's queue of provider calls.

use std::time::Duration;

use engine::{AccountName, Span};
use payment::pace::Admission;
use raft::shard::gate::Gate;
use tokio::time::Instant;

/// Admits a payment if its provider account can serve it in time.
pub(crate) struct Queue(pub(crate) Admission);

impl Gate for Queue {
    fn admits(&self, account: &AccountName, within: Span) -> bool {
        let deadline = Instant::now() + Duration::from_millis(within.0);
        self.0.would_be_served_by(account, deadline).is_ok()
    }

    fn forgoes(&self, account: &AccountName) {
        self.0.forgo(account);
    }
}
