//! Captured and refunded amounts per currency.

use bincode::{Decode, Encode};

use crate::state::order::{Charge, Order};
use crate::vocabulary::money::Currency;
use crate::vocabulary::view::Capture;

/// Provider payment totals in one currency, for comparison with the provider's ledger.
#[derive(Clone, Debug, PartialEq, Eq, Encode, Decode)]
pub struct Takings {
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

impl Takings {
    pub(super) fn of(order: &Order, charge: &Charge) -> Takings {
        let amount = |is: Capture| if charge.capture == is { order.amount } else { 0 };
        Takings {
            currency: order.currency,
            pending: amount(Capture::Pending),
            captured: amount(Capture::Captured),
            refunded: order.refunded,
            refunding: charge.refunding,
        }
    }

    /// Adds these totals to `all`, which has one entry per currency, sorted by currency.
    pub(super) fn add_to(&self, all: &mut Vec<Takings>) {
        match all.binary_search_by_key(&self.currency, |one| one.currency) {
            Ok(place) => all[place].add(self),
            Err(place) => all.insert(place, self.clone()),
        }
    }

    fn add(&mut self, others: &Takings) {
        self.pending = self.pending.saturating_add(others.pending);
        self.captured = self.captured.saturating_add(others.captured);
        self.refunded = self.refunded.saturating_add(others.refunded);
        self.refunding = self.refunding.saturating_add(others.refunding);
    }
}
