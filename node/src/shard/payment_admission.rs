//! Admission control for payments, based on the payment provider's rate limit.

use std::sync::Arc;

use engine::{AccountName, DurationMillis};

/// Admission control backed by this node's queue of provider calls.
pub trait PaymentAdmission: Send + Sync {
    /// Tries to reserve capacity to serve a new payment on `account` within `timeout`.
    fn try_admit(&self, account: &AccountName, timeout: DurationMillis) -> bool;

    /// Releases the capacity reserved for a payment whose command had no effect.
    fn release(&self, account: &AccountName);
}

/// Admits every payment. Used on nodes without a payment provider.
#[derive(Clone, Copy, Debug, Default)]
pub struct AdmitAll;

impl PaymentAdmission for AdmitAll {
    fn try_admit(&self, _account: &AccountName, _timeout: DurationMillis) -> bool {
        true
    }

    fn release(&self, _account: &AccountName) {}
}

/// Payment admission shared by all shards.
pub type SharedPaymentAdmission = Arc<dyn PaymentAdmission>;
