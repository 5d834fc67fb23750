//! Admission control for payments, based on the payment provider's rate limit.

use std::sync::Arc;

use engine::{AccountName, DurationMillis};

/// Decides whether a new payment may start, based on this node's queue of calls to the payment provider.
pub trait PaymentAdmission: Send + Sync {
    /// Tries to reserve enough of the provider account's rate limit to serve a new payment within `timeout`.
    fn try_admit(&self, account: &AccountName, timeout: DurationMillis) -> bool;

    /// Releases the capacity that [`Self::try_admit`] reserved, when the admitted payment did not start after
    /// all.
    fn release(&self, account: &AccountName);
}

/// Admits every payment. Used on nodes without a payment provider.
#[derive(Clone, Copy, Debug, Default)]
pub struct AdmitAllPayments;

impl PaymentAdmission for AdmitAllPayments {
    fn try_admit(&self, _account: &AccountName, _timeout: DurationMillis) -> bool {
        true
    }

    fn release(&self, _account: &AccountName) {}
}

/// Payment admission shared by all shards.
pub type SharedPaymentAdmission = Arc<dyn PaymentAdmission>;
