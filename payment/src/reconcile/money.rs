//! Amounts of an intent, in minor units.

use crate::client::{Intent, IntentStatus, Refund, RefundState};

/// Returns the captured amount, ignoring refunds.
pub(super) fn received(intent: &Intent) -> u64 {
    let is_captured = intent.status == IntentStatus::Succeeded;
    intent.amount_received.or(intent.amount.filter(|_| is_captured)).unwrap_or(0)
}

/// Returns the sum of succeeded and pending refunds, which the intent does not distinguish.
pub(super) fn refunded(intent: &Intent) -> u64 {
    intent.charge().and_then(|charge| charge.amount_refunded).unwrap_or(0)
}

/// Returns the amount that was captured and not refunded.
pub(super) fn kept(intent: &Intent) -> u64 {
    if intent.status == IntentStatus::Succeeded {
        received(intent).saturating_sub(refunded(intent))
    } else {
        0
    }
}

/// Returns the amount that is authorized but not captured.
pub(super) fn held(intent: &Intent) -> u64 {
    if intent.status == IntentStatus::RequiresCapture { intent.amount.unwrap_or(0) } else { 0 }
}

/// Refund totals of an intent.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct RefundTotals {
    /// Sum of refunds that succeeded at the provider.
    pub(super) succeeded: u64,
    /// Sum of refunds that are pending at the provider or in the local records.
    pub(super) pending: u64,
}

impl RefundTotals {
    /// Derives the totals from the intent alone, counting every refund as succeeded.
    pub(super) fn from_intent(intent: &Intent) -> RefundTotals {
        RefundTotals { succeeded: refunded(intent), pending: 0 }
    }

    /// Adds `refund` to the totals, unless it failed or was cancelled.
    pub(super) fn with(self, refund: &Refund, is_pending: bool) -> RefundTotals {
        let amount = refund.amount.filter(|_| refund.is_active()).unwrap_or(0);
        match is_pending {
            true => RefundTotals { pending: self.pending.saturating_add(amount), ..self },
            false => RefundTotals { succeeded: self.succeeded.saturating_add(amount), ..self },
        }
    }

    pub(super) fn total(self) -> u64 {
        self.succeeded.saturating_add(self.pending)
    }

    /// Returns whether `refunded` lies between the succeeded amount and the total.
    pub(super) fn is_consistent_with(self, refunded: u64) -> bool {
        (self.succeeded..=self.total()).contains(&refunded)
    }
}

/// Returns whether the provider reports the refund as pending. An unknown status counts as pending.
pub(super) fn is_pending(refund: &Refund) -> bool {
    matches!(refund.status, RefundState::Pending | RefundState::Unknown(_))
}
