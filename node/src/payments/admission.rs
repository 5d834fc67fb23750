//! Payment admission based on this node's queue of provider calls.

use std::time::Duration;

use engine::{AccountName, LogDuration};
use payment::rate_limit::Admission;
use tokio::time::Instant;

use crate::shard::payment_admission::PaymentAdmission;

/// Admits a payment if its provider account can serve it in time.
pub(super) struct ProviderAdmission(pub(super) Admission);

impl PaymentAdmission for ProviderAdmission {
    fn try_admit(&self, account: &AccountName, timeout: LogDuration) -> bool {
        let deadline = Instant::now() + Duration::from_millis(timeout.0);
        self.0.try_admit(account, deadline).is_ok()
    }

    fn release(&self, account: &AccountName) {
        self.0.release(account);
    }
}
