//! The results of comparing flashsale's orders with the payment provider's records.

use engine::OrderId;
use engine::types::text::AccountName;

/// Maximum number of differences listed. Further differences are only counted.
const DIFFERENCES_MAX: usize = 10_000;

/// A difference between flashsale's own (local) records and the provider's. Amounts are in minor units.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Difference {
    /// The order is captured or awaiting capture, but the provider shows no matching capture or
    /// authorization.
    MissingPayment {
        order: OrderId,
        intent: String,
        /// Status of the intent, or `None` if the provider does not list the intent.
        status: Option<String>,
    },
    /// The provider captured funds that have no order and were not refunded.
    CaptureWithoutOrder {
        account: AccountName,
        intent: String,
        /// Reservation that the intent was created for.
        reservation: String,
        /// Amount captured and not refunded.
        net_captured: u64,
    },
    /// Funds are authorized on a card, but the order is missing or cancelled.
    AuthorizationWithoutOrder {
        account: AccountName,
        intent: String,
        /// Reservation that the intent was created for.
        reservation: String,
        /// The cancelled order, if any.
        order: Option<OrderId>,
        /// Authorized amount.
        held: u64,
    },
    /// The provider captured a different amount or currency.
    WrongCapturedAmount {
        order: OrderId,
        intent: String,
        /// Amount paid according to the local records.
        expected: String,
        /// Amount and currency captured.
        captured: String,
    },
    /// The provider refunded a different amount.
    WrongRefundAmount {
        order: OrderId,
        intent: String,
        /// Refunded amount according to the local records.
        expected: u64,
        /// Refunded amount according to the provider.
        refunded: u64,
    },
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReconciliationReport {
    /// The first 10,000 differences.
    pub differences: Vec<Difference>,
    /// Number of differences beyond those in `differences`.
    pub unlisted_difference_count: u64,
    /// Number of orders compared.
    pub order_count: u64,
    /// Number of payment intents at the provider that flashsale created.
    pub intent_count: u64,
    /// Number of intents that other software created with the same accounts.
    pub foreign_intent_count: u64,
}

impl ReconciliationReport {
    pub fn is_clean(&self) -> bool {
        self.differences.is_empty()
    }

    pub(super) fn push(&mut self, difference: Difference) {
        if self.differences.len() < DIFFERENCES_MAX {
            self.differences.push(difference);
        } else {
            self.unlisted_difference_count += 1;
        }
    }
}
