//! Captured and refunded amounts per currency.

use bincode::{Decode, Encode};

use crate::state::order::{Charge, Order};
use crate::types::money::Currency;
use crate::types::view::CaptureStatus;

/// Provider payment totals in one currency, for comparison with the provider's ledger.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct PaymentTotals {
    /// The currency. All amounts are in its minor units.
    pub currency: Currency,
    /// Authorized and awaiting capture.
    pub pending: u64,
    /// Captured.
    pub captured: u64,
    /// Successfully refunded.
    pub refunded: u64,
    /// In pending refunds.
    pub refunding: u64,
}

impl PaymentTotals {
    pub(super) fn of_order(order: &Order, charge: &Charge) -> PaymentTotals {
        let amount = |status: CaptureStatus| if charge.capture == status { order.amount } else { 0 };
        PaymentTotals {
            currency: order.currency,
            pending: amount(CaptureStatus::Pending),
            captured: amount(CaptureStatus::Captured),
            refunded: order.refunded,
            refunding: charge.refunding,
        }
    }

    /// Adds these totals to `all`, which has one entry per currency, sorted by currency.
    pub(super) fn add_to(&self, all: &mut Vec<PaymentTotals>) {
        match all.binary_search_by_key(&self.currency, |totals| totals.currency) {
            Ok(index) => all[index].add(self),
            Err(index) => all.insert(index, self.clone()),
        }
    }

    fn add(&mut self, other: &PaymentTotals) {
        self.pending = self.pending.saturating_add(other.pending);
        self.captured = self.captured.saturating_add(other.captured);
        self.refunded = self.refunded.saturating_add(other.refunded);
        self.refunding = self.refunding.saturating_add(other.refunding);
    }
}
