//! Amounts of an intent, in minor units.

use crate::client::{Intent, IntentStatus, Refund, RefundState};

/// Returns the captured amount, ignoring refunds.
pub(super) fn received(intent: &Intent) -> u64 {
    let taken = intent.status == IntentStatus::Succeeded;
    intent.amount_received.or(intent.amount.filter(|_| taken)).unwrap_or(0)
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

/// Refund totals of an intent according to the provider.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Back {
    /// Sum of succeeded refunds.
    pub(super) arrived: u64,
    /// Sum of refunds that are pending at the provider or in the local records.
    pub(super) on_its_way: u64,
}

impl Back {
    /// Derives the totals from the intent alone, counting every refund as succeeded.
    pub(super) fn told_by(intent: &Intent) -> Back {
        Back { arrived: refunded(intent), on_its_way: 0 }
    }

    /// Adds `refund` to the totals, unless it failed or was cancelled.
    pub(super) fn with(self, refund: &Refund, is_on_its_way: bool) -> Back {
        let amount = refund.amount.filter(|_| refund.is_live()).unwrap_or(0);
        match is_on_its_way {
            true => Back { on_its_way: self.on_its_way.saturating_add(amount), ..self },
            false => Back { arrived: self.arrived.saturating_add(amount), ..self },
        }
    }

    pub(super) fn total(self) -> u64 {
        self.arrived.saturating_add(self.on_its_way)
    }

    /// Returns whether `refunded` lies between the succeeded amount and the total.
    pub(super) fn may_be(self, refunded: u64) -> bool {
        (self.arrived..=self.total()).contains(&refunded)
    }
}

/// Returns whether the provider reports the refund as pending. An unknown status counts as pending.
pub(super) fn is_pending(refund: &Refund) -> bool {
    matches!(refund.status, RefundState::Pending | RefundState::Unknown(_))
}
