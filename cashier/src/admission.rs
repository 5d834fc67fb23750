//! Payment admission based on this node's queue of provider calls.

use std::time::Duration;

use engine::{AccountName, LogDuration};
use payment::rate_limit::Admission;
use raft::shard::payment_admission::PaymentAdmission;
use tokio::time::Instant;

/// Admits a payment if its provider account can serve it in time.
pub(crate) struct ProviderAdmission(pub(crate) Admission);

impl PaymentAdmission for ProviderAdmission {
    fn try_admit(&self, account: &AccountName, timeout: LogDuration) -> bool {
        let deadline = Instant::now() + Duration::from_millis(timeout.0);
        self.0.try_admit(account, deadline).is_ok()
    }

    fn release(&self, account: &AccountName) {
        self.0.release(account);
    }
}
